/**
 * Finds decimals in JSON that lose digits when they are read as floats.
 */
import { fitsDouble, numbersIn } from '../../base/text/json-numbers.ts';
import { type ChangedCell, losesDigits } from './changed-cells.ts';
import { type GivenTypes, givenType } from './text-cells.ts';

/**
 * Matches a fraction with more than 17 digits, or with at least 12 before its point, as a large amount has. Other
 * numbers of 16 or 17 digits are nearly always printed floats, and checking them all would slow down every embedding.
 */
const SUSPECT = /[:,[]\s*-?(?=\d+\.)((?:[1-9][\d.]{18}|0\.0*[1-9]\d{17}|\d{12})[\d.]*)/g;

/**
 * Returns one rounded number per column, from the first row that has any.
 * @param asked those of `types` that the user has given, who thereby accepts the rounding
 */
export function roundedCells(
  rows: readonly { readonly text: string; readonly line: number }[],
  types: GivenTypes,
  asked: GivenTypes,
): readonly ChangedCell[] {
  for (const { text, line } of rows) {
    if (!mayBeRounded(text)) continue;
    const cells = new Map<string, ChangedCell>();
    for (const { path, text: cell } of numbersIn(text)) {
      const column = String(path[0]);
      const isFloat = (givenType(types, column) ?? 'float64') === 'float64' && givenType(asked, column) === undefined;
      if (cells.has(column) || !isFloat || !cell.includes('.') || !losesDigits(cell, Number(cell))) continue;
      cells.set(column, { column, type: path.length > 1 ? 'utf8' : 'float64', line, cell, read: String(Number(cell)) });
    }
    if (cells.size > 0) return [...cells.values()];
  }
  return [];
}

/** Whether JSON seems to have a decimal that a float would round. The match may also lie within a string. */
export function mayBeRounded(json: string): boolean {
  SUSPECT.lastIndex = 0;
  for (let found = SUSPECT.exec(json); found !== null; found = SUSPECT.exec(json)) {
    if (!fitsDouble(found[1]!)) return true;
  }
  return false;
}
