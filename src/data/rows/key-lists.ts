/**
 * Records which keys each JSON object had, for a table whose nulls do not tell (text/key-counts.ts).
 */

import { type DataType, type RecordBatch, type Schema, Utf8 } from 'apache-arrow';
import { EXACT_COLUMN } from '../../base/tables/exact-column.ts';
import { batchOf, columnsIn, nullColumn } from '../arrow/column-builder.ts';
import { elementOf, fieldsOf, kindOf, typeText } from '../arrow/column-type.ts';
import { isOptional } from '../text/as-written.ts';
import { entriesOf, isObject, type Json, type JsonObject } from '../text/json-parser.ts';
import type { Row } from '../text/row-chunks.ts';
import { hasExactColumn, withExactColumn, withoutExact, withSources } from './exact-rows.ts';
import { hasFields, rowReader } from './input-values.ts';
import { IN_COLUMN } from './tagged-json.ts';

/** Appends EXACT_COLUMN to the batch of these rows. @param rows null if each has all keys */
export function withKeyLists(
  { schema, data, numRows }: RecordBatch,
  rows: readonly Row<JsonObject>[] | null,
): RecordBatch {
  const listed = batchOf(withExactColumn(schema), [...data.children, nullColumn(new Utf8(), numRows)], numRows);
  if (rows === null) return listed;
  const outline = outlineFor(data.type);
  return withSources(
    listed,
    (at) => outline(rows[at]!.row) as Record<string, unknown>,
    (columns) => columns,
  );
}

/** Returns a function that keeps the objects of a value, and replaces all other parts by IN_COLUMN. */
function outlineFor(type: DataType): (json: Json) => unknown {
  if (kindOf(type) === 'struct') {
    const outlines = new Map(fieldsOf(type).map((field) => [field.name, outlineFor(field.type)]));
    const part = ([name, item]: readonly [string, Json]) => [name, outlines.get(name)?.(item)];
    return (json) => (isObject(json) ? Object.fromEntries(Array.from(entriesOf(json), part)) : IN_COLUMN);
  }
  if (kindOf(type) !== 'list' || fieldsOf(elementOf(type).type).length === 0) return () => IN_COLUMN;
  const outline = outlineFor(elementOf(type).type);
  return (json) => (Array.isArray(json) ? json.map(outline) : IN_COLUMN);
}

/** Appends EXACT_COLUMN to `fitted`, which has the rows of `own` in other columns. The rows keep their keys. */
export function withKeysFrom(own: RecordBatch, fitted: RecordBatch): RecordBatch {
  const listed = withKeyLists(fitted, null);
  return hasKeyLists(own) || mayLackKeys(own.schema, fitted.schema) ? withKeysOf(own, listed, []) : listed;
}

/** Returns true if rows with the columns `own` may lack a key that the columns `common` have. */
export function mayLackKeys(own: Schema, common: Schema): boolean {
  const fields = new Map(own.fields.map((field) => [field.name, field]));
  return common.fields.some(({ name, type }) => {
    const field = fields.get(name);
    if (field === undefined || isOptional(field)) return true;
    return fieldsOf(type).length > 0 && typeText(type) !== typeText(field.type);
  });
}

/** Gives EXACT_COLUMN to all these batches if one needs it, and otherwise to none. Their other columns are the same. */
export function withOneSchema(batches: readonly RecordBatch[]): RecordBatch[] {
  if (!batches.some(hasKeyLists)) return batches.map(withoutExact);
  return batches.map((batch) => (hasExactColumn(batch.schema) ? batch : withKeyLists(batch, null)));
}

/** Returns true if EXACT_COLUMN has a value for some row. */
function hasKeyLists(batch: RecordBatch): boolean {
  return columnsIn(batch).some(({ field, data }) => field.name === EXACT_COLUMN && data.nullCount < data.length);
}

/**
 * Fills EXACT_COLUMN of a table of several files with the keys that the rows have in their own file.
 * @param added the columns that each row gets from the path of its file
 */
export function withKeysOf(own: RecordBatch, joined: RecordBatch, added: readonly string[]): RecordBatch {
  const read = rowReader(own);
  const fromPath = Object.fromEntries(added.map((name) => [name, IN_COLUMN]));
  const names = new Set(joined.schema.names);
  const kept = (at: number) => Object.fromEntries(Object.entries(read(at)).filter(([name]) => names.has(name)));
  return withSources(
    joined,
    (at) => ({ ...(outlineOf(kept(at)) as object), ...fromPath }),
    (columns) => columns,
  );
}

function outlineOf(value: unknown): unknown {
  if (Array.isArray(value)) return value.map(outlineOf);
  if (!hasFields(value)) return IN_COLUMN;
  return Object.fromEntries(Object.entries(value).map(([key, item]) => [key, outlineOf(item)]));
}
