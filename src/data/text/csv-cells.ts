/**
 * Writes CSV cells of text and numbers straight from the buffers of a column, without a string per cell.
 *
 * Invariant: a cell gets the same bytes as from `fallback`, which converts its value to a string. Rare cells, such as
 * blank text and integers beyond 2^53, are left to it.
 */
import { isAscii, isUtf8 } from 'node:buffer';
import type { Data } from 'apache-arrow';
import { isBitSet } from '../arrow/bits.ts';
import { validityOf } from '../arrow/column-values.ts';
import type { CellAppender, CsvCells } from './csv-lines.ts';
import type { CsvStyle } from './csv-style.ts';
import { type TextBuffer, viewOf } from './text-buffer.ts';

const TAB = 0x09;
const LF = 0x0a;
const CR = 0x0d;
const SPACE = 0x20;
const QUOTE = 0x22;
const WORD = 2 ** 32;
/** A longer cell is searched and quoted faster as a string than by a loop over its bytes. */
const SCANNED_BYTES_MAX = 64;

export function isBlankByte(byte: number): boolean {
  return byte === SPACE || byte === TAB;
}

/**
 * @param column has 64-bit floats
 * @param hasIntegers whether an integer is written without a point
 */
export function floatCells(column: Data, hasIntegers: boolean, out: TextBuffer, fallback: CellAppender): CsvCells {
  const values: Float64Array = column.values;
  const append = skippingNulls(column, (row) => {
    const value = values[row]!;
    if (hasIntegers && Number.isSafeInteger(value)) out.addInteger(value);
    else if (!out.addFraction(value)) fallback(row);
  });
  return hasIntegers ? { kind: 'number', column, append } : { kind: 'other', append };
}

export function integerCells(column: Data, out: TextBuffer, fallback: CellAppender): CsvCells {
  const append = integerAppender(column, out, fallback);
  if (column.values instanceof BigUint64Array) return { kind: 'other', append };
  return { kind: column.values instanceof BigInt64Array ? 'int64' : 'number', column, append };
}

function integerAppender(column: Data, out: TextBuffer, fallback: CellAppender): CellAppender {
  const { values } = column;
  if (!(values instanceof BigInt64Array || values instanceof BigUint64Array))
    return skippingNulls(column, (row) => out.addInteger(values[row]));
  // Reading the two words of a value avoids a bigint.
  const words = new Int32Array(values.buffer, values.byteOffset, 2 * values.length);
  const isSigned = values instanceof BigInt64Array;
  return skippingNulls(column, (row) => {
    const low = words[2 * row]!;
    const high = words[2 * row + 1]!;
    if (high === 0 && low >= 0) return out.addDigits(low);
    const value = high * WORD + (low >>> 0);
    if (Number.isSafeInteger(value) && (isSigned || value >= 0)) out.addInteger(value);
    else fallback(row);
  });
}

export function textCells(column: Data, style: CsvStyle, out: TextBuffer, fallback: CellAppender): CsvCells {
  const { separator = ',', hasQuotes = true } = style;
  const values = Buffer.from(column.values.buffer, column.values.byteOffset, column.values.length);
  const offsets = offsetsOf(column);
  // Decoding replaces malformed bytes, so they must not be copied.
  if (!hasOnlyUtf8(values, offsets)) return { kind: 'other', append: fallback };
  const view = viewOf(values);
  const isTsv = separator === '\t';
  const separatorByte = separator.charCodeAt(0);
  const specials = isTsv ? [TAB, CR, LF] : [separatorByte, QUOTE, CR, LF];
  // Most columns have no special byte at all, which one native search per byte proves.
  const used = values.subarray(offsets[0], offsets.at(-1));
  const isPlain = !specials.some((byte) => used.includes(byte));

  const needsQuotes = (start: number, end: number): boolean => {
    for (let at = start; at < end; at++) {
      const byte = values[at];
      if (byte === separatorByte || byte === CR || byte === LF || (byte === QUOTE && !isTsv)) return true;
    }
    return false;
  };
  const append = skippingNulls(column, (row) => {
    const start = offsets[row]!;
    const end = offsets[row + 1]!;
    // Whether these cells need quotes depends on the style and on their other characters.
    if (start === end || isBlankByte(values[start]!) || (isTsv && values[start] === QUOTE)) fallback(row);
    else if (isPlain) out.addRange(view, start, end);
    else if (end - start > SCANNED_BYTES_MAX) fallback(row);
    else if (!needsQuotes(start, end)) out.addRange(view, start, end);
    else if (hasQuotes) addQuoted(out, values, start, end);
    else fallback(row);
  });
  if (!(offsets instanceof Int32Array)) return { kind: 'other', append };
  return { kind: isPlain ? 'plain' : 'text', column, append };
}

function skippingNulls(column: Data, append: CellAppender): CellAppender {
  const bits = validityOf(column);
  const { offset } = column;
  if (bits === null) return append;
  return (row) => {
    if (isBitSet(bits, offset + row)) append(row);
  };
}

function offsetsOf({ valueOffsets, length }: Data): Int32Array | Float64Array {
  const offsets: Int32Array | BigInt64Array = valueOffsets.subarray(0, length + 1);
  return offsets instanceof Int32Array ? offsets : Float64Array.from(offsets, Number);
}

/** Returns true if each cell is well-formed UTF-8 by itself. */
function hasOnlyUtf8(values: Uint8Array, offsets: Int32Array | Float64Array): boolean {
  const end = offsets.at(-1)!;
  const bytes = values.subarray(offsets[0], end);
  if (isAscii(bytes)) return true;
  for (let row = 0; offsets[row]! < end; row++) if ((values[offsets[row]!]! & 0xc0) === 0x80) return false;
  return isUtf8(bytes);
}

function addQuoted(out: TextBuffer, values: Uint8Array, start: number, end: number): void {
  const bytes = out.reserve(2 * (end - start) + 2);
  let to = out.length;
  bytes[to++] = QUOTE;
  for (let from = start; from < end; from++) {
    const byte = values[from]!;
    if (byte === QUOTE) bytes[to++] = QUOTE;
    bytes[to++] = byte;
  }
  bytes[to++] = QUOTE;
  out.length = to;
}
