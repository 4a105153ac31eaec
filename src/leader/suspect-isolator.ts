/**
 * SuspectIsolator: finds an idle worker for *suspects*, the points that may have crashed their previous workers
 * (state/job/lost-lease.ts).
 *
 * Suspects are granted only to a worker without other leases, and a busy cluster has no such worker. One worker is
 * therefore reserved for each job with waiting suspects. It gets no new task until its current ones have ended,
 * whatever the priority of other jobs. The other workers continue, including with the job's other points.
 *
 * Invariant: a worker is reserved for at most one job, and only while nothing else blocks that job.
 */
import type { Epoch, JobId, NodeId } from '../base/types.ts';
import { countPoints } from '../state/model/selection.ts';
import { isSuspect, runsSuspects } from '../state/model/suspects.ts';
import { pointsToGrant } from '../state/model/trial.ts';
import type { JobView, StateView, WorkerView } from '../state/model/views.ts';
import { freeWidth } from '../state/model/width.ts';

export interface SuspectIsolatorOptions {
  readonly table: StateView;
  /** Whether the worker can take a task of the job once it has a free slot. */
  readonly canRun: (worker: WorkerView, job: JobView) => boolean;
  /** Whether a throttle, a service or a quota holds the job. */
  readonly isHeld: (job: JobId) => boolean;
  /** Whether new points of the job are held back until earlier ones are done. */
  readonly isBehind: (job: JobView) => boolean;
  /** Grants to the worker that are proposed and not yet applied. */
  readonly inFlightOf: (worker: NodeId) => number;
  /** Called when the worker may take other tasks again. */
  readonly freed: (worker: NodeId) => void;
}

export class SuspectIsolator {
  readonly #options: SuspectIsolatorOptions;
  /** Jobs that may have waiting suspects, each with its reserved worker. */
  readonly #jobs = new Map<JobId, NodeId | null>();
  readonly #reserved = new Map<NodeId, JobId>();
  /** The leases that run suspects. Once such a lease makes progress, its worker may use its other slots again. */
  readonly #isolated = new Set<Epoch>();

  constructor(options: SuspectIsolatorOptions) {
    this.#options = options;
    for (const { spec, suspectPoints } of options.table.jobs()) if (suspectPoints > 0) this.#jobs.set(spec.id, null);
    for (const { epochs } of options.table.workers()) for (const epoch of epochs) this.granted(epoch);
  }

  /**
   * Whether the worker may get a task of the job, which must neither break an isolation or reservation nor be an empty
   * grant.
   */
  admits(worker: WorkerView, job: JobView): boolean {
    const { table, inFlightOf, isBehind } = this.#options;
    if (runsSuspects(table, worker)) return false;
    const reservedFor = this.#reservationOf(worker.id);
    if (reservedFor !== undefined && reservedFor !== job.spec.id) return false;
    if (job.suspectPoints === 0 || worker.leaseCount + inFlightOf(worker.id) === 0) return true;
    const { maxConcurrency, parallel, pointsPerSecond, rate, limits } = job.controls;
    const isLimited = (maxConcurrency ?? parallel ?? pointsPerSecond ?? rate) !== null || limits.length > 0;
    // A job with limits gets no task on a busy worker, since that could use up the limits before the suspects run.
    if (reservedFor !== undefined || isLimited) return false;
    if (pointsToGrant(job) <= job.suspectPoints) return false;
    return job.freshPoints > job.suspectPoints || (countPoints(job).ahead > 0 && !isBehind(job));
  }

  granted(epoch: Epoch): void {
    if (isSuspect(this.#options.table.task(epoch) ?? {})) this.#isolated.add(epoch);
  }

  progressed(worker: NodeId, epoch: Epoch): void {
    if (this.#isolated.delete(epoch)) this.#options.freed(worker);
  }

  taskEnded(id: JobId, epoch: Epoch): void {
    this.#isolated.delete(epoch);
    if (!this.#jobs.has(id) && (this.#options.table.job(id)?.suspectPoints ?? 0) > 0) this.#jobs.set(id, null);
  }

  tick(): void {
    const { table, freed } = this.#options;
    for (const [id, former] of this.#jobs) {
      const job = table.job(id);
      const isWaiting = job !== undefined && job.suspectPoints > 0;
      const next = isWaiting && this.#mayBeGranted(job) ? this.#workerFor(job, former) : null;
      if (isWaiting) this.#jobs.set(id, next);
      else this.#jobs.delete(id);
      if (next === former) continue;
      if (next !== null) this.#reserved.set(next, id);
      if (former === null) continue;
      this.#reserved.delete(former);
      freed(former);
    }
  }

  /**
   * Returns the job for which the worker is reserved. A reservation lapses as soon as that job has no waiting suspects.
   */
  #reservationOf(worker: NodeId): JobId | undefined {
    const job = this.#reserved.get(worker);
    return job !== undefined && (this.#options.table.job(job)?.suspectPoints ?? 0) > 0 ? job : undefined;
  }

  #mayBeGranted(job: JobView): boolean {
    const { spec, state, controls, taskCount } = job;
    const hasRoom = taskCount < (controls.maxConcurrency ?? Number.POSITIVE_INFINITY) && freeWidth(job) > 0;
    return state === 'running' && hasRoom && !this.#options.isHeld(spec.id);
  }

  /** Chooses the worker to reserve: the current one if it is still suitable, or else the one with the fewest leases. */
  #workerFor(job: JobView, reserved: NodeId | null): NodeId | null {
    const { table, canRun } = this.#options;
    const known = reserved === null ? undefined : table.worker(reserved);
    if (known !== undefined && canRun(known, job)) return known.id;
    let best: WorkerView | null = null;
    for (const worker of table.workers()) {
      if (this.#reserved.has(worker.id) || !canRun(worker, job)) continue;
      if (best === null || worker.leaseCount < best.leaseCount) best = worker;
    }
    return best?.id ?? null;
  }
}
