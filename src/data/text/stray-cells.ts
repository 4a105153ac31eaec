/**
 * Finds the few cells that turn a numeric column into text, such as `n/a` or the ambiguous `1,200`. In a job's input,
 * that affects every row: `price + 1` becomes `"2.251"`. Only the user knows what these cells mean, so they are
 * reported.
 */
import { POINT, shortDecimal } from './cell-numbers.ts';
import type { CsvRows } from './csv-records.ts';
import { cellKind, excerpt } from './text-cells.ts';

/** Once other cells outnumber numbers by this much, the column is text and scanning stops. */
const TEXT_LEAD = 1_000;
/** Keeps a warning to a few lines. */
const COLUMNS_NAMED = 5;
/** Matches cells such as `007` and `+49`, which show that their column contains codes. */
const CODE = /^\+?\d+$/;
/** Digits in groups of three, such as `1,200.50` and `1.200.000`. */
const GROUPED = /^-?[1-9]\d{0,2}((,\d{3})+(\.\d+)?|(\.\d{3}){2,})$/;
/** Matches `1.234`, whose point may separate thousands in a semicolon-separated file. */
export const THOUSANDS = /^-?[1-9]\d{0,2}\.\d{3}$/;

export interface StrayCell {
  readonly column: string;
  readonly line: number;
  readonly cell: string;
  /** Whether it is a number that is ambiguous, or written unlike the others. */
  readonly isNumber: boolean;
}

/** Looks at the cells of one text column. */
export class StrayCells {
  readonly #column: string;
  readonly #at: number;
  readonly #hasSemicolons: boolean;
  /** The count of numeric cells minus the count of other cells. */
  #lead = 0;
  #first: StrayCell | null = null;
  #unclear: StrayCell | null = null;

  constructor(column: string, at: number, hasSemicolons: boolean) {
    this.#column = column;
    this.#at = at;
    this.#hasSemicolons = hasSemicolons;
  }

  /** If most cells are numbers: the first non-numeric cell, or else the first ambiguous one. */
  get found(): StrayCell | null {
    return this.#lead > 0 ? (this.#first ?? this.#unclear) : null;
  }

  add({ bytes, bounds, width, count, lines }: CsvRows): void {
    for (let row = 0, bound = 2 * this.#at; row < count && this.#lead > -TEXT_LEAD; row++, bound += 2 * width) {
      const from = bounds[bound]!;
      const to = bounds[bound + 1]!;
      if (from === to) continue;
      const mayBeThousands = this.#hasSemicolons && bytes[to - 4] === POINT;
      if (!mayBeThousands && shortDecimal(bytes, from, to, POINT) >= 0) this.#lead++;
      else this.#addCell(bytes.toString('utf8', from, to), lines[row]!);
    }
  }

  #addCell(cell: string, line: number): void {
    const kind = cellKind(cell, true);
    const isAmbiguous = this.#hasSemicolons && THOUSANDS.test(cell);
    const isUnclear = kind === 'wide-int' || cell.includes(',') || kind === 'text' || isAmbiguous;
    // Prefer to report an ambiguous point, since an earlier decimal comma is then not the cause.
    if (isAmbiguous && !THOUSANDS.test(this.#unclear?.cell ?? '')) this.#unclear = null;
    if ((kind !== 'text' && kind !== 'bool') || GROUPED.test(cell)) {
      this.#lead++;
      if (isUnclear) this.#unclear ??= { column: this.#column, line, cell, isNumber: true };
    } else if (CODE.test(cell)) this.#lead = -TEXT_LEAD;
    else {
      this.#lead--;
      this.#first ??= { column: this.#column, line, cell, isNumber: false };
    }
  }
}

export function strayWarning(cells: readonly StrayCell[]): string {
  const shown = cells.slice(0, COLUMNS_NAMED);
  const places = shown.map(
    ({ column, line, cell }) => `column ${excerpt(column)} has ${excerpt(cell)} in line ${line}`,
  );
  const more = cells.length > shown.length ? `, and ${cells.length - shown.length} more columns have such cells` : '';
  const types = shown.map(({ column }) => excerpt(`${column}:utf8`).slice(1, -1));
  const remedies = new Set(
    shown.map(({ isNumber }) =>
      isNumber
        ? 'write them without thousands separators, with a decimal point and at most 15 digits'
        : 'leave cells without a number empty',
    ),
  );
  return `Numbers are read as text, since ${places.join(', ')}${more}. To get numbers, ${[...remedies].join(' and ')}; or confirm the text with --types "${types}".`;
}
