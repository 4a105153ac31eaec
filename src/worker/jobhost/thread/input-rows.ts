/**
 * Pairs the points of a task with the rows of its input: row p belongs to point p.
 *
 * A row is read before its point is begun, so a task that stops while it waits for rows has begun nothing in vain.
 * Otherwise the points decide: they wait for commits, and end early when the task was split or must stop.
 */

import type { RecordBatch } from 'apache-arrow';
import { PolarisError } from '../../../base/errors.ts';
import type { Point, Range } from '../../../base/types.ts';
import type { BatchPiece, PointRow } from '../../../jobtype/client.ts';
import type { LoopEnd } from './mistake-watch.ts';
import type { TaskValues } from './task-values.ts';

/** Acknowledges the current piece, and begins the next. Gives null after the last one. */
export type Advance = () => Range | null | Promise<Range | null>;

type RowResult = IteratorResult<PointRow>;

const DONE = { done: true, value: undefined } as const;

/**
 * Pairs single points and rows, for `TaskContext.rows`. It behaves like an async generator, whose calls wait for each
 * other. But a row within a batch and within the window costs only one promise.
 */
export class RowIterator implements AsyncIterableIterator<PointRow> {
  readonly #advance: Advance;
  readonly #batches: AsyncGenerator<RecordBatch>;
  readonly #values: TaskValues;
  readonly #onEnd: (how: LoopEnd) => Promise<void>;
  #rowAt: (index: number) => object = Object;
  #at = 0;
  #count = 0;
  #state: 'new' | 'begun' | 'ended' = 'new';
  /** The number of calls that have not resolved, and the last of them. */
  #pendingCount = 0;
  #last: Promise<unknown> = Promise.resolve();

  constructor(
    advance: Advance,
    batches: AsyncIterable<RecordBatch>,
    values: TaskValues,
    signal: AbortSignal,
    onEnd: (how: LoopEnd) => Promise<void>,
  ) {
    this.#advance = advance;
    this.#batches = untilStopped(batches, signal);
    this.#values = values;
    this.#onEnd = onEnd;
  }

  [Symbol.asyncIterator](): this {
    return this;
  }

  next(): Promise<RowResult> {
    if (this.#pendingCount > 0 || this.#at === this.#count) return this.#inTurn(() => this.#afterWait());
    try {
      const piece = this.#advance();
      if (piece === null || piece instanceof Promise) return this.#inTurn(() => this.#afterWait(piece));
      return Promise.resolve(this.#rowOf(piece));
    } catch (thrown) {
      return this.throw(thrown);
    }
  }

  return(value?: unknown): Promise<RowResult> {
    return this.#inTurn(() => this.#end('left').then(() => ({ done: true, value })));
  }

  throw(thrown?: unknown): Promise<RowResult> {
    return this.#inTurn(() => this.#end('left').then(() => Promise.reject(thrown)));
  }

  #rowOf({ start }: Range): RowResult {
    // V8 holds a point as a double, with which `%` in job code is several times slower. `trunc` makes it an integer.
    return { done: false, value: { point: Math.trunc(start), row: this.#rowAt(this.#at++) as PointRow['row'] } };
  }

  /** @param begun the result of `advance`, if that was called */
  async #afterWait(begun?: ReturnType<Advance>): Promise<RowResult> {
    if (this.#state === 'ended') return DONE;
    this.#state = 'begun';
    try {
      while (this.#at === this.#count) {
        const { value: batch, done } = await this.#batches.next();
        if (done === true) break;
        this.#rowAt = await this.#values.rowsIn(batch);
        [this.#at, this.#count] = [0, batch.numRows];
      }
      const piece = await (begun === undefined ? this.#advance() : begun);
      if (piece !== null && this.#at === this.#count) throw missingRow(piece.start);
      if (piece !== null) return this.#rowOf(piece);
    } catch (thrown) {
      await this.#end('left');
      throw thrown;
    }
    await this.#end('exhausted');
    return DONE;
  }

  async #end(how: LoopEnd): Promise<void> {
    const hasBegun = this.#state === 'begun';
    this.#state = 'ended';
    this.#count = this.#at;
    if (!hasBegun) return;
    try {
      await this.#batches.return(undefined);
    } finally {
      await this.#onEnd(how);
    }
  }

  #inTurn(call: () => Promise<RowResult>): Promise<RowResult> {
    const result = this.#pendingCount++ === 0 ? call() : this.#last.then(call, call);
    this.#last = result.finally(() => this.#pendingCount--);
    return this.#last as Promise<RowResult>;
  }
}

/** Pairs ranges and batches, for `TaskContext.batches`. `take` begins at most the given number of points. */
export async function* eachPiece(
  take: (size: number) => Promise<IteratorResult<Range>>,
  batches: AsyncIterable<RecordBatch>,
  values: TaskValues,
  signal: AbortSignal,
  onEnd: (how: LoopEnd) => Promise<void>,
): AsyncGenerator<BatchPiece> {
  let isExhausted = false;
  try {
    for await (const batch of untilStopped(batches, signal)) {
      await values.prepare(batch);
      for (let at = 0; at < batch.numRows; ) {
        const { value, done } = await take(batch.numRows - at);
        isExhausted = done === true;
        if (done === true) return;
        const { start, end } = value;
        yield { start, end, batch: batch.slice(at, at + end - start) };
        at += end - start;
      }
    }
    const { value, done } = await take(1);
    isExhausted = done === true;
    if (done !== true) throw missingRow(value.start);
  } finally {
    await onEnd(isExhausted ? 'exhausted' : 'left');
  }
}

/** When the task must stop, the rows end without an error, as its points do. */
async function* untilStopped(batches: AsyncIterable<RecordBatch>, signal: AbortSignal): AsyncGenerator<RecordBatch> {
  try {
    yield* batches;
  } catch (thrown) {
    if (!signal.aborted) throw thrown;
  }
}

export function missingRow(point: Point): PolarisError {
  return new PolarisError('BAD_DATA', `the input has no row for point ${point}`);
}
