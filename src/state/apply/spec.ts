/**
 * Applies the commands that replace the specification of a job: the result of its Master's `preflight` and `plan` at
 * its start, and changes of its metadata or its settings.
 */

import { PolarisError } from '../../base/errors.ts';
import { ERROR_TEXT_MAX } from '../../base/limits.ts';
import type { SPEC_COMMANDS } from '../commands/jobs.ts';
import type { CommandOf } from '../commands/table.ts';
import type { Job } from '../job/job.ts';
import { isEndedByMaster } from '../model/early-end.ts';
import { isSentType } from '../model/job-code.ts';
import type { JobSpec, Settings } from '../model/job-types.ts';
import type { Refusal } from '../model/outcomes.ts';
import { OK, type Outcome, refused } from '../model/outcomes.ts';
import { joinPrepared } from '../model/prepared-fields.ts';
import { awaitsStart, startedSpec, withFields, withPlacedPause, withSettings } from '../model/spec-changes.ts';
import { clipApplied, utf8Length } from '../model/text.ts';
import type { State } from '../registries/state.ts';
import { startIfEmpty } from '../transitions/completion.ts';
import { pauseFor } from '../transitions/tolerance.ts';
import { REPLAY_RULES, supports } from '../upgrade/replay-rules.ts';
import type { Handlers } from './handlers.ts';
import { type JobHandler, onJob } from './handlers.ts';
import { annotate, refusalOfAnnotations, refusalOfControls, setControls } from './job-changes.ts';

export const SPEC_HANDLERS: Handlers<typeof SPEC_COMMANDS> = {
  'start-job': onJob(evictingAfter(start)),
  'set-metadata': onJob(evictingAfter(setMetadata)),
  'set-settings': onJob(evictingAfter(setSettings)),
  'change-job': onJob(evictingAfter(changeWhole)),
  'start-failed': onJob(evictingAfter(startFailed)),
};

/**
 * Evicts finished jobs after the change, because a larger specification may exceed the namespace's share of metadata.
 */
function evictingAfter<C extends { readonly at: number }>(change: JobHandler<NoInfer<C>>): JobHandler<C> {
  return (job, command, state, index) => {
    const outcome = change(job, command, state, index);
    state.jobs.evict(command.at, state.emit);
    return outcome;
  };
}

function startFailed(job: Job, { error }: CommandOf<'start-failed'>): Outcome {
  if (!awaitsStart(job)) return notStarting(job);
  pauseFor(job, clipApplied(`it cannot start: ${error}`, ERROR_TEXT_MAX));
  return OK;
}

function start(job: Job, command: CommandOf<'start-job'>, state: State): Outcome {
  const { at, plan, pauseAfter, placedPause, tables, preparedFields } = command;
  // Discard the result if the job was paused in the meantime. It is planned again when it is resumed.
  if (!awaitsStart(job) || (job.spec.awaits === 'plan') !== (plan !== null)) return notStarting(job);
  if ((job.spec.broadcasts === true) !== (tables !== undefined)) return notStarting(job);
  if (pauseAfter !== undefined && pauseAfter !== job.controls.pauseAfter) {
    return refused('WRONG_STATE', 'pauseAfter has changed meanwhile');
  }
  const input = plan === null ? [] : [{ handle: plan.input, stamp: plan.stamp }];
  for (const { handle, stamp } of [...input, ...(tables ?? [])]) {
    const lost = state.blobs.refusalOfInput(handle, stamp);
    if (lost !== null) return refused('BLOB_CONDEMNED', lost);
  }
  const prepared = { ...job.spec, ...joinPrepared(job.spec.preparedFields, preparedFields) };
  const refusal = replaceSpec(state, job, () => withPlacedPause(startedSpec(prepared, plan, tables), placedPause));
  if (refusal !== null) return refusal;
  job.announce();
  startIfEmpty(job, at);
  return OK;
}

/**
 * Applies all changes or none. `setMetadata` validates and applies in one step, so it runs after the other parts are
 * validated, and before any of them is applied.
 */
function changeWhole(job: Job, command: CommandOf<'change-job'>, state: State): Outcome {
  const { at, metadata, settings, controls, annotations } = command;
  // The estimate includes the current metadata, because the job keeps a copy of what was submitted.
  const growth = metadata === undefined ? 0 : utf8Length(metadata.fields) + utf8Length(job.spec.metadata);
  const refusal =
    (settings && refusalOfSettings(state, job, settings.changes)) ??
    (controls && refusalOfControls(state, job, controls)) ??
    (annotations && refusalOfAnnotations(state, job, annotations.changes, growth)) ??
    null;
  const outcome = refusal ?? (metadata === undefined ? OK : setMetadata(job, metadata, state));
  if (outcome.kind === 'refused') return outcome;
  if (settings !== undefined) setSettings(job, settings, state);
  if (controls !== undefined) setControls(job, controls, state);
  if (annotations !== undefined) annotate(job, { at, ...annotations }, state);
  return OK;
}

function setMetadata(
  job: Job,
  { fields, workerProtocol }: Pick<CommandOf<'set-metadata'>, 'fields' | 'workerProtocol'>,
  state: State,
): Outcome {
  const { spec } = job;
  const needed = workerProtocol !== null && workerProtocol > (spec.workerProtocol ?? 0) && { workerProtocol };
  return (
    refusalOfChange(state, job, 'metadata') ??
    changeRemainingWork(state, job, () => ({ ...withFields(spec, fields), ...needed }))
  );
}

function setSettings(job: Job, { changes }: Pick<CommandOf<'set-settings'>, 'changes'>, state: State): Outcome {
  const { spec } = job;
  const changed = withSettings(spec, changes);
  const isResized = spec.partitions !== undefined && changed.options.memoryMb !== spec.options.memoryMb;
  const needed = isResized &&
    supports(state.protocol, 'keyedMemory') && {
      workerProtocol: Math.max(spec.workerProtocol ?? 0, REPLAY_RULES.keyedMemory),
    };
  return refusalOfSettings(state, job, changes) ?? changeRemainingWork(state, job, () => ({ ...changed, ...needed }));
}

function refusalOfSettings(state: State, job: Job, changes: Partial<Settings>): Refusal | null {
  const { id, options } = withSettings(job.spec, changes);
  // Refuse to lower `commitEvery` under live tasks. If such a task were lost, the smaller value would undercount the
  // points that it may have run.
  if (options.commitEvery < job.spec.options.commitEvery && job.tasks.length > 0) {
    return refused('WRONG_STATE', `commitEvery cannot be lowered while tasks run: pause job ${id} first`);
  }
  return refusalOfChange(state, job, 'settings');
}

function refusalOfChange(state: State, job: Job, what: 'metadata' | 'settings'): Refusal | null {
  const { spec } = job;
  if (job.finished && (isEndedByMaster(job) || !mayChangeAfterEnd(state, job))) {
    return refused('WRONG_STATE', `job ${spec.id} is ${job.state}: there is nothing to set`);
  }
  if (!isSubjectToApproval(state, job)) return null;
  const why = `jobs of type "${spec.name}" need an approval, so their ${what} cannot change`;
  return refused('WRONG_STATE', `${why}: cancel job ${spec.id}, and submit what is left with the new ${what}`);
}

function changeRemainingWork(state: State, job: Job, changed: () => JobSpec): Outcome {
  const { spec, controls } = job;
  const refusal = replaceSpec(state, job, () => ({ ...changed(), setAtEpoch: state.epochMax }));
  if (refusal !== null) return refusal;
  state.emit({ kind: 'metadata-set', job: spec.id });
  state.emit({ kind: 'job-set', job: spec.id, controls });
  return OK;
}

/**
 * Returns true if a finished job can still be retried. Its metadata and settings may then change, which must happen
 * before the retry grants tasks.
 */
function mayChangeAfterEnd({ protocol }: State, { state, failedPoints, uncertainPoints }: Job): boolean {
  return supports(protocol, 'endedChanges') && state !== 'cancelled' && failedPoints + uncertainPoints > 0;
}

/**
 * Returns true if the job needs or needed an approval. Such a job must not be changed, because a single token could
 * then decide what it does.
 */
export function isSubjectToApproval({ tokens, types }: State, { spec, submitter }: Job): boolean {
  const asks = isSentType(spec.name) ? spec.code?.traits.approval === true : types.needsApproval(spec.name);
  return submitter !== null || (tokens.count > 0 && !spec.options.dryRun && asks);
}

function replaceSpec(state: State, job: Job, make: () => JobSpec): Refusal | null {
  let spec: JobSpec;
  try {
    spec = make();
  } catch (thrown) {
    if (!(thrown instanceof PolarisError)) throw thrown;
    return refused(thrown.code === 'METADATA_TOO_LARGE' ? thrown.code : 'BAD_METADATA', thrown.detail);
  }
  const excess = state.jobs.replaceSpec(job, spec);
  return excess === null ? null : refused('TOO_MANY_JOBS', excess);
}

function notStarting({ spec }: Job): Refusal {
  return refused('WRONG_STATE', `job ${spec.id} does not wait for this step of its Master`);
}
