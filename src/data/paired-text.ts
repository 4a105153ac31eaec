/**
 * A result beside its input, as text formats show it.
 */
import { type Data, type Field, Schema } from 'apache-arrow';
import { batchOf, dataOf } from './arrow/column-builder.ts';
import { kindOf } from './arrow/column-type.ts';
import { valuesOf } from './arrow/column-values.ts';
import type { BatchSource } from './arrow/sources.ts';
import type { FormatName } from './formats.ts';
import { stdoutAsText } from './program-output.ts';
import { plainReader } from './rows/input-values.ts';
import { cellOf } from './rows/plain-rows.ts';
import { jsonText } from './rows/row-batches.ts';
import { floatsField, hasWrittenNumbers, isReturned, jsonField } from './text/as-written.ts';

/** @param isRaw whether the last column is the stdout of programs */
export function pairedFor(format: FormatName, isRaw: boolean, batches: BatchSource): BatchSource {
  const rows = isRaw && (format === 'csv' || format === 'jsonl') ? stdoutAsText(batches) : batches;
  if (format === 'jsonl') return withReturnedValues(rows);
  return format === 'csv' ? withEmptyCells(rows) : rows;
}

/** The numbers and booleans of a function are text only to keep the spelling of CSV. */
async function* withReturnedValues(batches: BatchSource): BatchSource {
  for await (const { schema, data, numRows } of batches) {
    const { fields, metadata } = schema;
    const shown = fields.map(shownInJson);
    const columns = fields.map((field, at) =>
      isReturned(field) ? asJson(field, data.children[at]!) : data.children[at]!,
    );
    yield batchOf(new Schema(shown, metadata), columns, numRows);
  }
}

/** A whole float of a typed input keeps its point, as in CSV. */
function shownInJson(field: Field): Field {
  if (isReturned(field)) return jsonField(field.name);
  return kindOf(field.type) === 'float' && !hasWrittenNumbers(field) ? floatsField(field.name, field.type) : field;
}

const JSON_NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;

/** A number keeps its digits if JSON can spell it so. */
function asJson(field: Field, data: Data): Data {
  const read = plainReader(field, data);
  const texts = valuesOf(data).map((text, row) => {
    if (typeof text === 'string' && JSON_NUMBER.test(text)) return text;
    const cell = cellOf(read(row));
    return cell === null ? null : jsonText(cell);
  });
  return dataOf(data.type, texts);
}

/** An empty cell of the input is read as empty text, which CSV would write as `""`. */
async function* withEmptyCells(batches: BatchSource): BatchSource {
  for await (const { schema, data, numRows } of batches) yield batchOf(schema, data.children.map(emptyAsNull), numRows);
}

function emptyAsNull(data: Data): Data {
  if (kindOf(data.type) !== 'utf8') return data;
  const offsets = data.valueOffsets;
  for (let row = 0; row < data.length; row++) {
    if (offsets[row] === offsets[row + 1])
      return dataOf(
        data.type,
        valuesOf(data).map((value) => value || null),
      );
  }
  return data;
}
