/**
 * Counts the failures of a job, and pauses the job when they exceed its tolerance or form a streak
 * (job/failure-streak.ts).
 */

import {
  gistOf,
  isFilteredOut,
  isShared,
  isSuspicious,
  SHARED_CALLS,
  SHARED_CALLS_MAX,
} from '../../base/failures/shared-failures.ts';
import { ERROR_TEXT_MAX } from '../../base/limits.ts';
import type { NodeId, Point } from '../../base/types.ts';
import { belongsTo, causeOf, extendedStreak, hasChunks, isWatched, messageOf } from '../job/failure-streak.ts';
import type { Job } from '../job/job.ts';
import { isAttempt, type Lease, type LeaseEnd } from '../job/lease.ts';
import { AVOIDED_WORKERS_MAX, NO_WORKERS } from '../model/avoided-workers.ts';
import { isEndedByMaster } from '../model/early-end.ts';
import { hasCause, isPausedFor, reasonFor } from '../model/reasons.ts';
import { clipApplied } from '../model/text.ts';
import { hasBadRows } from '../model/width.ts';

/** Pauses the job if it has more failures than it tolerates, or if all calls fail with the same error. */
export function checkTolerance(job: Job, worker: NodeId, error: string): void {
  if (job.finished || job.isCancelling || job.state === 'paused' || isEndedByMaster(job)) return;
  const streak = job.streak;
  const mayBeLocal = mayFailLocally(job, worker, error);
  // A streak does not pause a job that has run all its points, because no calls are left to save.
  if (streak !== null && isShared(streak, job.sharedCalls) && !job.isWorked && !mayBeLocal) {
    const cause = causeOf(job, error);
    const shown = gistOf(cause) === streak.gist ? cause + error.slice(messageOf(job, error).length) : streak.gist;
    return pauseFor(job, clipApplied(reasonFor('sharedFailure', streak.calls, shown), ERROR_TEXT_MAX));
  }
  const circumstances = ` ${countedFrom(job)}, the last on ${worker}: ${error}`;
  const reason = job.failureRecord.pauseReason(job.controls, job.totalPoints, circumstances, mayBeLocal);
  if (reason !== null) job.transition('paused', reason);
}

/**
 * Says which tasks count as the first ones. Each resume or retry restarts the count, so the job may have done points.
 * Released clients match the beginning of the reason, so only its end can say that.
 */
function countedFrom(job: Job): string {
  const hasDonePoints = job.coveredPoints > job.uncertainPoints;
  return hasDonePoints && job.supports('resumedFailures') ? 'since it was last started or resumed' : 'in a row';
}

/**
 * Returns true if the failures may be confined to some workers. A broken worker can fail many calls before a healthy
 * one finishes its first. The leader holds the failing worker back, so the pause can wait for the results of the
 * others.
 */
function mayFailLocally(job: Job, reporter: NodeId, error: string): boolean {
  const failing = job.failingWorkers;
  if (failing.length === 0 || failing.length >= AVOIDED_WORKERS_MAX) return false;
  // A report without an error, from a worker that has not failed, shows that some workers may be healthy.
  if (error === '' && !failing.includes(reporter)) return true;
  return job.tasks.some(({ worker }) => worker !== reporter && !failing.includes(worker));
}

/** Pauses the job because of a problem that needs the operator. */
export function pauseFor(job: Job, reason: string): void {
  job.transition('paused', reason);
  // Job code, such as a backfill, can report a streak too, so the refund happens here for all callers.
  if (job.isPausedForStreak) refundStreak(job);
}

/**
 * Replaces a pause reason that only counts failures with the cause that a task reports. A task commits its failures
 * first, so they may already have paused the job. Missing paths also replace other reasons, under which the job could
 * finish.
 */
export function explainPause(job: Job, reason: string): void {
  const isCounted = isPausedFor(job, 'failures', 'firstFailures');
  const mustHold = hasCause(reason, 'missingPaths') && job.supports('missingPaths') && !job.isPausedForStreak;
  if (mustHold || (isCounted && !hasCause(reason, 'sharedFailure'))) job.forcePause(reason);
}

/**
 * Counts a failed task towards FIRST_FAILURES_MAX. Retried rows are exempt if other rows have succeeded, because a
 * retry begins with the known bad rows.
 */
export function countFailedTask(job: Job, point: Point): void {
  const isRetried = point < (job.retriedEnd ?? point) && job.coveredPoints > 0;
  if (!(isRetried && job.supports('badRows') && hasBadRows(job.spec))) job.failureRecord.taskFailed();
}

/** Adds a failed call to the job's streak, or starts a new streak if its error is of another kind. */
export function extendStreak(job: Job, lease: Lease, closing: LeaseEnd): void {
  const start = lease.cursor;
  const end = closing.touched;
  if (!isAttempt(lease, closing) || end <= start || !job.supports('sharedFailures')) return;
  if (job.supports('filters') && isFilteredOut(closing.error)) return;
  const cause = causeOf(job, closing.error);
  // While the job is paused for a streak, calls that were still in progress may extend that streak but not start a new
  // one.
  const isHeld = job.isPausedForStreak && job.streak !== null;
  const isFinal = closing.nonRetryable === true || closing.deferral !== undefined;
  if ((!isHeld || gistOf(cause) === job.streak?.gist) && isWatched(job, lease, isFinal)) {
    job.streak = extendedStreak(job.streak, { start, end, cause, points: job.openPoints.count(start, end) });
  }
  // After a resume has raised the streak threshold, stop counting initial failures. They would otherwise pause the job
  // before the streak does.
  if (job.sharedCalls > SHARED_CALLS && isSuspicious(job.streak)) job.failureRecord.acknowledged();
}

/**
 * Refunds the attempts of the streak's rows, so that they run again as if they had never failed. An at-most-once job
 * does this only if none of its failed rows had an effect. Excused ranges are refunded too. A failed range stays failed
 * if the job has no room for another open range.
 */
export function refundStreak(job: Job): void {
  const { streak, spec, wereRefused } = job;
  if (streak === null || (job.isAtMostOnce && !wereRefused)) return;
  for (const { isExcused, ...range } of job.tried) {
    if (range.deferral !== undefined || !(isExcused || belongsTo(streak, job, range))) continue;
    job.returnedRanges.takeTried(range.start, { overGaps: true, maySplit: false });
    const refunded = { ...range, attempts: 0, error: '' };
    // Do not merge a chunk that may have run with its neighbours, because that would change its idempotency key.
    if (hasChunks(spec) && range.touched > range.start) job.returnedRanges.restore(refunded);
    else job.returnedRanges.add(refunded);
  }
  for (const range of job.failureRecord.select(streak, false).failed) {
    const hasRoom = job.hasRoomFor(job.splitAtLosses(range).length);
    if (!hasRoom || !belongsTo(streak, job, range)) continue;
    if (job.failureRecord.remove(job.failureRecord.select(range, false))) job.giveBackRetried(range, wereRefused);
  }
}

export function noteRetried(job: Job, end: Point): void {
  if (job.supports('sharedFailures')) job.retriedEnd = Math.max(end, job.retriedEnd ?? end);
}

/** Resets the failure counts at a resume or retry. After a pause for a streak, the next one must be twice as long. */
export function forgiveFailures(job: Job): void {
  if (job.isPausedForStreak) job.sharedCalls = Math.min(2 * job.sharedCalls, SHARED_CALLS_MAX);
  job.streak = null;
  job.failingWorkers = NO_WORKERS;
  job.failureRecord.forgive();
  job.partitionTable?.forgive();
}
