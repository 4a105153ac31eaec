/**
 * The result of a job: one row per request, with what its metadata chose of the answers.
 */
import { Field, Int32, Int64, type RecordBatch, Schema, Utf8 } from 'apache-arrow';
import { abridged } from '../../src/base/cut-text.ts';
import { numbersIn } from '../../src/base/json-numbers.ts';
import type { Range } from '../../src/base/types.ts';
import { batchOf, dataOf } from '../../src/data/arrow/column-builder.ts';
import { isObject, type Json, keysOf, parseJson, propertyOf } from '../../src/data/text/json-parser.ts';
import { jsonText } from '../../src/data/text/json-shapes.ts';
import type { ResultColumns } from './metadata.ts';
import { fillText, parseTemplate, type Values } from './template.ts';

export interface ResultRow extends Range {
  readonly status: number;
  readonly text: string;
  /** Of the placeholders of its request. */
  readonly values: Values;
}

export interface ResultOptions {
  readonly columns: ResultColumns;
  /** Requests are for chunks of points. */
  readonly isChunked: boolean;
  readonly misses: PathMisses;
}

/** All texts, since the columns of a result are the same in each of its batches and answers differ. */
export function resultBatch(rows: readonly ResultRow[], { columns, isChunked, misses }: ResultOptions): RecordBatch {
  const fields = columns === 'status' ? [] : columns === 'body' ? ['body'] : Object.keys(columns);
  const schema = new Schema([
    ...(isChunked ? ['start', 'end'] : ['point']).map((name) => new Field(name, new Int64(), false)),
    new Field('status', new Int32(), false),
    ...fields.map((name) => new Field(name, new Utf8(), true)),
  ]);
  const texts = rows.map((row) => (typeof columns === 'object' ? chosenFrom(row, columns, misses) : [row.text]));
  return batchOf(schema, [
    ...(isChunked ? (['start', 'end'] as const) : (['start'] as const)).map((name) =>
      dataOf(
        new Int64(),
        rows.map((row) => BigInt(row[name])),
      ),
    ),
    dataOf(
      new Int32(),
      rows.map(({ status }) => status),
    ),
    ...fields.map((_, at) =>
      dataOf(
        new Utf8(),
        texts.map((values) => values[at] ?? null),
      ),
    ),
  ]);
}

/** By column: why the first answer did not have its path; null once any answer had it. */
export type PathMisses = Map<string, string | null>;

/** Null for what an answer does not have. */
function chosenFrom(
  { text, values }: ResultRow,
  columns: Readonly<Record<string, string>>,
  misses: PathMisses,
): readonly (string | null)[] {
  const json = jsonOf(text);
  return Object.entries(columns).map(([column, path]) => {
    const template = parseTemplate(path);
    const [first] = template;
    if (template.length === 1 && typeof first === 'object' && values(first) === 'null') return null;
    if (template.some((part) => typeof part === 'object')) return fillText(template, values);
    const field = json === undefined ? 'the answer is not JSON' : fieldAt(json, path.split('.'), []);
    if (typeof field === 'string') {
      if (!misses.has(column)) misses.set(column, field);
      return null;
    }
    misses.set(column, null);
    return fieldText(field, text);
  });
}

function jsonOf(text: string): Json | undefined {
  try {
    return parseJson(text);
  } catch {
    return undefined;
  }
}

interface Found {
  readonly value: Json;
  readonly keys: readonly string[];
}

const KEYS_SHOWN_LENGTH_MAX = 200;

/** The field at a path such as `data.items.0.id`, or what the answer has instead. A key may have dots, as `@odata.id`. */
function fieldAt(value: Json, rest: readonly string[], keys: readonly string[]): Found | string {
  if (rest.length === 0 || value === null) return { value, keys };
  for (let count = 1; count <= rest.length; count++) {
    const key = rest.slice(0, count).join('.');
    const isIndex = Array.isArray(value) && /^\d+$/.test(key);
    const inner: Json | undefined = isIndex ? value[Number(key)] : isObject(value) ? propertyOf(value, key) : undefined;
    if (inner !== undefined) return fieldAt(inner, rest.slice(count), [...keys, key]);
  }
  const place = keys.length === 0 ? 'the answer' : keys.join('.');
  if (Array.isArray(value)) return `${place} is a list of ${value.length}`;
  if (!isObject(value)) return `${place} has no fields`;
  return `${place} has the fields ${abridged([...keysOf(value)].join(', '), KEYS_SHOWN_LENGTH_MAX)}`;
}

/** A number is taken from the text of the answer, where `10.50` has all its digits. */
function fieldText({ value, keys }: Found, answer: string): string | null {
  if (value === null || typeof value === 'string') return value;
  let written: string | null = null;
  for (const { path, text } of typeof value === 'number' ? numbersIn(answer) : []) {
    // Of equal keys the last one counts.
    if (path.length === keys.length && path.every((key, at) => String(key) === keys[at])) written = text;
  }
  return written ?? jsonText(value);
}
