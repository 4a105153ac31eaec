/**
 * SlotSharer: finds the worker for a lease that takes no slot, when the free slots are too few for the `parallel` of a job
 * (state/model/width.ts).
 *
 * A worker gets such a lease only beside one of the same job that has a slot. So jobs compete for slots as always, and one that
 * loses its slots to a higher priority soon has no lease left.
 */
import { SLOTS_MAX } from '../../base/limits.ts';
import type { JobId, NodeId } from '../../base/types.ts';
import type { Grant } from '../../state/model/lease-types.ts';
import type { JobView, StateView, WorkerView } from '../../state/model/views.ts';
import { mayShareSlots, SHARING_LEASES_MAX } from '../../state/model/width.ts';

type Leased = Pick<Grant, 'worker' | 'sharesSlot'>;

export interface SlotSharerOptions {
  readonly table: Pick<StateView, 'job' | 'worker'>;
  /** Grants of a job that are proposed and not yet applied. */
  readonly inFlightOfJob: (job: JobId) => Iterable<Leased>;
  /** Their number for a worker, of all jobs. */
  readonly inFlightOf: (worker: NodeId) => number;
}

export class SlotSharer {
  readonly #options: SlotSharerOptions;
  /** Jobs that may share slots and have leases or grants in flight, so no more than there are slots. */
  readonly #jobs = new Set<JobId>();
  /** Grants in flight that share a slot. */
  readonly #inFlight = new Map<NodeId, number>();

  constructor(options: SlotSharerOptions) {
    this.#options = options;
  }

  get jobs(): ReadonlySet<JobId> {
    return this.#jobs;
  }

  jobChanged(id: JobId): void {
    const job = this.#options.table.job(id);
    if (job !== undefined && mayShareSlots(job) && this.#leasesOf(job).length > 0) this.#jobs.add(id);
    else this.#jobs.delete(id);
  }

  /** A grant was planned (1), or applied or lost (-1). */
  count({ job, worker, sharesSlot }: Grant, by: 1 | -1): void {
    this.jobChanged(job);
    if (!sharesSlot) return;
    const count = this.inFlightOf(worker) + by;
    if (count === 0) this.#inFlight.delete(worker);
    else this.#inFlight.set(worker, count);
  }

  inFlightOf(worker: NodeId): number {
    return this.#inFlight.get(worker) ?? 0;
  }

  /** Leases and grants in flight of the job that share a slot. */
  countOf(job: JobView): number {
    return this.#jobs.has(job.spec.id) ? this.#leasesOf(job).filter(({ sharesSlot }) => sharesSlot).length : 0;
  }

  /** Of the workers where the job has a slot, the one with the fewest shared leases for each of its own slots; null if none has room. */
  workerFor(job: JobView, mayRun: (worker: WorkerView) => boolean): WorkerView | null {
    if (!this.#jobs.has(job.spec.id)) return null;
    const { table, inFlightOf } = this.#options;
    const sharing = (worker: WorkerView) => worker.sharingCount + this.inFlightOf(worker.id);
    let best: WorkerView | null = null;
    for (const id of new Set(this.#leasesOf(job).flatMap(({ worker, sharesSlot }) => (sharesSlot ? [] : [worker])))) {
      const worker = table.worker(id);
      if (worker === undefined || sharing(worker) >= SHARING_LEASES_MAX) continue;
      // Messages list no more leases of a worker.
      if (worker.leaseCount + inFlightOf(id) >= SLOTS_MAX) continue;
      const isBetter = best === null || sharing(worker) * best.slots < sharing(best) * worker.slots;
      if (isBetter && mayRun(worker)) best = worker;
    }
    return best;
  }

  #leasesOf({ spec, tasks }: JobView): readonly Leased[] {
    return [...tasks, ...this.#options.inFlightOfJob(spec.id)];
  }
}
