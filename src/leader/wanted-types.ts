/**
 * WantedTypes: the job types that have a pending or running job, so that the leader knows which runners it may soon need.
 */

import { addCount } from '../base/maps.ts';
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
      return addCount(this.#jobCounts, job.spec.name, 1) === 1;
    }
    if (!isActive && counted !== undefined) {
      this.#typeOfJob.delete(id);
      addCount(this.#jobCounts, counted, -1);
    }
    return false;
  }

  /** Whether the worker offers one of them, in whichever namespace. */
  concern({ offers }: WorkerView): boolean {
    return offers.some(({ name }) => this.#jobCounts.has(name));
  }
}
