/**
 * Applies the commands of Masters and sinks.
 */

import { ERROR_TEXT_MAX } from '../../base/limits.ts';
import type { Handle } from '../../base/tables/handle.ts';
import type { LogIndex } from '../../base/types.ts';
import type { MASTER_COMMANDS } from '../commands/masters.ts';
import type { CommandOf } from '../commands/table.ts';
import type { Job } from '../job/job.ts';
import { skippedPoints } from '../job/skipped-rows.ts';
import { hasDoubt } from '../model/doubts.ts';
import { isEndedByMaster } from '../model/early-end.ts';
import type { Output } from '../model/job-types.ts';
import { OK, type Outcome, type Refusal, refused } from '../model/outcomes.ts';
import { hasPausedItself, reasonFor } from '../model/reasons.ts';
import { clipApplied } from '../model/text.ts';
import { finishEarly, finishRun, resumeAfterOutputs } from '../transitions/completion.ts';
import type { Handlers } from './handlers.ts';
import { onJob } from './handlers.ts';
import { sinkAnswered, sinkCounted, sinkFailed } from './sinks.ts';

export const MASTER_HANDLERS: Handlers<typeof MASTER_COMMANDS> = {
  'take-master': onJob((job, { keepsOutputs }, _state, index) => takeMaster(job, index, keepsOutputs)),
  fold: onJob<CommandOf<'fold'>>(fold),
  'end-early': onJob(endEarly),
  'finish-master': onJob(finishMaster),
  'master-failed': onJob(masterFailed),
  'doubt-job': onJob(doubtJob),
  'sink-answered': onJob(sinkAnswered),
  'sink-counted': onJob(sinkCounted),
  'sink-failed': onJob((job, { error }) => sinkFailed(job, error)),
};

/** The Master of the current leader takes over the job. */
function takeMaster(job: Job, epoch: LogIndex, keepsOutputs = false): Outcome {
  if (job.finished || !job.spec.collects || job.spec.awaits !== undefined) return job.wrongState('collect');
  // A job over a stream never keeps its outputs, because they would grow without bound.
  job.collectedState.take(epoch, keepsOutputs && job.spec.stream === undefined);
  job.emit({ kind: 'master-taken', job: job.spec.id, epoch });
  return { kind: 'taken', epoch };
}

/** Replaces outputs by a Master state that contains them, in one step. */
function fold(job: Job, { epoch, outputs, state, stamp, dropped }: Omit<CommandOf<'fold'>, 'kind'>): Outcome {
  const refusal = refusalOfMaster(job, epoch, state, stamp);
  if (refusal !== null) return refusal;
  if (job.master?.keepsOutputs === true || !job.outputSet.fold(outputs)) {
    return refused('WRONG_STATE', `job ${job.spec.id} has no output at some of the points to fold`);
  }
  const former = job.master?.state ?? null;
  job.collectedState.fold(outputs.length, state);
  job.collectedState.setDropped(dropped);
  job.emit({
    kind: 'outputs-folded',
    job: job.spec.id,
    count: outputs.length,
    ...(former && { formerState: former.hash }),
  });
  resumeAfterOutputs(job);
  return OK;
}

/** Fixes the rows from which the Master will finish, and drops all other outputs. */
function endEarly(job: Job, command: CommandOf<'end-early'>): Outcome {
  const refusal = refusalOfMaster(job, command.epoch, null, 0);
  if (refusal !== null) return refusal;
  if (isEndedByMaster(job)) return job.wrongState('end');
  const starts = new Set(command.outputs);
  if (job.master?.keepsOutputs !== true) {
    const outcome = fold(job, command);
    if (outcome.kind === 'refused') return outcome;
  } else if (rowsOf(job.outputs.filter(({ start }) => starts.has(start))) !== command.keptRows) {
    return refused('WRONG_STATE', `collected outputs of job ${job.spec.id} were merged with others`);
  }
  const uncollected = job.outputs.map(({ start }) => start).filter((start) => !starts.has(start));
  job.outputSet.fold(uncollected);
  if (uncollected.length > 0) job.emit({ kind: 'outputs-folded', job: job.spec.id, count: uncollected.length });
  job.collectedState.setLastOutput(command.lastOutput);
  // A job pauses itself for the sake of its remaining points, which no longer matter.
  if (hasPausedItself(job)) job.transition('running', null);
  else job.announce();
  return OK;
}

function rowsOf(outputs: readonly Output[]): number {
  return outputs.reduce((sum, { handle }) => sum + handle.rows, 0);
}

/**
 * Stores the Master's result and finishes the job. It is refused unless all outputs are collected, and all points are
 * covered or skipped or the Master has ended the job.
 */
function finishMaster(job: Job, { epoch, result, stamp, keptRows, dropped, at }: CommandOf<'finish-master'>): Outcome {
  const refusal = refusalOfMaster(job, epoch, result, stamp);
  if (refusal !== null) return refusal;
  const isCovered = !job.isOpenEnded && job.coveredPoints + skippedPoints(job) === job.totalPoints;
  const rows = rowsOf(job.outputs);
  const isCollected = job.master?.keepsOutputs === true ? keptRows === rows : job.outputSet.count === 0;
  if (job.taskCount > 0 || !(isCovered || isEndedByMaster(job)) || !isCollected || job.isUnconfirmed) {
    return refused('WRONG_STATE', `job ${job.spec.id} is not covered, or has outputs that are not folded`);
  }
  job.collectedState.setResult(result);
  job.collectedState.setDropped(dropped);
  if (isEndedByMaster(job)) finishEarly(job, at);
  else finishRun(job, at);
  return OK;
}

/** Pauses the job with the error of its Master as the reason. */
function masterFailed(job: Job, { epoch, error, hasLossyRestore }: CommandOf<'master-failed'>): Outcome {
  const refusal = refusalOfMaster(job, epoch, null, 0);
  if (refusal !== null) return refusal;
  // A job that is paused already keeps its reason, so its operator would accept a loss without having seen it.
  if (job.state === 'paused') return OK;
  if (hasLossyRestore) job.collectedState.setLossyRestore(true);
  const reason = hasLossyRestore ? reasonFor('lossyRestore', error) : reasonFor('master', error);
  job.transition('paused', clipApplied(reason, ERROR_TEXT_MAX));
  return OK;
}

/** A mistake of a Client would repeat in further tasks, so it also pauses the job. A resume keeps the doubt. */
function doubtJob(job: Job, { doubt }: CommandOf<'doubt-job'>): Outcome {
  if (hasDoubt(job.doubts, doubt.kind)) return OK;
  job.doubts = Object.freeze([...job.doubts, doubt]);
  job.emit({ kind: 'job-annotated', job: job.spec.id });
  const hasPointsLeft = (job.isOpenEnded || job.frontier < job.end || job.freshPoints > 0) && !isEndedByMaster(job);
  const isOfClient = doubt.kind === 'emit' || doubt.kind === 'error';
  if (isOfClient && hasPointsLeft && job.state === 'running' && job.supports('pausingDoubts'))
    job.transition('paused', reasonFor('doubt', doubt.text));
  return OK;
}

/** Returns why a command of a Master is rejected, or null if it is valid. */
function refusalOfMaster(job: Job, epoch: LogIndex, handle: Handle | null, stamp: LogIndex): Refusal | null {
  if (job.finished || !job.spec.collects) return job.wrongState('collect');
  if (!job.collectedState.isMaster(epoch)) {
    return refused('STALE_EPOCH', `another Master took job ${job.spec.id} after epoch ${epoch}`);
  }
  const lost = handle === null ? null : job.blobs.refusal(handle.hash, stamp);
  return lost === null ? null : refused('BLOB_CONDEMNED', lost);
}
