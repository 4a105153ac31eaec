/**
 * Splits CSV into rows of cells (RFC 4180), with any separator.
 *
 * A quoted cell may contain separators, line ends and doubled quotes. Rows end with LF or CRLF, or with CR in files
 * that have no LF between rows. An empty line is a row without cells. A quote inside an unquoted cell is an ordinary character, as in
 * common spreadsheets; in a dialect without quotes, every quote is.
 *
 * Cells are positions in the received bytes, so that numbers and texts become columns without a string for each cell.
 * A row is searched once it is complete. An incomplete rest is searched again only after it has doubled, so the work is
 * linear for rows of any length in pieces of any size.
 */
import { PolarisError } from '../../base/errors.ts';
import { LINE_BYTES_MAX } from '../../base/limits.ts';
import type { ByteSource } from '../arrow/sources.ts';
import { lowestBit, marksOf, repeated, SPARE_BYTES } from './cell-words.ts';
import { LONG_LINE_BYTES, lineFeedsIn, requireUtf8, withoutByteOrderMark } from './line-reader.ts';
import { BLOCK_BYTES, beforeReturns, countPlain, listCells } from './plain-rows.ts';
import type { Row } from './row-chunks.ts';

export type Cells = readonly string[];

/** Rows of a table, as positions in their bytes. Valid until the next ones are read. */
export interface CsvRows {
  readonly bytes: Buffer;
  /** A view of `bytes`, which have SPARE_BYTES after the last cell. */
  readonly view: DataView;
  /** Start and end of each cell, row by row. */
  readonly bounds: Int32Array;
  /** Cells of each row. */
  readonly width: number;
  readonly count: number;
  /** Line on which each row begins. */
  readonly lines: Int32Array;
  /** Whether every name in the header is quoted, even those that need no quotes. */
  readonly hasQuotedNames: boolean;
  /** Whether these are the rows of a sheet, which has no empty text and marks its floats with quotes. */
  readonly isSheet: boolean;
}

/**
 * Returns the text of a sheet's float cell, or null for any other cell. Its point is always a decimal point, whatever
 * the text cells of the column use.
 */
export function sheetFloat({ bytes, bounds, isSheet }: CsvRows, cell: number): string | null {
  const from = bounds[2 * cell]!;
  if (!isSheet || bytes[from - 1] !== QUOTE) return null;
  // Quoted text never matches, since text is quoted only if it contains a comma, a quote or a line end.
  const text = bytes.toString('utf8', from, bounds[2 * cell + 1]);
  return /^[-+.\de]+$/.test(text) ? text : null;
}

/** Whether an empty cell is `""`, in a file that does not quote all cells. @param cell counted over all rows. */
export function isEmptyText(
  { bytes, bounds, width, hasQuotedNames, isSheet }: Omit<CsvRows, 'view' | 'count' | 'lines'>,
  cell: number,
): boolean {
  const isQuoted = (one: number): boolean => bytes[bounds[2 * one]! - 1] === QUOTE;
  if (isSheet || !isQuoted(cell)) return false;
  if (!hasQuotedNames || width === 1) return true;
  const first = cell - (cell % width);
  for (let other = first; other < first + width; other++) if (!isQuoted(other)) return true;
  return false;
}

/** How the rows of a file are written. */
export interface Dialect {
  /** One ASCII character. */
  readonly separator: string;
  readonly lineEnd: '\n' | '\r';
  /** Whether spaces after a separator belong to it. */
  readonly isSpaced: boolean;
  /** Whether a quote at the start of a cell encloses it. */
  readonly hasQuotes: boolean;
}

const [TAB, LF, CR, SPACE, QUOTE] = [0x09, 0x0a, 0x0d, 0x20, 0x22];

export const NO_QUOTES_ADVICE = 'add --no-quotes if quotes are ordinary characters (quotes=false in HTTP and the SDK)';

/** RFC 4180, as Polaris writes it. */
const STANDARD: Dialect = { separator: ',', lineEnd: '\n', isSpaced: false, hasQuotes: true };

/** Yields complete rows as texts. */
export async function* readRecords(source: ByteSource): AsyncGenerator<Row<Cells>[]> {
  const records = new CsvRecords(STANDARD);
  for await (const piece of requireUtf8(withoutByteOrderMark(source))) {
    records.add(piece);
    const rows = [...rowsOf(records)];
    if (rows.length > 0) yield rows;
  }
  records.end();
  const last = [...rowsOf(records)];
  if (last.length > 0) yield last;
}

/** The complete rows at the start of a text. @throws PolarisError BAD_DATA */
export function recordsOf(text: Uint8Array, dialect: Dialect, isWhole: boolean): Iterable<Row<Cells>> {
  const records = new CsvRecords(dialect);
  records.add(text);
  if (isWhole) records.end();
  return rowsOf(records);
}

function* rowsOf(records: CsvRecords): Generator<Row<Cells>> {
  for (let [first, start] = [0, 0]; records.next(); [first, start] = [records.cells, records.heldBytes]) {
    const row = Array.from({ length: records.cells - first }, (_, at) => records.text(first + at));
    yield { row, line: records.line, bytes: records.heldBytes - start };
  }
  records.release();
}

/** Local copies. In the bundle, reading an imported constant takes a call, which is too slow to do per row. */
const ROW_BYTES_MAX = LINE_BYTES_MAX;
const LONG_ROW_BYTES = LONG_LINE_BYTES;

/** Returned instead of a position if the row is not complete in the bytes received so far. */
const UNFINISHED = -1;

/** Bytes whose cells are listed at once. It starts small, since the work behind a row that is not plain is lost. */
const FIRST_WINDOW_BYTES = 256;
const WINDOW_BYTES_MAX = 16 * 1024;

/** Returns the position of the next separator or line end. Each is given as a word that repeats its byte. */
function cellEnd(view: DataView, from: number, separators: number, lineEnds: number): number {
  for (let at = from; ; at += 8) {
    const marks = marksOf(view.getInt32(at, true), view.getInt32(at + 4, true), separators, lineEnds);
    if (marks !== 0) return at + lowestBit(marks);
  }
}

function viewOf({ buffer, byteOffset, byteLength }: Buffer): DataView {
  return new DataView(buffer, byteOffset, byteLength);
}

interface RowLimits {
  /** Further cells of a row are only counted. Holding one takes 8 bytes, and a comma is enough to make one. */
  readonly cellsMax?: number;
  readonly onLongLine?: (() => void) | undefined;
}

/** Whether these bytes are only spaces and tabs. */
export function isBlankCell(bytes: Buffer, from: number, to: number): boolean {
  for (let at = from; at < to; at++) if (bytes[at] !== SPACE && bytes[at] !== TAB) return false;
  return true;
}

/** Finds rows one by one, and holds them until they are released. */
export class CsvRecords {
  /** The received bytes, at least from the first held row on. */
  bytes: Buffer = Buffer.alloc(SPARE_BYTES);
  /** Start and end of each held cell in `bytes`, row by row. */
  bounds: Int32Array = new Int32Array(256);
  /** Number of held cells. */
  cells = 0;
  /** Cells beyond `cellsMax` in the last scanned row, even an incomplete one, and whether any of them is not blank. */
  excessCells = 0;
  hasExcessText = false;
  /** Line on which the last row begins, counted from 1. */
  line = 0;
  view: DataView = viewOf(this.bytes);
  #words: Int32Array = new Int32Array(this.bytes.buffer);
  readonly #separator: number;
  readonly #lineEnd: number;
  readonly #isSpaced: boolean;
  /** The quote byte, or -1 in a dialect without quotes, so that no byte matches. */
  readonly #quote: number;
  readonly #cellsMax: number;
  readonly #onLongLine: (() => void) | undefined;
  /** The value of `cells` at which the current row is full. */
  #cellsEnd = 0;
  #filled = 0;
  /** Where the first held row begins. */
  #heldFrom = 0;
  /** Where the next row begins. */
  #at = 0;
  #nextLine = 1;
  /** Line ends inside the quoted cells of the current row. */
  #linesInRow = 0;
  /** Cells of the current row with doubled quotes. */
  #doubled: number[] = [];
  /** An incomplete row is scanned again once `#filled` reaches this value. */
  #searchFrom = 0;
  /** The rows to come have no quote before this position. */
  #unquotedTo = 0;
  #isWhole = false;

  constructor(
    { separator, lineEnd, isSpaced, hasQuotes }: Dialect,
    { cellsMax = ROW_BYTES_MAX + 1, onLongLine }: RowLimits = {},
  ) {
    this.#cellsMax = cellsMax;
    this.#onLongLine = onLongLine;
    this.#separator = separator.charCodeAt(0);
    this.#lineEnd = lineEnd.charCodeAt(0);
    this.#isSpaced = isSpaced;
    this.#quote = hasQuotes ? QUOTE : -1;
  }

  /** Whether a quoted cell of the last row has a line end. */
  get spansLines(): boolean {
    return this.#linesInRow > 0;
  }

  /** Bytes of the held rows with their line ends. */
  get heldBytes(): number {
    return this.#at - this.#heldFrom;
  }

  /** Line feeds in all bytes so far. */
  get lineFeeds(): number {
    return this.#nextLine - 1 + lineFeedsIn(this.bytes.subarray(this.#at, this.#filled));
  }

  add(piece: Uint8Array): void {
    const needed = this.#filled + piece.byteLength;
    if (needed + SPARE_BYTES > this.bytes.byteLength) {
      const grown = Buffer.allocUnsafeSlow(Math.max(needed + SPARE_BYTES, 2 * this.bytes.byteLength));
      grown.set(this.bytes.subarray(0, this.#filled));
      this.bytes = grown;
      this.view = viewOf(grown);
      this.#words = new Int32Array(grown.buffer, 0, grown.length >> 2);
    }
    this.bytes.set(piece, this.#filled);
    this.bytes.fill(0, needed, needed + SPARE_BYTES);
    this.#filled = needed;
  }

  end(): void {
    this.#isWhole = true;
    // An editor may have added LF to the last line of a file with CR.
    while (this.#lineEnd === CR && this.#filled > this.#at && this.bytes[this.#filled - 1] === LF) this.#filled--;
  }

  /** Finds the next row and holds its cells; false if no complete row is left. */
  next(): boolean {
    const start = this.#at;
    const first = this.cells;
    if (start === this.#filled || (this.#filled < this.#searchFrom && !this.#isWhole)) return false;
    this.#linesInRow = 0;
    this.#cellsEnd = first + this.#cellsMax;
    this.excessCells = 0;
    this.hasExcessText = false;
    if (this.#doubled.length > 0) this.#doubled = [];
    const end = this.#findCells(start);
    if (end === UNFINISHED) {
      this.cells = first;
      this.#requireLength(this.#filled - start);
      this.#searchFrom = Math.min(2 * this.#filled - start, start + ROW_BYTES_MAX + 1);
      return false;
    }
    if (end - start > LONG_ROW_BYTES) this.#requireLength(end - start);
    if (this.#doubled.length > 0) this.#removeDoubled();
    // An empty line has no cells. A quoted empty cell does not match here, since it begins after its quote.
    if (this.cells === first + 1 && this.bounds[2 * first] === start && this.bounds[2 * first + 1] === start)
      this.cells = first;
    this.line = this.#nextLine;
    this.#nextLine += 1 + this.#linesInRow;
    this.#at = Math.min(end + 1, this.#filled);
    return true;
  }

  /**
   * Holds the next rows for as long as they are plain, which is several times faster than `next`. A plain row is one
   * short line of `width` cells without a quote, and does not begin with a blank. It has nothing that a caller must check.
   *
   * @param heldBytesMax no further row is taken once `heldBytes` has reached this
   * @returns the number of rows, which are on consecutive lines up to `line`
   */
  nextPlain(width: number, rowsMax: number, heldBytesMax: number): number {
    if (this.#isSpaced || this.#filled < this.#searchFrom) return 0;
    const separator = this.#separator;
    const startMax = this.#heldFrom + heldBytesMax;
    const end = this.#nextQuote();
    let count = 0;
    let listed = 2 * this.cells;
    let isPlain = true;
    for (let from = this.#at, size = FIRST_WINDOW_BYTES; isPlain && from < end; ) {
      const to = Math.min(end, from + size) + BLOCK_BYTES - 1;
      const bounds = this.#reserve(listed + 2 * (size + BLOCK_BYTES + 1));
      const first = 2 * this.cells;
      bounds[first] = this.#at;
      listed = listCells(this.#words, from, to & -BLOCK_BYTES, separator, this.#lineEnd, bounds, listed);
      const countMax = Math.min(rowsMax - count, Math.floor((listed - first) / (2 * width)));
      const found = countPlain(this.bytes, bounds, first, width, countMax, separator, startMax, end);
      count += found;
      this.cells += found * width;
      this.#at = bounds[2 * this.cells]!;
      isPlain = found === countMax && count < rowsMax;
      from = to & -BLOCK_BYTES;
      size = Math.min(2 * size, WINDOW_BYTES_MAX);
    }
    if (count === 0) return 0;
    this.#nextLine += count;
    this.line = this.#nextLine - 1;
    return count;
  }

  /** Returns the position of the first quote in the rows to come, or their end. */
  #nextQuote(): number {
    const from = Math.max(this.#at, this.#unquotedTo);
    const found = this.#quote < 0 || from === this.#filled ? -1 : this.bytes.indexOf(QUOTE, from);
    this.#unquotedTo = found < 0 ? this.#filled : Math.min(found, this.#filled);
    return this.#unquotedTo;
  }

  #reserve(length: number): Int32Array {
    if (length <= this.bounds.length) return this.bounds;
    const grown = new Int32Array(Math.max(length, 2 * this.bounds.length));
    grown.set(this.bounds);
    this.bounds = grown;
    return grown;
  }

  text(cell: number): string {
    return this.bytes.toString('utf8', this.bounds[2 * cell], this.bounds[2 * cell + 1]);
  }

  isQuoted(cell: number): boolean {
    const from = this.bounds[2 * cell]!;
    return from > 0 && this.bytes[from - 1] === QUOTE;
  }

  /** Forgets the held rows. */
  release(): void {
    this.cells = 0;
    this.#heldFrom = this.#at;
    // A piece may have many batches, so its rest moves only once it is shorter than what was read.
    if (this.#filled > 2 * this.#at) return;
    this.bytes.copyWithin(0, this.#at, this.#filled);
    this.#filled -= this.#at;
    this.#searchFrom -= this.#at;
    this.#unquotedTo = Math.max(0, this.#unquotedTo - this.#at);
    [this.#at, this.#heldFrom] = [0, 0];
  }

  /** Returns the end of the row, where its line end begins. */
  #findCells(start: number): number {
    const { bytes } = this;
    const view = this.view;
    const filled = this.#filled;
    const separator = this.#separator;
    const lineEnd = this.#lineEnd;
    const quote = this.#quote;
    const isSpaced = this.#isSpaced;
    const separators = repeated(separator);
    const lineEnds = repeated(lineEnd);
    bytes[filled] = lineEnd;
    for (let at = start; ; at++) {
      while (isSpaced && at > start && bytes[at] === SPACE) at++;
      if (bytes[at] === quote) {
        at = this.#quotedCell(at + 1);
        if (at === UNFINISHED) return UNFINISHED;
      } else {
        const from = at;
        at = cellEnd(view, from, separators, lineEnds);
        if (at === filled && !this.#isWhole) return UNFINISHED;
        this.hold(from, bytes[at] === lineEnd ? beforeReturns(bytes, from, at) : at);
      }
      if (at === filled || bytes[at] !== separator) return at;
    }
  }

  /** Returns the position of the separator or line end after the cell. */
  #quotedCell(from: number): number {
    const { bytes } = this;
    const lineEnd = this.#lineEnd;
    const filled = this.#filled;
    let isDoubled = false;
    let to = from;
    for (; to < filled; to++) {
      if (bytes[to] === lineEnd) this.#linesInRow++;
      if (bytes[to] !== QUOTE) continue;
      if (to + 1 === filled || bytes[to + 1] !== QUOTE) break;
      isDoubled = true;
      to++;
    }
    if (to === filled) {
      if (this.#isWhole) throw this.#error(`a quoted cell of this row has no closing quote; ${NO_QUOTES_ADVICE}`);
      this.#linesInRow = Math.max(1, this.#linesInRow);
      return UNFINISHED;
    }
    // The last quote may be the first of two, and a CR the start of a line end.
    let at = to + 1;
    while (at < filled && bytes[at] === CR && lineEnd === LF) at++;
    if (at === filled && !this.#isWhole) return UNFINISHED;
    if (at < filled && bytes[at] !== this.#separator && bytes[at] !== lineEnd)
      throw this.#error(
        `there is text after the closing quote of a cell; write quotes inside a cell twice, or ${NO_QUOTES_ADVICE}`,
      );
    if (isDoubled && this.cells < this.#cellsEnd) this.#doubled.push(this.cells);
    this.hold(from, to);
    return at;
  }

  /** Holds a cell of the last row. */
  hold(from: number, to: number): void {
    if (this.cells === this.#cellsEnd) {
      this.excessCells++;
      if (from < to) this.hasExcessText ||= !isBlankCell(this.bytes, from, to);
      return;
    }
    const at = 2 * this.cells++;
    this.#reserve(at + 2);
    this.bounds[at] = from;
    this.bounds[at + 1] = to;
  }

  /** Unescapes doubled quotes in place, which is safe because the row is not scanned again. */
  #removeDoubled(): void {
    const { bytes, bounds } = this;
    for (const cell of this.#doubled) {
      let end = bounds[2 * cell]!;
      for (let at = end; at < bounds[2 * cell + 1]!; at++) {
        bytes[end++] = bytes[at]!;
        if (bytes[at] === QUOTE) at++;
      }
      bounds[2 * cell + 1] = end;
    }
  }

  #requireLength(bytes: number): void {
    if (bytes > LONG_ROW_BYTES) this.#onLongLine?.();
    if (bytes <= ROW_BYTES_MAX) return;
    const open = this.#linesInRow > 0 ? `; a closing quote may be missing, or ${NO_QUOTES_ADVICE}` : '';
    throw this.#error(`the row has more than ${ROW_BYTES_MAX} bytes${open}`);
  }

  #error(why: string): PolarisError {
    return new PolarisError('BAD_DATA', `Line ${this.#nextLine}: ${why}.`);
  }
}
