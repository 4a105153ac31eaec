/**
 * ColumnProfile: how the cells of a column are spelled, where the user gives its type or asks to detect it.
 *
 * A cell such as `1,200` or `01/02/2026` has no value by itself, so all cells of a batch are seen before one is
 * converted.
 *
 * Invariant: a column gets a type other than text only if each of its cells is a value of that type or a missing one.
 */

import { PolarisError } from '../../base/errors.ts';
import type { DateOrder, DecimalMark } from '../../protocol/api/table-reading.ts';
import type { ColumnSpelling } from './column-spelling.ts';
import { type CsvRows, sheetFloat } from './csv-records.ts';
import { DateProfile } from './date-profile.ts';
import { type FileMarks, NumberProfile } from './number-profile.ts';
import type { Fact, PlacedCell } from './spelled/conventions.ts';
import { spelledDate } from './spelled/dates.ts';
import { exactNumber, spelledNumber } from './spelled/numbers.ts';
import { givenBool, isMissing, spelledBool } from './spelled/words.ts';
import { type CellType, cellError, excerpt, floatByName, typesHint } from './text-cells.ts';

/** Once text cells outnumber typed values by more than this, the column is text and profiling stops. */
const TEXT_LEAD = 100;

type Family = 'number' | 'date' | 'bool';
const FAMILIES: readonly Family[] = ['number', 'date', 'bool'];

interface ProfileOptions {
  readonly name: string;
  /** Position in the row. */
  readonly at: number;
  /** The column's type, if it is specified. Never `utf8`. */
  readonly given: CellType | undefined;
  /** Whether `given` comes from the user, and not from a stream or a sheet. */
  readonly isAsked?: boolean;
  /** Whether dates stay text. */
  readonly isNumbersOnly: boolean;
  readonly dateOrder: DateOrder | undefined;
  readonly decimalMark: DecimalMark | undefined;
}

export class ColumnProfile {
  readonly name: string;
  readonly at: number;
  readonly given: CellType | undefined;
  readonly isAsked: boolean;
  readonly numbers: NumberProfile;
  readonly dates: DateProfile;
  readonly #isNumbersOnly: boolean;
  readonly #dateOrder: DateOrder | undefined;
  readonly #counts: Record<Family | 'text', number> = { number: 0, date: 0, bool: 0, text: 0 };
  readonly #firsts = new Map<Family | 'text', PlacedCell>();
  /** The first cell that contradicts the earlier ones of its family. */
  #conflict: (PlacedCell & { readonly why: string }) | null = null;
  #hasCodes = false;
  #hasNaN = false;

  constructor({ name, at, given, isAsked = false, isNumbersOnly, dateOrder, decimalMark }: ProfileOptions) {
    this.name = name;
    this.at = at;
    this.given = given;
    this.isAsked = isAsked;
    this.#dateOrder = dateOrder;
    this.numbers = new NumberProfile(decimalMark);
    this.dates = new DateProfile(dateOrder);
    this.#isNumbersOnly = isNumbersOnly;
  }

  /** The column's type so far. A decimal type always includes its precision and scale. */
  get type(): CellType {
    if (this.given === 'decimal') return this.numbers.decimalType;
    if (this.given === 'timestamp' && this.dates.type === 'timestamptz') return 'timestamptz';
    if (this.given !== undefined) return this.given;
    if (this.#firsts.size > 1 || this.#conflict !== null || this.#hasCodes) return 'utf8';
    if (this.#firsts.has('number')) return this.numbers.type ?? 'utf8';
    if (this.#firsts.has('date')) return this.dates.type;
    if (this.#firsts.has('bool')) return 'bool';
    return this.#hasNaN && this.#firsts.size === 0 ? 'float64' : 'utf8';
  }

  /** The decimal mark or date order, if any value so far depends on it. */
  get assumption(): string | null {
    return this.numbers.assumption ?? this.dates.assumption;
  }

  get firstNumber(): PlacedCell | undefined {
    return this.#firsts.get('number');
  }

  /** The decimal mark that the column shows. */
  get mark(): DecimalMark | null {
    return familyOf(this.type) === 'number' ? this.numbers.knownMark : null;
  }

  /** How the column writes its numbers or dates. Null if it has neither. */
  get spelling(): ColumnSpelling | null {
    const family = familyOf(this.type);
    const profile = family === 'number' ? this.numbers : family === 'date' ? this.dates : null;
    return profile && { column: this.name, ...profile.spelling };
  }

  /** Resolves ambiguous cells, using the facts from the other parts of the table. */
  settle(shown: readonly Fact[]): void {
    this.numbers.settle(shown);
    this.dates.settle(shown);
  }

  /** For a text column in which at least half of the cells have one type: the first cell that does not, and why. */
  get stray(): (PlacedCell & { readonly why: string }) | null {
    if (this.type !== 'utf8' || this.#hasCodes) return null;
    const family = FAMILIES.reduce((one, other) => (this.#counts[other] > this.#counts[one] ? other : one));
    if (2 * this.#counts[family] < Object.values(this.#counts).reduce((sum, count) => sum + count)) return null;
    const other = [...this.#firsts].find(([kind]) => kind !== family)?.[1];
    return other === undefined
      ? this.#conflict
      : { ...other, why: `is not a ${family === 'bool' ? 'boolean' : family}` };
  }

  /** @throws PolarisError BAD_DATA for a cell that is not of the given type */
  add(rows: CsvRows): void {
    const { bytes, bounds, width, count, lines } = rows;
    const counts = this.#counts;
    for (let row = 0, bound = 2 * this.at; row < count; row++, bound += 2 * width) {
      const from = bounds[bound]!;
      const to = bounds[bound + 1]!;
      if (from === to) continue;
      if (this.numbers.skips(bytes, from, to)) counts.number++;
      else if (this.dates.skips(rows, from, to)) counts.date++;
      else if (this.#hasCodes || counts.text > counts.number + counts.date + counts.bool + TEXT_LEAD) return;
      else
        this.#addCell(
          { line: lines[row]!, cell: bytes.toString('utf8', from, to).trim() },
          sheetFloat(rows, bound / 2),
        );
    }
  }

  /**
   * Must be called after the last row.
   * @throws PolarisError BAD_DATA if a cell is still ambiguous
   */
  requireMeaning(file: FileMarks): void {
    const family = familyOf(this.type);
    const doubt =
      family === 'number'
        ? this.numbers.doubt(this.given, this.isAsked, file)
        : family === 'date'
          ? this.dates.doubt
          : null;
    if (doubt !== null) throw this.#error(doubt);
  }

  #addCell(place: PlacedCell, float: string | null): void {
    if (isMissing(place.cell)) {
      if (floatByName(place.cell) === undefined) return;
      this.#hasNaN = true;
      this.numbers.addNamed();
      return;
    }
    const [kind, why] = this.#classify(place, float);
    if (this.given !== undefined && kind === 'text') throw cellError({ ...place, column: this.name, type: this.given });
    if (this.given !== undefined && why !== null) throw this.#error({ ...place, why });
    if (why !== null) this.#conflict ??= { ...place, why };
    if (this.#counts[kind]++ === 0) this.#firsts.set(kind, place);
  }

  /** @returns the family of the cell, and why it contradicts earlier ones. */
  #classify(place: PlacedCell, float: string | null): readonly [Family | 'text', string | null] {
    const { cell } = place;
    const wanted = this.given === undefined ? undefined : familyOf(this.given);
    if (wanted === 'bool') return [givenBool(cell) === undefined ? 'text' : 'bool', null];
    const number = wanted === 'date' ? null : float === null ? spelledNumber(cell) : exactNumber(float);
    if (number !== null) {
      this.#hasCodes ||= number.isCode && wanted === undefined;
      return ['number', this.numbers.add(number, place)];
    }
    if (wanted !== 'date' && floatByName(cell) !== undefined) {
      this.numbers.addNamed();
      return ['number', null];
    }
    if (wanted === 'number') return ['text', null];
    const date = this.#isNumbersOnly ? null : spelledDate(cell, this.#dateOrder);
    if (date !== null && (!date.isCode || wanted === 'date')) return ['date', this.dates.add(date, place)];
    return [wanted === undefined && spelledBool(cell) !== undefined ? 'bool' : 'text', null];
  }

  #error({ line, cell, why }: PlacedCell & { readonly why: string }): PolarisError {
    const location = `Line ${line}, column ${excerpt(this.name)}`;
    return new PolarisError('BAD_DATA', `${location}: ${excerpt(cell)} ${why}; ${typesHint(this.name, 'utf8')}.`);
  }
}

function familyOf(type: CellType): Family | 'text' {
  if (type === 'utf8') return 'text';
  if (type === 'bool') return 'bool';
  return type === 'date' || type === 'timestamp' || type === 'timestamptz' ? 'date' : 'number';
}
