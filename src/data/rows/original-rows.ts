/**
 * Gives a job type with plain values the rows that its code has emitted or saved, as they were.
 *
 * Such rows are stored in columns like any others. But columns cannot tell a missing key from null, or a number from a
 * bigint beside it. So the rows also have ORIGINAL_COLUMN. It is empty for a row that its columns give back exactly,
 * which is the usual case, and has tagged JSON for any other.
 *
 * Invariant: code that changes the columns of such a batch calls `withOriginals` first.
 */
import { type Field, type RecordBatch, Utf8 } from 'apache-arrow';
import { batchOfColumns, columnsIn, dataOf, mapColumns } from '../arrow/column-builder.ts';
import { fieldsOf } from '../arrow/column-type.ts';
import { valuesOf } from '../arrow/column-values.ts';
import { rowReader, savedRowReader } from './input-values.ts';
import { ORIGINAL_COLUMN } from './plain-rows.ts';
import { kindOfField } from './row-shape.ts';
import { parseTaggedJson, taggedJson } from './tagged-json.ts';

/** Returns new objects with the values that the code has emitted or saved. A 64-bit integer is a bigint. */
export function originalRows(batch: RecordBatch): unknown[] {
  const texts = originalTexts(batch);
  const read = savedRowReader(withoutOriginals(batch));
  const rows = new Array<unknown>(batch.numRows);
  for (let at = 0; at < rows.length; at++) rows[at] = texts?.[at] ? parseTaggedJson(texts[at]!) : read(at);
  return rows;
}

/** Like `originalRows`, but a batch of a dataset or of an Arrow table has the values of an input. */
export function tableRows(batch: RecordBatch): unknown[] {
  if (hasOriginals(batch)) return originalRows(batch);
  const read = rowReader(batch);
  const rows = new Array<unknown>(batch.numRows);
  for (let at = 0; at < rows.length; at++) rows[at] = read(at);
  return rows;
}

/** The `tableRows` of all batches. `flatMap` would take longer than building the rows. */
export function allTableRows(batches: readonly RecordBatch[]): unknown[] {
  const rows: unknown[] = [];
  for (const batch of batches) {
    const some = tableRows(batch);
    for (let at = 0; at < some.length; at++) rows.push(some[at]);
  }
  return rows;
}

/** Writes the text of every row, so that other column types do not change it. */
export function withOriginals(batch: RecordBatch): RecordBatch {
  const texts = originalTexts(batch);
  if (texts === null || texts.every(Boolean)) return batch;
  const read = savedRowReader(withoutOriginals(batch));
  const filled = dataOf(
    new Utf8(),
    texts.map((text, at) => text || taggedJson(read(at))),
  );
  return mapColumns(batch, ({ field, data }) => ({ field, data: field.name === ORIGINAL_COLUMN ? filled : data }));
}

export function withoutOriginals(batch: RecordBatch): RecordBatch {
  if (!hasOriginals(batch)) return batch;
  return batchOfColumns(
    columnsIn(batch).filter(({ field }) => field.name !== ORIGINAL_COLUMN),
    batch.numRows,
  );
}

/** Returns true if `tableRows` would give other values without ORIGINAL_COLUMN. */
export function needsOriginals(batch: RecordBatch): boolean {
  const hasOtherValues = (field: Field): boolean =>
    ['bigint', 'date'].includes(kindOfField(field)) || fieldsOf(field.type).some(hasOtherValues);
  return batch.schema.fields.some(hasOtherValues) || (originalTexts(batch)?.some(Boolean) ?? false);
}

export function hasOriginals({ schema }: RecordBatch): boolean {
  return schema.fields.some(({ name }) => name === ORIGINAL_COLUMN);
}

function originalTexts(batch: RecordBatch): readonly (string | null)[] | null {
  const column = columnsIn(batch).find(({ field }) => field.name === ORIGINAL_COLUMN);
  return column === undefined ? null : (valuesOf(column.data) as (string | null)[]);
}
