/**
 * PointBudgets: how many points the tasks of jobs with a rate limit may work, and what they left of that.
 *
 * A range of ids can have holes that job code skips. Skipped points cost nothing outside, so the rate limit counts only
 * the others: a task is charged for all its points when it is granted, and the skipped ones are refunded when it ends.
 * Once a worker has skipped points of a job, it gets tasks with more points than the rate allows, and a budget: it ends
 * such a task after so many points, and the rest is granted again. So a large hole takes one task instead of thousands.
 *
 * Budgets are in the leader's memory. The next leader gives its own to tasks whose worker has no order yet.
 *
 * Granted points that have not begun can begin at any time, and all at once after a stalled service recovers. The rate limiter
 * subtracts them from its burst, so they are counted here.
 */

import { addCount } from '../../base/maps.ts';
import type { Epoch, JobId, Point } from '../../base/types.ts';
import type { TaskReport } from '../../protocol/wire/messages.ts';
import type { Task } from '../../state/model/views.ts';

interface Budget {
  readonly job: JobId;
  readonly start: Point;
  /** The points that were charged for the task. */
  readonly charged: number;
  /** Of these, those that it has not begun, as far as its worker has reported. */
  ahead: number;
}

export class PointBudgets {
  /** By live task. */
  readonly #budgets = new Map<Epoch, Budget>();
  /** By job, the sum of `ahead`. */
  readonly #ahead = new Map<JobId, number>();

  granted({ epoch, job, start }: Pick<Task, 'epoch' | 'job' | 'start'>, charged: number): void {
    this.forgetTask(epoch);
    this.#budgets.set(epoch, { job, start, charged, ahead: charged });
    addCount(this.#ahead, job, charged);
  }

  of(epoch: Epoch): number | undefined {
    return this.#budgets.get(epoch)?.charged;
  }

  /** Points of a job that were granted and not begun. */
  aheadOf(job: JobId): number {
    return this.#ahead.get(job) ?? 0;
  }

  /** A worker reports how far a task is. Returns its job if that has fewer points ahead now. */
  begun(epoch: Epoch, begun: Point): JobId | null {
    const budget = this.#budgets.get(epoch);
    if (budget === undefined) return null;
    const ahead = Math.max(0, budget.charged - Math.max(0, begun - budget.start));
    if (ahead >= budget.ahead) return null;
    addCount(this.#ahead, budget.job, ahead - budget.ahead);
    budget.ahead = ahead;
    return budget.job;
  }

  /**
   * The worker reports the end of a task. Returns the charged points that it skipped; a repetition returns 0. Points that
   * it did not begin are charged again when they are granted again.
   */
  skipped({ epoch, start }: Task, { begun, skipped = 0 }: Pick<TaskReport, 'begun' | 'skipped'>): number {
    const charged = this.of(epoch);
    if (charged === undefined) return 0;
    this.forgetTask(epoch);
    const worked = Math.max(0, begun - start - skipped);
    return Math.min(skipped, Math.max(0, charged - worked));
  }

  forgetTask(epoch: Epoch): void {
    const budget = this.#budgets.get(epoch);
    if (budget === undefined) return;
    this.#budgets.delete(epoch);
    addCount(this.#ahead, budget.job, -budget.ahead);
  }
}
