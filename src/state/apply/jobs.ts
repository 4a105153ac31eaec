/**
 * Applies the commands that create and control jobs.
 */

import { unreachable } from '../../base/assert.ts';
import type { JobId } from '../../base/types.ts';
import type { JOB_COMMANDS } from '../commands/jobs.ts';
import type { CommandOf } from '../commands/table.ts';
import { Job } from '../job/job.ts';
import { type AwaitedState, dependencyReason, isFinished } from '../job/job-lifecycle.ts';
import { blocksMaster } from '../job/skipped-rows.ts';
import { NO_ANNOTATIONS } from '../model/annotations.ts';
import { isSentType } from '../model/job-code.ts';
import { sameSpec } from '../model/job-spec.ts';
import { NOTHING, OK, type Outcome, type Refusal, refused } from '../model/outcomes.ts';
import type { State } from '../registries/state.ts';
import { droppedRefusal } from '../streams/stream-registry.ts';
import { dependencyEnded, finishIfComplete, startIfEmpty } from '../transitions/completion.ts';
import { cancelJob } from '../transitions/lease-end.ts';
import { resumeJob, skipFailedPoints, skipInPartitions } from '../transitions/resume.ts';
import { firstToRetry, retryPoints, reuseRows } from '../transitions/retries.ts';
import { supports } from '../upgrade/replay-rules.ts';
import { changeCode, refusalOfCode } from './code.ts';
import { deleteJob } from './deletion.ts';
import type { Handlers } from './handlers.ts';
import { onJob } from './handlers.ts';
import { annotate, setControls } from './job-changes.ts';
import { refusalOfLimits } from './limits.ts';
import { evictOlderCopy, refusalOfName } from './named-run.ts';
import { handOver, refusalOfHandOver, refusalOfReuse } from './reuse.ts';

/** The submitter of a job that was submitted without an access token. */
const NO_TOKEN = 'none';

export const JOB_HANDLERS: Handlers<typeof JOB_COMMANDS> = {
  'submit-job': submit,

  'hand-over-job'(state, command) {
    const refusal = refusalOfHandOver(state, command);
    if (refusal === null) handOver(state, command.id, command.to, command.at);
    return refusal ?? OK;
  },

  /** An approval must come from a different access token than the submit. */
  'approve-job': onJob((job, { id, at, by }, state) => {
    if (job.submitter === null) return refused('WRONG_STATE', `job ${id} does not wait for approval`);
    const approver = by?.token?.id;
    if (approver === undefined) return refused('FORBIDDEN', 'an approval needs an access token');
    if (approver === job.submitter) {
      return refused('FORBIDDEN', 'a job cannot be approved with the access token that submitted it');
    }
    job.approved();
    startIfEmpty(job, at);
    checkDependency(state, job, at);
    return OK;
  }),

  'control-job': onJob((job, { id, action, at, code }, state) => {
    if (action === 'resume' && code !== undefined && job.isResumable) {
      const incompatibility = refusalOfCode(state, job, code);
      if (incompatibility !== null) return incompatibility;
      changeCode(state, job, code);
    }
    if (act(state, job, action, at)) return OK;
    if (job.submitter !== null)
      return refused('WRONG_STATE', `job ${id} waits for approval: polaris job approve ${id}`);
    return refused('WRONG_STATE', `job ${id} is ${job.state}: there is nothing to ${action}`);
  }),

  'retry-job': onJob((job, { id, range, uncertain, code, at }, state) => {
    const { finished } = job;
    const crowded = finished ? refusalOfReopen(state, job) : null;
    if (crowded !== null) return crowded;
    const stream = state.streamOf(job.spec);
    const first = job.spec.stream === undefined ? null : firstToRetry(job, range, uncertain);
    const dropped = first === null ? null : droppedRefusal(stream, first);
    if (dropped !== null) return dropped;
    const incompatibility = code === undefined ? null : refusalOfCode(state, job, code);
    if (incompatibility !== null) return incompatibility;
    const refusal = retryPoints(job, range, uncertain, at);
    if (refusal !== null) return refused('WRONG_STATE', `job ${id} has nothing to retry: ${refusal}`);
    if (finished) reopen(state, job);
    if (code !== undefined) changeCode(state, job, code);
    if (!finished || !supports(state.protocol, 'dependencyRetries')) return OK;
    for (const waiting of state.waitingFor(id)) waiting.dependencyRetried();
    return OK;
  }),

  'skip-rows': onJob<CommandOf<'skip-rows'>>(skip),

  'set-job': onJob<CommandOf<'set-job'>>(setControls),
  'annotate-job': onJob<CommandOf<'annotate-job'>>(annotate),

  'acknowledge-job': onJob((job, { id, troubles, at }) => {
    job.acknowledgement = { at, troubles };
    job.emit({ kind: 'job-annotated', job: id });
    return OK;
  }),

  'delete-job': deleteJob,

  'job-notified': (state, { id, run }) => (state.jobs.change(id)?.noticeDelivered(run) ? OK : NOTHING),
  'pause-notified': (state, { id, pause }) => (state.jobs.change(id)?.pauseNoticeDelivered(pause) ? OK : NOTHING),
};

export function submit(state: State, command: CommandOf<'submit-job'>): Outcome {
  const { spec, at, stamp, annotations = NO_ANNOTATIONS, by, reused } = command;
  const known = state.jobs.get(spec.id);
  if (known !== undefined) {
    if (sameSpec(known.spec, spec)) return { kind: 'exists', id: spec.id };
    return refused('SPEC_CONFLICT', `job ${spec.id} exists with another specification`);
  }
  // Treat the id of an evicted job as a repeated submit. Its specification can no longer be compared, but it must not
  // run again.
  if (state.endedJobs.stateOf(spec.id, spec.namespace) !== null) return { kind: 'exists', id: spec.id };
  const lost = state.blobs.refusalOfInput(spec.input, stamp) ?? state.blobs.refusalOfInput(spec.files ?? null, null);
  if (lost !== null) return refused('BLOB_CONDEMNED', lost);
  const { code, namespace } = spec;
  const unusable =
    code === undefined ? null : state.code.refusal(namespace, { ...code, stamp: command.codeStamp ?? null });
  if (unusable !== null) return unusable;
  const missing = refusalOfLimits(state, namespace, spec.options.limits);
  if (missing !== null) return missing;
  const refusal = state.jobs.refusal({ spec, annotations }) ?? state.keyedJobs.refusal(spec);
  if (refusal !== null) return refused('TOO_MANY_JOBS', refusal);
  const excess = state.namespaces.refusal(spec.namespace, 'openJobs', 1);
  if (excess !== null) return refused('QUOTA_EXCEEDED', excess);
  const { after } = spec.options;
  const before = after === null ? 'done' : state.stateOf(after, spec.namespace);
  if (before === null) {
    return refused('JOB_NOT_FOUND', `there is no job ${after}, after which ${spec.id} is to run`);
  }
  const stream = state.streamOf(spec);
  const dropped = spec.stream === undefined ? null : droppedRefusal(stream, spec.start);
  if (dropped !== null) return dropped;
  const outdated = refusalOfName(state, spec) ?? (reused === undefined ? null : refusalOfReuse(state, reused));
  if (outdated !== null) return outdated;
  const approval = approvalOf(state, command);
  // Record that the type needs approval, because only this leader may know that, and the next one may lack the type's
  // code.
  if (approval === 'needed' && supports(state.protocol, 'declaredTypes') && !isSentType(spec.name)) {
    state.types.declare({ name: spec.name, approval: true });
  }
  const admitted = approval === 'unknown' ? { ...spec, isUndeclared: true } : spec;
  const job = new Job(admitted, annotations, at, state, stream);
  if (reused !== undefined) reuseRows(job, reused);
  state.jobs.add(job);
  stream?.jobOpened(job);
  state.keyedJobs.opened(spec);
  state.emit({ kind: 'job-submitted', job: spec.id });
  if (after !== null && before !== 'done') runAfter(state, job, after, before, at);
  if (approval === 'needed') job.awaitApproval(by?.token?.id ?? NO_TOKEN);
  if (reused?.handOver != null) handOver(state, reused.handOver.id, spec.id, at);
  startIfEmpty(job, at);
  // Evict only now, because the evicted job could be the dependency that is used above.
  if (spec.named !== undefined) evictOlderCopy(state, spec.named);
  state.jobs.evict(at, state.emit);
  return { kind: 'created', id: spec.id };
}

/**
 * Decides whether the job needs approval. The state is checked as well as the command, because a node may have declared
 * the type since the leader proposed the submit.
 */
function approvalOf(state: State, { spec, needsApproval }: CommandOf<'submit-job'>): 'needed' | 'none' | 'unknown' {
  if (needsApproval === true) return 'needed';
  if (!supports(state.protocol, 'declaredTypes') || state.tokens.count === 0 || spec.options.dryRun) return 'none';
  if (isSentType(spec.name)) return spec.code?.traits.approval === true ? 'needed' : 'none';
  if (!state.types.isDeclared(spec.name)) return 'unknown';
  return state.types.needsApproval(spec.name) ? 'needed' : 'none';
}

function runAfter(state: State, job: Job, id: JobId, before: AwaitedState, at: number): void {
  job.waitFor(id);
  if (hasEnded(before)) dependencyEnded(job, dependencyReason(id, before, state.protocol), at);
  state.addWaiting(job.spec.id, id);
}

function hasEnded(state: AwaitedState): boolean {
  return state === 'unverified' || isFinished(state);
}

function act(state: State, job: Job, action: CommandOf<'control-job'>['action'], at: number): boolean {
  switch (action) {
    case 'pause':
      if (!job.finished) job.pauseByRequest(job.supports('dependencyRetries'));
      return !job.finished;
    case 'resume':
      return resume(state, job, at);
    case 'cancel':
      return cancelJob(job, at);
    default:
      return unreachable(action);
  }
}

/** The resume after a restore only undoes the restore's pause, so it does not override the wait for another job. */
function resume(state: State, job: Job, at: number): boolean {
  const isRestored = state.isHeldByRestore(job);
  if (!resumeJob(job, at, isRestored)) return false;
  if (isRestored) checkDependency(state, job, at);
  return true;
}

/**
 * Checks whether the job's dependency has ended. A job ignores a failure of its dependency while it awaits approval or
 * is paused by a restore, so it must catch up afterwards.
 */
function checkDependency(state: State, job: Job, at: number): void {
  const { waitsFor } = job;
  const before = waitsFor === null ? null : state.stateOf(waitsFor, job.spec.namespace);
  if (waitsFor === null || before === null || !hasEnded(before)) return;
  dependencyEnded(job, dependencyReason(waitsFor, before, state.protocol), at);
}

function skip(job: Job, { id, range, at }: CommandOf<'skip-rows'>, state: State): Outcome {
  const { spec, finished } = job;
  const isOfStream = spec.stream !== undefined && job.partitions === null && job.supports('skippedRows');
  const isForMaster = blocksMaster(job) && (finished || !isOfStream);
  if (isForMaster && !job.supports('givenUpPoints')) return refused('WRONG_STATE', `job ${id} has a Master`);
  if (isForMaster && finished) {
    // Without its stream, an open job would wait for further rows forever.
    const isRemoved = spec.stream !== undefined && state.streamOf(spec) === null;
    const obstacle = isRemoved ? droppedRefusal(null, spec.start) : refusalOfReopen(state, job);
    if (obstacle !== null) return obstacle;
  }
  const refusal = isOfStream || spec.collects ? skipFailedPoints(job, range, at) : skipInPartitions(job, range, at);
  if (refusal !== null) return refused('WRONG_STATE', `job ${id} has nothing to skip: ${refusal}`);
  if (!finished) return OK;
  // The jobs that wait for this one stay paused, because it will never be done.
  reopen(state, job);
  finishIfComplete(job, at);
  return OK;
}

function refusalOfReopen(state: State, job: Job): Refusal | null {
  const crowded = state.jobs.refusal(job);
  if (crowded !== null) return refused('TOO_MANY_JOBS', crowded);
  const excess = state.namespaces.refusal(job.spec.namespace, 'openJobs', 1);
  return excess === null ? null : refused('QUOTA_EXCEEDED', excess);
}

/** Counts a finished job as open again in all registries, because it starts its next run. */
export function reopen(state: State, job: Job): void {
  state.jobs.reopen(job.spec.id);
  state.code.reopened(job.spec);
  state.streamOf(job.spec)?.jobOpened(job);
  state.namespaces.count(job.spec.namespace, 'openJobs', 1);
}
