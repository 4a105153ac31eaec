/**
 * Finds cells that lose more than their spelling when they become numbers.
 *
 * A number whose float lacks some of its digits needs a decimal type. `12E3` and `007` may be numbers or product codes, which
 * only the user knows, so the first such cell of each column is reported.
 */

import { PolarisError } from '../../base/errors.ts';
import { significantDigits } from '../../base/text/json-numbers.ts';
import type { CsvRows } from './csv-records.ts';
import { LateTypeError } from './late-type.ts';
import { type CellType, excerpt } from './text-cells.ts';

export interface ChangedCell {
  readonly column: string;
  readonly type: CellType;
  readonly line: number;
  readonly cell: string;
  /** The parsed value, formatted as text. */
  readonly read: string;
  /** The table keeps its spelling, so only functions get the value. */
  readonly isKept?: true;
}

/** Matches `007`, `+49` and `12E3`. Programs write real exponents with a sign, or after a decimal point. */
const CODE = /^(0\d+|\+\d+|\d+[eE]\d+)$/;
const PADDED = /^0\d+$/;
/** A float keeps any number with this many digits. */
const FLOAT_DIGITS = 15;
/** The maximum of `toPrecision`. */
const PRECISION_MAX = 100;

/** Returns true if the float of a written number, rounded or cut to as many digits, is another number. */
export function losesDigits(cell: string, value: number): boolean {
  if (cell.length <= FLOAT_DIGITS || cell === String(value)) return false;
  const digits = significantDigits(cell.replace(/e[+-]?\d+/i, '').replace(/\D/g, '')).slice(0, PRECISION_MAX);
  if (digits.length <= FLOAT_DIGITS) return false;
  const forms = [String(value), value.toPrecision(digits.length)];
  // `printf` rounds a tie to the even digit, and `toPrecision` rounds it up.
  const isCut = significantDigits(value.toPrecision(PRECISION_MAX)).startsWith(digits);
  return !isCut && !forms.some((form) => significantDigits(form) === digits);
}

/** Watches the numbers of one column that are too long or too unusual to be parsed from their bytes. */
export class ChangedNumbers {
  /** The first cell that may be a code. */
  code: ChangedCell | null = null;
  /** The first cell that has lost leading zeros. */
  padded: ChangedCell | null = null;
  /** The first cell that has lost digits. */
  rounded: ChangedCell | null = null;
  readonly #column: { readonly column: string; readonly type: CellType };

  constructor(column: string, type: CellType) {
    this.#column = { column, type };
  }

  add(cell: string, line: number, value: unknown): void {
    const { column, type } = this.#column;
    this.padded ??= paddedCell(column, type, line, cell);
    if (type !== 'int64' && type !== 'float64') return;
    if (this.code === null && CODE.test(cell)) this.code = { ...this.#column, line, cell, read: String(value) };
    if (this.rounded === null && typeof value === 'number' && losesDigits(cell, value))
      this.rounded = { ...this.#column, line, cell, read: String(value) };
  }
}

/** Returns the change if the cell is a code such as `007`, and the type is one of numbers. */
export function paddedCell(column: string, type: CellType, line: number, cell: string): ChangedCell | null {
  if (!cell.startsWith('0') || !PADDED.test(cell) || !/^(int64|float64|decimal)/.test(type)) return null;
  return { column, type, line, cell, read: cell.replace(/^0+(?=\d)/, '') };
}

/** The error for codes that are appended to a stream's columns of numbers. */
export function paddedError(cells: readonly ChangedCell[]): PolarisError {
  const confirm = `confirm the numbers with --types "${typesOf(cells)}" (types in HTTP and the SDK)`;
  // A column of decimals cannot be widened.
  const canWiden = cells.every(({ type }) => !type.startsWith('decimal'));
  const widen = canWiden ? 'widen the column to utf8 with stream set --add-column, or ' : '';
  return new PolarisError('BAD_DATA', `The stream would drop leading zeros: ${examplesOf(cells)}; ${widen}${confirm}.`);
}

const [ZERO, NINE] = [0x30, 0x39];
const LETTER_E = 0x65;

/** Finds a number that may be a code, in a column of floats that is kept as written. */
export function keptCode(
  { bytes, bounds, width, count, lines }: CsvRows,
  at: number,
  column: string,
): ChangedCell | null {
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
    const from = bounds[bound]!;
    const to = bounds[bound + 1]!;
    let last = to - 1;
    while (last >= from && bytes[last]! >= ZERO && bytes[last]! <= NINE) last--;
    if (last <= from || (bytes[last]! | 0x20) !== LETTER_E) continue;
    const cell = bytes.toString('latin1', from, to);
    if (CODE.test(cell))
      return { column, type: 'float64', line: lines[row]!, cell, read: String(Number(cell)), isKept: true };
  }
  return null;
}

/** Keeps a message to a few lines, whatever the number of columns. */
const CELLS_SHOWN = 5;

/** @param isTyped whether the table had its column types before, as a stream has after its first append. */
export function changeWarning(cells: readonly ChangedCell[], isTyped: boolean): string {
  const advice = isTyped
    ? `These are the types of the stream; confirm them with --types "${typesOf(cells)}"`
    : `Keep the text with --types "${typesOf(cells, 'utf8')}", or confirm the values with --types "${typesOf(cells)}"`;
  const reader = cells.every(({ isKept }) => isKept) ? ' for functions' : '';
  return `CSV is read with other spellings${reader}: ${examplesOf(cells)}. ${advice} (types in HTTP and the SDK).`;
}

/**
 * @param cells have the type `utf8` if they lie in a list or an object, for which no other type can be given
 * @param isTyped whether the columns are those of a stream, which cannot get another type
 */
function roundedError(cells: readonly ChangedCell[], isTyped: boolean): PolarisError {
  const keep = `keep them with --types "${typesOf(cells, 'utf8')}"`;
  const accept = `accept the rounding with --types "${typesOf(cells)}"`;
  const isNested = cells.some(({ type }) => type === 'utf8');
  const ofStream = isNested ? 'round them before the append' : accept;
  const ofTable = isNested ? keep : `${keep} or a type such as decimal(38,18), or ${accept}`;
  return new PolarisError(
    'BAD_DATA',
    `A float would lose digits: ${examplesOf(cells)}; ${isTyped ? ofStream : ofTable}.`,
  );
}

/** Reading all rows may find a decimal type for the column, unless it has its type already, or is nested. */
export function lateRoundedError(cells: readonly ChangedCell[], isTyped: boolean): PolarisError {
  const error = roundedError(cells, isTyped);
  return isTyped || cells.some(({ type }) => type === 'utf8') ? error : new LateTypeError(error);
}

function examplesOf(cells: readonly ChangedCell[]): string {
  const examples = cells
    .slice(0, CELLS_SHOWN)
    .map(({ column, line, cell, read }) => `${excerpt(cell)} as ${read} (line ${line}, column ${excerpt(column)})`);
  const more = cells.length > CELLS_SHOWN ? `, and cells of ${cells.length - CELLS_SHOWN} more columns` : '';
  return examples.join(', ') + more;
}

function typesOf(cells: readonly ChangedCell[], type?: CellType): string {
  return cells
    .slice(0, CELLS_SHOWN)
    .map((cell) => excerpt(`${cell.column}:${type ?? cell.type}`).slice(1, -1))
    .join();
}
