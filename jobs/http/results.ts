/**
 * The result of a job: one row per request, with what its metadata chose of the answers.
 */
import { Field, Int32, Int64, type RecordBatch, Schema, Utf8 } from 'apache-arrow';
import { abridged } from '../../src/base/cut-text.ts';
import { numbersIn } from '../../src/base/json-numbers.ts';
import type { Range } from '../../src/base/types.ts';
import { batchOf, dataOf } from '../../src/data/arrow/column-builder.ts';
import { entriesOf, isObject, type Json, keysOf, parseJson } from '../../src/data/text/json-parser.ts';
import { jsonText } from '../../src/data/text/json-shapes.ts';
import type { ResultColumns } from './metadata.ts';
import { follow, type Reached } from './paths.ts';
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
  /** Hides secrets. It gets the chosen values, since a masked answer may no longer be JSON. */
  readonly mask: (text: string) => string;
}

/** All texts, since the columns of a result are the same in each of its batches and answers differ. */
export function resultBatch(rows: readonly ResultRow[], options: ResultOptions): RecordBatch {
  const { columns, isChunked, mask } = options;
  const fields = columns === 'status' ? [] : columns === 'body' ? ['body'] : Object.keys(columns);
  const schema = new Schema([
    ...(isChunked ? ['start', 'end'] : ['point']).map((name) => new Field(name, new Int64(), false)),
    new Field('status', new Int32(), false),
    ...fields.map((name) => new Field(name, new Utf8(), true)),
  ]);
  const texts = rows.map((row) => (typeof columns === 'object' ? chosenFrom(row, columns, options) : [mask(row.text)]));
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
  { misses, mask }: ResultOptions,
): readonly (string | null)[] {
  const json = jsonOf(text);
  return Object.entries(columns).map(([column, path]) => {
    const template = parseTemplate(path);
    const [first] = template;
    if (template.length === 1 && typeof first === 'object' && values(first) === 'null') return null;
    if (template.some((part) => typeof part === 'object')) return fillText(template, values);
    const field = json === undefined ? null : follow(json, path);
    if (field === null || (!field.isWhole && field.value !== null)) {
      if (!misses.has(column)) misses.set(column, field === null ? 'the answer is not JSON' : contentsOf(field, mask));
      return null;
    }
    misses.set(column, null);
    return field.value === null ? null : mask(fieldText(field, text));
  });
}

function jsonOf(text: string): Json | undefined {
  try {
    return parseJson(text);
  } catch {
    return undefined;
  }
}

const KEYS_SHOWN_LENGTH_MAX = 200;

/** What the answer has where a path ends too early. */
function contentsOf({ value, keys }: Reached, mask: ResultOptions['mask']): string {
  const place = keys.length === 0 ? 'the answer' : keys.join('.');
  if (Array.isArray(value)) return `${place} is a list of ${value.length}`;
  if (!isObject(value)) return `${place} has no fields`;
  return `${place} has the fields ${abridged(mask([...keysOf(value)].join(', ')), KEYS_SHOWN_LENGTH_MAX)}`;
}

/** Numbers are taken from the text of the answer, where `10.50` has all its digits. */
function fieldText({ value, keys }: Reached, answer: string): string {
  if (typeof value === 'string') return value;
  // It also refuses a value that is nested too deeply.
  const rounded = jsonText(value);
  const numbers = new Map<string, string>();
  for (const { path, text } of numbersIn(answer)) {
    // Of equal keys the last one counts.
    if (keys.every((key, at) => at < path.length && String(path[at]) === key))
      numbers.set(JSON.stringify(path.slice(keys.length)), text);
  }
  const write = (inner: Json, path: readonly (string | number)[]): string => {
    if (typeof inner === 'number') return numbers.get(JSON.stringify(path)) ?? jsonText(inner);
    if (Array.isArray(inner)) return `[${inner.map((item, at) => write(item, [...path, at])).join(',')}]`;
    if (!isObject(inner)) return jsonText(inner);
    const fields = [...entriesOf(inner)].map(([key, item]) => `${JSON.stringify(key)}:${write(item, [...path, key])}`);
    return `{${fields.join(',')}}`;
  };
  return numbers.size === 0 ? rounded : write(value, []);
}
