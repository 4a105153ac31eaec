/**
 * KeyedJobs: the open jobs that have partitions, and their limits.
 */
import type { JobId } from '../../base/types.ts';
import type { JobSpec } from '../model/job-types.ts';

/**
 * Maximum number of open jobs with partitions. Each needs a process on every worker that owns one of its partitions.
 */
export const KEYED_JOBS_MAX = 64;
/**
 * Maximum number of partitions across all open jobs. The leader examines each of them when a worker joins or leaves.
 */
export const PARTITIONS_TOTAL_MAX = 16_384;

export class KeyedJobs {
  /** The number of partitions of each job. */
  readonly #counts = new Map<JobId, number>();

  /** Returns the ids of the jobs, in order of submission. */
  ids(): Iterable<JobId> {
    return this.#counts.keys();
  }

  /** Returns why the job is not accepted, or null if it is. */
  refusal({ partitions }: JobSpec): string | null {
    if (partitions === undefined) return null;
    if (this.#counts.size >= KEYED_JOBS_MAX) return `${KEYED_JOBS_MAX} jobs with partitions are not finished`;
    const total = [...this.#counts.values()].reduce((sum, count) => sum + count, partitions);
    return total <= PARTITIONS_TOTAL_MAX ? null : `open jobs would have more than ${PARTITIONS_TOTAL_MAX} partitions`;
  }

  opened({ id, partitions }: JobSpec): void {
    if (partitions !== undefined) this.#counts.set(id, partitions);
  }

  finished(id: JobId): void {
    this.#counts.delete(id);
  }
}
