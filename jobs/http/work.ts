/**
 * Works a task: takes points, makes their calls, and collects the answers.
 *
 * A task with a width above 1 keeps so many calls in progress (`SlidingCalls`). Otherwise, points are taken in pieces of as many as are called at a time, and a piece is acknowledged as a whole. So when a call of it
 * fails, the others are made again, with the same keys. To find the one that fails, a range that has failed before is worked
 * call by call; then nothing else is repeated.
 *
 * The task ends at the first point whose host refuses it or is held. The leader defers that point, and grants the others again.
 */

import { setMaxListeners } from 'node:events';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText, PolarisError, waitReason } from '../../src/base/errors.ts';
import { LAST_CALL_MS } from '../../src/base/limits.ts';
import { NonRetryableError } from '../../src/base/non-retryable.ts';
import { rangeText } from '../../src/base/range-text.ts';
import type { ServiceRefusal } from '../../src/base/services.ts';
import type { Point, Range } from '../../src/base/types.ts';
import { type Outcome, SlidingCalls, type SlidingWindow } from '../../src/jobhost/function/sliding-calls.ts';
import type { TaskContext } from '../../src/jobtype/client.ts';
import { localRules } from '../../src/outbound/addresses.ts';
import type { Answer } from '../../src/outbound/exchange.ts';
import type { Environment } from '../../src/outbound/proxy.ts';
import { ownSecrets } from '../../src/secrets/job-secrets.ts';
import { RulesError } from '../../src/secrets/rules.ts';
import { answerText } from './answer-text.ts';
import { Caller, CallFailed, isFinalFailure, ServiceBusy } from './caller.ts';
import { type Call, CallPlan, type InputRow } from './calls.ts';
import { Credentials } from './credentials.ts';
import { countRequests, describeCall, REQUESTS_SHOWN } from './describe.ts';
import { Hosts } from './hosts.ts';
import type { HttpMetadata } from './metadata.ts';
import { Pace } from './pace.ts';
import type { PathMisses, resultBatch } from './results.ts';
import { BadRequest } from './template.ts';
import { waitMsOf } from './verdict.ts';

/** Calls that are under way when another one meets a busy service get this time to end. */
const BESIDE_BUSY_MS = 700;
/** Results wait this long for others, since a batch costs as much as many rows. */
const GATHER_MS = 20;
/** Calls that one task defers without sending them. A deferred range is later worked call by call, in one slot. */
const DEFERRED_CALLS_MAX = 100;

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

/** What this thread has warned about in its present job, so that not each task repeats it. */
let warned = { job: '', topics: new Set<string>() };

function warnOnce(task: TaskContext<HttpMetadata>, warning: string, topic = warning): void {
  if (warned.job !== task.job) warned = { job: task.job, topics: new Set() };
  if (!warned.topics.has(topic)) task.log(`warning: ${warning}`);
  warned.topics.add(topic);
}

interface Rows {
  prepare(count: number): Promise<void>;
  take(count: number): Promise<readonly InputRow[]>;
  close(): Promise<void>;
}

type ResultRow = Parameters<typeof resultBatch>[0][number];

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
  readonly #task: TaskContext<HttpMetadata> & { readonly window?: SlidingWindow | null };
  readonly #plan: CallPlan;
  readonly #caller: Caller;
  readonly #credentials: Credentials;
  readonly #pace: Pace;
  readonly #hosts: Hosts;
  /** Null without an input. */
  readonly #rows: Rows | null;
  /** Rows of the next points, which were read to see their hosts. */
  #rowsAhead: readonly InputRow[] = [];
  readonly #misses: PathMisses = new Map();
  /** Of the calls of the present piece, as far as they have ended. */
  #hadNoEffect = true;

  static async open(task: TaskContext<HttpMetadata>, environment: Environment): Promise<TaskRun> {
    const needsRows = /\{rows?[.}]/.test(JSON.stringify(task.metadata));
    const rows = needsRows ? new (await import('./rows.ts')).RowReader(task.input()) : null;
    return new TaskRun(task, environment, rows);
  }

  private constructor(task: TaskContext<HttpMetadata>, environment: Environment, rows: Rows | null) {
    const { job, metadata, delivery } = task;
    this.#task = task;
    this.#rows = rows;
    const rules = ownSecrets().rules(environment);
    this.#credentials = new Credentials(rules, environment);
    this.#plan = new CallPlan(metadata, { job, headers: headersOf(task) });
    for (const warning of this.#plan.warnings) warnOnce(task, warning);
    this.#pace = new Pace({
      pointsPerSecond: task.pointsPerSecond,
      points: task.end - task.start,
      now: () => performance.now(),
      sleep: (delayMs, signal) => sleep(delayMs, undefined, { signal }),
    });
    this.#hosts = new Hosts(task);
    this.#caller = new Caller({
      // A copy, since each request reads the proxy variables, and `process.env` is slow.
      ...{ environment: { ...environment }, metadata, delivery },
      addresses: localRules(rules.allowed, environment),
      credentials: this.#credentials,
      mask: (text) => this.#credentials.mask(text),
      log: (line) => task.log(line),
      pace: this.#pace,
      stop: task.signal,
      canDefer: this.#hosts.canDefer,
      unauthorized: () => this.#unauthorized(),
    });
  }

  async work(): Promise<void> {
    const { window = null, start, metadata } = this.#task;
    // Arrow is loaded while the first calls wait. If that fails, the first result reports it.
    if (metadata.result !== undefined) import('./results.ts').catch(() => {});
    if (window === null) return this.#workInPieces(start, metadata.concurrency ?? 1);
    return window.width === 1 ? this.#workInPieces(start, 1) : this.#slide(window);
  }

  async #slide(window: SlidingWindow): Promise<void> {
    const { start, end, signal } = this.#task;
    const { chunk } = this.#plan;
    const ending = new Ending(signal);
    const interruptions: Interruptions = { busy: null, thrown: null, mayHaveEffect: false };
    let isHeld = false;
    const calls = new SlidingCalls<ResultRow>({
      ...{ window, start, gatherMs: GATHER_MS },
      // The window of `commitEvery` points bounds them.
      openMax: Number.POSITIVE_INFINITY,
      bytesOf: ({ text }) => text.length,
      prepare: async (next) => {
        const size = chunk - (((next % chunk) + chunk) % chunk);
        if (next === end || (next > start && !this.#pace.allows(Math.min(size, end - next)))) return null;
        await this.#credentials.prepare(this.#plan.secrets, signal);
        isHeld = (await this.#nextPiece(next, size)).held !== null;
        return isHeld ? null : size;
      },
      begin: async (range) => {
        const rows = await this.#takeRows(range.end - range.start);
        const called = this.#outcomeOf(range, rows, ending.signal, interruptions);
        return { ended: called.then((outcome) => [{ range, outcome }]) };
      },
      emit: (rows, work) => this.#emit(rows, (batch) => window.emit(batch, work)),
    });
    const next = await calls.run().finally(() => ending.close());
    const { busy, thrown, mayHaveEffect } = interruptions;
    if (busy !== null)
      throw this.#refusal(busy.origin, busy.reason, busy.waitMs, mayHaveEffect ? 'unknown' : 'refused');
    if (thrown !== null) throw thrown.value;
    if (isHeld) await this.#workInPieces(next, 1);
  }

  /** Makes one call of a task with a width. */
  async #outcomeOf(
    range: Range,
    rows: readonly InputRow[],
    signal: AbortSignal,
    interruptions: Interruptions,
  ): Promise<Outcome<ResultRow>> {
    const waitFor = (origin: string, reason: string, waitMs: number | null) => {
      const { busy } = interruptions;
      if (busy === null || (waitMs ?? 0) > (busy.waitMs ?? 0)) interruptions.busy = { origin, reason, waitMs };
    };
    let call: Call | null = null;
    try {
      call = this.#credentials.call((secret) => this.#plan.call(range, rows, secret));
      const answer = await this.#caller.call(call, signal);
      const { origin, host } = call.url;
      this.#hosts.reached(origin);
      const waitMs = waitMsOf(answer.status, answer.headers, 'done');
      if (waitMs !== null) waitFor(origin, `${host} answered ${answer.status} and asks to wait`, waitMs);
      return { kind: 'done', result: this.#resultOf(call, answer, rows), isLast: waitMs !== null };
    } catch (thrown) {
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
      return { kind: 'interrupted', hadNoEffect, mayStay };
    }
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
      await this.#credentials.prepare(this.#plan.secrets, this.#task.signal);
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
    this.#task.log(`${count} requests${metadata.chunk === undefined ? '' : `, for up to ${chunk} points each`}:`);
    for (const range of cut({ start, end: Math.min(end, start + REQUESTS_SHOWN * chunk) }, chunk).slice(
      0,
      REQUESTS_SHOWN,
    )) {
      const rows = (await this.#rows?.take(range.end - range.start)) ?? [];
      const call = this.#credentials.call((secret) => this.#plan.call(range, rows, secret));
      for (const line of describeCall(call)) this.#task.log(line);
    }
    if (count > REQUESTS_SHOWN) this.#task.log('…');
  }

  close(): Promise<void> {
    for (const [column, why] of this.#misses) {
      if (why !== null)
        warnOnce(this.#task, `no answer of this task has the path of "result.${column}": ${why}`, column);
    }
    return this.#rows?.close() ?? Promise.resolve();
  }

  /** @throws when one of the calls fails, after all have ended */
  async #callAll(piece: Range): Promise<void> {
    this.#hadNoEffect = true;
    const rows = await this.#takeRows(piece.end - piece.start);
    const busy: { readonly origin: string; readonly error: ServiceBusy }[] = [];
    const ranges = cut(piece, this.#plan.chunk);
    const ending = new Ending(this.#task.signal);
    const calls = ranges.map(async (range): Promise<{ call: Call; answer: Answer }> => {
      const ownRows = rows.slice(range.start - piece.start, range.end - piece.start);
      const call = this.#credentials.call((secret) => this.#plan.call(range, ownRows, secret));
      try {
        const answer = await this.#caller.call(call, ending.signal);
        this.#hadNoEffect = false;
        this.#hosts.reached(call.url.origin);
        return { call, answer };
      } catch (thrown) {
        if (!(thrown instanceof CallFailed) || thrown.effect !== 'none') this.#hadNoEffect = false;
        if (thrown instanceof ServiceBusy) busy.push({ origin: call.url.origin, error: thrown });
        // The others would only add to what the service cannot take.
        if (thrown instanceof ServiceBusy && this.#hosts.isOnly) ending.begin(BESIDE_BUSY_MS);
        throw thrown;
      }
    });
    const settled = await Promise.allSettled(calls);
    ending.close();
    const failures = settled.flatMap((one) => (one.status === 'rejected' ? [one.reason] : []));
    const [longest] = busy.sort((one, other) => (other.error.waitMs ?? 0) - (one.error.waitMs ?? 0));
    if (longest !== undefined) {
      const { message, waitMs, mayHaveEffect } = longest.error;
      throw this.#refusal(longest.origin, message, waitMs, mayHaveEffect || ranges.length > 1 ? 'unknown' : 'refused');
    }
    // The one that another attempt may change comes first: with it, the piece is not lost.
    if (failures.length > 0) throw failures.find((thrown) => !isFinalFailure(thrown)) ?? failures[0];
    const done = settled.flatMap((one) => (one.status === 'fulfilled' ? [one.value] : []));
    const results = done.flatMap(({ call, answer }) => {
      return this.#resultOf(call, answer, rows.slice(call.start - piece.start, call.end - piece.start)) ?? [];
    });
    await this.#emit(results, (batch) => this.#task.emit(batch));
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

  /** Null if the job collects nothing. */
  #resultOf({ start, end, url }: Call, answer: Answer, rows: readonly InputRow[]): ResultRow | null {
    const { result: columns } = this.#task.metadata;
    if (columns === undefined) return null;
    const text = columns === 'status' ? '' : this.#textOf(answer, url.host);
    return { start, end, status: answer.status, text, values: this.#plan.valuesOf({ start, end }, rows) };
  }

  async #emit(
    rows: readonly ResultRow[],
    emit: (batch: ReturnType<typeof resultBatch>) => Promise<void>,
  ): Promise<void> {
    const { result: columns, chunk } = this.#task.metadata;
    if (columns === undefined) return;
    const { resultBatch } = await import('./results.ts');
    const mask = (text: string) => this.#credentials.mask(text);
    await emit(resultBatch(rows, { columns, isChunked: chunk !== undefined, misses: this.#misses, mask }));
  }

  #textOf(answer: Answer, host: string): string {
    try {
      const text = answerText(answer);
      if (text.includes('\uFFFD')) warnOnce(this.#task, UNDECODED);
      return text;
    } catch (thrown) {
      const why = `${host} answered ${answer.status}, but its body cannot be read (${errorText(thrown)})`;
      throw new CallFailed(why, true, 'accepted');
    }
  }
}

const UNDECODED = 'an answer has U+FFFD in "result", which stands for bytes that are not text in its character set';

/** Ends the calls of a piece some time after the task has to stop, or after one of them met a busy service. */
class Ending {
  readonly #controller = new AbortController();
  readonly #stop: AbortSignal;
  readonly #begin = () => this.begin(LAST_CALL_MS);
  #timer: NodeJS.Timeout | null = null;

  constructor(stop: AbortSignal) {
    this.#stop = stop;
    // Each call in progress listens.
    setMaxListeners(0, this.#controller.signal);
    stop.addEventListener('abort', this.#begin);
    if (stop.aborted) this.#begin();
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  begin(delayMs: number): void {
    this.#timer ??= setTimeout(() => this.#controller.abort(), delayMs);
  }

  close(): void {
    this.#stop.removeEventListener('abort', this.#begin);
    if (this.#timer !== null) clearTimeout(this.#timer);
  }
}

/** Pieces of `size` points that end at its multiples. */
export function cut({ start, end }: Range, size: number): readonly Range[] {
  const pieces: Range[] = [];
  for (let from = start; from < end; ) {
    const to = Math.min(end, (Math.floor(from / size) + 1) * size);
    pieces.push({ start: from, end: to });
    from = to;
  }
  return pieces;
}

function headersOf(task: TaskContext<HttpMetadata>): Readonly<Record<string, string>> {
  return { ...task.headers(), ...(task.traceparent === null ? {} : { traceparent: task.traceparent }) };
}
