/**
 * The cells of a sheet that is written: which values become numbers, dates and booleans there.
 *
 * Invariant: a value that a spreadsheet would round or change is text. Text is never a formula, a number or a date.
 */
import type { Field } from 'apache-arrow';
import { kindOf } from '../arrow/column-type.ts';
import type { Value } from '../arrow/column-values.ts';
import { hasSheetValues, hasWrittenJson, meaningOf } from '../text/as-written.ts';
import { isJson } from '../text/json-parser.ts';
import { jsonWriter } from '../text/json-writer.ts';
import { parseCell } from '../text/text-cells.ts';
import { shortestOf, textOf } from '../text/value-text.ts';
import { writtenDigits } from '../text/written-numbers.ts';

/** The number of significant digits that Excel keeps. */
const EXCEL_DIGITS = 15;

const FIXED_FORMATS = Array.from({ length: EXCEL_DIGITS + 1 }, (_, places) => (0).toFixed(places));
const [GENERAL, DATE, SECONDS, MILLISECONDS] = [
  'General',
  'yyyy-mm-dd',
  'yyyy-mm-dd hh:mm:ss',
  'yyyy-mm-dd hh:mm:ss.000',
];
/** A sheet has no time zones, so the format names the zone of an instant. */
const IN_UTC = ' &quot;UTC&quot;';
/** The brackets let the hours go beyond a day. */
const [CLOCK, HOURS, HOURS_MS] = ['hh:mm:ss', '[hh]:mm:ss', '[hh]:mm:ss.000'];
/** This format keeps a cell text when it is edited. */
export const TEXT_FORMAT = '@';
/** All number formats of cells, as XML has them. The position of each is its style. */
export const CELL_FORMATS: readonly string[] = [
  GENERAL,
  TEXT_FORMAT,
  DATE,
  SECONDS,
  MILLISECONDS,
  SECONDS + IN_UTC,
  MILLISECONDS + IN_UTC,
  CLOCK,
  HOURS,
  HOURS_MS,
  ...FIXED_FORMATS,
];

/** A string is text. `length` is the number of characters that a spreadsheet shows. */
export type WrittenCell = string | boolean | NumberCell;
type NumberCell = { readonly digits: string; readonly format: string; readonly length: number };

export function sheetCellOf(field: Field): (value: Value) => WrittenCell {
  const { type } = field;
  const text = textOf(type) ?? String;
  switch (kindOf(type)) {
    case 'bool':
      return (value) => value as boolean;
    case 'int':
    case 'duration':
    case 'decimal':
      return (value) => fixedCell(text(value)) ?? text(value);
    case 'float': {
      const shortest = shortestOf(type);
      return (value) => floatCell(shortest(value as number));
    }
    case 'date':
    case 'timestamp':
      return (value) => momentCell(text(value)) ?? text(value);
    case 'time':
      return (value) => timeCell(text(value)) ?? text(value);
    case 'utf8':
      return textCellOf(field) as (value: Value) => WrittenCell;
    default:
      return textOf(type) ?? jsonWriter(type);
  }
}

/** Converts the cells of a text column. An input number such as `1.50` gets a format that preserves its spelling. */
function textCellOf(field: Field): (text: string) => WrittenCell {
  if (meaningOf(field) === 'bool') return (text) => (parseCell('bool', text) as boolean | null | undefined) ?? text;
  if (hasSheetValues(field)) return (text) => dateCell(text) ?? timeCell(text) ?? jsonCell(text);
  if (hasWrittenJson(field)) return jsonCell;
  const digitsOf = writtenDigits(field);
  if (digitsOf === null) return (text) => text;
  return (text) => writtenCell(digitsOf(text) ?? '') ?? text;
}

/** A column of JSON may mix numbers and booleans with other values. */
function jsonCell(text: string): WrittenCell {
  if (text === 'true' || text === 'false') return text === 'true';
  if (text.startsWith('"') && isJson(text)) return JSON.parse(text);
  return (/^-?(0(?!\d)|[1-9])/.test(text) ? writtenCell(text) : null) ?? text;
}

/** Null unless a number keeps this spelling, which `12E3` would lose. */
function writtenCell(digits: string): WrittenCell | null {
  const isFloat = /[.e]/.test(digits) && String(Number(digits)) === digits;
  return fixedCell(digits) ?? (isFloat ? floatCell(Number(digits)) : null);
}

/** Null for an exponent or too many digits. */
function fixedCell(digits: string): WrittenCell | null {
  const [, whole, fraction = ''] = /^-?(\d+)(?:\.(\d+))?$/.exec(digits) ?? [];
  if (whole === undefined) return null;
  const significant = `${whole}${fraction.replace(/0+$/, '')}`.replace(/^0+/, '');
  if (significant.length > EXCEL_DIGITS) return null;
  // Use the format `0` only for integers that General would show with an exponent, because it would round a fraction
  // that the user later types into the cell.
  const isShort = fraction === '' && digits.length <= GENERAL_LENGTH;
  return { digits, format: isShort ? GENERAL : (FIXED_FORMATS[fraction.length] ?? GENERAL), length: digits.length };
}

/** The General format rounds the displayed number to this many characters. */
const GENERAL_LENGTH = 11;

/**
 * A whole float is written like an integer, since a followed result has either, depending on the other rows of a batch.
 */
function floatCell(value: number): WrittenCell {
  const digits = String(value);
  const whole = Number.isInteger(value) ? fixedCell(digits) : null;
  if (whole !== null) return whole;
  return Number.isFinite(value) ? { digits, format: GENERAL, length: Math.min(digits.length, GENERAL_LENGTH) } : digits;
}

const DAY_MS = 86_400_000;
const EPOCH_1900 = Date.UTC(1899, 11, 30);
/** Excel counts a 29 February 1900, so spreadsheets disagree about the days before this one. */
const FIRST_DAY = '1900-03-01';

/** Null for what a sheet lacks: time zones, parts of a millisecond, and years outside 1900 to 9999. */
function dateCell(iso: string): NumberCell | null {
  const [, day, time, ms = ''] = /^(\d{4}-\d\d-\d\d)(?:(T[\d:]{8})(?:(\.\d{3})0*)?)?$/.exec(iso) ?? [];
  if (day === undefined || day < FIRST_DAY) return null;
  const days = (Date.parse(`${day}${time ?? 'T00:00'}${ms}Z`) - EPOCH_1900) / DAY_MS;
  if (Number.isNaN(days)) return null;
  const format = time === undefined ? DATE : Number(ms) === 0 ? SECONDS : MILLISECONDS;
  return { digits: String(days), format, length: format.length };
}

/** Like `dateCell`, but also accepts UTC instants, so that a `Date` returned by a function becomes a date cell. */
function momentCell(iso: string): NumberCell | null {
  const cell = dateCell(iso.replace(/Z$/, ''));
  if (cell === null || !iso.endsWith('Z')) return cell;
  return { digits: cell.digits, format: cell.format + IN_UTC, length: cell.length + ' UTC'.length };
}

/** Null for a negative duration, which Excel shows as `###`, and for parts of a millisecond. */
function timeCell(text: string): NumberCell | null {
  const [, hours, minutes, seconds, ms = '0'] = /^(\d{2,7}):([0-5]\d):([0-5]\d)(?:\.(\d{3})0*)?$/.exec(text) ?? [];
  if (hours === undefined) return null;
  const days = (((Number(hours) * 60 + Number(minutes)) * 60 + Number(seconds)) * 1_000 + Number(ms)) / DAY_MS;
  const format = Number(ms) > 0 ? HOURS_MS : days < 1 ? CLOCK : HOURS;
  return { digits: String(days), format, length: text.length };
}
