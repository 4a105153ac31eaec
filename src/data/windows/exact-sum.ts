/**
 * ExactSum: the exact sum of floats, which does not depend on their order.
 *
 * Adding floats rounds at each step, so splitting the same rows differently would give different sums. Every float is
 * an integer times a power of two, and so is every sum of floats. The sum is kept in this form and rounded once, to the
 * nearest float, ties to even. The integer has the bits between the largest and the smallest summand: two words for
 * typical prices, 2,100 bits at most.
 *
 * Invariants: equal multisets give bit-identical sums · `combine` is associative and commutative.
 */
import { assert } from '../../base/assert.ts';

/** Flags in `special`. */
const NOT_A_NUMBER = 1;
const PLUS_INFINITY = 2;
const MINUS_INFINITY = 4;

const SIGNIFICANT_BITS = 53;
/** The smallest positive float is 2 to the power of this. */
const EXPONENT_MIN = -1_074;
const EXPONENT_MAX = 1_023;

const scratch = new DataView(new ArrayBuffer(8));

/** `mantissa · 2^exponent`, and flags for NaN and infinities among the summands. */
interface ExactParts {
  readonly mantissa: bigint;
  readonly exponent: number;
  readonly special: number;
}

export class ExactSum {
  #mantissa = 0n;
  #exponent = 0;
  #special = 0;

  static of({ mantissa, exponent, special }: ExactParts): ExactSum {
    const sum = new ExactSum();
    sum.#mantissa = mantissa;
    sum.#exponent = exponent;
    sum.#special = special;
    return sum;
  }

  add(value: number): void {
    if (Number.isSafeInteger(value)) return this.#add(BigInt(value), 0);
    scratch.setFloat64(0, value);
    const high = scratch.getUint32(0);
    const biased = (high >>> 20) & 0x7ff;
    if (biased === 0x7ff) {
      this.#special |= Number.isNaN(value) ? NOT_A_NUMBER : value > 0 ? PLUS_INFINITY : MINUS_INFINITY;
      return;
    }
    const fraction = (high & 0xfffff) * 2 ** 32 + scratch.getUint32(4) + (biased === 0 ? 0 : 2 ** 52);
    this.#add(BigInt(value < 0 ? -fraction : fraction), Math.max(biased, 1) - 1_075);
  }

  addInteger(value: bigint): void {
    this.#add(value, 0);
  }

  combine(other: ExactSum): void {
    this.#add(other.#mantissa, other.#exponent);
    this.#special |= other.#special;
  }

  /** The sum rounded to the nearest float. NaN and infinities behave as in an ordinary sum. */
  value(): number {
    return this.dividedBy(1);
  }

  /** The sum divided by `count`, rounded once. */
  dividedBy(count: number): number {
    assert(Number.isSafeInteger(count) && count > 0, 'the count is a positive integer');
    const both = PLUS_INFINITY | MINUS_INFINITY;
    if ((this.#special & NOT_A_NUMBER) !== 0 || (this.#special & both) === both) return Number.NaN;
    if (this.#special !== 0)
      return this.#special === PLUS_INFINITY ? Number.POSITIVE_INFINITY : Number.NEGATIVE_INFINITY;
    const magnitude = this.#mantissa < 0n ? -this.#mantissa : this.#mantissa;
    const rounded = quotient(magnitude, this.#exponent, BigInt(count));
    return this.#mantissa < 0n ? -rounded : rounded;
  }

  /** The canonical form: the mantissa is odd, or mantissa and exponent are zero. */
  parts(): ExactParts {
    const special = this.#special;
    if (this.#mantissa === 0n) return { mantissa: 0n, exponent: 0, special };
    const text = this.#mantissa.toString(2);
    const zeros = text.length - 1 - text.lastIndexOf('1');
    return { mantissa: this.#mantissa >> BigInt(zeros), exponent: this.#exponent + zeros, special };
  }

  #add(mantissa: bigint, exponent: number): void {
    if (mantissa === 0n) return;
    if (exponent < this.#exponent) {
      this.#mantissa <<= BigInt(this.#exponent - exponent);
      this.#exponent = exponent;
    }
    this.#mantissa += exponent === this.#exponent ? mantissa : mantissa << BigInt(exponent - this.#exponent);
  }
}

/** `magnitude · 2^exponent / count`, rounded to a float. */
function quotient(magnitude: bigint, exponent: number, count: bigint): number {
  if (magnitude === 0n) return 0;
  if (count === 1n) return toFloat(magnitude, exponent);
  // The quotient gets more bits than a float has. A nonzero remainder sets one more bit, which breaks ties correctly.
  const shift = bitLength(count) + SIGNIFICANT_BITS + 2;
  const scaled = magnitude << BigInt(shift);
  const whole = scaled / count;
  return toFloat((whole << 1n) | (whole * count === scaled ? 0n : 1n), exponent - shift - 1);
}

function toFloat(magnitude: bigint, exponent: number): number {
  const bits = bitLength(magnitude);
  // Subnormal floats have fewer significant bits.
  const kept = Math.min(SIGNIFICANT_BITS, bits + exponent - EXPONENT_MIN);
  const cut = bits - kept;
  if (cut <= 0) return Number(magnitude) * powerOfTwo(exponent);
  if (kept < 0) return 0;
  const top = magnitude >> BigInt(cut);
  const rest = magnitude - (top << BigInt(cut));
  const half = 1n << BigInt(cut - 1);
  const up = rest > half || (rest === half && (top & 1n) === 1n);
  return Number(up ? top + 1n : top) * powerOfTwo(exponent + cut);
}

function bitLength(magnitude: bigint): number {
  return magnitude.toString(2).length;
}

/** Exact, also for subnormal results, which `Math.pow` does not guarantee. */
function powerOfTwo(exponent: number): number {
  assert(exponent >= EXPONENT_MIN, 'the exponent is not below that of the smallest float');
  if (exponent > EXPONENT_MAX) return Number.POSITIVE_INFINITY;
  if (exponent >= EXPONENT_MIN + SIGNIFICANT_BITS - 1) scratch.setBigUint64(0, BigInt(exponent + EXPONENT_MAX) << 52n);
  else scratch.setBigUint64(0, 1n << BigInt(exponent - EXPONENT_MIN));
  return scratch.getFloat64(0);
}
