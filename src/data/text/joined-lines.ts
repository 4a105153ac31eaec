/**
 * JoinedLines: refuses quoted cells that have swallowed rows.
 *
 * Many programs write TSV without quoting. A cell that begins with `"` and a later `27"` then read as one cell with all
 * lines between them. The symptom is that each of these lines has as many cells as the header. Real multi-line cells
 * seldom look like that, and hardly ever all of those in a file.
 */
import { PolarisError } from '../../base/errors.ts';
import type { Cells, Dialect } from './csv-records.ts';

const ADVICE =
  'Add --no-quotes if quotes are ordinary characters in this file, or --quotes if they enclose cells (quotes=false or quotes=true in HTTP and the SDK).';

export class JoinedLines {
  readonly #dialect: Dialect;
  /** The first record whose lines look like rows. */
  #doubtful: { readonly first: number; readonly last: number } | null = null;
  /** Whether a record has shown that the file quotes cells of several lines. */
  #hasLongCells = false;

  constructor(dialect: Dialect) {
    this.#dialect = dialect;
  }

  /** Whether further records can change nothing. */
  get isSettled(): boolean {
    return this.#hasLongCells && (this.#doubtful !== null || !this.#isTsv);
  }

  get #isTsv(): boolean {
    return this.#dialect.separator === '\t';
  }

  /** Adds a record of several lines. */
  add(cells: Cells, line: number): void {
    const { separator, lineEnd } = this.#dialect;
    const lines = cells.join(separator).split(lineEnd);
    const filled = lines.filter((text) => text.trim() !== '');
    // A cell that only begins or ends with a line break has swallowed nothing, and says nothing about the others.
    if (filled.length < 2) return;
    const areRows = filled.every((text) => text.split(separator).length === cells.length);
    // With one or two columns, require an inch mark such as `27"`: any text fits one column, and addresses often fit
    // two.
    const isTelling =
      this.#isTsv || cells.length > 2 || cells.some((cell) => cell.includes(lineEnd) && /\d$/.test(cell));
    // The further lines of an address may have as many commas as a row, but they lack its id.
    const lacksIds = !this.#isTsv && /^\d+$/.test(cells[0]!) && !filled.slice(1).some((text) => /^\d/.test(text));
    if (areRows && isTelling && !lacksIds) this.#doubtful ??= { first: line, last: line + lines.length - 1 };
    else this.#hasLongCells = true;
  }

  /**
   * Must be called after the last row. Other separators than tabs are common in text, so with those a real cell of
   * several lines explains the others.
   * @throws PolarisError BAD_DATA
   */
  requireRows(): void {
    if (this.#doubtful === null || (this.#hasLongCells && !this.#isTsv)) return;
    const { first, last } = this.#doubtful;
    throw new PolarisError(
      'BAD_DATA',
      `A quote in line ${first} makes one row of lines ${first} to ${last}, although each looks like a row. ${ADVICE}`,
    );
  }
}
