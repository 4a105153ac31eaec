/**
 * CallAttempt: one run of a task that makes calls. It drives the real `CallWindow` in simulated time, as
 * src/jobtype/calls/run-calls.ts does with promises, so the window alone decides which calls begin and how their points
 * are settled.
 *
 * The outcome of a call is drawn when it begins, and that is when it has its effect.
 */

import { waitReason } from '../../src/base/errors.ts';
import { isNonRetryable } from '../../src/base/failures/non-retryable.ts';
import type { Prng } from '../../src/base/prng.ts';
import { readRetryAfter } from '../../src/base/services/retry-after.ts';
import { TaskServices } from '../../src/base/services/services.ts';
import type { Point, Range } from '../../src/base/types.ts';
import { CallWindow, type Settlement } from '../../src/jobtype/calls/call-window.ts';
import { CUT_OFF, type Ended, type Failed, type Outcome } from '../../src/jobtype/calls/outcome.ts';
import { throwIfUnfinished } from '../../src/jobtype/calls/run-calls.ts';
import type { ExecutorEnding } from '../../src/protocol/interfaces/env.ts';
import type { TaskOrder } from '../../src/protocol/wire/messages.ts';
import type { BypassedRange } from '../../src/state/model/bypassed.ts';
import { traitsOf } from '../../src/state/model/job-traits.ts';
import type { LateOutcome } from '../../src/state/model/overtaken.ts';
import { TIMEOUT_MS_DEFAULT } from '../../src/state/model/request-timeout.ts';
import { widthOf } from '../../src/state/model/width.ts';
import { Attempt, type JobModel } from './attempt.ts';
import { drawOutcomes, STEADY } from './callee.ts';
import { withOwnCause } from './lockouts.ts';
import { CONNECT_MS, outageRefusal } from './outages.ts';
import { drawSuccesses, NO_MOUNT } from './sickness.ts';
import type { Trace } from './trace.ts';

/** What a task with calls needs of its job host. Ranges are places among the points of the task. */
export interface CallHost {
  readonly prng: Prng;
  readonly trace: Trace;
  /** Why the service refuses all calls now, or null. */
  outage(): string | null;
  /** How every call fails now, or null. */
  lockout(): Failed | null;
  began(range: Range): void;
  hadEffect(range: Range): void;
  /** The call was sent once before, and had its effect then. */
  resent(range: Range): void;
  succeeded(range: Range): void;
  bypass(range: BypassedRange): void;
  settleLate(outcome: LateOutcome): void;
  /** @param done the ranges that were acknowledged since the last report */
  report(cursor: Point, begun: Point, done: readonly Range[]): void;
  narrowed(end: Point, width: number): void;
  finish(ending: Omit<ExecutorEnding, 'outputs'>, done: readonly Range[]): void;
}

interface Call {
  readonly range: Range;
  parts: readonly Ended<never>[];
  endsAt: number;
}

const NEVER = Number.POSITIVE_INFINITY;
/** A timer may fire this much early, since sums of many small times differ in the last bits. */
const ROUNDING_MS = 1e-5;
/** Calls take longer in a wider task, up to this factor, so that its job lasts long enough to meet faults. */
const STRETCH_MAX = 4;
/** After a stop, calls are cut off within this time. */
const GRACE_MS_MAX = 1_000;
/**
 * A task has stalled if it begins no call for so long. It repeats its width as often, since the message may be lost.
 */
const STALLED_MS = 250;
const TIMED_OUT: Failed = { kind: 'failed', error: 'the request timed out', isFinal: false, effect: 'unknown' };
const STOPPED = AbortSignal.abort();

export class CallAttempt extends Attempt {
  readonly #host: CallHost;
  readonly #window: CallWindow<never>;
  readonly #width: number;
  readonly #chunk: number;
  readonly #services: TaskServices | null;
  #calls: Call[] = [];
  #cursor: Point;
  #done: Range[] = [];
  #overtakenPoints = 0;
  #reportedBegun = -NEVER;
  #stalledAt = NEVER;
  #timeoutMs: number;
  /** The limit, the end or the order to stop has changed since the last `advance`. */
  #hasNews = true;

  constructor(order: TaskOrder, model: JobModel, now: number, host: CallHost) {
    super(order, model, now);
    const { delivery, commitEvery, commitIntervalMs } = order.options;
    const { services } = order;
    const gather = model.callee?.narrows ? { gather: { ms: commitIntervalMs, points: commitEvery / 2 } } : {};
    this.#host = host;
    this.#services = services === undefined ? null : new TaskServices(services);
    this.#timeoutMs = JSON.parse(order.metadata).timeoutMs ?? TIMEOUT_MS_DEFAULT;
    this.#width = widthOf(order, order);
    this.#chunk = Math.min(traitsOf(order).callPoints ?? 1, commitEvery);
    this.#cursor = order.cursor;
    const options = { start: order.cursor, width: this.#width, delivery, bytesOf: () => 0 };
    this.#window = new CallWindow<never>({
      ...options,
      // The lease of each job that makes calls lets its cursor overtake them.
      settling: 'late',
      isWatched: order.sharedCalls !== undefined,
      ...gather,
    });
    host.trace.count('calls: settled late');
  }

  get hasOvertaken(): boolean {
    return this.#overtakenPoints > 0;
  }

  /** When `advance` has something to do. */
  get dueAt(): number {
    if (this.#hasNews) return -NEVER;
    return Math.min(this.#window.dueAt, this.#reportAt, this.#stalledAt, ...this.#calls.map(({ endsAt }) => endsAt));
  }

  done(): Point {
    return this.#cursor;
  }

  begun(): Point {
    return this.#window.begun;
  }

  calls(): number {
    return this.#calls.length;
  }

  protected limitChanged(): void {
    this.#hasNews = true;
  }

  hold(now: number): void {
    this.releasing = true;
    this.#hasNews = true;
    this.#window.stop();
    const cutAt = now + this.#host.prng.next() * GRACE_MS_MAX;
    for (const call of this.#calls.filter(({ endsAt }) => endsAt > cutAt)) {
      this.#host.trace.count('calls: cut off');
      call.parts = call.parts.map((part) => ({ ...part, outcome: CUT_OFF }));
      call.endsAt = cutAt;
    }
  }

  /** Applies a timeout to the calls in progress, counted from now. Returns false if the task already has it. */
  retime(timeoutMs: number, now: number): boolean {
    if (timeoutMs === this.#timeoutMs) return false;
    this.#timeoutMs = timeoutMs;
    for (const call of this.#calls.filter(({ endsAt }) => endsAt > now + timeoutMs)) {
      this.#host.trace.count('calls: retimed');
      call.parts = call.parts.map((part) => ({ ...part, outcome: TIMED_OUT }));
      call.endsAt = now + timeoutMs;
    }
    return true;
  }

  advance(time: number): void {
    const now = time + ROUNDING_MS;
    this.#hasNews = false;
    const ended = this.#calls.filter(({ endsAt }) => endsAt <= now);
    this.#calls = this.#calls.filter(({ endsAt }) => endsAt > now);
    for (const { range, parts } of ended) {
      for (const part of parts) if (part.outcome.kind === 'done') this.#succeeded(part.range);
      this.#window.ended(range, parts, now);
    }
    const isFull = this.#beginAll(now);
    for (let one = this.#window.takeSettlement(now); one !== null; one = this.#window.takeSettlement(now)) {
      this.#settle(one);
    }
    if (this.#window.isOver) return this.#host.finish(this.#withAnswers(this.#ending()), this.#done);
    const unreported = this.#cursor - this.reportedCursor;
    const isDue =
      unreported > 0 && (isFull || now >= this.#reportAt || unreported >= this.order.options.commitEvery / 2);
    const needsClaim = isFull && this.order.reportGapMs !== undefined && this.begun() > this.#reportedBegun;
    if (isDue || needsClaim) {
      this.#reportedBegun = this.begun();
      [this.reportedCursor, this.reportedAt] = [this.#cursor, now];
      this.#host.report(this.#cursor, this.begun(), this.#done.splice(0));
    }
    if (now >= this.#stalledAt) this.#stall(now);
  }

  #succeeded(range: Range): void {
    this.#host.succeeded(range);
    const hasPath = this.model.pointsWithPath?.some((point) => point >= range.start && point < range.end) ?? true;
    this.#services?.answered(hasPath ? null : 'the path');
  }

  #withAnswers(ending: Omit<ExecutorEnding, 'outputs'>): Omit<ExecutorEnding, 'outputs'> {
    const answers = this.#services?.report?.answers;
    if (answers === undefined || this.model.pointsWithPath === undefined) return ending;
    return { ...ending, services: { reached: [], refusal: null, ...ending.services, answers } };
  }

  get #reportAt(): number {
    return this.#cursor > this.reportedCursor ? this.reportedAt + this.reportMs : NEVER;
  }

  /** Returns whether the next call waits for a commit. */
  #beginAll(now: number): boolean {
    for (let next = this.#window.next; typeof next !== 'string'; next = this.#window.next) {
      const { start } = next;
      const left = Math.min(next.end ?? this.end, this.paidEnd) - start;
      const range = { start, end: start + Math.min(this.#chunk, left) };
      if (left <= 0 || this.#services?.lacksPaths) this.#window.declined(next);
      else if (range.end > this.allowed) return true;
      else if (next.end !== null && this.#givesBack()) this.#window.giveBack();
      else this.#begin(range, now);
    }
    return false;
  }

  /**
   * Points go back by being bypassed. Only functions do that, and every leader that knows functions can bypass
   * points.
   */
  #givesBack(): boolean {
    return this.#host.prng.chance(0.3);
  }

  #begin(range: Range, now: number): void {
    const host = this.#host;
    const { prng } = host;
    const { slowChance, slowMs, narrows } = this.model.callee ?? STEADY;
    const outage = host.outage();
    const mayRepeat = this.order.options.delivery !== 'at-most-once';
    const outcome =
      outage === null ? (withOwnCause(host.lockout(), range) ?? this.#sickFailure()) : this.#refusal(outage);
    const parts = outcome === null ? drawOutcomes(prng, this.model, range, mayRepeat) : [{ range, outcome }];
    const usualMs = (range.end - range.start) * this.model.pointMs * Math.min(this.#width, STRETCH_MAX);
    const ms = usualMs * (0.5 + prng.next()) + (prng.chance(slowChance) ? prng.next() * slowMs : 0);
    this.#window.began(range);
    this.#calls.push({ range, parts, endsAt: now + (outage === null ? ms : CONNECT_MS) });
    if (narrows && this.order.width !== undefined) this.#stalledAt = now + STALLED_MS;
    host.began(range);
    for (const { range, outcome, isRepeated } of parts) {
      if (outcome.kind === 'pause') host.trace.count('calls: pause');
      else if (outcome.kind !== 'done') host.trace.count(`calls: ${outcome.kind}, effect ${outcome.effect}`);
      if (outcome.kind === 'done' || outcome.effect !== 'none') host.hadEffect(range);
      if (isRepeated) host.resent(range);
    }
  }

  #sickFailure(): Failed | null {
    if (drawSuccesses(this.#host.prng, this.model) > 0) return null;
    return { kind: 'failed', error: NO_MOUNT, isFinal: false, effect: 'unknown' };
  }

  #refusal(error: string): Outcome<never> {
    const { reason = error, ms = null } = readRetryAfter(error) ?? {};
    const service = outageRefusal(this.order, error) === null ? null : 'the service';
    return { kind: 'wait', reason, ms, service, effect: 'none' };
  }

  #settle({ kind, range }: Settlement<never>): void {
    const { start, end } = range;
    if (kind === 'late') {
      this.#overtakenPoints -= end - start;
      return this.#host.settleLate(range);
    }
    this.#cursor = end;
    if (kind === 'bypassed') {
      if (range.isOvertaken) this.#overtakenPoints += end - start;
      return this.#host.bypass(range);
    }
    const joinsLast = this.#done.at(-1)?.end === start;
    this.#done.push({ start: joinsLast ? this.#done.pop()!.start : start, end });
  }

  #stall(now: number): void {
    this.#stalledAt = now + STALLED_MS;
    if (this.#calls.length === 0 || this.#calls.length === this.#width) return;
    // Points that a call has not reached yet would need a further slot.
    if (this.#calls.some(({ range, parts }) => parts.at(-1)?.range.end !== range.end)) return;
    this.#host.trace.count('task stalls');
    this.lowerEnd(this.begun(), now);
    this.#host.narrowed(this.end, this.#calls.length);
  }

  #ending(): Omit<ExecutorEnding, 'outputs'> {
    const { interruption, unsettled, begun } = this.#window;
    const position = { epoch: this.order.epoch, cursor: this.#cursor, begun };
    try {
      throwIfUnfinished(this.#window, STOPPED);
      return { ...position, ending: this.#cursor === this.end ? 'complete' : 'release', error: '' };
    } catch (thrown) {
      if (thrown === STOPPED.reason) return { ...position, ending: 'release', error: '' };
      const error = waitReason(thrown);
      if (error === null) {
        return { ...position, ending: 'fail', error: (thrown as Error).message, nonRetryable: isNonRetryable(thrown) };
      }
      const isRefused = interruption?.kind === 'wait' && interruption.service !== null;
      const refusal = isRefused ? outageRefusal(this.order, error) : null;
      if (refusal === null) return { ...position, ending: 'release', error };
      const mayHaveEffect = unsettled.some(({ outcome }) => outcome.kind === 'done' || outcome.effect !== 'none');
      const services = {
        reached: [],
        refusal: { ...refusal, outcome: mayHaveEffect ? 'unknown' : 'refused' },
      } as const;
      return { ...position, ending: 'release', error, services };
    }
  }
}
