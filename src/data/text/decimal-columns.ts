/**
 * DecimalColumns: finds the columns whose numbers a float would round, and a decimal type that keeps all their digits.
 */
import { losesDigits } from './changed-cells.ts';
import { type CellType, DECIMAL_DIGITS_MAX, type GivenTypes } from './text-cells.ts';

const NUMERAL = /^[-+]?0*(\d*)(?:\.(\d*))?(?:e([-+]?\d+))?$/i;

interface Digits {
  /** The most digits before the point; infinite once a cell is no numeral, such as `NaN`. */
  whole: number;
  /** The most digits behind the point. */
  scale: number;
  isRounded: boolean;
}

export class DecimalColumns {
  readonly #columns = new Map<string, Digits>();

  /** @param cell has a decimal point, and no thousands separators */
  add(name: string, cell: string): void {
    const digits = this.#columns.get(name) ?? { whole: 0, scale: 0, isRounded: false };
    this.#columns.set(name, digits);
    if (digits.whole > DECIMAL_DIGITS_MAX) return;
    const [, whole, fraction = '', exponent = '0'] = NUMERAL.exec(cell) ?? [];
    digits.whole = Math.max(digits.whole, (whole?.length ?? Number.POSITIVE_INFINITY) + Number(exponent));
    digits.scale = Math.max(digits.scale, fraction.length - Number(exponent));
    digits.isRounded ||= whole !== undefined && losesDigits(cell, Number(cell));
  }

  /** Leaves out a column that no decimal can hold. Its reader then refuses it. */
  types(isFloat: (name: string) => boolean): GivenTypes {
    const kept = [...this.#columns].filter(
      ([name, { whole, scale, isRounded }]) => isRounded && whole + scale <= DECIMAL_DIGITS_MAX && isFloat(name),
    );
    return Object.fromEntries(
      kept.map(([name, { scale }]) => [name, `decimal(${DECIMAL_DIGITS_MAX},${scale})` as CellType]),
    );
  }
}
