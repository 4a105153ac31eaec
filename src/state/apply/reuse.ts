/**
 * Applies the hand-over of a job to the one that reuses its rows.
 */
import type { JobId } from '../../base/types.ts';
import { type Refusal, refused } from '../model/outcomes.ts';
import type { ComparedJob, ReusedRows } from '../model/reuse.ts';
import type { State } from '../registries/state.ts';
import { cancelJob } from '../transitions/lease-end.ts';

/** Returns why a job cannot start with these rows, or null if it can. */
export function refusalOfReuse(state: State, { outputs, handOver }: ReusedRows): Refusal | null {
  for (const { handle, stamp } of outputs) {
    const lost = state.blobs.refusal(handle.hash, stamp);
    if (lost !== null) return refused('BLOB_CONDEMNED', lost);
  }
  return handOver === null ? null : refusalOfHandOver(state, handOver);
}

/**
 * Returns why a job cannot be handed over, or null if it can. A second hand-over is allowed if the first successor does
 * not exist, because a crash may have prevented its submit.
 */
export function refusalOfHandOver(state: State, { id, coveredPoints, uncertainPoints }: ComparedJob): Refusal | null {
  const job = state.jobs.get(id);
  if (job === undefined) return refused('JOB_NOT_FOUND', `there is no job ${id}`);
  const { continuedBy, namespace } = job.spec;
  if (continuedBy !== undefined && state.stateOf(continuedBy, namespace) !== null) {
    return refused('WRONG_STATE', `job ${id} was continued by job ${continuedBy}, which has its rows now`);
  }
  const isSame = job.taskCount === 0 && job.coveredPoints === coveredPoints && job.uncertainPoints === uncertainPoints;
  return isSame ? null : refused('WRONG_STATE', `job ${id} has gone on while its rows were compared; pause it first`);
}

/**
 * Cancels a job, and records that the job `to` runs its remaining rows. The caller must have checked
 * `refusalOfHandOver`.
 */
export function handOver(state: State, id: JobId, to: JobId, at: number): void {
  const job = state.jobs.change(id);
  if (job === undefined) return;
  job.spec = { ...job.spec, continuedBy: to };
  cancelJob(job, at);
}
