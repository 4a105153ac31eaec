/**
 * Counts the failures of a job, and pauses the job when they exceed its tolerance or form a streak (job/failure-streak.ts).
 */
import { ERROR_TEXT_MAX } from '../../base/limits.ts';
import {
  gistOf,
  isFilteredOut,
  isShared,
  isSuspicious,
  SHARED_CALLS,
  SHARED_CALLS_MAX,
} from '../../base/shared-failures.ts';
import type { NodeId, Point } from '../../base/types.ts';
import { belongsTo, causeOf, extendedStreak, hasChunks, isWatched } from '../job/failure-streak.ts';
import type { Job } from '../job/job.ts';
import { isAttempt, type Lease, type LeaseEnd } from '../job/lease.ts';
import { ASIDE_WORKERS_MAX, NO_WORKERS } from '../model/aside-workers.ts';
import { hasCause, isPausedFor, reasonFor } from '../model/reasons.ts';
import { clipApplied } from '../model/text.ts';
import { hasBadRows } from '../model/width.ts';

/** Pauses the job if it has more failures than it tolerates, or one that all rows share. */
export function checkTolerance(job: Job, worker: NodeId, error: string): void {
  if (job.finished || job.isCancelling || job.state === 'paused') return;
  const streak = job.streak;
  const mayBeLocal = mayFailLocally(job, worker, error);
  // A pause would spare no call if every row has ended.
  if (streak !== null && isShared(streak, job.sharedCalls) && !job.isWorked && !mayBeLocal) {
    const cause = causeOf(job.spec, error);
    const shown = gistOf(cause) === streak.gist ? cause : streak.gist;
    return pauseFor(job, clipApplied(reasonFor('sharedFailure', streak.calls, shown), ERROR_TEXT_MAX));
  }
  const reason = job.failureRecord.pauseReason(job.controls, job.totalPoints, `${worker}: ${error}`, mayBeLocal);
  if (reason !== null) job.transition('paused', reason);
}

/**
 * Whether only some workers fail, as far as is known. A broken worker fails many calls before another has finished its first one.
 * The leader holds it back meanwhile, so the pause can wait for the others.
 */
function mayFailLocally(job: Job, reporter: NodeId, error: string): boolean {
  const failing = job.failingWorkers;
  if (failing.length === 0 || failing.length >= ASIDE_WORKERS_MAX) return false;
  if (error === '' && !failing.includes(reporter)) return true;
  return job.tasks.some(({ worker }) => worker !== reporter && !failing.includes(worker));
}

/** The job, its Master or its code has found something that the operator must look at. */
export function pauseFor(job: Job, reason: string): void {
  job.transition('paused', reason);
  // The step of a backfill finds a shared failure by itself, when its earlier batches have failed already.
  if (job.isPausedForStreak) refundStreak(job);
}

/** A task commits its failures before it ends with their cause, so they may have paused the job already. */
export function explainPause(job: Job, reason: string): void {
  const isCounted = isPausedFor(job, 'failures', 'firstFailures');
  if (isCounted && !hasCause(reason, 'sharedFailure')) job.forcePause(reason);
}

/** A retry begins with the rows that have failed. If the job has done others, these say nothing about the rows behind them. */
export function countFailedTask(job: Job, point: Point): void {
  const isRetried = point < (job.retriedEnd ?? point) && job.coveredPoints > 0;
  if (!(isRetried && job.supports('badRows') && hasBadRows(job.spec))) job.failureRecord.taskFailed();
}

export function extendStreak(job: Job, lease: Lease, closing: LeaseEnd): void {
  const start = lease.cursor;
  const end = closing.touched;
  if (!isAttempt(lease, closing) || end <= start || !job.supports('sharedFailures')) return;
  if (job.supports('filters') && isFilteredOut(closing.error)) return;
  const cause = causeOf(job.spec, closing.error);
  // The calls that were in progress at the pause cannot begin another streak.
  const isHeld = job.isPausedForStreak && job.streak !== null;
  const isFinal = closing.nonRetryable === true || closing.deferral !== undefined;
  if ((!isHeld || gistOf(cause) === job.streak?.gist) && isWatched(job, lease, isFinal)) {
    job.streak = extendedStreak(job.streak, { start, end, cause, points: job.openPoints.count(start, end) });
  }
  // After a resume, the pause for the first failures would come before that of the longer streak.
  if (job.sharedCalls > SHARED_CALLS && isSuspicious(job.streak)) job.failureRecord.acknowledged();
}

/** The rows of the streak wait again as if they had never failed. With at-most-once, they do only if all failed rows were refused. */
export function refundStreak(job: Job): void {
  const { streak, spec, wereRefused } = job;
  if (streak === null || (job.isAtMostOnce && !wereRefused)) return;
  for (const { isExcused, ...range } of job.tried) {
    if (range.deferral !== undefined || !(isExcused || belongsTo(streak, spec, range))) continue;
    job.returnedRanges.takeTried(range.start, { overGaps: true, maySplit: false });
    const refunded = { ...range, attempts: 0, error: '' };
    // The idempotency key of a chunk names its points, so a call that may have had its effect is not merged with its neighbours.
    if (hasChunks(spec) && range.touched > range.start) job.returnedRanges.restore(refunded);
    else job.returnedRanges.add(refunded);
  }
  for (const range of job.failureRecord.select(streak, false).failed) {
    const hasRoom = job.hasRoomFor(job.splitAtLosses(range).length);
    if (!hasRoom || !belongsTo(streak, spec, range)) continue;
    if (job.failureRecord.remove(job.failureRecord.select(range, false))) job.giveBackRetried(range, wereRefused);
  }
}

export function noteRetried(job: Job, end: Point): void {
  if (job.supports('sharedFailures')) job.retriedEnd = Math.max(end, job.retriedEnd ?? end);
}

export function forgiveFailures(job: Job): void {
  if (job.isPausedForStreak) job.sharedCalls = Math.min(2 * job.sharedCalls, SHARED_CALLS_MAX);
  job.streak = null;
  job.failingWorkers = NO_WORKERS;
  job.failureRecord.forgive();
  job.partitionTable?.forgive();
}
