/**
 * InputCursor: the position of a task in its input. It outlasts the calls of `work`, so that each batch is fetched and
 * prepared once.
 */

import type { RecordBatch } from 'apache-arrow';
import type { Point } from '../../../../base/types.ts';
import type { TaskValues } from './task-values.ts';

export class InputCursor {
  /** The point of the next row. */
  point: Point;
  /** A read has thrown, so the cursor gives no further rows. */
  hasFailed = false;
  readonly #batches: AsyncGenerator<RecordBatch>;
  readonly #values: TaskValues;
  #batch: RecordBatch | null = null;
  #at = 0;
  #count = 0;
  /** Null until the current batch is prepared for single rows. */
  #rowAt: ((index: number) => object) | null = null;
  /** Null until it is prepared for code that reads its columns. */
  #columns: RecordBatch | null = null;

  constructor(point: Point, batches: AsyncIterable<RecordBatch>, values: TaskValues, signal: AbortSignal) {
    this.point = point;
    this.#batches = untilStopped(batches, signal);
    this.#values = values;
  }

  /** Whether `takeRow` has a row. */
  get hasRow(): boolean {
    return this.#at < this.#count && this.#rowAt !== null;
  }

  /** Reads until `takeRow` has a row, or the input ends. */
  async awaitRow(): Promise<void> {
    const batch = await this.#fill();
    if (batch !== null) this.#rowAt ??= await this.#values.rowsIn(batch);
  }

  takeRow(): object {
    this.point++;
    return this.#rowAt!(this.#at++);
  }

  /** Reads until `takeBatch` has rows. Resolves with their number, which is 0 at the end of the input. */
  async awaitBatch(): Promise<number> {
    const batch = await this.#fill();
    if (batch !== null) this.#columns ??= await this.#values.prepare(batch);
    return this.#count - this.#at;
  }

  takeBatch(count: number): RecordBatch {
    this.point += count;
    this.#at += count;
    return this.#columns!.slice(this.#at - count, this.#at);
  }

  async close(): Promise<void> {
    this.#count = this.#at;
    await this.#batches.return(undefined);
  }

  async #fill(): Promise<RecordBatch | null> {
    try {
      while (this.#at === this.#count) {
        const { value: batch, done } = await this.#batches.next();
        if (done === true) return null;
        this.#batch = batch;
        this.#rowAt = null;
        this.#columns = null;
        this.#at = 0;
        this.#count = batch.numRows;
      }
    } catch (thrown) {
      this.hasFailed = true;
      throw thrown;
    }
    return this.#batch;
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
