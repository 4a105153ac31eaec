/**
 * JobRateLimiter: a token bucket that limits the points per second of a job over the whole cluster.
 *
 * Points that job code skips do not count (see point-budgets.ts).
 *
 * Points that are granted but not begun reduce the capacity of the bucket, since they can begin at any time. In any
 * interval T, at most rate × (T + 1 s) points therefore begin, even after all tasks have stalled.
 *
 * The bucket holds one second of the rate. It starts empty under each leader, so leader changes never exceed the rate.
 * The points of a lost worker are charged again when they are granted again, because they may run again.
 *
 * A range that failed is granted as a whole and may exceed the capacity. The level then becomes negative, and nothing
 * more is granted until it has recovered.
 *
 * The caller passes in the time, in monotonic milliseconds.
 */
import { assert } from '../../base/assert.ts';
import { BUCKET_BURST_MS } from '../../base/limits.ts';

/**
 * A grant waits until this many milliseconds' worth of points have accrued, so that a fast job is not split into single
 * points.
 */
export const BUCKET_CHUNK_MS = 250;

/** Tolerance for rounding errors, in points. */
const ROUNDING = 1e-6;

export class JobRateLimiter {
  #rate: number;
  #level = 0;
  #filledAt: number;
  /** Points that were granted and not begun. */
  #ahead = 0;

  constructor(pointsPerSecond: number, now: number) {
    assert(pointsPerSecond > 0, 'a rate is positive');
    this.#rate = pointsPerSecond;
    this.#filledAt = now;
  }

  /** Points per second. */
  get rate(): number {
    return this.#rate;
  }

  /** Changes the rate. Points accumulated so far are kept, up to the new capacity. */
  setRate(pointsPerSecond: number, now: number): void {
    if (pointsPerSecond === this.#rate) return;
    assert(pointsPerSecond > 0, 'a rate is positive');
    this.#fill(now);
    this.#rate = pointsPerSecond;
    this.#level = Math.min(this.#level, this.capacity);
  }

  /** Sets the number of granted points that have not begun. */
  setAhead(points: number, now: number): void {
    this.#fill(now);
    this.#ahead = points;
  }

  /** Empties the bucket, and keeps it from refilling until `time`. */
  emptyUntil(time: number): void {
    this.#level = Math.min(0, this.#level);
    this.#filledAt = Math.max(this.#filledAt, time);
  }

  /** How many of `wanted` points may be granted now; 0 if too few are available to be worth a grant. */
  offer(wanted: number, now: number): number {
    this.#fill(now);
    if (this.#level + ROUNDING < this.#chunk(wanted)) return 0;
    return Math.min(wanted, Math.floor(this.#level + ROUNDING));
  }

  /** Whether a range that cannot be split may be granted now. */
  offersWhole(points: number, now: number): boolean {
    this.#fill(now);
    return this.#level + ROUNDING >= Math.min(points, this.capacity);
  }

  /**
   * Returns the time at which `offer`, or with `whole` `offersWhole`, will allow this many points if nothing else
   * changes.
   */
  readyAt(wanted: number, whole: boolean, now: number): number {
    this.#fill(now);
    const needed = whole ? Math.min(wanted, this.capacity) : this.#chunk(wanted);
    if (needed > Math.max(this.#level, this.#room) + ROUNDING) return Number.POSITIVE_INFINITY;
    return now + Math.max(0, ((needed - this.#level) / this.#rate) * 1_000);
  }

  take(points: number, now: number): void {
    this.#fill(now);
    this.#level -= points;
  }

  /** Puts unused points back into the bucket. */
  refund(points: number, now: number): void {
    this.#fill(now);
    this.#level = Math.min(this.capacity, this.#level + points);
  }

  /** The bucket holds one second's worth of points, but at least one point. */
  get capacity(): number {
    return Math.max(1, (this.#rate * BUCKET_BURST_MS) / 1_000);
  }

  /**
   * The level up to which the bucket refills. It is at least 1, so that a slow job need not wait for a report to get
   * its next point.
   */
  get #room(): number {
    return Math.max(1, this.capacity - this.#ahead);
  }

  #chunk(wanted: number): number {
    return Math.min(wanted, Math.max(1, Math.floor((this.#rate * BUCKET_CHUNK_MS) / 1_000)));
  }

  #fill(now: number): void {
    const gathered = (this.#rate * Math.max(0, now - this.#filledAt)) / 1_000;
    this.#filledAt = Math.max(this.#filledAt, now);
    this.#level = Math.max(this.#level, Math.min(this.#room, this.#level + gathered));
  }
}
