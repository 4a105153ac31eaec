/**
 * DateProfile: the type and the order of day, month and year that fit all dates of a column so far.
 */
import { DATE_ORDERS, type DateOrder } from '../../protocol/api/table-reading.ts';
import { digitsAt } from './cell-words.ts';
import type { ColumnSpelling } from './column-spelling.ts';
import type { CsvRows } from './csv-records.ts';
import { Conventions, type Fact, type PlacedCell } from './spelled/conventions.ts';
import { ISO_DATE_LENGTH, isoSeconds, type SpelledDate, spelledDate } from './spelled/dates.ts';
import type { CellType } from './text-cells.ts';
import { dateText } from './value-text.ts';

export class DateProfile {
  readonly #orders: Conventions<DateOrder, number>;
  #hasTime = false;
  /** Null before the first date. */
  #hasZone: boolean | null = null;

  constructor(order: DateOrder | undefined) {
    this.#orders = new Conventions(DATE_ORDERS, order);
  }

  get order(): DateOrder {
    return this.#orders.possible[0]!;
  }

  /** The order, if a value so far depends on it. */
  get assumption(): string | null {
    return this.#orders.hasMattered ? this.order : null;
  }

  get type(): CellType {
    return this.#hasZone === true ? 'timestamptz' : this.#hasTime ? 'timestamp' : 'date';
  }

  /** The first cell whose date is ambiguous. */
  get doubt(): (PlacedCell & { readonly why: string }) | null {
    const doubt = this.#orders.doubts.find(({ cell }) => spelledDate(cell)?.isDayFirst !== true);
    if (doubt === undefined) return null;
    const { possible } = this.#orders;
    const days = new Set(possible.map((order) => dateText(doubt.readings[order]!)));
    const fix = `add ${possible.map((order) => `--date-order ${order}`).join(' or ')} (dateOrder in HTTP and the SDK)`;
    return { ...doubt, why: `may be ${[...days].join(' or ')}, and no other cell of the column tells which; ${fix}` };
  }

  get spelling(): Omit<ColumnSpelling, 'column'> {
    return this.#orders.spelling;
  }

  settle(shown: readonly Fact[]): void {
    this.#orders.settle(shown);
  }

  /** Fast path: returns true for an ISO date that cannot change the profile, without creating a string. */
  skips(rows: CsvRows, from: number, to: number): boolean {
    if (this.#hasZone !== false) return false;
    if (to - from === ISO_DATE_LENGTH) return isIsoDate(rows, from);
    return this.#hasTime && !Number.isNaN(isoSeconds(rows.bytes, from, to));
  }

  /** @returns why the cell contradicts earlier ones, or null. */
  add({ readings, isDayFirst, micros, hasZone }: SpelledDate, place: PlacedCell): string | null {
    if ((this.#hasZone ?? hasZone) !== hasZone)
      return `has ${hasZone ? 'a' : 'no'} time zone, unlike earlier cells of the column; write all alike`;
    if (!this.#orders.accepts(readings, place, String(isDayFirst))) {
      const { fitting, witness } = this.#orders;
      const source = witness === null ? 'is given' : `line ${witness.line} has; write all alike`;
      return `is not a date in the order ${fitting.join(' or ')}, which ${source}`;
    }
    this.#hasZone = hasZone;
    this.#hasTime ||= micros !== null;
    return null;
  }
}

/** Whether `isoSeconds` reads the ten bytes at this position as a date. That takes several times as long. */
export function isIsoDate({ bytes, view }: Pick<CsvRows, 'bytes' | 'view'>, from: number): boolean {
  const hasDashes = (view.getInt32(from + 4, true) & 0xff0000ff) === 0x2d00002d;
  const month = digitsAt(view, from + 5, 2);
  const day = digitsAt(view, from + 8, 2);
  if (!hasDashes || digitsAt(view, from, 4) < 0 || month < 1 || month > 12 || day < 1) return false;
  return day <= 28 || !Number.isNaN(isoSeconds(bytes, from, from + ISO_DATE_LENGTH));
}
