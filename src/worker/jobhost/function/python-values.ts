/**
 * Values on their way to and from a Python function, as the tagged JSON of polarisd/tagged.py. Bytes, long texts and
 * lists of numbers stand beside it in the buffers of the frame.
 *
 * Invariant: no digit is lost. A date or time that Python's classes cannot hold, such as one with nanoseconds, stays
 * ISO 8601 text.
 */
import type { Data, DataType, Field, FixedSizeList, RecordBatch } from 'apache-arrow';
import { bitsOf, elementOf, kindOf, typeText, type Unit, unitOf } from '../../../data/arrow/column-type.ts';
import { reader, type StructValue, type Value } from '../../../data/arrow/column-values.ts';
import { hasExactColumn, withoutExact } from '../../../data/rows/exact-rows.ts';
import { hasFields, plainReader, storedExactReader, writtenKind } from '../../../data/rows/input-values.ts';
import { withPythonKeys } from '../../../data/rows/python-keys.ts';
import { IN_COLUMN } from '../../../data/rows/tagged-json.ts';
import { type ItemType, vectorOf } from '../../../data/rows/typed-lists.ts';
import { hasSheetValues, isOptional, isSheetMoment } from '../../../data/text/as-written.ts';
import { decimalCell, floatCell, floatText, momentCell } from '../../../data/text/spelled-cell.ts';
import { shortestOf, textOf } from '../../../data/text/value-text.ts';
import { encodeValue, Packed, referenced } from '../../../jobtype/code/map-values.ts';
import type { Buffers } from './python-pipe.ts';

type Writer = (value: Value) => string;

/** Minimum sizes for passing a text or list in the buffers. A shorter one costs less as JSON. */
const RAW_TEXT_BYTES = 256;
const RAW_LIST_ITEMS = 8;
const NS_PER_UNIT: Readonly<Record<Unit, bigint>> = { s: 1_000_000_000n, ms: 1_000_000n, us: 1_000n, ns: 1n };
/** `datetime.timedelta` has at most 999,999,999 days. */
const TIMEDELTA_US = 999_999_999n * 86_400_000_000n;
/**
 * Matches the dates and times that Python can hold: years 1 to 9999, hours 0 to 23, and at most microsecond precision.
 */
const PYTHON_TIME = /^(?!0000)((?:\d{4}-\d\d-\d\dT?)?(?:(?!24)\d\d:\d\d:\d\d(?:\.\d{3}|\.\d{6})?)?)(?:000)?(Z?)$/;

/**
 * The fields `names` and `columns` of a message, and `optional` for the columns whose nulls are missing keys.
 * @param isMap Python only decodes the bytes of a `map`, so it needs no copy of them
 */
export function columnsJson(stored: readonly RecordBatch[] | null, buffers: Buffers, isMap: boolean): string {
  if (stored === null) return '"names":null,"columns":null';
  const batches = stored.map(withoutExact);
  const fields = batches[0]?.schema.fields ?? [];
  const columns = fields.map((field, at) => {
    const filled = batches.filter(({ numRows }) => numRows > 0).map(({ data }) => data.children[at]!);
    const cells = filled.map((data) => cellsJson(cellWriter(field, data, buffers, isMap), data.length));
    return `[${cells.join(',')}]`;
  });
  const optional = fields.filter(isOptional).map(({ name }) => name);
  const lacking = optional.length === 0 ? '' : `,"optional":${JSON.stringify(optional)}`;
  return `"names":${JSON.stringify(fields.map(({ name }) => name))},"columns":[${columns.join(',')}]${lacking}${exactJson(stored)}`;
}

/** The field `exact`, which has null for each row that its columns give back (data/rows/exact-rows.ts). */
function exactJson(batches: readonly RecordBatch[]): string {
  if (!batches.some(({ schema }) => hasExactColumn(schema))) return '';
  const rows = batches.flatMap((batch) => {
    const read = storedExactReader(batch);
    return Array.from({ length: batch.numRows }, (_, at) => partJson(read?.(at)));
  });
  return `,"exact":[${rows.join(',')}]`;
}

/** The empty tuple stands for IN_COLUMN, since JavaScript has no tuples. */
function partJson(value: unknown): string {
  if (value === IN_COLUMN) return '{"$tuple":[]}';
  if (value instanceof Date) return timeJson(value.toJSON().includes('T') ? '$datetime' : '$date', value.toJSON());
  if (Array.isArray(value)) return `[${Array.from(value, partJson).join(',')}]`;
  if (typeof value === 'number' && !Number.isSafeInteger(value)) return floatJson(value);
  if (!hasFields(value)) return encodeValue(value ?? null);
  return `{"$dict":[${Object.entries(value)
    .map(([key, item]) => `[${JSON.stringify(key)},${partJson(item)}]`)
    .join(',')}]}`;
}

/**
 * The dtypes of the columns with numbers or booleans, which a DataFrame cannot infer from one chunk. Those of lists end
 * with `[]`.
 */
export function dtypesOf(batches: readonly RecordBatch[] | null): Record<string, string> {
  const dtypes = (batches?.[0]?.schema.fields ?? []).flatMap(({ name, type }) => {
    const isList = kindOf(type) === 'list' || kindOf(type) === 'fixed-list';
    const item = isList ? elementOf(type).type : type;
    const isNumeric = kindOf(item) === 'int' || kindOf(item) === 'float' || kindOf(item) === 'bool';
    return isNumeric ? [[name, `${typeText(item)}${isList ? '[]' : ''}`]] : [];
  });
  return Object.fromEntries(dtypes);
}

function cellsJson(write: (at: number) => string, count: number): string {
  let text = write(0);
  for (let at = 1; at < count; at++) text += `,${write(at)}`;
  return text;
}

/**
 * Returns the JSON writer of a column. If the column keeps the original text of a file, Python gets the same values as
 * a JavaScript function.
 */
function cellWriter(field: Field, data: Data, buffers: Buffers, isMap: boolean): (at: number) => string {
  const written = writtenKind(field);
  if (written === 'number' || written === 'boolean') {
    const read = plainReader(field, data);
    return (at) => {
      const value = read(at);
      if (typeof value === 'number') return floatJson(value);
      return typeof value === 'bigint' ? integerJson(value) : JSON.stringify(value);
    };
  }
  const read = reader(data);
  const write = nullOr(
    written === 'json' ? (hasSheetValues(field) ? sheetJson : taggedJson) : writerOf(field.type, buffers),
  );
  const raw = written === null ? rawWriter(data, buffers, isMap) : null;
  if (raw === null) return (at) => write(read(at));
  return (at) => (data.getValid(at) ? (raw(at) ?? write(read(at))) : 'null');
}

/** Refers to the bytes of the column without decoding them. The writer returns null for a cell that is left to JSON. */
function rawWriter(data: Data, buffers: Buffers, isMap: boolean): ((at: number) => string | null) | null {
  const { type, values, valueOffsets } = data;
  const size = kindOf(type) === 'fixed-list' ? (type as FixedSizeList).listSize : null;
  const start = (at: number): number => (size === null ? Number(valueOffsets[at]) : at * size);
  const count = (at: number): number => start(at + 1) - start(at);
  const bytes = (at: number): Uint8Array => values.subarray(start(at), start(at + 1));
  switch (kindOf(type)) {
    case 'utf8':
      return (at) => (count(at) < RAW_TEXT_BYTES ? null : buffers.add('text', bytes(at)));
    case 'binary':
      return (at) => buffers.add(isMap ? 'view' : 'bytes', bytes(at));
    case 'list':
    case 'fixed-list': {
      const items = data.children[0]!;
      const [kind, isFloat] = [typeText(items.type), kindOf(items.type) === 'float'];
      if (items.nullCount > 0 || (isFloat ? bitsOf(items.type) === 16 : kindOf(items.type) !== 'int')) return null;
      const shortest = shortestOf(items.type);
      return (at) => {
        if (count(at) < RAW_LIST_ITEMS) return null;
        const numbers = items.values.subarray(start(at), start(at + 1));
        // The float32 of 0.1 arrives as 0.1, as it does in a column of its own.
        return kind === 'float32'
          ? buffers.add('float64', new Float64Array(numbers).map(shortest))
          : buffers.add(kind, numbers);
      };
    }
    default:
      return null;
  }
}

function taggedJson(text: Value): string {
  return `{"$json":${JSON.stringify(text)}}`;
}

function sheetJson(value: Value): string {
  const text = value as string;
  return isSheetMoment(text) ? timeJson(text.includes('T') ? '$datetime' : '$date', text) : taggedJson(text);
}

function nullOr(write: Writer): Writer {
  return (value) => (value === null ? 'null' : write(value));
}

function writerOf(type: DataType, buffers: Buffers): Writer {
  const text = textOf(type) ?? String;
  switch (kindOf(type)) {
    case 'float': {
      const shortest = shortestOf(type);
      return nullOr((value) => floatJson(shortest(value as number)));
    }
    case 'utf8':
      return JSON.stringify as Writer;
    case 'decimal':
      return nullOr((value) => `{"$decimal":"${text(value)}"}`);
    case 'binary':
    case 'fixed-binary':
      return nullOr((value) => buffers.add('bytes', value as Uint8Array));
    case 'date':
      return nullOr((value) => timeJson('$date', text(value)));
    case 'time':
      return nullOr((value) => timeJson('$time', text(value)));
    case 'timestamp':
      return nullOr((value) => timeJson('$datetime', text(value)));
    case 'duration':
      return nullOr((value) => durationJson(value as bigint, unitOf(type)));
    case 'list':
    case 'fixed-list': {
      const item = childWriter(elementOf(type), buffers);
      return nullOr((value) => `[${(value as readonly Value[]).map(item).join(',')}]`);
    }
    case 'map': {
      // A list of pairs, as in pyarrow: a key may occur twice.
      const [key, item] = (elementOf(type).type.children as Field[]).map((field) => writerOf(field.type, buffers));
      const pair = ([one, other]: readonly Value[]) => `{"$tuple":[${key!(one!)},${item!(other!)}]}`;
      return nullOr((value) => `[${(value as readonly Value[][]).map(pair).join(',')}]`);
    }
    case 'struct':
      return nullOr(structWriter(type.children ?? [], buffers));
    default:
      return String;
  }
}

function childWriter(field: Field, buffers: Buffers): Writer {
  return writtenKind(field) === 'json' ? nullOr(taggedJson) : writerOf(field.type, buffers);
}

function structWriter(fields: readonly Field[], buffers: Buffers): Writer {
  const parts = fields.map((field) => ({
    name: field.name,
    key: JSON.stringify(field.name),
    write: childWriter(field, buffers),
  }));
  const [only] = parts;
  if (parts.length === 1 && only?.name.startsWith('$')) {
    return (value) => `{"$dict":[[${only.key},${only.write((value as StructValue)[only.name]!)}]]}`;
  }
  return (value) =>
    `{${parts.map(({ name, key, write }) => `${key}:${write((value as StructValue)[name]!)}`).join(',')}}`;
}

/** Writes a float with a decimal point, so that Python also reads a whole number as a float. */
function floatJson(value: number): string {
  return Number.isFinite(value) ? floatText(value) : `{"$float":"${value}"}`;
}

function integerJson(value: bigint): string {
  return `{"$int":"${value.toString(16)}"}`;
}

function timeJson(tag: string, text: string): string {
  const [, local, zone] = PYTHON_TIME.exec(text) ?? [];
  return local === undefined ? `"${text}"` : `{"${tag}":"${local}${zone === 'Z' ? '+00:00' : ''}"}`;
}

/** Writes a duration as a `timedelta`, or as an integer in its unit if `timedelta` cannot hold it. */
function durationJson(value: bigint, unit: Unit): string {
  const ns = value * NS_PER_UNIT[unit];
  const us = ns / 1_000n;
  return us * 1_000n === ns && -TIMEDELTA_US < us && us < TIMEDELTA_US ? `{"$timedelta":[0,0,${us}]}` : String(value);
}

/**
 * Whether a header may contain tags for `untagged`. Text inside a string does not match, since its quotes are escaped.
 */
export function hasTags(header: string): boolean {
  return header.includes('{"$');
}

/**
 * What a function returned, as `emit` takes it. It has only the tags of values that a table can store, which are
 * replaced in place.
 *
 * @param keepsKinds false for a backfill, whose database has its own types
 */
export function untagged(value: unknown, buffers: Buffer, keepsKinds: boolean): unknown {
  if (typeof value !== 'object' || value === null) return value;
  const items = value as Record<string | number, unknown>;
  if (Array.isArray(value)) {
    for (let at = 0; at < value.length; at++) items[at] = untagged(items[at], buffers, keepsKinds);
    return value;
  }
  const keys = Object.keys(value);
  const tag = keys.length === 1 ? keys[0]! : '';
  const content = items[tag] as string;
  switch (tag) {
    case '$int':
      return content.startsWith('-') ? -BigInt(`0x${content.slice(1)}`) : BigInt(`0x${content}`);
    case '$float':
      return keepsKinds ? floatCell(Number(content)) : Number(content);
    case '$moment':
      return keepsKinds ? momentCell(content) : content;
    case '$decimal':
      return keepsKinds ? decimalCell(content) : content;
    case '$bytes': {
      const { kind, bytes } = referenced(content, buffers);
      if (kind === 'text') return bytes.toString();
      return kind === 'bytes' ? bytes : vectorOf(kind as ItemType, bytes, keepsKinds);
    }
    case '$packed': {
      const [text, bytes] = untagged(content, buffers, keepsKinds) as [string, Buffer];
      return { answer: new Packed(text, bytes), buffers: bytes };
    }
    case '$keyed': {
      const [fields, pairs] = untagged(content, buffers, keepsKinds) as [object, string];
      return withPythonKeys(fields, pairs);
    }
    case '$dict':
      return Object.fromEntries(untagged(content, buffers, keepsKinds) as [string, unknown][]);
    default:
      for (const key of keys)
        if (typeof items[key] === 'object') items[key] = untagged(items[key], buffers, keepsKinds);
      return value;
  }
}
