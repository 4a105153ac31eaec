/**
 * Groups the blobs of a backup or restore. The time for a small blob is that of its round trips and syncs, so many are
 * copied at once. A large one is copied alone, as a stream.
 */
import { BLOB_PIECE_BYTES, S3_PART_BYTES } from '../../base/limits.ts';

/** Maximum blobs per group: half the number of tables that a node transfers at a time. */
export const BLOBS_AT_ONCE = 32;
/**
 * The copies of a group share one link, and each has the time limit of one S3 part. A group gets half a part, which
 * leaves time for the overhead of many requests.
 */
const GROUP_BYTES_MAX = S3_PART_BYTES / 2;

export function* groupsOf<T>(blobs: Iterable<T>, bytesOf: (blob: T) => number): Generator<readonly T[]> {
  let small: T[] = [];
  let smallBytes = 0;
  for (const blob of blobs) {
    const bytes = bytesOf(blob);
    if (bytes > BLOB_PIECE_BYTES) {
      yield [blob];
      continue;
    }
    if (small.length === BLOBS_AT_ONCE || smallBytes + bytes > GROUP_BYTES_MAX) {
      yield small;
      [small, smallBytes] = [[], 0];
    }
    small.push(blob);
    smallBytes += bytes;
  }
  if (small.length > 0) yield small;
}

/**
 * As `Promise.all`, but fails only when all have ended, so that nothing is still written while the caller cleans up.
 */
export async function allEnded<T>(copies: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(copies);
  return Promise.all(copies);
}
