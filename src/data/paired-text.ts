/**
 * Prepares a result that is paired with its input for output as CSV or JSON lines.
 */

import { type Data, type Field, FixedSizeList, LargeList, List, Struct } from 'apache-arrow';
import { type Column, dataOf, mapColumns, mapValues } from './arrow/column-builder.ts';
import { fieldsOf, isLarge, kindOf } from './arrow/column-type.ts';
import { valuesOf } from './arrow/column-values.ts';
import type { BatchSource } from './arrow/sources.ts';
import type { FormatName } from './formats.ts';
import { stdoutAsText } from './program-output.ts';
import { plainReader } from './rows/input-values.ts';
import { cellOf } from './rows/plain-rows.ts';
import { jsonText } from './rows/row-batches.ts';
import { floatsField, hasWrittenNumbers, isOptional, isReturned, jsonField, requiredField } from './text/as-written.ts';
import { JSON_NUMBER } from './text/json-writer.ts';

/** @param isRaw whether the last column is the stdout of programs */
export function pairedFor(format: FormatName, isRaw: boolean, batches: BatchSource): BatchSource {
  const rows = withAllKeys(isRaw && (format === 'csv' || format === 'jsonl') ? stdoutAsText(batches) : batches);
  if (format === 'jsonl') return shownBy(shownInJson, rows);
  return format === 'csv' ? shownBy(shownInCsv, rows) : rows;
}

/** A function may have returned null for a key that other rows of its input lack, so such nulls are written. */
async function* withAllKeys(batches: BatchSource): BatchSource {
  const show = ({ field, data }: Column): Column => ({ field: requiredField(field), data });
  for await (const batch of batches) yield batch.schema.fields.some(isOptional) ? mapColumns(batch, show) : batch;
}

async function* shownBy(show: (column: Column) => Column, batches: BatchSource): BatchSource {
  for await (const batch of batches) yield mapColumns(batch, show);
}

/** Restores a function's numbers and booleans for JSON. They are stored as text only to keep their CSV spelling. */
function shownInJson({ field, data }: Column): Column {
  return isReturned(field)
    ? { field: jsonField(field.name), data: asJson(field, data) }
    : { field: withPoints(field), data };
}

/** Marks the floats of a typed input, including nested ones, so that JSON shows whole values with a decimal point. */
function withPoints(field: Field): Field {
  const { type } = field;
  if (hasWrittenNumbers(field)) return field;
  if (kindOf(type) === 'float') return floatsField(field.name, type).clone({ nullable: field.nullable });
  const children = fieldsOf(type).map(withPoints);
  if (children.every((child, at) => child === type.children[at])) return field;
  if (type instanceof FixedSizeList) return field.clone({ type: new FixedSizeList(type.listSize, children[0]!) });
  if (kindOf(type) === 'struct') return field.clone({ type: new Struct(children) });
  return kindOf(type) === 'list' ? field.clone({ type: new (isLarge(type) ? LargeList : List)(children[0]!) }) : field;
}

/** Converts the cells to JSON text. A number keeps its spelling if that is valid JSON. */
function asJson(field: Field, data: Data): Data {
  const read = plainReader(field, data);
  const texts = valuesOf(data).map((text, row) => {
    if (typeof text === 'string' && JSON_NUMBER.test(text)) return text;
    const cell = cellOf(read(row));
    return cell === null ? null : jsonText(cell);
  });
  return dataOf(data.type, texts);
}

/** Turns empty text into null. An empty input cell is read as empty text, which CSV would write as `""`. */
function shownInCsv({ field, data }: Column): Column {
  return { field: kindOf(field.type) === 'float' ? field : withPoints(field), data: emptyAsNull(data) };
}

function emptyAsNull(data: Data): Data {
  if (kindOf(data.type) !== 'utf8') return data;
  const offsets = data.valueOffsets;
  for (let row = 0; row < data.length; row++) {
    if (offsets[row] === offsets[row + 1]) return mapValues(data, data.type, (value) => value || null);
  }
  return data;
}
