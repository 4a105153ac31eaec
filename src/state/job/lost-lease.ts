/**
 * What to do with the points of a lease whose worker lost its session.
 *
 * A point that crashes or blocks its worker cannot report a failure, and looks like any other crash or partition. So a lost
 * session costs no attempt at first. Points that lose several sessions in a row without progress become suspects: they are granted
 * only to an idle worker, which gets no other task meanwhile. Each further loss halves them, and once a single point is left, each
 * costs it an attempt. Any progress clears the count.
 *
 * That blames a point because others work. Until one has, nodes that are killed before their job hosts have started look the same,
 * and are more likely, since job code runs in another process. So those losses are doubtful, and cost an attempt much later.
 *
 * Invariant: a lost session is an attempt only for a lease that was alone on its worker.
 */
import type { Point } from '../../base/types.ts';
import type { JobPoints } from '../model/selection.ts';
import { isSuspect } from '../model/suspects.ts';
import type { Returned } from '../model/views.ts';
import { retryWhole } from './checkpoints.ts';
import { type FailedLeaseSplit, halves } from './failed-lease.ts';
import type { Lease } from './lease.ts';
import { untried } from './returned-ranges.ts';

/** Doubtful losses in a row that cost a point no attempt. Code that crashes its node at every point must still fail. */
export const DOUBTFUL_SESSIONS_MAX = 30;

export interface Loss {
  /** The first point after all that the lease may have started. */
  readonly touched: Point;
  readonly error: string;
  /** The worker was a node, and the job has several points, of which none has succeeded yet. */
  readonly isDoubtful: boolean;
}

export interface LostLeaseSplit extends FailedLeaseSplit {
  readonly isAttempt: boolean;
}

/** @param maySplit false if the job has as many open ranges as it may have. */
export function splitLostLease(
  points: JobPoints,
  lease: Lease,
  { touched, error, isDoubtful }: Loss,
  maxAttempts: number,
  maySplit: boolean,
): LostLeaseSplit {
  const { start, cursor, end, attempts, checkpoint, deferral } = lease;
  const lostSessions = (lease.lostSessions ?? 0) + 1;
  const former = attempts > 0 ? lease.error : '';
  const rest: Returned = { start: cursor, end, touched, attempts, error: former, checkpoint, lostSessions };
  const uncounted = (...back: readonly Returned[]): LostLeaseSplit => ({ back, failed: null, isAttempt: false });
  if (!isSuspect(rest) && deferral !== undefined && cursor === start)
    return uncounted({ ...rest, error: lease.error, deferral });
  // A lease that has used up its claim has no point in progress to blame.
  if (!isSuspect(rest) || !maySplit || (lease.isClaiming && touched === cursor)) return uncounted(rest);
  const isExcused = !isSuspect(lease) || (isDoubtful && lostSessions <= DOUBTFUL_SESSIONS_MAX);
  if (checkpoint !== null) {
    if (isExcused) return uncounted(rest);
    const { back, failed } = retryWhole(lease, touched, error, maxAttempts);
    return { back: back.map((range) => ({ ...range, lostSessions })), failed, isAttempt: true };
  }
  const suspects = { ...rest, end: touched };
  const untouched = touched < end ? [untried({ start: touched, end }, touched)] : [];
  if (points.count(cursor, touched) > 1) return uncounted(...halves(points, suspects, attempts), ...untouched);
  if (isExcused) return uncounted(suspects, ...untouched);
  const tried = { ...suspects, attempts: attempts + 1, error };
  if (tried.attempts < maxAttempts) return { back: [tried, ...untouched], failed: null, isAttempt: true };
  return { back: untouched, failed: tried, isAttempt: true };
}

/** The error of an attempt that ended with the session of its worker. */
export function lostSessionError(reason: string, namesKills: boolean): string {
  const cause = `${namesKills ? 'the worker was killed, or ' : ''}the code crashes or blocks its process`;
  return `its worker lost its session (${reason}) while it ran nothing else: ${cause}`;
}
