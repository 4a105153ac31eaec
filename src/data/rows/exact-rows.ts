/**
 * Gives code the rows of a result as they were emitted, and those of a JSON file with the keys that they had.
 *
 * A result is a table, which people download. Its columns cannot tell a missing key from null, and a mixed column has
 * only the values of JSON. If that changes a row, the table also has EXACT_COLUMN, with the row as tagged JSON. Each
 * part that its column gives back is IN_COLUMN there, so large values are stored once, and Python keeps its own types.
 * Under the name EXACT_COLUMN itself, that row lists what only Python gets back (python-keys.ts, python-decimals.ts).
 *
 * Invariants:
 * - A table whose columns give all rows back has no such column.
 * - Only `rowReader` and Python functions read the column. All other readers get `withoutExact`.
 * - Code that changes the other columns calls `withExactOf` afterwards.
 */
import { isDeepStrictEqual } from 'node:util';
import { Field, type RecordBatch, Schema, Utf8 } from 'apache-arrow';
import { batchOfColumns, columnsIn, dataOf, mapColumns } from '../arrow/column-builder.ts';
import { fieldsOf, kindOf } from '../arrow/column-type.ts';
import { reader } from '../arrow/column-values.ts';
import type { BatchSource } from '../arrow/sources.ts';
import { INFERRED_KEY } from '../arrow/table-schema.ts';
import { hasFields, plainReader, resolved, storedExactReader } from './input-values.ts';
import { EXACT_COLUMN, isHidden } from './plain-rows.ts';
import { addDecimals, decimalsInColumn, hasDecimals } from './python-decimals.ts';
import { type Kind, kindOfField } from './row-shape.ts';
import { IN_COLUMN, taggedJson } from './tagged-json.ts';
import { VIEW_TYPE } from './typed-lists.ts';

const EXACT_FIELD = new Field(EXACT_COLUMN, new Utf8(), true);

/** A number reads the same in a column of any of these kinds that can hold it. */
const NUMBERS: readonly Kind[] = ['whole', 'fraction', 'number', 'float', 'numerals', 'bigint'];

/** Marks the schema of an output whose rows stay exact when it is read with other outputs. */
export function exactSchema({ fields }: Schema): Schema {
  return new Schema(fields, new Map([[INFERRED_KEY, 'exact']]));
}

export function isExact({ metadata }: Schema): boolean {
  return metadata.get(INFERRED_KEY) === 'exact';
}

export function hasExactColumn({ fields }: Schema): boolean {
  return fields.some(({ name }) => name === EXACT_COLUMN);
}

export function withExactColumn({ fields, metadata }: Schema): Schema {
  return new Schema([...fields, EXACT_FIELD], metadata);
}

/** Appends EXACT_COLUMN to `shown` if `stored` has it. */
export function withExactColumnOf(shown: Schema, stored: Schema): Schema {
  return hasExactColumn(stored) ? withExactColumn(shown) : shown;
}

export function withoutExactColumn({ fields, metadata }: Schema): Schema {
  return new Schema(
    fields.filter(({ name }) => name !== EXACT_COLUMN),
    metadata,
  );
}

export function withoutExact(batch: RecordBatch): RecordBatch {
  if (!hasExactColumn(batch.schema)) return batch;
  const columns = columnsIn(batch).filter(({ field }) => field.name !== EXACT_COLUMN);
  return batchOfColumns(columns, batch.numRows, batch.schema.metadata);
}

export async function* eachWithoutExact(batches: BatchSource): BatchSource {
  for await (const batch of batches) yield withoutExact(batch);
}

/** Returns true if the rows of an output read the same with the common columns of all outputs. */
export function readsAlike(own: Schema, common: Schema): boolean {
  return areAlike(visibleFields(own), visibleFields(common));
}

function areAlike(own: readonly Field[], common: readonly Field[]): boolean {
  return own.length === common.length && own.every((field, at) => isAlike(field, common[at]!));
}

function isAlike(own: Field, common: Field): boolean {
  const [from, to] = [kindOfField(own), kindOfField(common)];
  if (own.name !== common.name) return false;
  if (from === 'none' || (NUMBERS.includes(from) && NUMBERS.includes(to))) return true;
  if (from !== to || own.metadata.get(VIEW_TYPE) !== common.metadata.get(VIEW_TYPE)) return false;
  return kindOf(own.type) === kindOf(common.type) && areAlike(fieldsOf(own.type), fieldsOf(common.type));
}

export function visibleFields({ fields }: Schema): Field[] {
  return fields.filter(({ name }) => !isHidden(name));
}

/** Converts a batch to the columns that the next job reads (`withMixedValues`). */
type AsRead = (batch: RecordBatch) => RecordBatch;

/** Fills EXACT_COLUMN of `widened`, so that it gives the rows of `own`. */
export function withExactOf(own: RecordBatch, widened: RecordBatch, asRead: AsRead): RecordBatch {
  if (!hasExactColumn(widened.schema) || readsAlike(own.schema, widened.schema)) return widened;
  const common = new Map(widened.schema.fields.map((field) => [field.name, field]));
  const fields = visibleFields(own.schema);
  const changed = fields.filter((field) => !isAlike(field, common.get(field.name)!)).map(({ name }) => name);
  const [exactAt, ownAt] = [storedExactReader(own), cellReader(own, asRead)];
  const decimals = columnsIn(own)
    .filter(({ field }) => changed.includes(field.name) && hasDecimals(field))
    .map(({ field, data }) => ({ field, read: reader(data) }));
  const sourceAt = (at: number): Record<string, unknown> => {
    const row = exactAt?.(at) ?? Object.fromEntries(fields.map(({ name }) => [name, IN_COLUMN]));
    for (const name of changed) if (Object.hasOwn(row, name)) row[name] = resolved(row[name], ownAt(name, at));
    for (const { field, read } of decimals) addDecimals(row, decimalsInColumn(field, read(at), [field.name]));
    return row;
  };
  return withSources(widened, sourceAt, asRead);
}

/**
 * Fills EXACT_COLUMN with what the other columns do not give back.
 * @param sourceAt returns a new object with the values of a row, or null if its columns are known to give it back
 */
export function withSources(
  batch: RecordBatch,
  sourceAt: (at: number) => Record<string, unknown> | null,
  asRead: AsRead,
): RecordBatch {
  const names = visibleFields(batch.schema).map(({ name }) => name);
  const cellAt = cellReader(batch, asRead);
  const texts = Array.from({ length: batch.numRows }, (_, at) => {
    const row = sourceAt(at);
    if (row === null) return null;
    for (const [name, value] of Object.entries(row))
      if (value !== IN_COLUMN && name !== EXACT_COLUMN) row[name] = difference(value, cellAt(name, at));
    return isInColumns(row, names) ? null : taggedJson(row);
  });
  const exact = { field: EXACT_FIELD, data: dataOf(EXACT_FIELD.type, texts) };
  return mapColumns(batch, (column) => (column.field.name === EXACT_COLUMN ? exact : column));
}

/** Converts only the columns that are read. */
function cellReader(batch: RecordBatch, asRead: AsRead): (name: string, at: number) => unknown {
  const columns = new Map(columnsIn(batch).map((column) => [column.field.name, column]));
  const readers = new Map<string, (at: number) => unknown>();
  return (name, at) => {
    if (!readers.has(name)) {
      const { field, data } = columnsIn(asRead(batchOfColumns([columns.get(name)!])))[0]!;
      readers.set(name, plainReader(field, data));
    }
    return readers.get(name)!(at);
  };
}

/** Replaces each part of `value` that is the same in `read` by IN_COLUMN. The inverse of `resolved`. */
function difference(value: unknown, read: unknown): unknown {
  if (value === IN_COLUMN) return value;
  if (Array.isArray(value) && Array.isArray(read)) {
    const items = value.map((item, at) => difference(item, read[at]));
    return items.filter((item) => item === IN_COLUMN).length === read.length ? IN_COLUMN : items;
  }
  if (!hasFields(value) || !hasFields(read)) return isDeepStrictEqual(value, read) ? IN_COLUMN : value;
  const fields = { ...value };
  for (const [key, item] of Object.entries(value))
    if (Object.hasOwn(read, key)) fields[key] = difference(item, read[key]);
  Object.setPrototypeOf(fields, Object.getPrototypeOf(value));
  return isInColumns(fields, Object.keys(read)) ? IN_COLUMN : fields;
}

function isInColumns(fields: object, names: readonly string[]): boolean {
  const entries = Object.entries(fields);
  if (entries.length !== names.length || Object.getPrototypeOf(fields) === null) return false;
  return entries.every(([key, item], at) => key === names[at] && item === IN_COLUMN);
}
