/**
 * Attempt: one run of one task, with its window and its end. A task that makes calls is a CallAttempt
 * (call-attempt.ts).
 *
 * Any other one is a LoopAttempt, which is a function of time. Its points begin one after the other and take `pointMs`
 * each; at the limit it waits. A program begins when its whole task is allowed. Between two changes its state at any
 * time is computed, so a thousand points cost one event, and the attempt can still be stopped in the middle of any of
 * them.
 *
 * Invariant of a loop: done <= begun <= done + 1, begun <= limit <= end.
 */

import type { Point, Range } from '../../src/base/types.ts';
import type { TaskOrder } from '../../src/protocol/wire/messages.ts';
import { windowEnd } from '../../src/state/job/lease.ts';
import type { CalleeModel } from './callee.ts';
import type { DataModel } from './emission.ts';
import type { KeyedModel } from './keyed/words.ts';
import type { CallModel } from './task-calls.ts';

/** How the points of a job behave, on every worker. */
export interface JobModel {
  readonly pointMs: number;
  /** Points that throw. */
  readonly poison: ReadonlySet<Point>;
  readonly exposure: 'window' | 'task';
  /** What its points emit, if they do. */
  readonly data?: DataModel;
  /** The words in what they emit, if the job has keyed state. */
  readonly keyed?: KeyedModel;
  /** Points that do not exist, and that its code skips at once. */
  readonly hole?: Range;
  /** How its calls behave, if its type makes calls. Absent: all are alike, and only poison points fail. */
  readonly callee?: CalleeModel;
  /** Its tasks call a service with limits. */
  readonly calls?: CallModel;
  /** A sick worker fails this share of the points or calls, whichever they are (sickness.ts). */
  readonly failureChance?: number;
  /** The error of its poison points, in place of the usual one. */
  readonly poisonError?: string;
  /** The points whose answers have a path of `result`. Absent if the job has no `result`. */
  readonly pointsWithPath?: readonly Point[];
}

/** Sums of many small times differ in the last bits. */
const ROUNDING = 1e-6;

export abstract class Attempt {
  readonly order: TaskOrder;
  readonly model: JobModel;
  reportedCursor: Point;
  reportedAt: number;
  /** Progress is reported after this time. */
  reportMs: number;
  readonly begunAt: number;
  /** First point that may not be begun. */
  allowed: Point;
  /**
   * The highest `allowed` so far: a host that died may have begun points up to here, also those that it had given up.
   */
  promised: Point;
  /** First point after the task, or after the part of it that was kept. */
  end: Point;
  releasing = false;
  /** Number of points that were skipped. */
  skipped = 0;
  /** A pipeline that has not finished its stages: it has begun no point. */
  isWaiting: boolean;

  constructor(order: TaskOrder, model: JobModel, now: number) {
    this.order = order;
    this.model = model;
    this.reportedCursor = order.cursor;
    this.reportedAt = now;
    this.reportMs = Math.min(order.options.commitIntervalMs, order.reportGapMs ?? Number.POSITIVE_INFINITY);
    this.begunAt = now;
    this.end = order.end;
    const isProgram = model.exposure === 'task';
    const beginsAll = isProgram && order.options.delivery !== 'at-most-once';
    this.allowed = beginsAll ? order.end : windowEnd(order, order.options);
    this.promised = this.allowed;
    this.isWaiting = (model.data?.stageCount ?? 0) > 0;
  }

  /** First point that the cursor has not passed. */
  abstract done(now: number): Point;
  /** First point not begun. */
  abstract begun(now: number): Point;
  /** The number of calls in progress. */
  abstract calls(now: number): number;
  /** Begins no further point. */
  abstract hold(now: number): void;
  /** `allowed` or `end` has changed. */
  protected abstract limitChanged(now: number): void;

  /** First point that it must not work because of its job's rate limit, or infinity. */
  get paidEnd(): Point {
    return this.order.cursor + this.skipped + (this.order.pointsMax ?? Number.POSITIVE_INFINITY);
  }

  /** Points below `allowed` may be begun. The caller has recorded what was begun. */
  move(allowed: Point, now: number): void {
    this.allowed = Math.min(this.end, Math.max(this.allowed, allowed));
    this.promised = Math.max(this.promised, this.allowed);
    this.limitChanged(now);
  }

  /** Gives up the far half of the points that are not begun. A program cannot: it got its range when it started. */
  keepHalf(now: number, share = 1 / 2): Point {
    if (this.model.exposure === 'task') return this.end;
    const begun = this.begun(now);
    this.lowerEnd(Math.max(begun + Math.ceil((this.end - begun) * share), this.order.cursor + 1), now);
    return this.end;
  }

  /** First point that is not begun, as the host can know it: a program begins all of its points or none. */
  exposed(now: number): Point {
    if (this.model.exposure === 'window') return this.begun(now);
    return this.allowed === this.order.end ? this.order.end : this.order.cursor;
  }

  protected lowerEnd(end: Point, now: number): void {
    this.end = end;
    this.allowed = Math.min(this.allowed, end);
    this.limitChanged(now);
  }
}

export class LoopAttempt extends Attempt {
  /** Points below it are in the execution log. */
  recorded: Point;
  readonly #sickPoint: Point;
  #limit: Point;
  /** Since this time it has run without a pause, from point `#base`. */
  #base: Point;
  #since: number;

  /** @param successes so many points succeed before its worker fails one */
  constructor(order: TaskOrder, model: JobModel, now: number, successes = Number.POSITIVE_INFINITY) {
    super(order, model, now);
    this.#sickPoint = order.cursor + successes;
    this.recorded = order.cursor;
    this.#base = order.cursor;
    this.#since = now;
    this.#limit = this.allowed;
  }

  /** The stages are finished: the points begin. */
  beginPoints(now: number): void {
    this.isWaiting = false;
    this.#since = now;
  }

  get limit(): Point {
    return this.#limit;
  }

  /** The next point that will throw, or infinity. */
  get poison(): Point {
    let first = this.#sickPoint >= this.#base ? this.#sickPoint : Number.POSITIVE_INFINITY;
    for (const point of this.model.poison) if (point >= this.#base && point < first) first = point;
    return first;
  }

  /** The next point that does not exist, or infinity. */
  get missing(): Point {
    const { hole } = this.model;
    return hole === undefined || this.#base >= hole.end ? Number.POSITIVE_INFINITY : Math.max(this.#base, hole.start);
  }

  done(now: number): Point {
    if (this.isWaiting) return this.#base;
    const points = Math.floor(Math.max(0, now - this.#since) / this.model.pointMs + ROUNDING);
    return Math.min(this.#limit, this.poison, this.missing, this.paidEnd, this.#base + points);
  }

  begun(now: number): Point {
    if (this.isWaiting) return this.#base;
    return Math.min(this.#limit, this.missing, this.paidEnd, this.done(now) + 1);
  }

  /** Skips the points that do not exist, also beyond its limit. Returns them; null when it has not reached them. */
  skip(now: number): Range | null {
    const { missing, model } = this;
    if (this.releasing || missing >= this.end || this.done(now) < missing) return null;
    const end = Math.min(this.end, model.hole?.end ?? this.end);
    this.skipped += end - missing;
    this.recorded = end;
    this.allowed = Math.max(this.allowed, end);
    this.promised = Math.max(this.promised, end);
    this.#limit = Math.max(this.#limit, end);
    this.#base = end;
    this.#since = now;
    return { start: missing, end };
  }

  /** When the points below `point` are done, if the attempt does not have to wait. */
  timeOf(point: Point): number {
    return this.#since + (point - this.#base) * this.model.pointMs;
  }

  calls(now: number): number {
    return Math.min(1, this.end - this.done(now));
  }

  hold(now: number): void {
    this.releasing = true;
    this.#limit = this.begun(now);
  }

  protected limitChanged(now: number): void {
    this.#limit = Math.min(this.#limit, this.end);
    if (this.releasing) return;
    this.#rebase(now);
    this.#limit = Math.max(this.#limit, this.allowed);
  }

  /** An attempt that waited at its limit continues from there, now. */
  #rebase(now: number): void {
    if (this.timeOf(this.#limit) > now + ROUNDING) return;
    this.#base = this.#limit;
    this.#since = now;
  }
}
