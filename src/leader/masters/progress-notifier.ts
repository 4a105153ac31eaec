/**
 * ProgressNotifier: calls the Masters of jobs when their jobs progress. Runs on the leader only.
 *
 * A Master is called at most once per MASTER_PROGRESS_MS, one call at a time, and only if something changed. A failed
 * call is not repeated, because the next report is more recent anyway. The end of a run is reported reliably, by
 * completion-notifier.ts.
 */
import type { JobId } from '../../base/types.ts';
import type { Executor } from '../../protocol/interfaces/env.ts';
import type { LeaderContext } from '../../protocol/interfaces/leader-context.ts';
import { isFinished } from '../../state/job/job-lifecycle.ts';
import type { JobView } from '../../state/model/views.ts';
import { masterCall } from './job-report.ts';
import { masterTypeOf } from './master-type.ts';

/** The limit on concurrent progress calls, across all jobs. */
export const MASTER_CALLS_MAX = 16;
/** Minimal interval between two progress reports to a Master. */
export const MASTER_PROGRESS_MS = 1_000;

interface Watch {
  readonly job: JobId;
  progressed: boolean;
  busy: boolean;
  nextAt: number;
}

export interface ProgressNotifierOptions extends LeaderContext<'table' | 'clock' | 'log'> {
  readonly executor: Pick<Executor, 'types' | 'takesCode' | 'oversee'>;
}

export class ProgressNotifier {
  readonly #options: ProgressNotifierOptions;
  /** Jobs whose Master is available on this node. */
  readonly #watches = new Map<JobId, Watch>();
  #calling = 0;

  constructor(options: ProgressNotifierOptions) {
    this.#options = options;
  }

  /** Notes that the job has progress to report to its Master. */
  progressed(job: JobId): void {
    const watch = this.#watches.get(job);
    if (watch !== undefined) watch.progressed = true;
  }

  /** Starts, updates or ends the reports for a job. */
  follow({ spec, state }: JobView): void {
    if (!spec.overseen) return;
    if (isFinished(state)) this.#watches.delete(spec.id);
    else if (this.#watches.has(spec.id)) this.progressed(spec.id);
    else if (masterTypeOf(spec, this.#options.executor)?.overseen) {
      this.#watches.set(spec.id, { job: spec.id, progressed: true, busy: false, nextAt: 0 });
    }
  }

  forget(job: JobId): void {
    this.#watches.delete(job);
  }

  tick(): void {
    const now = this.#options.clock.now();
    for (const watch of this.#watches.values()) {
      if (this.#calling >= MASTER_CALLS_MAX) return;
      if (!watch.progressed || watch.busy || now < watch.nextAt) continue;
      // Move the job to the end of the map, so that Masters are called round robin when the limit is reached.
      this.#watches.delete(watch.job);
      this.#watches.set(watch.job, watch);
      this.#callMaster(watch, now);
    }
  }

  close(): void {
    this.#watches.clear();
  }

  #callMaster(watch: Watch, now: number): void {
    const { table, executor, log } = this.#options;
    const job = table.job(watch.job);
    if (job === undefined) return;
    watch.progressed = false;
    watch.busy = true;
    watch.nextAt = now + MASTER_PROGRESS_MS;
    this.#calling++;
    executor.oversee(masterCall('progress', job), (error) => {
      this.#calling--;
      watch.busy = false;
      if (error !== null) log.warn({ job: watch.job, why: error }, 'master-failed');
    });
  }
}
