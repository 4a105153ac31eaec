/**
 * WidthDealer: divides the `parallel` of a job among its tasks (state/model/width.ts).
 *
 * Each worker gets a share by its slots, in as few tasks as possible, since a task is a thread. A task gets more than that if the
 * free slots are too few for the rest, so the job reaches its limit on any number of them. A function may need a core for each call, so
 * its job takes all free slots before a task gets more than one call.
 */

import type { JobId, NodeId } from '../../base/types.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import type { Grant } from '../../state/model/lease-types.ts';
import { pointRateOf } from '../../state/model/metering.ts';
import type { JobView, WorkerView } from '../../state/model/views.ts';
import { freeWidth, widthMax, widthOf } from '../../state/model/width.ts';

/**
 * Calls that a wide task makes for each that it has in progress, if so many are left. Its width is not used while its last calls
 * end and the next task is granted, which takes one or two of these rounds.
 */
const WIDE_TASK_ROUNDS = 32;

export interface WidthDealerOptions {
  /** Counts the slots of all workers, free or not. */
  readonly slots: () => number;
  readonly freeSlots: (worker: WorkerView) => number;
  /** Further tasks that the named limits of the job allow. */
  readonly roomInLimits: (job: JobView) => number;
  /** Whether the worker keeps to the width of an order. */
  readonly keepsWidth: (worker: WorkerView) => boolean;
}

export interface Deal {
  /** Without this, the task has the width that its metadata gives it. */
  readonly width?: number;
  /** No other task of the job could begin beside it. */
  readonly isLast: boolean;
}

export const UNDEALT: Deal = { isLast: false };

export class WidthDealer {
  readonly #options: WidthDealerOptions;
  /** Grants that are proposed and not yet applied. */
  readonly #inFlight = new Map<JobId, Set<Grant>>();

  constructor(options: WidthDealerOptions) {
    this.#options = options;
  }

  planned(grant: Grant): void {
    this.#inFlight.set(grant.job, (this.#inFlight.get(grant.job) ?? new Set<Grant>()).add(grant));
  }

  settled(grant: Grant): void {
    const grants = this.#inFlight.get(grant.job);
    if (grants?.delete(grant) === true && grants.size === 0) this.#inFlight.delete(grant.job);
  }

  inFlightOf(job: JobId): Iterable<Grant> {
    return this.#inFlight.get(job) ?? [];
  }

  /** Infinite for a job without `parallel`. */
  left(job: JobView): number {
    let left = freeWidth(job);
    if (!Number.isFinite(left)) return left;
    for (const grant of this.#inFlight.get(job.spec.id) ?? []) left -= widthOf(job.spec, grant);
    return left;
  }

  /**
   * For the next task of a job that has width left; null if this worker is not to get it.
   *
   * @param takers the workers that could take it now
   */
  deal(job: JobView, worker: WorkerView, takers: () => Iterable<WorkerView>): Deal | null {
    if (!isWide(job)) return UNDEALT;
    const { freeSlots, keepsWidth, roomInLimits } = this.#options;
    const left = this.left(job);
    if (!keepsWidth(worker)) return traitsOf(job.spec).ownWidth <= left ? UNDEALT : null;
    const held = this.#held(job);
    const lacks = (one: WorkerView) => this.#shareOf(job, one) - (held.get(one.id) ?? 0);
    const isServed = lacks(worker) <= 0;
    const tasks = job.taskCount + (this.#inFlight.get(job.spec.id)?.size ?? 0);
    const tasksMax = Math.min(
      left,
      roomInLimits(job),
      (job.controls.maxConcurrency ?? Number.POSITIVE_INFINITY) - tasks,
    );
    let free = 0;
    for (const other of takers()) {
      if (!keepsWidth(other)) continue;
      if (isServed && lacks(other) > 0) return null;
      free += freeSlots(other);
      if (!isServed && free >= tasksMax) break;
    }
    const tasksLeft = Math.max(1, Math.min(free, tasksMax));
    const most = widthMax(job.spec);
    // The other half of the window is for calls that have ended behind a slow one, or wait for their commit.
    const share = Math.min(isServed ? this.#shareOf(job, worker) : lacks(worker), Math.ceil(most / 2));
    const wanted = isFunction(job.spec.code) ? 1 : share;
    return { width: Math.min(left, most, Math.max(wanted, Math.ceil(left / tasksLeft))), isLast: tasksLeft === 1 };
  }

  #shareOf({ controls }: JobView, { slots }: WorkerView): number {
    return Math.ceil(((controls.parallel ?? 0) * slots) / Math.max(1, this.#options.slots()));
  }

  #held({ spec, tasks }: JobView): ReadonlyMap<NodeId, number> {
    const held = new Map<NodeId, number>();
    for (const task of [...tasks, ...(this.#inFlight.get(spec.id) ?? [])]) {
      held.set(task.worker, (held.get(task.worker) ?? 0) + widthOf(spec, task));
    }
    return held;
  }
}

/** Whether the tasks of a job are given widths. */
export function isWide({ spec, controls }: Pick<JobView, 'spec' | 'controls'>): boolean {
  return controls.parallel !== null && !spec.options.dryRun && traitsOf(spec).callPoints !== null;
}

/**
 * Whether its tasks are sized to end together, so that no smaller ones follow, each of which leaves its width unused for a round.
 * That needs tasks that can be split if their calls turn out to be slow (task-splitter.ts). Programs differ too much for it.
 */
export function endsTogether({ spec, controls }: JobView): boolean {
  const { sendsRequests, callPoints } = traitsOf(spec);
  return sendsRequests && callPoints === 1 && pointRateOf(controls) === null;
}

/**
 * Points of a task with a width: whole rounds of whole calls, and no more rounds than all calls that are left would take.
 *
 * @param left the points that it shares with the other tasks of the job
 * @param measured the points that one call after the other would work in the usual time of a task
 */
export function wideTaskSize({ spec, controls }: JobView, width: number, left: number, measured: number): number {
  const points = traitsOf(spec).callPoints ?? 1;
  const wanted = Math.max(width > 1 ? WIDE_TASK_ROUNDS : 1, Math.floor(measured / points));
  const roundsLeft = Math.ceil(left / (points * (controls.parallel ?? 1)));
  return Math.max(1, Math.min(wanted, roundsLeft)) * width * points;
}
