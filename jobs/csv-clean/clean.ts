/**
 * The stages of the job type csv-clean. Columns keep their names, types and order.
 */
import { type RecordBatch, Type } from 'apache-arrow';
import { must } from '../../src/base/assert.ts';
import { batchValues, valuesOf } from '../../src/data/arrow/column-values.ts';
import { takeRows } from '../../src/data/arrow/row-copies.ts';
import { batchOfValues } from '../../src/data/arrow/value-batch.ts';

/** Trims all texts. Empty ones become null if the column allows it. */
export function trim(batch: RecordBatch): RecordBatch {
  return mapTexts(
    batch,
    () => true,
    (text) => text.trim() || null,
  );
}

/** Keeps the rows that have a value in each of these columns. */
export function complete(batch: RecordBatch, required: readonly string[]): RecordBatch {
  const needed = required.map((name) => valuesOf(batch.data.children[indexOfColumn(batch, name)]!));
  const rows = Array.from({ length: batch.numRows }, (_, row) => row).filter((row) =>
    needed.every((column) => column[row] !== null),
  );
  return takeRows(batch, rows);
}

/** Converts these text columns to lower case. */
export function lower(batch: RecordBatch, names: readonly string[]): RecordBatch {
  for (const name of names) indexOfColumn(batch, name);
  return mapTexts(
    batch,
    (name) => names.includes(name),
    (text) => text.toLowerCase(),
  );
}

function mapTexts(
  batch: RecordBatch,
  isSelected: (name: string) => boolean,
  change: (text: string) => string | null,
): RecordBatch {
  const columns = batchValues(batch).map((values, at) => {
    const { name, typeId, nullable } = must(batch.schema.fields[at], 'every column has its field');
    if (typeId !== Type.Utf8 || !isSelected(name)) return values;
    return values.map((value) => (typeof value === 'string' ? (change(value) ?? (nullable ? null : '')) : value));
  });
  return batchOfValues(batch.schema, columns);
}

function indexOfColumn({ schema }: RecordBatch, name: string): number {
  const at = schema.names.indexOf(name);
  if (at < 0) throw new Error(`the dataset has no column "${name}"`);
  return at;
}
