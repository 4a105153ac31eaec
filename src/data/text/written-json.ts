/**
 * Columns of JSON with their values as written (`as-written.ts`).
 *
 * Invariant: lists and objects have a type only if each is written again with its own keys and numbers.
 */
import { must } from '../../base/assert.ts';
import { COLUMNS_MAX, JSON_DEPTH_MAX, SCHEMA_DEPTH_MAX } from '../../base/limits.ts';
import {
  entriesOf,
  isJson,
  isObject,
  type Json,
  type JsonObject,
  parseSpellings,
  propertyOf,
  writtenValues,
} from './json-parser.ts';
import { jsonText, mergeShapes, type Shape, ShapeError, shapeOf, UNKNOWN } from './json-shapes.ts';
import { isInt64 } from './text-cells.ts';

/**
 * A `Shape`, or one of four kinds that are stored as text:
 * - `spelled`: numbers, at least one of which has a spelling that no type preserves.
 * - `mixed`: scalars of different types. Strings are unquoted, since programs and URLs get them as they are.
 * - `quoted`: a mixed column that also has a string such as `"5"`, so that its strings have quotes.
 * - `json`: lists or objects that no type preserves.
 */
export type ColumnShape = Shape | { readonly kind: 'spelled' | 'mixed' | 'quoted' | 'json' };

export type Spellings = ReadonlyMap<string, string>;
const NO_SPELLINGS: Spellings = new Map();

const NUMBER_KINDS: ReadonlySet<ColumnShape['kind']> = new Set([
  'int',
  'wide-int',
  'uint',
  'float-uint',
  'float',
  'big',
  'float-big',
  'spelled',
]);

export function isNumbers({ kind }: ColumnShape): boolean {
  return NUMBER_KINDS.has(kind);
}

export function isShape(shape: ColumnShape): shape is Shape {
  return shape.kind !== 'spelled' && shape.kind !== 'mixed' && shape.kind !== 'quoted' && shape.kind !== 'json';
}

/** The JSON of a value without a spelling of its own. NaN and the infinities are strings, as the writers have them. */
export function writtenText(json: Json): string {
  return typeof json === 'number' && !Number.isFinite(json) ? `"${json}"` : jsonText(json);
}

/** Whether this is a string that would be read as another value without its quotes. */
export function looksLikeOther(json: Json): boolean {
  return typeof json === 'string' && isJson(json);
}

function isNested(json: Json): boolean {
  return typeof json === 'object' && json !== null;
}

/** Whether a value of `JSON.parse` has at most this many levels, its own included. */
function hasDepth(json: Json, levels: number): boolean {
  if (levels === 0) return false;
  return !isNested(json) || Object.values(json as object).every((item) => hasDepth(item, levels - 1));
}

/**
 * Returns, by key, the source text of each number, list and object that would not be written back identically.
 * @throws SyntaxError
 */
export function spellingsOf(row: JsonObject, text: string): Spellings {
  // Most rows are written as `JSON.stringify` writes them. The search below parses a row with a fraction again, and a nested one twice.
  const isCostly = (json: Json): boolean => isNested(json) || (typeof json === 'number' && !Number.isInteger(json));
  if (Object.values(row).some(isCostly) && hasDepth(row, JSON_DEPTH_MAX) && JSON.stringify(row) === text)
    return NO_SPELLINGS;
  const written = parseSpellings(text) as JsonObject | null;
  let spellings: Map<string, string> | null = null;
  let texts: Spellings | null = null;
  for (const [name, value] of entriesOf(row)) {
    if (isNested(value)) {
      texts ??= writtenValues(text);
      const nested = must(texts.get(name), 'both parsers find the same keys');
      if (nested === jsonText(value)) continue;
      spellings ??= new Map();
      spellings.set(name, nested);
    }
    if (typeof value !== 'number' && typeof value !== 'bigint') continue;
    const found = written === null ? null : propertyOf(written, name);
    const spelling = typeof found === 'string' ? found : Object.is(value, -0) ? '-0' : String(value);
    // A float would write a long integer with an exponent.
    const isInt = typeof value === 'bigint' && isInt64(value);
    if (isInt || (typeof value === 'number' && spelling === String(value))) continue;
    spellings ??= new Map();
    spellings.set(name, spelling);
  }
  return spellings ?? NO_SPELLINGS;
}

/** Widens a column's shape to fit this value. A string is never treated as a number. */
export function withWritten(known: ColumnShape, json: Json, isSpelled: boolean): ColumnShape {
  if (json === null || known.kind === 'json') return known;
  if (isNested(json)) return (isShape(known) && !isSpelled ? withNested(known, json) : null) ?? { kind: 'json' };
  if (known.kind === 'list' || known.kind === 'struct') return { kind: 'json' };
  if (known.kind === 'mixed' || known.kind === 'quoted') return known;
  const isNumber = typeof json === 'number' || typeof json === 'bigint';
  if (known.kind !== 'unknown' && isNumbers(known) !== isNumber) return { kind: 'mixed' };
  try {
    if (isShape(known) && !isSpelled) return mergeShapes(known, shapeOf(json));
  } catch (error) {
    if (!(error instanceof ShapeError)) throw error;
  }
  return { kind: isNumber ? 'spelled' : 'mixed' };
}

/**
 * Widens a shape for a nested value, or returns null if no type preserves both it and the earlier values. A struct does
 * so only if all objects have the same keys in the same order.
 */
function withNested(known: Shape, json: Json, depth = 1): Shape | null {
  if (depth > SCHEMA_DEPTH_MAX) return null;
  if (json === null) return known;
  const isFirst = known.kind === 'unknown';
  if (isObject(json)) {
    const entries = [...entriesOf(json)];
    const before =
      known.kind === 'struct' ? [...known.fields] : isFirst ? entries.map(([key]) => [key, UNKNOWN] as const) : [];
    if (entries.length !== before.length || entries.length === 0 || entries.length > COLUMNS_MAX) return null;
    const fields = new Map<string, Shape>();
    for (const [at, [key, value]] of entries.entries()) {
      const [name, shape] = before[at]!;
      const field = name === key ? withNested(shape, value, depth + 1) : null;
      if (field === null) return null;
      fields.set(key, field);
    }
    return { kind: 'struct', fields };
  }
  if (typeof json === 'object') {
    let element = known.kind === 'list' ? known.element : isFirst ? UNKNOWN : null;
    for (const item of json) element &&= withNested(element, item, depth + 1);
    return element && { kind: 'list', element };
  }
  // Integers beyond 2^53 are written as strings.
  const shape = typeof json === 'bigint' ? null : withWritten(known, json, false);
  return shape !== null && isShape(shape) ? shape : null;
}

/** Returns true if a column of this shape preserves the value's spelling, assuming that the value fits its type. */
export function fitsWritten(shape: ColumnShape, json: Json, isSpelled: boolean): boolean {
  if (json === null || shape.kind === 'json') return true;
  if (isNested(json)) return withWritten(shape, json, isSpelled).kind !== 'json';
  if (shape.kind === 'quoted') return true;
  if (shape.kind === 'mixed') return !looksLikeOther(json);
  const isNumber = typeof json === 'number' || typeof json === 'bigint';
  return isNumber === isNumbers(shape) && (!isSpelled || shape.kind === 'spelled');
}
