/**
 * A few cells such as `n/a` make text of a whole column of numbers. In a job's input that changes what each row gives: `price + 1` is
 * `"2.251"`. Only the user knows what these cells mean, so they are reported.
 */
import { COMMA, POINT, shortDecimal } from './cell-numbers.ts';
import type { CsvRows } from './csv-records.ts';
import { cellKind, excerpt } from './text-cells.ts';

/** A column with so many more other cells than numbers is text, and its further cells are not read. */
const TEXT_LEAD = 1_000;
/** Keeps a warning to a few lines. */
const COLUMNS_NAMED = 5;
/** Such as `007` and `+49`, which show that their column has codes. */
const CODE = /^\+?\d+$/;

export interface StrayCell {
  readonly column: string;
  readonly line: number;
  readonly cell: string;
}

/** Looks at the cells of one text column. */
export class StrayCells {
  readonly #column: string;
  readonly #at: number;
  /** Numbers less other cells. */
  #lead = 0;
  #first: StrayCell | null = null;

  constructor(column: string, at: number) {
    this.#column = column;
    this.#at = at;
  }

  /** The first cell that is not a number, if most are. */
  get found(): StrayCell | null {
    return this.#lead > 0 ? this.#first : null;
  }

  add({ bytes, bounds, width, count, lines }: CsvRows): void {
    for (let row = 0, bound = 2 * this.#at; row < count && this.#lead > -TEXT_LEAD; row++, bound += 2 * width) {
      const [from, to] = [bounds[bound]!, bounds[bound + 1]!];
      if (from === to) continue;
      if (shortDecimal(bytes, from, to, POINT) >= 0 || shortDecimal(bytes, from, to, COMMA) >= 0) this.#lead++;
      else this.#addCell(bytes.toString('utf8', from, to), lines[row]!);
    }
  }

  #addCell(cell: string, line: number): void {
    const kind = cellKind(cell, true);
    if (kind !== 'text' && kind !== 'bool') this.#lead++;
    else if (CODE.test(cell)) this.#lead = -TEXT_LEAD;
    else {
      this.#lead--;
      this.#first ??= { column: this.#column, line, cell };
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
  return `Numbers are read as text, since ${places.join(', ')}${more}. Leave such cells empty to get numbers, or confirm the text with --types "${types}".`;
}
