/**
 * Reads one sheet of an xlsx workbook, as the CSV of its values with the types that its cells have. So the header,
 * given types and detection mean the same for both, and line N of a message is row N of the sheet.
 *
 * The XML is parsed once. Its rows go to a spool file, because the width and the types of the table are known only at
 * the end.
 *
 * Invariant: memory holds the shared strings and one batch, however many rows the sheet has.
 */
import { setImmediate } from 'node:timers/promises';
import { PolarisError } from '../base/errors.ts';
import { KIB } from '../base/units.ts';
import { type BatchSource, ByteReader, type ByteSource, sourceOf } from './arrow/sources.ts';
import { GUNZIP_RATIO_MAX, isWithinRatio } from './gunzip.ts';
import { reported, type Spool, spool } from './spool.ts';
import type { Reading } from './text/as-written.ts';
import type { ChangedCell } from './text/changed-cells.ts';
import { inferCsv, readCsv } from './text/csv-reader.ts';
import { nothingBelow } from './text/skipped-lines.ts';
import { excerpt, type GivenTypes, givenType } from './text/text-cells.ts';
import { Archive } from './xlsx/archive.ts';
import { isLookalike, withMarks } from './xlsx/mixed-columns.ts';
import { type SheetCell, type SheetRow, SheetRows } from './xlsx/sheet-rows.ts';
import { type SheetTable, TableFinder } from './xlsx/sheet-table.ts';
import { namesOf, readWorkbook, sheetNamed } from './xlsx/workbook.ts';
import { scanXml } from './xlsx/xml.ts';

export interface XlsxOptions extends Reading {
  /** Column types for formats that would otherwise infer them. */
  readonly types?: GivenTypes;
  /** Gets the first cell of each column whose spelling is lost, after the last row. */
  readonly onChanged?: (cells: readonly ChangedCell[]) => void;
  /**
   * Reports the size of each piece during passes that read no input and yield no rows, which would otherwise look like
   * a hang.
   */
  readonly onWork?: (bytes: number) => void;
  /** Path for the spool file, which must not exist yet. It is also the prefix of a second spool file's path. */
  readonly spoolPath: string;
  /** This limits the file, each part of a workbook, and its sheet as CSV. */
  readonly spoolBytesMax: number;
}

/** Characters of rows that are passed on together. */
const GROUP_LENGTH = 64 * KIB;
/** Maximum number of empty sheets to skip. Each may expand to 16 MiB of XML, however small the file is. */
const EMPTY_SHEETS_MAX = 10;

/** A text cell that needs quotes if its column is mixed: its place in the CSV of its row, and its text. */
type Lookalike = readonly [column: number, start: number, end: number, text: string];
/** A row in the spool file: its number, its first and last column, and the CSV between them. */
type SpooledRow = readonly [number: number, first: number, last: number, text: string, lookalikes?: Lookalike[]];

/** @throws PolarisError BAD_DATA, BAD_SCHEMA, BODY_TOO_LARGE */
export async function* readXlsx(source: ByteSource, options: XlsxOptions): BatchSource {
  const { spoolPath, spoolBytesMax, sheet: wanted, onWork } = options;
  await using file = await spool(source, spoolPath, spoolBytesMax);
  const archive = await Archive.open(file.read, file.bytes, requireSize);
  const workbook = await readWorkbook(archive, spoolBytesMax);
  const visible = workbook.sheets.filter(({ isHidden }) => !isHidden);
  const candidates = wanted === undefined ? visible : [sheetNamed(workbook.sheets, wanted)];
  for (const [at, sheet] of candidates.slice(0, EMPTY_SHEETS_MAX + 1).entries()) {
    const scan = new SheetScan(options, file.bytes);
    const cells = new SheetRows(workbook, (row) => scan.add(row));
    const groups = scan.groups(scanXml(sheet.part, archive.read(sheet.part, spoolBytesMax), cells));
    await using rows = await spool(reported(groups, onWork), `${spoolPath}.rows`, Number.POSITIVE_INFINITY);
    const table = scan.finder.table(options.header);
    if (table === null && scan.hasSkipped)
      throw nothingBelow(`row ${options.skipRows} of the sheet ${excerpt(sheet.name)}`);
    if (table === null) continue;
    const others = candidates.slice(at + 1);
    const choice = `The sheet ${excerpt(sheet.name)} is read, and not ${namesOf(others)}; choose one with --sheet (sheet in HTTP and the SDK).`;
    const warnings = [...(others.length === 0 ? [] : [choice]), ...titleWarnings(table), ...cells.warnings];
    const csv = (isQuoted?: IsQuoted) => reported(csvOf(rows, table, isQuoted), onWork);
    return yield* readTable(csv, table, warnings, options);
  }
  // Without a choice, the user may mean a hidden sheet, or one that was not searched.
  if (wanted === undefined && workbook.sheets.length > Math.min(visible.length, EMPTY_SHEETS_MAX + 1))
    throw new PolarisError('BAD_DATA', `No visible sheet has values; the workbook has ${namesOf(workbook.sheets)}.`);
  yield* readCsv(sourceOf(), options.types);
}

/** Whether a text that looks like another value gets quotes, by the column's position in the table and the row. */
type IsQuoted = (at: number, row: number) => boolean;

async function* readTable(
  csv: (isQuoted?: IsQuoted) => ByteSource,
  table: SheetTable,
  warnings: readonly string[],
  options: XlsxOptions,
): BatchSource {
  const { asWritten = false, detect, decimalMark } = options;
  const keepsCells = (asWritten || options.marksValues === true) && detect === undefined && decimalMark === undefined;
  const isKept = (at: number): boolean => keepsCells && (asWritten || table.mixes[at]?.isMixed === true);
  const sheetTypes = table.types.map((type, at) => {
    if (type === undefined) return isKept(at) ? 'utf8' : undefined;
    // Leave text columns untyped, so that detection applies to cells that were entered as text.
    return type === 'utf8' && detect === 'all' ? undefined : type;
  });
  // `asWritten` is not needed: only text cells have a spelling to keep, and their columns are already `utf8`.
  const reading = { ...options, asWritten: false, countsEmptyLines: asWritten, sheetTypes };
  const kinds = await inferCsv(csv(), options.types, reading);
  const names = kinds.map(({ name }) => name);
  const isMixed = (name: string, at: number): boolean =>
    isKept(at) && sheetTypes[at] === 'utf8' && givenType(options.types ?? {}, name) === undefined;
  const mixes = names.map((name, at) => (isMixed(name, at) ? table.mixes[at] : undefined));
  const onWarnings = (more: readonly string[]): void => options.onWarnings?.([...warnings, ...more]);
  const headerRow = options.header === false ? 0 : table.firstRow;
  const isQuoted: IsQuoted = (at, row) => row > headerRow && mixes[at]?.isMixed === true;
  const batches = readCsv(csv(isQuoted), options.types, kinds, options.onChanged, { ...reading, onWarnings });
  for await (const batch of batches) yield withMarks(batch, mixes);
}

/**
 * Enforces the size and ratio limits that apply to all compressed input.
 * @throws PolarisError BODY_TOO_LARGE, BAD_DATA
 */
function requireSize(subject: string, outputBytes: number, compressedBytes: number, bytesMax: number): void {
  if (outputBytes > bytesMax)
    throw new PolarisError('BODY_TOO_LARGE', `${subject} has more than ${bytesMax} bytes; save the sheet as CSV.`);
  if (isWithinRatio(outputBytes, compressedBytes)) return;
  const detail = `${subject} is more than ${GUNZIP_RATIO_MAX} times as large as when compressed; save the sheet as CSV.`;
  throw new PolarisError('BAD_DATA', detail);
}

function titleWarnings({ titles, firstRow }: SheetTable): string[] {
  const [first, last] = [titles[0], titles.at(-1)];
  if (first === undefined || last === undefined) return [];
  const text = excerpt(first.cells[0]?.text ?? '');
  const rows =
    first === last ? `Row ${first.number} (${text}) is` : `Rows ${first.number} (${text}) to ${last.number} are`;
  return [
    `${rows} skipped as a title, and the table begins in row ${firstRow}. If it begins earlier, add --no-header, or fill the empty cells of its header; otherwise confirm it with --skip-rows ${firstRow - 1}.`,
  ];
}

/** Collects the rows of a sheet into groups for the spool file, and finds its table. */
class SheetScan {
  /** Whether `skipRows` has passed over a row with values. */
  hasSkipped = false;
  readonly finder = new TableFinder();
  readonly #fileBytes: number;
  readonly #options: XlsxOptions;
  /** Complete groups, and the rows of the next. */
  #groups: SpooledRow[][] = [];
  #group: SpooledRow[] = [];
  #groupLength = 0;
  #rowCount = 0;
  #valuesLength = 0;
  #width = 0;

  constructor(options: XlsxOptions, fileBytes: number) {
    this.#options = options;
    this.#fileBytes = fileBytes;
  }

  /**
   * Yields each group as JSON with a four-byte length prefix.
   * @param scanning the XML scan, each step of which may add rows
   */
  async *groups(scanning: AsyncIterable<void>): ByteSource {
    for await (const _ of scanning) yield* this.#groups.splice(0).map(framed);
    yield framed(this.#group);
  }

  add(row: SheetRow): void {
    const { number, cells } = row;
    if (number <= (this.#options.skipRows ?? 0)) {
      this.hasSkipped = true;
      return;
    }
    const [first, last] = [cells[0]!.column, cells.at(-1)!.column];
    let [text, column] = ['', first];
    const lookalikes: Lookalike[] = [];
    for (const cell of cells) {
      const start = text.length + cell.column - column;
      text += ','.repeat(cell.column - column) + csvCell(cell);
      column = cell.column;
      if (isLookalike(cell)) lookalikes.push([column, start, text.length, cell.text]);
    }
    // Limit the size of the CSV: many cells may share one long string, and one distant cell widens all rows.
    this.#valuesLength += text.length - (last - first);
    this.#width = Math.max(this.#width, last + 1);
    const length = this.#valuesLength + ++this.#rowCount * this.#width;
    requireSize('The text of the sheet', length, this.#fileBytes, this.#options.spoolBytesMax);
    this.finder.add(row);
    this.#group.push(lookalikes.length === 0 ? [number, first, last, text] : [number, first, last, text, lookalikes]);
    this.#groupLength += text.length + 1;
    if (this.#groupLength < GROUP_LENGTH) return;
    this.#groups.push(this.#group);
    [this.#group, this.#groupLength] = [[], 0];
  }
}

/**
 * Formats a cell as CSV. Floats are quoted to distinguish them from text with the same digits (`sheetFloat`). Empty
 * text is quoted so that a row with only an error cell is not an empty line.
 */
function csvCell({ kind, text }: Pick<SheetCell, 'kind' | 'text'>): string {
  return kind === 'float' || /^$|[",\r\n]/.test(text) ? `"${text.replaceAll('"', '""')}"` : text;
}

function framed(rows: readonly SpooledRow[]): Uint8Array {
  const frame = Buffer.from(`size${JSON.stringify(rows)}`);
  frame.writeUInt32LE(frame.length - 4);
  return frame;
}

/** Lines end with CR, so that the line feeds in cells are not counted. Titles and empty rows are empty lines. */
async function* csvOf(
  { read, bytes }: Spool,
  { firstRow, firstColumn, types }: SheetTable,
  isQuoted?: IsQuoted,
): ByteSource {
  const reader = new ByteReader(read(0, bytes));
  const lastColumn = firstColumn + types.length - 1;
  let [csv, line] = ['', 1];
  while (reader.position < bytes) {
    const frame = await reader.take(Buffer.from(await reader.take(4)).readUInt32LE());
    const rows = JSON.parse(Buffer.from(frame).toString()) as SpooledRow[];
    for (const [number, first, last, spooled, lookalikes = []] of rows) {
      if (number < firstRow) continue;
      let text = spooled;
      for (const [column, start, end, cell] of lookalikes.reverse()) {
        if (isQuoted?.(column - firstColumn, number) !== true) continue;
        text = text.slice(0, start) + csvCell({ kind: 'text', text: JSON.stringify(cell) }) + text.slice(end);
      }
      csv += `${'\r'.repeat(number - line)}${','.repeat(first - firstColumn)}${text}${','.repeat(lastColumn - last)}`;
      line = number;
      if (csv.length < GROUP_LENGTH) continue;
      yield Buffer.from(csv);
      csv = '';
      await setImmediate();
    }
  }
  yield Buffer.from(`${csv}\r`);
}
