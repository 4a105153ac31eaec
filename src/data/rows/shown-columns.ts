/**
 * Converts a result for each output format. CSV and JSON lines keep each value's spelling, and other formats its type.
 *
 * Invariant: only columns marked by row-shape.ts or replaced-column.ts change, so this is safe for any table.
 */

import { Bool, type Data, Field, Float64, type RecordBatch } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { SHOWN_AS_VALUES } from '../../protocol/api/media-types.ts';
import { dataOf, mapColumns, mapValues } from '../arrow/column-builder.ts';
import { kindOf, typeText } from '../arrow/column-type.ts';
import type { Value } from '../arrow/column-values.ts';
import { sameNumbers, withChildren, withItems } from '../arrow/retyped-columns.ts';
import type { BatchSource } from '../arrow/sources.ts';
import { hasTypedValues } from '../text/as-written.ts';
import { withoutExact } from './exact-rows.ts';
import { exactValue } from './exact-values.ts';
import { plainReader, writtenKind } from './input-values.ts';
import { cellOf } from './plain-rows.ts';
import { cellText, loaderFor, mixedCell } from './row-batches.ts';
import { kindOfField } from './row-shape.ts';
import { isMixed, markedField, mixedListField, mixedValuesField, typedField } from './shown-fields.ts';

/** @throws PolarisError BAD_DATA as `typedBatch` */
export async function* shownAs(
  format: { readonly name: string; readonly isText?: true },
  batches: BatchSource,
): BatchSource {
  if (format.name === 'jsonl') return yield* batches;
  if (format.name === SHOWN_AS_VALUES) {
    for await (const batch of batches) yield withMixedValues(batch);
    return;
  }
  const shownField = format.isText === true ? unquotedField : format.name === 'xlsx' ? sheetField : typedField;
  // An Arrow stream keeps the input's spelling, because clients convert it to CSV.
  const isTypedFile = format.name === 'parquet' || format.name === 'arrow-file';
  for await (const batch of batches) yield converted(isTypedFile ? withTypedValues(batch) : batch, shownField);
}

/** Turns the `1.50` and `TRUE` that a function has returned into floats and booleans. @throws PolarisError BAD_DATA */
function withTypedValues(batch: RecordBatch): RecordBatch {
  if (!batch.schema.fields.some(hasTypedValues)) return batch;
  return mapColumns(batch, ({ field: stored, data }) => {
    if (!hasTypedValues(stored)) return { field: stored, data };
    const field = new Field(stored.name, writtenKind(stored) === 'boolean' ? new Bool() : new Float64(), true);
    const [read, exact] = [plainReader(stored, data), exactValue(field)];
    const values = Array.from({ length: data.length }, (_, row) => {
      const value = exact(cellOf(read(row)));
      if (value !== undefined) return value;
      const advice = `keep the text with --types "${stored.name}:utf8"`;
      throw new PolarisError(
        'BAD_DATA',
        `column "${stored.name}" has ${read(row)}, which is no ${typeText(field.type)}; ${advice}`,
      );
    });
    return { field, data: dataOf(field.type, values) };
  });
}

/**
 * The batch as job code and queries get it.
 * @throws PolarisError BAD_DATA if a value does not fit the mark of its column
 */
export function typedBatch(batch: RecordBatch): RecordBatch {
  return converted(batch, typedField);
}

/**
 * Like `typedBatch`, for a batch that is stored before job code gets it. Mixed columns other than `key` keep the marks
 * and quotes by which json-objects.ts tells objects from strings.
 * @throws PolarisError BAD_DATA
 */
export function markedBatch(batch: RecordBatch, key?: string): RecordBatch {
  return converted(batch, (field) => (field.name === key ? typedField(field) : markedField(field)));
}

/**
 * Like `typedBatch`, for a reader that restores the type of each item in a list such as `[word, count]`.
 * @throws PolarisError BAD_DATA
 */
export function withMixedLists(batch: RecordBatch): RecordBatch {
  return converted(batch, mixedListField);
}

/**
 * Like `typedBatch`, for code that gets plain values, and so the type of each value in a mixed column.
 * @throws PolarisError BAD_DATA
 */
export function withMixedValues(batch: RecordBatch): RecordBatch {
  return converted(batch, mixedValuesField);
}

/** The batch for a reader that takes all values of a mixed column as text. Its strings lose their quotes. */
export function withUnquoted(batch: RecordBatch): RecordBatch {
  return converted(withoutExact(batch), unquotedField);
}

/** Unquotes the strings of top-level mixed columns only, since CSV writes lists and objects as JSON. */
function unquotedField(field: Field): Field {
  return isMixed(field) ? typedField(field) : field;
}

/** Leaves mixed columns as they are, since each cell of a sheet has its own type. */
function sheetField(field: Field): Field {
  return isMixed(field) ? field : typedField(field);
}

function converted(batch: RecordBatch, shownField: (field: Field) => Field): RecordBatch {
  const fields = batch.schema.fields.map(shownField);
  if (fields.every((field, at) => field === batch.schema.fields[at])) return batch;
  return mapColumns(batch, ({ field, data }, at) => ({
    field: fields[at]!,
    data: convertedColumn(data, field, fields[at]!),
  }));
}

/** @param typed is the typed or marked field, or `stored` for a column that stays as it is */
function convertedColumn(column: Data, stored: Field, typed: Field): Data {
  if (typed === stored) return column;
  const { type } = typed;
  const child = (data: Data, at: number) => convertedColumn(data, stored.type.children[at], type.children[at]);
  if (kindOf(type) === 'list') return withItems(column, type, (items) => child(items, 0));
  if (kindOf(type) === 'struct') return withChildren(column, type, column.children.map(child));
  return sameNumbers(column, type) ?? mapValues(column, type, converter(stored, typed));
}

function converter(stored: Field, typed: Field): (value: Value) => Value {
  if (kindOfField(stored) === 'object') return (text) => text;
  if (isMixed(stored)) {
    // In a marked batch, a string keeps its quotes only if it could be taken for an object, a list or a quoted string.
    const needlessQuote = isMixed(typed) ? /^"(?![[{]|\\")/ : /^"/;
    return (text) => (needlessQuote.test(text as string) ? cellText(mixedCell(text as string)) : text);
  }
  const [load, exact] = [loaderFor(stored), exactValue(typed)];
  const isNumerals = kindOfField(stored) === 'numerals';
  return (text) => {
    // A fraction may have the spelling of a decimal, such as `1.50`.
    if (isNumerals && /^-?\d+\.\d+$/.test(text as string)) return Number(text);
    const value = exact(load(text));
    if (value !== undefined) return value;
    throw new PolarisError(
      'BAD_DATA',
      `column "${stored.name}" is marked as ${typeText(typed.type)}, but has another value`,
    );
  };
}
