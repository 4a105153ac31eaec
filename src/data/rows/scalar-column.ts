/**
 * ScalarColumn: a growing column whose values are all numbers, all strings or all booleans, apart from nulls. It keeps
 * them as Arrow does, so it holds no object that the garbage collector would have to trace.
 */
import { Buffer } from 'node:buffer';
import type { Data, DataType } from 'apache-arrow';
import { KIB, MIB } from '../../base/units.ts';
import { isWellFormed } from '../../state/model/text.ts';
import { bitmap, setBit } from '../arrow/bits.ts';
import { makeColumn, nullColumn } from '../arrow/column-builder.ts';
import { kindOf } from '../arrow/column-type.ts';
import { kindOfNumber } from './row-shape.ts';

export type Scalar = null | number | string | boolean;

/** What `set` returns for a value that the column cannot hold. */
export const MISFIT = -1;
/** A longer string is not worth the room that it may need, and gains nothing from being encoded early. */
const TEXT_LENGTH_MAX = 64 * KIB;
/** Up to this length, a loop encodes ASCII faster than a native call. */
export const LOOP_LENGTH_MAX = 40;
const UTF8_BYTES_PER_UNIT_MAX = 3;
const ASCII_MAX = 0x7f;
/** Room for texts is reserved by the size of the earlier ones, which may be much longer. */
const RESERVED_BYTES_MAX = 2 * MIB;

export class ScalarColumn {
  /** The type of the first value that was set. Generated code (row-setter.ts) writes into the buffers of that type. */
  type: 'number' | 'string' | 'boolean' | null = null;
  isNull = new Uint8Array(0);
  /** Numbers and booleans. */
  numbers = new Float64Array(0);
  /** The string at an index is the range of `bytes` from `ends[index]` to `ends[index + 1]`. */
  ends = new Int32Array(0);
  bytes = Buffer.alloc(0);

  /** Makes room for this many values. */
  reserve(capacity: number): void {
    const growth = capacity / Math.max(1, this.isNull.length);
    const textBytes = this.type === 'string' ? this.ends[this.isNull.length]! : 0;
    this.isNull = copiedInto(new Uint8Array(capacity), this.isNull);
    this.#resizeValues();
    if (growth * textBytes > this.bytes.length) this.#resizeBytes(Math.min(growth * textBytes, RESERVED_BYTES_MAX));
  }

  /** Forgets the values and their type, and keeps the memory. */
  clear(): void {
    this.type = null;
  }

  /** Sets the value after the `index` first ones. Returns the bytes of its text, or MISFIT. */
  set(index: number, value: unknown): number {
    this.isNull[index] = value === null ? 1 : 0;
    if (typeof value === 'number') return this.#setNumber(index, value, 'number');
    if (typeof value === 'string') return this.#setText(index, value);
    if (typeof value === 'boolean') return this.#setNumber(index, Number(value), 'boolean');
    if (value !== null) return MISFIT;
    if (this.type === 'string') this.ends[index + 1] = this.ends[index]!;
    else if (this.type !== null) this.numbers[index] = 0;
    return 0;
  }

  get(index: number): Scalar {
    if (this.isNull[index] === 1) return null;
    if (this.type === 'string') return this.bytes.toString('utf8', this.ends[index], this.ends[index + 1]);
    return this.type === 'boolean' ? this.numbers[index] === 1 : this.numbers[index]!;
  }

  /** Returns a few values that have the same common kind (row-shape.ts) as the first `count`. */
  samples(count: number): Scalar[] {
    const { isNull, numbers } = this;
    const first = isNull.subarray(0, count).indexOf(0);
    if (first < 0 || this.type !== 'number') return [first < 0 ? null : this.get(first)];
    const other = firstOfOtherKind(numbers, isNull, first, count);
    return other === count ? [numbers[first]!] : [numbers[first]!, numbers[other]!];
  }

  /** Returns a view of the values `[start, end)`. @param type the one that the samples have */
  data(type: DataType, start: number, end: number): Data {
    const length = end - start;
    const isNull = Buffer.from(this.isNull.buffer, start, length);
    const nullCount = isNull.includes(1) ? sumOf(isNull) : 0;
    if (nullCount === length) return nullColumn(type, length);
    const base = { type, length, nullCount, ...(nullCount > 0 && { nullBitmap: bitsOf(isNull, 0) }) };
    if (kindOf(type) === 'float') return makeColumn({ ...base, data: this.numbers.subarray(start, end) });
    if (kindOf(type) === 'bool') return makeColumn({ ...base, data: bitsOf(this.numbers.subarray(start, end), 1) });
    const valueOffsets = fromZero(this.ends.subarray(start, end + 1));
    const data = new Uint8Array(this.bytes.buffer, this.ends[start], valueOffsets[length]);
    return makeColumn({ ...base, valueOffsets, data });
  }

  /** Gives this type to a column that has only nulls before the index. Returns false if it has another. */
  #takes(type: 'number' | 'string' | 'boolean', index: number): boolean {
    if (this.type !== null) return this.type === type;
    this.type = type;
    this.#resizeValues();
    if (type === 'string') this.ends.fill(0, 0, index + 1);
    else this.numbers.fill(0, 0, index);
    return true;
  }

  #setNumber(index: number, value: number, type: 'number' | 'boolean'): number {
    if (!this.#takes(type, index)) return MISFIT;
    this.numbers[index] = value;
    return 0;
  }

  #setText(index: number, text: string): number {
    const { length } = text;
    if (!this.#takes('string', index) || length > TEXT_LENGTH_MAX) return MISFIT;
    const start = this.ends[index]!;
    const end = start + UTF8_BYTES_PER_UNIT_MAX * length;
    if (end > this.bytes.length) this.#resizeBytes(2 * end);
    const { bytes } = this;
    let written = 0;
    for (; written < length && length <= LOOP_LENGTH_MAX; written++) {
      const unit = text.charCodeAt(written);
      if (unit > ASCII_MAX) break;
      bytes[start + written] = unit;
    }
    if (written < length) written = bytes.write(text, start);
    // UTF-8 has no encoding for half of a surrogate pair.
    if (written > length && !isWellFormed(text)) return MISFIT;
    this.ends[index + 1] = start + written;
    return written;
  }

  #resizeValues(): void {
    const { length } = this.isNull;
    if (this.type === 'string') {
      if (this.ends.length <= length) this.ends = copiedInto(new Int32Array(length + 1), this.ends);
    } else if (this.type !== null && this.numbers.length < length)
      this.numbers = copiedInto(new Float64Array(length), this.numbers);
  }

  #resizeBytes(length: number): void {
    if (length > this.bytes.length) this.bytes = copiedInto(Buffer.allocUnsafeSlow(Math.ceil(length)), this.bytes);
  }
}

function copiedInto<T extends Uint8Array | Int32Array | Float64Array>(target: T, source: T): T {
  target.set(source);
  return target;
}

/** Returns the index of the first number of another kind than the one at `first`, or `count`. */
function firstOfOtherKind(numbers: Float64Array, isNull: Uint8Array, first: number, count: number): number {
  const kind = kindOfNumber(numbers[first]!);
  const isWhole = kind === kindOfNumber(1);
  for (let at = first; at < count; at++) {
    const number = numbers[at]!;
    if (isWhole && number > 0 && number === (number | 0)) continue;
    if (isNull[at] === 0 && kindOfNumber(number) !== kind) return at;
  }
  return count;
}

function sumOf(flags: Uint8Array): number {
  let sum = 0;
  for (let at = 0; at < flags.length; at++) sum += flags[at]!;
  return sum;
}

function fromZero(offsets: Int32Array): Int32Array {
  const first = offsets[0]!;
  const shifted = new Int32Array(offsets.length);
  for (let at = 0; at < offsets.length; at++) shifted[at] = offsets[at]! - first;
  return shifted;
}

/** Returns a bitmap of the places that have this value. */
function bitsOf(values: Uint8Array | Float64Array, wanted: number): Uint8Array {
  const bits = bitmap(values.length);
  for (let at = 0; at < values.length; at++) if (values[at] === wanted) setBit(bits, at);
  return bits;
}
