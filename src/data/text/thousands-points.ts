/**
 * ThousandsPoints: finds a column of floats whose points probably separate thousands.
 *
 * A spreadsheet that separates cells with semicolons usually writes 2500 as `2.500`. That can also be a price with three decimals,
 * so a column is refused only if a decimal point is implausible: the file has decimal commas, or the column has both `750` and
 * `2.500`, which one number format would write as `750.000` or `2.5`.
 */
import { PolarisError } from '../../base/errors.ts';
import type { CsvRows } from './csv-records.ts';
import type { PlacedCell } from './spelled/conventions.ts';
import { isMissing } from './spelled/words.ts';
import { excerpt, floatByName, typesHint } from './text-cells.ts';

const GROUPED = /^-?[1-9]\d{0,2}\.\d{3}$/;
const BELOW_THOUSAND = /^-?\d{1,3}$/;

export class ThousandsPoints {
  #first: PlacedCell | null = null;
  #hasIntegers = false;
  #hasTrailingZero = false;
  #isPossible = true;

  /** The first cell whose point may separate thousands, unless another has shown that the points are decimal ones. */
  get doubt(): PlacedCell | null {
    return this.#isPossible ? this.#first : null;
  }

  add({ bytes, bounds, width, count, lines }: CsvRows, at: number): void {
    for (let row = 0, bound = 2 * at; row < count && this.#isPossible; row++, bound += 2 * width)
      this.#addCell(bytes.toString('utf8', bounds[bound], bounds[bound + 1]), lines[row]!);
  }

  #addCell(cell: string, line: number): void {
    if (GROUPED.test(cell)) {
      this.#first ??= { line, cell };
      this.#hasTrailingZero ||= cell.endsWith('0');
    } else if (BELOW_THOUSAND.test(cell)) this.#hasIntegers = true;
    else if (!isMissing(cell) || floatByName(cell) !== undefined) this.#isPossible = false;
  }

  /** After the last row. @throws PolarisError BAD_DATA */
  check(column: string, fileHasDecimalCommas: boolean): void {
    const isLikely = fileHasDecimalCommas || (this.#hasIntegers && this.#hasTrailingZero);
    if (this.doubt === null || !isLikely) return;
    const { line, cell } = this.doubt;
    throw new PolarisError(
      'BAD_DATA',
      `Line ${line}, column ${excerpt(column)}: ${excerpt(cell)} may be ${Number(cell)} or ${cell.replace('.', '')}; ` +
        `for points between thousands add --decimal-mark comma (decimalMark in HTTP and the SDK), or for a decimal point ${typesHint(column, 'float64')}.`,
    );
  }
}
