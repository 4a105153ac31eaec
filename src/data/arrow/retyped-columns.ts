/**
 * Gives a column another type without decoding its rows. Lists and structs keep their offsets and nulls, and numbers
 * are converted as one array.
 */

import type { Data, DataType } from 'apache-arrow';
import { bitmap, copyBits } from './bits.ts';
import { makeColumn } from './column-builder.ts';
import { bitsOf, isLarge, kindOf, typeText } from './column-type.ts';

const WORD = 2 ** 32;

/** Returns the lists with converted items. `convert` gets only the items of this slice. */
export function withItems(lists: Data, type: DataType, convert: (items: Data) => Data): Data {
  const { length, valueOffsets: offsets } = lists;
  const start = Number(offsets[0] ?? 0);
  const ends = new Int32Array(length + 1);
  for (let row = 1; row <= length; row++) ends[row] = Number(offsets[row]) - start;
  const valueOffsets = isLarge(type) ? BigInt64Array.from(ends, BigInt) : ends;
  const child = convert(lists.children[0]!.slice(start, ends[length]!));
  return makeColumn({ ...rowsLike(lists, type), valueOffsets, child });
}

/** Returns the structs with other columns of the same length. */
export function withChildren(structs: Data, type: DataType, children: Data[]): Data {
  return makeColumn({ ...rowsLike(structs, type), children });
}

/** Converts between numeric types. Returns null for other types, or if a value would change or is an unsafe integer. */
export function sameNumbers(column: Data, type: DataType): Data | null {
  if (!hasNumbers(column.type) || !hasNumbers(type)) return null;
  const stored = column.values.subarray(0, column.length);
  const numbers: Float64Array | null = stored instanceof BigInt64Array ? fromInt64(stored) : stored;
  const data = numbers && (typeText(type) === 'int64' ? toInt64(numbers) : converted(numbers, type));
  return data && makeColumn({ ...rowsLike(column, type), data });
}

function hasNumbers(type: DataType): boolean {
  return kindOf(type) === 'int' ? typeText(type) !== 'uint64' : kindOf(type) === 'float' && bitsOf(type) > 16;
}

function converted(numbers: Float64Array, type: DataType): Float64Array | null {
  const copy: Float64Array = new type.ArrayType(numbers);
  const isFloat = kindOf(type) === 'float';
  for (let at = 0; at < copy.length; at++)
    if (copy[at] !== numbers[at] && !(isFloat && Number.isNaN(numbers[at]))) return null;
  return copy;
}

/** Works on 32-bit words, like `fromInt64`, to avoid allocating a bigint per value. */
function toInt64(numbers: Float64Array): BigInt64Array | null {
  const words = new Int32Array(2 * numbers.length);
  for (let at = 0; at < numbers.length; at++) {
    const number = numbers[at]!;
    const low = number | 0;
    if (low !== number && !Number.isSafeInteger(number)) return null;
    words[2 * at] = low;
    // Most values fit 32 bits, and need no division.
    words[2 * at + 1] = low === number ? low >> 31 : Math.floor(number / WORD);
  }
  return new BigInt64Array(words.buffer);
}

function fromInt64({ buffer, byteOffset, length }: BigInt64Array): Float64Array | null {
  const words = new Int32Array(buffer, byteOffset, 2 * length);
  const numbers = new Float64Array(length);
  for (let at = 0; at < length; at++) {
    const number = words[2 * at + 1]! * WORD + (words[2 * at]! >>> 0);
    if (!Number.isSafeInteger(number)) return null;
    numbers[at] = number;
  }
  return numbers;
}

/** Returns the length and null bitmap of a slice, rebased to offset 0. */
function rowsLike({ length, nullCount, nullBitmap: bits, offset }: Data, type: DataType) {
  if (nullCount === 0) return { type, length, nullCount };
  const nullBitmap = bitmap(length);
  copyBits(bits, offset, length, nullBitmap, 0);
  return { type, length, nullCount, nullBitmap };
}
