/**
 * Accumulators: the state of one aggregate in one window.
 *
 * Accumulators can be combined, and the result is the same as if one of them had seen all values. All are exact, so the
 * order and grouping of the values do not matter: integers are summed without a limit, floats by `ExactSum`, and a mean
 * is the exact sum divided by the count and rounded once.
 *
 * NaN: a sum, mean, min or max of values that include NaN is NaN. The min of 0 and -0 is -0.
 *
 * Invariants: `combine` is associative and commutative, and an empty accumulator is neutral · equal contents give equal
 * `saved` cells.
 */
import { DataType, Field, Float64, Int32, Int64, Utf8 } from 'apache-arrow';
import { assert } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { ExactSum } from './exact-sum.ts';
import { type Cell, isFloatType, isTimeType } from './window-columns.ts';
import type { AggregateFunction } from './window-spec.ts';

export interface Accumulator {
  add(value: number | bigint): void;
  /** @param other an accumulator of the same kind. */
  combine(other: Accumulator): void;
  /** Null without any value, except for counts. */
  result(): Cell;
  saved(): readonly Cell[];
}

export interface AccumulatorKind {
  /** Field in the result. */
  readonly field: Field;
  /** Fields in a saved state. Their names begin with the name of the result column. */
  readonly savedFields: readonly Field[];
  create(): Accumulator;
  /** Restores an accumulator from its `saved` cells. @throws PolarisError BAD_WINDOWS for invalid cells. */
  restore(cells: readonly Cell[]): Accumulator;
}

/**
 * @param type type of the input column; null for a count of rows.
 * @throws PolarisError BAD_WINDOWS when the function does not support the type.
 */
export function accumulatorKind(fn: AggregateFunction, as: string, type: DataType | null): AccumulatorKind {
  if (fn === 'count' || type === null) return countKind(as);
  if (fn === 'min' || fn === 'max') {
    if (isTimeType(type)) return extremeKind(fn, as, type);
  } else if (DataType.isInt(type) || isFloatType(type)) {
    return fn === 'sum' && DataType.isInt(type) ? integerSumKind(as) : floatAggregateKind(as, fn);
  }
  throw new PolarisError(
    'BAD_WINDOWS',
    `aggregate "${as}": ${fn} does not support the type ${type}; cast the column first`,
  );
}

class Count implements Accumulator {
  #count: number;

  constructor(count: number) {
    this.#count = count;
  }

  add(): void {
    this.#count++;
  }

  combine(other: Accumulator): void {
    assert(other instanceof Count, 'both accumulators are of the same kind');
    this.#count += other.#count;
  }

  result(): Cell {
    return this.#count;
  }

  saved(): readonly Cell[] {
    return [this.#count];
  }
}

function countKind(as: string): AccumulatorKind {
  return {
    field: new Field(as, new Int64(), false),
    savedFields: [new Field(`${as}.count`, new Int64(), true)],
    create: () => new Count(0),
    restore: ([count]) => new Count(integerOf(count)),
  };
}

class IntegerSum implements Accumulator {
  readonly #as: string;
  #sum: bigint | null;
  /** Numbers not yet added to `#sum`, because BigInt additions are slow. Always a safe integer. */
  #pending = 0;

  constructor(as: string, sum: bigint | null) {
    this.#as = as;
    this.#sum = sum;
  }

  add(value: number | bigint): void {
    this.#sum ??= 0n;
    if (typeof value === 'bigint') {
      this.#sum += value;
      return;
    }
    // Values of type number have at most 32 bits, so the pending sum stays exact.
    this.#pending += value;
    if (Math.abs(this.#pending) >= 2 ** 52) this.#flush();
  }

  combine(other: Accumulator): void {
    assert(other instanceof IntegerSum, 'both accumulators are of the same kind');
    const theirs = other.#flush();
    if (theirs !== null) this.#sum = (this.#sum ?? 0n) + theirs;
  }

  result(): Cell {
    const sum = this.#flush();
    if (sum === null || BigInt.asIntN(64, sum) === sum) return sum;
    throw new PolarisError(
      'SUM_OVERFLOW',
      `the sum "${this.#as}" is ${sum}, which exceeds 64 bits; cast the column to float64`,
    );
  }

  saved(): readonly Cell[] {
    const sum = this.#flush();
    return [sum === null ? null : String(sum)];
  }

  #flush(): bigint | null {
    if (this.#sum === null) return null;
    this.#sum += BigInt(this.#pending);
    this.#pending = 0;
    return this.#sum;
  }
}

function integerSumKind(as: string): AccumulatorKind {
  return {
    field: new Field(as, new Int64(), true),
    // Text, because an intermediate sum may exceed every integer type of Arrow.
    savedFields: [new Field(`${as}.sum`, new Utf8(), true)],
    create: () => new IntegerSum(as, null),
    restore: ([sum]) => new IntegerSum(as, sum === null ? null : bigintOf(sum)),
  };
}

/** Sum and mean of floats, and mean of integers: the number of values and their exact sum. */
class FloatAggregate implements Accumulator {
  readonly #result: 'sum' | 'mean';
  readonly #sum: ExactSum;
  #count: number;

  constructor(result: 'sum' | 'mean', count: number, sum: ExactSum) {
    this.#result = result;
    this.#count = count;
    this.#sum = sum;
  }

  add(value: number | bigint): void {
    this.#count++;
    if (typeof value === 'bigint') this.#sum.addInteger(value);
    else this.#sum.add(value);
  }

  combine(other: Accumulator): void {
    assert(other instanceof FloatAggregate, 'both accumulators are of the same kind');
    this.#count += other.#count;
    this.#sum.combine(other.#sum);
  }

  result(): Cell {
    if (this.#count === 0) return null;
    return this.#result === 'sum' ? this.#sum.value() : this.#sum.dividedBy(this.#count);
  }

  saved(): readonly Cell[] {
    const { mantissa, exponent, special } = this.#sum.parts();
    return [this.#count, String(mantissa), exponent, special];
  }
}

function floatAggregateKind(as: string, result: 'sum' | 'mean'): AccumulatorKind {
  return {
    field: new Field(as, new Float64(), true),
    savedFields: [
      new Field(`${as}.count`, new Int64(), true),
      new Field(`${as}.mantissa`, new Utf8(), true),
      new Field(`${as}.exponent`, new Int32(), true),
      new Field(`${as}.special`, new Int32(), true),
    ],
    create: () => new FloatAggregate(result, 0, new ExactSum()),
    restore: ([count, mantissa, exponent, special]) => {
      const parts = { mantissa: bigintOf(mantissa), exponent: integerOf(exponent), special: integerOf(special) };
      return new FloatAggregate(result, integerOf(count), ExactSum.of(parts));
    },
  };
}

class Extreme implements Accumulator {
  readonly #fn: 'min' | 'max';
  #value: number | bigint | null;

  constructor(fn: 'min' | 'max', value: number | bigint | null) {
    this.#fn = fn;
    this.#value = value;
  }

  add(value: number | bigint): void {
    const mine = this.#value;
    if (mine === null) this.#value = value;
    // Math.min and Math.max order -0 below 0, and return NaN if either value is NaN.
    else if (typeof value === 'number') this.#value = Math[this.#fn](Number(mine), value);
    else if (this.#fn === 'min' ? value < mine : value > mine) this.#value = value;
  }

  combine(other: Accumulator): void {
    assert(other instanceof Extreme, 'both accumulators are of the same kind');
    if (other.#value !== null) this.add(other.#value);
  }

  result(): Cell {
    return this.#value;
  }

  saved(): readonly Cell[] {
    return [this.#value];
  }
}

function extremeKind(fn: 'min' | 'max', as: string, type: DataType): AccumulatorKind {
  return {
    field: new Field(as, type, true),
    savedFields: [new Field(`${as}.${fn}`, type, true)],
    create: () => new Extreme(fn, null),
    restore: ([value]) => {
      if (value === null || typeof value === 'number' || typeof value === 'bigint') return new Extreme(fn, value);
      throw invalidState();
    },
  };
}

/** Reads an integer from a saved state. */
export function integerOf(cell: unknown): number {
  const whole = typeof cell === 'bigint' ? Number(cell) : cell;
  if (typeof whole === 'number' && Number.isSafeInteger(whole)) return whole;
  throw invalidState();
}

function bigintOf(cell: Cell | undefined): bigint {
  if (typeof cell === 'string' && /^-?[0-9]+$/.test(cell)) return BigInt(cell);
  throw invalidState();
}

export function invalidState(): PolarisError {
  return new PolarisError('BAD_WINDOWS', 'the saved state is damaged or is not a state of windows');
}
