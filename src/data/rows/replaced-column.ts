/**
 * A column of a result that takes the place of the input's column of its name, as after `{ ...row, score }`.
 *
 * A function gets values, so `1.50` comes back as 1.5, and an int32 or a date as a number or a `Date`.
 *
 * Invariants: a value that came back unchanged is written as in the input · the column has the type of the input if all
 * its values fit that · a row keeps its input cell unless its own answer names that column.
 */

import { type Data, type Decimal, type Field, type RecordBatch, Utf8 } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { type Column, columnsIn, dataOf } from '../arrow/column-builder.ts';
import { fieldsOf, kindOf, typeText } from '../arrow/column-type.ts';
import { reader, type Value } from '../arrow/column-values.ts';
import {
  computedField,
  fieldOf,
  hasPlainJson,
  hasSheetValues,
  hasWrittenNumbers,
  meaningOf,
  returnedField,
  sheetValuesField,
  typedValuesField,
} from '../text/as-written.ts';
import { cellWriter } from '../text/csv-writer.ts';
import { jsonWriter } from '../text/json-writer.ts';
import { decimalCell, isSpelled, momentCell, Spelled } from '../text/spelled-cell.ts';
import { textOf } from '../text/value-text.ts';
import { exactValue } from './exact-values.ts';
import { jsonValue, plainReader, writtenKind } from './input-values.ts';
import { type Cell, CLEARED_COLUMN, cellOf } from './plain-rows.ts';
import { cellText, loaderFor, mixedText } from './row-batches.ts';
import { decimalField, decimalOf, kindOfField, leafField } from './row-shape.ts';
import { typedField } from './shown-fields.ts';

/** A column of the rows that a function has returned. */
interface ResultColumn extends Column {
  /** The rows whose answer omits this column. */
  readonly unnamed: ReadonlySet<number>;
}

/** Returns the columns of a result, except CLEARED_COLUMN. `unnamed` is computed on each access. */
export function resultColumns(batch: RecordBatch): ResultColumn[] {
  const columns = columnsIn(batch);
  const clearing = columns.find(({ field }) => field.name === CLEARED_COLUMN);
  const cleared = clearing === undefined ? () => null : reader(clearing.data);
  const unnamedRows = (name: string, column: Data): Set<number> => {
    const [rows, line] = [new Set<number>(), JSON.stringify(name)];
    for (let row = 0; row < column.length && column.nullCount > 0; row++) {
      if (
        !column.getValid(row) &&
        !String(cleared(row) ?? '')
          .split('\n')
          .includes(line)
      )
        rows.add(row);
    }
    return rows;
  };
  return columns
    .map(({ field, data }) => ({
      field,
      data,
      get unnamed() {
        return unnamedRows(field.name, this.data);
      },
    }))
    .filter(({ field }) => field.name !== CLEARED_COLUMN);
}

/**
 * Summarizes the values that replace an input column, over all answers that are sent together. The summary determines
 * the column's type, so that all batches get the same one.
 */
interface Replacement {
  /** Some row keeps its input cell. */
  readonly isPartial: boolean;
  /** True if all returned values fit the type of the input. */
  readonly fits: boolean;
}

/** Returns true if the two types alone determine the type of `replacedColumn`, so no ReplacementSurvey is needed. */
export function isDecidedByTypes(input: Field, result: Field): boolean {
  return hasInputType(input, result) || (keepsSpelling(input, result) && kindOf(input.type) !== 'decimal');
}

/** Finds the `Replacement` of each column of the input that the answers name. */
export class ReplacementSurvey {
  readonly #input: ReadonlyMap<string, Field>;
  readonly #found = new Map<string, { isPartial: boolean; isExact: boolean; isFormatted: boolean }>();

  constructor(input: readonly Field[]) {
    this.#input = new Map(input.map((field) => [field.name, field]));
  }

  add(answers: RecordBatch): void {
    for (const column of resultColumns(answers)) {
      const { field, data } = column;
      const input = this.#input.get(field.name);
      if (input === undefined || isDecidedByTypes(input, field)) continue;
      const found = this.#found.get(field.name) ?? {
        isPartial: false,
        isExact: !isCastToFloat(input, field),
        isFormatted: kindOfField(field) === 'text',
      };
      this.#found.set(field.name, found);
      found.isPartial ||= column.unnamed.size > 0;
      const returned = cellReader(column);
      const exact = exactValue({ type: input.type, nullable: true });
      for (let row = 0; row < data.length && found.isExact; row++) {
        const cell = returned(row);
        found.isExact = exact(cell) !== undefined;
        found.isFormatted &&= cell === null || isFormatted(cell, input);
      }
    }
  }

  /** Returns a column's summary. If the function turned every date or decimal into a string, the column stays text. */
  of(name: string): Replacement {
    const { isPartial = false, isExact = false, isFormatted = false } = this.#found.get(name) ?? {};
    return { isPartial, fits: isExact && !isFormatted };
  }
}

/** Whether integers have come back as floats such as `2.0`, which Python tells apart. */
function isCastToFloat(input: Field, result: Field): boolean {
  const kind = kindOfField(result);
  if (kind === 'float') return kindOf(input.type) === 'int';
  return fieldsOf(result.type).some((inner) => {
    const given = fieldsOf(input.type).find(({ name }) => kind === 'list' || name === inner.name);
    return given !== undefined && isCastToFloat(given, inner);
  });
}

/**
 * Returns true for a date or decimal that the function must have formatted itself, since it never gets such a string.
 */
function isFormatted(cell: Cell, { type }: Field): boolean {
  if (typeof cell !== 'string') return false;
  const kind = kindOf(type);
  return kind === 'decimal'
    ? isSpelled(decimalCell(cell))
    : (kind === 'date' || kind === 'timestamp') && isSpelled(momentCell(cell));
}

/**
 * Merges an input column with the result column that replaces it. Both must have the same rows.
 *
 * @param replacement null if `isDecidedByTypes`
 * @throws PolarisError BAD_SCHEMA if these rows came after the survey, and do not fit it
 */
export function replacedColumn(input: Column, result: ResultColumn, replacement: Replacement | null): Column {
  const { unnamed } = result;
  const fits = replacement?.fits ?? hasInputType(input.field, result.field);
  if (keepsSpelling(input.field, result.field) || (fits && kindOf(input.field.type) === 'decimal')) {
    const spelled = spelledColumn(input, result, unnamed);
    if (kindOf(input.field.type) !== 'decimal')
      return hasKindOf(input.field, result.field) ? { ...spelled, field: typedValuesField(spelled.field) } : spelled;
    if (!fits) return { ...spelled, field: widerNumbers(input.field, result.field, replacement) ?? spelled.field };
    exactValues(input, result, unnamed);
    return { ...spelled, field: decimalField(spelled.field, input.field.type as Decimal) };
  }
  if (fits) {
    const field = input.field.clone({ nullable: true });
    const isWhole = replacement === null && unnamed.size === 0 && kindOfField(result.field) !== 'none';
    const [given, returned] = [reader(input.data), reader(result.data)];
    if (isWhole) return { field, data: result.data };
    if (replacement !== null) return { field, data: dataOf(field.type, exactValues(input, result, unnamed)) };
    const values = Array.from({ length: result.data.length }, (_, row) => (unnamed.has(row) ? given : returned)(row));
    return { field, data: dataOf(field.type, values) };
  }
  const kind = kindOfField(result.field);
  if (replacement?.isPartial === true || (kind === 'mixed' && kindOf(input.field.type) !== 'utf8'))
    return mixedColumn(input, result, unnamed);
  if (unnamed.size > 0) throw otherType(result);
  return kind === 'number' || kind === 'float' ? numberColumn(input, result) : result;
}

/**
 * Returns true if the function returned the same kind of values as it got from this text column. `bigint` does not
 * count as a number here, since a float might round it.
 */
function hasKindOf(input: Field, result: Field): boolean {
  const [written, kind] = [writtenKind(input), kindOfField(result)];
  if (written === 'boolean') return kind === 'none' || kind === 'bool';
  return written === 'number' && ['none', 'whole', 'fraction', 'number', 'float', 'numerals'].includes(kind);
}

/** A float64 preserves any decimal with at most this many digits. */
const FLOAT_DIGITS = 15;

/** Returns a field for numbers that exceed the input's decimal type, or null if a kept input cell might not fit it. */
function widerNumbers(input: Field, result: Field, replacement: Replacement | null): Field | null {
  const { precision, scale } = input.type as Decimal;
  const isPartial = replacement?.isPartial === true;
  if (kindOfField(result) === 'decimal') {
    const returned = decimalOf(result);
    const fits = returned.scale >= scale && precision - scale + returned.scale <= returned.precision;
    return fits || !isPartial ? decimalField(fieldOf(result.name, new Utf8(), true), returned) : null;
  }
  const isFloats = kindOf(typedField(result).type) === 'float' || kindOfField(result) === 'whole';
  return isFloats && (!isPartial || precision <= FLOAT_DIGITS) ? leafField(result.name, 'numerals') : null;
}

function cellReader({ field, data }: Column): (row: number) => Cell {
  const read = reader(data);
  const load = loaderFor(field);
  return (row) => load(read(row));
}

function otherType({ field }: Column): PolarisError {
  return new PolarisError('BAD_SCHEMA', `later rows have values of another type in column "${field.name}"`);
}

/** @throws PolarisError BAD_SCHEMA */
function exactValues(input: Column, result: Column, unnamed: ReadonlySet<number>): Value[] {
  const given = reader(input.data);
  const returned = cellReader(result);
  const exact = exactValue({ type: input.field.type, nullable: true });
  return Array.from({ length: result.data.length }, (_, row) => {
    const value = unnamed.has(row) ? given(row) : exact(returned(row), given(row));
    if (value === undefined) throw otherType(result);
    return value;
  });
}

function spelledKind(field: Field): ReturnType<typeof writtenKind> {
  return kindOf(field.type) === 'decimal' ? 'number' : writtenKind(field);
}

export function isNumeric({ type }: Field): boolean {
  return kindOf(type) === 'int' || kindOf(type) === 'float';
}

function keepsSpelling(input: Field, result: Field): boolean {
  const [written, kind] = [spelledKind(input), kindOf(result.type)];
  const mayBeUnchanged = { number: isNumeric(result), boolean: kind === 'bool', json: true };
  return written !== null && (mayBeUnchanged[written] || kind === 'utf8');
}

/** Whether the result stores its values as the input does. */
function hasInputType(input: Field, result: Field): boolean {
  return (
    kindOfField(result) === 'none' || (typeText(input.type) === typeText(result.type) && typedField(result) === result)
  );
}

/** Whole numbers are spelled as they would be if all rows fitted the type of the input. */
function numberColumn(input: Column, result: Column): Column {
  if (!isNumeric(input.field) || isCastToFloat(input.field, result.field)) return result;
  const hasNoPoint = kindOf(input.field.type) === 'int' || hasWrittenNumbers(input.field);
  return { field: computedField(fieldOf(result.field.name, result.field.type, hasNoPoint)), data: result.data };
}

/** Stores values of several types as text. Values that fit the input's type are formatted as that type. */
function mixedColumn(input: Column, result: Column, unnamed: ReadonlySet<number>): Column {
  const { name, type } = input.field;
  const given = reader(input.data);
  const returned = cellReader(result);
  const [exact, spelled] = [exactValue({ type, nullable: false }), spelledLike(input.field)];
  const isNumbers = isNumeric(input.field) && isNumeric(typedField(result.field));
  const texts = Array.from({ length: result.data.length }, (_, row) => {
    const cell = unnamed.has(row) ? null : returned(row);
    const value = unnamed.has(row) ? given(row) : cell === null ? null : exact(cell, given(row));
    if (value === null) return null;
    return (isNumbers ? cellText : mixedText)(value === undefined ? cell : spelled(value));
  });
  return {
    field: isNumbers ? numbersField(name, result.field) : leafField(name, 'mixed'),
    data: dataOf(new Utf8(), texts),
  };
}

/** Returns the field for mixed numbers. Integers beyond the input's type stay text, since a float might round them. */
function numbersField(name: string, result: Field): Field {
  return kindOf(typedField(result).type) === 'float' ? leafField(name, 'numerals') : fieldOf(name, new Utf8(), true);
}

function spelledLike(field: Field): (value: Value) => Cell {
  const { type } = field;
  if (kindOf(type) === 'utf8') return (value) => value as string;
  if (kindOf(type) !== 'float') {
    const [text, json] = [textOf(type), jsonWriter(type)];
    return text ?? ((value) => (typeof value === 'bigint' ? value : new Spelled('json', json(value))));
  }
  const write = cellWriter(field);
  return (value) => new Spelled('json', write(value));
}

function spelledColumn(input: Column, result: Column, unnamed: ReadonlySet<number>): Column {
  const [written, kind] = [spelledKind(input.field), kindOfField(result.field)];
  const [given, spelled] = [plainReader(input.field, input.data), reader(input.data)];
  const spelling: (value: Value) => string = textOf(input.field.type) ?? String;
  const returned = cellReader(result);
  const changed = written === 'json' ? mixedText : textLike(input.field);
  // A stored output may have plain text for values of several types.
  const isStrict = written === 'json' && (kind !== 'text' || hasPlainJson(input.field));
  const isDecimal = kindOf(input.field.type) === 'decimal';
  const texts = Array.from({ length: result.data.length }, (_, row) => {
    if (unnamed.has(row)) return spelled(row) === null ? null : spelling(spelled(row));
    const cell = returned(row);
    const before = given(row);
    if (cell === null) return before === null && spelled(row) === '' ? '' : null;
    // Never restore a returned decimal: Python gets all its digits, and may have changed only the last.
    const isKept =
      before !== null && !(isDecimal && isSpelled(cell) && cell.kind === 'decimal') && isSame(cell, before, isStrict);
    return isKept ? spelling(spelled(row)) : changed(cell);
  });
  return { field: spelledField(input.field, result.field), data: dataOf(new Utf8(), texts) };
}

function spelledField(input: Field, result: Field): Field {
  const { name } = result;
  const written = spelledKind(input);
  if (written === 'json' && hasSheetValues(input)) return sheetValuesField(leafField(name, 'mixed'));
  if (written === 'json') return leafField(name, 'mixed');
  if (meaningOf(input) === null) return fieldOf(name, new Utf8(), written === 'number');
  return kindOfField(result) === 'text' ? fieldOf(name, new Utf8(), false) : returnedField(input);
}

/** Formats numbers with the input column's decimal mark, so that one column never mixes commas and points. */
function textLike(field: Field): (cell: Cell) => string {
  if (meaningOf(field) !== 'comma-float') return cellText;
  return (cell) => (typeof plainCell(cell) === 'number' ? cellText(cell).replace('.', ',') : cellText(cell));
}

/** @param isStrict whether a string differs from the number or the boolean that it spells */
function isSame(stored: Cell, given: unknown, isStrict: boolean): boolean {
  const returned = plainCell(stored);
  if (typeof given === 'object') return hasSameValues(returned, cellOf(given));
  if (isStrict && typeof given !== 'bigint' && (typeof returned === 'string') !== (typeof given === 'string'))
    return false;
  return typeof returned !== 'object' && String(returned) === String(given);
}

/** Compares nested values. A missing key equals null, since a stored result does not distinguish them. */
function hasSameValues(stored: Cell, given: Cell): boolean {
  const returned = plainCell(stored);
  if (returned instanceof Map && given instanceof Map) {
    const keys = new Set([...returned.keys(), ...given.keys()]);
    return [...keys].every((key) => hasSameValues(returned.get(key) ?? null, given.get(key) ?? null));
  }
  if (Array.isArray(returned) && Array.isArray(given))
    return returned.length === given.length && returned.every((item, at) => hasSameValues(item, given[at]));
  return returned === null || given === null ? returned === given : cellText(returned) === cellText(given);
}

/** The value as a JavaScript function would have returned it. */
function plainCell(cell: Cell): Cell {
  if (!isSpelled(cell)) return cell;
  return cell.kind === 'json' || cell.kind === 'float' ? cellOf(jsonValue(cell.text)) : cell.text;
}
