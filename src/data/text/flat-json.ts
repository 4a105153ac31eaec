/**
 * Scans JSON objects whose values are scalars straight into columns, without an object or a string for each row.
 *
 * Invariant: the scanner never throws. It gives up on all lines if one is invalid, or has a key or a value that the
 * general reader might refuse or convert in another way. That reader then takes them (json-reader.ts).
 *
 * The bytes of JSON's syntax are literals, since in the bundle a named constant is a variable that each loop would read.
 */
import type { Data, DataType } from 'apache-arrow';
import { orNull } from '../../base/failures/or-null.ts';
import { bitmap, setBit } from '../arrow/bits.ts';
import { makeColumn } from '../arrow/column-builder.ts';
import { isShortest, POINT, shortDecimal, shortInteger, smallInteger } from './cell-numbers.ts';
import { losesDigits } from './changed-cells.ts';
import { isInt64 } from './text-cells.ts';

/**
 * - `written-float`: a float that is written as JavaScript would write it.
 * - `spelled`: a number that is stored as its text.
 */
export type FlatKind = 'int' | 'float' | 'written-float' | 'spelled' | 'bool' | 'text';

export interface FlatField {
  readonly name: string;
  readonly type: DataType;
  readonly kind: FlatKind;
}

export interface ScannedColumn {
  readonly name: string;
  readonly data: Data;
  /** The number of objects that have this key. */
  readonly rows: number;
  readonly hasNull: boolean;
}

/** Returned instead of a position to give up. */
const REFUSED = -1;
/** A longer number is left to the general reader, which limits its digits. */
const NUMBER_BYTES_MAX = 40;
const NUMBER = /^-?(0|[1-9]\d*)(\.\d+)?([eE][+-]?\d+)?$/;
const INTEGER = /^-?[1-9]\d*$/;

/** @param lines valid UTF-8, one object each. @returns null if the general reader must take them */
export function scanFlatLines(lines: readonly Uint8Array[], fields: readonly FlatField[]): ScannedColumn[] | null {
  const columns = fields.map((field) => new FlatColumn(field, lines.length));
  const scanner = new LineScanner(columns);
  for (let row = 0; row < lines.length; row++) if (!scanner.add(lines[row]!, row)) return null;
  return columns.map((column) => column.scanned());
}

class LineScanner {
  readonly #columns: readonly FlatColumn[];
  /** The columns by the bytes of their keys, as Latin-1. */
  readonly #places: ReadonlyMap<string, number>;
  /** A copy of the current line, and then a NUL, which ends every loop. */
  #bytes = Buffer.alloc(0);

  constructor(columns: readonly FlatColumn[]) {
    this.#columns = columns;
    this.#places = new Map(columns.map(({ key }, at) => [key.toString('latin1'), at]));
  }

  add(line: Uint8Array, row: number): boolean {
    if (line.length >= this.#bytes.length) this.#bytes = Buffer.alloc(2 * line.length + 1);
    const bytes = this.#bytes;
    const columns = this.#columns;
    bytes.set(line);
    bytes[line.length] = 0;
    let at = afterSpace(bytes, 0);
    if (bytes[at] !== 0x7b) return false;
    for (let place = 0; ; place++) {
      at = afterSpace(bytes, at + 1);
      // Most objects have their keys in the order of the columns.
      if (place === columns.length || !hasBytes(bytes, at, columns[place]!.key)) place = this.#placeOf(at);
      if (place === REFUSED) return false;
      const column = columns[place]!;
      at = afterSpace(bytes, at + column.key.length);
      if (bytes[at] !== 0x3a) return false;
      at = column.add(bytes, afterSpace(bytes, at + 1), line.length, row);
      if (at === REFUSED) return false;
      at = afterSpace(bytes, at);
      if (bytes[at] !== 0x2c) return bytes[at] === 0x7d && afterSpace(bytes, at + 1) === line.length;
    }
  }

  #placeOf(start: number): number {
    const end = this.#bytes[start] === 0x22 ? stringEnd(this.#bytes, start) : REFUSED;
    return end === REFUSED ? REFUSED : (this.#places.get(this.#bytes.toString('latin1', start, end)) ?? REFUSED);
  }
}

class FlatColumn {
  /** The name as JSON. A key with needless escapes matches no column. */
  readonly key: Buffer;
  readonly #field: FlatField;
  readonly #kind: FlatKind;
  readonly #length: number;
  readonly #valid: Uint8Array;
  readonly #floats: Float64Array;
  /** The same memory as 32-bit halves of integers. */
  readonly #halves: Int32Array;
  readonly #bits: Uint8Array;
  /** The end of each text. It stays 0 for a null until the last row. */
  readonly #ends: Int32Array;
  #text = Buffer.alloc(0);
  #textEnd = 0;
  #lastRow = -1;
  #keyCount = 0;
  #valueCount = 0;

  constructor(field: FlatField, length: number) {
    const { name, kind } = field;
    const isText = kind === 'text' || kind === 'spelled';
    this.key = Buffer.from(JSON.stringify(name));
    this.#field = field;
    this.#kind = kind;
    this.#length = length;
    this.#valid = bitmap(length);
    this.#floats = new Float64Array(isText || kind === 'bool' ? 0 : length);
    this.#halves = new Int32Array(this.#floats.buffer);
    this.#bits = bitmap(kind === 'bool' ? length : 0);
    this.#ends = new Int32Array(isText ? length + 1 : 0);
  }

  /** Reads the value at `start`, and returns the position behind it. */
  add(bytes: Buffer, start: number, lineEnd: number, row: number): number {
    if (row === this.#lastRow) return REFUSED;
    this.#lastRow = row;
    this.#keyCount++;
    if (bytes[start] === 0x6e) return hasBytes(bytes, start, NULL) ? start + NULL.length : REFUSED;
    this.#valueCount++;
    setBit(this.#valid, row);
    const kind = this.#kind;
    if (kind === 'text') return bytes[start] === 0x22 ? this.#addString(bytes, start, lineEnd, row) : REFUSED;
    if (kind === 'bool') return this.#addBoolean(bytes, start, row);
    const end = numberEnd(bytes, start);
    if (end - start > NUMBER_BYTES_MAX) return REFUSED;
    if (kind === 'int') return this.#addInteger(bytes, start, end, row) ? end : REFUSED;
    if (kind === 'spelled') return this.#addSpelled(bytes, start, end, row) ? end : REFUSED;
    return this.#addFloat(bytes, start, end, row) ? end : REFUSED;
  }

  scanned(): ScannedColumn {
    const { name, type } = this.#field;
    const nullCount = this.#length - this.#valueCount;
    const base = { type, length: this.#length, nullCount, ...(nullCount > 0 && { nullBitmap: this.#valid }) };
    const data = makeColumn({ ...base, ...this.#buffers() });
    return { name, data, rows: this.#keyCount, hasNull: this.#keyCount > this.#valueCount };
  }

  #buffers(): { data: ArrayBufferView; valueOffsets?: Int32Array } {
    switch (this.#kind) {
      case 'int':
        return { data: new BigInt64Array(this.#floats.buffer) };
      case 'float':
      case 'written-float':
        return { data: this.#floats };
      case 'bool':
        return { data: this.#bits };
      case 'text':
      case 'spelled':
        if (this.#valueCount < this.#length) fillEnds(this.#ends);
        return { valueOffsets: this.#ends, data: new Uint8Array(this.#text.buffer, 0, this.#textEnd) };
    }
  }

  #addBoolean(bytes: Buffer, start: number, row: number): number {
    if (hasBytes(bytes, start, FALSE)) return start + FALSE.length;
    setBit(this.#bits, row);
    return hasBytes(bytes, start, TRUE) ? start + TRUE.length : REFUSED;
  }

  #addInteger(bytes: Buffer, start: number, end: number, row: number): boolean {
    const small = smallInteger(bytes, start, end);
    if (small >= 0) {
      this.#halves[2 * row] = small;
      return true;
    }
    const value = shortInteger(bytes, start, end);
    if (Number.isNaN(value)) return this.#addLongInteger(bytes.toString('latin1', start, end), row);
    this.#halves[2 * row] = value;
    this.#halves[2 * row + 1] = Math.floor(value / 2 ** 32);
    return true;
  }

  #addLongInteger(text: string, row: number): boolean {
    if (!INTEGER.test(text)) return false;
    const value = BigInt(text);
    this.#halves[2 * row] = Number(BigInt.asIntN(32, value));
    this.#halves[2 * row + 1] = Number(value >> 32n);
    return isInt64(value);
  }

  #addFloat(bytes: Buffer, start: number, end: number, row: number): boolean {
    const value = shortDecimal(bytes, start, end, POINT);
    this.#floats[row] = value;
    if (this.#kind === 'float' ? !Number.isNaN(value) : isShortest(value, bytes, start, end)) return true;
    const text = bytes.toString('latin1', start, end);
    const number = Number(text);
    this.#floats[row] = number;
    // The general reader takes an integer beyond 2^53 for a bigint.
    if (!NUMBER.test(text) || (!Number.isSafeInteger(number) && INTEGER.test(text))) return false;
    return this.#kind === 'float' ? !losesDigits(text, number) : String(number) === text;
  }

  #addSpelled(bytes: Buffer, start: number, end: number, row: number): boolean {
    const isShort = !Number.isNaN(shortDecimal(bytes, start, end, POINT));
    if (!isShort && !NUMBER.test(bytes.toString('latin1', start, end))) return false;
    const text = this.#withRoom(end - start, row);
    let to = this.#textEnd;
    for (let at = start; at < end; at++) text[to++] = bytes[at]!;
    this.#endText(to, row);
    return true;
  }

  #addString(bytes: Buffer, start: number, lineEnd: number, row: number): number {
    const text = this.#withRoom(lineEnd - start, row);
    let to = this.#textEnd;
    for (let at = start + 1; ; at++) {
      const byte = bytes[at]!;
      if (byte === 0x22) {
        this.#endText(to, row);
        return at + 1;
      }
      if (byte === 0x5c) return this.#addEscaped(bytes, start, row);
      if (byte < 0x20) return REFUSED;
      text[to++] = byte;
    }
  }

  /** The text has room, since no escape is shorter than its character. */
  #addEscaped(bytes: Buffer, start: number, row: number): number {
    const end = stringEnd(bytes, start);
    const value = end === REFUSED ? null : orNull((): string => JSON.parse(bytes.toString('utf8', start, end)));
    if (value === null) return REFUSED;
    this.#endText(this.#textEnd + this.#text.write(value, this.#textEnd), row);
    return end;
  }

  #endText(end: number, row: number): void {
    this.#textEnd = end;
    this.#ends[row + 1] = end;
  }

  /** Each step grows the text at most eightfold, towards the size that the rows so far suggest. */
  #withRoom(count: number, row: number): Buffer {
    const needed = this.#textEnd + count;
    if (needed <= this.#text.length) return this.#text;
    const grown = Buffer.allocUnsafeSlow(Math.ceil(needed * Math.min(8, (1.25 * this.#length) / (row + 1))));
    this.#text.copy(grown, 0, 0, this.#textEnd);
    this.#text = grown;
    return grown;
  }
}

const NULL = Buffer.from('null');
const TRUE = Buffer.from('true');
const FALSE = Buffer.from('false');

function hasBytes(bytes: Buffer, start: number, wanted: Buffer): boolean {
  for (let at = 0; at < wanted.length; at++) if (bytes[start + at] !== wanted[at]) return false;
  return true;
}

function afterSpace(bytes: Buffer, start: number): number {
  let at = start;
  for (let byte = bytes[at]!; byte <= 0x20; byte = bytes[++at]!)
    if (byte !== 0x20 && byte !== 0x09 && byte !== 0x0a && byte !== 0x0d) break;
  return at;
}

/** Returns the position of the first comma, closing brace or white space. The caller checks the bytes before it. */
function numberEnd(bytes: Buffer, start: number): number {
  let at = start;
  while (bytes[at]! > 0x20 && bytes[at] !== 0x2c && bytes[at] !== 0x7d) at++;
  return at;
}

/** Returns the position behind the closing quote of the string that opens at `start`. */
function stringEnd(bytes: Buffer, start: number): number {
  for (let at = start + 1; bytes[at]! >= 0x20; at++) {
    if (bytes[at] === 0x22) return at + 1;
    if (bytes[at] === 0x5c && bytes[++at]! < 0x20) break;
  }
  return REFUSED;
}

/** Gives each null the end of the text before it. */
function fillEnds(ends: Int32Array): void {
  for (let at = 1; at < ends.length; at++) if (ends[at] === 0) ends[at] = ends[at - 1]!;
}
