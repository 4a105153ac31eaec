/**
 * A result as each format shows it. CSV and JSON lines have the spelling of each value, and all other formats its type.
 *
 * Invariant: only columns that row-shape.ts has marked are changed, so any table may pass.
 */
import { type Field, type RecordBatch, Schema } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { batchOf, dataOf } from '../arrow/column-builder.ts';
import { elementOf, kindOf, typeText } from '../arrow/column-type.ts';
import { type StructValue, structOf, type Value, valuesOf } from '../arrow/column-values.ts';
import type { BatchSource } from '../arrow/sources.ts';
import { exactValue } from './exact-values.ts';
import { cellText, loaderFor, mixedCell } from './row-batches.ts';
import { kindOfField } from './row-shape.ts';
import { typedField } from './shown-fields.ts';

/** @throws PolarisError BAD_DATA as `typedBatch` */
export async function* shownAs(
  format: { readonly name: string; readonly isText?: true },
  batches: BatchSource,
): BatchSource {
  if (format.name === 'jsonl') return yield* batches;
  const shownField = format.isText === true ? unquotedField : format.name === 'xlsx' ? sheetField : typedField;
  for await (const batch of batches) yield converted(batch, shownField);
}

/** The batch as job code and queries get it. @throws PolarisError BAD_DATA if a value does not fit the mark of its column */
export function typedBatch(batch: RecordBatch): RecordBatch {
  return converted(batch, typedField);
}

/** CSV writes a list or an object as JSON, so only a whole cell loses its quotes. */
function unquotedField(field: Field): Field {
  return isMixed(field) ? typedField(field) : field;
}

/** Each cell of a sheet has its own type. */
function sheetField(field: Field): Field {
  return isMixed(field) ? field : typedField(field);
}

function isMixed(field: Field): boolean {
  return field.metadata.size > 0 && kindOfField(field) === 'mixed';
}

function converted(batch: RecordBatch, shownField: (field: Field) => Field): RecordBatch {
  const { schema, data, numRows } = batch;
  const fields = schema.fields.map(shownField);
  if (fields.every((field, at) => field === schema.fields[at])) return batch;
  const columns = schema.fields.map((stored, at) => {
    const [field, column] = [fields[at]!, data.children[at]!];
    return field === stored ? column : dataOf(field.type, valuesOf(column).map(converter(stored)));
  });
  return batchOf(new Schema(fields, schema.metadata), columns, numRows);
}

function converter(stored: Field): (value: Value) => Value {
  const typed = typedField(stored);
  const nullOr = (convert: (value: Value) => Value) => (value: Value) => (value === null ? null : convert(value));
  if (typed === stored) return (value) => value;
  if (kindOf(stored.type) === 'list') {
    const item = converter(elementOf(stored.type));
    return nullOr((value) => (value as readonly Value[]).map(item));
  }
  if (kindOf(stored.type) === 'struct') {
    const fields: readonly Field[] = stored.type.children;
    const [names, converters] = [fields.map(({ name }) => name), fields.map(converter)];
    return nullOr((value) => structOf(names, (at) => converters[at]!((value as StructValue)[names[at]!]!)));
  }
  if (kindOfField(stored) === 'mixed')
    return nullOr((text) => ((text as string).startsWith('"') ? cellText(mixedCell(text as string)) : text));
  const [load, exact] = [loaderFor(stored), exactValue(typed)];
  const isNumerals = kindOfField(stored) === 'numerals';
  return nullOr((text) => {
    // A fraction may have the spelling of a decimal, such as `1.50`.
    if (isNumerals && /^-?\d+\.\d+$/.test(text as string)) return Number(text);
    const value = exact(load(text));
    if (value !== undefined) return value;
    throw new PolarisError(
      'BAD_DATA',
      `column "${stored.name}" is marked as ${typeText(typed.type)}, but has another value`,
    );
  });
}
