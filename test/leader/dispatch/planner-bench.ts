/** The grant planner of a leader over a real state machine, for tests. */

import { must } from '../../../src/base/assert.ts';
import { createPrng } from '../../../src/base/prng.ts';
import { FreeSlots } from '../../../src/leader/dispatch/free-slots.ts';
import { type GrantCommand, GrantPlanner } from '../../../src/leader/dispatch/grant-planner.ts';
import { PointBudgets } from '../../../src/leader/dispatch/point-budgets.ts';
import { RateEstimator } from '../../../src/leader/dispatch/rate-estimator.ts';
import { SharedLimits } from '../../../src/leader/dispatch/shared-limits.ts';
import { WorkerQueues } from '../../../src/leader/dispatch/worker-queues.ts';
import type { Controls } from '../../../src/state/model/job-types.ts';
import { jobId, Pen, type SpecChanges } from '../../state/fixtures.ts';

/** The grant planner of a leader, at a given time. */
export class PlannerBench {
  readonly pen = new Pen();
  readonly rates = new RateEstimator();
  readonly budgets = new PointBudgets();
  readonly queues = new WorkerQueues();
  readonly held = new Set<string>();
  readonly behind = new Set<string>();
  readonly freeSlots: FreeSlots = new FreeSlots({
    table: this.pen.table,
    freeSlots: (worker) => this.grants.freeSlots(worker),
    hasRoom: (worker) => this.grants.hasRoom(worker, this.now),
  });
  readonly grants = new GrantPlanner({
    isCandidate: () => true,
    table: this.pen.table,
    rates: this.rates,
    budgets: this.budgets,
    limits: new SharedLimits(this.pen.table, 0, () => 0),
    prng: createPrng(1),
    freeSlots: this.freeSlots,
    isThrottled: (job) => this.held.has(job),
    expectedRows: () => 0,
    isBehind: ({ spec }) => this.behind.has(spec.id),
    leasesMax: ({ slots }) => slots,
    queues: this.queues,
    keepsQueue: () => this.keepsQueue,
    understands: () => true,
    keepsWidth: () => true,
    isAvailable: () => true,
    skipsGaps: () => false,
  });
  now = 0;
  keepsQueue = false;

  constructor(workers: readonly string[], jobs: readonly SpecChanges[]) {
    for (const worker of workers) this.join(worker);
    for (const job of jobs) this.pen.submit(job);
  }

  join(worker: string, names?: readonly string[], labels?: readonly string[]): void {
    this.pen.join(worker, names, labels);
    this.freeSlots.workersChanged();
  }

  /** The timestamp is equal to the monotonic time, and all workers and jobs are checked. */
  plan(): GrantCommand[] {
    for (const { spec } of this.pen.table.jobs()) this.grants.jobChanged(spec.id);
    for (const { id } of this.pen.table.workers()) this.freeSlots.add(id);
    return this.grants.plan({ now: this.now, at: Math.floor(this.now) });
  }

  set(changes: Partial<Controls>, id = jobId(1)): void {
    this.pen.apply({ kind: 'set-job', id, changes });
  }

  /** Commits planned grants and returns their epochs; null for empty ones. All their points are begun at once. */
  commit(planned: readonly GrantCommand[]): (number | null)[] {
    return planned.map((grant) => {
      const outcome = this.pen.apply(grant);
      if (outcome.kind !== 'granted') {
        this.grants.settled(grant, null, this.now);
        return null;
      }
      const task = must(this.pen.table.task(outcome.epoch), 'what was granted is live');
      this.grants.settled(grant, task, this.now);
      this.budgets.begun(task.epoch, task.end);
      return outcome.epoch;
    });
  }
}
