/**
 * Finds cells whose spelling is lost when they get a type. `1.10` and `12E3` may be numbers, or a version and a product
 * code. As numbers, they reach a URL or a program's stdin as `1.1` and `12000`. Only the user knows which is meant, so
 * the first such cell of each column is reported.
 */

import { fitsDouble } from '../../base/text/json-numbers.ts';
import type { CsvRows } from './csv-records.ts';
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

/** Describes a cell whose value is formatted differently from its source text. Returns null if they are the same. */
export function changedCell(
  { bytes, bounds, width, lines }: CsvRows,
  row: number,
  at: number,
  { name: column, type }: { readonly name: string; readonly type: CellType },
  value: unknown,
): ChangedCell | null {
  const bound = 2 * (row * width + at);
  const [cell, read] = [bytes.toString('utf8', bounds[bound], bounds[bound + 1]), String(value)];
  const isSame = cell === read || (cell === '-0' && Object.is(value, -0));
  return isSame ? null : { column, type, line: lines[row]!, cell, read };
}

const [POINT, ZERO, NINE] = [0x2e, 0x30, 0x39];
/** Matches a likely code such as `12E3`. Programs write real exponents with a sign, or after a decimal point. */
const CODE = /^\d+[eE]\d+$/;
/** A float keeps any number with this many digits. */
const FLOAT_DIGITS = 15;

/**
 * Finds a number that may be a code, in a column that is kept as written. Amounts such as `1.50` are far more common
 * than codes, so only two signs count: a cell such as `12E3`, and a final zero as in `1.10` beside a shorter fraction,
 * which no fixed format explains. It also finds a decimal that a float would round.
 */
export class CodeFinder {
  readonly #column: string;
  readonly #at: number;
  #shortestFraction = Number.POSITIVE_INFINITY;
  /** The first cell with the longest zero-terminated fraction. One digit does not count, since programs write `2.0`. */
  #padded: ChangedCell | null = null;
  #paddedFraction = 1;

  constructor(column: string, at: number) {
    this.#column = column;
    this.#at = at;
  }

  /** Scans more rows. Returns the first suspicious cell once there is evidence for one, and otherwise null. */
  add({ bytes, bounds, width, count, lines }: CsvRows): ChangedCell | null {
    for (let row = 0, bound = 2 * this.#at; row < count; row++, bound += 2 * width) {
      const from = bounds[bound]!;
      const to = bounds[bound + 1]!;
      let last = to - 1;
      while (last >= from && bytes[last]! >= ZERO && bytes[last]! <= NINE) last--;
      if (last <= from) continue;
      if (bytes[last] !== POINT) {
        const cell = bytes.toString('latin1', from, to);
        if (CODE.test(cell)) return this.#changed(cell, lines[row]!);
        continue;
      }
      if (to - from > FLOAT_DIGITS + 1) {
        const cell = bytes.toString('latin1', from, to);
        if (!fitsDouble(cell)) return this.#changed(cell, lines[row]!);
      }
      const fraction = to - last - 1;
      this.#shortestFraction = Math.min(this.#shortestFraction, fraction);
      if (bytes[to - 1] === ZERO && fraction > this.#paddedFraction)
        [this.#padded, this.#paddedFraction] = [
          this.#changed(bytes.toString('latin1', from, to), lines[row]!),
          fraction,
        ];
      if (this.#shortestFraction < this.#paddedFraction && this.#padded !== null) return this.#padded;
    }
    return null;
  }

  #changed(cell: string, line: number): ChangedCell {
    return { column: this.#column, type: 'float64', line, cell, read: String(Number(cell)), isKept: true };
  }
}

/** Keeps a warning to a few lines, whatever the number of columns. */
const CELLS_SHOWN = 5;

/** @param isTyped whether the table had its column types before, as a stream has after its first append. */
export function changeWarning(cells: readonly ChangedCell[], isTyped: boolean): string {
  const advice = isTyped
    ? `These are the types of the stream; confirm them with --types "${typesOf(cells)}"`
    : `Keep the text with --types "${typesOf(cells, 'utf8')}", or confirm the values with --types "${typesOf(cells)}"`;
  const reader = cells.every(({ isKept }) => isKept) ? ' for functions' : '';
  return `CSV is read with other spellings${reader}: ${examplesOf(cells)}. ${advice} (types in HTTP and the SDK).`;
}

/** Returns the warning for JSON numbers and booleans that share a column with strings such as `"5"`. */
export function blurredWarning(cells: readonly ChangedCell[]): string {
  const advice = `Confirm the text with --types "${typesOf(cells)}", or give another type there`;
  return `JSON is read with other types, since some strings look like numbers or booleans: ${examplesOf(cells, String)}. ${advice} (types in HTTP and the SDK).`;
}

/** Returns the warning for JSON numbers that have more digits than a float. */
export function roundedWarning(cells: readonly ChangedCell[], isKept: boolean): string {
  const advice = `Keep the text with --types "${typesOf(cells, 'utf8')}" (types in HTTP and the SDK)`;
  return `JSON is read with fewer digits${isKept ? ' for functions' : ''}: ${examplesOf(cells)}. ${advice}.`;
}

function examplesOf(cells: readonly ChangedCell[], shown: (cell: string) => string = excerpt): string {
  const examples = cells
    .slice(0, CELLS_SHOWN)
    .map(({ column, line, cell, read }) => `${shown(cell)} as ${read} (line ${line}, column ${excerpt(column)})`);
  const more = cells.length > CELLS_SHOWN ? `, and cells of ${cells.length - CELLS_SHOWN} more columns` : '';
  return examples.join(', ') + more;
}

function typesOf(cells: readonly ChangedCell[], type?: CellType): string {
  return cells
    .slice(0, CELLS_SHOWN)
    .map((cell) => excerpt(`${cell.column}:${type ?? cell.type}`).slice(1, -1))
    .join();
}
