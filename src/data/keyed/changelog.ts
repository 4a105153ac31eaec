/**
 * The changelog of a partition as Arrow batches: one row for each key that an output changed.
 *
 * `value` is JSON text, and empty for a deleted key. `position` is the point from which the row counts, so the state at
 * any position is the last row of each key up to it. A null `key` stands for the value of the partition itself.
 */
import { Field, Float64, type RecordBatch, Schema, Utf8 } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { BATCH_BYTES_TARGET, BATCH_ROWS } from '../../base/limits.ts';
import type { Point } from '../../base/types.ts';
import { batchValues } from '../arrow/column-values.ts';
import { sameSchema } from '../arrow/table-schema.ts';
import { batchOfValues } from '../arrow/value-batch.ts';

export const DELETED = '';

export const CHANGELOG_SCHEMA = new Schema([
  new Field('key', new Utf8(), true),
  new Field('value', new Utf8(), false),
  new Field('position', new Float64(), false),
]);

export interface Change {
  readonly key: string | null;
  readonly value: string;
  readonly position: Point;
}

export function* changelogBatches(changes: readonly Change[]): Generator<RecordBatch> {
  for (let start = 0, end = 0; start < changes.length; start = end) {
    for (let length = 0; end < changes.length && end - start < BATCH_ROWS && length < BATCH_BYTES_TARGET; end++) {
      length += (changes[end]!.key?.length ?? 0) + changes[end]!.value.length;
    }
    const rows = changes.slice(start, end);
    const columns = [rows.map(({ key }) => key), rows.map(({ value }) => value), rows.map(({ position }) => position)];
    yield batchOfValues(CHANGELOG_SCHEMA, columns);
  }
}

/**
 * Returns the keys of a batch as UTF-8, without copying. Row i spans `offsets[i]` to `offsets[i + 1]`.
 * @throws PolarisError BAD_SCHEMA
 */
export function keyBytesOf(batch: RecordBatch): { readonly bytes: Uint8Array; readonly offsets: Int32Array } {
  requireChangelog(batch);
  const { values, valueOffsets } = batch.data.children[0]!;
  return { bytes: values, offsets: valueOffsets };
}

function requireChangelog({ schema }: RecordBatch): void {
  if (!sameSchema(schema, CHANGELOG_SCHEMA)) throw new PolarisError('BAD_SCHEMA', 'The blob is not a changelog.');
}

/** @throws PolarisError BAD_SCHEMA */
export function changesOf(batch: RecordBatch): Change[] {
  requireChangelog(batch);
  const [keys, values, positions] = batchValues(batch) as [(string | null)[], string[], Point[]];
  return keys.map((key, at) => ({ key, value: values[at]!, position: positions[at]! }));
}
