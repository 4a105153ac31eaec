/**
 * Commands that replace the specification of a job: the result of its Master's `preflight` and `plan` at its start, and changes of
 * its metadata. A refused command changes nothing.
 */
import { unreachable } from '../base/assert.ts';
import { PolarisError } from '../base/errors.ts';
import { ERROR_TEXT_MAX } from '../base/limits.ts';
import type { Epoch } from '../base/types.ts';
import type { Job } from './job/job.ts';
import type { Emit } from './job/lease.ts';
import type { JobRegistry } from './job-registry.ts';
import type { BlobReferences } from './model/blob-references.ts';
import { type Command, OK, type Outcome, type Refusal, refused } from './model/commands.ts';
import type { JobSpec } from './model/job-types.ts';
import { awaitsStart, startedSpec, withFields } from './model/spec-changes.ts';
import { clipApplied } from './model/text.ts';

type CommandOf<K extends Command['kind']> = Extract<Command, { readonly kind: K }>;

export type SpecCommand = CommandOf<'start-job' | 'start-failed' | 'set-metadata'>;

export interface SpecContext {
  readonly jobs: JobRegistry;
  readonly blobs: BlobReferences;
  /** No earlier entry granted a larger epoch, and later ones grant larger epochs only. */
  readonly epochMax: Epoch;
  readonly emit: Emit;
}

export function changeSpec(job: Job, command: SpecCommand, context: SpecContext): Outcome {
  switch (command.kind) {
    case 'start-job':
      return start(job, command, context);
    case 'start-failed':
      if (!awaitsStart(job)) return notStarting(job);
      job.pauseFor(clipApplied(`it cannot start: ${command.error}`, ERROR_TEXT_MAX), context.emit);
      return OK;
    case 'set-metadata':
      return setMetadata(job, command, context);
    default:
      return unreachable(command);
  }
}

function start(job: Job, { at, plan }: CommandOf<'start-job'>, context: SpecContext): Outcome {
  // A job that was paused meanwhile is planned again when it is resumed.
  if (!awaitsStart(job) || (job.spec.awaits === 'plan') !== (plan !== null)) return notStarting(job);
  const lost = plan === null ? null : context.blobs.refusalOfInput(plan.input, plan.stamp);
  if (lost !== null) return refused('BLOB_CONDEMNED', lost);
  const refusal = replaceSpec(job, () => startedSpec(job.spec, plan), context);
  if (refusal !== null) return refusal;
  job.mayStart(at, context.emit);
  return OK;
}

function setMetadata(job: Job, { fields, workerProtocol }: CommandOf<'set-metadata'>, context: SpecContext): Outcome {
  const { spec, controls } = job;
  if (job.finished) return refused('WRONG_STATE', `job ${spec.id} is ${job.state}: there is nothing to set`);
  const needed = workerProtocol !== null && workerProtocol > (spec.workerProtocol ?? 0) && { workerProtocol };
  const changed = (): JobSpec => ({ ...withFields(spec, fields), ...needed, setAtEpoch: context.epochMax });
  const refusal = replaceSpec(job, changed, context);
  if (refusal !== null) return refusal;
  context.emit({ kind: 'metadata-set', job: spec.id });
  context.emit({ kind: 'job-set', job: spec.id, controls });
  return OK;
}

function replaceSpec(job: Job, make: () => JobSpec, { jobs }: SpecContext): Refusal | null {
  let spec: JobSpec;
  try {
    spec = make();
  } catch (thrown) {
    if (!(thrown instanceof PolarisError)) throw thrown;
    return refused(thrown.code === 'METADATA_TOO_LARGE' ? thrown.code : 'BAD_METADATA', thrown.detail);
  }
  const excess = jobs.replaceSpec(job, spec);
  return excess === null ? null : refused('TOO_MANY_JOBS', excess);
}

function notStarting({ spec }: Job): Refusal {
  return refused('WRONG_STATE', `job ${spec.id} does not wait for this step of its Master`);
}
