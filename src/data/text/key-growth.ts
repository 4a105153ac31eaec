/**
 * KeyGrowth: notices rows that use their keys as data, such as `{"user-17": 3}`. Each would add a column to all others,
 * so time and space grow with the square of their number.
 */

/** Minimum number of rows with a new key before the input is rejected. Their table would have a million cells. */
export const NEW_KEY_ROWS_MAX = 1_000;
/**
 * Minimum share of all rows that must have added a key. A legitimate sparse table stays below this, even with the
 * maximum number of columns.
 */
const NEW_KEY_SHARE_MIN = 0.9;

export const GROWING_KEYS = `${NEW_KEY_ROWS_MAX} rows each have a key that no earlier row has: make the keys values of a column`;

export class KeyGrowth {
  #rows = 0;
  #rowsWithNewKey = 0;

  /** Counts rows without a new key. */
  addKnown(count: number): void {
    this.#rows += count;
  }

  /** Counts a row, and returns whether the rows are to be refused. */
  isEndlessWith(hasNewKey: boolean): boolean {
    this.#rows++;
    if (!hasNewKey) return false;
    this.#rowsWithNewKey++;
    return this.#rowsWithNewKey >= NEW_KEY_ROWS_MAX && this.#rowsWithNewKey >= NEW_KEY_SHARE_MIN * this.#rows;
  }
}
