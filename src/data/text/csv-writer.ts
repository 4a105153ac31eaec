/**
 * Writes CSV (RFC 4180) with a header line and LF, or in another style.
 *
 * Null is an empty cell and empty text is `""`, which many readers distinguish. One cell of a row of nulls is `""`
 * too, because the row would be skipped. Floats always have a point or an exponent, so that readers infer a float
 * again. Lists, structs and maps are JSON in a cell.
 *
 * TSV has quotes only where a reader needs them, since `cut` and `awk` know none. Its empty text is an empty cell.
 */

import { isUtf8 } from 'node:buffer';
import type { Data, Field, RecordBatch, Schema } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { bitsOf, kindOf } from '../arrow/column-type.ts';
import { reader, transientReader, type Value } from '../arrow/column-values.ts';
import type { BatchSource, ByteSource } from '../arrow/sources.ts';
import { hasWrittenNumbers, isComputed } from './as-written.ts';
import { floatCells, integerCells, isBlankByte, textCells } from './csv-cells.ts';
import { type CsvCells, linesAppender } from './csv-lines.ts';
import type { CsvStyle } from './csv-style.ts';
import { jsonParts, jsonWriter } from './json-writer.ts';
import { floatText } from './spelled-cell.ts';
import type { TextBuffer } from './text-buffer.ts';
import { excerpt } from './text-cells.ts';
import {
  cellBytes,
  inSlices,
  isLargeRow,
  type RowsAppender,
  type RowWriter,
  type TextParts,
  textSource,
} from './text-writer.ts';
import { shortestOf, textOf } from './value-text.ts';
import { writtenDigits } from './written-numbers.ts';

/**
 * @param lends whether a piece is needed only until the next one is requested
 * @throws PolarisError BAD_DATA for a cell that needs quotes in a style without them
 */
export function writeCsv(batches: BatchSource, style: CsvStyle = {}, hasHeader = true, lends = false): ByteSource {
  const header = (schema: Schema): string => (hasHeader ? headerOf(schema, style) : '');
  return textSource(batches, rowWriterOf(style), { header, lends });
}

function headerOf({ fields }: Schema, style: CsvStyle): string {
  const { separator = ',', lineEnd = '\n', hasQuotes = true, hasByteOrderMark = false } = style;
  if (fields.length === 0) return '';
  const names = fields.map(({ name }) => (hasQuotes ? quotedName(name) : quoterOf(name, style)(name)));
  return `${hasByteOrderMark ? '\ufeff' : ''}${names.join(separator)}${lineEnd}`;
}

function rowWriterOf(style: CsvStyle): RowWriter {
  const { separator = ',', hasQuotes = true } = style;
  return (batch, out) => {
    if (separator === ',' && hasQuotes && isLargeRow(batch)) return () => largeLine(batch, style);
    return { append: appenderOf(batch, style, out) };
  };
}

function appenderOf({ schema, data }: RecordBatch, style: CsvStyle, out: TextBuffer): RowsAppender {
  const { separator = ',', lineEnd = '\n', hasQuotes = true } = style;
  const columns = schema.fields.map((field, at) => cellsOf(field, data.children[at]!, style, out));
  const mend = (start: number): void => {
    const hasOnlySeparators = out.length - start < columns.length;
    if (!hasOnlySeparators) return quoteBlankLine(out, start);
    out.length = start;
    out.addText(nullRow(schema.fields).join(separator));
  };
  const mendedBytesMax = !hasQuotes ? -1 : separator === '\t' ? Number.POSITIVE_INFINITY : columns.length - 1;
  return linesAppender(
    columns,
    data.length,
    { separator: separator.charCodeAt(0), lineEnd, mendedBytesMax, mend },
    out,
  );
}

/** Quotes the spaces in the line from `start` if it has only tabs and spaces, since readers would skip it. */
function quoteBlankLine(out: TextBuffer, start: number): void {
  const bytes = out.reserve(0);
  for (let at = start; at < out.length; at++) if (!isBlankByte(bytes[at]!)) return;
  const line = bytes.toString('latin1', start, out.length);
  out.length = start;
  out.addText(line.replace(/ +/g, inQuotes));
}

function cellsOf(field: Field, column: Data, style: CsvStyle, out: TextBuffer): CsvCells {
  const write = styledWriter(field, style);
  const appender = (read: (row: number) => Value) => (row: number) => out.addText(cellOf(read(row), write));
  if (respelledDigits(field, style) !== null || getsComma(field, style))
    return { kind: 'other', append: appender(transientReader(column)) };
  const fromValue = appender(reader(column));
  switch (kindOf(field.type)) {
    case 'utf8':
      return textCells(column, style, out, fromValue);
    case 'int':
    case 'duration':
      return integerCells(column, out, fromValue);
    case 'float':
      if (bitsOf(field.type) !== 64) return { kind: 'other', append: fromValue };
      return floatCells(column, hasWrittenNumbers(field), out, fromValue);
    default:
      return { kind: 'other', append: fromValue };
  }
}

function* largeLine({ schema, data }: RecordBatch, style: CsvStyle): TextParts {
  for (const [at, field] of schema.fields.entries()) {
    const column = data.children[at]!;
    if (at > 0) yield ',';
    yield* longCell(field, column, style) ?? [cellOf(transientReader(column)(0), styledWriter(field, style))];
  }
  yield style.lineEnd ?? '\n';
}

/** Returns the only cell of a column in parts. Null if it is short, or must be written as a whole. */
function longCell(field: Field, column: Data, style: CsvStyle): TextParts | null {
  const kind = kindOf(field.type);
  if ((kind !== 'utf8' && kind !== 'binary' && kind !== 'list') || column.nullCount > 0) return null;
  if (isComputed(field) || respelledDigits(field, style) !== null) return null;
  const count = Number(column.valueOffsets[1]) - Number(column.valueOffsets[0]);
  // A list of two or more items always needs quotes, since its JSON has a comma.
  if (kind === 'list') return count < 2 ? null : partsInQuotes(jsonParts(field, column)(0));
  const bytes = cellBytes(column, 0);
  if (kind === 'binary') return inSlices(bytes, (slice) => slice.toString('base64'));
  if (!isUtf8(bytes)) return null;
  const slices = inSlices(bytes, (slice) => slice);
  const isBlank = bytes.every(isBlankByte);
  return isBlank || ['"', ',', '\r', '\n'].some((special) => bytes.includes(special)) ? partsInQuotes(slices) : slices;
}

function* partsInQuotes(parts: TextParts): TextParts {
  yield '"';
  for (const part of parts) {
    if (typeof part === 'string') yield part.replaceAll('"', '""');
    else yield Buffer.from(Buffer.from(part).toString('latin1').replaceAll('"', '""'), 'latin1');
  }
  yield '"';
}

/**
 * Readers skip a line of separators alone, so one cell has quotes: if possible, one that cannot be taken for empty
 * text.
 */
function nullRow(fields: readonly Field[]): string[] {
  const quotedAt = Math.max(
    0,
    fields.findIndex(({ type }) => kindOf(type) !== 'utf8'),
  );
  return fields.map((_, at) => (at === quotedAt ? '""' : ''));
}

function cellOf(value: Value, write: (value: Value) => string): string {
  return value === null ? '' : write(value);
}

function styledWriter(field: Field, style: CsvStyle): (value: Value) => string {
  const { decimalMark = 'point' } = style;
  const quote = quoterOf(field.name, style);
  const marked = (digits: string): string => quote(decimalMark === 'comma' ? digits.replace('.', ',') : digits);
  const digitsOf = respelledDigits(field, style);
  if (digitsOf !== null) {
    return (value) => {
      const digits = digitsOf(value as string);
      return digits === null ? quote(value as string) : marked(digits);
    };
  }
  const write = cellWriter(field, quote);
  return getsComma(field, style) ? (value) => marked(write(value)) : write;
}

function respelledDigits(field: Field, { respells = false }: CsvStyle): ReturnType<typeof writtenDigits> {
  return respells ? writtenDigits(field) : null;
}

function getsComma(field: Field, { decimalMark = 'point', respells = false }: CsvStyle): boolean {
  const isFraction = kindOf(field.type) === 'float' || kindOf(field.type) === 'decimal';
  return decimalMark === 'comma' && (isComputed(field) || (isFraction && (respells || !hasWrittenNumbers(field))));
}

function quoterOf(column: string, { separator = ',', hasQuotes = true }: CsvStyle): (text: string) => string {
  if (separator === ',' && hasQuotes) return quoted;
  const breaks = (text: string): boolean => text.includes(separator) || /[\r\n]/.test(text);
  const special = separator === '\t' ? /^ *"/ : /"|^[ \t]*$/;
  if (hasQuotes) return (text) => (breaks(text) || special.test(text) ? inQuotes(text) : text);
  return (text) => {
    if (!breaks(text)) return text;
    const found = `Column ${excerpt(column)} has ${excerpt(text)}, whose separator or line end needs quotes`;
    throw new PolarisError('BAD_DATA', `${found}, and the input has none; use -o csv without --like-input.`);
  };
}

export function cellWriter(field: Field, quote = quoted): (value: Value) => string {
  const { type } = field;
  const text = textOf(type);
  if (text !== null) return text;
  switch (kindOf(type)) {
    case 'bool':
    case 'int':
    case 'duration':
      return String;
    case 'float': {
      const shortest = shortestOf(type);
      return hasWrittenNumbers(field) ? String : (value) => floatText(shortest(value as number));
    }
    case 'utf8':
      return (value) => quote(value as string);
    default: {
      const json = jsonWriter(type);
      return (value) => quote(json(value));
    }
  }
}

/** Quotes names with spaces around them, and those that readers may take for another separator or for a comment. */
function quotedName(name: string): string {
  return /[;\t|]|^#|^\s|\s$/.test(name) ? inQuotes(name) : quoted(name);
}

/** Quotes text with special characters, and empty or blank text, which would otherwise read as null. */
function quoted(text: string): string {
  return /[",\r\n]|^[ \t]*$/.test(text) ? inQuotes(text) : text;
}

function inQuotes(text: string): string {
  return `"${text.replaceAll('"', '""')}"`;
}
