/**
 * RowRates: the speed of backfills in rows, which says more than that in points where keys are spread unevenly.
 */
import { amountOf, perSecond, ROWS_DONE } from '../../base/spending.ts';
import type { JobId } from '../../base/types.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import { rowRateOf } from '../../state/model/metering.ts';
import type { JobView } from '../../state/model/views.ts';
import { RateEstimator } from './rate-estimator.ts';

export class RowRates {
  readonly #rates = new RateEstimator();
  /** These have the rows that each job had done at its last progress, and the rate that it was last allowed. */
  readonly #done = new Map<JobId, number>();
  readonly #allowed = new Map<JobId, number>();

  progressed(job: JobView | undefined, now: number): void {
    if (job === undefined || !traitsOf(job.spec).isBackfill || job.finishedAt !== null) return;
    const { id } = job.spec;
    const done = amountOf(job.spent, ROWS_DONE);
    this.#rates.moved(id, Math.max(0, done - (this.#done.get(id) ?? done)), now);
    this.#done.set(id, done);
  }

  rate(job: JobId, now: number): number {
    return this.#rates.rate(job, now);
  }

  /** Notes the allowed rate. Returns true if it has changed, so that the tasks have batches of the wrong size. */
  updateAllowed({ spec: { id }, controls }: JobView): boolean {
    const before = this.#allowed.get(id);
    const rate = rowRateOf(controls);
    if (rate === null) this.#allowed.delete(id);
    else this.#allowed.set(id, perSecond(rate));
    return before !== this.#allowed.get(id);
  }

  forget(job: JobId): void {
    this.#rates.forgetJob(job);
    this.#done.delete(job);
    this.#allowed.delete(job);
  }
}
