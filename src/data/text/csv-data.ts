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
import { shortDecimal, shortInteger, smallInteger } from './cell-numbers.ts';
import { type CsvRows, isEmptyText } from './csv-records.ts';
import type { CellValue } from './spelled-values.ts';

/** The slow path for the cells of one column that cannot be parsed directly from bytes. */
export interface CellReader {
  /** @throws PolarisError if the cell is not of the type of the column */
  value(rows: CsvRows, row: number): CellValue;
}

export function integerData(rows: CsvRows, at: number, reader: CellReader): Data {
  const data = new BigInt64Array(rows.count);
  const nulls = bitmap(rows.count);
  const nullCount = fillIntegers(rows, at, reader, data, nulls);
  return columnOf(new Int64(), rows.count, { nulls, nullCount, data });
}

export function floatData(rows: CsvRows, at: number, point: number, reader: CellReader): Data {
  const data = new Float64Array(rows.count);
  const nulls = bitmap(rows.count);
  const nullCount = fillFloats(rows, at, point, reader, data, nulls);
  return columnOf(new Float64(), rows.count, { nulls, nullCount, data });
}

export function booleanData(rows: CsvRows, at: number, reader: CellReader): Data {
  const data = bitmap(rows.count);
  const nulls = bitmap(rows.count);
  const nullCount = fillBooleans(rows, at, reader, data, nulls);
  return columnOf(new Bool(), rows.count, { nulls, nullCount, data });
}

/** @param hasNulls whether an empty cell is null, unless quotes say that it is empty text. */
export function textData(rows: CsvRows, at: number, hasNulls: boolean): Data {
  const valueOffsets = new Int32Array(rows.count + 1);
  const nulls = bitmap(rows.count);
  const nullCount = fillOffsets(rows, at, hasNulls, valueOffsets, nulls);
  const length = valueOffsets[rows.count]!;
  // Add 3 spare bytes: cells are copied in 4-byte words, and the last word may extend beyond the cell.
  const data = new Uint8Array(length + 3);
  copyTexts(rows, at, new DataView(rows.bytes.buffer, rows.bytes.byteOffset), new DataView(data.buffer));
  return columnOf(new Utf8(), rows.count, { nulls, nullCount, valueOffsets, data: data.subarray(0, length) });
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

/** @returns the number of nulls, like each `fill` function */
function fillIntegers(rows: CsvRows, at: number, reader: CellReader, data: BigInt64Array, nulls: Uint8Array): number {
  const { bytes, bounds, width, count } = rows;
  // Writing two 32-bit halves is faster than creating a bigint.
  const halves = new Int32Array(data.buffer);
  let nullCount = 0;
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
    const from = bounds[bound]!;
    const to = bounds[bound + 1]!;
    const small = smallInteger(bytes, from, to);
    if (small >= 0) {
      halves[2 * row] = small;
      continue;
    }
    const value = shortInteger(bytes, from, to);
    if (!Number.isNaN(value)) {
      halves[2 * row] = value;
      halves[2 * row + 1] = Math.floor(value / 2 ** 32);
      continue;
    }
    const other = from === to ? null : reader.value(rows, row);
    if (other === null) {
      setBit(nulls, row);
      nullCount++;
    } else data[row] = other as bigint;
  }
  return nullCount;
}

function fillFloats(
  rows: CsvRows,
  at: number,
  point: number,
  reader: CellReader,
  data: Float64Array,
  nulls: Uint8Array,
): number {
  const { bytes, bounds, width, count } = rows;
  let nullCount = 0;
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
    const from = bounds[bound]!;
    const to = bounds[bound + 1]!;
    const value = shortDecimal(bytes, from, to, point);
    if (!Number.isNaN(value)) {
      data[row] = value;
      continue;
    }
    const other = from === to ? null : reader.value(rows, row);
    if (other === null) {
      setBit(nulls, row);
      nullCount++;
    } else data[row] = other as number;
  }
  return nullCount;
}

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

function fillOffsets(rows: CsvRows, at: number, hasNulls: boolean, offsets: Int32Array, nulls: Uint8Array): number {
  const { bounds, width, count } = rows;
  let nullCount = 0;
  let end = 0;
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
    const length = bounds[bound + 1]! - bounds[bound]!;
    end += length;
    offsets[row + 1] = end;
    if (hasNulls && length === 0 && !isEmptyText(rows, row * width + at)) {
      setBit(nulls, row);
      nullCount++;
    }
  }
  return nullCount;
}

function copyTexts({ bounds, width, count }: CsvRows, at: number, source: DataView, target: DataView): void {
  let end = 0;
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
    const from = bounds[bound]!;
    const length = bounds[bound + 1]! - from;
    for (let done = 0; done < length; done += 4) target.setInt32(end + done, source.getInt32(from + done, true), true);
    end += length;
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
