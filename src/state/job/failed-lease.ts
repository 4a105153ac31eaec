/**
 * Decides what happens to the points of a failed lease.
 *
 * Only points that were started and not acknowledged can have caused the failure; the others are returned untouched.
 * The suspects are retried together until their attempts are used up, then halved, with one more attempt for each half.
 * A single bad point among a million is isolated after twenty halvings, and all others are covered. If the task failed
 * before it started a point, halving would not help.
 *
 * If no further attempt can succeed, the suspects are halved at once until the bad point is alone, and then fail. That
 * costs the good points among them no attempt.
 */
import type { Point } from '../../base/types.ts';
import type { JobPoints } from '../model/selection.ts';
import type { Returned } from '../model/views.ts';
import type { Lease } from './lease.ts';
import { untried } from './returned-ranges.ts';

export interface FailedLeaseSplit {
  /** Ranges to retry, and those that were not started. */
  readonly back: readonly Returned[];
  /** The range that failed permanently, if any. */
  readonly failed: Pick<Returned, 'start' | 'end' | 'attempts'> | null;
}

/**
 * Divides the unfinished points of a failed lease into ranges to retry and a range that has failed permanently.
 * @param points the points of the job
 * @param begun the first point that the lease had not started
 * @param maySplit false if the job has reached its limit of open ranges
 */
export function splitFailedLease(
  points: JobPoints,
  lease: Lease,
  begun: Point,
  { error, nonRetryable }: { readonly error: string; readonly nonRetryable: boolean },
  maxAttempts: number,
  maySplit: boolean,
): FailedLeaseSplit {
  const { start, cursor, end } = lease;
  const beganNothing = begun === cursor;
  const suspectEnd = beganNothing || !maySplit ? end : begun;
  const untouched: Returned[] = suspectEnd < end ? [untried({ start: suspectEnd, end }, suspectEnd)] : [];
  // If the lease made progress, the remaining points have not failed before.
  const attempts = (cursor > start ? 0 : lease.attempts) + 1;
  const suspects = { start: cursor, end: suspectEnd, touched: begun, attempts, error, checkpoint: null };
  const isOne = points.count(cursor, suspectEnd) === 1 || beganNothing;
  if (nonRetryable && !isOne && maySplit && maxAttempts > 1) {
    // Refund this attempt, but record at least one for each half, since 0 means that a range has never failed.
    return { back: [...halves(points, suspects, Math.max(attempts - 1, 1)), ...untouched], failed: null };
  }
  if (attempts < maxAttempts && !(nonRetryable && isOne)) return { back: [suspects, ...untouched], failed: null };
  if (isOne || !maySplit || maxAttempts === 1) {
    return { back: untouched, failed: { start: cursor, end: suspectEnd, attempts } };
  }
  return { back: [...halves(points, suspects, maxAttempts - 1), ...untouched], failed: null };
}

export function halves(points: JobPoints, suspects: Returned, attempts: number): readonly Returned[] {
  const { start, end, touched } = suspects;
  const middle = points.cut(start, end, Math.floor(points.count(start, end) / 2));
  return [
    { ...suspects, end: middle, touched: Math.min(touched, middle), attempts },
    { ...suspects, start: middle, touched: Math.max(touched, middle), attempts },
  ];
}
