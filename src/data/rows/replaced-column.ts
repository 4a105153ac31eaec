/**
 * A column of a result that takes the place of the input's column of its name, as after `{ ...row, score }`.
 *
 * A function gets values, and `1.50` comes back as 1.5. Invariant: a value that came back unchanged is written as in the input.
 */
import { type Data, type Field, Utf8 } from 'apache-arrow';
import { dataOf } from '../arrow/column-builder.ts';
import { kindOf, typeText } from '../arrow/column-type.ts';
import { reader, type Value } from '../arrow/column-values.ts';
import { fieldOf, hasWrittenNumbers, jsonField, meaningOf } from '../text/as-written.ts';
import { textOf } from '../text/value-text.ts';
import { plainReader, writtenKind } from './input-values.ts';
import { type Cell, cellOf } from './plain-rows.ts';
import { cellText, jsonText, loaderFor } from './row-batches.ts';

export interface Column {
  readonly field: Field;
  readonly data: Data;
}

/** Both have the same rows. The type of the answer depends on their types alone, so all batches get the same. */
export function replacedColumn(input: Column, result: Column): Column {
  const written = kindOf(input.field.type) === 'decimal' ? 'number' : writtenKind(input.field);
  const kind = kindOf(result.field.type);
  const mayBeUnchanged = { number: kind === 'int' || kind === 'float', boolean: kind === 'bool', json: true };
  if (written === null || !(mayBeUnchanged[written] || kind === 'utf8')) {
    const isFloat = hasWrittenNumbers(input.field) && typeText(input.field.type) === typeText(result.field.type);
    return isFloat ? { field: input.field, data: result.data } : result;
  }
  const [given, spelled] = [plainReader(input.field, input.data), reader(input.data)];
  const spelling: (value: Value) => string = textOf(input.field.type) ?? String;
  const [returned, load] = [reader(result.data), loaderFor(result.field)];
  const changed = written === 'json' ? jsonText : textLike(input.field);
  const texts = Array.from({ length: result.data.length }, (_, row) => {
    const cell = load(returned(row));
    const before = given(row);
    if (cell === null) return before === null && spelled(row) === '' ? '' : null;
    return before !== null && isSame(cell, before) ? spelling(spelled(row)) : changed(cell);
  });
  const { name } = result.field;
  const isNumbers = written === 'number' && meaningOf(input.field) === null;
  const ofText = written === 'json' ? jsonField(name) : fieldOf(name, new Utf8(), isNumbers);
  return {
    field: kind !== 'utf8' && meaningOf(input.field) !== null ? input.field : ofText,
    data: dataOf(new Utf8(), texts),
  };
}

/** One column does not get both a decimal comma and a point. */
function textLike(field: Field): (cell: Cell) => string {
  if (meaningOf(field) !== 'comma-float') return cellText;
  return (cell) => (typeof cell === 'number' ? String(cell).replace('.', ',') : cellText(cell));
}

/** As far as a stored result tells: it has text for a column of mixed types, and null for a missing key. */
function isSame(returned: Cell, given: unknown): boolean {
  if (typeof given !== 'object') return typeof returned !== 'object' && String(returned) === String(given);
  const cell = cellOf(given);
  return typeof returned === 'string' ? returned === cellText(cell) : hasSameValues(returned, cell);
}

function hasSameValues(returned: Cell, given: Cell): boolean {
  if (returned instanceof Map && given instanceof Map) {
    const keys = new Set([...returned.keys(), ...given.keys()]);
    return [...keys].every((key) => hasSameValues(returned.get(key) ?? null, given.get(key) ?? null));
  }
  if (Array.isArray(returned) && Array.isArray(given))
    return returned.length === given.length && returned.every((item, at) => hasSameValues(item, given[at]));
  return returned === null || given === null ? returned === given : cellText(returned) === cellText(given);
}
