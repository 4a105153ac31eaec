/**
 * LimitMeter: what is left of the rates of one named limit, and which of its jobs is next.
 *
 * Each rate is a token bucket that holds a quarter of a second, since services enforce a limit per minute by the second. A call
 * that costs more waits for a full bucket and leaves a debt, and so does one that turns out to cost more than its estimate. So in
 * any time T, the estimates of the admitted calls exceed rate × T by one bucket or one call at most.
 *
 * A refusal by the service lowers all rates, and they climb back (multiplicative decrease). Jobs of one priority take turns by
 * start-time fair queueing, in which a call counts with the time that its scarcest unit takes to refill.
 *
 * The log has each debt to within DEBT_UNRECORDED_MS, so a rate per hour or day also holds across leaders and restarts. A new
 * leader starts with these debts and otherwise empty buckets, and does not know of lowered rates.
 *
 * Time is an argument: `now` in monotonic milliseconds, `at` in the time of the cluster.
 */
import { AMOUNT_MAX, amountOf, byUnit, perSecond, type Units } from '../../base/spending.ts';
import type { JobId } from '../../base/types.ts';
import type { LimitUse } from '../../protocol/interfaces/node-api.ts';
import type { Debt, LimitSpec, NamedLimit } from '../../state/model/named-limits.ts';
import type { JobView } from '../../state/model/views.ts';

export const LIMIT_BURST_MS = 250;
/** In time of its rate. So a limit costs about one entry in this time at most, and none while its calls are cheaper. */
export const DEBT_UNRECORDED_MS = 5_000;
/** What a refusal leaves of the rates. */
const LOWERED_TO = 0.7;
/** The calls that were under way are refused for the same reason as the first. */
const LOWERED_EVERY_MS = 1_000;
const SHARE_MIN = 0.01;
/** Per second. One refusal is made up for in about 7 s. */
const CLIMB = 1.05;
/** A job that had no call waiting for a moment keeps its turn, for so long. */
const TURN_KEPT_MS = 1_000;
/** Mean age of the calls in the measured use. */
const USE_MS = 20_000;
/** Timers and sums of fractions are not exact. */
const ROUNDING_MS = 1e-3;

interface Bucket {
  readonly perMs: number;
  /** In milliseconds of the declared rate. */
  levelMs: number;
  /** Sum of the amounts, each weighted by its age. */
  used: number;
  /** The part of the amounts that is still owed. It joins `used` as it accrues, or one call would exceed a slow rate. */
  owed: number;
}

type Sharer = Pick<JobView, 'spec' | 'controls'>;

export class LimitMeter {
  #buckets = new Map<string, Bucket>();
  readonly #createdAt: number;
  #updatedAt: number;
  /** An earlier leader may have left a debt that the log lacks, so the first call waits until its own cost has accrued. */
  #isInherited = false;
  #isCharged = false;
  #share = 1;
  #loweredAt = Number.NEGATIVE_INFINITY;
  #heldUntil = Number.NEGATIVE_INFINITY;
  #refusals = 0;
  /** Virtual time by priority, and when each job is due in it. */
  readonly #clocks = new Map<number, number>();
  readonly #turns = new Map<JobId, { readonly priority: number; readonly dueMs: number }>();

  constructor(limit: LimitSpec, now: number) {
    this.#createdAt = now;
    this.#updatedAt = now;
    this.define(limit, now);
  }

  get hasRates(): boolean {
    return this.#buckets.size > 0;
  }

  /** Whether all that it knows is from the log. */
  get isAsInherited(): boolean {
    return this.#isInherited && !this.#isCharged;
  }

  /**
   * Takes over from an earlier leader. A rate per hour or day assumes the largest debt that the log may lack; a faster one would
   * lose too much of its period by that.
   */
  inherit({ rates, debt }: NamedLimit, now: number, at: number): void {
    this.#update(now);
    this.#isInherited = true;
    for (const [unit, bucket] of this.#buckets) {
      const isSlow = rates[unit]?.per === 'h' || rates[unit]?.per === 'day';
      bucket.levelMs = -debtLeftMs(debt, unit, bucket, at) - (isSlow ? DEBT_UNRECORDED_MS : 0);
    }
  }

  /** What is owed now; null if the recorded debt is close enough to that. */
  unrecordedDebt({ debt }: NamedLimit, now: number, at: number): Units | null {
    if (this.isAsInherited) return null;
    this.#update(now);
    const buckets = [...this.#buckets];
    const owedMs = ({ levelMs }: Bucket) => Math.max(0, -levelMs);
    const isOff = ([unit, bucket]: [string, Bucket]) =>
      Math.abs(owedMs(bucket) - debtLeftMs(debt, unit, bucket, at)) > DEBT_UNRECORDED_MS;
    if (!buckets.some(isOff)) return null;
    return byUnit(buckets.map(([unit, bucket]) => [unit, Math.min(AMOUNT_MAX, owedMs(bucket) * bucket.perMs)]));
  }

  /** New rates count at once. A debt stays, and so does what the service has asked for, unless a rate is raised or removed. */
  define({ rates }: LimitSpec, now: number): void {
    this.#update(now);
    const buckets = new Map<string, Bucket>();
    for (const [unit, rate] of Object.entries(rates)) {
      const perMs = perSecond(rate) / 1_000;
      const before = this.#buckets.get(unit);
      const levelMs = before === undefined ? 0 : Math.min(LIMIT_BURST_MS, (before.levelMs * before.perMs) / perMs);
      buckets.set(unit, { perMs, levelMs, used: before?.used ?? 0, owed: before?.owed ?? 0 });
    }
    const isRaised = [...this.#buckets].some(([unit, { perMs }]) => (buckets.get(unit)?.perMs ?? Infinity) > perMs);
    this.#buckets = buckets;
    if (!isRaised) return;
    this.#share = 1;
    this.#heldUntil = Number.NEGATIVE_INFINITY;
  }

  /** Until a call with this estimate may begin, if no other goes first; 0 if it may now. */
  waitMs(cost: Units, now: number): number {
    this.#update(now);
    let lackMs = 0;
    for (const [unit, { perMs, levelMs }] of this.#buckets) {
      const costMs = amountOf(cost, unit) / perMs;
      lackMs = Math.max(lackMs, Math.min(costMs, LIMIT_BURST_MS * this.#share) - levelMs);
      if (this.#isInherited) lackMs = Math.max(lackMs, Math.min(costMs, DEBT_UNRECORDED_MS) - (now - this.#createdAt));
    }
    return Math.max(0, this.#heldUntil - now) + (lackMs > ROUNDING_MS ? lackMs / this.#share : 0);
  }

  /** The time in which the scarcest unit of this cost accrues. */
  refillMs(cost: Units): number {
    let ms = 0;
    for (const [unit, { perMs }] of this.#buckets) ms = Math.max(ms, amountOf(cost, unit) / perMs);
    return ms;
  }

  /** What a task is charged has changed: a call was admitted, or has cost more or less than its estimate. */
  charge(job: Sharer, before: Units, after: Units, now: number): void {
    this.#update(now);
    for (const [unit, bucket] of this.#buckets) {
      const amount = amountOf(after, unit) - amountOf(before, unit);
      bucket.levelMs = Math.min(LIMIT_BURST_MS * this.#share, bucket.levelMs - amount / bucket.perMs);
      bucket.owed += amount;
      bucket.used += takePaid(bucket);
      this.#isCharged ||= amount !== 0;
    }
    const { priority, weight } = job.controls;
    const servedMs = (this.refillMs(after) - this.refillMs(before)) / weight;
    const dueMs = this.#clockOf(job) + this.leadMs(job) + servedMs;
    this.#turns.set(job.spec.id, { priority, dueMs });
  }

  /** It is the turn of this job, whose call is charged next. */
  admitted(job: Sharer): void {
    this.#isInherited = false;
    this.#clocks.set(job.controls.priority, this.#clockOf(job) + Math.max(0, this.leadMs(job)));
  }

  /** How far the job is ahead of its share. Of those with one priority, the lowest is next. */
  leadMs(job: Sharer): number {
    const turn = this.#turns.get(job.spec.id);
    if (turn?.priority !== job.controls.priority) return 0;
    return Math.max(-TURN_KEPT_MS, turn.dueMs - this.#clockOf(job));
  }

  forget(job: JobId): void {
    this.#turns.delete(job);
  }

  /** The service has refused calls for its rate limit. */
  refused(count: number, now: number): void {
    if (!this.hasRates) return;
    this.#update(now);
    this.#refusals += count;
    if (now - this.#loweredAt < LOWERED_EVERY_MS) return;
    this.#loweredAt = now;
    this.#share = Math.max(SHARE_MIN, this.#share * LOWERED_TO);
    this.#empty();
  }

  /** The service asks to wait. Nothing is saved up meanwhile, or a burst would follow. */
  hold(ms: number, now: number): void {
    if (!this.hasRates || ms <= 0) return;
    this.#update(now);
    this.#heldUntil = Math.max(this.#heldUntil, now + ms);
    this.#empty();
  }

  use(now: number): Pick<LimitUse, 'perSecond' | 'share' | 'heldMs' | 'refusals'> {
    this.#update(now);
    const seconds = Math.max(1, (USE_MS * -Math.expm1((this.#createdAt - now) / USE_MS)) / 1_000);
    return {
      perSecond: byUnit(Array.from(this.#buckets, ([unit, { used }]) => [unit, Math.max(0, used) / seconds])),
      share: this.#share,
      heldMs: Math.max(0, this.#heldUntil - now),
      refusals: this.#refusals,
    };
  }

  #clockOf({ controls }: Sharer): number {
    return this.#clocks.get(controls.priority) ?? 0;
  }

  #empty(): void {
    for (const bucket of this.#buckets.values()) bucket.levelMs = Math.min(0, bucket.levelMs);
  }

  #update(now: number): void {
    if (now <= this.#updatedAt) return;
    const freeMs = Math.max(0, now - Math.max(this.#updatedAt, this.#heldUntil));
    const accruedMs = freeMs * this.#share;
    const passedMs = now - this.#updatedAt;
    this.#share = Math.min(1, this.#share * CLIMB ** (freeMs / 1_000));
    this.#updatedAt = now;
    for (const bucket of this.#buckets.values()) {
      bucket.levelMs = Math.min(LIMIT_BURST_MS * this.#share, bucket.levelMs + accruedMs);
      const paid = takePaid(bucket);
      // It has accrued evenly, at the start of the time that has passed.
      const payingMs = accruedMs > 0 ? Math.min(passedMs, (paid / bucket.perMs) * (passedMs / accruedMs)) : 0;
      const weight = payingMs > 0 ? (USE_MS * -Math.expm1(-payingMs / USE_MS)) / payingMs : 1;
      bucket.used =
        bucket.used * Math.exp(-passedMs / USE_MS) + paid * weight * Math.exp((payingMs - passedMs) / USE_MS);
    }
  }
}

/** Removes from `owed` what the bucket no longer lacks, and returns that; less than 0 after a refund. */
function takePaid(bucket: Bucket): number {
  const before = bucket.owed;
  bucket.owed = Math.max(0, Math.min(before, -bucket.levelMs * bucket.perMs));
  return before - bucket.owed;
}

function debtLeftMs(debt: Debt | undefined, unit: string, { perMs }: Bucket, at: number): number {
  return debt === undefined ? 0 : Math.max(0, amountOf(debt.owed, unit) / perMs - Math.max(0, at - debt.at));
}
