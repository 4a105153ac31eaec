/**
 * Starts and finishes a job, and pauses it at the end of its trial. Other transitions call these checks after a change.
 */
import { ERROR_TEXT_MAX, OUTPUTS_PER_JOB_MAX } from '../../base/limits.ts';
import { NO_RANGES } from '../codec/range-shapes.ts';
import type { Job } from '../job/job.ts';
import { untried } from '../job/returned-ranges.ts';
import { isEndedByMaster } from '../model/early-end.ts';
import { toleratedPoints } from '../model/options.ts';
import type { PartitionsView } from '../model/partition-types.ts';
import { FOR_OUTPUTS, isPausedFor, REASONS, reasonFor } from '../model/reasons.ts';
import { clipApplied } from '../model/text.ts';
import { hasReachedPause } from '../model/trial.ts';
import { failureText, isStuck } from '../partitions/positions.ts';

/**
 * Starts a job that will never get a grant, because it has no points, or has reused all of them or all of its trial.
 * The job then finishes, pauses or waits for its Master's result. Does nothing if the job may not start yet.
 */
export function startIfEmpty(job: Job, at: number): void {
  const { state, waitsFor } = job;
  const isIdle = job.spec.reuses === undefined ? job.totalPoints === 0 : job.isWorked || hasReachedPause(job);
  if (!isIdle || job.isOpenEnded || state !== 'pending' || waitsFor !== null) return;
  if (job.spec.awaits !== undefined) return;
  job.started(at);
  finishIfComplete(job, at);
  checkTrial(job);
}

/** Handles the end of the job that this one waits for. If `reason` is null, this job may start. Otherwise it pauses. */
export function dependencyEnded(job: Job, reason: string | null, at: number): void {
  job.dependencyEnded(reason);
  startIfEmpty(job, at);
}

/** Finishes a job whose stream was just sealed, if it has already processed all rows. */
export function streamSealed(job: Job, at: number): void {
  if (job.startedAt === null) startIfEmpty(job, at);
  else finishIfComplete(job, at);
}

export function finishIfComplete(job: Job, at: number): void {
  if (job.spec.awaits !== undefined) return;
  if (job.partitionTable !== null) return finishOrPausePartitions(job, job.partitionTable.view, at);
  if (job.isCancelling || job.taskCount > 0 || !job.isWorked || job.isAwaited) return;
  if (!awaitsAcceptance(job)) finishRun(job, at);
}

/** Returns true if the job may finish only after a resume, because none of its answers has a path of its `result`. */
export function awaitsAcceptance(job: Job): boolean {
  return isPausedFor(job, 'missingPaths') && job.supports('missingPaths');
}

export function finishRun(job: Job, at: number): void {
  const { failedPoints } = job.failureRecord;
  job.setDoneGaps(NO_RANGES);
  if (failedPoints === 0) job.finish('done', null, at);
  else job.finish('failed', reasonFor('failures', failedPoints), at);
}

/**
 * Finishes a job that its Master has ended. It is done even with failed points, since its result needs none of them.
 */
export function finishEarly(job: Job, at: number): void {
  for (const range of job.returnedRanges.takeAll()) {
    if (range.checkpoint !== null) job.blobs.release(range.checkpoint.handle.hash);
    job.returnedRanges.restore(untried(range, range.touched));
  }
  job.finish('done', null, at);
}

/**
 * A job with partitions never ends as failed. Later rows depend on the failed ones, so it pauses when it reaches them.
 */
function finishOrPausePartitions(job: Job, partitions: PartitionsView, at: number): void {
  if (job.isCancelling) return;
  const { list, newlySkipped } = partitions;
  const { tolerate } = job.controls;
  if (newlySkipped > toleratedPoints(tolerate, job.totalPoints)) {
    job.transition('paused', `${newlySkipped} rows were skipped, more than it tolerates (${tolerate})`);
  } else if (isStuck(job, partitions)) {
    job.transition('paused', clipApplied(failureText(job, partitions) ?? '', ERROR_TEXT_MAX));
  } else if (job.taskCount === 0 && list.every((partition) => partition.isFinished)) {
    job.disown();
    job.finish('done', null, at);
  }
}

/** Pauses the job if its trial has ended. */
export function checkTrial(job: Job): void {
  if (job.state !== 'running' || job.isCancelling || job.taskCount > 0 || job.isWorked) return;
  if (hasReachedPause(job) && !isEndedByMaster(job)) job.transition('paused', REASONS.trial);
}

/** Restarts the trial's clock, so that the idle time since the last lease is not counted. */
export function continueTrial(job: Job, at: number): void {
  if (job.trial !== null && job.taskCount === 0) job.trial = { ...job.trial, at };
}

export function resumeAfterOutputs(job: Job): void {
  if (!isPausedFor(job, ...FOR_OUTPUTS) || job.outputCount > OUTPUTS_PER_JOB_MAX / 2) return;
  job.transition('running', null);
  checkTrial(job);
}
