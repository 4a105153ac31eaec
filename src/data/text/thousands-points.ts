/**
 * ThousandsPoints: finds a column of floats whose points probably separate thousands.
 *
 * A spreadsheet that separates cells with semicolons usually writes 2500 as `2.500`. That can also be a price with
 * three decimals, so a column is refused only if a decimal point is implausible: the file has decimal commas, or the
 * column has both `750` and `2.500`, which one number format would write as `750.000` or `2.5`. Tabs suggest neither,
 * so only decimal commas count there.
 */
import { PolarisError } from '../../base/errors.ts';
import { shortInteger } from './cell-numbers.ts';
import type { CsvRows } from './csv-records.ts';
import type { Fact, PlacedCell } from './spelled/conventions.ts';
import { isMissing } from './spelled/words.ts';
import { excerpt, floatByName, typesHint } from './text-cells.ts';

const GROUPED = /^-?[1-9]\d{0,2}\.\d{3}$/;
const BELOW_THOUSAND = /^-?\d{1,3}$/;
/** Any integer of at most this many characters matches BELOW_THOUSAND. */
const SMALL_LENGTH = 3;

/**
 * Returns true if the points of a column probably separate thousands.
 * @param facts the facts of a column that has a number such as `2.500`
 */
export function areThousands(facts: readonly Fact[], hasDecimalCommas: boolean): boolean {
  if (facts.includes('ungrouped') || facts.includes('not point') || facts.includes('not comma')) return false;
  return hasDecimalCommas || (facts.includes('small') && facts.includes('zero'));
}

export class ThousandsPoints {
  readonly #separator: string;
  readonly #facts = new Set<Fact>();
  #first: PlacedCell | undefined;
  #hasPoint = false;

  constructor(separator: string) {
    this.#separator = separator;
  }

  get facts(): readonly Fact[] {
    return [...this.#facts];
  }

  /** The first cell whose point may separate thousands, unless another has shown that the points are decimal ones. */
  get doubt(): PlacedCell | undefined {
    return this.#facts.has('ungrouped') ? undefined : this.#first;
  }

  get hasPoint(): boolean {
    return this.#hasPoint;
  }

  /** @param hasPoints whether the column may contain points */
  add({ bytes, bounds, width, count, lines }: CsvRows, at: number, hasPoints: boolean): void {
    for (let row = 0, bound = 2 * at; row < count; row++, bound += 2 * width) {
      if (this.#facts.has('ungrouped') && (this.#hasPoint || !hasPoints)) return;
      const from = bounds[bound]!;
      const to = bounds[bound + 1]!;
      if (from === to) continue;
      const isSmall = to - from <= SMALL_LENGTH && !Number.isNaN(shortInteger(bytes, from, to));
      if (isSmall && this.#facts.has('small')) continue;
      this.#addCell(bytes.toString('utf8', from, to), lines[row]!);
    }
  }

  #addCell(cell: string, line: number): void {
    this.#hasPoint ||= cell.includes('.');
    if (GROUPED.test(cell)) {
      this.#first ??= { line, cell };
      if (this.#separator !== ',') this.#facts.add('grouped');
      if (this.#separator === ';' && cell.endsWith('0')) this.#facts.add('zero');
    } else if (BELOW_THOUSAND.test(cell)) this.#facts.add('small');
    else if (!isMissing(cell) || floatByName(cell) !== undefined) this.#facts.add('ungrouped');
  }

  /**
   * Must be called after the last row.
   * @param shown the facts from the other parts of the table
   * @throws PolarisError BAD_DATA
   */
  check(column: string, shown: readonly Fact[], hasDecimalCommas: boolean): void {
    if (this.#separator === ',' || this.doubt === undefined) return;
    if (!areThousands([...this.#facts, ...shown], hasDecimalCommas)) return;
    const { line, cell } = this.doubt;
    throw new PolarisError(
      'BAD_DATA',
      `Line ${line}, column ${excerpt(column)}: ${excerpt(cell)} may be ${Number(cell)} or ${cell.replace('.', '')}; ` +
        `for points between thousands add --decimal-mark comma (decimalMark in HTTP and the SDK), or for a decimal point ${typesHint(column, 'float64')}.`,
    );
  }
}
