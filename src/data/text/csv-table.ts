/**
 * CsvTable: the names and rows of a file, without what stands above the header, and without rows that have no value.
 */
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { BATCH_BYTES_TARGET, BATCH_ROWS, COLUMNS_MAX } from '../../base/limits.ts';
import type { ByteSource } from '../arrow/sources.ts';
import type { Reading } from './as-written.ts';
import { type CsvLayout, detectLayout, LAYOUT_SAMPLE_BYTES, lowerHeader, SEPARATOR_LINE } from './csv-dialect.ts';
import { HEADER_SAMPLE_ROWS, headerWarning, requireHeader } from './csv-header.ts';
import { type Cells, CsvRecords, type CsvRows, isBlankCell, isEmptyText, NO_QUOTES_ADVICE } from './csv-records.ts';
import { JoinedLines } from './joined-lines.ts';
import { CHARSET_ADVICE, lineFeedsIn, requireUtf8, withoutByteOrderMark } from './line-reader.ts';
import { INFER_ROWS_MAX } from './row-chunks.ts';
import { EmptyLines, nothingBelow, withEmptiedLines } from './skipped-lines.ts';
import { excerpt, type GivenTypes, missingColumn } from './text-cells.ts';

const SHEET_LAYOUT: CsvLayout = { separator: ',', lineEnd: '\r', isSpaced: false, hasQuotes: true, headerLine: 1 };
/** Matches a column name that needs no quotes. */
const PLAIN_NAME = /^[\p{L}\d_]+( [\p{L}\d_]+)*$/u;
/** The cells of a row that are held: the widest header, and the separator that it may end with. */
const HELD_CELLS_MAX = COLUMNS_MAX + 1;
/** After this many consecutive rows that are not plain, the rest of a piece is read row by row, since all may have quotes. */
const PLAIN_MISSES_MAX = 8;

export class CsvTable {
  /** A warning about a title or a row that may have been taken for the header. */
  doubtfulHeader: string | null = null;
  readonly #types: GivenTypes;
  readonly #reading: Reading;
  #layout: CsvLayout | null = null;
  /** The header, or the first row if the file has none. */
  #header: { readonly line: number; readonly cells: Cells } | null = null;
  #names: Cells = [];
  #hasQuotedNames = false;
  #isChecked = false;
  /** Detects rows joined by a stray quote. Null for sheets, or if the user has said how to treat quotes. */
  #joined: JoinedLines | null = null;
  /** Lines with text above the header: the first with its text, and the last. */
  #skipped: { readonly first: number; readonly text: string; readonly last: number } | null = null;
  readonly #lines = new Int32Array(BATCH_ROWS);
  readonly #emptyLines = new EmptyLines();
  /** Rows that are held for the next group. */
  #count = 0;
  #countMax = INFER_ROWS_MAX;

  constructor(types: GivenTypes, reading: Reading) {
    this.#types = types;
    this.#reading = reading;
  }

  get names(): Cells {
    return this.#names;
  }

  get separator(): string {
    return this.#layout?.separator ?? ',';
  }

  /**
   * A warning about lines that gave no row, since only the user knows whether they were rows; null if there are none.
   */
  get skipped(): string | null {
    return [this.#skippedTitles, this.#skippedValues].filter((warning) => warning != null).join(' ') || null;
  }

  get #skippedValues(): string | null {
    const { asWritten, countsEmptyLines = asWritten } = this.#reading;
    return countsEmptyLines === true || (this.#names.length === 1 && !this.#isSheet) ? this.#emptyLines.warning : null;
  }

  get #skippedTitles(): string | null {
    if (this.#skipped === null || this.#header === null) return null;
    const { first, text, last } = this.#skipped;
    const lines =
      first === last ? `Line ${first} (${excerpt(text)}) is` : `Lines ${first} (${excerpt(text)}) to ${last} are`;
    const header = `line ${this.#header.line} (${excerpt(this.#header.cells.join(','))})`;
    return `${lines} skipped as a title or comment, and ${header} is ${this.#firstRow}. If the table begins earlier, remove the empty row or the # there; otherwise confirm it with --skip-rows ${this.#header.line - 1}.`;
  }

  get #isSheet(): boolean {
    return this.#reading.sheetTypes !== undefined;
  }

  get #firstRow(): string {
    return this.#reading.header === false ? 'the first row' : 'the header';
  }

  /** Yields rows in groups of batch size. No group is empty. */
  async *rows(source: ByteSource): AsyncGenerator<CsvRows> {
    let records: CsvRecords | null = null;
    let sample = Buffer.alloc(0);
    const { header, names, sheetTypes, quotes, skipRows = 0, onLongLine } = this.#reading;
    const begin = (isWhole: boolean): CsvRecords => {
      if (!this.#isSheet) requireNoNul(sample, header !== false);
      const headless = header === false ? { width: names?.length } : null;
      this.#layout = sheetTypes === undefined ? detectLayout(sample, isWhole, headless, quotes) : SHEET_LAYOUT;
      if (quotes === undefined && sheetTypes === undefined) this.#joined = new JoinedLines(this.#layout);
      const begun = new CsvRecords(this.#layout, { cellsMax: HELD_CELLS_MAX, onLongLine });
      begun.add(sample);
      return begun;
    };
    const lineFeeds = (): number => records?.lineFeeds ?? lineFeedsIn(sample);
    const text = skipRows === 0 || this.#isSheet ? source : withEmptiedLines(source, skipRows);
    for await (const piece of requireUtf8(withoutByteOrderMark(text), lineFeeds)) {
      if (records === null) {
        sample = Buffer.concat([sample, piece]);
        if (sample.byteLength < LAYOUT_SAMPLE_BYTES) continue;
        records = begin(false);
      } else records.add(piece);
      yield* this.#groupsOrAdvice(records, sample, false);
    }
    records ??= begin(true);
    records.end();
    yield* this.#groupsOrAdvice(records, sample, true);
    this.#joined?.requireRows();
    if (this.#header !== null) return this.#checkNames(records);
    // A pipe without a header may send a group of empty rows.
    if (this.#reading.header === false && this.#reading.names !== undefined) this.#names = this.#reading.names;
    else if (skipRows > 0) throw nothingBelow(`line ${skipRows} of the file`);
    // An empty file is a table without rows, whose only columns are those with a given type.
    else this.#names = Object.keys(this.#types);
  }

  /** Like `#groups`, but suggests `--skip-rows` if text above the table has caused a misleading parse error. */
  *#groupsOrAdvice(records: CsvRecords, sample: Buffer, isLast: boolean): Generator<CsvRows> {
    try {
      yield* this.#groups(records, isLast);
    } catch (cause) {
      const layout = must(this.#layout, 'the layout is detected before the first row');
      const isOfLines =
        cause instanceof PolarisError && cause.code === 'BAD_DATA' && !this.#isChecked && !this.#isSheet;
      const header = isOfLines ? lowerHeader(sample, sample.byteLength < LAYOUT_SAMPLE_BYTES, layout) : null;
      if (header === null || records.line > header.line) throw cause;
      const found = `The table seems to begin in line ${header.line} (${excerpt(header.row.join(','))})`;
      const advice = `pass over the text above it with --skip-rows ${header.line - 1}`;
      throw new PolarisError('BAD_DATA', `${found}; ${advice} (skipRows in HTTP and the SDK).`, { cause });
    }
  }

  *#groups(records: CsvRecords, isLast: boolean): Generator<CsvRows> {
    while (this.#isFull(records) || (isLast && this.#count > 0)) {
      this.#checkNames(records);
      const { bytes, view, bounds } = records;
      yield {
        bytes,
        view,
        bounds,
        width: this.#names.length,
        count: this.#count,
        lines: this.#lines,
        hasQuotedNames: this.#hasQuotedNames,
        isSheet: this.#isSheet,
      };
      records.release();
      [this.#count, this.#countMax] = [0, BATCH_ROWS];
    }
  }

  /** Validates the header once, against the first rows. A name known from the user or stream proves it is a header. */
  #checkNames(records: CsvRecords): void {
    if (this.#isChecked) return;
    this.#isChecked = true;
    const { line, cells } = must(this.#header, 'the header is read before the rows');
    const { header, isAppend = false, isPart = false, names = Object.keys(this.#types) } = this.#reading;
    if (header === undefined && !cells.some((cell) => names.includes(cell))) {
      const rows = Array.from({ length: Math.min(this.#count, HEADER_SAMPLE_ROWS) }, (_, row) =>
        cells.map((_cell, at) => records.text(row * cells.length + at).trim()),
      );
      requireHeader(cells, line, rows);
      this.doubtfulHeader = headerWarning(cells, line, rows, this.#lines);
    }
    if (!isAppend && !isPart) requireKnownColumns(this.#types, this.#names);
  }

  /** Holds the next complete rows. @returns whether they are enough for a group. */
  #isFull(records: CsvRecords): boolean {
    const width = this.#header?.cells.length ?? this.#readHeader(records);
    if (width === null) return false;
    const bytesMax = BATCH_BYTES_TARGET;
    const hasRoom = (): boolean => this.#count < this.#countMax && records.heldBytes < bytesMax;
    let misses = 0;
    while (hasRoom()) {
      if (misses < PLAIN_MISSES_MAX) misses = this.#holdPlain(records, width) ? 0 : misses + 1;
      if (!hasRoom()) break;
      if (!records.next()) return false;
      if (records.spansLines) this.#noteLines(records, this.#count * width);
      if (this.#isRow(records, width)) this.#lines[this.#count++] = records.line;
      else records.cells = this.#count * width;
    }
    return true;
  }

  /** Holds the next plain rows. @returns whether there were any. */
  #holdPlain(records: CsvRecords, width: number): boolean {
    const count = records.nextPlain(width, this.#countMax - this.#count, BATCH_BYTES_TARGET);
    if (count === 0) return false;
    const lines = this.#lines;
    const firstRow = this.#count;
    const firstLine = records.line - count + 1;
    for (let row = 0; row < count; row++) lines[firstRow + row] = firstLine + row;
    this.#count += count;
    this.#emptyLines.noteRow();
    return true;
  }

  /** Passes the last record, which spans several lines and begins at cell `first`, to the check for joined lines. */
  #noteLines(records: CsvRecords, first: number): void {
    if (this.#joined === null || this.#joined.isSettled) return;
    const cells = Array.from({ length: records.cells - first }, (_, at) => records.text(first + at));
    this.#joined.add(cells, records.line);
  }

  /** Skips what stands above the header. @returns the number of columns, or null if the header is not complete. */
  #readHeader(records: CsvRecords): number | null {
    const {
      headerLine,
      separator,
      hasLongHeader = false,
    } = must(this.#layout, 'the layout is detected before the first row');
    while (records.next()) {
      const { line } = records;
      const count = records.cells + records.excessCells - (hasLongHeader && line === headerLine ? 1 : 0);
      const cells = Array.from({ length: Math.min(count, records.cells) }, (_, cell) => {
        return records.isQuoted(cell) ? records.text(cell) : records.text(cell).trim();
      });
      const text = cells.join(separator);
      const isFilled = this.#isSheet || records.hasExcessText || cells.some((cell) => cell !== '');
      if (line < headerLine && isFilled && !SEPARATOR_LINE.test(text)) {
        this.#skipped = { first: line, text, ...this.#skipped, last: line };
      }
      const isHeadless = this.#reading.header === false;
      if (line < headerLine || count === 0 || (isHeadless && !isFilled)) {
        records.release();
        continue;
      }
      if (count > COLUMNS_MAX && (!isHeadless || this.#reading.names === undefined)) throw tooWide();
      if (records.spansLines) this.#noteLines(records, 0);
      this.#header = { line, cells };
      this.#names = isHeadless ? this.#namesByPosition(count, line) : namesOf(cells);
      this.#hasQuotedNames =
        !isHeadless && cells.every((_, cell) => records.isQuoted(cell)) && cells.some((name) => PLAIN_NAME.test(name));
      if (isHeadless) this.#lines[this.#count++] = line;
      else records.release();
      return count;
    }
    // Do not wait for the end of a header that already has too many cells.
    if (records.excessCells > 0 && this.#reading.header !== false) throw tooWide();
    return null;
  }

  #namesByPosition(count: number, line: number): Cells {
    const { names = namesOf(new Array<string>(count).fill('')) } = this.#reading;
    if (names.length === count) return names;
    throw new PolarisError(
      'BAD_DATA',
      `Line ${line} has ${cellsText(count)}, but a row without a header needs one for each column: ${excerpt(names.join(','))}.`,
    );
  }

  /**
   * Returns true if the last record counts as a row. By default, blank records do not: spreadsheets write an empty row
   * as separators alone, and no job should run for it. In a single-column table, however, an empty line is how
   * databases write a null.
   *
   * @throws PolarisError BAD_DATA if the number of cells differs from the header's
   */
  #isRow(records: CsvRecords, width: number): boolean {
    const first = this.#count * width;
    const found = records.cells + records.excessCells - first;
    // In a sheet, only an empty line is an empty row. A row of empty cells had error values, and is kept.
    if (this.#isSheet ? found === 0 : this.#isBlank(records, first, found === width)) {
      const { asWritten = false, detect, emptyLines } = this.#reading;
      const isNull = width === 1 && found <= 1 && !asWritten && detect === undefined && !this.#isSheet;
      if (!(emptyLines ?? isNull)) {
        this.#emptyLines.noteEmpty();
        return false;
      }
      records.cells = Math.min(records.cells, first + width);
      while (records.cells < first + width) records.hold(0, 0);
      return true;
    }
    this.#emptyLines.noteRow();
    if (this.#isSheet) return true;
    if (found === width) return true;
    const header = must(this.#header, 'the header is read before the rows');
    const headerText = `${this.#firstRow} in line ${header.line} (${excerpt(header.cells.join(','))}) has ${width}`;
    const advice =
      found > width && width > 1 && this.#isBlank(records, first + width, false)
        ? 'the line ends with a separator. If all rows do, add it to the header too; otherwise quote the cell that contains one'
        : records.spansLines
          ? `a quote joins several lines there, so close it, or ${NO_QUOTES_ADVICE}`
          : 'check for missing separators or quotes, and pass over text above the header with --skip-rows';
    throw new PolarisError('BAD_DATA', `Line ${records.line} has ${cellsText(found)}, but ${headerText}; ${advice}.`);
  }

  /** Whether the cells from `first` on have only spaces. In a complete row, `""` is a value. */
  #isBlank({ bytes, bounds, cells, hasExcessText }: CsvRecords, first: number, isComplete: boolean): boolean {
    if (hasExcessText) return false;
    for (let cell = first; cell < cells; cell++) {
      if (!isBlankCell(bytes, bounds[2 * cell]!, bounds[2 * cell + 1]!)) return false;
    }
    const row = { bytes, bounds, width: cells - first, hasQuotedNames: this.#hasQuotedNames, isSheet: false };
    for (let cell = first; cell < cells && isComplete; cell++) if (isEmptyText(row, cell)) return false;
    return true;
  }
}

/**
 * UTF-16 without a byte order mark is often valid UTF-8, with a NUL beside each letter. The first line is checked
 * before it is parsed, since NULs beside quotes and separators would cause a misleading error.
 */
function requireNoNul(sample: Buffer, hasHeader: boolean): void {
  const nul = sample.indexOf(0);
  if (nul < 0 || /[^\r\n][\r\n]/.test(sample.toString('latin1', 0, nul))) return;
  const place = hasHeader ? 'The header' : 'The first row';
  throw new PolarisError('BAD_DATA', `${place} has a NUL character; ${CHARSET_ADVICE}.`);
}

function cellsText(count: number): string {
  return `${count} ${count === 1 ? 'cell' : 'cells'}`;
}

function tooWide(): PolarisError {
  return new PolarisError('BAD_SCHEMA', `The header has more than ${COLUMNS_MAX} columns, the maximum for a table.`);
}

/** Columns without a name, such as the index that pandas writes, and repeated names get a name of their own. */
function namesOf(header: Cells): Cells {
  const taken = new Set(header);
  const seen = new Set<string>();
  return header.map((name, at) => {
    if (name !== '' && !seen.has(name)) {
      seen.add(name);
      return name;
    }
    const base = name === '' ? 'column' : name;
    let number = name === '' ? at + 1 : 2;
    while (taken.has(`${base}_${number}`)) number++;
    taken.add(`${base}_${number}`);
    return `${base}_${number}`;
  });
}

function requireKnownColumns(types: GivenTypes, names: Cells): void {
  const unknown = Object.keys(types).find((name) => !names.includes(name));
  if (unknown !== undefined) throw missingColumn(unknown);
}
