/**
 * ScalarColumn: a growing column whose values are all numbers, all strings or all booleans, apart from nulls. It keeps
 * them as Arrow does, so it holds no object that the garbage collector would have to trace.
 */
import { Buffer } from 'node:buffer';
import type { Data, DataType } from 'apache-arrow';
import { KIB } from '../../base/units.ts';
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
const LOOP_LENGTH_MAX = 40;
const UTF8_BYTES_PER_UNIT_MAX = 3;
const ASCII_MAX = 0x7f;

export class ScalarColumn {
  /** The type of the first value that was set. */
  #type: 'number' | 'string' | 'boolean' | null = null;
  #isNull = new Uint8Array(0);
  /** Numbers and booleans, or the end of each string in `#bytes`. */
  #numbers = new Float64Array(0);
  #bytes = Buffer.alloc(0);

  /** Makes room for this many values. */
  reserve(capacity: number): void {
    const isNull = new Uint8Array(capacity);
    const numbers = new Float64Array(capacity);
    isNull.set(this.#isNull);
    numbers.set(this.#numbers);
    this.#isNull = isNull;
    this.#numbers = numbers;
  }

  /** Sets the value after the `index` first ones. Returns the bytes of its text, or MISFIT. */
  set(index: number, value: unknown): number {
    this.#isNull[index] = value === null ? 1 : 0;
    if (typeof value === 'number') return this.#setNumber(index, value, 'number');
    if (typeof value === 'string') return this.#setText(index, value);
    if (typeof value === 'boolean') return this.#setNumber(index, Number(value), 'boolean');
    if (value !== null) return MISFIT;
    this.#numbers[index] = this.#type === 'string' ? this.#startOf(index) : 0;
    return 0;
  }

  get(index: number): Scalar {
    if (this.#isNull[index] === 1) return null;
    const number = this.#numbers[index]!;
    if (this.#type === 'string') return this.#bytes.toString('utf8', this.#startOf(index), number);
    return this.#type === 'boolean' ? number === 1 : number;
  }

  /** Returns a few values that have the same common kind (row-shape.ts) as the first `count`. */
  samples(count: number): Scalar[] {
    const first = this.#isNull.subarray(0, count).indexOf(0);
    if (first < 0 || this.#type !== 'number') return [first < 0 ? null : this.get(first)];
    const numbers = this.#numbers;
    const kind = kindOfNumber(numbers[first]!);
    let other = first;
    while (other < count && (this.#isNull[other] === 1 || kindOfNumber(numbers[other]!) === kind)) other++;
    return other === count ? [numbers[first]!] : [numbers[first]!, numbers[other]!];
  }

  /** Returns a view of the values `[start, end)`. @param type the one that the samples have */
  data(type: DataType, start: number, end: number): Data {
    const length = end - start;
    const isNull = this.#isNull.subarray(start, end);
    const nullCount = isNull.includes(1) ? isNull.reduce((sum, flag) => sum + flag, 0) : 0;
    if (nullCount === length) return nullColumn(type, length);
    const base = { type, length, nullCount, ...(nullCount > 0 && { nullBitmap: bitsOf(isNull, 0) }) };
    const numbers = this.#numbers.subarray(start, end);
    if (kindOf(type) === 'float') return makeColumn({ ...base, data: numbers });
    if (kindOf(type) === 'bool') return makeColumn({ ...base, data: bitsOf(numbers, 1) });
    const from = this.#startOf(start);
    const valueOffsets = new Int32Array(length + 1);
    for (let at = 0; at < length; at++) valueOffsets[at + 1] = numbers[at]! - from;
    return makeColumn({ ...base, valueOffsets, data: new Uint8Array(this.#bytes.buffer, from, valueOffsets[length]) });
  }

  #setNumber(index: number, value: number, type: 'number' | 'boolean'): number {
    this.#type ??= type;
    this.#numbers[index] = value;
    return this.#type === type ? 0 : MISFIT;
  }

  #setText(index: number, text: string): number {
    const { length } = text;
    this.#type ??= 'string';
    if (this.#type !== 'string' || length > TEXT_LENGTH_MAX) return MISFIT;
    const start = this.#startOf(index);
    const bytes = this.#withRoom(start + UTF8_BYTES_PER_UNIT_MAX * length);
    let written = 0;
    for (; written < length && length <= LOOP_LENGTH_MAX; written++) {
      const unit = text.charCodeAt(written);
      if (unit > ASCII_MAX) break;
      bytes[start + written] = unit;
    }
    if (written < length) written = bytes.write(text, start);
    // UTF-8 has no encoding for half of a surrogate pair.
    if (written > length && !isWellFormed(text)) return MISFIT;
    this.#numbers[index] = start + written;
    return written;
  }

  #startOf(index: number): number {
    return index === 0 ? 0 : this.#numbers[index - 1]! | 0;
  }

  #withRoom(end: number): Buffer {
    const bytes = this.#bytes;
    if (end <= bytes.length) return bytes;
    const grown = Buffer.allocUnsafeSlow(2 * end);
    grown.set(bytes);
    this.#bytes = grown;
    return grown;
  }
}

/** Returns a bitmap of the places that have this value. */
function bitsOf(values: Uint8Array | Float64Array, wanted: number): Uint8Array {
  const bits = bitmap(values.length);
  for (let at = 0; at < values.length; at++) if (values[at] === wanted) setBit(bits, at);
  return bits;
}
