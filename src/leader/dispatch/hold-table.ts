/**
 * HoldTable: one record per job with everything that delays or restricts its grants.
 *
 * A record and each of its parts are created on first use, so the many jobs that merely wait for a slot cost nothing
 * here. The table is not replicated. A new leader rebuilds it from the replicated state and from the next reports of
 * the workers (worker/core/known-holds.ts).
 *
 * `now` and all deadlines are in monotonic milliseconds. `wallNow` is in epoch milliseconds, and is only displayed.
 */

import type { Prng } from '../../base/prng.ts';
import type { RetryAfter } from '../../base/services/retry-after.ts';
import type { ServiceId } from '../../base/services/services.ts';
import { isoTime } from '../../base/text/iso-time.ts';
import type { JobId, NodeId } from '../../base/types.ts';
import type { JobView } from '../../state/model/views.ts';
import type { FirstAnswers } from './first-answers.ts';
import type { HoleTracker } from './hole-tracker.ts';
import type { JobRateLimiter } from './job-rate-limiter.ts';
import type { OutageTracker } from './outage-tracker.ts';
import { RetryBackoff, type RetryRange } from './retry-backoff.ts';
import { ServiceRefusals } from './service-refusals.ts';
import { type Verdict, WorkerHealth } from './worker-health.ts';

interface JobHolds {
  /** A service has answered with `Retry-After`. Unlike an outage, this holds the job on all workers. */
  retryAfter?: { readonly until: number; readonly reason: string };
  /** After an empty grant the job is skipped until this time, so that a wrong plan is not repeated at once. */
  skippedUntil?: number;
  /** When the job stops waiting for a merge of its outputs. */
  mergeDueAt?: number;
  rateLimiter?: JobRateLimiter;
  retries?: RetryBackoff;
  outages?: OutageTracker;
  /** This is present once the job's code has reported which services it calls. */
  refusals?: ServiceRefusals;
  /** This is present if this leader has seen an `http` job before any of its points was done. */
  firstAnswers?: FirstAnswers;
  health?: WorkerHealth;
  /** This is present once the job's code has skipped points. */
  holes?: HoleTracker;
  /** These workers have skipped points under a rate limit, so they are known to obey a point budget. */
  budgetedWorkers?: Set<NodeId>;
}

interface HoldTableOptions {
  readonly prng: Prng;
  readonly workersOf: (job: JobView) => Iterable<NodeId>;
  /** Called when the end of a hold has changed. */
  readonly changed: (job: JobId) => void;
}

export class HoldTable {
  /**
   * Verdicts on workers that the dispatcher has yet to propose. If a proposal is lost, its attempts are not refunded.
   */
  readonly verdicts: Verdict[] = [];
  readonly #options: HoldTableOptions;
  readonly #jobs = new Map<JobId, JobHolds>();

  constructor(options: HoldTableOptions) {
    this.#options = options;
  }

  /** Returns the job's record, or an empty one that is not stored. */
  get(job: JobId): Readonly<JobHolds> {
    return this.#jobs.get(job) ?? {};
  }

  /** Returns a part of the job's record, and creates it if it is missing. */
  ensure<Part extends keyof JobHolds>(
    job: JobId,
    part: Part,
    create: () => NonNullable<JobHolds[Part]>,
  ): NonNullable<JobHolds[Part]> {
    return this.get(job)[part] ?? this.set(job, part, create());
  }

  set<Part extends keyof JobHolds, Value extends JobHolds[Part]>(job: JobId, part: Part, value: Value): Value {
    this.#jobs.set(job, { ...this.get(job), [part]: value });
    return value;
  }

  clear(job: JobId, part: keyof JobHolds): void {
    delete this.#jobs.get(job)?.[part];
  }

  healthOf(job: JobView): WorkerHealth {
    const { prng, workersOf } = this.#options;
    return this.ensure(job.spec.id, 'health', () => new WorkerHealth(job, prng, workersOf, this.verdicts));
  }

  refusalsOf(job: JobId): ServiceRefusals {
    const { prng, changed } = this.#options;
    const shortened = (service: ServiceId) => {
      this.get(job).retries?.holdShortened(service);
      changed(job);
    };
    return this.ensure(job, 'refusals', () => new ServiceRefusals(prng, shortened));
  }

  /**
   * Returns the range whose back-off ends first, and starts the back-off of ranges that have failed since the last
   * call.
   */
  nextRetry(job: JobView, now: number): RetryRange | null {
    const { id } = job.spec;
    if (job.tried.length === 0) {
      this.clear(id, 'retries');
      return null;
    }
    const retries = this.ensure(id, 'retries', () => new RetryBackoff(job, this.#options.prng));
    return retries.next(now, (service) => this.get(id).refusals?.heldUntil(service));
  }

  /** Holds the whole job for as long as a service has asked, unless it is already held for longer. */
  hold(job: JobId, { ms, reason }: RetryAfter, now: number, wallNow: number): void {
    const { retryAfter, rateLimiter } = this.get(job);
    const until = Math.max(now + ms, retryAfter?.until ?? now);
    if (until !== retryAfter?.until) {
      this.set(job, 'retryAfter', { until, reason: `held until ${isoTime(wallNow + ms)}: ${reason}` });
    }
    this.clear(job, 'outages');
    // The rate limiter must not fill during the hold, or a burst would follow it.
    rateLimiter?.emptyUntil(until);
    this.#options.changed(job);
  }

  /** Describes the `Retry-After` that holds the job now; null if there is none. */
  retryAfterReason(job: JobId, now: number): string | null {
    const { retryAfter } = this.get(job);
    return retryAfter !== undefined && retryAfter.until > now ? retryAfter.reason : null;
  }

  /** Ends the job's back-offs, so that it retries its services and its failed points at once. */
  lift(job: JobView, now: number): void {
    const { id } = job.spec;
    // Replace the rate limiter, which would otherwise stay empty until the original end of the hold.
    if (this.retryAfterReason(id, now) !== null) this.clear(id, 'rateLimiter');
    this.clear(id, 'retryAfter');
    this.clear(id, 'outages');
    this.get(id).refusals?.lift();
    this.get(id).health?.lift();
    this.nextRetry(job, now);
    this.get(id).retries?.lift(now);
  }

  forgetWorker(worker: NodeId): void {
    for (const { outages, refusals, health, holes, budgetedWorkers } of this.#jobs.values()) {
      for (const tracker of [outages, refusals, health, holes]) tracker?.forgetWorker(worker);
      budgetedWorkers?.delete(worker);
    }
  }

  forgetJob(job: JobId): void {
    this.#jobs.delete(job);
  }
}
