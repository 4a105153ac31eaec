/**
 * Writes CSV (RFC 4180) with a header line and LF, or in another style.
 *
 * Null is an empty cell and empty text is `""`, which many readers distinguish. One cell of a row of nulls is `""`
 * too, because the row would be skipped. Floats always have a point or an exponent, so that readers infer a float
 * again. Lists, structs and maps are JSON in a cell.
 *
 * TSV has quotes only where a reader needs them, since `cut` and `awk` know none. Its empty text is an empty cell.
 */
import type { Field } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { kindOf } from '../arrow/column-type.ts';
import { transientReader, type Value } from '../arrow/column-values.ts';
import type { BatchSource, ByteSource } from '../arrow/sources.ts';
import { hasWrittenNumbers, isComputed } from './as-written.ts';
import type { CsvStyle } from './csv-style.ts';
import { jsonWriter } from './json-writer.ts';
import { excerpt } from './text-cells.ts';
import { textSource } from './text-writer.ts';
import { shortestOf, textOf } from './value-text.ts';
import { writtenDigits } from './written-numbers.ts';

/** @throws PolarisError BAD_DATA for a cell that needs quotes in a style without them */
export function writeCsv(batches: BatchSource, style: CsvStyle = {}): ByteSource {
  const { separator = ',', lineEnd = '\n', hasQuotes = true, hasByteOrderMark = false } = style;
  return textSource(
    batches,
    (batch) => {
      const columns = batch.schema.fields.map((field, at) => ({
        read: transientReader(batch.data.children[at]!),
        write: styledWriter(field, style),
      }));
      const blank = separator.repeat(Math.max(0, columns.length - 1));
      const nulls = hasQuotes ? nullRow(batch.schema.fields).join(separator) : blank;
      return (row) => {
        let line = '';
        for (let at = 0; at < columns.length; at++) {
          const { read, write } = columns[at]!;
          line += at === 0 ? cellOf(read(row), write) : `${separator}${cellOf(read(row), write)}`;
        }
        if (line === blank) return `${nulls}${lineEnd}`;
        // Readers skip a line of only tabs and spaces.
        const isSkipped = separator === '\t' && hasQuotes && /^[ \t]+$/.test(line);
        return `${isSkipped ? line.replace(/ +/g, inQuotes) : line}${lineEnd}`;
      };
    },
    ({ fields }) => {
      const names = fields.map(({ name }) => (hasQuotes ? quotedName(name) : quoterOf(name, style)(name)));
      return `${hasByteOrderMark ? '\ufeff' : ''}${names.join(separator)}${lineEnd}`;
    },
  );
}

/** Readers skip a line of separators alone, so one cell has quotes: if possible, one that cannot be taken for empty text. */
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
  const { decimalMark = 'point', respells = false } = style;
  const quote = quoterOf(field.name, style);
  const marked = (digits: string): string => quote(decimalMark === 'comma' ? digits.replace('.', ',') : digits);
  const digitsOf = respells ? writtenDigits(field) : null;
  if (digitsOf !== null) {
    return (value) => {
      const digits = digitsOf(value as string);
      return digits === null ? quote(value as string) : marked(digits);
    };
  }
  const write = cellWriter(field, quote);
  const isFraction = kindOf(field.type) === 'float' || kindOf(field.type) === 'decimal';
  const getsComma =
    decimalMark === 'comma' && (isComputed(field) || (isFraction && (respells || !hasWrittenNumbers(field))));
  return getsComma ? (value) => marked(write(value)) : write;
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
      return hasWrittenNumbers(field) ? String : (value) => floatCell(shortest(value as number));
    }
    case 'utf8':
      return (value) => quote(value as string);
    default: {
      const json = jsonWriter(type);
      return (value) => quote(json(value));
    }
  }
}

function floatCell(value: number): string {
  if (Object.is(value, -0)) return '-0.0';
  const text = String(value);
  return Number.isInteger(value) && !text.includes('e') ? `${text}.0` : text;
}

/** Quotes names with spaces around them, and those that readers may take for another separator or for a comment. */
function quotedName(name: string): string {
  return /[;\t|]|^#|^\s|\s$/.test(name) && !/[",\r\n]/.test(name) ? `"${name}"` : quoted(name);
}

/** Quotes text with special characters, and empty or blank text, which would otherwise read as null. */
function quoted(text: string): string {
  return /[",\r\n]|^[ \t]*$/.test(text) ? inQuotes(text) : text;
}

function inQuotes(text: string): string {
  return `"${text.replaceAll('"', '""')}"`;
}
