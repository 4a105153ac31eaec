/**
 * Splits batches into slices of a size that fits tasks, threads and sockets.
 *
 * Writers produce anything from one row per batch to a whole table. Larger batches become slices that share the memory
 * of the original; smaller ones are not merged.
 *
 * Invariant: the slices of a batch have all of its rows once, in order.
 */
import type { Data, FixedSizeBinary, FixedSizeList, RecordBatch } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { BATCH_BYTES_MAX, BATCH_BYTES_TARGET, BATCH_ROWS, WHOLE_BATCH_BYTES_MAX } from '../../base/limits.ts';
import { bitsOf, kindOf } from './column-type.ts';

/** Bytes of the rows in this slice, without the rest of the shared buffers. */
export function batchBytes(batch: RecordBatch): number {
  return batch.data.children.reduce((bytes, data) => bytes + dataBytes(data), 0);
}

function dataBytes(data: Data): number {
  const { type, length, children, valueOffsets } = data;
  const validity = data.nullCount > 0 ? (length + 7) >> 3 : 0;
  switch (kindOf(type)) {
    case 'null':
      return 0;
    case 'bool':
      return validity + ((length + 7) >> 3);
    case 'utf8':
    case 'binary':
      return validity + valueOffsets.byteLength + spanOf(data).length;
    case 'list':
    case 'map': {
      const { start, length: elements } = spanOf(data);
      return validity + valueOffsets.byteLength + dataBytes(children[0]!.slice(start, elements));
    }
    case 'fixed-list':
      return validity + dataBytes(children[0]!.slice(0, length * (type as FixedSizeList).listSize));
    case 'struct':
      return validity + children.reduce((bytes, child) => bytes + dataBytes(child), 0);
    case 'fixed-binary':
      return validity + length * (type as FixedSizeBinary).byteWidth;
    default:
      return validity + (length * bitsOf(type)) / 8;
  }
}

function spanOf({ length, valueOffsets }: Data): { start: number; length: number } {
  const start = Number(valueOffsets[0] ?? 0);
  return { start, length: Number(valueOffsets[length] ?? start) - start };
}

/** Yields slices of at most BATCH_ROWS rows and, if the rows have similar sizes, about BATCH_BYTES_TARGET bytes. */
export function* cutBatch(batch: RecordBatch): Generator<RecordBatch> {
  const bytes = batchBytes(batch);
  const rows = batch.numRows;
  const rowsByBytes = Math.floor((rows * BATCH_BYTES_TARGET) / Math.max(bytes, 1));
  const step = Math.max(1, Math.min(BATCH_ROWS, rowsByBytes));
  if (rows <= step) {
    requireBatchSize(bytes);
    yield batch;
    return;
  }
  for (let start = 0; start < rows; start += step) {
    const slice = sliceRows(batch, start, Math.min(rows, start + step));
    if (batchBytes(slice) > WHOLE_BATCH_BYTES_MAX) yield* cutBatch(slice);
    else yield slice;
  }
}

function requireBatchSize(bytes: number): void {
  if (bytes <= BATCH_BYTES_MAX) return;
  throw new PolarisError(
    'BATCH_TOO_LARGE',
    `A row has ${bytes} bytes; at most ${BATCH_BYTES_MAX} are allowed. Keep such a value in a file, and its path in the row.`,
  );
}

/** The rows `[start, end)`, without a copy. */
export function sliceRows(batch: RecordBatch, start: number, end: number): RecordBatch {
  return start === 0 && end === batch.numRows ? batch : batch.slice(start, end);
}
