/**
 * WantedTypes: the job types that have a pending or running job, so that the leader knows which runners it may soon need.
 */
import type { JobId } from '../base/types.ts';
import type { JobView, WorkerView } from '../state/model/views.ts';

export class WantedTypes {
  readonly #typeOfJob = new Map<JobId, string>();
  readonly #jobCounts = new Map<string, number>();

  /** Returns whether the type of the job was not wanted before. @param job undefined if the state no longer has it */
  follow(id: JobId, job: JobView | undefined): boolean {
    const counted = this.#typeOfJob.get(id);
    const isActive = job?.state === 'pending' || job?.state === 'running';
    if (isActive && counted === undefined) {
      this.#typeOfJob.set(id, job.spec.name);
      return this.#add(job.spec.name, 1) === 1;
    }
    if (!isActive && counted !== undefined) {
      this.#typeOfJob.delete(id);
      this.#add(counted, -1);
    }
    return false;
  }

  /** Whether the worker offers one of them, in whichever namespace. */
  concern({ offers }: WorkerView): boolean {
    return offers.some(({ name }) => this.#jobCounts.has(name));
  }

  #add(type: string, difference: number): number {
    const count = (this.#jobCounts.get(type) ?? 0) + difference;
    if (count === 0) this.#jobCounts.delete(type);
    else this.#jobCounts.set(type, count);
    return count;
  }
}
