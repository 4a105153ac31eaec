/**
 * Sheet columns that mix text, numbers, dates or booleans, such as `n/a` or `Total` among amounts, and columns of times.
 *
 * Such a column is stored as text. Marks in the metadata let job code and the xlsx writer restore the value of each cell.
 *
 * Invariant: in a mixed column, a text that looks like another value has quotes, so it never comes back as that value.
 */

import { type Data, type Field, type RecordBatch, Schema, Utf8 } from 'apache-arrow';
import { batchOf, mapValues } from '../arrow/column-builder.ts';
import { kindOf } from '../arrow/column-type.ts';
import { leafField } from '../rows/row-shape.ts';
import { hasWrittenJson, jsonField, sheetValuesField } from '../text/as-written.ts';
import { isJson } from '../text/json-parser.ts';
import { textOf } from '../text/value-text.ts';
import type { CellValue, ValueKind } from './cell-values.ts';

/** Matches the text of every number, date, time and boolean that is read from a sheet. */
const VALUE_FORM = /^(-?\d[-+.:\dTe]*|true|false)$/;

const FAMILIES = {
  integer: 'number',
  long: 'number',
  float: 'number',
  date: 'moment',
  timestamp: 'moment',
  bool: 'bool',
  text: 'text',
} as const satisfies Record<ValueKind, string>;

/** Returns true for a text that needs quotes in a mixed column. */
export function isLookalike({ kind, text, isTime }: CellValue): boolean {
  return kind === 'text' && isTime !== true && (VALUE_FORM.test(text) || /^\s*["[{]/.test(text) || isJson(text));
}

/** What the cells of one column are, in any order. */
export class ColumnMix {
  readonly #families = new Set<string>();
  #hasTimes = false;
  #hasLookalike = false;

  add(cell: CellValue): void {
    this.#families.add(FAMILIES[cell.kind]);
    this.#hasTimes ||= cell.isTime === true;
    this.#hasLookalike ||= isLookalike(cell);
  }

  get isMixed(): boolean {
    return this.#families.size > 1;
  }

  /** Marks the column, which is read as text. */
  marked(field: Field): Field {
    if (this.isMixed && this.#hasLookalike) return mixedField(field.name);
    if (this.isMixed || !this.#families.has('text')) return sheetValuesField(jsonField(field.name, 'plain'));
    return this.#hasTimes && !this.#hasLookalike ? sheetValuesField(field) : field;
  }
}

/** By position, the columns that are text although the user has not said so. */
export type Mixes = readonly (ColumnMix | undefined)[];

export function withMarks(batch: RecordBatch, mixes: Mixes): RecordBatch {
  const { schema, data, numRows } = batch;
  const fields = schema.fields.map((field, at) => mixes[at]?.marked(field) ?? field);
  const isSame = fields.every((field, at) => field === schema.fields[at]);
  return isSame ? batch : batchOf(new Schema(fields), data.children, numRows);
}

/** A mixed column that may have quotes. Formats without mixed columns remove them (rows/shown-columns.ts). */
export function mixedField(name: string): Field {
  return sheetValuesField(leafField(name, 'mixed'));
}

/** Converts a column of scalars from another file of the same table to that of `mixedField`. */
export function asMixed(field: Field, data: Data): Data {
  if (hasWrittenJson(field)) return data;
  if (kindOf(field.type) !== 'utf8') return mapValues(data, new Utf8(), textOf(field.type) ?? String);
  const quoted = (text: string): string => (isLookalike({ kind: 'text', text }) ? JSON.stringify(text) : text);
  return mapValues(data, new Utf8(), (text) => quoted(text as string));
}
