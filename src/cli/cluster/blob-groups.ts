/**
 * Groups the blobs of a backup or restore. The time for a small blob is that of its round trips and syncs, so many are copied at
 * once. A large one is copied alone, as a stream.
 */
import { BLOB_PIECE_BYTES } from '../../base/limits.ts';

/** Half of the tables that a node transfers at a time. With one piece each, they take 32 MiB of memory at most. */
export const BLOBS_AT_ONCE = 32;

export function* groupsOf<T>(blobs: Iterable<T>, bytesOf: (blob: T) => number): Generator<readonly T[]> {
  let small: T[] = [];
  for (const blob of blobs) {
    if (bytesOf(blob) > BLOB_PIECE_BYTES) yield [blob];
    else if (small.push(blob) === BLOBS_AT_ONCE) {
      yield small;
      small = [];
    }
  }
  if (small.length > 0) yield small;
}

/** As `Promise.all`, but fails only when all have ended, so that nothing is still written while the caller cleans up. */
export async function allEnded<T>(copies: readonly Promise<T>[]): Promise<T[]> {
  await Promise.allSettled(copies);
  return Promise.all(copies);
}
