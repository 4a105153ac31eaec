/**
 * Reads CSV: a header line, then rows. Column types are given by the user or inferred from the cells.
 *
 * CSV cannot distinguish null from empty text, so an empty cell is null in a column of numbers or booleans, and empty
 * text in a text column. Types are inferred from the first rows, since batches are passed on while the file arrives. A
 * later cell of another type is a `LateTypeError`, after which `inferCsv` finds the types that fit the whole file.
 */
import { type RecordBatch, Schema } from 'apache-arrow';
import { must } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { BATCH_BYTES_TARGET, BATCH_ROWS, COLUMNS_MAX } from '../../base/limits.ts';
import { batchOf, emptyBatch } from '../arrow/column-builder.ts';
import type { BatchSource, ByteSource } from '../arrow/sources.ts';
import { checkSchema } from '../arrow/table-schema.ts';
import { fieldOf, meaningField, type Reading } from './as-written.ts';
import type { ChangedCell } from './changed-cells.ts';
import { CsvColumn, kindOfCells, losesSpelling, meantByCells } from './csv-columns.ts';
import { type CsvLayout, detectLayout, LAYOUT_SAMPLE_BYTES, SEPARATOR_LINE } from './csv-dialect.ts';
import { type Cells, CsvRecords, type CsvRows } from './csv-records.ts';
import { lineFeedsIn, requireUtf8, withoutByteOrderMark } from './line-reader.ts';
import { INFER_ROWS_MAX } from './row-chunks.ts';
import { strayWarning } from './stray-cells.ts';
import { type CellKind, cellDataType, excerpt, type GivenTypes, givenType, missingColumn } from './text-cells.ts';

/** What the cells of each column are, by position, and what they mean if they are kept as written. */
export type CsvKinds = readonly { readonly kind: CellKind; readonly meant: CellKind }[];

/**
 * @param inferred of the whole file, if it was read before.
 * @param onChanged is called after the last row.
 */
export async function* readCsv(
  source: ByteSource,
  types: GivenTypes = {},
  inferred?: CsvKinds,
  onChanged?: (cells: readonly ChangedCell[]) => void,
  reading: Reading = {},
): BatchSource {
  const table = new CsvTable(types, reading);
  let columns: readonly CsvColumn[] = [];
  let read: ((rows: CsvRows) => RecordBatch) | null = null;
  for await (const rows of table.rows(source)) {
    if (read === null) {
      columns = table.columns(inferred ?? table.kindsOf(rows));
      read = batchReader(columns);
    }
    yield read(rows);
  }
  if (read === null) yield emptyBatch(schemaOf(table.columns([])));
  const hasDecimalCommas = columns.some((column) => column.hasDecimalCommas);
  for (const column of columns) column.requireMeaning(hasDecimalCommas);
  const { skipped } = table;
  const strays = columns.flatMap(({ stray }) => stray ?? []);
  reading.onWarnings?.([
    ...(skipped === null ? [] : [skipped]),
    ...(strays.length === 0 ? [] : [strayWarning(strays)]),
  ]);
  onChanged?.(columns.flatMap(({ changed }) => changed ?? []));
}

export async function inferCsv(source: ByteSource, types: GivenTypes = {}, reading: Reading = {}): Promise<CsvKinds> {
  const table = new CsvTable(types, reading);
  let kinds: CsvKinds = [];
  for await (const rows of table.rows(source)) kinds = table.kindsOf(rows, kinds);
  return kinds;
}

function batchReader(columns: readonly CsvColumn[]): (rows: CsvRows) => RecordBatch {
  const schema = schemaOf(columns);
  return (rows) => {
    const data = columns.map((column) => column.dataOf(rows));
    return batchOf(schema, data, rows.count);
  };
}

function schemaOf(columns: readonly CsvColumn[]): Schema {
  const schema = new Schema(
    columns.map(({ name, type, hasWrittenNumbers, meaning }) =>
      meaning === null ? fieldOf(name, cellDataType(type), hasWrittenNumbers) : meaningField(name, meaning),
    ),
  );
  checkSchema(schema);
  return schema;
}

/** The names and rows of a file, without what stands above the header. */
class CsvTable {
  readonly #types: GivenTypes;
  readonly #isAppend: boolean;
  readonly #asWritten: boolean;
  #layout: CsvLayout | null = null;
  #header: { readonly line: number; readonly cells: Cells } | null = null;
  #names: Cells = [];
  /** Lines with text above the header: the first with its text, and the last. */
  #skipped: { readonly first: number; readonly text: string; readonly last: number } | null = null;
  readonly #lines = new Int32Array(BATCH_ROWS);
  /** Rows that are held for the next group. */
  #count = 0;
  #countMax = INFER_ROWS_MAX;

  constructor(types: GivenTypes, { isAppend = false, asWritten = false }: Reading) {
    this.#types = types;
    this.#isAppend = isAppend;
    this.#asWritten = asWritten;
  }

  /** A warning, since only the user knows whether these lines were rows; null if there are none. */
  get skipped(): string | null {
    if (this.#skipped === null || this.#header === null) return null;
    const { first, text, last } = this.#skipped;
    const lines =
      first === last ? `Line ${first} (${excerpt(text)}) is` : `Lines ${first} (${excerpt(text)}) to ${last} are`;
    const header = `line ${this.#header.line} (${excerpt(this.#header.cells.join(','))})`;
    return `${lines} skipped as a title or comment, and ${header} is the header. If the table begins earlier, remove the empty row or the # there.`;
  }

  /** Adds the cells of these rows to what is known of each column. */
  kindsOf(rows: CsvRows, known: CsvKinds = []): CsvKinds {
    return this.#names.map((name, at) => {
      const kind = kindOfCells(rows, at, known[at]?.kind ?? 'empty', this.#hasCommas(name));
      if (!this.#keepsSpelling(name)) return { kind, meant: kind };
      const meant = meantByCells(rows, at, known[at]?.meant ?? 'empty', this.#separator);
      return { kind: losesSpelling(rows, at, kind, this.#separator === ';') ? 'text' : kind, meant };
    });
  }

  columns(kinds: CsvKinds): CsvColumn[] {
    return this.#names.map((name, at) => {
      const given = givenType(this.#types, name);
      const { kind = 'empty', meant = 'empty' } = kinds[at] ?? {};
      return new CsvColumn({
        name,
        at,
        given,
        kind,
        meant,
        hasCommas: this.#hasCommas(name),
        separator: this.#separator,
        isExact: this.#isAppend,
        asWritten: this.#keepsSpelling(name),
      });
    });
  }

  get #separator(): string {
    return this.#layout?.separator ?? ',';
  }

  #keepsSpelling(name: string): boolean {
    return this.#asWritten && givenType(this.#types, name) === undefined;
  }

  /** A comma may be a decimal point where it is no separator, or where the user expects a float. */
  #hasCommas(name: string): boolean {
    if (this.#keepsSpelling(name)) return false;
    return this.#layout?.separator !== ',' || givenType(this.#types, name) === 'float64';
  }

  /** Yields rows in groups of batch size. No group is empty. */
  async *rows(source: ByteSource): AsyncGenerator<CsvRows> {
    let records: CsvRecords | null = null;
    let sample = Buffer.alloc(0);
    const begin = (isWhole: boolean): CsvRecords => {
      this.#layout = detectLayout(sample, isWhole);
      const begun = new CsvRecords(this.#layout);
      begun.add(sample);
      return begun;
    };
    const lineFeeds = (): number => records?.lineFeeds ?? lineFeedsIn(sample);
    for await (const piece of requireUtf8(withoutByteOrderMark(source), lineFeeds)) {
      if (records === null) {
        sample = Buffer.concat([sample, piece]);
        if (sample.byteLength < LAYOUT_SAMPLE_BYTES) continue;
        records = begin(false);
      } else records.add(piece);
      yield* this.#groups(records);
    }
    records ??= begin(true);
    records.end();
    yield* this.#groups(records, true);
    if (this.#header === null)
      throw new PolarisError('BAD_DATA', 'The file is empty; CSV must begin with a line of column names.');
  }

  *#groups(records: CsvRecords, isLast = false): Generator<CsvRows> {
    while (this.#isFull(records) || (isLast && this.#count > 0)) {
      const { bytes, bounds } = records;
      yield { bytes, bounds, width: this.#names.length, count: this.#count, lines: this.#lines };
      records.release();
      [this.#count, this.#countMax] = [0, BATCH_ROWS];
    }
  }

  /** Holds the next complete rows. @returns whether they are enough for a group. */
  #isFull(records: CsvRecords): boolean {
    const width = this.#header?.cells.length ?? this.#readHeader(records);
    if (width === null) return false;
    const bytesMax = BATCH_BYTES_TARGET;
    while (this.#count < this.#countMax && records.heldBytes < bytesMax) {
      if (!records.next()) return false;
      if (records.cells !== (this.#count + 1) * width && !this.#isRow(records, width)) continue;
      if (this.#asWritten && this.#dropsBlank(records, width)) continue;
      this.#lines[this.#count++] = records.line;
    }
    return true;
  }

  /** Spreadsheets write an empty row as separators alone. No job should run for it. */
  #dropsBlank(records: CsvRecords, width: number): boolean {
    const first = this.#count * width;
    for (let cell = first; cell < first + width; cell++) {
      if (records.bounds[2 * cell] !== records.bounds[2 * cell + 1] || records.isQuoted(cell)) return false;
    }
    records.cells = first;
    return true;
  }

  /** Skips what stands above the header. @returns the number of columns, or null if the header is not complete. */
  #readHeader(records: CsvRecords): number | null {
    const { headerLine, separator } = must(this.#layout, 'the layout is detected before the first row');
    while (records.next()) {
      const { cells: count, line } = records;
      const cells = Array.from({ length: count }, (_, cell) => {
        return records.isQuoted(cell) ? records.text(cell) : records.text(cell).trim();
      });
      records.release();
      const text = cells.join(separator);
      if (line < headerLine && cells.some((cell) => cell !== '') && !SEPARATOR_LINE.test(text)) {
        this.#skipped = { first: line, text, ...this.#skipped, last: line };
      }
      if (line < headerLine || count === 0) continue;
      this.#header = { line, cells };
      this.#names = namesOf(cells);
      if (!this.#isAppend) requireKnownColumns(this.#types, this.#names);
      return count;
    }
    return null;
  }

  /**
   * Decides about a row with another number of cells than the header. In a table of one column, an empty line is an
   * empty cell. In others it has no meaning.
   */
  #isRow(records: CsvRecords, width: number): boolean {
    const first = this.#count * width;
    const found = records.cells - first;
    if (found === 0 && width === 1 && !this.#asWritten) {
      records.hold(0, 0);
      return true;
    }
    if (found === 0) return false;
    if (found === 1 && records.text(first).trim() === '') {
      records.cells = first;
      return false;
    }
    const header = must(this.#header, 'the header is read before the rows');
    const headerText = `the header in line ${header.line} (${excerpt(header.cells.join(','))}) has ${width}`;
    throw new PolarisError(
      'BAD_DATA',
      `Line ${records.line} has ${found} ${found === 1 ? 'cell' : 'cells'}, but ${headerText}; check for missing separators or quotes, and remove text above the header.`,
    );
  }
}

/** Columns without a name, such as the index that pandas writes, and repeated names get a name of their own. */
function namesOf(header: Cells): Cells {
  if (header.length > COLUMNS_MAX) {
    throw new PolarisError(
      'BAD_SCHEMA',
      `The header has ${header.length} columns; at most ${COLUMNS_MAX} are allowed.`,
    );
  }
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
