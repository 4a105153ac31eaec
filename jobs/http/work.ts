/**
 * Works a task: takes points, makes their calls, and collects the answers.
 *
 * A task with a width above 1 keeps so many calls in progress (`SlidingCalls`), and so does one whose calls are costly.
 * Otherwise, points are taken in pieces of as many as are called at a time, and a piece is acknowledged as a whole. So when a
 * call of it fails, the others are made again, with the same keys. To find the one that fails, a range that has failed before is
 * worked call by call; then nothing else is repeated.
 *
 * The task ends at the first point whose host refuses it or is held. The leader defers that point, and grants the others again.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { errorText, PolarisError, waitReason } from '../../src/base/errors.ts';
import { NonRetryableError } from '../../src/base/non-retryable.ts';
import { rangeText } from '../../src/base/range-text.ts';
import type { ServiceRefusal } from '../../src/base/services.ts';
import type { Point, Range } from '../../src/base/types.ts';
import { MIB } from '../../src/base/units.ts';
import {
  type Ended,
  type Outcome,
  SlidingCalls,
  type SlidingWindow,
} from '../../src/jobhost/function/sliding-calls.ts';
import type { TaskContext } from '../../src/jobtype/client.ts';
import type { Answer } from '../../src/outbound/exchange.ts';
import type { Environment } from '../../src/outbound/proxy.ts';
import { RulesError } from '../../src/secrets/rules.ts';
import { CallFailed, isFinalFailure, ServiceBusy } from './caller.ts';
import type { Call, CallPlan, InputRow } from './calls.ts';
import { countRequests, describeCalls, REQUESTS_SHOWN } from './describe.ts';
import { Ending } from './ending.ts';
import { Hosts } from './hosts.ts';
import type { HttpMetadata } from './metadata.ts';
import { Pace } from './pace.ts';
import type { resultBatch } from './results.ts';
import { type Called, type Chunk, cut, type ResultRow, rowsIn, Service } from './service.ts';
import { BadRequest } from './template.ts';
import { waitMsOf } from './verdict.ts';

/** Calls that are under way when another one meets a busy service get this time to end. */
const BESIDE_BUSY_MS = 700;
/** Results wait this long for others, since a batch costs as much as many rows. */
const GATHER_MS = 20;
/** Calls that one task defers without sending them. A deferred range is later worked call by call, in one slot. */
const DEFERRED_CALLS_MAX = 100;
/** Of the results in one batch: at three bytes each, they stay below the limit of `emit`. */
const BATCH_CHARACTERS = 16 * MIB;

export async function work(task: TaskContext<HttpMetadata>, environment: Environment): Promise<void> {
  try {
    const run = await TaskRun.open(task, environment);
    try {
      await (task.dryRun ? run.describe() : run.work());
    } finally {
      await run.close();
    }
  } catch (thrown) {
    // The output of the job would have it, and it says nothing about a wrong URL or an answer.
    if (EXPECTED.some((type) => thrown instanceof type)) Object.assign(thrown as Error, { stack: undefined });
    throw thrown;
  }
}

const EXPECTED = [BadRequest, CallFailed, NonRetryableError, PolarisError, RulesError];

interface Rows {
  prepare(count: number): Promise<void>;
  take(count: number): Promise<readonly InputRow[]>;
  close(): Promise<void>;
}

type HttpTask = TaskContext<HttpMetadata> & {
  readonly window?: SlidingWindow | null;
  readonly isMetered?: boolean;
  openWindow?(): SlidingWindow;
};

/** Why a task with a width begins no further call. */
interface Interruptions {
  /** Of the services that refused a call or asked to wait, the one that asked for the longest time. */
  busy: { readonly origin: string; readonly reason: string; readonly waitMs: number | null } | null;
  /** The first other cause. */
  thrown: { readonly value: unknown } | null;
  /** An interrupted call whose points go back with the task may have had an effect. */
  mayHaveEffect: boolean;
}

class TaskRun {
  readonly #task: HttpTask;
  readonly #service: Service;
  readonly #plan: CallPlan;
  readonly #pace: Pace;
  readonly #hosts: Hosts;
  /** Null without an input. */
  readonly #rows: Rows | null;
  /** Rows of the next points, which were read to see their hosts. */
  #rowsAhead: readonly InputRow[] = [];
  /** Of the calls of the present piece, as far as they have ended. */
  #hadNoEffect = true;

  static async open(task: TaskContext<HttpMetadata>, environment: Environment): Promise<TaskRun> {
    const needsRows = /\{rows?[.}]/.test(JSON.stringify(task.metadata));
    const rows = needsRows ? new (await import('./rows.ts')).RowReader(task.input()) : null;
    return new TaskRun(task, environment, rows);
  }

  private constructor(task: TaskContext<HttpMetadata>, environment: Environment, rows: Rows | null) {
    this.#task = task;
    this.#rows = rows;
    this.#pace = new Pace({
      pointsPerSecond: task.pointsPerSecond,
      points: task.end - task.start,
      now: () => performance.now(),
      sleep: (delayMs, signal) => sleep(delayMs, undefined, { signal }),
    });
    this.#hosts = new Hosts(task);
    this.#service = new Service({
      ...{ task, metadata: task.metadata, environment },
      pace: this.#pace,
      canDefer: this.#hosts.canDefer,
      unauthorized: () => this.#unauthorized(),
    });
    this.#plan = this.#service.plan;
  }

  async work(): Promise<void> {
    const { window = null, start, metadata } = this.#task;
    // Arrow is loaded while the first calls wait. If that fails, the first result reports it.
    if (metadata.result !== undefined) import('./results.ts').catch(() => {});
    const width = window?.width ?? metadata.concurrency ?? 1;
    // A piece would repeat the calls that have succeeded beside a bad part of a chunk, or before the budget was reached.
    const isCostly =
      (metadata.each ?? metadata.chunkBytes ?? metadata.spend) !== undefined || this.#task.isMetered === true;
    const sliding = isCostly && this.#hosts.canDefer ? this.#task.openWindow?.() : width > 1 ? window : null;
    await (sliding ? this.#slide({ ...sliding, width }) : this.#workInPieces(start, width));
    this.#service.checkCost();
  }

  async #slide(window: SlidingWindow): Promise<void> {
    const { start, end, signal, commitEvery } = this.#task;
    const { chunk } = this.#plan;
    const ending = new Ending(signal);
    const interruptions: Interruptions = { busy: null, thrown: null, mayHaveEffect: false };
    let isHeld = false;
    const calls = new SlidingCalls<readonly ResultRow[]>({
      ...{ window, start, gatherMs: GATHER_MS },
      // The window of `commitEvery` points bounds them.
      openMax: Number.POSITIVE_INFINITY,
      bytesOf: (rows) => rows.reduce((sum, row) => sum + lengthOf(row), 0),
      prepare: async (next) => {
        const size = Math.min(chunk - (((next % chunk) + chunk) % chunk), commitEvery);
        if (next === end || (next > start && !this.#pace.allows(Math.min(size, end - next)))) return null;
        await this.#service.prepare();
        isHeld = (await this.#nextPiece(next, size)).held !== null;
        return isHeld ? null : size;
      },
      begin: async (range) => {
        const rows = await this.#takeRows(range.end - range.start);
        return { ended: this.#callBeside({ ...range, rows }, ending.signal, interruptions) };
      },
      emit: (results, work) => this.#emit(results.flat(), (batch) => window.emit(batch, work)),
    });
    const next = await calls.run().finally(() => ending.close());
    const { busy, thrown, mayHaveEffect } = interruptions;
    if (busy !== null)
      throw this.#refusal(busy.origin, busy.reason, busy.waitMs, mayHaveEffect ? 'unknown' : 'refused');
    if (thrown !== null) throw thrown.value;
    if (isHeld) await this.#workInPieces(next, 1);
  }

  /** Calls one chunk while others are in progress. */
  async #callBeside(
    chunk: Chunk,
    signal: AbortSignal,
    interruptions: Interruptions,
  ): Promise<readonly Ended<readonly ResultRow[]>[]> {
    const parts: Ended<readonly ResultRow[]>[] = [];
    const goesOn = (called: Called) => {
      const outcome = this.#outcomeOf(called, interruptions);
      parts.push({ range: called.range, outcome });
      const isLast = outcome.kind === 'interrupted' || (outcome.kind === 'done' && outcome.isLast);
      return !isLast && !this.#task.signal.aborted;
    };
    await this.#service.call(chunk, { signal, mayHalve: (points) => this.#pace.allows(points), goesOn });
    const rest = { start: parts.at(-1)?.range.end ?? chunk.start, end: chunk.end };
    if (rest.start === rest.end) return parts;
    if (this.#task.signal.aborted) interruptions.thrown ??= { value: this.#task.signal.reason };
    // With at-most-once, points that go back with the end of the task would be uncertain.
    const mayStay = this.#task.delivery !== 'at-most-once';
    return [...parts, { range: rest, outcome: { kind: 'interrupted', hadNoEffect: true, mayStay } }];
  }

  #outcomeOf(called: Called, interruptions: Interruptions): Outcome<readonly ResultRow[]> {
    const waitFor = (origin: string, reason: string, waitMs: number | null) => {
      const { busy } = interruptions;
      if (busy === null || (waitMs ?? 0) > (busy.waitMs ?? 0)) interruptions.busy = { origin, reason, waitMs };
    };
    if (called.kind === 'done') {
      const { call, answer, results } = called;
      const { origin, host } = call.url;
      this.#hosts.reached(origin);
      const waitMs = waitMsOf(answer.status, answer.headers, 'done');
      if (waitMs !== null) waitFor(origin, `${host} answered ${answer.status} and asks to wait`, waitMs);
      const result = this.#task.metadata.result === undefined ? null : results;
      return { kind: 'done', result, isLast: waitMs !== null };
    }
    const { range, call, thrown } = called;
    const isBusy = thrown instanceof ServiceBusy;
    const hadNoEffect =
      call === null || (isBusy ? !thrown.mayHaveEffect : thrown instanceof CallFailed && thrown.effect === 'none');
    const mayStay = hadNoEffect || this.#task.delivery !== 'at-most-once';
    if (!mayStay) this.#logUncertain(range, thrown);
    const isFailure = thrown instanceof CallFailed || thrown instanceof BadRequest;
    if (isFailure || !(isBusy || this.#task.signal.aborted || waitReason(thrown) !== null)) {
      return { kind: 'failed', how: this.#howFailed(thrown, hadNoEffect), error: errorText(thrown) };
    }
    if (isBusy) waitFor(call?.url.origin ?? '', thrown.message, thrown.waitMs);
    else interruptions.thrown ??= { value: thrown };
    interruptions.mayHaveEffect ||= mayStay && !hadNoEffect;
    // With at-most-once, only a refusal tells the leader that the points at the end of a task had no effect.
    return {
      kind: 'interrupted',
      hadNoEffect,
      mayStay: mayStay && (call !== null || this.#task.delivery !== 'at-most-once'),
    };
  }

  /** As `#atLeastOnce` and `#atMostOnce` decide for a task that ends with the failure. */
  #howFailed(thrown: unknown, hadNoEffect: boolean): 'retry' | 'fail' | 'reject' {
    const isAcceptedChunk = thrown instanceof CallFailed && thrown.effect === 'accepted' && this.#plan.chunk > 1;
    if (this.#task.delivery === 'at-most-once' ? hadNoEffect : isAcceptedChunk) return 'reject';
    return isFinalFailure(thrown) || thrown instanceof NonRetryableError ? 'fail' : 'retry';
  }

  async #workInPieces(start: Point, concurrency: number): Promise<void> {
    const { chunk } = this.#plan;
    const isCareful = this.#task.attempts > 0 || this.#hosts.isDeferred || this.#task.delivery === 'at-most-once';
    // A piece has at most `commitEvery` points, and must not end within a chunk.
    const wholeChunks = Math.max(1, Math.floor(this.#task.commitEvery / chunk));
    const callsMax = isCareful ? 1 : Math.min(concurrency, wholeChunks);
    for (let next = start, isFirst = true; ; isFirst = false) {
      // Chunks end at multiples of their size, so that the next attempt cuts them in the same places.
      const size = callsMax * chunk - (((next % chunk) + chunk) % chunk);
      // Other requests were sent again instead. These points come back with the next second's worth.
      if (!isFirst && !this.#pace.allows(Math.min(size, this.#task.end - next))) return;
      if (next < this.#task.end) await this.#getTokens();
      const { points, held } = await this.#nextPiece(next, size);
      const { done, value: piece } = await this.#task.chunks(points).next();
      if (done === true) return;
      if (held !== null) throw this.#refusal(held, `${new URL(held).host} is held after a refusal`, null, 'held');
      await this.#callAll(piece).catch((thrown) => {
        throw this.#task.delivery === 'at-most-once'
          ? this.#atMostOnce(piece, thrown)
          : this.#atLeastOnce(piece, thrown);
      });
      next = piece.end;
    }
  }

  /** The leader halves points that fail, and the parts of a chunk have other keys. That must not happen to one that was accepted. */
  #atLeastOnce(piece: Range, thrown: unknown): unknown {
    if (!(thrown instanceof CallFailed || thrown instanceof BadRequest)) return thrown;
    const { chunk } = this.#plan;
    const calls = countRequests(piece, chunk);
    const why = calls === 1 ? thrown.message : `at least one of ${calls} concurrent calls failed: ${thrown.message}`;
    // The next attempt makes these calls one by one.
    if (calls > 1 && chunk > 1) return new CallFailed(why, false, 'unknown');
    const isAccepted = thrown instanceof CallFailed && thrown.effect === 'accepted';
    if (isAccepted && chunk > 1 && this.#hosts.canDefer) return this.#refusal('', why, null, 'failed');
    return isFinalFailure(thrown) ? this.#task.nonRetryable(why) : new CallFailed(why, false, 'unknown');
  }

  /** Any error would leave the points uncertain and be lost. So the output gets it, unless it is certain that they failed. */
  #atMostOnce(piece: Range, thrown: unknown): unknown {
    const refusal = this.#hosts.lastRefusal;
    if (refusal !== null && refusal.outcome !== 'unknown') return thrown;
    if (this.#hosts.canDefer && this.#hadNoEffect) return this.#refusal('', errorText(thrown), null, 'failed');
    this.#logUncertain(piece, thrown);
    return isFinalFailure(thrown) ? this.#task.nonRetryable(errorText(thrown)) : thrown;
  }

  #logUncertain({ start, end }: Range, thrown: unknown): void {
    const points = end - start === 1 ? `point ${start} is` : `points ${rangeText(start, end)} are`;
    this.#task.log(`${points} uncertain: ${errorText(thrown)}`);
  }

  /** Before points are taken: without a token none is begun, so none can fail or become uncertain. */
  async #getTokens(): Promise<void> {
    try {
      await this.#service.prepare();
    } catch (thrown) {
      this.#task.acknowledge();
      throw thrown;
    }
  }

  /** Up to `size` points whose hosts may be called; or, if the first one is held, all that follow with its origin. */
  async #nextPiece(start: Point, size: number): Promise<{ readonly points: number; readonly held: string | null }> {
    const { end, commitEvery } = this.#task;
    if (!this.#hosts.hasHeld || start === end) {
      await this.#rows?.prepare(size);
      return { points: size, held: null };
    }
    const heldAt = async (range: Range) => {
      const missing = range.end - start - this.#rowsAhead.length;
      if (this.#rows !== null && missing > 0)
        this.#rowsAhead = [...this.#rowsAhead, ...(await this.#rows.take(missing))];
      const origin = this.#originOf(range, this.#rowsAhead.slice(range.start - start, range.end - start));
      return origin !== null && this.#hosts.isHeld(origin) ? origin : null;
    };
    const { chunk } = this.#plan;
    const held = await heldAt({ start, end: Math.min(end, (Math.floor(start / chunk) + 1) * chunk) });
    const last = Math.min(end, start + (held === null ? size : Math.min(commitEvery, DEFERRED_CALLS_MAX * chunk)));
    for (const range of cut({ start, end: last }, chunk)) {
      if ((await heldAt(range)) !== held) return { points: range.start - start, held };
    }
    return { points: last - start, held };
  }

  /** Null if the request cannot be made, which its call then reports. */
  #originOf(range: Range, rows: readonly InputRow[]): string | null {
    try {
      return this.#plan.call(range, rows, () => '***').url.origin;
    } catch {
      return null;
    }
  }

  async #takeRows(count: number): Promise<readonly InputRow[]> {
    const ahead = this.#rowsAhead.slice(0, count);
    this.#rowsAhead = this.#rowsAhead.slice(count);
    return [...ahead, ...((await this.#rows?.take(count - ahead.length)) ?? [])];
  }

  #unauthorized(): 'expired' | 'unsure' | 'wrong' {
    if (this.#plan.secrets.length === 0) return 'wrong';
    if (this.#hosts.hasSucceeded) return 'expired';
    // The first success of another task may not have been committed when this one was granted.
    if (this.#task.delivery !== 'at-most-once') return this.#task.attempts === 0 ? 'unsure' : 'wrong';
    // There is no second attempt, so the point is deferred once.
    return this.#hosts.canDefer && !this.#hosts.isDeferred ? 'expired' : 'wrong';
  }

  #refusal(origin: string, reason: string, waitMs: number | null, outcome: ServiceRefusal['outcome']): Error {
    return this.#hosts.refusal(origin, reason, { waitMs, outcome, sentPoints: this.#pace.sent });
  }

  /** Says what the job would send. */
  async describe(): Promise<void> {
    const { start, end, metadata } = this.#task;
    const { chunk } = this.#plan;
    const count = countRequests({ start, end }, chunk);
    const atLeast = metadata.chunkBytes === undefined ? '' : 'at least ';
    const size = metadata.chunk === undefined ? '' : `, for up to ${chunk} points each`;
    this.#task.log(`${atLeast}${count} requests${size}:`);
    const last = Math.min(end, (Math.floor(start / chunk) + REQUESTS_SHOWN) * chunk);
    const rows = (await this.#rows?.take(last - start)) ?? [];
    for (const line of describeCalls(this.#service, { start, end: last, rows })) this.#task.log(line);
    if (count > REQUESTS_SHOWN) this.#task.log('…');
  }

  close(): Promise<void> {
    this.#service.close();
    return this.#rows?.close() ?? Promise.resolve();
  }

  /** @throws when one of the calls fails, after all have ended */
  async #callAll(piece: Range): Promise<void> {
    this.#hadNoEffect = true;
    const all = { ...piece, rows: await this.#takeRows(piece.end - piece.start) };
    const busy: { readonly origin: string; readonly error: ServiceBusy }[] = [];
    const ending = new Ending(this.#task.signal);
    const goesOn = (called: Called) => {
      if (called.kind === 'done') {
        this.#hadNoEffect = false;
        this.#hosts.reached(called.call.url.origin);
        return true;
      }
      const { call, thrown } = called;
      if (call !== null && !(thrown instanceof CallFailed && thrown.effect === 'none')) this.#hadNoEffect = false;
      if (thrown instanceof ServiceBusy) busy.push({ origin: call?.url.origin ?? '', error: thrown });
      // The others would only add to what the service cannot take.
      if (thrown instanceof ServiceBusy && this.#hosts.isOnly) ending.begin(BESIDE_BUSY_MS);
      return false;
    };
    // A piece fails as a whole, so it is the leader that halves it.
    const options = { signal: ending.signal, mayHalve: () => false, goesOn };
    const chunks = cut(piece, this.#plan.chunk).map((range) => ({ ...range, rows: rowsIn(all, range) }));
    const calls = (await Promise.all(chunks.map((chunk) => this.#service.call(chunk, options)))).flat();
    ending.close();
    const failures = calls.flatMap((one) => (one.kind === 'thrown' ? [one.thrown] : []));
    const [longest] = busy.sort((one, other) => (other.error.waitMs ?? 0) - (one.error.waitMs ?? 0));
    if (longest !== undefined) {
      const { message, waitMs, mayHaveEffect } = longest.error;
      throw this.#refusal(longest.origin, message, waitMs, mayHaveEffect || calls.length > 1 ? 'unknown' : 'refused');
    }
    // The one that another attempt may change comes first: with it, the piece is not lost.
    if (failures.length > 0) throw failures.find((thrown) => !isFinalFailure(thrown)) ?? failures[0];
    const done = calls.filter((one) => one.kind === 'done');
    await this.#emit(
      done.flatMap(({ results }) => results),
      (batch) => this.#task.emit(batch),
    );
    for (const one of done) this.#heedWait(one);
  }

  /** A call that is done may have used up the quota. */
  #heedWait({ call: { url }, answer: { status, headers } }: { readonly call: Call; readonly answer: Answer }): void {
    if (!this.#hosts.canDefer) return;
    const waitMs = waitMsOf(status, headers, 'done');
    if (waitMs === null) return;
    this.#task.acknowledge();
    throw this.#refusal(url.origin, `${url.host} answered ${status} and asks to wait`, waitMs, 'refused');
  }

  async #emit(
    rows: readonly ResultRow[],
    emit: (batch: ReturnType<typeof resultBatch>) => Promise<void>,
  ): Promise<void> {
    const { metadata } = this.#task;
    if (metadata.result === undefined) return;
    const { resultBatch } = await import('./results.ts');
    let [first, characters] = [0, 0];
    for (const [at, row] of rows.entries()) {
      characters += lengthOf(row);
      if (characters < BATCH_CHARACTERS && at + 1 < rows.length) continue;
      await emit(resultBatch(rows.slice(first, at + 1), metadata));
      [first, characters] = [at + 1, 0];
    }
  }
}

function lengthOf({ fields }: ResultRow): number {
  return fields.reduce((sum, field) => sum + (field?.length ?? 0), 0);
}
