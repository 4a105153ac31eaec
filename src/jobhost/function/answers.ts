/**
 * The rows that the answer of a function stands for.
 *
 * Invariant: a row belongs to the point whose call returned it, or for a chunk to the point at its place in the list. An answer that
 * leaves this open is refused.
 */
import { NonRetryableError } from '../../base/non-retryable.ts';
import { isRow } from '../../data/rows/plain-rows.ts';

/** The answer to a chunk does not fit it. Smaller chunks might hide that, so they are not tried. */
export class UnpairedAnswer extends Error {}

/** The column of an answer that is not a row. It replaces none of the input. */
export function valueColumn(inputColumns: readonly string[]): string {
  let name = 'result';
  while (inputColumns.includes(name)) name = `result_${name}`;
  return name;
}

/** @throws NonRetryableError */
export function rowsOf(answer: unknown, column: string): readonly object[] {
  if (answer === undefined || answer === null) return [];
  if (isRow(answer)) return [answer];
  if (!Array.isArray(answer)) return [{ [column]: answer }];
  const rows = answer.filter(isRow);
  if (rows.length === answer.length) return rows;
  if (rows.length === 0) return [{ [column]: answer }];
  throw new NonRetryableError('the function returned a list of which only some items are rows: leave out the others');
}

/** One answer for each of the `count` arguments of a chunk. @throws UnpairedAnswer */
export function answersOf(answer: unknown, count: number): readonly unknown[] {
  if (answer === undefined || answer === null) return [];
  const answers = isList(answer) ? Array.from(answer) : null;
  if (answers?.length === count) return answers;
  const returned = answers === null ? 'no list' : `a list of ${answers.length}`;
  throw new UnpairedAnswer(
    `the function got a list of ${count} and returned ${returned}: return one answer for each, in the same order, and null for those without`,
  );
}

/** An array, or such as a Float64Array. A Uint8Array is bytes. */
export function isList(value: unknown): value is ArrayLike<unknown> {
  if (Array.isArray(value)) return true;
  return ArrayBuffer.isView(value) && !(value instanceof Uint8Array || value instanceof DataView);
}

export const REORDERED = 'the function has reordered its list; sort a copy, and answer in the order of the rows';

/** Answers are matched by their place, so after `rows.sort()` they would go to other rows. A list may be emptied or overwritten. */
export function isReordered(list: readonly unknown[], given: readonly unknown[]): boolean {
  if (list.length !== given.length || list.every((row, at) => row === given[at])) return false;
  const rows = new Set(list);
  return given.every((row) => rows.has(row));
}
