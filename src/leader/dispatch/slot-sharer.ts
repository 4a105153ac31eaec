/**
 * SlotSharer: places extra tasks that occupy no slot, when there are too few free slots to reach a job's `parallel`
 * (state/model/width.ts).
 *
 * A worker gets such a task only while another task of the same job holds a slot there. Jobs thus still compete for
 * slots, and a job that loses its slots to a higher priority soon has no tasks left.
 */
import { SLOTS_MAX } from '../../base/limits.ts';
import type { JobId } from '../../base/types.ts';
import type { JobView, StateView, WorkerView } from '../../state/model/views.ts';
import { mayShareSlots, SHARING_LEASES_MAX } from '../../state/model/width.ts';
import type { GrantsInFlight } from './grants-in-flight.ts';

export class SlotSharer {
  readonly #table: StateView;
  readonly #inFlight: GrantsInFlight;
  /** The jobs that may share slots and currently have a lease or a grant in flight. */
  readonly jobs = new Set<JobId>();

  constructor(table: StateView, inFlight: GrantsInFlight) {
    this.#table = table;
    this.#inFlight = inFlight;
  }

  jobChanged(id: JobId): void {
    const job = this.#table.job(id);
    if (job !== undefined && mayShareSlots(job) && this.#inFlight.leaseCountOf(job) > 0) this.jobs.add(id);
    else this.jobs.delete(id);
  }

  /** Counts the job's leases and grants in flight that share a slot. */
  countOf(job: JobView): number {
    return this.jobs.has(job.spec.id) ? this.#inFlight.leasesOf(job).filter(({ sharesSlot }) => sharesSlot).length : 0;
  }

  /**
   * Among the workers where the job holds a slot, returns the one with the fewest shared leases per slot; null if all
   * are full.
   */
  workerFor(job: JobView, mayRun: (worker: WorkerView) => boolean): WorkerView | null {
    if (!this.jobs.has(job.spec.id)) return null;
    const sharing = (worker: WorkerView) => worker.sharingCount + this.#inFlight.ofWorker(worker.id).sharing;
    const withSlot = this.#inFlight.leasesOf(job).filter(({ sharesSlot }) => !sharesSlot);
    let best: WorkerView | null = null;
    for (const id of new Set(withSlot.map(({ worker }) => worker))) {
      const worker = this.#table.worker(id);
      if (worker === undefined || sharing(worker) >= SHARING_LEASES_MAX) continue;
      // A message can list at most SLOTS_MAX leases of a worker.
      if (worker.leaseCount + this.#inFlight.ofWorker(id).count >= SLOTS_MAX) continue;
      const isBetter = best === null || sharing(worker) * best.slots < sharing(best) * worker.slots;
      if (isBetter && mayRun(worker)) best = worker;
    }
    return best;
  }
}
