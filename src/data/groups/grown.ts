/**
 * Grows the typed arrays in which groups are kept.
 */
import { MIB } from '../../base/units.ts';

type Numbers = Uint8Array | Int32Array | Float64Array;

/** A smaller array grows fourfold. Its unused pages take no memory, while each copy touches new ones. */
const DOUBLED_BYTES_MIN = 16 * MIB;

/** Returns the array itself if it has this length, and otherwise a longer copy of at most `lengthMax`. */
export function grown<T extends Numbers>(array: T, length: number, lengthMax = Number.POSITIVE_INFINITY): T {
  if (length <= array.length) return array;
  const ample = Math.min((array.byteLength < DOUBLED_BYTES_MIN ? 4 : 2) * array.length, lengthMax);
  const larger = new (array.constructor as new (length: number) => T)(Math.max(length, ample));
  larger.set(array);
  return larger;
}

/**
 * Like `grown`, with zeros from `start` to `length`. New memory needs them too: if a page is read before it is written,
 * it faults twice, which takes six times as long.
 */
export function zeroed<T extends Numbers>(array: T, start: number, length: number): T {
  return grown(array, length).fill(0, start, length) as T;
}
