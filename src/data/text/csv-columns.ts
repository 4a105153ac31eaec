/**
 * Columns of CSV whose type is inferred, or is text: finds the type that fits all cells, and converts cells to it.
 */
import type { Data } from 'apache-arrow';
import { assert } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { asMeaning, type Meaning } from './as-written.ts';
import { COMMA, isShortest, POINT, shortDecimal, shortInteger } from './cell-numbers.ts';
import { ChangedNumbers, keptCode } from './changed-cells.ts';
import { type CellReader, ColumnData } from './csv-data.ts';
import type { CsvRows } from './csv-records.ts';
import { LateTypeError } from './late-type.ts';
import type { CellValue } from './spelled-values.ts';
import { type StrayCell, StrayCells, THOUSANDS } from './stray-cells.ts';
import {
  type CellKind,
  cellError,
  cellKind,
  excerpt,
  mergeKinds,
  type PlainType,
  parseCell,
  parseCommaFloat,
  typeOfKind,
  typesHint,
} from './text-cells.ts';

/** Widens the `known` kind of a column to fit these cells. */
export function kindOfCells(
  { bytes, bounds, width, count }: CsvRows,
  at: number,
  known: CellKind,
  hasCommas: boolean,
): CellKind {
  let kind = known;
  for (let row = 0; row < count && kind !== 'text'; row++) {
    const from = bounds[2 * (row * width + at)]!;
    const to = bounds[2 * (row * width + at) + 1]!;
    if (from === to || fits(kind, bytes, from, to)) continue;
    kind = mergeKinds(kind, cellKind(bytes.toString('utf8', from, to), hasCommas));
  }
  return kind;
}

/** Returns true if parsing the cells as this kind would change the spelling of one, or if one is ambiguous. */
export function losesSpelling(rows: CsvRows, at: number, kind: CellKind, hasSemicolons: boolean): boolean {
  if (kind !== 'float' && kind !== 'bool') return false;
  const { bytes, bounds, width, count } = rows;
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
    const from = bounds[bound]!;
    const to = bounds[bound + 1]!;
    const mayBeGrouped = hasSemicolons && bytes[to - 4] === POINT;
    if (kind === 'float' && !mayBeGrouped && isShortest(shortDecimal(bytes, from, to, POINT), bytes, from, to))
      continue;
    const cell = bytes.toString('utf8', from, to);
    if (cell === '') continue;
    if (String(parseCell(typeOfKind(kind), cell)) !== cell || (hasSemicolons && THOUSANDS.test(cell))) return true;
  }
  return false;
}

/** Updates the meaning of an as-written column with these cells. An ambiguous number makes the column text. */
export function meantByCells(rows: CsvRows, at: number, known: CellKind, separator: string): CellKind {
  const kind = kindOfCells(rows, at, known, separator !== ',');
  if (kind !== 'float' || separator !== ';') return kind;
  const { bytes, bounds, width, count } = rows;
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
    if (bytes[bounds[bound + 1]! - 4] !== POINT) continue;
    if (THOUSANDS.test(bytes.toString('utf8', bounds[bound], bounds[bound + 1]))) return 'text';
  }
  return kind;
}

/** Whether a cell is a short number that does not change the kind of its column. */
function fits(kind: CellKind, bytes: Uint8Array, from: number, to: number): boolean {
  switch (kind) {
    case 'int':
    case 'wide-int':
      return !Number.isNaN(shortInteger(bytes, from, to));
    case 'float':
      return !Number.isNaN(shortDecimal(bytes, from, to, POINT));
    case 'comma-float':
      return !Number.isNaN(shortDecimal(bytes, from, to, COMMA));
    default:
      return false;
  }
}

interface CsvColumnOptions {
  readonly name: string;
  /** Position in the row. */
  readonly at: number;
  /** The kind inferred from the cells seen so far. */
  readonly kind: CellKind;
  /** What the cells seen so far mean, if the column is kept as written. */
  readonly meant: CellKind;
  readonly hasCommas: boolean;
  readonly separator: string;
  /** Whether an empty cell of a text column is null. */
  readonly hasNullTexts: boolean;
  /** Whether a cell that its type would spell in another way makes the column text. */
  readonly asWritten: boolean;
  readonly lends: boolean;
}

export class CsvColumn implements CellReader {
  readonly name: string;
  readonly type: PlainType;
  readonly hasWrittenNumbers: boolean;
  /** What the cells mean, if the column is text only to keep their spelling. */
  readonly meaning: Meaning | null;
  readonly changes: ChangedNumbers;
  readonly data: ColumnData;
  readonly #at: number;
  readonly #asWritten: boolean;
  readonly #separator: string;
  readonly #hasCommas: boolean;
  readonly #hasNullTexts: boolean;
  readonly #strays: StrayCells | null;
  #kind: CellKind;
  #meant: CellKind;
  /** The first cell whose comma could be either a decimal mark or a thousands separator. */
  #doubtful: { readonly line: number; readonly cell: string } | null = null;

  constructor({ name, at, kind, meant, hasCommas, separator, hasNullTexts, asWritten, lends }: CsvColumnOptions) {
    const hasSemicolons = separator === ';';
    this.name = name;
    this.type = typeOfKind(kind);
    this.hasWrittenNumbers = asWritten && this.type === 'float64';
    this.#at = at;
    this.#asWritten = asWritten;
    this.#meant = asWritten && this.type === 'utf8' ? meant : 'text';
    this.meaning = asMeaning(this.#meant);
    this.#strays =
      asWritten && this.type === 'utf8' && this.meaning === null ? new StrayCells(name, at, hasSemicolons) : null;
    this.changes = new ChangedNumbers(name, this.type);
    this.data = new ColumnData(at, this, lends);
    this.#separator = separator;
    this.#kind = kind;
    this.#hasCommas = hasCommas;
    this.#hasNullTexts = hasNullTexts;
  }

  /** The first cell that turns an otherwise numeric as-written column into text. */
  get stray(): StrayCell | null {
    return this.#strays?.found ?? null;
  }

  get hasDecimalCommas(): boolean {
    return this.#kind === 'comma-float';
  }

  /** @throws LateTypeError for a cell of another type than the earlier ones */
  dataOf(rows: CsvRows): Data {
    this.#meant = meantByCells(rows, this.#at, this.#meant, this.#separator);
    const isLost = this.#asWritten && losesSpelling(rows, this.#at, this.#kind, this.#separator === ';');
    if (isLost || asMeaning(this.#meant) !== this.meaning) {
      const detail = `Column ${excerpt(this.name)} has a cell from line ${rows.lines[0]} on that is not written like the earlier ones`;
      throw new LateTypeError(new PolarisError('BAD_DATA', `${detail}; ${typesHint(this.name, 'utf8')}.`));
    }
    switch (this.type) {
      case 'int64':
        return this.data.integers(rows);
      case 'float64':
        return this.data.floats(rows, this.#kind === 'comma-float' ? COMMA : POINT);
      case 'bool':
        return this.data.booleans(rows);
      case 'utf8':
        this.#requireText(rows);
        this.#strays?.add(rows);
        if (this.meaning === 'float') this.changes.code ??= keptCode(rows, this.#at, this.name);
        return this.data.texts(rows, this.#hasNullTexts);
    }
  }

  /**
   * Must be called after the last row.
   * @throws PolarisError if no cell shows whether commas separate thousands
   */
  requireMeaning(): void {
    if (this.#kind !== 'comma-doubt' || this.#doubtful === null) return;
    throw cellError({ column: this.name, type: 'float64', ...this.#doubtful });
  }

  /** Rechecks a column that is only provisionally text, because its cells so far were empty or had ambiguous commas. */
  #requireText(rows: CsvRows): void {
    for (let row = 0; row < rows.count && this.#kind !== 'text'; row++) this.value(rows, row);
  }

  value(rows: CsvRows, row: number): CellValue {
    const { bytes, bounds, width, lines } = rows;
    const { name: column, type } = this;
    const bound = 2 * (row * width + this.#at);
    const cell = bytes.toString('utf8', bounds[bound], bounds[bound + 1]);
    this.#kind = mergeKinds(this.#kind, cellKind(cell, this.#hasCommas));
    if (typeOfKind(this.#kind) !== type) throw new LateTypeError(cellError({ line: lines[row]!, column, cell, type }));
    if (this.#kind === 'comma-doubt' && cell.includes(',')) this.#doubtful ??= { line: lines[row]!, cell };
    const isComma = this.#kind === 'comma-float' && /[.,]/.test(cell);
    const value = isComma ? parseCommaFloat(cell) : parseCell(type, cell);
    assert(value !== undefined, 'a cell of the right kind can be parsed');
    this.changes.add(cell, lines[row]!, value);
    return value;
  }
}
