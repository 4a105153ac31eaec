/**
 * Groups parsed rows of CSV and JSON lines into chunks, one per batch.
 *
 * Types are inferred from the first chunk, so that one is small.
 */
import { BATCH_BYTES_TARGET, BATCH_ROWS } from '../../base/limits.ts';

/** Rows from which column types are inferred. BATCH_BYTES_TARGET limits their size. */
export const INFER_ROWS_MAX = 1_000;

export interface Row<T> {
  /** Line on which the row begins. */
  readonly line: number;
  readonly row: T;
  /** Approximate size in memory. */
  readonly bytes: number;
}

/** Yields the rows in chunks of batch size. No chunk is empty. */
export async function* chunksOf<R extends Row<unknown>>(source: AsyncIterable<R[]>): AsyncGenerator<R[]> {
  let chunk: R[] = [];
  let bytes = 0;
  let rowsMax = INFER_ROWS_MAX;
  for await (const rows of source) {
    for (const row of rows) {
      if (chunk.length === rowsMax || (chunk.length > 0 && bytes + row.bytes > BATCH_BYTES_TARGET)) {
        yield chunk;
        [chunk, bytes, rowsMax] = [[], 0, BATCH_ROWS];
      }
      chunk.push(row);
      bytes += row.bytes;
    }
  }
  if (chunk.length > 0) yield chunk;
}
