/**
 * SpelledColumn: converts the cells of a column as its profile says.
 */
import type { Data } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { dataOf } from '../arrow/column-builder.ts';
import { COMMA, POINT } from './cell-numbers.ts';
import { ChangedNumbers } from './changed-cells.ts';
import type { ColumnProfile } from './column-profile.ts';
import { type CellReader, ColumnData } from './csv-data.ts';
import { type CsvRows, sheetFloat } from './csv-records.ts';
import { LateTypeError } from './late-type.ts';
import { DAY_SECONDS, isoSeconds } from './spelled/dates.ts';
import { type CellValue, spelledValue } from './spelled-values.ts';
import { type CellType, cellDataType, cellError, excerpt, isRounded } from './text-cells.ts';

export class SpelledColumn implements CellReader {
  readonly name: string;
  readonly type: CellType;
  readonly changes: ChangedNumbers;
  readonly data: ColumnData;
  readonly #profile: ColumnProfile;
  readonly #isExact: boolean;
  readonly #hasNullTexts: boolean;
  #assumption: string | null = null;

  /** @param isExact whether `float64` refuses an integer that it would round. */
  constructor(profile: ColumnProfile, isExact: boolean, hasNullTexts: boolean, lends: boolean) {
    this.name = profile.name;
    this.type = profile.type;
    this.changes = new ChangedNumbers(this.name, this.type);
    this.data = new ColumnData(profile.at, this, lends);
    this.#profile = profile;
    this.#isExact = isExact;
    this.#hasNullTexts = hasNullTexts;
  }

  /**
   * @param rows rows that were already added to the profile
   * @throws LateTypeError if they show that earlier rows were misread, or PolarisError for a cell that does not fit
   */
  dataOf(rows: CsvRows): Data {
    const { type, assumption, numbers } = this.#profile;
    const isMisread = type !== 'utf8' && this.#assumption !== null && assumption !== this.#assumption;
    if (type !== this.type || isMisread) {
      const detail = `Column ${excerpt(this.name)} has a cell from line ${rows.lines[0]} on that is not written like the earlier ones`;
      const fix = 'set its type with --types, and --date-order or --decimal-mark if it needs one';
      throw new LateTypeError(new PolarisError('BAD_DATA', `${detail}; ${fix}.`));
    }
    this.#assumption = assumption;
    switch (type) {
      case 'int64':
        return this.data.integers(rows);
      case 'float64':
        return this.data.floats(rows, numbers.mark === 'comma' ? COMMA : POINT);
      case 'bool':
        return this.data.booleans(rows);
      case 'utf8':
        return this.data.texts(rows, this.#hasNullTexts);
      default:
        return dataOf(
          cellDataType(type),
          Array.from({ length: rows.count }, (_, row) => this.#isoValue(rows, row) ?? this.value(rows, row)),
        );
    }
  }

  value(rows: CsvRows, row: number): CellValue {
    const { name: column, type } = this;
    const { at, numbers, dates } = this.#profile;
    const bound = 2 * (row * rows.width + at);
    const cell = rows.bytes.toString('utf8', rows.bounds[bound], rows.bounds[bound + 1]).trim();
    const isLossy = this.#isExact && type === 'float64' && isRounded(cell);
    const isSheetFloat = sheetFloat(rows, bound / 2) !== null;
    const value = isLossy ? undefined : spelledValue(cell, type, isSheetFloat ? 'point' : numbers.mark, dates.order);
    if (value === undefined)
      throw cellError({ line: rows.lines[row]!, column, cell, type, hasDecimalPoint: isSheetFloat });
    if (!isSheetFloat && !this.#profile.isAsked) this.changes.add(cell, rows.lines[row]!, value);
    return value;
  }

  #isoValue({ bytes, bounds, width }: CsvRows, row: number): CellValue | undefined {
    const bound = 2 * (row * width + this.#profile.at);
    const seconds = isoSeconds(bytes, bounds[bound]!, bounds[bound + 1]!);
    if (Number.isNaN(seconds)) return undefined;
    if (this.type === 'timestamp') return BigInt(seconds) * 1_000_000n;
    return this.type === 'date' && seconds % DAY_SECONDS === 0 ? seconds / DAY_SECONDS : undefined;
  }
}
