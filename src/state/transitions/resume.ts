/**
 * Resumes a paused job at the request of an operator, who may skip its failed rows.
 */
import { UNTOLD_RUNS_MAX } from '../../base/limits.ts';
import type { Range } from '../../base/types.ts';
import type { Job } from '../job/job.ts';
import { SKIPPED_RANGES_MAX } from '../job/skipped-rows.ts';
import { isEndedByMaster } from '../model/early-end.ts';
import { isPausedFor } from '../model/reasons.ts';
import { countIn } from '../model/selection.ts';
import { hasReachedPause } from '../model/trial.ts';
import { awaitsAcceptance, checkTrial, continueTrial, finishIfComplete, startIfEmpty } from './completion.ts';
import { skipPoints } from './remaining-points.ts';
import { forgiveFailures } from './tolerance.ts';

/**
 * Resumes the job, or returns false if it is not resumable. After a trial, the job runs to its end unless `pauseAfter`
 * was raised.
 * @param keepsWaiting true if the job must still wait for its dependency
 */
export function resumeJob(job: Job, at: number, keepsWaiting = false): boolean {
  if (!job.isResumable) return false;
  if (isPausedFor(job, 'trial') && hasReachedPause(job)) {
    job.placePause(null, undefined);
    job.set({ pauseAfter: null });
  }
  proceed(job, at, keepsWaiting);
  return true;
}

/**
 * Leaves the failed rows within `range` (null for all) out of the keyed state, and resumes the job. Returns null on
 * success, or else why nothing was skipped.
 */
export function skipInPartitions(job: Job, range: Range | null, at: number): string | null {
  const table = job.partitionTable;
  if (table === null)
    return 'it has no stream, no partitions and no Master that collects, so failed points stop nothing';
  if (job.finished) return `it is ${job.state}`;
  // Include the adjacent gaps, because a gap that stayed marked as failed would block the partitions.
  const cut = job.failureRecord.select(range && job.points.widen(range.start, range.end), false);
  const hasPoints = countIn(job.points, cut.failed) > 0;
  if (hasPoints && !job.failureRecord.remove(cut)) return 'there are too many: choose a larger range';
  if (!table.skip(range, job) && !hasPoints) return 'no rows there failed';
  if (hasPoints) for (const failed of cut.failed) skipPoints(job, table, failed, null);
  job.checkPointCount();
  job.emit({ kind: 'partitions-changed', job: job.spec.id });
  proceed(job, at);
  return null;
}

/**
 * Like `skipInPartitions`, for a job over a stream or with a Master that collects. The skipped points stay failed, but
 * nothing waits for them. A failed job starts its next run, in which its Master finishes.
 */
export function skipFailedPoints(job: Job, range: Range | null, at: number): string | null {
  const mayRestart = job.state === 'failed' && job.spec.collects && job.supports('givenUpPoints');
  if (job.finished && !mayRestart) return `it is ${job.state}`;
  if (job.spec.continuedBy !== undefined) return `job ${job.spec.continuedBy} has continued it`;
  if (isEndedByMaster(job)) return 'its Master has ended it';
  if (job.finished && job.untold.length >= UNTOLD_RUNS_MAX)
    return `${UNTOLD_RUNS_MAX} completion notices are undelivered`;
  // Include the adjacent gaps, because a gap that stayed marked as failed would block an ordered Master.
  const cut = job.failureRecord.select(range && job.points.widen(range.start, range.end), false);
  if (countIn(job.points, cut.failed) === 0) return 'no rows there failed';
  if (!job.failureRecord.skip(cut)) {
    const remedy =
      job.spec.stream === undefined
        ? 'retry them with code that catches the error'
        : 'cancel it, and submit one that starts behind them';
    return `a job keeps ${SKIPPED_RANGES_MAX} skipped ranges; ${remedy}`;
  }
  forgiveFailures(job);
  if (job.finished) job.restart();
  else if (job.state === 'paused') proceed(job, at);
  // Emit an event even if the state does not change, so that the Master and readers of the result continue past the
  // rows.
  else job.announce();
  return null;
}

function proceed(job: Job, at: number, keepsWaiting = false): void {
  const { state, startedAt } = job;
  const mayFinish = job.partitionTable !== null || awaitsAcceptance(job);
  if (state === 'paused') {
    continueTrial(job, at);
    forgiveFailures(job);
    // A resume by the operator overrides the dependency on another job.
    if (!keepsWaiting) job.waitFor(null);
  }
  job.transition(startedAt === null ? 'pending' : 'running', null);
  startIfEmpty(job, at);
  if (mayFinish) finishIfComplete(job, at);
  checkTrial(job);
}
