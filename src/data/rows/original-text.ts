/**
 * Decides which rows need their text in ORIGINAL_COLUMN, once the columns of their batch are known (original-rows.ts).
 */
import type { Field } from 'apache-arrow';
import { elementOf, fieldsOf, kindOf } from '../arrow/column-type.ts';
import { type Cell, ORIGINAL_COLUMN } from './plain-rows.ts';
import { type Kind, kindOfField } from './row-shape.ts';
import { taggedJson } from './tagged-json.ts';
import { isNumberList } from './typed-lists.ts';

/** Returns true if a column gives this value back unchanged. */
type IsKept = (cell: Cell) => boolean;

/** Returns the text of the row whose cells begin at `first`. Its last cell is that of ORIGINAL_COLUMN. */
type OriginalText = (keys: readonly string[], cells: readonly Cell[], first: number) => string;

/** A column of these kinds gives all its values back unchanged. */
const ALWAYS_KEPT: readonly Kind[] = ['whole', 'number', 'fraction', 'bool', 'date', 'bytes'];

export function originalTextFor(columns: readonly Field[]): OriginalText {
  const fields = columns.filter(({ name }) => name !== ORIGINAL_COLUMN);
  const checks = fields.map(checkFor);
  const checked = fields.flatMap((field, at) => (ALWAYS_KEPT.includes(kindOfField(field)) ? [] : at));
  // Neighbouring rows mostly share their keys, so these are compared once.
  let lastKeys: readonly string[] = [];
  let hasAllKeys = false;
  return (keys, cells, first) => {
    const count = keys.length - 1;
    const known = cells[first + count] as string;
    if (known !== '') return known;
    if (keys !== lastKeys) hasAllKeys = count === fields.length && fields.every(({ name }, at) => name === keys[at]);
    lastKeys = keys;
    let isKept = hasAllKeys;
    for (let nth = 0; isKept && nth < checked.length; nth++)
      isKept = checks[checked[nth]!]!(cells[first + checked[nth]!] ?? null);
    if (isKept) return '';
    return taggedJson(sourceOf(new Map(keys.slice(0, count).map((key, at) => [key, cells[first + at] ?? null]))));
  };
}

function checkFor(field: Field): IsKept {
  const isKept = nonNullCheckFor(field);
  return (cell) => cell === null || isKept(cell);
}

function nonNullCheckFor(field: Field): IsKept {
  if (ALWAYS_KEPT.includes(kindOfField(field))) return () => true;
  switch (kindOfField(field)) {
    case 'text':
      return (cell) => typeof cell === 'string';
    case 'bigint':
      return (cell) => typeof cell === 'bigint';
    case 'list': {
      const isKept = checkFor(elementOf(field.type));
      return (cell) => (isNumberList(cell) ? isKept(0) : (cell as readonly Cell[]).every(isKept));
    }
    case 'object':
      return kindOf(field.type) === 'struct' ? structCheckFor(fieldsOf(field.type)) : () => false;
    default:
      return () => false;
  }
}

function structCheckFor(fields: readonly Field[]): IsKept {
  const checks = fields.map(checkFor);
  return (cell) => {
    let at = 0;
    for (const [name, item] of cell as ReadonlyMap<string, Cell>) {
      if (name !== fields[at]?.name || !checks[at++]!(item)) return false;
    }
    return at === fields.length;
  };
}

/** The value of which the cell is a copy. `PlainRows` has written the text of each row for which that is not known. */
function sourceOf(cell: Cell): unknown {
  if (cell instanceof Map) return Object.fromEntries(Array.from(cell, ([name, item]) => [name, sourceOf(item)]));
  if (cell instanceof Uint8Array) return Buffer.from(cell);
  if (isNumberList(cell)) return Array.from(cell.numbers);
  return Array.isArray(cell) ? cell.map(sourceOf) : cell;
}
