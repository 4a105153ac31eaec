/**
 * Cells whose text is lost with their type. `1.10` and `12E3` may be numbers, or a version and an article; in a URL or on the
 * stdin of a program they are `1.1` and `12000`. Only the user knows, so the first one of each column is reported.
 */
import type { CsvRows } from './csv-records.ts';
import { type CellType, excerpt } from './text-cells.ts';

export interface ChangedCell {
  readonly column: string;
  readonly type: CellType;
  readonly line: number;
  readonly cell: string;
  /** The text of its value. */
  readonly read: string;
}

/** Null if the cell is the text of its value. */
export function changedCell(
  { bytes, bounds, width, lines }: CsvRows,
  row: number,
  at: number,
  { name: column, type }: { readonly name: string; readonly type: CellType },
  value: unknown,
): ChangedCell | null {
  const bound = 2 * (row * width + at);
  const [cell, read] = [bytes.toString('utf8', bounds[bound], bounds[bound + 1]), String(value)];
  const isSame = cell === read || (cell === '-0' && Object.is(value, -0));
  return isSame ? null : { column, type, line: lines[row]!, cell, read };
}

/** Keeps a warning to a few lines, whatever the number of columns. */
const CELLS_SHOWN = 5;

/** @param isTyped whether the table had its column types before, as a stream has after its first append. */
export function changeWarning(cells: readonly ChangedCell[], isTyped: boolean): string {
  const shown = cells.slice(0, CELLS_SHOWN);
  const examples = shown.map(({ column, line, cell, read }) => {
    return `${excerpt(cell)} as ${read} (line ${line}, column ${excerpt(column)})`;
  });
  const more = cells.length > shown.length ? `, and cells of ${cells.length - shown.length} more columns` : '';
  const typesOf = (type?: CellType) => shown.map((cell) => excerpt(`${cell.column}:${type ?? cell.type}`).slice(1, -1));
  const advice = isTyped
    ? `These are the types of the stream; confirm them with --types "${typesOf()}"`
    : `Keep the text with --types "${typesOf('utf8')}", or confirm the values with --types "${typesOf()}"`;
  return `CSV is read with other spellings: ${examples.join(', ')}${more}. ${advice} (types in HTTP and the SDK).`;
}
