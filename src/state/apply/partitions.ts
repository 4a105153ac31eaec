/**
 * Applies the commands of partitions, and merges of the blobs with the rows of a job.
 */

import type { JobId } from '../../base/types.ts';
import type { PARTITION_COMMANDS } from '../commands/partitions.ts';
import type { Job } from '../job/job.ts';
import { NOTHING, type Outcome } from '../model/outcomes.ts';
import type { State } from '../registries/state.ts';
import type { Handlers } from './handlers.ts';

export const PARTITION_HANDLERS: Handlers<typeof PARTITION_COMMANDS> = {
  'assign-partitions': (state, { job: id, partitions, owner }, index) =>
    change(state, id, (job) => {
      if (owner !== null && state.workers.current(owner.worker, owner.incarnation) === undefined) return NOTHING;
      return job.assignPartitions(partitions, owner?.worker ?? null, index, state.emit);
    }),
  step: (state, { job: id, step, at }) =>
    change(state, id, (job) => job.step(step, at, state.clock.elapsedMs, state.emit)),
  'partitions-failed': (state, { job: id, error }) =>
    change(state, id, (job) => job.partitionsFailed(error, state.emit)),
  'merge-partitions': (state, command) => change(state, command.job, (job) => job.mergePartitions(command, state.emit)),
  'merge-outputs': (state, command) =>
    state.jobs.change(command.job)?.mergeOutputs(command, state.protocol, state.emit) ?? state.noJob(command.job),
  'merge-failed': (state, { job: id, error }) => change(state, id, (job) => job.mergeFailed(error, state.emit)),
};

/** The chunks of partitions count as outputs, and no event tells how their number changes. */
function change(state: State, id: JobId, apply: (job: Job) => Outcome): Outcome {
  const job = state.jobs.change(id);
  if (job === undefined) return state.noJob(id);
  const before = job.outputCount;
  const outcome = apply(job);
  state.jobs.countOutputs(id, job.outputCount - before);
  return outcome;
}
