/**
 * Grows the typed arrays in which groups are kept.
 */

type Numbers = Uint8Array | Int32Array | Float64Array;

/** Returns the array itself if it has this length, and otherwise a copy that is at least twice as long. */
export function grown<T extends Numbers>(array: T, length: number): T {
  if (length <= array.length) return array;
  const larger = new (array.constructor as new (length: number) => T)(Math.max(length, 2 * array.length));
  larger.set(array);
  return larger;
}
