/**
 * SlotSharer: finds the worker for a lease that takes no slot, when the free slots are too few for the `parallel` of a job
 * (state/model/width.ts).
 *
 * A worker gets such a lease only beside one of the same job that has a slot. So jobs compete for slots as always, and one that
 * loses its slots to a higher priority soon has no lease left.
 */
import { SLOTS_MAX } from '../../base/limits.ts';
import type { JobId } from '../../base/types.ts';
import type { JobView, StateView, WorkerView } from '../../state/model/views.ts';
import { mayShareSlots, SHARING_LEASES_MAX } from '../../state/model/width.ts';
import type { GrantsInFlight } from './grants-in-flight.ts';

export class SlotSharer {
  readonly #table: StateView;
  readonly #inFlight: GrantsInFlight;
  /** Jobs that may share slots and have leases or grants in flight, so no more than there are slots. */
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

  /** Leases and grants in flight of the job that share a slot. */
  countOf(job: JobView): number {
    return this.jobs.has(job.spec.id) ? this.#inFlight.leasesOf(job).filter(({ sharesSlot }) => sharesSlot).length : 0;
  }

  /** Of the workers where the job has a slot, the one with the fewest shared leases for each of its own slots; null if none has room. */
  workerFor(job: JobView, mayRun: (worker: WorkerView) => boolean): WorkerView | null {
    if (!this.jobs.has(job.spec.id)) return null;
    const sharing = (worker: WorkerView) => worker.sharingCount + this.#inFlight.ofWorker(worker.id).sharing;
    const withSlot = this.#inFlight.leasesOf(job).filter(({ sharesSlot }) => !sharesSlot);
    let best: WorkerView | null = null;
    for (const id of new Set(withSlot.map(({ worker }) => worker))) {
      const worker = this.#table.worker(id);
      if (worker === undefined || sharing(worker) >= SHARING_LEASES_MAX) continue;
      // Messages list no more leases of a worker.
      if (worker.leaseCount + this.#inFlight.ofWorker(id).count >= SLOTS_MAX) continue;
      const isBetter = best === null || sharing(worker) * best.slots < sharing(best) * worker.slots;
      if (isBetter && mayRun(worker)) best = worker;
    }
    return best;
  }
}
