/**
 * Extracts the fields that `result` names from an answer, or from one of its items.
 */
import { abridged, abridgedList } from '../../src/base/text/cut-text.ts';
import { numbersIn } from '../../src/base/text/json-numbers.ts';
import { entriesOf, isObject, type Json, keysOf } from '../../src/data/text/json-parser.ts';
import { follow, ITSELF, type Reached } from '../../src/data/text/json-paths.ts';
import { jsonText } from '../../src/data/text/json-shapes.ts';
import { jsonOf } from './expectation.ts';
import { sliceAt } from './json-slices.ts';
import type { ResultColumns } from './metadata.ts';
import { fillText, parseTemplate, type Template, type Values } from './template.ts';

/** The body of an answer, or one item of it. */
export interface Content {
  readonly text: string;
  /** The value is undefined if the text is not JSON. */
  readonly json: Json | undefined;
}

/** The fields that `result` extracts from an answer or item. */
export interface Chosen {
  /** A field is null if its value is null or its path is missing. */
  readonly fields: readonly (string | null)[];
  /** The names of the fields whose value is no string, so that their text is JSON. */
  readonly inJson?: readonly string[] | undefined;
  /** Describes the first missing path, including one that runs into a null. */
  readonly missing: string | null;
  /** Names all paths if the answer has none of them. A path that runs into a null may be right. */
  readonly lacksAll?: string | undefined;
}

type Mask = (text: string) => string;

export const NO_CONTENT: Content = { text: '', json: undefined };
const KEYS_SHOWN_LENGTH_MAX = 200;
const PATHS_SHOWN = 3;

export function contentOf(text: string): Content {
  return { text, json: jsonOf(text) };
}

/** The names of the columns that `result` adds. */
export function fieldNames(columns: ResultColumns | undefined): readonly string[] {
  if (columns === undefined || columns === 'status') return [];
  return columns === 'body' ? ['body'] : Object.keys(columns);
}

/** The paths in an answer that `result` names. */
export function pathsOf(columns: ResultColumns | undefined): readonly string[] {
  const values = typeof columns === 'object' ? Object.values(columns) : [];
  return values.filter((value) => parseTemplate(value).every((part) => typeof part === 'string'));
}

/** The value at a path, or why there is none. */
export function find({ json }: Content, path: string, mask: Mask): Reached | string {
  if (json === undefined) return 'the answer is not JSON';
  const reached = path === ITSELF ? { value: json, keys: [], isWhole: true } : follow(json, path);
  if (reached.isWhole || reached.value === null) return reached;
  const { value, keys } = reached;
  const place = keys.length === 0 ? 'the answer' : keys.join('.');
  if (Array.isArray(value)) return `${place} is a list of ${value.length}`;
  if (!isObject(value) || [...keysOf(value)].length === 0) return `${place} has no fields`;
  return `${place} has the fields ${abridged(mask([...keysOf(value)].join(', ')), KEYS_SHOWN_LENGTH_MAX)}`;
}

export class Fields {
  /** Each column has the reason why the first answer lacked its path, or null once any answer had it. */
  readonly misses = new Map<string, string | null>();
  readonly #isBody: boolean;
  readonly #columns: readonly { readonly name: string; readonly path: string; readonly template: Template }[];
  /** Applied to the extracted values, since masking the whole answer could break its JSON. */
  readonly #mask: Mask;

  constructor(columns: ResultColumns | undefined, mask: Mask) {
    const paths = typeof columns === 'object' ? Object.entries(columns) : [];
    this.#isBody = columns === 'body';
    this.#columns = paths.map(([name, path]) => ({ name, path, template: parseTemplate(path) }));
    this.#mask = mask;
  }

  /** Extracts every field as text, since all batches of a result need the same column types while answers vary. */
  of(content: Content, values: Values): Chosen {
    if (this.#isBody) return { fields: [this.#mask(content.text)], missing: null };
    let missing: string | null = null;
    const inJson: string[] = [];
    const lacking: string[] = [];
    let hasPath = false;
    const fields = this.#columns.map(({ name, path, template }) => {
      const [first] = template;
      if (template.length === 1 && typeof first === 'object' && values(first) === 'null') return null;
      if (template.some((part) => typeof part === 'object')) return fillText(template, values);
      const field = find(content, path, this.#mask);
      if (typeof field === 'string') {
        if (!this.misses.has(name)) this.misses.set(name, field);
        missing ??= `the answer lacks "${path}" for "result.${name}": ${field}`;
        lacking.push(`"${path}" for "result.${name}" (${field})`);
        return null;
      }
      hasPath = true;
      this.misses.set(name, null);
      const { value, keys, isWhole } = field;
      if (!isWhole) missing ??= `the answer lacks "${path}" for "result.${name}": ${keys.join('.') || 'it'} is null`;
      if (value === null) return null;
      if (typeof value !== 'string') inJson.push(name);
      return this.#mask(typeof value === 'string' ? value : fieldText(value, sliceAt(content.text, keys)));
    });
    const lacksAll = hasPath || lacking.length === 0 ? undefined : abridgedList(lacking, PATHS_SHOWN);
    return { fields, inJson, missing, lacksAll };
  }
}

/** Matches any JSON text other than a number or a flat list of numbers. */
const NOT_NUMBERS = /["{NI]|.\[/s;

/** Writes a value on one line, with the digits that the numbers have in `written`. */
function fieldText(value: Json, written: string): string {
  if (!NOT_NUMBERS.test(written)) return written.replace(/\s+/g, '');
  // This call also refuses a value that is nested too deeply.
  const rounded = jsonText(value);
  const numbers = new Map<string, string>();
  // Among duplicate keys, the last one wins.
  for (const { path, text } of numbersIn(written)) numbers.set(JSON.stringify(path), text);
  const write = (inner: Json, path: readonly (string | number)[]): string => {
    if (typeof inner === 'number') return numbers.get(JSON.stringify(path)) ?? jsonText(inner);
    if (Array.isArray(inner)) return `[${inner.map((item, at) => write(item, [...path, at])).join(',')}]`;
    if (!isObject(inner)) return jsonText(inner);
    const fields = [...entriesOf(inner)].map(([key, item]) => `${JSON.stringify(key)}:${write(item, [...path, key])}`);
    return `{${fields.join(',')}}`;
  };
  return numbers.size === 0 ? rounded : write(value, []);
}
