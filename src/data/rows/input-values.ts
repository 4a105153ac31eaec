/**
 * The rows of a table as ordinary JavaScript objects, for functions.
 *
 * Invariants:
 * - A numeric column never yields strings, which `+` would concatenate.
 * - An integer is never rounded, and is a bigint beyond 2^53. A fraction is the nearest float.
 * - If a value is not exactly an instant in milliseconds, the `toJSON` of its `Date` returns the exact text.
 */

import type { Data, DataType, Field, RecordBatch } from 'apache-arrow';
import { classOf } from '../../base/collections/object-kinds.ts';
import { columnsIn } from '../arrow/column-builder.ts';
import { bitsOf, elementOf, fieldsOf, kindOf, unitOf } from '../arrow/column-type.ts';
import { decodedReader, decodedText, reader, type StructValue, type Value, withNulls } from '../arrow/column-values.ts';
import {
  hasSheetValues,
  hasWrittenJson,
  hasWrittenNumbers,
  isOptional,
  isSheetMoment,
  meaningOf,
} from '../text/as-written.ts';
import { entriesOf, isJson, isObject, type Json, parseJson } from '../text/json-parser.ts';
import { parseCell } from '../text/text-cells.ts';
import { floor, shortestOf, textOf } from '../text/value-text.ts';
import { EXACT_COLUMN } from './plain-rows.ts';
import { type CellSource, type ReadRow, rowBuilder } from './row-builder.ts';
import { IN_COLUMN, parseTaggedJson, spelledDate } from './tagged-json.ts';
import { asItemType, TYPED_ARRAYS, VIEW_TYPE } from './typed-lists.ts';

type Convert = (value: Value) => unknown;

interface Reading {
  /** Job code has emitted or saved the values, so a 64-bit integer was a bigint, and an instant was a `Date`. */
  readonly isSaved?: boolean;
}

/** Gives each row as a new object: as it was emitted, or without the keys that its JSON lacked. */
export function rowReader(batch: RecordBatch): ReadRow {
  const read = objectReader(batch, {});
  const exactAt = exactReader(batch);
  if (exactAt !== null) return (index) => resolved(exactAt(index) ?? IN_COLUMN, read(index)) as Record<string, unknown>;
  const optional = batch.schema.fields.filter(isOptional).map(({ name }) => name);
  if (optional.length === 0) return read;
  return (index) => {
    const row = read(index);
    for (const name of optional) if (row[name] === null) delete row[name];
    return row;
  };
}

/** Reads EXACT_COLUMN, whose null means that the other columns give the row back. Null if there is no such column. */
export function exactReader(batch: RecordBatch): ReadExact | null {
  const read = storedExactReader(batch);
  if (read === null) return null;
  return (index) => {
    const row = read(index);
    if (row !== null) delete row[EXACT_COLUMN];
    return row;
  };
}

type ReadExact = (index: number) => Record<string, unknown> | null;

/** Like `exactReader`, but a row also has the keys of Python's dictionaries. */
export function storedExactReader({ schema, data }: RecordBatch): ReadExact | null {
  const at = schema.fields.findIndex(({ name, type }) => name === EXACT_COLUMN && kindOf(type) === 'utf8');
  if (at < 0) return null;
  const read = reader(data.children[at]!);
  return (index) => {
    const text = read(index);
    return text ? (parseTaggedJson(text as string) as Record<string, unknown>) : null;
  };
}

/** Replaces each IN_COLUMN of `exact`, in place, by that part of the value that the columns give. */
export function resolved(exact: unknown, read: unknown): unknown {
  if (exact === IN_COLUMN) return read;
  if ((!Array.isArray(exact) && !hasFields(exact)) || typeof read !== 'object' || read === null) return exact;
  for (const [key, item] of Object.entries(exact)) Reflect.set(exact, key, resolved(item, Reflect.get(read, key)));
  return exact;
}

export function hasFields(value: unknown): value is Record<string, unknown> {
  return typeof value === 'object' && value !== null && classOf(value) === 'Object';
}

/** Like `rowReader`, for rows that job code has emitted or saved. */
export function savedRowReader(batch: RecordBatch): ReadRow {
  return objectReader(batch, { isSaved: true });
}

function objectReader(batch: RecordBatch, reading: Reading): ReadRow {
  const columns = columnsIn(batch).filter(({ field }) => field.name !== EXACT_COLUMN);
  const names = columns.map(({ field }) => field.name);
  const sources = columns.map(({ field, data }) => cellSource(field, data, reading));
  return rowBuilder(names, sources);
}

export function plainReader(field: Field, data: Data, reading: Reading = {}): (index: number) => unknown {
  return cellSource(field, data, reading).read;
}

function cellSource(field: Field, data: Data, reading: Reading): CellSource {
  const convert = writtenConverter(field) ?? fieldConverter(field, reading);
  if (convert === exactInteger) return { read: integerReader(data), numbers: data };
  const text = decodedText(data);
  const read = text === null ? reader(data) : decodedReader(text);
  if (convert === unchanged && text !== null) return { read, text };
  if (convert === unchanged) return kindOf(data.type) === 'float' ? { read, numbers: data } : { read };
  return {
    read: (index) => {
      const value = read(index);
      return value === null ? null : convert(value);
    },
  };
}

/** Reads 64-bit integers as `exactInteger` gives them, without making a bigint of those that have 31 bits. */
function integerReader(data: Data): (index: number) => Value {
  const { values } = data;
  const halves = new Int32Array(values.buffer, values.byteOffset, 2 * values.length);
  // The upper half of a small negative number is all ones, which in an unsigned column is a large number.
  const isSigned = values instanceof BigInt64Array;
  return withNulls(data, (index) => {
    const low = halves[2 * index]!;
    const isSmall = halves[2 * index + 1] === low >> 31 && (low >= 0 || isSigned);
    return isSmall ? low : exactInteger(values[index]);
  });
}

function unchanged(value: Value): Value {
  return value;
}

/** What the texts of a column stand for, if it is text only to keep their spelling. */
export function writtenKind(field: Field): 'number' | 'boolean' | 'json' | null {
  if (kindOf(field.type) !== 'utf8') return null;
  if (hasWrittenJson(field)) return 'json';
  const meaning = meaningOf(field);
  if (meaning === 'bool') return 'boolean';
  return meaning !== null || hasWrittenNumbers(field) ? 'number' : null;
}

/** Converts text that is marked as numbers, booleans or JSON. Marks are untrusted, so other values stay text. */
function writtenConverter(field: Field): Convert | null {
  switch (writtenKind(field)) {
    case 'json':
      return (text) => (hasSheetValues(field) ? sheetValue : jsonValue)(text as string);
    case 'boolean':
      return (text) => (text === '' ? null : (parseCell('bool', text as string) ?? text));
    case 'number': {
      const hasCommas = meaningOf(field) === 'comma-float';
      const withPoint = (text: string) => (hasCommas ? text.replaceAll('.', '').replace(',', '.') : text);
      return (text) => (text === '' ? null : (numberOf(withPoint(text as string)) ?? text));
    }
    case null:
      return null;
  }
}

/** Restores the typed arrays that a job has emitted. Saved rows have their own text for them (original-rows.ts). */
function fieldConverter(field: Field, reading: Reading): Convert {
  const convert = converter(field.type, reading);
  const view = reading.isSaved === true ? null : asItemType(field.metadata.get(VIEW_TYPE));
  if (view === null || kindOf(field.type) !== 'list') return convert;
  return (value) => {
    const items = convert(value) as unknown[];
    return items.every((item) => typeof item === 'number') ? new TYPED_ARRAYS[view](items) : items;
  };
}

function converter(type: DataType, reading: Reading): Convert {
  const { isSaved = false } = reading;
  const child = (field: Field): Convert => childConverter(field, reading);
  const text = textOf(type) ?? String;
  switch (kindOf(type)) {
    case 'int':
    case 'duration':
      return isSaved || (kindOf(type) === 'int' && bitsOf(type) < 64) ? unchanged : exactInteger;
    case 'float':
      return bitsOf(type) === 64 ? unchanged : (shortestOf(type) as Convert);
    case 'decimal':
      return (value) => {
        const digits = text(value);
        return numberOf(digits) ?? digits;
      };
    case 'time':
      return text;
    case 'date':
      return (value) => dateOf(Number(value) * (bitsOf(type) === 32 ? DAY_MS : 1), text(value));
    case 'timestamp':
      if (isSaved && unitOf(type) === 'ms') return (value) => new Date(Number(value));
      return (value) => dateOf(millisecondsOf(value as bigint, type), text(value));
    case 'binary':
    case 'fixed-binary':
      return (value) => Buffer.from(value as Uint8Array);
    case 'list':
    case 'fixed-list': {
      const item = child(elementOf(type));
      return (value) => (value as readonly Value[]).map(item);
    }
    // A map is a list of objects with `key` and `value`, as in JSON lines.
    case 'map': {
      const [key, entry] = fieldsOf(elementOf(type).type).map(child);
      return (value) => (value as readonly Value[][]).map((pair) => ({ key: key!(pair[0]!), value: entry!(pair[1]!) }));
    }
    case 'struct': {
      const fields = fieldsOf(type).map((field) => [field.name, child(field)] as const);
      return (value) =>
        Object.fromEntries(fields.map(([name, convert]) => [name, convert((value as StructValue)[name]!)]));
    }
    default:
      return unchanged;
  }
}

function childConverter(field: Field, reading: Reading): Convert {
  const convert: Convert =
    writtenKind(field) === 'json' ? (text) => jsonValue(text as string) : fieldConverter(field, reading);
  return (value) => (value === null ? null : convert(value));
}

function exactInteger(value: Value): number | bigint {
  const number = Number(value);
  return Number.isSafeInteger(number) ? number : (value as bigint);
}

/** An integer with at most this many characters is always a safe integer. */
const SAFE_LENGTH = 15;

/** Null for text that is not a number. */
function numberOf(text: string): number | bigint | null {
  const number = parseCell('float64', text);
  if (typeof number !== 'number') return null;
  const integer = text.length <= SAFE_LENGTH ? undefined : /^(-?\d+)(?:\.0*)?$/.exec(text)?.[1];
  return integer === undefined ? number : exactInteger(BigInt(integer));
}

const DAY_MS = 86_400_000;
const NANOSECONDS = { s: 1_000_000_000n, ms: 1_000_000n, us: 1_000n, ns: 1n } as const;

function millisecondsOf(value: bigint, type: DataType): number {
  return Number(floor(value * NANOSECONDS[unitOf(type)], NANOSECONDS.ms));
}

/** Returns a `Date` whose JSON is `text`, or `text` itself for a time that `Date` cannot hold, such as infinity. */
function dateOf(ms: number, text: string): Date | string {
  const date = new Date(ms);
  if (Number.isNaN(date.getTime())) return text;
  return date.toISOString() === text ? date : spelledDate(ms, text);
}

function sheetValue(text: string): unknown {
  return isSheetMoment(text) ? momentOf(text) : jsonValue(text);
}

/** Parses ISO 8601. A time without a zone is read as UTC, like a column of them. */
export function momentOf(text: string): Date | string {
  return dateOf(Date.parse(/T[\d:.]+$/.test(text) ? `${text}Z` : text), text);
}

/** Parses JSON. Text that is not valid JSON is returned unchanged. */
export function jsonValue(text: string): unknown {
  if (!/^\s*["[{]/.test(text) && !isJson(text)) return text;
  try {
    return ordinary(parseJson(text));
  } catch {
    return text;
  }
}

function ordinary(json: Json): unknown {
  if (Array.isArray(json)) return json.map(ordinary);
  if (!isObject(json)) return json;
  return Object.fromEntries(Array.from(entriesOf(json), ([key, value]) => [key, ordinary(value)]));
}
