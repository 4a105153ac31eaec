/**
 * Chooses which chunks of a stream to merge. Frequent appends create many small chunks, and each costs memory on every
 * replica and one request to read.
 *
 * Merging is size-tiered: a chunk is merged only with neighbours of its tier or below. Each row is therefore copied a
 * logarithmic number of times, and large chunks are never copied.
 */
import type { Range } from '../../base/types.ts';
import { KIB, MIB } from '../../base/units.ts';
import type { Chunk } from '../model/stream-types.ts';
import { bytesOf } from './stream.ts';

/** Minimum number of chunks in one merge. It is also the size factor between tiers. */
export const MERGED_MIN = 16;
/** Maximum number of chunks in one merge. Reading this many takes a few seconds. */
const MERGED_MAX = 1_024;
/** Maximum size of a merged chunk. It is limited because retention can drop only whole chunks. */
export const MERGED_BYTES_MAX = 64 * MIB;
/** All chunks up to this size form the lowest tier. Even a blob with one row has about 400 bytes. */
const SMALL_BYTES = 16 * KIB;

/**
 * Returns the row range of the next chunks to merge, or null if there are none.
 * @param from the first row that may be merged
 * @param leased the rows of live tasks, which must not be merged because the tasks refer to their current blobs
 */
export function nextMerge(chunks: readonly Chunk[], from: number, leased: readonly Range[]): Range | null {
  const isFree = ({ start, end }: Chunk) =>
    start >= from && !leased.some((range) => range.start < end && range.end > start);
  // Merge only chunks with the same schema, because a lagging job needs the column types from before a widening.
  for (const schema of new Set(chunks.map(({ handle }) => handle.schema))) {
    const sizeOf = (chunk: Chunk) =>
      chunk.handle.schema === schema && isFree(chunk) ? bytesOf(chunk) : Number.POSITIVE_INFINITY;
    const places = neighboursToMerge(chunks.map(sizeOf));
    if (places !== null) return { start: chunks[places.start]!.start, end: chunks[places.end - 1]!.end };
  }
  return null;
}

/** Given the sizes of all chunks, returns the index range of the next ones to merge, or null if there are none. */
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
