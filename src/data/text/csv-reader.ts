/**
 * Reads CSV: a header line, then rows. Column types are given by the user, detected on request, or inferred from the cells.
 *
 * Types follow from the first rows, since batches are passed on while the file arrives. A later cell that changes one is a
 * `LateTypeError`, after which `inferCsv` finds the types that fit the whole file.
 */
import { type Field, type RecordBatch, Schema } from 'apache-arrow';
import { batchOf, emptyBatch } from '../arrow/column-builder.ts';
import type { BatchSource, ByteSource } from '../arrow/sources.ts';
import { checkSchema } from '../arrow/table-schema.ts';
import { fieldOf, meaningField, type Reading } from './as-written.ts';
import type { ChangedCell } from './changed-cells.ts';
import { ColumnProfile } from './column-profile.ts';
import type { ColumnSpelling } from './column-spelling.ts';
import { CsvColumn, kindOfCells, losesSpelling, meantByCells } from './csv-columns.ts';
import { type CsvRows, isEmptyText } from './csv-records.ts';
import { CsvTable } from './csv-table.ts';
import { detectionWarning, serialWarning, suggestion, TotalRow } from './detection-warnings.ts';
import { SpelledColumn } from './spelled-column.ts';
import { strayWarning } from './stray-cells.ts';
import { type CellKind, cellDataType, type GivenTypes, givenType } from './text-cells.ts';
import { ThousandsPoints } from './thousands-points.ts';

/** What is known of a column from its cells so far. */
interface ColumnKind {
  readonly name: string;
  readonly isGiven: boolean;
  /** Set if the type is given and is not text, or is detected. The fields below count only without it. */
  readonly profile: ColumnProfile | null;
  readonly asWritten: boolean;
  kind: CellKind;
  /** What the cells mean, if they are kept as written. */
  meant: CellKind;
}

/** By position. */
export type CsvKinds = readonly ColumnKind[];

type Column = CsvColumn | SpelledColumn;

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
  let reader: BatchReader | null = null;
  for await (const rows of table.rows(source)) {
    const isKnown: boolean = reader === null || inferred !== undefined;
    reader ??= new BatchReader(table, inferred ?? withRows(kindsOf(table, types, reading), rows, table), reading);
    if (!isKnown) for (const { profile } of reader.kinds) profile?.add(rows);
    yield reader.batchOf(rows);
  }
  if (reader === null) {
    reader = new BatchReader(table, kindsOf(table, types, reading), reading);
    yield emptyBatch(reader.schema);
  }
  reader.requireMeaning();
  reading.onSpellings?.(reader.spellings);
  reading.onWarnings?.(reader.warnings);
  onChanged?.(reader.columns.flatMap(({ changed }) => changed ?? []));
}

export async function inferCsv(source: ByteSource, types: GivenTypes = {}, reading: Reading = {}): Promise<CsvKinds> {
  const table = new CsvTable(types, reading);
  let kinds: CsvKinds | null = null;
  for await (const rows of table.rows(source)) kinds = withRows(kinds ?? kindsOf(table, types, reading), rows, table);
  return kinds ?? kindsOf(table, types, reading);
}

/** Before the first row. A decimal mark applies to all numbers, also without `detect`. */
function kindsOf({ names }: CsvTable, types: GivenTypes, reading: Reading): CsvKinds {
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
    const kind = isGiven ? 'text' : 'empty';
    return { name, isGiven, profile, asWritten: asWritten && !isGiven, kind, meant: kind };
  });
}

/** Adds the cells of these rows to what is known of each column. */
function withRows(kinds: CsvKinds, rows: CsvRows, { separator }: CsvTable): CsvKinds {
  for (const [at, column] of kinds.entries()) {
    column.profile?.add(rows);
    if (column.profile !== null) continue;
    column.kind = kindOfCells(rows, at, column.kind, hasCommas(column, separator));
    if (!column.asWritten) continue;
    column.meant = meantByCells(rows, at, column.meant, separator);
    if (losesSpelling(rows, at, column.kind, separator === ';')) column.kind = 'text';
  }
  return kinds;
}

/** A comma may be a decimal point where it is no separator. */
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
  /** What `detect` would find in the text columns, if a warning names that. */
  readonly #undetected: readonly ColumnProfile[];
  /** Positions of those of them that it would give a null. */
  readonly #withEmpty = new Set<number>();
  /** By position, for the floats whose points neither the user nor detection has explained. */
  readonly #thousands = new Map<number, ThousandsPoints>();
  readonly #total = new TotalRow();

  constructor(table: CsvTable, kinds: CsvKinds, reading: Reading) {
    const { isAppend = false, asWritten = false, suggestsDetect = false, detect, dateOrder, decimalMark } = reading;
    const { separator } = table;
    const hasNullTexts = detect !== undefined || reading.sheetTypes !== undefined;
    this.kinds = kinds;
    this.columns = kinds.map((column, at) =>
      column.profile === null
        ? new CsvColumn({ ...column, at, hasCommas: hasCommas(column, separator), separator, hasNullTexts })
        : new SpelledColumn(column.profile, isAppend, hasNullTexts),
    );
    this.schema = new Schema(this.columns.map(fieldOfColumn));
    checkSchema(this.schema);
    this.#table = table;
    this.#reading = reading;
    for (const [at, { kind, profile }] of kinds.entries()) {
      const isUnexplained =
        profile === null ? kind === 'float' && !asWritten : profile.given === 'float64' && !profile.isAsked;
      const mayMatter = separator === ';' || (reading.isPart === true && reading.sheetTypes === undefined);
      if (isUnexplained && mayMatter && decimalMark === undefined) this.#thousands.set(at, new ThousandsPoints());
    }
    this.#undetected = kinds.flatMap(({ name, isGiven }, at) =>
      suggestsDetect && !asWritten && !hasNullTexts && !isGiven && this.columns[at]!.type === 'utf8'
        ? [new ColumnProfile({ name, at, given: undefined, isNumbersOnly: false, dateOrder, decimalMark })]
        : [],
    );
  }

  get warnings(): readonly string[] {
    const strays = this.columns.flatMap((column) => (column instanceof CsvColumn ? (column.stray ?? []) : []));
    const profiles = this.kinds.flatMap(({ profile }) => profile ?? []);
    return [
      this.#table.skipped,
      this.#table.doubtfulHeader,
      strays.length === 0 ? null : strayWarning(strays),
      detectionWarning(profiles),
      serialWarning(profiles),
      this.#total.warning,
      suggestion(this.#undetected, this.#withEmpty),
    ].filter((warning) => warning !== null);
  }

  get spellings(): readonly ColumnSpelling[] {
    return this.columns.flatMap((column, at) => {
      if (column instanceof SpelledColumn) return this.kinds[at]!.profile?.spelling ?? [];
      if (column.type !== 'float64') return [];
      const doubt = this.#thousands.get(at)?.doubt ?? undefined;
      const possible = column.hasDecimalCommas ? ['comma'] : doubt === undefined ? ['point'] : ['point', 'comma'];
      return { column: column.name, option: '--decimal-mark', possible, doubt, unit: '' };
    });
  }

  batchOf(rows: CsvRows): RecordBatch {
    const data = this.columns.map((column) => column.dataOf(rows));
    for (const [at, points] of this.#thousands) points.add(rows, at);
    for (const profile of this.#undetected) {
      profile.add(rows);
      if (!this.#withEmpty.has(profile.at) && hasEmptyCell(rows, profile.at)) this.#withEmpty.add(profile.at);
    }
    if (this.#reading.detect !== undefined) this.#total.add(rows);
    return batchOf(this.schema, data, rows.count);
  }

  /** After the last row. @throws PolarisError BAD_DATA if a cell may be several values */
  requireMeaning(): void {
    const inferred = this.columns.filter((column) => column instanceof CsvColumn);
    const marks = new Set(this.kinds.flatMap(({ profile }) => profile?.mark ?? []));
    if (inferred.some(({ hasDecimalCommas }) => hasDecimalCommas)) marks.add('comma');
    const { separator } = this.#table;
    for (const [at, column] of this.columns.entries()) {
      if (separator === ';') this.#thousands.get(at)?.check(column.name, marks.has('comma'));
      if (column instanceof CsvColumn) column.requireMeaning();
    }
    for (const { profile } of this.kinds) profile?.requireMeaning({ separator, marks });
  }
}

function fieldOfColumn(column: Column): Field {
  const { name, type } = column;
  if (column instanceof SpelledColumn) return fieldOf(name, cellDataType(type), false);
  const { meaning, hasWrittenNumbers } = column;
  return meaning === null ? fieldOf(name, cellDataType(type), hasWrittenNumbers) : meaningField(name, meaning);
}

function hasEmptyCell(rows: CsvRows, at: number): boolean {
  const { bounds, width, count } = rows;
  for (let cell = at; cell < count * width; cell += width) {
    if (bounds[2 * cell] === bounds[2 * cell + 1] && !isEmptyText(rows, cell)) return true;
  }
  return false;
}
