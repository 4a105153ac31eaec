/**
 * Makes batches of plain rows, and gives the batches of different outputs their common columns (row-shape.ts).
 *
 * Invariant: a value keeps its type, or becomes the text that CSV would show for it. In a `mixed` column, a string that
 * could be taken for another JSON value has quotes. A missing key is null.
 */

import { type Data, Field, type RecordBatch, Schema, Utf8 } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { BATCH_BYTES_TARGET, BATCH_ROWS } from '../../base/limits.ts';
import { batchOf, dataOf, mapColumns, nullColumn } from '../arrow/column-builder.ts';
import { elementOf, fieldsOf, kindOf, typeText } from '../arrow/column-type.ts';
import { type StructValue, structOf, type Value, valuesOf } from '../arrow/column-values.ts';
import { sameNumbers, withChildren, withItems } from '../arrow/retyped-columns.ts';
import { INFERRED_KEY } from '../arrow/table-schema.ts';
import { isJson } from '../text/json-parser.ts';
import { floatCell, isSpelled, Spelled } from '../text/spelled-cell.ts';
import { shortestOf, textOf } from '../text/value-text.ts';
import { exactValue } from './exact-values.ts';
import { originalTextFor } from './original-text.ts';
import { type Cell, CLEARED_COLUMN, type CopiedRow, type FlatRows, isHidden, ORIGINAL_COLUMN } from './plain-rows.ts';
import { kindOfField, leafField, markedItemType, RowShape } from './row-shape.ts';
import { typedField } from './shown-fields.ts';
import { isNumberList, itemsOf } from './typed-lists.ts';

/** A null takes as many bytes as a number. */
const NULL_BYTES = 8;

/** Converts rows to batches that all have the same columns. `groups` is called twice. */
export function* batchesOfRows(groups: () => Iterable<FlatRows>): Generator<RecordBatch> {
  const shape = new RowShape();
  let rowsLeft = 0;
  for (const rows of groups()) {
    shape.addRows(rows);
    rowsLeft += rows.keys.length;
  }
  const builder = new BatchBuilder(shape, rowsLeft);
  for (const rows of groups()) yield* builder.add(rows);
}

interface Column {
  readonly field: Field;
  readonly store: (cell: Cell) => Value;
  /** Cells of this type are stored as they are. */
  readonly plainType: 'number' | 'string' | null;
  values: Value[];
}

/** Fills the columns of each batch, from runs of rows that share their keys. */
class BatchBuilder {
  readonly #schema: Schema;
  readonly #columns: ReadonlyMap<string, Column>;
  readonly #originalText: ReturnType<typeof originalTextFor> | null;
  readonly #rowBytesMin: number;
  #rowsLeft: number;
  /** The row count and the size of the current batch. */
  #count = 0;
  #bytes = 0;

  /** @param rowCount the number of rows that will be added */
  constructor(shape: RowShape, rowCount: number) {
    this.#schema = shape.schema();
    const { fields } = this.#schema;
    this.#columns = new Map(
      fields.map((field) => [
        field.name,
        { field, store: storerFor(field), plainType: plainTypeOf(field), values: [] },
      ]),
    );
    this.#originalText = this.#columns.has(ORIGINAL_COLUMN) ? originalTextFor(fields) : null;
    this.#rowBytesMin = shape.count * NULL_BYTES;
    this.#rowsLeft = rowCount;
  }

  /** Yields the batches that these rows complete. */
  *add(rows: FlatRows): Generator<RecordBatch> {
    for (let row = 0, first = 0; row < rows.keys.length; ) {
      if (this.#count === 0) this.#begin();
      const names = rows.keys[row]!;
      const count = this.#measure(rows, row, first);
      for (const [at, name] of names.entries()) {
        const column = this.#columns.get(name);
        if (column !== undefined && name !== ORIGINAL_COLUMN)
          copyCells(rows.cells, first + at, names.length, column, this.#count, count);
      }
      row += count;
      first += count * names.length;
      this.#count += count;
      this.#rowsLeft -= count;
      if (this.#rowsLeft === 0 || this.#count === BATCH_ROWS || this.#bytes >= BATCH_BYTES_TARGET) yield this.#end();
    }
  }

  #begin(): void {
    const rowsMax = Math.min(this.#rowsLeft, BATCH_ROWS, Math.ceil(BATCH_BYTES_TARGET / this.#rowBytesMin));
    for (const column of this.#columns.values()) column.values = new Array<Value>(rowsMax).fill(null);
  }

  /** Counts the rows from `start` on that share their keys and fit into the batch, and stores their original texts. */
  #measure({ keys, cells, sizes }: FlatRows, start: number, first: number): number {
    const names = keys[start]!;
    const end = Math.min(keys.length, start + BATCH_ROWS - this.#count);
    const originals = this.#columns.get(ORIGINAL_COLUMN)?.values ?? [];
    let row = start;
    for (; row < end && keys[row] === names && this.#bytes < BATCH_BYTES_TARGET; row++) {
      this.#bytes += Math.max(this.#rowBytesMin, sizes[row]!);
      if (this.#originalText === null) continue;
      const text = this.#originalText(names, cells, first + (row - start) * names.length);
      originals[this.#count + row - start] = text;
      this.#bytes += text.length;
    }
    return row - start;
  }

  #end(): RecordBatch {
    const count = this.#count;
    this.#count = 0;
    this.#bytes = 0;
    const data = Array.from(this.#columns.values(), ({ field, values }) => {
      values.length = count;
      return dataOf(field.type, values);
    });
    return batchOf(this.#schema, data, count);
  }
}

/** Copies `count` cells, each `step` after the last, into a column from its row `to` on. */
function copyCells(
  cells: readonly Cell[],
  from: number,
  step: number,
  column: Column,
  to: number,
  count: number,
): void {
  const { values, store, plainType } = column;
  for (let at = 0; at < count; at++) {
    const cell = cells[from + at * step] ?? null;
    const isPlain =
      typeof cell === 'number' ? plainType === 'number' : typeof cell === 'string' && plainType === 'string';
    values[to + at] = isPlain ? (cell as Value) : store(cell);
  }
}

function plainTypeOf(field: Field): Column['plainType'] {
  if (kindOf(field.type) === 'float') return 'number';
  return kindOf(field.type) === 'utf8' && kindOfField(field) !== 'mixed' ? 'string' : null;
}

export function isInferred({ metadata }: Schema): boolean {
  return metadata.has(INFERRED_KEY);
}

/** Converts the schema of outputs to the one that readers of the result get, in which whole numbers are integers. */
export function asOrdinary(schema: Schema): Schema {
  return shapeOf(shownFields(schema)).schema('result');
}

/** Appends CLEARED_COLUMN to the columns of a result. */
export function withCleared({ fields }: Schema): Schema {
  return new Schema([...fields, new Field(CLEARED_COLUMN, new Utf8(), true)]);
}

/** `common`, widened for the rows of another output. @throws PolarisError BAD_SCHEMA */
export function widenedFor(common: Schema, other: Schema): Schema {
  if (isInferred(common)) return shapeOf([...common.fields, ...other.fields]).schema('output');
  return shapeOf([...common.fields, ...shownFields(other)]).schema('result');
}

function shownFields({ fields }: Schema): Field[] {
  return fields.filter(({ name }) => !isHidden(name));
}

function shapeOf(fields: readonly Field[]): RowShape {
  const shape = new RowShape();
  shape.addFields(fields);
  return shape;
}

/**
 * Converts a batch to the common columns.
 * @param common the schema of all outputs that are read together
 * @throws PolarisError BAD_SCHEMA if the batch is from a later output and does not fit
 */
export function fitted({ schema, data, numRows }: RecordBatch, common: Schema): RecordBatch {
  const places = new Map(schema.fields.map(({ name }, at) => [name, at]));
  const names = new Set(common.fields.map(({ name }) => name));
  if ((isInferred(common) ? schema.fields : shownFields(schema)).some(({ name }) => !names.has(name)))
    throw widerRows();
  const columns = common.fields.map((field) => {
    const at = places.get(field.name) ?? -1;
    const [own, column] = [schema.fields[at], data.children[at]];
    if (own !== undefined && column !== undefined && isStoredAlike(own, field)) return column;
    if (own === undefined || column === undefined || (kindOfField(own) === 'none' && field.nullable))
      return nullColumn(field.type, numRows);
    if (!holds(field, own, isInferred(common) ? 'output' : 'result')) return exactNumbers(column, field);
    return widened(column, own, field);
  });
  return batchOf(common, columns, numRows);
}

/** Converts a column to a wider field. Decodes only values whose kind changes, such as numbers that become text. */
function widened(column: Data, own: Field, field: Field): Data {
  if (isStoredAlike(own, field)) return column;
  const { type } = field;
  const [from, to] = [kindOf(own.type), kindOf(type)];
  if (from === 'list' && to === 'list')
    return withItems(column, type, (items) => widened(items, elementOf(own.type), elementOf(type)));
  if (from === 'struct' && to === 'struct') {
    const stored = fieldsOf(own.type);
    const children = fieldsOf(type).map((child) => {
      const at = stored.findIndex(({ name }) => name === child.name);
      return at < 0 ? nullColumn(child.type, column.length) : widened(column.children[at]!, stored[at]!, child);
    });
    return withChildren(column, type, children);
  }
  return sameNumbers(column, type) ?? dataOf(type, valuesOf(column).map(loaderFor(own)).map(storerFor(field)));
}

/** Whether each value of `own` is stored in the same way in `field`. */
function isStoredAlike(own: Field, field: Field): boolean {
  if (typeText(own.type) !== typeText(field.type) || (own.nullable && !field.nullable)) return false;
  if (![null, markedItemType(own)].includes(markedItemType(field))) return false;
  const children = fieldsOf(field.type);
  if (kindOf(field.type) !== 'utf8') return children.every((child, at) => isStoredAlike(own.type.children[at], child));
  const [from, to] = [kindOfField(own), kindOfField(field)];
  return from === 'none' || (from === to && typeText(typedField(own).type) === typeText(typedField(field).type));
}

/** Returns true if `field` can hold the values of `other` in every format. Plain text can hold any value. */
function holds(field: Field, other: Field, use: 'output' | 'result'): boolean {
  const wider = shapeOf([field, other]).schema(use).fields[0]!;
  const type = typeText(typedField(field).type);
  return field.nullable && [wider, typedField(wider)].some((one) => typeText(one.type) === type);
}

/**
 * Converts numbers exactly to the field's type. This is needed because a page whose numbers all fit the input's type
 * has that type, even if an earlier page needed another.
 * @throws PolarisError BAD_SCHEMA
 */
function exactNumbers(column: Data, field: Field): Data {
  if (kindOf(column.type) !== 'int' && typeText(column.type) !== 'float32') throw widerRows();
  const [exact, shortest] = [exactValue(field), shortestOf(column.type)];
  const values = valuesOf(column).map((value) => exact(value === null ? null : shortest(value as number)));
  if (values.includes(undefined)) throw widerRows();
  return dataOf(field.type, values);
}

function widerRows(): PolarisError {
  return new PolarisError('BAD_SCHEMA', 'later rows have further columns, or wider ones');
}

/**
 * Narrows the types of a subset of an output's rows to what those rows need. An all-null column is kept, since a null
 * key is stored like a missing one.
 */
export function narrowed(batch: RecordBatch): RecordBatch {
  const { numRows } = batch;
  return mapColumns(batch, ({ field, data }) => {
    if (data.nullCount === numRows)
      return { field: leafField(field.name, 'none'), data: nullColumn(new Utf8(), numRows) };
    const isWhole = (value: number, row: number): boolean =>
      (Number.isSafeInteger(value) && !Object.is(value, -0)) || !data.getValid(row);
    const hasNoFraction = kindOfField(field) === 'number' && data.values.subarray(0, numRows).every(isWhole);
    return { field: hasNoFraction ? leafField(field.name, 'whole') : field, data };
  });
}

/** Converts a batch of plain rows back to objects. The batch must have passed through `withMixedLists`. */
export function objectsOf({ schema, data, numRows }: RecordBatch): Record<string, unknown>[] {
  const columns = schema.fields.map((field, at) => valuesOf(data.children[at]!).map(loaderFor(field)));
  return Array.from({ length: numRows }, (_, row) =>
    Object.fromEntries(schema.fields.map(({ name }, at) => [name, objectOf(columns[at]?.[row] ?? null)])),
  );
}

function objectOf(cell: Cell): unknown {
  if (cell instanceof Map) return Object.fromEntries(Array.from(cell, ([name, item]) => [name, objectOf(item)]));
  if (isSpelled(cell) && cell.kind === 'json') return JSON.parse(cell.text);
  return Array.isArray(cell) ? cell.map(objectOf) : cell;
}

/** Converts a value to what `dataOf` takes for this field. */
function storerFor(field: Field): (cell: Cell) => Value {
  const nullOr = (store: (cell: Cell) => Value) => (cell: Cell) => (cell === null ? null : store(cell));
  switch (kindOf(field.type)) {
    case 'utf8':
      return nullOr(kindOfField(field) === 'mixed' ? mixedText : cellText);
    case 'int':
      return nullOr((cell) => BigInt(cell as number | bigint));
    case 'float':
      return (cell) => (cell === null || typeof cell === 'number' ? cell : Number(isSpelled(cell) ? cell.text : cell));
    case 'timestamp':
      return nullOr((cell) => BigInt(Number(cell)));
    case 'list': {
      const store = storerFor(elementOf(field.type));
      const takesArrays = kindOf(elementOf(field.type).type) === 'float';
      return nullOr((cell) => {
        if (!isNumberList(cell)) return (cell as readonly Cell[]).map(store);
        return takesArrays ? (cell.numbers as unknown as readonly number[]) : itemsOf(cell).map(store);
      });
    }
    case 'struct': {
      const fields = fieldsOf(field.type);
      const [names, storers] = [fields.map(({ name }) => name), fields.map(storerFor)];
      return nullOr((cell) => structOf(names, (at) => storers[at]!((cell as CopiedRow).get(names[at]!) ?? null)));
    }
    default:
      return (cell) => cell as Value;
  }
}

/** The inverse of `storerFor`. */
export function loaderFor(field: Field): (value: Value) => Cell {
  const load = nonNullLoader(field);
  return (value) => (value === null ? null : load(value));
}

function nonNullLoader(field: Field): (value: Value) => Cell {
  const kind = kindOfField(field);
  switch (kind) {
    case 'float':
      return (value) => floatCell(value as number);
    case 'numerals':
    case 'mixed':
      return (value) => mixedCell(value as string);
    case 'day':
    case 'local':
    case 'instant':
    case 'decimal':
      return (value) => new Spelled(kind, value as string);
    case 'date':
      return (value) => new Date(Number(value));
    case 'text':
      return textOf(field.type) ?? String;
    case 'list': {
      const load = loaderFor(elementOf(field.type));
      return (value) => (value as readonly Value[]).map(load);
    }
    case 'object': {
      const loaders = fieldsOf(field.type).map((one) => [one.name, loaderFor(one)] as const);
      return (value) => new Map(loaders.map(([name, load]) => [name, load((value as StructValue)[name] ?? null)]));
    }
    default:
      return (value) => value as Cell;
  }
}

/** Formats a cell of a `mixed` column. Integers beyond 2^53 are quoted, as they always are in JSON lines. */
export function mixedText(cell: Cell): string {
  const text = cellText(cell);
  if (typeof cell === 'bigint') return Number.isSafeInteger(Number(cell)) ? text : `"${text}"`;
  const isString =
    typeof cell === 'string' || cell instanceof Uint8Array || (isSpelled(cell) && cell.kind === 'decimal');
  return isString && isJson(text) ? JSON.stringify(text) : text;
}

/** The inverse of `mixedText`. A list or an object stays JSON. */
export function mixedCell(text: string): Cell {
  if (!isJson(text)) return text;
  if (text.startsWith('"')) return JSON.parse(text);
  if (text === 'true' || text === 'false') return text === 'true';
  const number = Number(text);
  if (String(number) === text) return number;
  const float = floatCell(number);
  return isSpelled(float) && float.text === text ? float : new Spelled('json', text);
}

export function cellText(cell: Cell): string {
  if (typeof cell !== 'object') return String(cell);
  if (isSpelled(cell)) return cell.text;
  if (cell instanceof Date) return cell.toISOString();
  return cell instanceof Uint8Array ? Buffer.from(cell).toString('base64') : jsonText(cell);
}

/** Formats a cell as JSON. Null keys are omitted, since a struct has a null for each key that only other rows have. */
export function jsonText(cell: Cell): string {
  if (isNumberList(cell)) return jsonText(itemsOf(cell));
  if (Array.isArray(cell)) return `[${cell.map(jsonText).join(',')}]`;
  if (cell instanceof Map) {
    const present = [...(cell as CopiedRow)].filter(([, item]) => item !== null);
    return `{${present.map(([name, item]) => `${JSON.stringify(name)}:${jsonText(item)}`).join(',')}}`;
  }
  if (isSpelled(cell) && (cell.kind === 'float' || cell.kind === 'json')) return cell.text;
  const isLiteral = cell === null || typeof cell === 'boolean' || typeof cell === 'bigint' || Number.isFinite(cell);
  return isLiteral ? String(cell) : JSON.stringify(cellText(cell));
}
