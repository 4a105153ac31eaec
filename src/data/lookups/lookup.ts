/**
 * The index that `task.lookup` gives to job code.
 */

/**
 * Finds the rows of a broadcast table by one column. Each row is a new object, with the values of `task.table`.
 *
 * A key is text, a number, a boolean, a Date or bytes, and compares by value, so `7` finds `7n`. Null and `undefined`
 * find nothing. A key that could never be found throws BAD_DATA, such as the text `'01234'` for a column of numbers.
 */
export interface Lookup<Row = Record<string, unknown>> {
  /**
   * Returns the row with this key, or undefined.
   * @throws PolarisError BAD_DATA if several rows have it
   */
  get(key: unknown): Row | undefined;
  /** Returns all rows with this key, in the order of the table. */
  all(key: unknown): Row[];
}
