/**
 * Columns of CSV: finds the type that fits all cells, and converts cells to it.
 *
 * Cells are read from their bytes. Only those that are no short number, boolean or text become strings, so a column of
 * long integers or of floats with many digits takes longer.
 */
import { Bool, type Data, Float64, Int64, Utf8 } from 'apache-arrow';
import { assert } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { setBit } from '../arrow/bits.ts';
import { makeColumn } from '../arrow/column-builder.ts';
import { asMeaning, type Meaning } from './as-written.ts';
import { COMMA, POINT, shortDecimal, shortInteger, ZERO } from './cell-numbers.ts';
import type { ChangedCell } from './changed-cells.ts';
import type { CsvRows } from './csv-records.ts';
import { LateTypeError } from './late-type.ts';
import { type StrayCell, StrayCells, THOUSANDS } from './stray-cells.ts';
import {
  type CellKind,
  type CellType,
  cellError,
  cellKind,
  excerpt,
  isCommaFloat,
  isRounded,
  mergeKinds,
  parseCell,
  parseCommaFloat,
  typeOfKind,
  typesHint,
} from './text-cells.ts';
import { ThousandsPoints } from './thousands-points.ts';

/** The kind of a column with these cells, too. */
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

/** Whether one of these cells is written in another way, or may mean another number, as a value of this kind. */
export function losesSpelling(rows: CsvRows, at: number, kind: CellKind, hasSemicolons: boolean): boolean {
  if (kind !== 'float' && kind !== 'bool') return false;
  const { bytes, bounds, width, count } = rows;
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
    const cell = bytes.toString('utf8', bounds[bound], bounds[bound + 1]);
    if (cell === '') continue;
    if (String(parseCell(typeOfKind(kind), cell)) !== cell || (hasSemicolons && THOUSANDS.test(cell))) return true;
  }
  return false;
}

/** What a column that is kept as written means with these cells, too. One that may mean two numbers is text. */
export function meantByCells(rows: CsvRows, at: number, known: CellKind, separator: string): CellKind {
  const kind = kindOfCells(rows, at, known, separator !== ',');
  if (kind !== 'float' || separator !== ';') return kind;
  const { bytes, bounds, width, count } = rows;
  for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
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
  readonly given: CellType | undefined;
  /** Of the cells that were seen before. */
  readonly kind: CellKind;
  /** What these cells mean, if the column is kept as written. */
  readonly meant: CellKind;
  readonly hasCommas: boolean;
  readonly separator: string;
  /** Whether a given `float64` refuses an integer that it would round, and a given `int64` takes `1.0`. */
  readonly isExact: boolean;
  /** Whether a cell that its type would spell in another way makes the column text. */
  readonly asWritten: boolean;
}

export class CsvColumn {
  readonly name: string;
  readonly type: CellType;
  readonly hasWrittenNumbers: boolean;
  /** Of a column that is text only to keep its spelling. */
  readonly meaning: Meaning | null;
  readonly #at: number;
  readonly #asWritten: boolean;
  readonly #separator: string;
  readonly #isGiven: boolean;
  readonly #hasCommas: boolean;
  readonly #isExact: boolean;
  readonly #thousands: ThousandsPoints | null;
  readonly #strays: StrayCells | null;
  #kind: CellKind;
  #meant: CellKind;
  /** The first cell whose comma may mean two things. */
  #doubtful: { readonly line: number; readonly cell: string } | null = null;
  #changed: ChangedCell | null = null;

  constructor({ name, at, given, kind, meant, hasCommas, separator, isExact, asWritten }: CsvColumnOptions) {
    const hasSemicolons = separator === ';';
    this.name = name;
    this.type = given ?? typeOfKind(kind);
    this.hasWrittenNumbers = asWritten && this.type === 'float64';
    this.#at = at;
    this.#asWritten = asWritten;
    this.#meant = asWritten && this.type === 'utf8' ? meant : 'text';
    this.meaning = asMeaning(this.#meant);
    this.#strays =
      asWritten && this.type === 'utf8' && this.meaning === null ? new StrayCells(name, at, hasSemicolons) : null;
    this.#separator = separator;
    this.#isGiven = given !== undefined;
    this.#kind = kind;
    this.#hasCommas = hasCommas;
    this.#isExact = isExact;
    this.#thousands = hasSemicolons && !this.#isGiven && !asWritten && kind === 'float' ? new ThousandsPoints() : null;
  }

  /** The first cell so far whose value is written in another way. */
  get changed(): ChangedCell | null {
    return this.#changed;
  }

  /** The first cell that makes text of a column of numbers that is kept as written. */
  get stray(): StrayCell | null {
    return this.#strays?.found ?? null;
  }

  get hasDecimalCommas(): boolean {
    return this.#kind === 'comma-float';
  }

  /** @throws LateTypeError for a cell of another type than the earlier ones, PolarisError for one of another given type */
  dataOf(rows: CsvRows): Data {
    this.#meant = meantByCells(rows, this.#at, this.#meant, this.#separator);
    const isLost = this.#asWritten && losesSpelling(rows, this.#at, this.#kind, this.#separator === ';');
    if (isLost || asMeaning(this.#meant) !== this.meaning) {
      const detail = `Column ${excerpt(this.name)} has a cell from line ${rows.lines[0]} on that is not written like the earlier ones`;
      throw new LateTypeError(new PolarisError('BAD_DATA', `${detail}; ${typesHint(this.name, 'utf8')}.`));
    }
    switch (this.type) {
      case 'int64':
        return this.#integers(rows);
      case 'float64':
        this.#lookForThousands(rows);
        return this.#floats(rows);
      case 'bool':
        return this.#booleans(rows);
      case 'utf8':
        if (!this.#isGiven && this.#kind !== 'text') this.#requireText(rows);
        this.#strays?.add(rows);
        return this.#texts(rows);
    }
  }

  /** After the last row. @throws PolarisError if no cell tells whether commas or points separate thousands */
  requireMeaning(fileHasDecimalCommas: boolean): void {
    this.#thousands?.check(this.name, fileHasDecimalCommas);
    if (this.#kind !== 'comma-doubt' || this.#doubtful === null) return;
    throw cellError({ column: this.name, type: 'float64', ...this.#doubtful });
  }

  #lookForThousands({ bytes, bounds, width, count, lines }: CsvRows): void {
    for (let row = 0, bound = 2 * this.#at; row < count && this.#thousands?.isPossible; row++, bound += 2 * width) {
      this.#thousands.add(bytes.toString('utf8', bounds[bound], bounds[bound + 1]), lines[row]!);
    }
  }

  #integers(rows: CsvRows): Data {
    const { bytes, bounds, width, count } = rows;
    const data = new BigInt64Array(count);
    // Two halves are written faster than a bigint is made.
    const halves = new Int32Array(data.buffer);
    const nulls = new Nulls(count);
    for (let row = 0, bound = 2 * this.#at; row < count; row++, bound += 2 * width) {
      const [from, to] = [bounds[bound]!, bounds[bound + 1]!];
      const value = shortInteger(bytes, from, to);
      if (!Number.isNaN(value)) {
        halves[2 * row] = value;
        halves[2 * row + 1] = Math.floor(value / 2 ** 32);
      } else if (from === to) nulls.add(row);
      else data[row] = this.#value(rows, row) as bigint;
    }
    return makeColumn({ type: new Int64(), length: count, ...nulls.parts(), data });
  }

  #floats(rows: CsvRows): Data {
    const { bytes, bounds, width, count } = rows;
    const data = new Float64Array(count);
    const nulls = new Nulls(count);
    const point = this.#kind === 'comma-float' ? COMMA : POINT;
    for (let row = 0, bound = 2 * this.#at; row < count; row++, bound += 2 * width) {
      const [from, to] = [bounds[bound]!, bounds[bound + 1]!];
      const value = shortDecimal(bytes, from, to, point);
      if (!Number.isNaN(value)) {
        data[row] = value;
        if (this.#changed === null && mayChange(value, bytes[to - 1]!, point)) this.#compare(rows, row, value);
      } else if (from === to) nulls.add(row);
      else data[row] = this.#value(rows, row) as number;
    }
    return makeColumn({ type: new Float64(), length: count, ...nulls.parts(), data });
  }

  #booleans(rows: CsvRows): Data {
    const { bytes, bounds, width, count } = rows;
    const data = new Uint8Array((count + 7) >> 3);
    const nulls = new Nulls(count);
    for (let row = 0, bound = 2 * this.#at; row < count; row++, bound += 2 * width) {
      const [from, to] = [bounds[bound]!, bounds[bound + 1]!];
      if (from === to) nulls.add(row);
      else if (isWord(bytes, from, to, TRUE)) setBit(data, row);
      else if (!isWord(bytes, from, to, FALSE)) this.#value(rows, row);
      if (this.#changed === null && hasCapital(bytes, from, to))
        this.#compare(rows, row, isWord(bytes, from, to, TRUE));
    }
    return makeColumn({ type: new Bool(), length: count, ...nulls.parts(), data });
  }

  #texts({ bytes, bounds, width, count }: CsvRows): Data {
    const valueOffsets = new Int32Array(count + 1);
    let length = 0;
    for (let row = 0, bound = 2 * this.#at; row < count; row++, bound += 2 * width) {
      length += bounds[bound + 1]! - bounds[bound]!;
      valueOffsets[row + 1] = length;
    }
    // Copied by words of four bytes, of which the last may reach beyond the cell.
    const data = new Uint8Array(length + 3);
    const [source, target] = [new DataView(bytes.buffer, bytes.byteOffset), new DataView(data.buffer)];
    for (let row = 0, bound = 2 * this.#at; row < count; row++, bound += 2 * width) {
      const to = bounds[bound + 1]!;
      for (let at = bounds[bound]!, end = valueOffsets[row]!; at < to; at += 4, end += 4)
        target.setInt32(end, source.getInt32(at, true), true);
    }
    return makeColumn({ type: new Utf8(), length: count, nullCount: 0, valueOffsets, data: data.subarray(0, length) });
  }

  /** Without any value so far, or with commas in doubt, a column is text unless later cells tell more. */
  #requireText(rows: CsvRows): void {
    for (let row = 0; row < rows.count && this.#kind !== 'text'; row++) this.#value(rows, row);
  }

  #compare({ bytes, bounds, width, lines }: CsvRows, row: number, value: CellValue): void {
    const bound = 2 * (row * width + this.#at);
    const [cell, read] = [bytes.toString('utf8', bounds[bound], bounds[bound + 1]), String(value)];
    const isSame = cell === read || (cell === '-0' && Object.is(value, -0));
    if (!isSame) this.#changed = { column: this.name, type: this.type, line: lines[row]!, cell, read };
  }

  #value(rows: CsvRows, row: number): CellValue {
    const { bytes, bounds, width, lines } = rows;
    const { name: column, type } = this;
    const bound = 2 * (row * width + this.#at);
    const cell = bytes.toString('utf8', bounds[bound], bounds[bound + 1]);
    const error = () => cellError({ line: lines[row]!, column, cell, type });
    if (!this.#isGiven) {
      this.#kind = mergeKinds(this.#kind, cellKind(cell, this.#hasCommas));
      if (typeOfKind(this.#kind) !== type) throw new LateTypeError(error());
      if (this.#kind === 'comma-doubt' && cell.includes(',')) this.#doubtful ??= { line: lines[row]!, cell };
    }
    if (this.#isExact && this.#isGiven && type === 'float64' && isRounded(cell)) throw error();
    const isComma = type === 'float64' && this.#kind === 'comma-float' && /[.,]/.test(cell);
    const digits = this.#isExact && this.#isGiven && type === 'int64' ? cell.replace(ZERO_FRACTION, '') : cell;
    const value = isComma ? parseCommaFloat(cell) : parseCell(type, digits);
    if (value !== undefined) {
      if (this.#changed === null && type !== 'utf8') this.#compare(rows, row, value);
      return value;
    }
    assert(this.#isGiven, 'a cell of the right kind can be parsed');
    // The cells of the whole file may tell what the comma means.
    throw type === 'float64' && (isComma || isCommaFloat(cell)) ? new LateTypeError(error()) : error();
  }
}

type CellValue = string | number | bigint | boolean | null;

/** As pandas writes integers beside a null. Three zeros may be thousands. */
const ZERO_FRACTION = /(?<=\d)\.00?$/;

/** Below it, JavaScript writes a number with an exponent. */
const PLAIN_FLOAT_MIN = 1e-6;

/** Whether the text of a short decimal may differ from its cell, which spares most cells a string. */
function mayChange(value: number, lastByte: number, point: number): boolean {
  return lastByte === ZERO || point === COMMA || Math.abs(value) < PLAIN_FLOAT_MIN;
}

/** Of letters. */
function hasCapital(bytes: Uint8Array, from: number, to: number): boolean {
  for (let at = from; at < to; at++) if ((bytes[at]! & 0x20) === 0) return true;
  return false;
}

const TRUE = Buffer.from('true');
const FALSE = Buffer.from('false');

/** Compares letters, ignoring case. */
function isWord(bytes: Uint8Array, from: number, to: number, word: Uint8Array): boolean {
  if (to - from !== word.length) return false;
  for (let at = 0; at < word.length; at++) if ((bytes[from + at]! | 0x20) !== word[at]) return false;
  return true;
}

/** The nulls of a column. Most columns have none. */
class Nulls {
  readonly #length: number;
  #count = 0;
  #bits: Uint8Array | null = null;

  constructor(length: number) {
    this.#length = length;
  }

  add(row: number): void {
    this.#bits ??= new Uint8Array((this.#length + 7) >> 3);
    setBit(this.#bits, row);
    this.#count++;
  }

  parts(): { nullCount: number; nullBitmap?: Uint8Array } {
    if (this.#bits === null) return { nullCount: 0 };
    const nullBitmap = this.#bits.map((byte) => ~byte);
    const unused = 8 * nullBitmap.length - this.#length;
    nullBitmap[nullBitmap.length - 1]! &= 0xff >> unused;
    return { nullCount: this.#count, nullBitmap };
  }
}
