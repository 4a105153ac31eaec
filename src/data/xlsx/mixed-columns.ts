/**
 * Sheet columns that mix text with numbers, dates or booleans, such as `n/a` or `Total` among amounts, and columns of
 * times.
 *
 * In a job's input, such a column is stored as text. Marks in the metadata let job code get its numbers and booleans
 * back, as from a mixed column of JSON, and let the xlsx writer restore all values. Where code gets text instead, a
 * warning names the stray cell.
 *
 * Invariant: a column has a mark only if none of its texts looks like a value, so a text never comes back as a number.
 */

import { type Field, type RecordBatch, Schema } from 'apache-arrow';
import { batchOf } from '../arrow/column-builder.ts';
import { jsonField, withMarks as withFieldMarks } from '../text/as-written.ts';
import { isJson } from '../text/json-parser.ts';
import { excerpt } from '../text/text-cells.ts';
import type { SheetCell } from './sheet-rows.ts';

const MARK = 'polaris:sheet-values';
/** Keeps a warning to a few lines. */
const COLUMNS_NAMED = 5;
/** Matches the text of every number, date, time and boolean that is read from a sheet. */
const VALUE_FORM = /^(-?\d[-+.:\dTe]*|true|false)$/;

/** Counts the cells of one column, in any order. */
export class ColumnMix {
  #values = 0;
  #texts = 0;
  #times = 0;
  #hasDates = false;
  #hasLookalike = false;
  #hasJsonText = false;
  #first: { readonly row: number; readonly text: string } | null = null;

  add({ kind, text, isTime }: SheetCell, row: number): void {
    this.#hasDates ||= kind === 'date' || kind === 'timestamp';
    if (kind !== 'text') this.#values++;
    else {
      this.#texts++;
      if (isTime === true) this.#times++;
      else this.#hasLookalike ||= VALUE_FORM.test(text);
      this.#hasJsonText ||= isJson(text);
      if (this.#first === null || row < this.#first.row) this.#first = { row, text };
    }
  }

  /** The first text, unless most cells are texts, or code gets each cell as it is. */
  get stray(): { readonly row: number; readonly text: string } | null {
    return this.#values >= this.#texts && !this.isPlainJson ? this.#first : null;
  }

  /** Whether the cells that read as JSON are exactly the column's values other than text. */
  get isPlainJson(): boolean {
    return this.#values > 0 && !this.#hasDates && !this.#hasJsonText;
  }

  get canBeRestored(): boolean {
    return this.#values + this.#times > 0 && !this.#hasLookalike;
  }
}

/** By position, the columns that are text although the user has not said so. */
export type Mixes = readonly (ColumnMix | undefined)[];

export function mixWarnings(names: readonly string[], mixes: Mixes): string[] {
  const strays = names.flatMap((name, at) => (mixes[at]?.stray == null ? [] : [{ name, ...mixes[at].stray }]));
  if (strays.length === 0) return [];
  const shown = strays.slice(0, COLUMNS_NAMED);
  const places = shown.map(
    ({ name, row, text }) => `column ${excerpt(name)} has the text ${excerpt(text)} in row ${row}`,
  );
  const more = strays.length > shown.length ? `, and ${strays.length - shown.length} more columns have such cells` : '';
  const types = shown.map(({ name }) => excerpt(`${name}:utf8`).slice(1, -1));
  return [
    `Numbers, dates or booleans are read as text, since ${places.join(', ')}${more}. Correct or empty such cells, or confirm the text with --types "${types}".`,
  ];
}

export function withMarks(batch: RecordBatch, mixes: Mixes): RecordBatch {
  const { schema, data, numRows } = batch;
  if (!mixes.some((mix) => mix?.canBeRestored || mix?.isPlainJson)) return batch;
  const fields = schema.fields.map((field, at) => {
    const read = mixes[at]?.isPlainJson ? jsonField(field.name, 'plain') : field;
    return mixes[at]?.canBeRestored ? withFieldMarks(read, [MARK, 'true']) : read;
  });
  return batchOf(new Schema(fields), data.children, numRows);
}

export function hasSheetValues({ metadata }: Field): boolean {
  return metadata.has(MARK);
}
