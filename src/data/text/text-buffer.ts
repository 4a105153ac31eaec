/**
 * TextBuffer: collects UTF-8 for one piece of output, so that writers need no string per row or cell.
 */
import { KIB, MIB } from '../../base/units.ts';
import { lowestBit } from './cell-words.ts';

const FIRST_BYTES = 1 * KIB;
/** A buffer that a long row has grown beyond this size is not reused. */
const REUSED_BYTES_MAX = 1 * MIB;
/** Up to this length, a loop copies ASCII faster than a call of `Buffer.write`. */
const LOOPED_CHARACTERS_MAX = 24;
/** Up to this length, a loop copies bytes faster than a call of `set`. */
const LOOPED_BYTES_MAX = 96;
/** Integers are split at this power of ten, so that their digits are computed with 32-bit arithmetic. */
const GROUP = 1e9;
const GROUP_DIGITS = 9;
const FRACTION_DIGITS_MAX = 6;
const MINUS = 0x2d;
const POINT = 0x2e;
const ASCII_MAX = 0x7f;

export class TextBuffer {
  /** The number of bytes written. A writer may lower it to discard the last ones. */
  length = 0;
  #bytes = Buffer.allocUnsafe(FIRST_BYTES);
  #view = viewOf(this.#bytes);

  /** Returns the storage, with room for `count` bytes after `length`. It is valid until the next call of any method. */
  reserve(count: number): Buffer {
    if (this.length + count > this.#bytes.length) this.#resize(Math.ceil(1.5 * (this.length + count)));
    return this.#bytes;
  }

  /** Like `reserve`, as a view. */
  reserveView(count: number): DataView {
    this.reserve(count);
    return this.#view;
  }

  addByte(byte: number): void {
    this.reserve(1)[this.length++] = byte;
  }

  addBytes(bytes: Uint8Array): void {
    this.reserve(bytes.length).set(bytes, this.length);
    this.length += bytes.length;
  }

  /** Appends the bytes `[start, end)` of the source. */
  addRange(source: DataView, start: number, end: number): void {
    if (end - start > LOOPED_BYTES_MAX) {
      this.addBytes(new Uint8Array(source.buffer, source.byteOffset + start, end - start));
      return;
    }
    this.reserve(end - start);
    const view = this.#view;
    let from = start;
    let to = this.length;
    for (; from + 4 <= end; from += 4, to += 4) view.setInt32(to, source.getInt32(from, true), true);
    for (; from < end; from++, to++) view.setUint8(to, source.getUint8(from));
    this.length = to;
  }

  addText(text: string): void {
    if (text.length <= LOOPED_CHARACTERS_MAX && this.#addAscii(text)) return;
    // A UTF-16 unit takes at most three bytes. Only long text is worth measuring.
    const bytesMax = text.length <= FIRST_BYTES ? 3 * text.length : Buffer.byteLength(text);
    this.length += this.reserve(bytesMax).write(text, this.length);
  }

  /** Appends a safe integer in decimal. */
  addInteger(value: number): void {
    if (value < 0) this.addByte(MINUS);
    const magnitude = Math.abs(value);
    if (magnitude < GROUP) this.addDigits(magnitude | 0);
    else {
      const low = magnitude % GROUP;
      this.addDigits(((magnitude - low) / GROUP) | 0);
      this.addDigits(low | 0, GROUP_DIGITS);
    }
  }

  /** Appends the last `count` decimal digits of an integer in `[0, 2^31)`. */
  addDigits(value: number, count = digitCount(value)): void {
    this.length = putDigits(this.reserveView(count), this.length, value, count);
  }

  /**
   * Appends a fraction of at most nine digits, six of them behind its point, as `String` writes it. For any other number
   * it returns false, and appends nothing. No other decimal of this length has the same float.
   */
  addFraction(value: number): boolean {
    const size = Math.abs(value);
    if (Number.isInteger(size)) return false;
    for (let count = 1, scale = 10; count <= FRACTION_DIGITS_MAX && size * scale < GROUP; count++, scale *= 10) {
      const digits = (size * scale + 0.5) | 0;
      if (digits / scale !== size) continue;
      if (value < 0) this.addByte(MINUS);
      this.addDigits((digits / scale) | 0);
      this.addByte(POINT);
      this.addDigits(digits, count);
      return true;
    }
    return false;
  }

  /** Returns the bytes, and empties the buffer. With `lends`, they are valid only until it is written again. */
  take(lends = false): Uint8Array {
    const written = this.#bytes.subarray(0, this.length);
    this.length = 0;
    if (this.#bytes.length <= REUSED_BYTES_MAX) return lends ? written : Buffer.from(written);
    this.#resize(FIRST_BYTES);
    return written;
  }

  /** Returns false, and appends nothing, if the text is not ASCII. */
  #addAscii(text: string): boolean {
    const bytes = this.reserve(text.length);
    for (let at = 0; at < text.length; at++) {
      const code = text.charCodeAt(at);
      if (code > ASCII_MAX) return false;
      bytes[this.length + at] = code;
    }
    this.length += text.length;
    return true;
  }

  #resize(size: number): void {
    const bytes = Buffer.allocUnsafe(size);
    this.#bytes.copy(bytes, 0, 0, this.length);
    this.#bytes = bytes;
    this.#view = viewOf(bytes);
  }
}

export function viewOf({ buffer, byteOffset, length }: Uint8Array): DataView {
  return new DataView(buffer, byteOffset, length);
}

/** Writes an integer in `(-2^31, 2^31)` at a position, and returns the one behind it. It needs room for 11 bytes. */
export function putInteger(view: DataView, at: number, value: number): number {
  view.setUint8(at, 0x2d);
  const start = (at - (value >> 31)) | 0;
  const size = Math.abs(value) | 0;
  if (size < 10_000) return putFirstDigits(view, start, size);
  if (size >= 100_000_000) return putDigits(view, start, size, digitCount(size));
  const high = (size / 10_000) | 0;
  const end = putFirstDigits(view, start, high);
  view.setInt32(end, fourDigits((size - Math.imul(high, 10_000)) | 0) | 0x30303030, true);
  return (end + 4) | 0;
}

/** Returns the digits of a number below 10,000 as the bytes of a word. The products divide by 100 and by 10. */
function fourDigits(value: number): number {
  const hundreds = Math.imul(value, 5243) >>> 19;
  const pairs = hundreds | ((value - Math.imul(hundreds, 100)) << 16);
  const tens = (Math.imul(pairs, 103) >>> 10) & 0x000f000f;
  return tens | ((pairs - Math.imul(tens, 10)) << 8);
}

/** Writes a number below 10,000 without its leading zeros, and without a branch on its length. */
function putFirstDigits(view: DataView, at: number, value: number): number {
  const digits = fourDigits(value);
  const zeros = lowestBit(digits | 0x01000000) >> 3;
  view.setInt32(at, (digits | 0x30303030) >> (zeros << 3), true);
  return (at + 4 - zeros) | 0;
}

function putDigits(view: DataView, start: number, value: number, count: number): number {
  let rest = value;
  for (let at = start + count - 1; at >= start; at--) {
    const next = (rest / 10) | 0;
    view.setUint8(at, 0x30 + rest - 10 * next);
    rest = next;
  }
  return start + count;
}

function digitCount(value: number): number {
  if (value < 1e2) return value < 10 ? 1 : 2;
  if (value < 1e4) return value < 1e3 ? 3 : 4;
  if (value < 1e6) return value < 1e5 ? 5 : 6;
  if (value < 1e8) return value < 1e7 ? 7 : 8;
  return value < 1e9 ? 9 : 10;
}
