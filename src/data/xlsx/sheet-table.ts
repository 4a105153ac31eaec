/**
 * Finds the table in a sheet: the row where it begins, its columns, and the type that the cells of each column have.
 *
 * Unlike a line of CSV, a row does not say how wide its table is, so this is known only after the last row.
 */
import { PolarisError } from '../../base/errors.ts';
import { type CellType, excerpt } from '../text/text-cells.ts';
import type { ValueKind } from './cell-values.ts';
import { ColumnMix, type Mixes } from './mixed-columns.ts';
import type { SheetRow } from './sheet-rows.ts';

/** Rows with values that may stand above the header. */
const TITLE_ROWS_MAX = 10;

export interface SheetTable {
  /** The number of the table's first row. */
  readonly firstRow: number;
  /** The title rows above the table. */
  readonly titles: readonly SheetRow[];
  readonly firstColumn: number;
  /** The type of each column, or undefined if its cells have different types. */
  readonly types: readonly (CellType | undefined)[];
  readonly mixes: Mixes;
}

type Kinds = (Set<ValueKind> | undefined)[];

export class TableFinder {
  /** The first rows, of which it is not known yet whether they are titles, the header or data. */
  readonly #head: SheetRow[] = [];
  /** The kinds of values in each column, for the rows after `#head`. */
  readonly #kinds: Kinds = [];
  readonly #mixes: (ColumnMix | undefined)[] = [];

  /** @throws PolarisError BAD_DATA */
  add(row: SheetRow): void {
    if (this.#head.length <= TITLE_ROWS_MAX + 1) this.#head.push(withShortTexts(row));
    else this.#addData(row);
  }

  #addData({ cells, uncalculated }: SheetRow): void {
    requireResult(uncalculated);
    for (const cell of cells) {
      const { column, kind, text } = cell;
      this.#kinds[column] ??= new Set();
      if (text.trim() === '') continue;
      this.#kinds[column].add(kind);
      this.#mixes[column] ??= new ColumnMix();
      this.#mixes[column].add(cell);
    }
  }

  /**
   * Returns the table, or null if there were no rows. Must be called after the last row.
   * @param header the user's `header` option
   * @throws PolarisError BAD_DATA
   */
  table(header: boolean | undefined): SheetTable | null {
    const hasHeader = header !== false;
    const start = hasHeader ? startOf(this.#head, header === true) : 0;
    const [first, ...others] = this.#head.slice(start);
    if (first === undefined) return null;
    requireResult(first.uncalculated);
    const kinds = this.#kinds;
    for (const row of hasHeader ? others : [first, ...others]) this.#addData(row);
    for (const { column } of first.cells) kinds[column] ??= new Set();
    const firstColumn = kinds.findIndex((kind) => kind !== undefined);
    const types = Array.from(kinds.slice(firstColumn), typeOf);
    return {
      firstRow: first.number,
      titles: this.#head.slice(0, start),
      firstColumn,
      types,
      mixes: this.#mixes.slice(firstColumn),
    };
  }
}

/** Only the rows of the table need results. A title may have a formula such as `=TODAY()`. */
function requireResult(uncalculated: string | undefined): void {
  if (uncalculated === undefined) return;
  const advice = 'open the workbook in a spreadsheet and save it, which calculates its formulas';
  throw new PolarisError('BAD_DATA', `The formula in cell ${uncalculated} has no stored result; ${advice}.`);
}

/** The texts of the first rows are truncated to this length, which is enough for a message. */
const HELD_TEXT_LENGTH = 100;

function withShortTexts(row: SheetRow): SheetRow {
  return { ...row, cells: row.cells.map((cell) => ({ ...cell, text: cell.text.slice(0, HELD_TEXT_LENGTH) })) };
}

/**
 * Returns the index of the table's first row: the first that is much wider than all titles above it, provided that the
 * rows below are wider too. When in doubt, no row counts as a title, since a skipped row is lost.
 *
 * @param isConfirmed whether the user has said that the first row is the header.
 */
function startOf(rows: readonly SheetRow[], isConfirmed: boolean): number {
  const widest = Math.max(...rows.map(({ cells }) => cells.length));
  let titleCells = 0;
  for (let at = 1; at < rows.length - 1; at++) {
    const [above, { number, cells }] = [rows[at - 1]!, rows[at]!];
    titleCells = Math.max(titleCells, above.cells.length);
    if (above.cells[0]!.kind !== 'text' && at === 1) break;
    if (2 * titleCells > widest) break;
    if (2 * titleCells > cells.length || 2 * cells.length <= widest) continue;
    const below = rows.slice(at + 1);
    if (2 * below.filter((row) => row.cells.length > titleCells).length < below.length) break;
    const isNames = cells.every(({ kind }) => kind === 'text');
    const isApart = number > above.number + 1;
    if (isApart && titleCells === 1) return at;
    if (!isNames) break;
    if (isApart && (at > 1 || above.cells.some(({ kind }) => kind !== 'text'))) return at;
    // pandas leaves the index unnamed, so a single cell that starts to the right of the next row is a header.
    if (isConfirmed || (!isApart && (titleCells > 1 || above.cells[0]!.column > cells[0]!.column))) break;
    // Only names above numbers or dates are likely a header.
    if (below.some((row) => row.cells.some(({ kind }) => kind !== 'text'))) return at;
    const first = `Row ${rows[0]!.number} (${excerpt(rows[0]!.cells[0]!.text)})`;
    throw new PolarisError(
      'BAD_DATA',
      `${first} may be the header, or a title above the header in row ${number}. ` +
        `Add --header if it is the header (header=true in HTTP and the SDK), or --skip-rows ${number - 1} if it is a title.`,
    );
  }
  return 0;
}

function typeOf(kinds: ReadonlySet<ValueKind> = new Set()): CellType | undefined {
  const areAll = (...allowed: ValueKind[]): boolean => [...kinds].every((kind) => allowed.includes(kind));
  if (areAll('text')) return 'utf8';
  if (areAll('integer')) return 'int64';
  if (areAll('integer', 'float')) return 'float64';
  if (areAll('bool')) return 'bool';
  if (areAll('date')) return 'date';
  return areAll('date', 'timestamp') ? 'timestamp' : undefined;
}
