/**
 * JobBudget: whether the next call of a task fits into the budget of its job, at one moment.
 *
 * The leader knows each call that it admits, but a lost worker reports no spending, and the next leader knows none of those
 * calls. So a task spends only what the log has reserved for it, and counts with its whole reservation as long as nothing better
 * is known (state/job/spending.ts). A reservation covers many calls, and takes nothing from the other tasks.
 *
 * Invariant: a job exceeds its budget only by what calls under way cost beyond their estimates, and by the calls that are
 * under way when the leader changes.
 */

import { addUnits, amountOf, amountText, byUnit, NO_UNITS, type Units } from '../../base/spending.ts';
import type { Epoch } from '../../base/types.ts';
import { chargeOf } from '../../state/job/spending.ts';
import { reasonFor } from '../../state/model/reasons.ts';
import type { JobView, Task } from '../../state/model/views.ts';

/** A reservation is for this time of the task's spending, or for so many calls if that is more. A lost worker costs as much. */
export const RESERVED_MS = 2_000;
export const RESERVED_CALLS = 16;
/** While nothing is known of the cost of a call, its reservation is this share of the budget. */
const UNKNOWN_COST = 1e-6;
/** Sums of fractions may be off by this share of the budget. */
const ROUNDING = 1e-12;

/** What the leader knows of the calls of a task. */
export interface Spender {
  /** The task is charged this for all calls that it may have begun. */
  readonly charged: Units;
  readonly admitted: number;
  /** Estimates of those that are not admitted yet. */
  readonly waiting: readonly Units[];
  /** The task has been spending for so long. */
  readonly ageMs: number;
}

export type Verdict =
  | { readonly kind: 'fits' }
  /** The call fits once the log has this reservation. */
  | { readonly kind: 'reserve'; readonly reserved: Units }
  /** That depends on tasks of an earlier leader, which have not told their spending yet. */
  | { readonly kind: 'unknown' }
  /** `mayFitLater`: if calls under way cost less than their estimates */
  | { readonly kind: 'exceeds'; readonly reason: string; readonly mayFitLater: boolean };

/** The number of its requests is known before a call. */
function isEstimated(unit: string): boolean {
  return unit !== 'requests';
}

/** Whether a demand has replaced estimates by other costs. */
export function isCorrected(before: Units, after: Units): boolean {
  const differs = (unit: string) =>
    Math.abs(amountOf(after, unit) - amountOf(before, unit)) > ROUNDING * amountOf(before, unit);
  return Object.keys(before).filter(isEstimated).some(differs);
}

/** Estimates have more digits than matter. */
function estimateText(amount: number): string {
  return amountText(amount < 100 ? Number(amount.toPrecision(4)) : Math.round(amount));
}

export class JobBudget {
  readonly #budget: Units;
  readonly #taskCount: number;
  readonly #spentByEnded: Units;
  /** What the job has spent at least, and at most. Calls under way count with their estimates. */
  #least: Units;
  #most: Units;

  /** @param chargedTo undefined for a task from which this leader has no demand */
  constructor(job: JobView, budget: Units, chargedTo: (epoch: Epoch) => Units | undefined) {
    this.#budget = budget;
    this.#taskCount = job.taskCount;
    this.#spentByEnded = job.spentByEnded;
    const sum = (unheard: (task: Task) => Units) => {
      const charges = job.tasks.map((task) => chargedTo(task.epoch) ?? unheard(task));
      const total = (unit: string) =>
        charges.reduce((sum, one) => sum + amountOf(one, unit), amountOf(job.spentByEnded, unit));
      return Object.fromEntries(Object.keys(budget).map((unit) => [unit, total(unit)]));
    };
    this.#least = sum(({ spent = NO_UNITS }) => spent);
    this.#most = sum(chargeOf);
  }

  /** Judges the first call that waits. */
  judge({ reserved = NO_UNITS }: Task, spender: Spender): Verdict {
    const [cost = NO_UNITS] = spender.waiting;
    const units = Object.keys(this.#budget);
    const exceeded = units.filter((unit) => !this.#fits(this.#least, cost, unit));
    if (exceeded[0] !== undefined) {
      const mayFitLater = exceeded.every((unit) => isEstimated(unit) && this.#fits(this.#spentByEnded, cost, unit));
      return { kind: 'exceeds', reason: this.#reason(cost, exceeded[0]), mayFitLater };
    }
    if (!units.every((unit) => this.#fits(this.#most, cost, unit))) return { kind: 'unknown' };
    const isReserved = (unit: string) => {
      const charged = amountOf(spender.charged, unit);
      const most = amountOf(reserved, unit);
      return charged < most && charged + amountOf(cost, unit) <= most;
    };
    if (units.every(isReserved)) return { kind: 'fits' };
    // A reservation never shrinks: an earlier leader may have admitted calls within that.
    const raised = (unit: string) => Math.max(amountOf(reserved, unit), this.#reservation(spender, unit));
    return { kind: 'reserve', reserved: byUnit(units.map((unit) => [unit, raised(unit)])) };
  }

  admitted(cost: Units): void {
    this.#least = addUnits(this.#least, cost);
    this.#most = addUnits(this.#most, cost);
  }

  /** A call without an estimate of the unit may still spend some, so it needs a rest. */
  #fits(spent: Units, cost: Units, unit: string): boolean {
    const budget = amountOf(this.#budget, unit);
    const left = budget - amountOf(spent, unit);
    return left > ROUNDING * budget && amountOf(cost, unit) <= left + ROUNDING * budget;
  }

  #reservation({ charged, admitted, waiting, ageMs }: Spender, unit: string): number {
    const budget = amountOf(this.#budget, unit);
    const spent = amountOf(charged, unit);
    const next = amountOf(waiting[0] ?? NO_UNITS, unit);
    const perCall = Math.max(next, spent / Math.max(1, admitted)) || UNKNOWN_COST * budget;
    const queued = waiting.reduce((sum, cost) => sum + amountOf(cost, unit), 0);
    // A young task has too few calls for a pace, so its reservation doubles.
    const wanted = Math.max(queued, RESERVED_CALLS * perCall, spent * Math.min(1, RESERVED_MS / Math.max(1, ageMs)));
    const share = (budget - amountOf(this.#most, unit)) / this.#taskCount;
    return Math.min(Number.MAX_SAFE_INTEGER, spent + Math.max(next, Math.min(wanted, share), ROUNDING * budget));
  }

  #reason(cost: Units, unit: string): string {
    const budget = amountText(amountOf(this.#budget, unit));
    const spent = estimateText(amountOf(this.#least, unit));
    const next = estimateText(amountOf(cost, unit));
    const needs = amountOf(cost, unit) > 0 ? `, and the next call needs ${next}` : '';
    return reasonFor('budget', `it has spent ${spent} of its budget of ${budget} ${unit}${needs}`);
  }
}
