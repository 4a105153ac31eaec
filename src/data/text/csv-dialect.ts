/**
 * CSV dialect: finds the separator, the line end and the header in the first rows of a file.
 *
 * Spreadsheets write semicolons or tabs where the comma is the decimal point, titles above the header, and `sep=;` in
 * the first line. The separator is the one with which the first rows have as many cells as the header.
 */

import { PolarisError } from '../../base/errors.ts';
import { KIB } from '../../base/units.ts';
import { looksLikeData } from './csv-header.ts';
import { type Cells, type Dialect, recordsOf } from './csv-records.ts';
import type { Row } from './row-chunks.ts';

export interface CsvLayout extends Dialect {
  /** The line of the header, counted from 1. What stands above it is not part of the table. */
  readonly headerLine: number;
  /** Whether the header ends with a separator that no row has. Default: false. */
  readonly hasLongHeader?: boolean;
}

/** In the order of preference. */
const SEPARATORS = [',', ';', '\t', '|'] as const;
/** Matches the `sep=;` line that Excel writes and reads. */
export const SEPARATOR_LINE = /^"?sep=([\t !#-~])"?\r*(\n|\r|$)/i;

const CODE_FENCE = /^```\w*\r?\n/;

/** Bytes from which the layout is detected. A header with COLUMNS_MAX names of common length fits. */
export const LAYOUT_SAMPLE_BYTES = 64 * KIB;
/** If the rows are long and the first piece of a file has more bytes, the sample grows to this many rows. */
const SAMPLE_ROWS_MIN = 100;

/** What is known of a file without a header, whose first row may have any text. */
interface Headless {
  /** The number of columns, if the file continues a table. No line is then treated as a title or a comment. */
  readonly width: number | undefined;
}

export function detectLayout(
  sample: Buffer,
  isWhole: boolean,
  headless: Headless | null = null,
  hasQuotes = true,
): CsvLayout {
  const text = sample.toString('utf8');
  const lineEnd = lineEndOf(text, hasQuotes);
  if (CODE_FENCE.test(text)) {
    throw new PolarisError(
      'BAD_DATA',
      'The table is inside a Markdown code block; remove the lines with ``` around it.',
    );
  }
  // A quoted name that begins with `#` is not a comment.
  const hasComments = /^\s*#/.test(text);
  const named = SEPARATOR_LINE.exec(text)?.[1];
  // Skip separators that the sample lacks. They all yield one column, which can only win in a file without a header.
  const tried = SEPARATORS.filter((separator, at) => at === 0 || headless !== null || text.includes(separator));
  const candidates = (named === undefined ? tried : [named]).map((separator) => {
    const measured = (isSpaced: boolean): Measures => {
      const { rows, isBroken } = firstRows(sample, { separator, lineEnd, isSpaced, hasQuotes }, isWhole);
      const table = named === undefined ? rows : rows.filter((row) => row.line > 1);
      const measures =
        headless?.width === undefined ? measure(table, hasComments) : measureFrom(table, nextFilled(table, 0));
      if (headless !== null && measures.hasLongHeader) return { ...measures, fit: 0, hasLongHeader: false };
      return isBroken && measures.fit > 0 ? { ...measures, fit: 1 } : measures;
    };
    const plain = measured(false);
    if (!plain.isSpaced) return { separator, lineEnd, hasQuotes, ...plain } as const;
    const spaced = measured(true);
    // If leading spaces remain after skipping, they are inside quotes and belong to the names.
    return {
      separator,
      lineEnd,
      hasQuotes,
      ...(spaced.isSpaced ? plain : spaced),
      isSpaced: !spaced.isSpaced,
    } as const;
  });
  const best = (some: typeof candidates) => some.reduce((one, other) => (isBetter(other, one) ? other : one));
  if (headless === null) return best(candidates);
  const wide = candidates.filter(({ cells }) => cells === headless.width);
  const possible = wide.length > 0 ? wide : candidates;
  // Prefer semicolons and tabs: without a header, the commas of `1,5;2,5` split the rows just as evenly.
  const others = possible.filter(({ separator, fit }) => (separator === ';' || separator === '\t') && fit === 3);
  return best(others.length > 0 && !/\D,|,\D/.test(text) ? others : possible);
}

/** Lines end with CR if no LF separates them. A quoted cell may have one, and an editor may have added a last one. */
function lineEndOf(text: string, hasQuotes: boolean): Dialect['lineEnd'] {
  if (!text.includes('\r')) return '\n';
  const unquoted = hasQuotes ? text.replace(/(?<=^|[,;\t|\r\n])(?:"[^"]*")+/g, '""') : text;
  const lines = unquoted.replace(/[\r\n]+$/, '');
  return !lines.includes('\n') && (lines.includes('\r') || !unquoted.includes('\n')) ? '\r' : '\n';
}

/** A header followed by this many rows of equal width counts as a table, whatever precedes it. */
const TABLE_ROWS_MIN = 2;

/**
 * Returns the header of a table that fills the rest of the sample, below lines of other widths; null if there is none.
 */
export function lowerHeader(sample: Buffer, isWhole: boolean, layout: CsvLayout): Row<Cells> | null {
  for (const separator of SEPARATORS) {
    const { rows, isBroken } = firstRows(sample, { ...layout, separator }, isWhole);
    const filled = rows.filter(({ row }) => row.some((cell) => cell.trim() !== ''));
    const width = filled.at(-1)?.row.length ?? 0;
    const from = filled.findLastIndex(({ row }) => row.length !== width) + 1;
    const [header, ...below] = filled.slice(from);
    if (isBroken || width < 2 || header === undefined || below.length < TABLE_ROWS_MIN) continue;
    // If an earlier row has the same width, this is just the table continuing after a malformed row.
    if (filled.slice(0, from).some(({ row }) => row.length === width) || header.line <= layout.headerLine) continue;
    if (
      !looksLikeData(
        header.row,
        below.map(({ row }) => row),
      )
    )
      return header;
  }
  return null;
}

function isBetter(one: Measures, other: Measures): boolean {
  if (one.fit !== other.fit) return one.fit > other.fit;
  if (one.fit === 0 || one.cells !== other.cells) return one.fit > 0 && one.cells > other.cells;
  return other.isSpaced && !one.isSpaced;
}

/** Parses rows up to the first error. If the separator is right, the reader reports that error later with its line. */
function firstRows(
  sample: Buffer,
  dialect: Dialect,
  isWhole: boolean,
): { readonly rows: readonly Row<Cells>[]; readonly isBroken: boolean } {
  const rows: Row<Cells>[] = [];
  let bytes = 0;
  try {
    for (const row of recordsOf(sample, dialect, isWhole)) {
      rows.push(row);
      bytes += row.bytes;
      if (bytes >= LAYOUT_SAMPLE_BYTES && rows.length >= SAMPLE_ROWS_MIN) break;
    }
    return { rows, isBroken: false };
  } catch {
    return { rows, isBroken: true };
  }
}

interface Measures extends Pick<CsvLayout, 'headerLine' | 'hasLongHeader'> {
  /** Number of cells of the header. */
  readonly cells: number;
  /**
   * How well the separator fits:
   * - 3: every row has as many cells as the header.
   * - 2: at least half of the rows do.
   * - 1: as for 2 or 3, but only up to a misplaced quote.
   * - 0: fewer rows do, or there is only one column.
   */
  readonly fit: 0 | 1 | 2 | 3;
  /** Whether each name but the first begins with a space. Such a separator loses a tie. */
  readonly isSpaced: boolean;
}

function measure(rows: readonly Row<Cells>[], hasComments: boolean): Measures {
  const header = hasComments ? headerBelowComments(rows) : nextFilled(rows, 0);
  const table = tableBelowTitles(rows, header);
  // A single column of texts may have an empty line, too, so nothing is taken for a title in case of doubt.
  if (table !== null) {
    const measures = measureFrom(rows, table);
    if (measures.fit === 3 && !measures.isSpaced && table < rows.length - 1) return measures;
  }
  return measureFrom(rows, header);
}

function measureFrom(rows: readonly Row<Cells>[], from: number): Measures {
  const header = rows[from];
  if (header === undefined) return { headerLine: 1, cells: 0, fit: 0, isSpaced: false };
  const cells = header.row.length;
  const filled = rows.slice(from).filter(({ row }) => row.length > 0);
  const isOneShorter = ({ row }: Row<Cells>): boolean => row.length === cells - 1;
  if (cells > 2 && header.row.at(-1) === '' && filled.length > 1 && filled.slice(1).every(isOneShorter)) {
    return { headerLine: header.line, cells: cells - 1, fit: 2, isSpaced: false, hasLongHeader: true };
  }
  const even = filled.filter(({ row }) => row.length === cells).length;
  // A quote inside a name suggests a wrong separator: with the right one, it would start a cell.
  const isWhole = even === filled.length && !header.row.some((name) => name.includes('"'));
  // Some exports end each row but the header with a separator.
  const trailing = filled.filter(({ row }) => row.length === cells + 1 && row[cells] === '').length;
  const fit = cells === 1 || 2 * (even + trailing) < filled.length ? 0 : isWhole ? 3 : 2;
  const isSpaced = cells > 1 && header.row.slice(1).every((name) => name.startsWith(' '));
  return { headerLine: header.line, cells, fit, isSpaced };
}

function headerBelowComments(rows: readonly Row<Cells>[]): number {
  const first = nextFilled(rows, 0);
  const commentsEnd = endOf(rows, first, ({ row }) => row.length === 0 || row[0]!.startsWith('#'));
  const below = rows[nextFilled(rows, commentsEnd)];
  if (commentsEnd === first || below === undefined) return first;
  // `#` may begin a name or a value, too: the last of these lines belong to the table if they have as many cells as the
  // row below them.
  const isComment = ({ row }: Row<Cells>): boolean => row.length > 0 && row.length !== below.row.length;
  return nextFilled(rows, rows.slice(0, commentsEnd).findLastIndex(isComment) + 1);
}

/** Maximum number of title rows, which have a single cell such as the name or date of a report. */
const TITLES_MAX = 5;

function isTitle(row: Cells): boolean {
  const [title = '', ...others] = row;
  return /^[^;|\t]+$/.test(title) && others.every((cell) => cell === '');
}

/** The first row below titles and an empty row; null without them. */
function tableBelowTitles(rows: readonly Row<Cells>[], from: number): number | null {
  const end = endOf(rows, from, ({ row }) => isTitle(row));
  const table = nextFilled(rows, end);
  // A quoted empty cell is a row of a table.
  const isApart = table > end && rows.slice(end, table).every(({ row }) => row.length !== 1);
  if (end === from || end - from > TITLES_MAX || !isApart || table === rows.length) return null;
  const [above, header, below] = [rows[end - 1]!.row, rows[table]!.row, rows[nextFilled(rows, table + 1)]?.row];
  // Titles that are as wide as the table may as well be its header and rows with empty cells.
  const isRow = above.length === header.length && [above, below].some((row) => isAlike(header[0]!, row?.[0] ?? ''));
  return isRow ? null : table;
}

/**
 * Whether two cells are values of one form, such as numbers, dates or addresses. Words alone may be names of columns.
 */
function isAlike(one: string, other: string): boolean {
  const formOf = (cell: string): string =>
    cell.includes('@') ? '@' : cell.replace(/[\p{L}\s_]+/gu, '').replace(/\d+/g, '0');
  return formOf(one) !== '' && formOf(one) === formOf(other);
}

/** The first row from here on with a cell that is not empty. */
function nextFilled(rows: readonly Row<Cells>[], from: number): number {
  const at = rows.findIndex(({ row }, index) => index >= from && row.some((cell) => cell !== ''));
  return at < 0 ? rows.length : at;
}

function endOf(rows: readonly Row<Cells>[], from: number, matches: (row: Row<Cells>) => boolean): number {
  let end = from;
  while (end < rows.length && matches(rows[end]!)) end++;
  return end;
}
