/**
 * Which chunks of a stream become one. A producer that appends often makes many small ones, and each costs memory in every replica
 * and a request to read.
 *
 * Chunks are merged with neighbours of their size or smaller, so each row is copied once for each power of MERGED_MIN in the size
 * of the stream, and never when its chunk is large.
 */
import type { Range } from '../../base/types.ts';
import { KIB, MIB } from '../../base/units.ts';
import type { Chunk } from '../model/stream-types.ts';
import { bytesOf } from './stream.ts';

/** Fewer neighbours are left for later. */
export const MERGED_MIN = 16;
/** So many take some seconds to read. */
const MERGED_MAX = 1_024;
/** Of a merged chunk. It can be dropped only as a whole. */
export const MERGED_BYTES_MAX = 64 * MIB;
/** Chunks up to this size count as equal: a blob with one row has some 400 bytes. */
const SMALL_BYTES = 16 * KIB;

/**
 * The rows of the next chunks to merge; null if there are none.
 *
 * @param from the first row that may be part of them
 * @param leased rows of live tasks, whose orders name the chunks that they have now
 */
export function nextMerge(chunks: readonly Chunk[], from: number, leased: readonly Range[]): Range | null {
  const isFree = ({ start, end }: Chunk) =>
    start >= from && !leased.some((range) => range.start < end && range.end > start);
  // A merge keeps the columns as they were stored: a job that is behind needs those from before a widening.
  for (const schema of new Set(chunks.map(({ handle }) => handle.schema))) {
    const sizeOf = (chunk: Chunk) =>
      chunk.handle.schema === schema && isFree(chunk) ? bytesOf(chunk) : Number.POSITIVE_INFINITY;
    const places = neighboursToMerge(chunks.map(sizeOf));
    if (places !== null) return { start: chunks[places.start]!.start, end: chunks[places.end - 1]!.end };
  }
  return null;
}

/** The places of the next chunks to merge, by their bytes; null if there are none. */
export function neighboursToMerge(sizes: readonly number[]): Range | null {
  for (let limit = SMALL_BYTES; limit * MERGED_MIN <= MERGED_BYTES_MAX; limit *= MERGED_MIN) {
    let start = 0;
    while (start < sizes.length) {
      let end = start;
      let bytes = 0;
      while (end < sizes.length && end - start < MERGED_MAX) {
        bytes += sizes[end]!;
        if (sizes[end]! > limit || bytes > MERGED_BYTES_MAX) break;
        end++;
      }
      if (end - start >= MERGED_MIN) return { start, end };
      start = end + 1;
    }
  }
  return null;
}
