/**
 * Reads and copies the cells of CSV in words. A loop over single bytes ends at a length that the processor cannot
 * predict, which costs more than all other work on a short cell.
 *
 * Each function may read up to SPARE_BYTES beyond its cell. The masks are literals: in the bundle a named constant is a
 * variable, and V8 would compute with it as a float.
 */

/** Padding that the bytes need after the last cell. */
export const SPARE_BYTES = 32;
export const TEXT_BLOCK_BYTES = 16;

/** Returns a word that has this byte four times. */
export function repeated(byte: number): number {
  return Math.imul(byte, 0x01010101);
}

/** Returns the index of the lowest bit that is set, or -1 if there is none. */
export function lowestBit(bits: number): number {
  return 31 - Math.clz32(bits & ((0 - bits) | 0));
}

/** Sets the highest bit of each byte that is neither of two ASCII characters, each given as `repeated`. */
function otherBytes(word: number, ones: number, others: number): number {
  const low = word & 0x7f7f7f7f;
  return ((((low ^ ones) + 0x7f7f7f7f) & ((low ^ others) + 0x7f7f7f7f)) | word) & 0x80808080;
}

/** Returns one bit for each byte of two words, set if it is one of the two characters. */
export function marksOf(first: number, second: number, ones: number, others: number): number {
  const bits = (otherBytes(first, ones, others) >>> 4) | otherBytes(second, ones, others);
  // The product gathers the eight bits in its highest byte.
  return ~Math.imul(bits, 0x00204081) >>> 24;
}

/** Returns the value of four digits whose bytes have lost their 0x30, or -1 if one is no digit. */
function valueOfDigits(digits: number): number {
  if ((((digits + 0x76767676) | digits) & 0x80808080) !== 0) return -1;
  return Math.imul((Math.imul(digits, 2561) >>> 8) & 0x00ff00ff, 6553601) >>> 16;
}

/** Returns the value of one to eight digits, or -1 for any other text. */
export function digitsAt(view: DataView, from: number, length: number): number {
  if (length < 1 || length > 8) return -1;
  // The shift drops the bytes behind the first one to four digits.
  const first = valueOfDigits((view.getInt32(from, true) ^ 0x30303030) << (-8 * length));
  if (length <= 4) return first;
  const last = valueOfDigits(view.getInt32(from + length - 4, true) ^ 0x30303030);
  return (first | last) < 0 ? -1 : (Math.imul(first, 10_000) + last) | 0;
}

/** Like `digitsAt`, but returns -1 for leading zeros. */
export function naturalAt(view: DataView, from: number, length: number): number {
  return view.getUint8(from) === 0x30 && length > 1 ? -1 : digitsAt(view, from, length);
}

/**
 * Copies UTF-8 in blocks of TEXT_BLOCK_BYTES, and returns its end in the target. The rest of the last block must be UTF-8
 * too: a float moves eight bytes at once, and only a NaN might change on the way, whose last two bytes are never UTF-8.
 */
export function copyText(source: DataView, from: number, length: number, target: DataView, to: number): number {
  for (let done = 0; done < length; done += 16) {
    target.setFloat64(to + done, source.getFloat64(from + done, true), true);
    target.setFloat64(to + done + 8, source.getFloat64(from + done + 8, true), true);
  }
  return (to + length) | 0;
}
