/**
 * Builds requests from the metadata: one for each point, or for each chunk.
 *
 * Ranges are positions in the task. If the task spans done rows, they are indexes into its list of points, and only
 * requests and results name points.
 */

import { PolarisError } from '../../src/base/errors.ts';
import type { Outgoing } from '../../src/base/outbound/exchange.ts';
import { MASKED } from '../../src/base/secrets/mask.ts';
import type { Place } from '../../src/base/secrets/rules-file.ts';
import { type KeyedTask, keyOfCall } from '../../src/base/services/kept-keys.ts';
import type { Json, Point, Range } from '../../src/base/types.ts';
import { ITSELF } from '../../src/data/text/json-paths.ts';
import { keyColumn, matchFields } from '../../src/jobtype/calls/answer-matching.ts';
import { ENCODINGS } from './answer-text.ts';
import { defaultType, encodeBody, FORM_TYPE, fillBody, fillBrackets } from './bodies.ts';
import { checkBraces } from './braces.ts';
import { type Expectations, foreignPath, splitExpectation } from './expectation.ts';
import type { HttpMetadata } from './metadata.ts';
import {
  BadRequest,
  fillJson,
  fillText,
  fillUrl,
  isOfOneRow,
  isPerRow,
  nameOf,
  type Placeholder,
  parseTemplate,
  placeholdersIn,
  type Template,
  textOf,
  textsIn,
  type Values,
} from './template.ts';

/** A row of the job's input. Values are JSON text. */
export interface InputRow {
  /** @throws BadRequest when there is no such column */
  value(column: string): string;
  /** The row as an object. */
  object(): string;
}

export interface Call extends Range, Outgoing {
  /** Headers with a secret, in lower case. They must not follow a redirect to another service. */
  readonly secretHeaders: readonly string[];
}

export function columnsOf([first]: readonly InputRow[]): readonly string[] {
  return Object.keys(JSON.parse(first?.object() ?? '{}'));
}

/** The value of a secret for an origin, or what stands for it. */
export type SecretSource = (name: string, origin: string, place: Place) => string;

export interface CallContext extends KeyedTask {
  /** Headers of every request, such as the epoch. */
  readonly headers: Readonly<Record<string, string>>;
  /**
   * Computes the idempotency key for rows that are not points. It distinguishes their request from the job's other
   * requests.
   */
  readonly keyOf?: ((rows: readonly InputRow[]) => string) | undefined;
  /** The point at each position, if the task spans done rows. */
  readonly scattered?: readonly Point[] | undefined;
}

/** These characters would end the header, or begin another one. */
// biome-ignore lint/suspicious/noControlCharactersInRegex: these are looked for
const CONTROL = /[\u0000-\u0008\u000a-\u001f\u007f]/;

/**
 * This matches `Idempotency-Key` and `X-Idempotency-Token`. A service applies only the first of the calls that share a
 * value.
 */
export const KEY_HEADER = /idempoten/;

export class CallPlan {
  /** The warnings name texts in braces that may be meant as placeholders. */
  readonly warnings: readonly string[];
  /** Names of the secrets that each request needs. */
  readonly secrets: readonly string[];
  readonly expectations: Expectations;
  /** The columns of `asSent` that a request for a chunk has. Null stands for whole rows. */
  readonly sentColumns: readonly (string | null)[];
  readonly #metadata: HttpMetadata;
  readonly #context: CallContext;
  readonly #url: Template;
  readonly #ofResult: readonly Placeholder[];
  readonly #itemFields: ReadonlyMap<string, Json>;
  readonly #hasRowItems: boolean;
  readonly #headers: readonly (readonly [name: string, value: Template])[];

  /** @throws PolarisError BAD_METADATA when a placeholder has no value in its place */
  constructor(metadata: HttpMetadata, context: CallContext) {
    this.#metadata = metadata;
    this.#context = context;
    this.#url = parseTemplate(metadata.url);
    const headers = Object.entries(metadata.headers ?? {});
    this.#headers = headers.map(([name, value]) => [name.toLowerCase(), parseTemplate(value)]);
    const { url, body = null } = metadata;
    const headerTexts = headers.map(([, value]) => value);
    const placeholders = placeholdersIn([url, body, headerTexts]);
    const isChunk = metadata.chunk !== undefined;
    const once = [...placeholdersIn([url, headerTexts]), ...outsideRowItems(body)];
    for (const placeholder of once) this.#check(placeholder, isChunk);
    for (const placeholder of placeholders) this.#check(placeholder, isChunk && placeholder.kind === 'rows');
    this.secrets = [...new Set(placeholders.flatMap((one) => (one.kind === 'secret' ? [one.name] : [])))];
    const [brace] = /\{[^{}]*\}/.exec(this.#url.filter((part) => typeof part === 'string').join('')) ?? [];
    if (brace !== undefined) throw refused(`the URL has ${brace}, which is no placeholder`);
    const result = typeof metadata.result === 'object' ? Object.values(metadata.result) : [];
    this.#ofResult = placeholdersIn(result);
    for (const placeholder of this.#ofResult) {
      if (placeholder.kind === 'secret')
        throw refused(`${nameOf(placeholder)} cannot stand in "result", which is public`);
      this.#check(placeholder, isChunk && metadata.each === undefined);
    }
    checkChunk(metadata);
    checkRules(metadata);
    this.#hasRowItems = isChunk && placeholders.some(isOfOneRow);
    this.#itemFields = itemFields(metadata);
    const columns = placeholders.flatMap((one) =>
      one.kind === 'rows' || (isChunk && one.kind === 'row') ? [one.column] : [],
    );
    this.sentColumns = [...new Set([...columns, ...this.#itemFields.keys()])];
    const hasRows = context.keyOf !== undefined || [...placeholders, ...this.#ofResult].some(isOfRows);
    checkMatch(
      metadata,
      hasRows || this.#itemFields.has(keyColumn(metadata.match, [...this.#itemFields.keys()]) ?? ''),
    );
    this.expectations = splitExpectation(metadata.expect, metadata.each);
    checkExpectations(this.expectations, metadata.expect ?? {});
    const templates = { headers: metadata.headers ?? null, body, result };
    this.warnings = Object.entries(templates).flatMap(([field, value]) =>
      checkBraces(field, textsIn(value), metadata.allowBraces ?? []),
    );
  }

  /** Points of one request. */
  get chunk(): number {
    return this.#metadata.chunk ?? 1;
  }

  /** Converts a range of positions to the range from its first point to its last. */
  pointsOf(range: Range): Range {
    const { scattered } = this.#context;
    return scattered === undefined ? range : { start: scattered[range.start]!, end: scattered[range.end - 1]! + 1 };
  }

  /** Whether no done row lies between these points. */
  isGapless(range: Range): boolean {
    const { start, end } = this.pointsOf(range);
    return end - start === range.end - range.start;
  }

  /** @param rows the input rows of these points; empty if the job has no input */
  call(range: Range, rows: readonly InputRow[], secret: SecretSource): Call {
    const values = this.valuesOf(range, rows);
    // Detect a missing input column before the request has an effect.
    for (const placeholder of this.#ofResult) values(placeholder);
    const { match } = this.#metadata;
    const key = keyColumn(match, match ? [...this.#itemFields.keys(), ...columnsOf(rows)] : []);
    if (key !== null && !this.#itemFields.has(key) && (key !== 'point' || this.sentColumns.length > 0))
      rows[0]?.value(key);
    // The mask is invalid in a host name, so a secret can never be part of the origin.
    const masked = fillUrl(
      this.#url,
      withSecrets(values, () => MASKED),
    );
    const valuesIn = (place: Place, own = values) => withSecrets(own, (name) => secret(name, masked.origin, place));
    const url = hasKind(this.#url, 'secret') ? fillUrl(this.#url, valuesIn('url')) : masked;
    const headers = this.#standardHeaders(range, rows);
    for (const [name, template] of this.#headers) {
      const isKey = KEY_HEADER.test(name);
      if (isKey) checkKey(name, template, values);
      const own = isKey ? this.#valuesOfKey(template, range, rows) : values;
      headers[name] = headerText(name, fillText(template, valuesIn('headers', own)));
    }
    const secretHeaders = this.#headers.filter(([, template]) => hasKind(template, 'secret')).map(([name]) => name);
    const perRow = this.#hasRowItems && {
      ofRows: this.#valuesOfRows(range, rows).map((own) => valuesIn('body', own)),
    };
    const body = this.#body(Object.assign(valuesIn('body'), perRow), headers);
    const method = this.#metadata.method ?? (body === null ? 'GET' : 'POST');
    return { start: range.start, end: range.end, method, url, secretHeaders, headers, body };
  }

  /** The rows as the service knows them: the fields of their items in the body count as columns. */
  asSent(range: Range, rows: readonly InputRow[]): readonly InputRow[] {
    if (this.#itemFields.size === 0) return rows;
    return this.#valuesOfRows(range, rows).map((own, at) => {
      const masked = withSecrets(own, () => MASKED);
      return {
        value: (column) => {
          const field = this.#itemFields.get(column);
          return field === undefined ? own({ kind: 'row', column }) : fillJson(field, masked);
        },
        object: () => rows[at]?.object() ?? '{}',
      };
    });
  }

  /** Within the item of a row, `{start}`, `{end}` and `{rows}` remain those of the chunk. */
  #valuesOfRows({ start, end }: Range, rows: readonly InputRow[]): readonly Values[] {
    const ofChunk = this.valuesOf({ start, end }, rows);
    return Array.from({ length: end - start }, (_, at) => {
      const own = this.valuesOf({ start: start + at, end: start + at + 1 }, rows.slice(at, at + 1));
      return (placeholder) => (isOfOneRow(placeholder) ? own : ofChunk)(placeholder);
    });
  }

  /** The default headers, which those in the metadata override. */
  #standardHeaders(range: Range, rows: readonly InputRow[]): Record<string, string> {
    const { headers, keyOf } = this.#context;
    const { job, start, end } = keyOfCall(this.#context, this.pointsOf(range));
    const points = this.#metadata.chunk === undefined ? `point/${start}` : `points/${start}-${end}`;
    return {
      'user-agent': 'polaris',
      accept: '*/*',
      'accept-encoding': ENCODINGS,
      'idempotency-key': `${job}/${keyOf?.(rows) ?? points}`,
      ...headers,
    };
  }

  /** Sets the content type unless there is one. */
  #body(values: Values, headers: Record<string, string>): Buffer | null {
    const { body, form } = this.#metadata;
    if (body === undefined) return null;
    const type = headers['content-type'] ?? (form === undefined ? defaultType(body) : FORM_TYPE);
    headers['content-type'] = type;
    return encodeBody((form === undefined ? fillBody : fillBrackets)(body, type, values), type);
  }

  /**
   * Values for a user-defined idempotency key. If it has `{job}`, it keeps an earlier job's key whenever the standard
   * key does.
   */
  #valuesOfKey(template: Template, range: Range, rows: readonly InputRow[]): Values {
    if (!hasKind(template, 'job')) return this.valuesOf(range, rows);
    const key = keyOfCall(this.#context, this.pointsOf(range));
    return this.#valuesOfPoints(key, rows, key.job);
  }

  /** The values of placeholders for these points. */
  valuesOf(range: Range, rows: readonly InputRow[]): Values {
    return this.#valuesOfPoints(this.pointsOf(range), rows, this.#context.job);
  }

  #valuesOfPoints({ start, end }: Range, rows: readonly InputRow[], job: string): Values {
    return (placeholder) => {
      switch (placeholder.kind) {
        case 'point':
        case 'start':
          return String(start);
        case 'end':
          return String(end);
        case 'job':
          return JSON.stringify(job);
        case 'row':
          return rows[0]?.value(placeholder.column) ?? 'null';
        case 'rows': {
          const { column } = placeholder;
          return `[${rows.map((row) => (column === null ? row.object() : row.value(column))).join(',')}]`;
        }
        default:
          throw refused('{secret.NAME} can only stand in a request');
      }
    };
  }

  #check(placeholder: Placeholder, isChunk: boolean): void {
    const { kind } = placeholder;
    const name = nameOf(placeholder);
    if (this.#context.keyOf !== undefined && (kind === 'point' || kind === 'start' || kind === 'end')) {
      throw refused(`${name} has no value for selected rows: select their key, and use it as a column`);
    }
    if (isChunk && (kind === 'point' || kind === 'row')) {
      const item = 'or put it into the single item of a list in the body, which is then repeated for each row';
      throw refused(`${name} has no value in a chunk of points: use {start} and {end}, or {rows}, ${item}`);
    }
    if (isChunk || kind !== 'rows') return;
    if (this.#metadata.chunk === undefined) throw refused(`${name} needs "chunk", the number of rows of a request`);
    throw refused(`${name} has no value in the result of one row: use {row.COLUMN}`);
  }
}

function refused(why: string): PolarisError {
  return new PolarisError('BAD_METADATA', why);
}

function checkChunk({ chunk, chunkBytes, each, body }: HttpMetadata): void {
  if (chunk === undefined && (each ?? chunkBytes) !== undefined)
    throw refused(`"${each === undefined ? 'chunkBytes' : 'each'}" needs "chunk", the number of rows of a request`);
  if (chunkBytes !== undefined && body === undefined) throw refused('"chunkBytes" bounds the body, and there is none');
  if (each !== undefined && each !== ITSELF && foreignPath({ [each]: null }) !== undefined)
    throw refused(`"${each}" in "each" is not a path: join names and indexes with dots, as in data.items`);
}

/**
 * Refuses `when` rules about single items. A rule decides for the whole request, so one item would cause the others to
 * be repeated or their outcomes to be hidden.
 */
function checkRules({ when = [], each }: HttpMetadata): void {
  if (each === undefined) return;
  const items = each === ITSELF ? '*' : `${each}.*`;
  const rule = [when].flat().find(({ path, status = 200 }) => `${path}.`.startsWith(`${items}.`) && `${status}` < '3');
  if (rule === undefined) return;
  const how = `judge items with "expect", which fails only their rows, or give the rule the status of a refusal`;
  throw refused(`"${rule.path}" in "when" is about single items, and a rule decides for all rows of a request: ${how}`);
}

function checkMatch({ match, each }: HttpMetadata, hasRows: boolean): void {
  if (match !== undefined && each === undefined)
    throw refused('"match" needs "each", the path of the list that has one item per row');
  const column = keyColumn(match);
  if (column !== null && column !== 'point' && !hasRows)
    throw refused(`"match" names the column "${column}", and the request has no rows: use {rows}, or match.row=point`);
}

function checkExpectations({ ofAnswer = {}, ofItem = {} }: Expectations, whole: Json): void {
  const path = foreignPath(ofAnswer) ?? foreignPath(ofItem);
  if (path !== undefined) {
    const how = 'join names and indexes with dots, as in items.0.error; * can only follow the path of "each"';
    throw refused(`"${path}" in "expect" is not a path: ${how}`);
  }
  const [placeholder] = placeholdersIn(whole);
  if (placeholder !== undefined) throw refused(`${nameOf(placeholder)} cannot stand in "expect", which is not filled`);
}

function withSecrets(values: Values, secret: (name: string) => string): Values {
  return (placeholder) =>
    placeholder.kind === 'secret' ? JSON.stringify(secret(placeholder.name)) : values(placeholder);
}

function hasKind(template: Template, kind: Placeholder['kind']): boolean {
  return template.some((part) => typeof part === 'object' && part.kind === kind);
}

function isOfRows({ kind }: Placeholder): boolean {
  return kind === 'row' || kind === 'rows';
}

function isOfPoints(part: Template[number]): part is Placeholder {
  return typeof part === 'object' && part.kind !== 'job' && part.kind !== 'secret';
}

/** @throws BadRequest if a value in the key is empty, since all such rows would share one key */
function checkKey(header: string, template: Template, values: Values): void {
  const empty = template.filter(isOfPoints).find((part) => textOf(values(part)).trim() === '');
  if (empty !== undefined) throw new BadRequest(`${nameOf(empty)} is empty, and the header ${header} needs it`);
}

/** These are the placeholders that a chunk fills once, and not for each row. */
function outsideRowItems(value: Json): readonly Placeholder[] {
  if (typeof value !== 'object' || value === null) return placeholdersIn(value);
  if (isPerRow(value)) return [];
  return (Array.isArray(value) ? value : Object.entries(value)).flatMap(outsideRowItems);
}

function rowItemsIn(value: Json): readonly Json[] {
  if (typeof value !== 'object' || value === null) return [];
  return isPerRow(value) ? value : Object.values(value).flatMap(rowItemsIn);
}

/**
 * The templates of the fields that differ between the items of a chunk's rows. A service echoes an id under the name
 * that it was sent with, as `custom_id` for `{row.id}`, so these names must count for `match` and for the check of the
 * order.
 */
export function itemFields({ chunk, body = null, match }: HttpMetadata): ReadonlyMap<string, Json> {
  const items = chunk === undefined ? [] : rowItemsIn(body);
  const placeholders = placeholdersIn(items);
  const hasColumn = (name: string) => placeholders.some((one) => one.kind === 'row' && one.column === name);
  const fields = new Map(
    items
      .flatMap((item) =>
        typeof item === 'object' && item !== null && !Array.isArray(item) ? Object.entries(item) : [],
      )
      .filter(([, value]) => placeholdersIn(value).some(isOfOneRow)),
  );
  if (placeholders.some(({ kind }) => kind === 'point') && !fields.has('point') && !hasColumn('point'))
    fields.set('point', '{point}');
  // With `{"id": "{row.sku}", "ref": "{row.id}"}`, the key that comes back as `ref` is the column `id`, and not that
  // field.
  const key = matchFields(match);
  if (key !== null && 'row' in key && (key.answer ?? key.row) !== key.row && hasColumn(key.row)) fields.delete(key.row);
  return fields;
}

/** Node sends each character as one byte, so text beyond ASCII is passed as its UTF-8 bytes. */
function headerText(name: string, value: string): string {
  if (CONTROL.test(value)) throw new BadRequest(`the header ${name} would have a line break or control character`);
  return Buffer.from(value).toString('latin1');
}
