/**
 * Builds a batch of a known schema from JavaScript values.
 */
import type { RecordBatch, Schema } from 'apache-arrow';
import { batchOf, dataOf } from './column-builder.ts';
import type { Value } from './column-values.ts';

/** @param columns the values of each field, as `dataOf` takes them */
export function batchOfValues(schema: Schema, columns: readonly (readonly Value[])[]): RecordBatch {
  return batchOf(
    schema,
    schema.fields.map(({ type }, at) => dataOf(type, columns[at]!)),
  );
}
