/**
 * Finds the emitted rows that the columns of their output may change, without decoding a column (exact-rows.ts).
 */
import type { Field } from 'apache-arrow';
import { isWellFormed } from '../../state/model/text.ts';
import { elementOf, fieldsOf, kindOf } from '../arrow/column-type.ts';
import { isSpelled, type SpelledCell } from '../text/spelled-cell.ts';
import { momentOf } from './input-values.ts';
import { type Cell, type CopiedRow, EXACT_COLUMN, type FlatRows, isHidden } from './plain-rows.ts';
import { addDecimals, decimalsInCell } from './python-decimals.ts';
import { kindOfField } from './row-shape.ts';
import { IN_COLUMN, parseTaggedJson } from './tagged-json.ts';
import { isNumberList, TYPED_ARRAYS, VIEW_TYPE } from './typed-lists.ts';

type IsKept = (cell: Cell) => boolean;
export type Source = Record<string, unknown>;

/** Returns the values of the row whose cells begin at `first`, or null if its columns give it back. */
export type SourceOf = (keys: readonly string[], cells: readonly Cell[], first: number) => Source | null;

/** @param fields the visible columns */
export function sourcesFor(fields: readonly Field[]): SourceOf {
  const checks = new Map(fields.map((field) => [field.name, checkFor(field)]));
  // Neighbouring rows mostly share their keys, so these are compared once.
  let lastKeys: readonly string[] | null = null;
  let own: readonly { readonly key: string; readonly at: number; readonly isKept: IsKept }[] = [];
  let hasAllKeys = false;
  return (keys, cells, first) => {
    if (keys !== lastKeys) {
      lastKeys = keys;
      own = keys.flatMap((key, at) => (isHidden(key) ? [] : { key, at, isKept: checks.get(key)! }));
      hasAllKeys = own.length === fields.length && own.every(({ key }, at) => key === fields[at]!.name);
    }
    const isAltered = keys.at(-1) === EXACT_COLUMN;
    if (hasAllKeys && !isAltered && own.every(({ at, isKept }) => isKept(cells[first + at] ?? null))) return null;
    const altered = isAltered ? (parseTaggedJson(cells[first + keys.length - 1] as string) as Source) : {};
    const entries = own.map(({ key, at, isKept }) => {
      const cell = cells[first + at] ?? null;
      return [key, Object.hasOwn(altered, key) ? altered[key] : isKept(cell) ? IN_COLUMN : sourceOf(cell)];
    });
    if (Object.hasOwn(altered, EXACT_COLUMN)) entries.push([EXACT_COLUMN, altered[EXACT_COLUMN]]);
    const source = Object.setPrototypeOf(Object.fromEntries(entries), Object.getPrototypeOf(altered));
    const changed = own.filter(({ at, isKept }) => !isKept(cells[first + at] ?? null));
    addDecimals(
      source,
      changed.flatMap(({ key, at }) => decimalsInCell(cells[first + at] ?? null, [key])),
    );
    return source;
  };
}

export function hasSources(groups: Iterable<FlatRows>, sourceOf: SourceOf): boolean {
  for (const { keys, cells } of groups) {
    for (let row = 0, first = 0; row < keys.length; first += keys[row++]!.length)
      if (sourceOf(keys[row]!, cells, first) !== null) return true;
  }
  return false;
}

function checkFor(field: Field): IsKept {
  const isKept = nonNullCheckFor(field);
  return (cell) => cell === null || isKept(cell);
}

function nonNullCheckFor(field: Field): IsKept {
  switch (kindOfField(field)) {
    case 'text':
      return (cell) => typeof cell === 'string';
    case 'bigint':
      return (cell) => typeof cell !== 'bigint' || !Number.isSafeInteger(Number(cell));
    case 'numerals':
    case 'mixed':
      return isKeptAsJson;
    case 'list': {
      const [isKept, view] = [checkFor(elementOf(field.type)), field.metadata.get(VIEW_TYPE) ?? null];
      const hasFloats = kindOf(elementOf(field.type).type) === 'float';
      return (cell) => {
        if (!isNumberList(cell)) return view === null && (cell as readonly Cell[]).every(isKept);
        return cell.view === view && (hasFloats || cell.dtype !== null || Array.from(cell.numbers).every(isKept));
      };
    }
    case 'object':
      return kindOf(field.type) === 'struct' ? structCheckFor(fieldsOf(field.type)) : isKeptAsJson;
    default:
      return () => true;
  }
}

function structCheckFor(fields: readonly Field[]): IsKept {
  const checks = fields.map(checkFor);
  return (cell) => {
    let at = 0;
    for (const [name, item] of cell as CopiedRow) if (name !== fields[at]?.name || !checks[at++]!(item)) return false;
    return at === fields.length;
  };
}

function isKeptAsJson(cell: Cell): boolean {
  if (cell === null || typeof cell === 'string' || typeof cell === 'boolean') return true;
  if (typeof cell === 'number') return Math.abs(cell) <= Number.MAX_SAFE_INTEGER && !Object.is(cell, -0);
  if (Array.isArray(cell)) return cell.every(isKeptAsJson);
  // The JSON of an object lacks the keys whose value is null.
  if (cell instanceof Map)
    return [...cell].every(([key, item]) => item !== null && isWellFormed(key) && isKeptAsJson(item));
  return isSpelled(cell) && !isMoment(cell) && cell.kind !== 'decimal';
}

function isMoment({ kind }: SpelledCell): boolean {
  return kind === 'day' || kind === 'local' || kind === 'instant';
}

/** The value of which the cell is a copy. Numbers with a type of Python stay in their column. */
function sourceOf(cell: Cell): unknown {
  if (cell instanceof Map) return Object.fromEntries(Array.from(cell, ([name, item]) => [name, sourceOf(item)]));
  if (cell instanceof Uint8Array) return Buffer.from(cell);
  if (isSpelled(cell)) return isMoment(cell) ? momentOf(cell.text) : IN_COLUMN;
  if (!isNumberList(cell)) return Array.isArray(cell) ? cell.map(sourceOf) : cell;
  if (cell.dtype !== null) return IN_COLUMN;
  return cell.view === null ? Array.from(cell.numbers) : new TYPED_ARRAYS[cell.view](cell.numbers);
}
