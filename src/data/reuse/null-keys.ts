/**
 * Lists the keys of each row whose value is null. The columns of a table have null for a missing key too, but code tells
 * the two apart.
 */
import { type Data, type RecordBatch, type Schema, Utf8 } from 'apache-arrow';
import { dataOf } from '../arrow/column-builder.ts';
import { hasExactColumn } from '../rows/exact-rows.ts';
import { hasFields, rowReader } from '../rows/input-values.ts';
import { isOptional } from '../text/as-written.ts';

/** Returns true if some null of the table may stand for a missing key. */
export function marksKeys(schema: Schema): boolean {
  return hasExactColumn(schema) || schema.fields.some(isOptional);
}

/** Returns a column with the sorted paths of these keys, which is null for a row without any. */
export function nullKeysOf(batch: RecordBatch): Data {
  const read = rowReader(batch);
  const texts = Array.from({ length: batch.numRows }, (_, at) => [...nullPaths(read(at), '')].sort().join() || null);
  return dataOf(new Utf8(), texts);
}

function* nullPaths(value: unknown, path: string): Generator<string> {
  if (value === null) yield path;
  if (!Array.isArray(value) && !hasFields(value)) return;
  for (const [key, item] of Object.entries(value))
    if (typeof item === 'object') yield* nullPaths(item, path + JSON.stringify(key));
}
