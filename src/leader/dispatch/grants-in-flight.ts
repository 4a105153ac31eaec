/**
 * GrantsInFlight: the grants that are proposed and not yet applied.
 *
 * The replicated state does not show them yet, so the planner adds their totals whenever it checks a limit of a job or
 * a worker.
 */
import { must } from '../../base/assert.ts';
import type { JobId, NodeId } from '../../base/types.ts';
import type { Grant } from '../../state/model/lease-types.ts';
import type { JobView, Task } from '../../state/model/views.ts';
import { boundedMs } from './worker-queues.ts';

interface Details {
  /** The number of points that the grant is expected to get. */
  readonly points: number;
  /** Points taken from the job's rate limiter; null if the job has none. */
  readonly charge: number | null;
  readonly isProbe: boolean;
}

class JobTotals {
  readonly grants = new Map<Grant, Details>();
  /** The sum of the expected points, not counting retries. */
  points = 0;
  charged = 0;
}

class WorkerTotals {
  count = 0;
  /** The number of grants that share a slot. */
  sharing = 0;
  /** An upper bound of the tasks' expected duration. It is reset only when the worker has no grant in flight. */
  ms = 0;
}

const IDLE_JOB = new JobTotals();
const IDLE_WORKER = new WorkerTotals();

export class GrantsInFlight {
  size = 0;
  readonly byJob = new Map<JobId, JobTotals>();
  readonly #byWorker = new Map<NodeId, WorkerTotals>();

  ofJob(job: JobId): Readonly<JobTotals> {
    return this.byJob.get(job) ?? IDLE_JOB;
  }

  ofWorker(worker: NodeId): Readonly<WorkerTotals> {
    return this.#byWorker.get(worker) ?? IDLE_WORKER;
  }

  /** Returns the job's live tasks together with its grants in flight. */
  leasesOf({ spec, tasks }: JobView): readonly (Task | Grant)[] {
    return [...tasks, ...this.ofJob(spec.id).grants.keys()];
  }

  leaseCountOf({ spec, taskCount }: JobView): number {
    return taskCount + this.ofJob(spec.id).grants.size;
  }

  add(grant: Grant, details: Details, expectedMs: number): void {
    const job = this.byJob.get(grant.job) ?? new JobTotals();
    job.grants.set(grant, details);
    this.byJob.set(grant.job, job);
    this.#count(job, grant, details, 1, expectedMs);
  }

  remove(grant: Grant): Details {
    const job = this.ofJob(grant.job);
    const details = must(job.grants.get(grant), 'a grant is settled once');
    job.grants.delete(grant);
    if (job.grants.size === 0) this.byJob.delete(grant.job);
    this.#count(job, grant, details, -1, 0);
    return details;
  }

  #count(job: JobTotals, grant: Grant, { points, charge }: Details, sign: 1 | -1, expectedMs: number): void {
    this.size += sign;
    if (grant.retry === null) job.points += sign * points;
    job.charged += sign * (charge ?? 0);
    const worker = this.#byWorker.get(grant.worker) ?? new WorkerTotals();
    worker.count += sign;
    if (grant.sharesSlot) worker.sharing += sign;
    worker.ms += boundedMs(expectedMs);
    if (worker.count === 0) this.#byWorker.delete(grant.worker);
    else this.#byWorker.set(grant.worker, worker);
  }
}
