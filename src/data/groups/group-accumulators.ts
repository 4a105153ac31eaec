/**
 * The state of one aggregate in all groups. The results are those of windows/accumulators.ts, but the state is in typed
 * arrays, since an object per group would cost more than the rows do.
 *
 * Invariant: however consecutive rows are divided among partials, merging these in order gives the same results.
 */
import { unreachable } from '../../base/assert.ts';
import { finerDigits } from '../lookups/lookup-keys.ts';
import { ExactSum } from '../windows/exact-sum.ts';
import { BIGINT, Cells, DATE_TAGS, EMPTY, NULL, NUMBER, TEXT, WIDE_BIGINT } from './cells.ts';
import type { GroupFunction } from './group-spec.ts';
import { grown, zeroed } from './grown.ts';
import { SKIPPED } from './key-table.ts';
import { type PartialReader, type PartialWriter, scratchNumbers } from './partial.ts';

export interface Accumulators {
  /** The texts that the groups hold, if they can hold any. */
  readonly texts?: readonly string[];
  /** Makes the groups from `start` to `end` the last ones, and empty. */
  reset(start: number, end: number): void;
  /** Adds cell `i` to the group `groups[i]`, unless that is SKIPPED. A count of rows has no cells. */
  add(groups: Int32Array, cells: Cells | null): void;
  /** Adds group `i` of a partial to the group `groups[i]`, unless that is SKIPPED. */
  merge(groups: Int32Array, reader: PartialReader): void;
  write(writer: PartialWriter, start: number, end: number): void;
  /** @param tags the set of tags that the aggregated column has had */
  results(count: number, tags: number): Cells;
}

export function accumulatorsFor(fn: GroupFunction): Accumulators {
  switch (fn) {
    case 'count':
      return new Counts();
    case 'sum':
    case 'mean':
      return new Sums(fn);
    case 'min':
    case 'max':
      return new Extremes(fn === 'min' ? -1 : 1);
    case 'first':
    case 'last':
      return new Ends(fn === 'last');
    default:
      return unreachable(fn);
  }
}

class Counts implements Accumulators {
  counts = new Float64Array(0);

  reset(start: number, end: number): void {
    this.counts = zeroed(this.counts, start, end);
  }

  add(groups: Int32Array, cells: Cells | null): void {
    if (cells === null) countRows(this.counts, groups);
    else countValues(this.counts, groups, cells.tags);
  }

  merge(groups: Int32Array, reader: PartialReader): void {
    addCounts(this.counts, groups, reader.numbers(scratchNumbers(groups.length)));
  }

  write(writer: PartialWriter, start: number, end: number): void {
    writer.numbers(this.counts.subarray(start, end));
  }

  results(count: number): Cells {
    const cells = new Cells();
    cells.tags = new Uint8Array(count).fill(NUMBER);
    cells.numbers = this.counts;
    return cells;
  }
}

function countRows(counts: Float64Array, groups: Int32Array): void {
  for (let at = 0; at < groups.length; at++) if (groups[at] !== SKIPPED) counts[groups[at]!]! += 1;
}

function countValues(counts: Float64Array, groups: Int32Array, tags: Uint8Array): void {
  for (let at = 0; at < groups.length; at++) if (groups[at] !== SKIPPED && tags[at] !== NULL) counts[groups[at]!]! += 1;
}

function addCounts(counts: Float64Array, groups: Int32Array, added: Float64Array): void {
  for (let at = 0; at < groups.length; at++) if (groups[at] !== SKIPPED) counts[groups[at]!]! += added[at]!;
}

type StoredRest = readonly [at: number, mantissa: string, exponent: number, special: number];

/**
 * Exact sums. A sum is two floats, the second for the rounding errors of the first. These 106 bits hold nearly all sums,
 * and a summand that does not fit goes to an `ExactSum` beside them.
 *
 * A sum needs no count of its values, which would cost a further cache miss per row. Its first float is -0 until it
 * has a value, and no addition gives -0 again.
 */
class Sums implements Accumulators {
  /** The number of values in each group, for a mean. */
  readonly #values: Counts | null;
  #high = new Float64Array(0);
  #low = new Float64Array(0);
  readonly #rests = new Map<number, ExactSum>();

  constructor(fn: 'sum' | 'mean') {
    this.#values = fn === 'mean' ? new Counts() : null;
  }

  reset(start: number, end: number): void {
    this.#values?.reset(start, end);
    this.#high = grown(this.#high, end).fill(-0, start, end);
    this.#low = zeroed(this.#low, start, end);
    if (start === 0) this.#rests.clear();
  }

  add(groups: Int32Array, cells: Cells): void {
    const { tags, numbers, texts } = cells;
    this.#values?.add(groups, cells);
    for (let at = 0; at < groups.length; at++) {
      const group = groups[at]!;
      if (group === SKIPPED || tags[at] === NULL) continue;
      if (tags[at] === WIDE_BIGINT) this.#restOf(group).addInteger(BigInt(texts[at]!));
      else this.#add(group, numbers[at]! + 0);
    }
  }

  merge(groups: Int32Array, reader: PartialReader): void {
    this.#values?.merge(groups, reader);
    const high = reader.numbers(scratchNumbers(groups.length));
    for (let at = 0; at < groups.length; at++) if (groups[at] !== SKIPPED) this.#add(groups[at]!, high[at]!);
    const low = reader.numbers(scratchNumbers(groups.length));
    for (let at = 0; at < groups.length; at++)
      if (low[at] !== 0 && groups[at] !== SKIPPED) this.#add(groups[at]!, low[at]!);
    for (const [at, mantissa, exponent, special] of reader.value<StoredRest[]>()) {
      if (groups[at] !== SKIPPED)
        this.#restOf(groups[at]!).combine(ExactSum.of({ mantissa: BigInt(mantissa), exponent, special }));
    }
  }

  write(writer: PartialWriter, start: number, end: number): void {
    const rests: StoredRest[] = [];
    for (let group = start; group < end && this.#rests.size > 0; group++) {
      const rest = this.#rests.get(group)?.parts();
      if (rest !== undefined) rests.push([group - start, String(rest.mantissa), rest.exponent, rest.special]);
    }
    this.#values?.write(writer, start, end);
    writer.numbers(this.#high.subarray(start, end));
    writer.numbers(this.#low.subarray(start, end));
    writer.value(rests);
  }

  results(count: number, tags: number): Cells {
    const cells = new Cells();
    const counts = this.#values?.counts;
    const hasBigints = counts === undefined && (tags & ((1 << BIGINT) | (1 << WIDE_BIGINT))) !== 0;
    const hasNumbers = (tags & (1 << NUMBER)) !== 0;
    cells.reserve(count);
    for (let group = 0; group < count; group++) {
      if (Object.is(this.#high[group], -0) && !this.#hasRest(group)) cells.put(group, NULL, 0);
      else if (hasBigints) cells.set(group, this.#integer(group, hasNumbers));
      else cells.put(group, NUMBER, this.#rounded(group, counts === undefined ? 1 : counts[group]!));
    }
    return cells;
  }

  /** Knuth's TwoSum gives the exact error of an addition. After an overflow, that error is NaN. */
  #add(group: number, value: number): void {
    const high = this.#high[group]!;
    const sum = high + value;
    const error = high - (sum - (sum - high)) + (value - (sum - high));
    if (error !== 0) {
      const low = this.#low[group]!;
      const errors = low + error;
      if (low - (errors - (errors - low)) + (error - (errors - low)) !== 0) return this.#restOf(group).add(value);
      this.#low[group] = errors;
    }
    this.#high[group] = sum;
  }

  #hasRest(group: number): boolean {
    return this.#rests.size > 0 && this.#rests.has(group);
  }

  #restOf(group: number): ExactSum {
    const rest = this.#rests.get(group) ?? new ExactSum();
    this.#rests.set(group, rest);
    return rest;
  }

  #exact(group: number): ExactSum {
    const sum = new ExactSum();
    sum.add(this.#high[group]!);
    sum.add(this.#low[group]!);
    sum.combine(this.#rests.get(group) ?? new ExactSum());
    return sum;
  }

  /** A single operation on floats rounds once. */
  #rounded(group: number, divisor: number): number {
    const low = this.#low[group]!;
    const isSingle = (divisor === 1 || low === 0) && !this.#hasRest(group);
    return isSingle ? (this.#high[group]! + low) / divisor : this.#exact(group).dividedBy(divisor);
  }

  /** The sum of a column with bigints. Beside numbers it is a bigint only beyond 2^53, as in a row of the input. */
  #integer(group: number, hasNumbers: boolean): number | bigint {
    const rounded = this.#rounded(group, 1);
    if (Number.isSafeInteger(rounded)) return hasNumbers ? rounded : BigInt(rounded);
    const { mantissa, exponent, special } = this.#exact(group).parts();
    return exponent < 0 || special !== 0 ? rounded : mantissa << BigInt(exponent);
  }
}

/** An aggregate that keeps one of the values. The cells of a partial are then added like those of rows. */
abstract class Choices implements Accumulators {
  protected readonly chosen = new Cells();
  readonly #merged = new Cells();

  get texts(): readonly string[] {
    return this.chosen.texts;
  }

  reset(start: number, end: number): void {
    this.chosen.reset(start, end);
  }

  abstract add(groups: Int32Array, cells: Cells): void;

  merge(groups: Int32Array, reader: PartialReader): void {
    this.#merged.read(reader, groups.length);
    this.add(groups, this.#merged);
  }

  write(writer: PartialWriter, start: number, end: number): void {
    this.chosen.write(writer, start, end);
  }

  results(): Cells {
    return this.chosen;
  }
}

class Ends extends Choices {
  readonly #isLast: boolean;

  constructor(isLast: boolean) {
    super();
    this.#isLast = isLast;
  }

  add(groups: Int32Array, cells: Cells): void {
    const { chosen } = this;
    const { tags: heldTags, numbers: held } = chosen;
    const { tags, numbers } = cells;
    const isLast = this.#isLast;
    for (let at = 0; at < groups.length; at++) {
      const group = groups[at]!;
      if (group === SKIPPED || (!isLast && heldTags[group] !== EMPTY)) continue;
      heldTags[group] = tags[at]!;
      held[group] = numbers[at]!;
      if (tags[at]! >= TEXT) chosen.copy(group, cells, at);
    }
  }
}

/** Of equal values, the first stays. As with `Math.min` and `Math.max`, NaN wins, and -0 is below 0. */
class Extremes extends Choices {
  /** -1 for the least value, and 1 for the greatest. */
  readonly #sign: number;

  constructor(sign: number) {
    super();
    this.#sign = sign;
  }

  add(groups: Int32Array, cells: Cells): void {
    const { chosen } = this;
    const { tags, numbers } = cells;
    const { tags: heldTags, numbers: held } = chosen;
    const sign = this.#sign;
    for (let at = 0; at < groups.length; at++) {
      const group = groups[at]!;
      if (group === SKIPPED || tags[at]! <= NULL) continue;
      const lead = sign * (numbers[at]! - held[group]!);
      if (heldTags[group] === EMPTY || lead > 0 || (!(lead < 0) && this.#breaksTie(group, cells, at)))
        chosen.copy(group, cells, at);
    }
  }

  /** Returns true if the cell wins, although the numbers of both are equal or NaN. */
  #breaksTie(group: number, cells: Cells, at: number): boolean {
    const { chosen } = this;
    const number = cells.numbers[at]!;
    const held = chosen.numbers[group]!;
    if (number !== held) return !Number.isNaN(held);
    if (cells.tags[at]! < TEXT && chosen.tags[group]! < TEXT) return this.#sign * (1 / number - 1 / held) > 0;
    const [one, other] = [exactForm(cells, at), exactForm(chosen, group)];
    return this.#sign < 0 ? one < other : one > other;
  }
}

/** Returns what orders the cells whose numbers are equal. */
function exactForm(cells: Cells, at: number): string | number | bigint {
  const value = cells.get(at);
  return ((1 << cells.tags[at]!) & DATE_TAGS) === 0 ? (value as string | number | bigint) : finerDigits(value as Date);
}
