/**
 * JobHolds: jobs that get no tasks until a given time, because a service asked to wait (`Retry-After`).
 *
 * The end of an outage is unknown and can differ between workers, so each worker retries. Here the end is known and the same for
 * all workers, so the whole job waits.
 *
 * Holds are in the leader's memory. A new leader learns of them from the workers whose code was asked to wait
 * (worker/known-holds.ts).
 */
import { isoTime } from '../../base/iso-time.ts';
import type { RetryAfter } from '../../base/retry-after.ts';
import type { JobId } from '../../base/types.ts';

interface Hold {
  /** Monotonic time from which the job gets tasks. */
  readonly until: number;
  /** The same as epoch ms, for display. */
  readonly wallUntil: number;
  readonly reason: string;
}

export class JobHolds {
  readonly #holds = new Map<JobId, Hold>();

  /** Of several holds, the one that ends last counts. */
  add(job: JobId, { ms, reason }: RetryAfter, now: number, wallNow: number): void {
    if (now + ms > this.until(job)) this.#holds.set(job, { until: now + ms, wallUntil: wallNow + ms, reason });
  }

  /** Monotonic time from which the job may get tasks. */
  until(job: JobId): number {
    return this.#holds.get(job)?.until ?? Number.NEGATIVE_INFINITY;
  }

  /** Until when and why the job waits; null if it does not. */
  blockedReason(job: JobId, now: number): string | null {
    const hold = this.#holds.get(job);
    return hold === undefined || hold.until <= now ? null : `held until ${isoTime(hold.wallUntil)}: ${hold.reason}`;
  }

  forget(job: JobId): void {
    this.#holds.delete(job);
  }
}
