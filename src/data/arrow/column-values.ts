/**
 * Converts columns to JavaScript values without losing precision.
 *
 * apache-arrow's getters return timestamps as floating-point milliseconds and 64-bit dates as `Date`, which drops
 * nanoseconds. So writers of CSV, JSON and Parquet use this module: 64-bit values are bigints in the unit of their
 * type, and decimals are the unscaled bigint.
 *
 * Invariant: `dataOf(type, valuesOf(data))` has the same values as `data`, for every supported type.
 */

import { isAscii } from 'node:buffer';
import type { Data, DataType, FixedSizeBinary, FixedSizeList, RecordBatch } from 'apache-arrow';
import { firstIndex } from '../../base/collections/search.ts';
import { MIB } from '../../base/units.ts';
import { isBitSet } from './bits.ts';
import { bitsOf, elementOf, kindOf } from './column-type.ts';

/** A list is an array, a struct is an object without a prototype, and a map is an array of `[key, value]` pairs. */
export type Value = null | boolean | number | bigint | string | Uint8Array | readonly Value[] | StructValue;
export interface StructValue {
  readonly [name: string]: Value;
}

/** V8 copies substrings up to this length. A longer substring would keep its whole parent string in memory. */
export const COPIED_LENGTH_MAX = 12;
/** Largest text column that is decoded in one call. A larger one has long values, so a call per value is cheap. */
const DECODED_BYTES_MAX = 16 * MIB;

type ReadAt = (index: number) => Value;

/** The methods that `toString` calls after checking its arguments, which takes a third of its time. */
export interface Slices {
  latin1Slice(start: number, end: number): string;
  utf8Slice(start: number, end: number): string;
}

/** A column of text whose values are about to be read. */
export interface DecodedText {
  readonly data: Data;
  readonly bytes: Buffer & Slices;
  readonly isAscii: boolean;
  /** The bytes as Latin-1. Null if most values are too long to be copied from it. */
  readonly all: string | null;
}

/** The values of each column. */
export function batchValues(batch: RecordBatch): Value[][] {
  return batch.data.children.map(valuesOf);
}

export function valuesOf(data: Data): Value[] {
  const read = scanningReader(data);
  const values: Value[] = [];
  for (let index = 0; index < data.length; index++) values.push(read(index));
  return values;
}

/** As `reader`, for a caller that reads most values. */
export function scanningReader(data: Data): ReadAt {
  const text = decodedText(data);
  return text === null ? reader(data) : decodedReader(text);
}

/**
 * Decodes a column of short strings, such as words and ids, in one call, since the overhead of a call exceeds the cost
 * of decoding one value. Null for a column of another type, or with too many bytes.
 */
export function decodedText(data: Data): DecodedText | null {
  const bytes = textBytes(data);
  if (bytes === null) return null;
  const all = bytes.length <= data.length * COPIED_LENGTH_MAX ? bytes.toString('latin1') : null;
  return { data, bytes, isAscii: isAscii(bytes), all };
}

export function decodedReader({ data, bytes, isAscii: hasOnlyAscii, all }: DecodedText): ReadAt {
  const offsets = data.valueOffsets;
  const first = offsets[0]!;
  return withNulls(data, (index) => {
    const start = offsets[index]! - first;
    const end = offsets[index + 1]! - first;
    if (all !== null && end - start <= COPIED_LENGTH_MAX && (hasOnlyAscii || isAsciiRange(bytes, start, end)))
      return all.slice(start, end);
    return hasOnlyAscii ? bytes.latin1Slice(start, end) : bytes.utf8Slice(start, end);
  });
}

function isAsciiRange(bytes: Uint8Array, start: number, end: number): boolean {
  let bits = 0;
  for (let at = start; at < end; at++) bits |= bytes[at]!;
  return bits < 0x80;
}

/**
 * As `reader`, but ASCII text is decoded at once. Each value keeps the whole column in memory, so the caller must not
 * keep any.
 */
export function transientReader(data: Data): ReadAt {
  const bytes = textBytes(data);
  if (bytes === null || !isAscii(bytes)) return scanningReader(data);
  const all = bytes.toString('latin1');
  const offsets = data.valueOffsets;
  const first = offsets[0]!;
  return withNulls(data, (index) => all.slice(offsets[index]! - first, offsets[index + 1]! - first));
}

/** The bytes of a text column. Null if they are too many. */
function textBytes({ type, length, values, valueOffsets: offsets }: Data): DecodedText['bytes'] | null {
  if (kindOf(type) !== 'utf8' || !(offsets instanceof Int32Array) || length === 0) return null;
  const bytes = Buffer.from(values.buffer, values.byteOffset + offsets[0]!, offsets[length]! - offsets[0]!);
  return bytes.length <= DECODED_BYTES_MAX ? (bytes as DecodedText['bytes']) : null;
}

/** Returns a function that reads the value at an index of this slice. */
export function reader(data: Data): ReadAt {
  return withNulls(data, validReader(data));
}

export function withNulls(data: Data, read: ReadAt): ReadAt {
  const bits = validityOf(data);
  const { offset } = data;
  return bits === null ? read : (index) => (isBitSet(bits, offset + index) ? read(index) : null);
}

/** Returns the bitmap in which bit `data.offset + row` is clear for a null. Null if no bit needs to be read. */
export function validityOf({ nullCount, nullBitmap }: Data): Uint8Array | null {
  return nullCount > 0 && nullBitmap?.length > 0 ? nullBitmap : null;
}

function validReader(data: Data): ReadAt {
  const values = data.values as ArrayLike<number | bigint>;
  switch (kindOf(data.type)) {
    case 'bool':
      return (index) => isBitSet(data.values, data.offset + index);
    case 'float':
      return bitsOf(data.type) === 16 ? (index) => halfToNumber(values[index] as number) : (index) => values[index]!;
    case 'int':
    case 'date':
    case 'time':
    case 'timestamp':
    case 'duration':
      return (index) => values[index]!;
    case 'decimal':
      return decimalReader(data);
    case 'utf8':
      return textReader(data);
    case 'binary':
      return bytesReader(data);
    case 'fixed-binary':
      return (index) => fixedBytes(data, index);
    case 'dictionary':
      return dictionaryReader(data);
    case 'null':
      return () => null;
    default:
      return nestedReader(data);
  }
}

function fixedBytes(data: Data, index: number): Uint8Array {
  const width = (data.type as FixedSizeBinary).byteWidth;
  return data.values.subarray(index * width, (index + 1) * width);
}

function bytesReader({ values, valueOffsets }: Data): (index: number) => Uint8Array {
  return (index) => values.subarray(Number(valueOffsets[index]), Number(valueOffsets[index + 1]));
}

function textReader({ values, valueOffsets }: Data): ReadAt {
  const text = Buffer.from(values.buffer, values.byteOffset, values.byteLength);
  return (index) => text.toString('utf8', Number(valueOffsets[index]), Number(valueOffsets[index + 1]));
}

/** Two's complement in 32-bit words, least significant first. */
function decimalReader({ type, values }: Data): ReadAt {
  const words = bitsOf(type) / 32;
  return (index) => {
    let value = 0n;
    for (let word = words - 1; word >= 0; word--) value = (value << 32n) | BigInt(values[index * words + word]);
    return BigInt.asIntN(words * 32, value);
  };
}

function dictionaryReader(data: Data): ReadAt {
  const chunks = data.dictionary?.data ?? [];
  const readers = chunks.map(reader);
  const locate = locateIn(chunks);
  return (index) => {
    const { chunk, at } = locate(Number(data.values[index]));
    return readers[chunk]!(at);
  };
}

function nestedReader(data: Data): ReadAt {
  const { type, children, valueOffsets } = data;
  if (kindOf(type) === 'struct') {
    const names = (type.children ?? []).map((field) => field.name);
    const readers = children.map(reader);
    return (index) => structOf(names, (at) => readers[at]!(index));
  }
  const read = reader(children[0]!);
  const size = kindOf(type) === 'fixed-list' ? (type as FixedSizeList).listSize : null;
  const start = (index: number) => (size === null ? Number(valueOffsets[index]) : index * size);
  const list = (index: number) => {
    const items: Value[] = [];
    for (let at = start(index), end = start(index + 1); at < end; at++) items.push(read(at));
    return items;
  };
  if (kindOf(type) !== 'map') return list;
  const [key, value] = (elementOf(type).type as DataType).children!.map((field) => field.name);
  return (index) => list(index).map((entry) => [(entry as StructValue)[key!]!, (entry as StructValue)[value!]!]);
}

/** Builds an object without a prototype, so that a column named `__proto__` is stored like any other. */
export function structOf(names: readonly string[], valueAt: (index: number) => Value): StructValue {
  const struct: Record<string, Value> = Object.create(null);
  names.forEach((name, index) => {
    struct[name] = valueAt(index);
  });
  return struct;
}

/** IEEE 754 binary16. */
export function halfToNumber(half: number): number {
  const sign = half & 0x8000 ? -1 : 1;
  const exponent = (half >> 10) & 0x1f;
  const fraction = half & 0x3ff;
  if (exponent === 0) return sign * 2 ** -24 * fraction;
  if (exponent === 0x1f) return fraction === 0 ? sign * Infinity : Number.NaN;
  return sign * 2 ** (exponent - 25) * (1024 + fraction);
}

/** Maps an index in the concatenated chunks to a chunk and the index in it. */
export function locateIn(chunks: readonly Data[]): (index: number) => { chunk: number; at: number } {
  if (chunks.length === 1) return (at) => ({ chunk: 0, at });
  const ends: number[] = [];
  for (const chunk of chunks) ends.push((ends.at(-1) ?? 0) + chunk.length);
  return (index) => {
    const chunk = firstIndex(ends.length - 1, (at) => index < ends[at]!);
    return { chunk, at: index - (ends[chunk - 1] ?? 0) };
  };
}
