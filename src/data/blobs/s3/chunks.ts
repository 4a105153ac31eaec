/**
 * Chunks of a response, which are copied only once: into the pieces that a reader keeps.
 */
import { sizeOf } from '../../arrow/sources.ts';

/** A copy of the bytes `[from, to)` of all chunks together, or fewer if they end before. */
export function rangeOf(chunks: readonly Uint8Array[], from: number, to: number): Uint8Array {
  const range = new Uint8Array(Math.max(0, Math.min(to, sizeOf(chunks)) - from));
  // Where the chunk begins in the range; negative before it.
  let at = -from;
  for (const chunk of chunks) {
    const part = chunk.subarray(Math.max(0, -at), Math.max(0, range.length - at));
    if (part.length > 0) range.set(part, Math.max(0, at));
    at += chunk.length;
  }
  return range;
}
