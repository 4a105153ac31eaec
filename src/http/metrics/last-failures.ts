/**
 * LastFailures: when a job of each type last ended as failed.
 *
 * A counter would not do for an alert: Prometheus sees no increase in the first sample of a series, and a node that restarts counts
 * the entries of its log again. The time is that of the replicated state, so it is the same whenever an entry is applied.
 *
 * Invariant: the time of a type never goes back, also when its job is retried or evicted before the next scrape.
 */
import type { JobView, StateView } from '../../state/model/views.ts';
import { jobTypeLabel } from './job-type-label.ts';

export class LastFailures {
  /** Epoch ms, by the label `job_type`. */
  readonly #times = new Map<string, number>();

  /** Ignores a job that has not failed, and a dry run. */
  add(table: StateView, job: JobView | undefined): void {
    if (job?.state !== 'failed' || job.spec.options.dryRun) return;
    const type = jobTypeLabel(table, job);
    this.#times.set(type, Math.max(this.#times.get(type) ?? 0, job.finishedAt ?? 0));
  }

  /** Also of the jobs that came with a snapshot, for which there was no event. */
  read(table: StateView): ReadonlyMap<string, number> {
    for (const job of table.jobs()) this.add(table, job);
    return this.#times;
  }
}
