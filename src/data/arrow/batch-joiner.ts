/**
 * Joins small batches into larger ones. A batch costs some hundred bytes and as many microseconds, however few rows it has.
 *
 * Invariant: the joined batches have the same rows, in order.
 */

import type { RecordBatch } from 'apache-arrow';
import { BATCH_BYTES_TARGET, BATCH_ROWS } from '../../base/limits.ts';
import { batchBytes } from './batch-cutter.ts';
import { hasLent } from './buffer-pool.ts';
import { concatBatches } from './row-copies.ts';
import type { BatchSource } from './sources.ts';

/** Batches of so many rows are passed on as they are: to copy them costs more than it saves. */
const LARGE_ROWS = BATCH_ROWS / 2;
/** The same holds for so many bytes. Such a batch does not wait for the next one, which would keep two large values in memory. */
const LARGE_BYTES = BATCH_BYTES_TARGET / 4;

/** All batches have the same columns. A lent batch cannot wait for the next one, so it is passed on like a large one. */
export async function* joinBatches(source: Iterable<RecordBatch> | BatchSource): BatchSource {
  let held: RecordBatch[] = [];
  let [rows, bytes] = [0, 0];
  for await (const batch of source) {
    const size = batchBytes(batch);
    const isLarge = batch.numRows >= LARGE_ROWS || size >= LARGE_BYTES || hasLent(batch.data);
    const isFull = rows + batch.numRows > BATCH_ROWS || bytes + size > BATCH_BYTES_TARGET;
    if (held.length > 0 && (isLarge || isFull)) {
      yield joined(held);
      [held, rows, bytes] = [[], 0, 0];
    }
    if (isLarge) yield batch;
    else {
      held.push(batch);
      [rows, bytes] = [rows + batch.numRows, bytes + size];
    }
  }
  if (held.length > 0) yield joined(held);
}

function joined(batches: readonly RecordBatch[]): RecordBatch {
  return batches.length === 1 ? batches[0]! : concatBatches(batches);
}
