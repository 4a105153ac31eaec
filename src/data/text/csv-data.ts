/**
 * Builds a column from the cells of CSV.
 *
 * Cells are read from their bytes. Only those that are no short number, boolean or text become strings, so a column of
 * long integers or of floats with many digits takes longer.
 *
 * The loops over cells are separate functions that only fill buffers. V8 discards compiled code that refers to
 * short-lived kinds of objects, such as Arrow's types, at each full garbage collection.
 */
import { Bool, type Data, type DataType, Float64, Int64, Utf8 } from 'apache-arrow';
import { bitmap, setBit } from '../arrow/bits.ts';
import { makeColumn } from '../arrow/column-builder.ts';
import { shortDecimal, shortInteger } from './cell-numbers.ts';
import { copyText, digitsAt, lowestBit, marksOf, naturalAt, repeated, TEXT_BLOCK_BYTES } from './cell-words.ts';
import { type CsvRows, isEmptyText } from './csv-records.ts';
import type { CellValue } from './spelled-values.ts';

/** The slow path for the cells of one column that cannot be parsed directly from bytes. */
export interface CellReader {
  /** @throws PolarisError if the cell is not of the type of the column */
  value(rows: CsvRows, row: number): CellValue;
}

/** Builds the batches of one column. */
export class ColumnData {
  /** Whether a text so far was empty, and not in quotes that say so. */
  hasEmptyCell = false;
  readonly #at: number;
  readonly #reader: CellReader;
  readonly #lends: boolean;
  /** The values, and the offsets of texts. */
  readonly #memory: ArrayBuffer[] = [];

  /** @param lends whether a column is needed only until the next one is built, which then reuses its memory */
  constructor(at: number, reader: CellReader, lends: boolean) {
    this.#at = at;
    this.#reader = reader;
    this.#lends = lends;
  }

  integers(rows: CsvRows): Data {
    const data = new BigInt64Array(this.#take(0, 8 * rows.count), 0, rows.count);
    const nulls = bitmap(rows.count);
    // Writing two 32-bit halves is faster than creating a bigint.
    const halves = new Int32Array(data.buffer);
    let nullCount = 0;
    for (let row = 0; ; row++) {
      row = fillIntegers(rows, this.#at, row, halves);
      if (row === rows.count) return columnOf(new Int64(), rows.count, { nulls, nullCount, data });
      const value = this.#slowValue(rows, row, nulls) as bigint | null;
      data[row] = value ?? 0n;
      if (value === null) nullCount++;
    }
  }

  floats(rows: CsvRows, point: number): Data {
    const data = new Float64Array(this.#take(0, 8 * rows.count), 0, rows.count);
    const nulls = bitmap(rows.count);
    let nullCount = 0;
    for (let row = 0; ; row++) {
      row = fillFloats(rows, this.#at, row, point, data);
      if (row === rows.count) return columnOf(new Float64(), rows.count, { nulls, nullCount, data });
      const value = this.#slowValue(rows, row, nulls) as number | null;
      data[row] = value ?? 0;
      if (value === null) nullCount++;
    }
  }

  booleans(rows: CsvRows): Data {
    const data = bitmap(rows.count);
    const nulls = bitmap(rows.count);
    const nullCount = fillBooleans(rows, this.#at, this.#reader, data, nulls);
    return columnOf(new Bool(), rows.count, { nulls, nullCount, data });
  }

  /** @param hasNulls whether an empty cell is null, unless quotes say that it is empty text. */
  texts(rows: CsvRows, hasNulls: boolean): Data {
    const { count } = rows;
    const valueOffsets = new Int32Array(this.#take(1, 4 * (count + 1)), 0, count + 1);
    const nulls = bitmap(count);
    const isAnyEmpty = fillOffsets(rows, this.#at, valueOffsets);
    const emptyCount = isAnyEmpty && (hasNulls || !this.hasEmptyCell) ? markEmpty(rows, this.#at, nulls) : 0;
    this.hasEmptyCell ||= emptyCount > 0;
    const length = valueOffsets[count]!;
    const memory = this.#take(0, length + TEXT_BLOCK_BYTES);
    copyTexts(rows, this.#at, new DataView(memory));
    const data = new Uint8Array(memory, 0, length);
    return columnOf(new Utf8(), count, { nulls, nullCount: hasNulls ? emptyCount : 0, valueOffsets, data });
  }

  #slowValue(rows: CsvRows, row: number, nulls: Uint8Array): CellValue {
    const bound = 2 * (row * rows.width + this.#at);
    const value = rows.bounds[bound] === rows.bounds[bound + 1] ? null : this.#reader.value(rows, row);
    if (value === null) setBit(nulls, row);
    return value;
  }

  /** Returns memory of at least this size. A new buffer for each batch would cause a full collection every 64 MiB. */
  #take(slot: number, bytes: number): ArrayBuffer {
    if (!this.#lends) return new ArrayBuffer(bytes);
    const kept = this.#memory[slot];
    // Memory that has grown for one long cell is not kept.
    if (kept !== undefined && kept.byteLength >= bytes && kept.byteLength <= 4 * bytes + 1024) return kept;
    this.#memory[slot] = new ArrayBuffer(8 * Math.ceil(bytes / 7));
    return this.#memory[slot];
  }
}

interface Buffers {
  /** Has a bit set for each null, which is the inverse of Arrow's bitmap. */
  readonly nulls: Uint8Array;
  readonly nullCount: number;
  readonly data: ArrayBufferView;
  readonly valueOffsets?: Int32Array;
}

function columnOf(type: DataType, length: number, { nulls, ...parts }: Buffers): Data {
  if (parts.nullCount === 0) return makeColumn({ type, length, ...parts });
  const nullBitmap = nulls.map((byte) => ~byte);
  const unused = 8 * nullBitmap.length - length;
  nullBitmap[nullBitmap.length - 1]! &= 0xff >> unused;
  return makeColumn({ type, length, nullBitmap, ...parts });
}

/** Parses the cells from row `first` on, and returns the row of the first one that is no short integer. */
function fillIntegers({ bytes, view, bounds, width, count }: CsvRows, at: number, first: number, halves: Int32Array) {
  let row = first;
  for (let bound = 2 * (first * width + at); row < count; row++, bound += 2 * width) {
    const from = bounds[bound]!;
    const to = bounds[bound + 1]!;
    const small = naturalAt(view, from, to - from);
    halves[2 * row] = small;
    halves[2 * row + 1] = 0;
    if (small >= 0) continue;
    const value = shortInteger(bytes, from, to);
    if (Number.isNaN(value)) break;
    halves[2 * row] = value;
    halves[2 * row + 1] = Math.floor(value / 2 ** 32);
  }
  return row;
}

const SCALES = Float64Array.from({ length: 9 }, (_, exponent) => Number(`1e${exponent}`));

/** Like `fillIntegers`, for short decimals. */
function fillFloats(rows: CsvRows, at: number, first: number, point: number, data: Float64Array): number {
  const { bytes, view, bounds, width, count } = rows;
  const points = repeated(point);
  const scales = SCALES;
  let row = first;
  for (let bound = 2 * (first * width + at); row < count; row++, bound += 2 * width) {
    const from = bounds[bound]!;
    const to = bounds[bound + 1]!;
    // The sign is handled without a branch, which would be mispredicted for half of the cells of some columns.
    const signLength = ((bytes[from]! ^ 0x2d) - 1) >>> 31;
    const start = from + signLength;
    const marks = marksOf(view.getInt32(start, true), view.getInt32(start + 4, true), points, points);
    // Up to seven digits before the point and eight behind it are exact as one integer, so only the division rounds.
    const wholeLength = lowestBit(marks);
    const fractionLength = to - start - wholeLength - 1;
    const whole = naturalAt(view, start, wholeLength);
    const fraction = digitsAt(view, start + wholeLength + 1, fractionLength);
    if ((whole | fraction) >= 0) {
      const scale = scales[fractionLength]!;
      data[row] = ((whole * scale + fraction) / scale) * (1 - 2 * signLength);
      continue;
    }
    const value = shortDecimal(bytes, from, to, point);
    if (Number.isNaN(value)) break;
    data[row] = value;
  }
  return row;
}

/** @returns the number of nulls */
function fillBooleans(rows: CsvRows, at: number, reader: CellReader, data: Uint8Array, nulls: Uint8Array): number {
  const { bytes, bounds, width, count } = rows;
  let nullCount = 0;
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
    const from = bounds[bound]!;
    const to = bounds[bound + 1]!;
    const word = isWord(bytes, from, to, TRUE) || (isWord(bytes, from, to, FALSE) ? false : null);
    const value = word ?? (from === to ? null : reader.value(rows, row));
    if (value === null) {
      setBit(nulls, row);
      nullCount++;
    } else if (value === true) setBit(data, row);
  }
  return nullCount;
}

/** @returns whether any cell is empty */
function fillOffsets({ bounds, width, count }: CsvRows, at: number, offsets: Int32Array): boolean {
  let signs = 0;
  let end = 0;
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
    const length = bounds[bound + 1]! - bounds[bound]!;
    signs |= length - 1;
    end += length;
    offsets[row + 1] = end;
  }
  return signs < 0;
}

/** Sets the bit of each empty cell that is no empty text, and returns their number. */
function markEmpty(rows: CsvRows, at: number, bits: Uint8Array): number {
  const { bounds, width, count } = rows;
  let marked = 0;
  for (let row = 0, cell = at; row < count; row++, cell += width) {
    if (bounds[2 * cell] !== bounds[2 * cell + 1] || isEmptyText(rows, cell)) continue;
    setBit(bits, row);
    marked++;
  }
  return marked;
}

function copyTexts({ view, bounds, width, count }: CsvRows, at: number, target: DataView): void {
  let end = 0;
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
    const from = bounds[bound]!;
    end = copyText(view, from, bounds[bound + 1]! - from, target, end);
  }
}

const TRUE = Buffer.from('true');
const FALSE = Buffer.from('false');

/** Compares letters, ignoring case. */
function isWord(bytes: Uint8Array, from: number, to: number, word: Uint8Array): boolean {
  if (to - from !== word.length) return false;
  for (let at = 0; at < word.length; at++) if ((bytes[from + at]! | 0x20) !== word[at]) return false;
  return true;
}
