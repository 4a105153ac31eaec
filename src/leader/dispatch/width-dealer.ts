/**
 * WidthDealer: divides the `parallel` of a job among its tasks (state/model/width.ts).
 *
 * Each worker gets a share by its slots, in as few tasks as possible, since a task is a thread. A task gets more than that if the
 * free slots are too few for the rest, so the job reaches its limit on any number of them. A function may need a core for each call, so
 * its job takes all free slots before a task gets more than one call.
 */

import { addCount } from '../../base/maps.ts';
import type { NodeId } from '../../base/types.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import { pointRateOf } from '../../state/model/metering.ts';
import type { JobView, WorkerView } from '../../state/model/views.ts';
import { freeWidth, widthMax, widthOf } from '../../state/model/width.ts';
import type { GrantsInFlight } from './grants-in-flight.ts';

/**
 * Calls that a wide task makes for each that it has in progress, if so many are left. Its width is not used while its last calls
 * end and the next task is granted, which takes one or two of these rounds.
 */
const WIDE_TASK_ROUNDS = 32;

export interface WidthDealerOptions {
  readonly inFlight: GrantsInFlight;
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

  constructor(options: WidthDealerOptions) {
    this.#options = options;
  }

  /** Infinite for a job without `parallel`. */
  left(job: JobView): number {
    let left = freeWidth(job);
    if (!Number.isFinite(left)) return left;
    for (const grant of this.#options.inFlight.ofJob(job.spec.id).grants.keys()) left -= widthOf(job.spec, grant);
    return left;
  }

  /**
   * For the next task of a job that has width left; null if this worker is not to get it.
   *
   * @param takers the workers that could take it now
   */
  deal(job: JobView, worker: WorkerView, takers: () => Iterable<WorkerView>): Deal | null {
    if (!isWide(job)) return UNDEALT;
    const { freeSlots, keepsWidth, roomInLimits, inFlight } = this.#options;
    const left = this.left(job);
    if (!keepsWidth(worker)) return traitsOf(job.spec).ownWidth <= left ? UNDEALT : null;
    const held = new Map<NodeId, number>();
    for (const lease of inFlight.leasesOf(job)) addCount(held, lease.worker, widthOf(job.spec, lease));
    const lacks = (one: WorkerView) => this.#shareOf(job, one) - (held.get(one.id) ?? 0);
    const isServed = lacks(worker) <= 0;
    const tasks = inFlight.leaseCountOf(job);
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
