/**
 * ThousandsPoints: finds a column of floats whose points probably separate thousands.
 *
 * A spreadsheet that separates cells with semicolons usually writes 2500 as `2.500`. That can also be a price with three decimals,
 * so a column is refused only if a decimal point is implausible: the file has decimal commas, or the column has both `750` and
 * `2.500`, which one number format would write as `750.000` or `2.5`.
 */
import { PolarisError } from '../../base/errors.ts';
import { excerpt, typesHint } from './text-cells.ts';

const GROUPED = /^-?[1-9]\d{0,2}\.\d{3}$/;
const BELOW_THOUSAND = /^-?\d{1,3}$/;

export class ThousandsPoints {
  #first: { readonly line: number; readonly cell: string } | null = null;
  #hasIntegers = false;
  #hasTrailingZero = false;
  #isPossible = true;

  /** False once a cell has shown that the points are decimal ones. */
  get isPossible(): boolean {
    return this.#isPossible;
  }

  add(cell: string, line: number): void {
    if (GROUPED.test(cell)) {
      this.#first ??= { line, cell };
      this.#hasTrailingZero ||= cell.endsWith('0');
    } else if (BELOW_THOUSAND.test(cell)) this.#hasIntegers = true;
    else if (cell !== '') this.#isPossible = false;
  }

  /** After the last row. @throws PolarisError BAD_DATA */
  check(column: string, fileHasDecimalCommas: boolean): void {
    const isLikely = fileHasDecimalCommas || (this.#hasIntegers && this.#hasTrailingZero);
    if (!this.#isPossible || this.#first === null || !isLikely) return;
    const { line, cell } = this.#first;
    throw new PolarisError(
      'BAD_DATA',
      `Line ${line}, column ${excerpt(column)}: ${excerpt(cell)} may be ${Number(cell)} or ${cell.replace('.', '')}; ` +
        `for points between thousands add --decimal-mark comma (decimalMark in HTTP and the SDK), or for a decimal point ${typesHint(column, 'float64')}.`,
    );
  }
}
