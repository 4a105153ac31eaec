/**
 * Detects how the columns of two inputs differ. After such a change, job code may answer differently for an equal row:
 * it may get the text "7" instead of the number 7, or an extra empty cell.
 */

import type { Field, Schema } from 'apache-arrow';
import { abridgedList } from '../../base/text/cut-text.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import type { JobSpec } from '../../state/model/job-types.ts';
import { fieldsOf, fieldText, kindOf } from '../arrow/column-type.ts';
import { writtenKind } from '../rows/input-values.ts';
import { EXACT_COLUMN } from '../rows/plain-rows.ts';
import { meaningOf } from '../text/as-written.ts';

/** Maximum number of columns that a message names. */
const NAMES_SHOWN = 5;

export type Schemas = readonly [before: Schema, after: Schema];
type Columns = Map<string, { readonly field: Field; readonly at: number }>;

/**
 * A column is identified by its name and the number of earlier ones with that name. EXACT_COLUMN is left out, since its
 * text depends on the other rows.
 */
export function columnsOf({ fields }: Schema): Columns {
  const columns: Columns = new Map();
  for (const [at, field] of fields.entries()) {
    if (field.name === EXACT_COLUMN) continue;
    let repeats = 0;
    while (columns.has(`${repeats} ${field.name}`)) repeats++;
    columns.set(`${repeats} ${field.name}`, { field, at });
  }
  return columns;
}

/** Returns the names of the columns that only one of the two tables has. */
export function unpairedColumns([before, after]: Schemas): readonly string[] {
  const [old, now] = [columnsOf(before), columnsOf(after)];
  return [...old, ...now].flatMap(([name, { field }]) => (old.has(name) && now.has(name) ? [] : field.name));
}

/** Describes the change in words. Returns null if the code of the job gets an equal row as it did before. */
export function changeOfColumns(spec: JobSpec, schemas: Schemas): string | null {
  const unpaired = unpairedColumns(schemas);
  if (unpaired.length > 0) return `${listed(unpaired)} ${unpaired.length === 1 ? 'was' : 'were'} added or removed`;
  const [old, now] = [columnsOf(schemas[0]), columnsOf(schemas[1])];
  const pairs = Array.from(old, ([key, one]) => [one, now.get(key)!] as const);
  if (pairs.some(([one, other]) => one.at !== other.at)) return 'the order of the columns has changed';
  // Types do not matter to programs, which receive text.
  if (traitsOf(spec).runsPrograms) return null;
  const hasIntegers = spec.code?.kind === 'python';
  const retyped = pairs.filter(
    ([one, other]) => valueKind(one.field, hasIntegers) !== valueKind(other.field, hasIntegers),
  );
  if (retyped.length === 0) return null;
  return `the type of ${listed(retyped.map(([{ field }]) => field.name))}, which --types can set, has changed`;
}

/**
 * Returns the columns that the code of the job got as text, and would get as numbers or booleans from the new input.
 */
export function formerTextColumns(spec: JobSpec, [before, after]: Schemas): readonly string[] {
  if (traitsOf(spec).runsPrograms) return [];
  const now = columnsOf(after);
  const isText = (field: Field): boolean => valueKind(field, false) === 'utf8';
  return [...columnsOf(before)].flatMap(([key, { field }]) => {
    const other = now.get(key)?.field;
    return other !== undefined && isText(field) && !isText(other) ? [field.name] : [];
  });
}

export function listed(names: readonly string[]): string {
  const quoted = names.map((name) => JSON.stringify(name));
  return `the ${names.length === 1 ? 'column' : 'columns'} ${abridgedList(quoted, NAMES_SHOWN)}`;
}

/**
 * Returns the kind of value that a function gets from this column (data/rows/input-values.ts). Decimal commas are a
 * separate kind, since they give the same text a different value.
 *
 * @param hasIntegers whether the function's language distinguishes 1 from 1.0
 */
function valueKind(field: Field, hasIntegers: boolean): string {
  if (fieldsOf(field.type).length > 0) return fieldText(field.clone({ nullable: true }));
  if (meaningOf(field) === 'comma-float') return 'comma-float';
  const kind = writtenKind(field) ?? kindOf(field.type);
  if (kind === 'int' && hasIntegers) return kind;
  return kind === 'int' || kind === 'float' || kind === 'decimal' ? 'number' : kind === 'bool' ? 'boolean' : `${kind}`;
}
