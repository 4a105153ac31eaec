/**
 * WorkCall: the `TaskContext` of one call of `work`. To the code, the call looks like a task of its own, with its own
 * range, signal and metadata. call-bounds.ts decides where it ends.
 *
 * Invariant: a call that has ended gets no further point, and emits nothing.
 */

import type { RecordBatch, Table } from 'apache-arrow';
import { PolarisError } from '../../../../base/errors.ts';
import { NonRetryableError } from '../../../../base/failures/non-retryable.ts';
import { pauseText } from '../../../../base/failures/task-pause.ts';
import type { RequestTimeout } from '../../../../base/outbound/request-timeout.ts';
import { type KeptKeys, keyOfCall } from '../../../../base/services/kept-keys.ts';
import { retryAfterText } from '../../../../base/services/retry-after.ts';
import type { TaskServices } from '../../../../base/services/services.ts';
import { parseJobRate, perSecond, type Units } from '../../../../base/services/spending.ts';
import type { Epoch, JobId, Json, NodeId, Point, Range } from '../../../../base/types.ts';
import type { Lookup } from '../../../../data/lookups/lookup.ts';
import type { Rows } from '../../../../data/rows/plain-rows.ts';
import type { FunctionCallee } from '../../../../jobtype/calls/function-callee.ts';
import type { BundledTask, ThreadWindow } from '../../../../jobtype/calls/task-window.ts';
import type { CheckpointPolicy } from '../../../../jobtype/checkpoint-plan.ts';
import type { BatchPiece, PointCall, PointRow } from '../../../../jobtype/client.ts';
import { concurrencyOf } from '../../../../jobtype/each-declaration.ts';
import { ONE_REQUEST, type Taken } from '../../../../jobtype/meter.ts';
import type { BatchTask, CheckpointStore } from '../../../../jobtype/pipeline.ts';
import { EACH_MISTAKES } from '../../../../jobtype/work-mistakes.ts';
import { isFunction } from '../../../../state/model/job-code.ts';
import type { Delivery } from '../../../../state/model/job-types.ts';
import type { CallTimers } from '../../protocol/work-timer.ts';
import type { CallBounds } from './call-bounds.ts';
import { STOPPED_WATCH, type Stopwatch } from './call-stopwatch.ts';
import type { CombinedEmits } from './combined-emits.ts';
import { eachPiece, RowIterator } from './input-rows.ts';
import { PendingEmits } from './pending-emits.ts';
import { PieceLoop } from './piece-loop.ts';
import { type Performer, TaskEach } from './task-each.ts';
import type { TaskState } from './task-state.ts';
import { asColumns } from './task-values.ts';
import { openWindow } from './thread-window.ts';

type Metadata = Readonly<Record<string, Json>>;

/** What a call shares with its task, and hides from the code. */
export class CallState {
  readonly task: TaskState;
  /** Null if the call gets the whole task, and each of its pieces is acknowledged by asking for the next. */
  readonly bounds: CallBounds | null;
  readonly performer: Performer;
  readonly stopwatch: Stopwatch;
  readonly emits: PendingEmits;
  readonly loop: PieceLoop;
  /** The first point that the call gets. */
  readonly first: Point;
  each: TaskEach | null = null;
  /** The code has emitted rows after a stop had ended its loop. */
  hasEmittedAfterStop = false;
  /** Where the call has ended; null until then. */
  endedAt: Point | null = null;
  #abort: AbortController | null = null;
  readonly #passStop = (): void => this.#abort?.abort(this.task.signal.reason);

  constructor(task: TaskState, bounds: CallBounds | null, performer: Performer, combined: CombinedEmits | null) {
    this.task = task;
    this.bounds = bounds;
    this.performer = performer;
    this.stopwatch = bounds?.stopwatch ?? STOPPED_WATCH;
    this.first = task.cursor.begun;
    this.emits = new PendingEmits(task, this.stopwatch, combined);
    this.loop = new PieceLoop(task, bounds, this.emits, () => this.refuse('a loop'));
  }

  /** A signal for this call alone, so that the listeners of earlier calls do not pile up. */
  get signal(): AbortSignal {
    const { signal } = this.task;
    if (this.bounds === null) return signal;
    if (this.#abort === null) {
      this.#abort = new AbortController();
      if (signal.aborted) this.#passStop();
      else if (this.endedAt === null) signal.addEventListener('abort', this.#passStop);
    }
    return this.#abort.signal;
  }

  /** Refuses a method that would move the cursor or emit, if `each` has begun. */
  refuse(method: string): void {
    if (this.each === null) return;
    const error = pauseError(method === 'emit' ? EACH_MISTAKES.emit : EACH_MISTAKES.besides(method));
    this.each.misuse ??= error;
    throw error;
  }

  /** Ends a call that has returned. */
  end(): void {
    this.endedAt = this.task.cursor.begun;
    this.loop.isClosed = true;
    if (this.#abort !== null) this.task.signal.removeEventListener('abort', this.#passStop);
  }
}

/** The last job whose code was told why its pieces are smaller than it asked. */
let explainedJob: JobId | null = null;

export class WorkCall implements BatchTask, BundledTask<Metadata> {
  readonly job: JobId;
  readonly start: Point;
  readonly attempts: number;
  readonly delivery: Delivery;
  readonly commitEvery: number;
  readonly pointsPerSecond: number | null;
  readonly dryRun: boolean;
  readonly worker: NodeId;
  readonly metadata: Metadata;
  readonly traceparent: string | null;
  readonly keptKeys: readonly KeptKeys[] | undefined;
  readonly scattered: readonly Point[] | undefined;
  readonly hasConsecutiveChunks: boolean;
  readonly #call: CallState;
  readonly #task: TaskState;
  /** Points are paired with rows of the input. */
  #isPaired = false;

  constructor(call: CallState) {
    const { order, worker, scattered } = call.task.options;
    this.#call = call;
    this.#task = call.task;
    this.job = order.job;
    this.start = call.bounds === null ? order.start : call.first;
    this.attempts = order.attempts;
    this.delivery = order.options.delivery;
    this.worker = worker;
    this.metadata = JSON.parse(order.metadata);
    this.traceparent = order.traceparent ?? null;
    this.keptKeys = order.keptKeys;
    this.commitEvery = order.options.commitEvery;
    this.pointsPerSecond = order.options.pointsPerSecond ?? null;
    this.dryRun = order.options.dryRun ?? false;
    this.scattered = scattered;
    this.hasConsecutiveChunks = order.hasConsecutiveChunks === true;
  }

  get end(): Point {
    const { bounds, loop, each, first, endedAt, performer } = this.#call;
    const { order } = this.#task.options;
    if (bounds === null) return order.end;
    if (bounds.fixedEnd !== null) return bounds.fixedEnd;
    if (each !== null || concurrencyOf(performer.type ?? {}) !== undefined) return order.end;
    const { begun } = this.#task.cursor;
    if (endedAt !== null || loop.state !== 'open') return endedAt ?? begun;
    return bounds.skips && begun > first ? order.end : bounds.fixEnd();
  }

  get epoch(): Epoch {
    if (this.#call.endedAt === null) this.#call.bounds?.readEpoch(this.#call.loop.state === 'open');
    return this.#task.options.order.epoch;
  }

  get signal(): AbortSignal {
    this.#task.isWatching = true;
    return this.#call.signal;
  }

  get stopped(): boolean {
    if (!this.#task.mustStop()) return false;
    this.#task.isWatching = true;
    return true;
  }

  headers(point?: Point): Record<string, string> {
    const headers = { 'polaris-job': this.job, 'polaris-epoch': String(this.#task.options.order.epoch) };
    if (point === undefined) return headers;
    const key = keyOfCall(this, { start: point, end: point + 1 });
    return { ...headers, 'idempotency-key': `${key.job}/${key.start}` };
  }

  take(estimate: Units = ONE_REQUEST): Promise<Taken> {
    return this.#call.each?.take(estimate) ?? this.#task.take(estimate, true);
  }

  retryAfter(seconds: number, reason = ''): PolarisError {
    if (typeof seconds !== 'number' || !(seconds >= 0)) {
      return new PolarisError('BAD_OPTION', `retryAfter(${seconds}): the time must be a number of seconds`);
    }
    this.#task.refused(seconds);
    return new PolarisError('SERVICE_UNAVAILABLE', retryAfterText(1_000 * seconds, String(reason)));
  }

  pauseJob(reason: string): PolarisError {
    return pauseError(reason);
  }

  nonRetryable(reason: string): Error {
    return new NonRetryableError(String(reason));
  }

  log(line: string): void {
    this.#task.options.log(String(line));
  }

  secret(name: string): string {
    const { secret } = this.#task.options;
    if (secret === undefined) throw new PolarisError('BAD_OPTION', 'this worker has no secrets');
    return secret(name);
  }

  points(): AsyncIterableIterator<Point> {
    // V8 holds a point as a double, with which `%` in job code is several times slower. `trunc` makes it an integer.
    return this.#call.loop.iterate(1, (range) => Math.trunc(range.start));
  }

  chunks(size: number): AsyncIterableIterator<Range> {
    if (!Number.isSafeInteger(size) || size < 1) {
      throw new PolarisError('BAD_OPTION', `chunks(${size}): the size must be a positive integer`);
    }
    const given = Math.min(size, this.#pieceMax);
    if (given < size) this.#explainPieces(size);
    this.#task.mistakes.loop = 'chunks';
    this.#call.bounds?.takesChunks(given);
    return this.#call.loop.iterate(given, (range) => range);
  }

  rows(): AsyncIterableIterator<PointRow> {
    this.#isPaired = true;
    this.#task.mistakes.loop = 'rows';
    return new RowIterator(this.#call.loop, this.#task.input());
  }

  batches(): AsyncIterableIterator<BatchPiece> {
    const { loop, bounds } = this.#call;
    this.#isPaired = true;
    this.#task.mistakes.loop = 'batches';
    return eachPiece(loop, this.#task.input(), () => bounds?.batchRowsMax ?? this.#pieceMax);
  }

  /** @param watch wraps the window, to observe it */
  each(call: (call: PointCall<never>) => unknown, watch = (window: ThreadWindow) => window): Promise<void> {
    const { cursor, mistakes, options } = this.#task;
    const { performer, first, bounds, stopwatch } = this.#call;
    this.#call.refuse('a second each()');
    if (this.#call.endedAt !== null) throw pauseError(EACH_MISTAKES.late);
    if (typeof call !== 'function') throw pauseError(EACH_MISTAKES.noFunction);
    if (this.delivery === 'exactly-once') throw pauseError(EACH_MISTAKES.exactlyOnce);
    if (cursor.begun > first || cursor.nextPoint !== null)
      throw pauseError(EACH_MISTAKES.besides('a loop or skipTo()'));
    mistakes.loop = 'each';
    stopwatch.lap();
    this.#call.each = new TaskEach(call, {
      task: this.#task,
      context: this,
      performer,
      start: this.start,
      end: bounds?.fixedEnd ?? options.order.end,
      concurrency: concurrencyOf(performer.type ?? {}),
      openWindow: () => watch(this.openWindow()),
    });
    return this.#call.each.ended;
  }

  skipTo(point: Point): void {
    const { cursor, options } = this.#task;
    const refuse = (why: string): never => {
      throw new PolarisError('BAD_OPTION', `skipTo(${point}): ${why}`);
    };
    this.#call.refuse('skipTo()');
    if (options.isWhole) refuse('the range of a pipeline is worked as a unit');
    if (this.#isPaired) refuse('each point has a row of the input');
    if (!Number.isSafeInteger(point)) refuse('a point is a safe integer');
    if (point < cursor.begun) refuse(`the next point is ${cursor.begun}`);
    if (this.#call.endedAt !== null) return;
    cursor.nextPoint = point;
    this.#call.bounds?.skipped();
  }

  stretch(end: Point): Point {
    return this.#task.cursor.stretch(end);
  }

  acknowledge(): void {
    const { emits, each, endedAt } = this.#call;
    if (emits.isPending) throw new PolarisError('BAD_OPTION', 'await emit() before the point is acknowledged');
    if (!this.#task.isDenied && each === null && endedAt === null) this.#task.cursor.acknowledge();
  }

  async commit(): Promise<void> {
    if (this.#call.each?.isOver === false) this.#call.refuse('commit()');
    await this.#call.emits.settle();
    this.acknowledge();
    this.throwIfDenied();
    if (!(await this.untilCommitted())) throw this.#task.signal.reason;
  }

  /** Waits for the commit of all acknowledged points. Resolves with false if the task must stop first. */
  untilCommitted(): Promise<boolean> {
    const { cursor, options } = this.#task;
    return this.#call.stopwatch.excluding(cursor.until(() => options.progress.committed >= cursor.acknowledged));
  }

  /** Fenced sinks call this, since they would otherwise keep the results of a point whose `take` was rejected. */
  throwIfDenied(): void {
    this.#task.throwIfDenied();
  }

  input(): AsyncIterable<RecordBatch> {
    const batches = this.#task.requireData().rows(this.#call.first, this.end);
    // The job type that calls a function makes plain values of the batches.
    return isFunction(this.#task.options.order.code) ? batches : asColumns(batches);
  }

  /** Resolves with an array of plain values, or with an Arrow table. The type of the code's task says which. */
  table<T = never>(name: string): Promise<T> {
    const task = this.#task;
    const table = task.values.table(name, async () => task.requireData().table(name));
    return this.#call.stopwatch.excluding(table, true) as Promise<T>;
  }

  lookup<T = Record<string, unknown>>(table: string, column: string): Promise<Lookup<T>> {
    if (typeof table !== 'string' || typeof column !== 'string')
      return Promise.reject(
        new PolarisError(
          'BAD_OPTION',
          "lookup() takes a table's name and one column, as in lookup('prices', 'product')",
        ),
      );
    const task = this.#task;
    const lookup = task.values.lookup(table, column, async () => task.requireData().table(table));
    const given = lookup instanceof Promise ? this.#call.stopwatch.excluding(lookup, true) : Promise.resolve(lookup);
    return given as Promise<Lookup<T>>;
  }

  emit(rows: Rows | RecordBatch | Table): Promise<void> {
    const { each, loop, bounds, emits, endedAt } = this.#call;
    const { cursor, mistakes } = this.#task;
    if (each?.isOver === false) return this.#refuseEmit();
    const { acknowledged, begun } = cursor;
    const hasEnded = bounds === null && (loop.state === 'exhausted' || loop.state === 'stopped');
    if (endedAt !== null) return Promise.reject(mistakes.refuseLate(rows));
    if (each !== null || acknowledged === begun || hasEnded) return Promise.reject(mistakes.refuse(rows));
    this.#call.hasEmittedAfterStop ||= loop.state === 'stopped';
    const start = loop.state === 'open' || bounds === null ? Math.max(loop.pieceStart, acknowledged) : acknowledged;
    return emits.emit(rows, { start, end: begun, since: acknowledged }, true);
  }

  #refuseEmit(): Promise<void> {
    const refused = (async () => this.#call.refuse('emit'))();
    // The call fails with this error anyway. Unhandled, it would end the thread instead of pausing the job.
    refused.catch(() => {});
    return refused;
  }

  // ---- for bundled job types and pipelines ----

  openWindow(): ThreadWindow {
    const { emits, bounds } = this.#call;
    return openWindow(this.#task, emits, bounds?.fixedEnd ?? Number.POSITIVE_INFINITY);
  }

  get services(): TaskServices | null {
    return this.#task.options.services ?? null;
  }

  get rowsPerSecond(): number | null {
    const rate = parseJobRate(this.#task.options.order.options.rate ?? '');
    return rate?.unit === 'rows' ? perSecond(rate) : null;
  }

  spend(cost: Units): void {
    this.#task.spend(cost);
  }

  get isMetered(): boolean {
    return this.#task.options.order.metered === true;
  }

  get timeouts(): CallTimers {
    return this.#task.timeouts;
  }

  get requestTimeout(): RequestTimeout {
    return this.#task.requestTimeout;
  }

  async openPython(): Promise<FunctionCallee> {
    const { openPython } = this.#task.options;
    if (openPython === undefined) throw new PolarisError('BAD_OPTION', 'this worker runs no sent code');
    return openPython(this.metadata);
  }

  get codeHash(): string {
    return this.#task.options.codeHash;
  }

  get checkpoint(): CheckpointStore {
    return this.#task.requireData().checkpoint;
  }

  get checkpointPolicy(): CheckpointPolicy | null {
    const { checkpoints = null } = this.#task.options.order.options;
    return typeof checkpoints === 'number' ? { everyN: checkpoints } : checkpoints;
  }

  get #pieceMax(): number {
    return this.#task.options.isWhole ? Number.POSITIVE_INFINITY : this.commitEvery;
  }

  /**
   * Reports that chunks are smaller than requested. It logs that once per job and thread, since all tasks request the
   * same size.
   */
  #explainPieces(size: number): void {
    const { waits, order } = this.#task.options;
    waits?.cut(order, size, performance.now());
    if (explainedJob === this.job) return;
    explainedJob = this.job;
    this.log(
      `chunks(${size}) gives at most ${this.commitEvery} points, the commitEvery of the job: submit it with --option commitEvery=${size}`,
    );
  }
}

function pauseError(reason: string): PolarisError {
  return new PolarisError('SERVICE_UNAVAILABLE', pauseText(String(reason)));
}
