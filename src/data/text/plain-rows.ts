/**
 * Finds the cells of plain rows of CSV, in two passes. The first lists all cells without a look at them, and the second
 * counts the rows that are plain. One pass for both would have a branch per cell that the processor cannot predict.
 */
import { lowestBit, marksOf, repeated } from './cell-words.ts';
import { LONG_LINE_BYTES } from './line-reader.ts';

/** The bytes whose marks fill one word. */
export const BLOCK_BYTES = 32;

/**
 * Ends a cell at each separator and line end from a position on, and begins the next one behind it.
 *
 * @param to is rounded up to whole blocks
 * @param first the index of the bound that begins the first cell, which the caller has set
 * @returns the index of the bound that begins the last cell, whose end is unknown
 */
export function listCells(
  words: Int32Array,
  from: number,
  to: number,
  separator: number,
  lineEnd: number,
  bounds: Int32Array,
  first: number,
): number {
  const ones = repeated(separator);
  const others = repeated(lineEnd);
  let bound = first | 0;
  let wanted = -1 << from;
  for (let block = from & ~31, end = to | 0; block < end; block = (block + 32) | 0) {
    const at = block >> 2;
    let marks =
      marksOf(words[at]!, words[at | 1]!, ones, others) |
      (marksOf(words[at | 2]!, words[at | 3]!, ones, others) << 8) |
      (marksOf(words[at | 4]!, words[at | 5]!, ones, others) << 16) |
      (marksOf(words[at | 6]!, words[at | 7]!, ones, others) << 24);
    for (marks &= wanted; marks !== 0; marks &= (marks - 1) | 0) {
      const position = block | lowestBit(marks);
      bounds[bound | 1] = position;
      bound = (bound + 2) | 0;
      bounds[bound] = position + 1;
    }
    wanted = -1;
  }
  return bound;
}

/**
 * Counts the plain rows among listed cells, and removes any CR from their ends.
 *
 * @param first the index of the first bound
 * @param startMax the rows begin before this position
 * @param endMax the rows end before this position
 */
export function countPlain(
  bytes: Uint8Array,
  bounds: Int32Array,
  first: number,
  width: number,
  countMax: number,
  separator: number,
  startMax: number,
  endMax: number,
): number {
  const rowBytesMax = LONG_LINE_BYTES;
  let count = 0;
  for (let bound = first | 0; count < countMax; count++) {
    const start = bounds[bound]!;
    const last = (bound + 2 * width - 1) | 0;
    const end = bounds[last]!;
    if (start >= startMax || end >= endMax || end - start > rowBytesMax) break;
    if (bytes[start]! <= 0x20 || bytes[start] === separator || bytes[end] === separator) break;
    for (bound |= 1; bound < last; bound = (bound + 2) | 0) if (bytes[bounds[bound]!] !== separator) return count;
    if (bytes[end - 1] === 0x0d) bounds[last] = beforeReturns(bytes, bounds[last - 1]!, end);
    bound = (last + 1) | 0;
  }
  return count;
}

/** Returns the end of a row's last cell. Some programs on Windows convert line ends twice, to CR CR LF. */
export function beforeReturns(bytes: Uint8Array, from: number, lineEndAt: number): number {
  let to = lineEndAt;
  while (to > from && bytes[to - 1] === 0x0d) to--;
  return to;
}
