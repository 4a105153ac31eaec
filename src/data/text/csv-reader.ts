/**
 * Reads CSV: a header line, then rows. Column types are given by the user, detected on request, or inferred from the
 * cells.
 *
 * Types follow from the first rows, since batches are passed on while the file arrives. A later cell that changes one
 * is a `LateTypeError`, after which `inferCsv` finds the types that fit the whole file.
 */
import { type Field, type RecordBatch, Schema } from 'apache-arrow';
import { batchOf, emptyBatch } from '../arrow/column-builder.ts';
import type { BatchSource, ByteSource } from '../arrow/sources.ts';
import { checkSchema } from '../arrow/table-schema.ts';
import { fieldOf, meaningField, type Reading } from './as-written.ts';
import { shortInteger } from './cell-numbers.ts';
import { type ChangedCell, lateRoundedError, paddedError } from './changed-cells.ts';
import { ColumnProfile } from './column-profile.ts';
import type { ColumnSpelling } from './column-spelling.ts';
import { CsvColumn, kindOfCells, losesSpelling, meantByCells } from './csv-columns.ts';
import type { CsvRows } from './csv-records.ts';
import { CsvTable } from './csv-table.ts';
import { DecimalColumns } from './decimal-columns.ts';
import { detectionWarning, serialWarning, suggestion, TotalRow } from './detection-warnings.ts';
import type { Fact } from './spelled/conventions.ts';
import { SpelledColumn } from './spelled-column.ts';
import { strayWarning } from './stray-cells.ts';
import { type CellKind, type CellType, cellDataType, type GivenTypes, givenType } from './text-cells.ts';
import { ThousandsPoints } from './thousands-points.ts';

/** What is known of a column from its cells so far. */
interface ColumnKind {
  readonly name: string;
  readonly isGiven: boolean;
  /** Set if the type is given and is not text, or is detected. The fields below count only without it. */
  readonly profile: ColumnProfile | null;
  /** Set for numbers whose points may separate thousands, unless the user or detection decides that. */
  readonly points: ThousandsPoints | null;
  readonly asWritten: boolean;
  kind: CellKind;
  /** What the cells mean, if they are kept as written. */
  meant: CellKind;
}

/** One entry per column, by position. */
type CsvKinds = readonly ColumnKind[];

type Column = CsvColumn | SpelledColumn;

/**
 * @param inferred the result of `inferCsv`, if the whole file was read before
 * @param onChanged is called after the last row
 */
export async function* readCsv(
  source: ByteSource,
  types: GivenTypes = {},
  inferred?: CsvKinds,
  onChanged?: (cells: readonly ChangedCell[]) => void,
  reading: Reading = {},
): BatchSource {
  const table = new CsvTable(types, reading);
  let reader: BatchReader | null = null;
  for await (const rows of table.rows(source)) {
    const isKnown: boolean = reader === null || inferred !== undefined;
    reader ??= new BatchReader(table, inferred ?? withRows(kindsOf(table, types, reading), rows, table), reading);
    if (!isKnown) for (const [at, column] of reader.kinds.entries()) addSpellings(column, rows, at);
    yield reader.batchOf(rows);
  }
  if (reader === null) {
    reader = new BatchReader(table, kindsOf(table, types, reading), reading);
    yield emptyBatch(reader.schema);
  }
  reader.requireMeaning();
  reading.spellings?.accept(reader.spellings, table.separator);
  reading.onWarnings?.(reader.warnings);
  onChanged?.(reader.columns.flatMap(({ changes }) => changes.code ?? []));
}

export async function inferCsv(source: ByteSource, types: GivenTypes = {}, reading: Reading = {}): Promise<CsvKinds> {
  const table = new CsvTable(types, reading);
  let kinds: CsvKinds | null = null;
  const digits = reading.isAppend === true ? null : new DecimalColumns();
  for await (const rows of table.rows(source)) {
    kinds = withRows(kinds ?? kindsOf(table, types, reading), rows, table);
    if (digits !== null) for (const [at, column] of kinds.entries()) addDigits(digits, column, rows, at);
  }
  kinds ??= kindsOf(table, types, reading);
  reading.spellings?.note(kinds.map(spellingOf), table.separator);
  const floats = new Set(kinds.flatMap(({ name, kind }) => (kind === 'float' || kind === 'comma-float' ? name : [])));
  const decimals = digits?.types((name) => floats.has(name)) ?? {};
  return kinds.map((column, at) => asDecimal(column, at, givenType(decimals, column.name)));
}

function addDigits(digits: DecimalColumns, column: ColumnKind, rows: CsvRows, at: number): void {
  const { name, profile, asWritten, kind } = column;
  if (profile !== null || asWritten || kind === 'text' || kind === 'bool') return;
  const { bytes, bounds, width, count } = rows;
  let integerMax = 0;
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
    // A short integer has no more digits than a larger one, so it needs no string.
    const size = Math.abs(shortInteger(bytes, bounds[bound]!, bounds[bound + 1]!));
    if (size <= integerMax) continue;
    if (size > 0) integerMax = 10 ** String(size).length - 1;
    const cell = bytes.toString('latin1', bounds[bound], bounds[bound + 1]);
    digits.add(name, cell.includes(',') ? cell.replaceAll('.', '').replace(',', '.') : cell);
  }
}

function asDecimal(column: ColumnKind, at: number, given: CellType | undefined): ColumnKind {
  if (given === undefined) return column;
  const { name, kind } = column;
  const decimalMark = kind === 'comma-float' ? 'comma' : 'point';
  const profile = new ColumnProfile({ name, at, given, isNumbersOnly: true, dateOrder: undefined, decimalMark });
  return { ...column, profile };
}

/** Returns the initial state of each column. A decimal mark applies to all numbers, even without `detect`. */
function kindsOf({ names, separator }: CsvTable, types: GivenTypes, reading: Reading): CsvKinds {
  const { detect, dateOrder, decimalMark, sheetTypes, asWritten = false, isAppend = false } = reading;
  const asked = isAppend ? (reading.asked ?? {}) : types;
  return names.map((name, at) => {
    const given = givenType(types, name) ?? sheetTypes?.[at];
    const isGiven = given !== undefined;
    const isSpelled = isGiven ? given !== 'utf8' : detect !== undefined || decimalMark !== undefined;
    const isNumbersOnly = !isGiven && detect === undefined;
    const isAsked = isGiven && givenType(asked, name) === given;
    const profile = isSpelled
      ? new ColumnProfile({ name, at, given, isAsked, isNumbersOnly, dateOrder, decimalMark })
      : null;
    const isUnexplained = profile === null ? !isGiven && !asWritten : given === 'float64' && !isAsked;
    const mayMatter = separator !== ',' || (profile === null && reading.spellings !== undefined && !sheetTypes);
    const hasPoints = isUnexplained && mayMatter && decimalMark === undefined;
    const points = hasPoints ? new ThousandsPoints(separator) : null;
    const kind = isGiven ? 'text' : 'empty';
    return { name, isGiven, profile, points, asWritten: asWritten && !isGiven, kind, meant: kind };
  });
}

/** Adds the cells of these rows to what is known of each column. */
function withRows(kinds: CsvKinds, rows: CsvRows, { separator }: CsvTable): CsvKinds {
  for (const [at, column] of kinds.entries()) {
    if (column.profile === null) column.kind = kindOfCells(rows, at, column.kind, hasCommas(column, separator));
    addSpellings(column, rows, at);
    if (!column.asWritten || column.profile !== null) continue;
    column.meant = meantByCells(rows, at, column.meant, separator);
    if (losesSpelling(rows, at, column.kind, separator === ';')) column.kind = 'text';
  }
  return kinds;
}

function addSpellings({ profile, points, kind }: ColumnKind, rows: CsvRows, at: number): void {
  profile?.add(rows);
  if (profile !== null || kind === 'int' || kind === 'float') points?.add(rows, at, kind === 'float');
}

function spellingOf({ name: column, profile, points, kind }: ColumnKind): ColumnSpelling {
  const doubt = points?.doubt;
  const withPoints = (...facts: Fact[]): ColumnSpelling => ({
    column,
    facts: [...facts, ...(points?.facts ?? [])],
    doubt,
  });
  if (profile !== null) {
    const own = profile.spelling;
    return { ...withPoints(...(own?.facts ?? [])), doubt: own?.doubt };
  }
  if (kind === 'comma-float') return { column, facts: ['not point', 'unit '], doubt: undefined };
  if (kind !== 'int' && kind !== 'float') return { column, facts: [], doubt: undefined };
  if (doubt !== undefined) return withPoints('assumes point', 'unit ');
  return points?.hasPoint === true ? withPoints('not comma', 'unit ') : withPoints('unit ');
}

/** Resolves a column's ambiguous cells, using the facts from the other parts of the table. */
function settle(column: ColumnKind, shown: readonly Fact[]): void {
  column.profile?.settle(shown);
  if (column.kind === 'comma-doubt' && shown.includes('not point') && !shown.includes('not comma'))
    column.kind = 'comma-float';
}

/** Returns true if commas may be decimal marks, which requires a different separator. */
function hasCommas({ asWritten }: ColumnKind, separator: string): boolean {
  return !asWritten && separator !== ',';
}

/** Converts rows with the types that are known when it is made. */
class BatchReader {
  readonly kinds: CsvKinds;
  readonly columns: readonly Column[];
  readonly schema: Schema;
  readonly #table: CsvTable;
  readonly #reading: Reading;
  /** Profiles of the text columns, kept only to suggest `detect` in a warning. */
  readonly #undetected: readonly ColumnProfile[];
  /** For each column, the facts from the other parts of the table. */
  readonly #shown: readonly (readonly Fact[])[];
  readonly #total = new TotalRow();

  constructor(table: CsvTable, kinds: CsvKinds, reading: Reading) {
    const { isAppend = false, asWritten = false, suggestsDetect = false, detect, dateOrder, decimalMark } = reading;
    const { lends = false } = reading;
    const { separator } = table;
    const hasNullTexts = detect !== undefined || reading.sheetTypes !== undefined;
    this.kinds = kinds;
    this.#shown = kinds.map(({ name }, at) => reading.spellings?.shown(name, at, separator) ?? []);
    for (const [at, column] of kinds.entries()) settle(column, this.#shown[at]!);
    this.columns = kinds.map((column, at) =>
      column.profile === null
        ? new CsvColumn({ ...column, at, hasCommas: hasCommas(column, separator), separator, hasNullTexts, lends })
        : new SpelledColumn(column.profile, isAppend, hasNullTexts, lends),
    );
    this.schema = new Schema(this.columns.map(fieldOfColumn));
    checkSchema(this.schema);
    this.#table = table;
    this.#reading = reading;
    this.#undetected = kinds.flatMap(({ name, isGiven }, at) =>
      suggestsDetect && !asWritten && !hasNullTexts && !isGiven && this.columns[at]!.type === 'utf8'
        ? [new ColumnProfile({ name, at, given: undefined, isNumbersOnly: false, dateOrder, decimalMark })]
        : [],
    );
  }

  get warnings(): readonly string[] {
    const strays = this.columns.flatMap((column) => (column instanceof CsvColumn ? (column.stray ?? []) : []));
    const profiles = this.kinds.flatMap(({ profile }) => profile ?? []);
    const withEmpty = this.columns.flatMap(({ data }, at) => (data.hasEmptyCell ? [at] : []));
    return [
      this.#table.skipped,
      this.#table.doubtfulHeader,
      strays.length === 0 ? null : strayWarning(strays),
      detectionWarning(profiles),
      serialWarning(profiles),
      this.#total.warning,
      suggestion(this.#undetected, new Set(withEmpty)),
    ].filter((warning) => warning !== null);
  }

  get spellings(): readonly ColumnSpelling[] {
    return this.kinds.map(spellingOf);
  }

  batchOf(rows: CsvRows): RecordBatch {
    const data = this.columns.map((column) => column.dataOf(rows));
    for (const profile of this.#undetected) profile.add(rows);
    const { detect, asWritten = false, sheetTypes } = this.#reading;
    if (detect !== undefined || asWritten || sheetTypes !== undefined) this.#total.add(rows);
    return batchOf(this.schema, data, rows.count);
  }

  /**
   * Must be called after the last row.
   * @throws PolarisError BAD_DATA if a cell is ambiguous, has lost digits, or would lose its zeros in a stream
   */
  requireMeaning(): void {
    const inferred = this.columns.filter((column) => column instanceof CsvColumn);
    const marks = new Set(this.kinds.flatMap(({ profile }) => profile?.mark ?? []));
    if (inferred.some(({ hasDecimalCommas }) => hasDecimalCommas)) marks.add('comma');
    const { separator } = this.#table;
    const { spellings, detect } = this.#reading;
    const hasDecimalCommas = marks.has('comma') || spellings?.hasDecimalCommas() === true;
    for (const [at, column] of this.columns.entries()) {
      if (column.type === 'float64') this.kinds[at]!.points?.check(column.name, this.#shown[at]!, hasDecimalCommas);
      if (column instanceof CsvColumn) column.requireMeaning();
    }
    for (const { profile } of this.kinds) profile?.requireMeaning({ separator, marks, detects: detect !== undefined });
    const rounded = this.columns.flatMap(({ changes }) => changes.rounded ?? []);
    if (rounded.length > 0) throw lateRoundedError(rounded, this.#reading.isAppend === true);
    const padded = this.columns.flatMap(({ changes }) => changes.padded ?? []);
    if (padded.length > 0 && this.#reading.isAppend === true) throw paddedError(padded);
  }
}

function fieldOfColumn(column: Column): Field {
  const { name, type } = column;
  if (column instanceof SpelledColumn) return fieldOf(name, cellDataType(type), false);
  const { meaning, hasWrittenNumbers } = column;
  return meaning === null ? fieldOf(name, cellDataType(type), hasWrittenNumbers) : meaningField(name, meaning);
}
