/**
 * Reads the beginning of a source, to learn whether all of it is small.
 */
import { resumed, sourceOf } from '../../arrow/sources.ts';
export interface Head {
  /** All of the source, in one buffer; null when it is longer. */
  readonly content: Uint8Array | null;
  /** All of the source, for a single reader. */
  readonly whole: AsyncIterable<Uint8Array>;
  /** Ends the source. For the caller, who cannot know whether `whole` was read. */
  close(): Promise<void>;
}

/** Reads at most one chunk beyond `bytesMax`. @throws errors of the source */
export async function readHead(source: AsyncIterable<Uint8Array>, bytesMax: number): Promise<Head> {
  const chunks = source[Symbol.asyncIterator]();
  const close = async (): Promise<void> => {
    await chunks.return?.();
  };
  const read: Uint8Array[] = [];
  for (let bytes = 0; bytes <= bytesMax; ) {
    const { done, value } = await chunks.next();
    if (done === true) {
      const content = read.length === 1 ? read[0]! : Buffer.concat(read);
      return { content, whole: sourceOf(content), close };
    }
    bytes += value.length;
    // The source may reuse its buffer for the next chunk. The last one may be very large, and is used before that is requested.
    read.push(bytes > bytesMax ? value : Buffer.from(value));
  }
  return { content: null, whole: resumed(read, chunks), close };
}
