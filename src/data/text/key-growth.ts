/**
 * KeyGrowth: notices rows that use their keys as data, such as `{"user-17": 3}`. Each would add a column to all others, so time
 * and space grow with the square of their number.
 */

/** Rows that each bring a new key. Their table would have a million cells. */
export const NEW_KEY_ROWS_MAX = 1_000;
/** Of all rows so far. A sparse table with as many columns as are allowed repeats its keys more often than this. */
const NEW_KEY_SHARE_MIN = 0.9;

export const GROWING_KEYS = `${NEW_KEY_ROWS_MAX} rows each have a key that no earlier row has: make the keys values of a column`;

export class KeyGrowth {
  #rows = 0;
  #rowsWithNewKey = 0;

  /** Counts a row, and returns whether the rows are to be refused. */
  isEndlessWith(hasNewKey: boolean): boolean {
    this.#rows++;
    if (!hasNewKey) return false;
    this.#rowsWithNewKey++;
    return this.#rowsWithNewKey >= NEW_KEY_ROWS_MAX && this.#rowsWithNewKey >= NEW_KEY_SHARE_MIN * this.#rows;
  }
}
