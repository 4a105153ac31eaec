/**
 * Parses numbers directly from the bytes of text cells.
 *
 * Most numbers are short, and their value can be computed exactly without creating a string. For any other text these
 * functions return NaN, and the caller falls back to `text-cells.ts`.
 */

export const ZERO = 0x30;
const MINUS = 0x2d;
/** Integers with at most this many digits are exact as floats. */
const DIGITS_MAX = 15;
/** These powers are exact as floats, so dividing by one rounds only once. */
const POWERS_OF_TEN = Float64Array.from({ length: DIGITS_MAX + 1 }, (_, exponent) => 10 ** exponent);

export const POINT = 0x2e;
export const COMMA = 0x2c;

/**
 * Parses the most common integers, of at most nine digits and without a sign or leading zeros, in 32-bit arithmetic.
 * Returns -1 for any other text, since NaN would make V8 compute with floats.
 */
export function smallInteger(bytes: Uint8Array, from: number, to: number): number {
  if (to === from || to - from > 9 || (to - from > 1 && bytes[from] === ZERO)) return -1;
  let value = 0;
  for (let at = from; at < to; at++) {
    const digit = bytes[at]! - ZERO;
    if (digit < 0 || digit > 9) return -1;
    value = value * 10 + digit;
  }
  return value;
}

/** Parses an integer without a plus sign or leading zeros, which is the form that type inference accepts. */
export function shortInteger(bytes: Uint8Array, from: number, to: number): number {
  if (to - from > DIGITS_MAX || to === from) return Number.NaN;
  const isNegative = bytes[from] === MINUS;
  const start = isNegative ? from + 1 : from;
  if (start === to) return Number.NaN;
  if (bytes[start] === ZERO) return to - from === 1 ? 0 : Number.NaN;
  let value = 0;
  for (let at = start; at < to; at++) {
    const digit = bytes[at]! - ZERO;
    if (digit < 0 || digit > 9) return Number.NaN;
    value = value * 10 + digit;
  }
  return isNegative ? -value : value;
}

/**
 * Returns true if JavaScript writes the value of a `shortDecimal` with these bytes. It has no zero at the end of a
 * fraction, and an exponent below 10^-6.
 */
export function isShortest(value: number, bytes: Uint8Array, from: number, to: number): boolean {
  if (!(Math.abs(value) >= 1e-6)) return value === 0 && to - from === 1;
  if (bytes[to - 1] !== ZERO) return true;
  for (let at = from; at < to; at++) if (bytes[at] === POINT) return false;
  return true;
}

/** A number with digits on both sides of its point, or without one. */
export function shortDecimal(bytes: Uint8Array, from: number, to: number, point: number): number {
  if (to - from > DIGITS_MAX + 2) return Number.NaN;
  // The sign is handled without a branch, which would be mispredicted for half of the cells of some columns.
  const signLength = Number(bytes[from] === MINUS);
  const start = from + signLength;
  let value = 0;
  let pointAt = to;
  for (let at = start; at < to; at++) {
    const digit = bytes[at]! - ZERO;
    if (digit >= 0 && digit <= 9) value = value * 10 + digit;
    else if (bytes[at] === point && pointAt === to && at > start && at < to - 1) pointAt = at;
    else return Number.NaN;
  }
  const digits = to - start - (pointAt === to ? 0 : 1);
  const hasLeadingZero = bytes[start] === ZERO && pointAt !== start + 1 && digits > 1;
  if (digits < 1 || digits > DIGITS_MAX || hasLeadingZero) return Number.NaN;
  const size = pointAt === to ? value : value / POWERS_OF_TEN[to - pointAt - 1]!;
  return (1 - 2 * signLength) * size;
}
