/**
 * Builds columns from JavaScript values: the inverse of `column-values.ts`, with the same representation of values.
 * `undefined` counts as null, and a list of float64 may be a typed array.
 *
 * apache-arrow's builders take timestamps as floating-point milliseconds, which loses precision. Here a column is built
 * from all values of a batch at once, so its size is known before memory is allocated.
 */

import { constants } from 'node:buffer';
import {
  Data,
  type DataType,
  type Field,
  type FixedSizeBinary,
  type FixedSizeList,
  makeData,
  RecordBatch,
  Schema,
  Struct,
} from 'apache-arrow';
import { assert, InvariantError } from '../../base/assert.ts';
import { bitmap, clearBit, setBit, setBits } from './bits.ts';
import { bitsOf, elementOf, isLarge, kindOf, typeText } from './column-type.ts';
import { type StructValue, type Value, valuesOf } from './column-values.ts';

const ENCODER = new TextEncoder();

type Values = readonly (Value | undefined)[];
/** The argument of `makeData`, whose own type is a union that TypeScript cannot resolve here. */
interface Parts {
  readonly type: DataType;
  readonly length: number;
  readonly nullCount: number;
  readonly nullBitmap?: Uint8Array;
  readonly data?: ArrayBufferView;
  readonly valueOffsets?: Int32Array | BigInt64Array;
  readonly child?: Data;
  readonly children?: Data[];
}

const NO_BITMAP = new Uint8Array(0);

/** apache-arrow ignores the bitmap if the null count is 0, and counts the nulls if it is -1. */
export function makeColumn(parts: Parts): Data {
  const { type, length, nullCount, nullBitmap = NO_BITMAP, data, valueOffsets, children } = parts;
  // `makeData` converts arrays of other classes. Its visitor is slow, and the usual columns do not need it.
  return nullBitmap.constructor === Uint8Array && hasFinalArrays(parts)
    ? new Data(type, 0, length, nullCount, [valueOffsets as Int32Array, data, nullBitmap, undefined], children)
    : (makeData as unknown as (parts: Parts) => Data)(parts);
}

function hasFinalArrays({ type, data, valueOffsets, children }: Parts): boolean {
  switch (kindOf(type)) {
    case 'int':
    case 'float':
      return data?.constructor === type.ArrayType && valueOffsets === undefined && children === undefined;
    case 'utf8':
      return data?.constructor === Uint8Array && valueOffsets?.constructor === type.OffsetArrayType;
    case 'struct':
      return data === undefined && valueOffsets === undefined;
    default:
      return false;
  }
}

/**
 * A batch of these columns, which must have equal lengths. It has this very schema, so what is computed for a schema
 * holds for all its batches. The constructor of RecordBatch would make a deep copy, in time that is quadratic in the
 * number of columns.
 */
export function batchOf(schema: Schema, columns: Data[], length = columns[0]?.length ?? 0): RecordBatch {
  assert(columns.length === schema.fields.length, 'a batch has the columns of its schema');
  assert(
    columns.every((column) => column.length === length),
    'the columns of a batch have equal lengths',
  );
  const struct = makeColumn({ type: new Struct(schema.fields), length, nullCount: 0, children: [...columns] });
  return Object.assign(Object.create(RecordBatch.prototype), { schema, data: struct, _metadata: new Map() });
}

export interface Column {
  readonly field: Field;
  readonly data: Data;
}

export function columnsIn({ schema, data }: RecordBatch): Column[] {
  return schema.fields.map((field, at) => ({ field, data: data.children[at]! }));
}

/** The inverse of `columnsIn`. */
export function batchOfColumns(
  columns: readonly Column[],
  length?: number,
  metadata?: Schema['metadata'],
): RecordBatch {
  const fields = columns.map(({ field }) => field);
  const children = columns.map(({ data }) => data);
  return batchOf(new Schema(fields, metadata), children, length);
}

/** Replaces each column of a batch, and keeps the metadata of its schema. */
export function mapColumns(batch: RecordBatch, change: (column: Column, at: number) => Column): RecordBatch {
  return batchOfColumns(columnsIn(batch).map(change), batch.numRows, batch.schema.metadata);
}

/** Converts a column value by value. Nulls stay null. */
export function mapValues(data: Data, type: DataType, convert: (value: Value) => Value): Data {
  const values = valuesOf(data).map((value) => (value === null ? null : convert(value)));
  return dataOf(type, values);
}

export function emptyBatch(schema: Schema): RecordBatch {
  return batchOf(
    schema,
    schema.fields.map((field) => dataOf(field.type, [])),
    0,
  );
}

export function dataOf(type: DataType, values: Values): Data {
  const kind = kindOf(type);
  const base = { type, length: values.length, ...validityOf(values) };
  switch (kind) {
    case 'null':
      return makeColumn({ type, length: values.length, nullCount: values.length });
    case 'bool':
      return makeColumn({ ...base, data: bitsWhere(values, (value) => value === true) });
    case 'int':
    case 'float':
    case 'date':
    case 'time':
    case 'timestamp':
    case 'duration':
      return makeColumn({ ...base, data: numbers(type, values) });
    case 'decimal':
      return makeColumn({ ...base, data: decimals(bitsOf(type) / 32, values) });
    case 'utf8':
    case 'binary':
      return makeColumn({ ...base, ...(asciiTexts(type, values) ?? byteStrings(type, values)) });
    case 'fixed-binary':
      return makeColumn({ ...base, data: fixedBytes((type as FixedSizeBinary).byteWidth, values) });
    case 'list':
    case 'map':
      return listColumn(base, values);
    case 'fixed-list':
      return makeColumn({ ...base, child: fixedElements(type as FixedSizeList, values) });
    case 'struct':
      return makeColumn({ ...base, children: structColumns(type.children, values) });
    default:
      throw new InvariantError(`only columns of plain types can be built, not ${type}`);
  }
}

/**
 * Returns a column of nulls. Text has a fast path without per-row work, since each batch of a function's result gets
 * such a column when it is paired with its input.
 */
export function nullColumn(type: DataType, length: number): Data {
  if (kindOf(type) !== 'utf8' || length === 0) return dataOf(type, new Array<null>(length).fill(null));
  const buffers = { nullBitmap: bitmap(length), valueOffsets: offsetsFor(type, length) };
  return makeColumn({ type, length, nullCount: length, data: new Uint8Array(0), ...buffers });
}

function validityOf(values: Values): { nullCount: number; nullBitmap?: Uint8Array } {
  let nullCount = 0;
  for (let at = 0; at < values.length; at++) if ((values[at] ?? null) === null) nullCount++;
  if (nullCount === 0) return { nullCount };
  return { nullCount, nullBitmap: bitsWhere(values, (value) => value !== null && value !== undefined) };
}

function bitsWhere(values: Values, isSet: (value: Value | undefined) => boolean): Uint8Array {
  const bits = bitmap(values.length);
  for (let at = 0; at < values.length; at++) if (isSet(values[at])) setBit(bits, at);
  return bits;
}

function numbers(type: DataType, values: Values): ArrayBufferView {
  // A null becomes 0, as below, but `undefined` would become NaN.
  if (type.ArrayType === Float64Array && !values.includes(undefined)) return new Float64Array(values as number[]);
  const array: Record<number, unknown> & ArrayBufferView = new type.ArrayType(values.length);
  const half = kindOf(type) === 'float' && bitsOf(type) === 16;
  for (let at = 0; at < values.length; at++) {
    const value = values[at];
    if (value === null || value === undefined) continue;
    array[at] = half ? numberToHalf(value as number) : value;
  }
  return array;
}

function decimals(words: number, values: Values): Uint32Array {
  const array = new Uint32Array(values.length * words);
  for (let at = 0; at < values.length; at++) {
    let rest = (values[at] ?? 0n) as bigint;
    for (let word = 0; word < words; word++) {
      array[at * words + word] = Number(rest & 0xffff_ffffn);
      rest >>= 32n;
    }
  }
  return array;
}

export function offsetsFor(type: DataType, length: number): Int32Array | BigInt64Array {
  return isLarge(type) ? new BigInt64Array(length + 1) : new Int32Array(length + 1);
}

export function setOffset(offsets: Int32Array | BigInt64Array, at: number, offset: number): void {
  if (offsets instanceof BigInt64Array) offsets[at] = BigInt(offset);
  else offsets[at] = offset;
}

/** Average length up to which joining the texts is faster than two calls for each. */
const JOINED_LENGTH_MAX = 256;

/** Encodes ASCII strings in one call. Returns null for any other values. */
function asciiTexts(type: DataType, values: Values): Pick<Parts, 'data' | 'valueOffsets'> | null {
  if (isLarge(type)) return null;
  const valueOffsets = new Int32Array(values.length + 1);
  let length = 0;
  for (let row = 0; row < values.length; row++) {
    const value = values[row];
    if (typeof value === 'string') length += value.length;
    else if (value !== null && value !== undefined) return null;
    valueOffsets[row + 1] = length;
  }
  if (length > Math.min(values.length * JOINED_LENGTH_MAX, constants.MAX_STRING_LENGTH)) return null;
  // A null is joined as the empty string. Any other character than ASCII takes more bytes, and does not fit.
  const data = new Uint8Array(length);
  return ENCODER.encodeInto(values.join(''), data).read === length ? { data, valueOffsets } : null;
}

function byteStrings(type: DataType, values: Values): Pick<Parts, 'data' | 'valueOffsets'> {
  const valueOffsets = offsetsFor(type, values.length);
  let bytes = 0;
  values.forEach((value, at) => {
    bytes += typeof value === 'string' ? Buffer.byteLength(value) : ((value as Uint8Array | null)?.length ?? 0);
    setOffset(valueOffsets, at + 1, bytes);
  });
  const data = Buffer.allocUnsafeSlow(bytes);
  let end = 0;
  for (const value of values) {
    if (typeof value === 'string') end += data.write(value, end);
    else if (value) {
      data.set(value as Uint8Array, end);
      end += (value as Uint8Array).length;
    }
  }
  assert(end === bytes, 'all measured bytes were written');
  return { valueOffsets, data: new Uint8Array(data.buffer, data.byteOffset, bytes) };
}

function fixedBytes(width: number, values: Values): Uint8Array {
  const data = new Uint8Array(values.length * width);
  values.forEach((value, at) => {
    if (value) data.set((value as Uint8Array).subarray(0, width), at * width);
  });
  return data;
}

function listColumn(base: Parts, values: Values): Data {
  const lists = values.map((value) => (value ?? []) as readonly Value[]);
  const valueOffsets = offsetsFor(base.type, lists.length);
  let count = 0;
  lists.forEach((list, at) => {
    count += list.length;
    setOffset(valueOffsets, at + 1, count);
  });
  const element = elementOf(base.type).type as DataType;
  const hasArrays = typeText(element) === 'float64' && lists.some(ArrayBuffer.isView);
  const child = hasArrays ? floatItems(element, lists, count) : listItems(base.type, lists);
  return makeColumn({ ...base, valueOffsets, child });
}

function listItems(type: DataType, lists: readonly (readonly Value[])[]): Data {
  const elements: Value[] = [];
  const map = kindOf(type) === 'map';
  const element = elementOf(type).type as DataType;
  const [key, entry] = map ? element.children.map((field) => field.name) : [];
  for (const list of lists) {
    for (const item of list)
      elements.push(map ? { [key!]: (item as Value[])[0]!, [entry!]: (item as Value[])[1]! } : item);
  }
  return dataOf(element, elements);
}

/** Builds the items of float lists with one bulk copy per list. Only plain arrays can contain nulls. */
function floatItems(type: DataType, lists: readonly Values[], length: number): Data {
  const data = new Float64Array(length);
  const nulls: number[] = [];
  let end = 0;
  for (const list of lists) {
    data.set(list as readonly number[], end);
    for (let at = 0; Array.isArray(list) && at < list.length; at++)
      if ((list[at] ?? null) === null) nulls.push(end + at);
    end += list.length;
  }
  if (nulls.length === 0) return makeColumn({ type, length, nullCount: 0, data });
  const nullBitmap = bitmap(length);
  setBits(nullBitmap, 0, length);
  for (const at of nulls) clearBit(nullBitmap, at);
  return makeColumn({ type, length, nullCount: nulls.length, nullBitmap, data });
}

/** A null list still occupies its elements. */
function fixedElements(type: FixedSizeList, values: Values): Data {
  const elements = values.flatMap((value) =>
    Array.from({ length: type.listSize }, (_, at) => (value as readonly Value[] | null)?.[at] ?? null),
  );
  return dataOf(elementOf(type).type, elements);
}

function structColumns(fields: readonly Field[], values: Values): Data[] {
  return fields.map((field) =>
    dataOf(
      field.type,
      values.map((value) => (value as StructValue | null)?.[field.name]),
    ),
  );
}

/** Rounds to the nearest binary16, ties to even. */
export function numberToHalf(value: number): number {
  const sign = value < 0 || Object.is(value, -0) ? 0x8000 : 0;
  const size = Math.abs(value);
  if (Number.isNaN(value)) return 0x7e00;
  if (size >= 65_520) return sign | 0x7c00;
  // Steps are 2^-24 below 2^-14; above, there are 1,024 steps between two powers of two.
  const exponent = Math.max(-14, Math.floor(Math.log2(size || 1)));
  const steps = roundToEven(size / 2 ** (exponent - 10));
  // Rounding up to 2,048 steps carries into the exponent, because both are added.
  return sign | (size === 0 ? 0 : ((exponent + 14) << 10) + steps);
}

function roundToEven(value: number): number {
  const floor = Math.floor(value);
  const rest = value - floor;
  if (rest !== 0.5) return Math.round(value);
  return floor % 2 === 0 ? floor : floor + 1;
}
