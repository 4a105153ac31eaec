/**
 * Gives the batches of an output the columns of their result, for a writer of CSV.
 *
 * An output stores whole numbers as floats, and the result has them as int64. Converting them takes half as long as
 * writing the text, which has the same digits either way. So where nothing else differs, they stay floats.
 *
 * Invariant: CSV has the same bytes for these batches as for those of `withColumns`.
 */
import { isDeepStrictEqual } from 'node:util';
import { type Field, Schema } from 'apache-arrow';
import { batchOf } from '../arrow/column-builder.ts';
import { fieldsOf, typeText } from '../arrow/column-type.ts';
import type { BatchSource } from '../arrow/sources.ts';
import { withColumns } from '../blobs/common-columns.ts';
import { isInferred } from '../rows/row-batches.ts';
import { kindOfField } from '../rows/row-shape.ts';
import { fieldOf } from '../text/as-written.ts';

/**
 * @param own the schema of the batches
 * @throws PolarisError as `withColumns`; an Error if a column does not have the whole numbers that its mark promises
 */
export async function* printedAs(own: Schema, common: Schema, batches: BatchSource): BatchSource {
  const printed = printedSchema(own, common);
  const wholes = own.fields.flatMap((field, at) => (isWholeFloat(field) ? [at] : []));
  for await (const batch of batches) {
    const { children, length } = batch.data;
    if (printed === null) yield withColumns(batch, common);
    else if (wholes.every((at) => areSafe(children[at]!.values, length))) yield batchOf(printed, children, length);
    // A runner may have written the output.
    else throw new Error('a column of whole numbers has another number');
  }
}

/** Returns null unless the columns differ only in the type of whole numbers. */
function printedSchema(own: Schema, common: Schema): Schema | null {
  if (!isInferred(own) || own.fields.length !== common.fields.length) return null;
  const fields = own.fields.map((field, at) => printedField(field, common.fields[at]!));
  return fields.every((field) => field !== null) ? new Schema(fields) : null;
}

function printedField(own: Field, common: Field): Field | null {
  if (own.name !== common.name || common.nullable !== own.nullable) return null;
  if (isWholeFloat(own)) {
    const isWhole = typeText(common.type) === 'int64' && kindOfField(common) === 'whole';
    return isWhole ? fieldOf(own.name, own.type, true) : null;
  }
  const hasSameMarks = isDeepStrictEqual(own.metadata, common.metadata);
  return fieldsOf(own.type).length === 0 && typeText(own.type) === typeText(common.type) && hasSameMarks
    ? common
    : null;
}

function isWholeFloat(field: Field): boolean {
  return typeText(field.type) === 'float64' && kindOfField(field) === 'whole';
}

function areSafe(values: Float64Array, length: number): boolean {
  for (let row = 0; row < length; row++) {
    const value = values[row]!;
    if ((value | 0) !== value && !Number.isSafeInteger(value)) return false;
  }
  return true;
}
