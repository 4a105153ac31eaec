/**
 * AdjacentReads: reads ranges of one blob, most of which follow each other, as the batches of an Arrow file do.
 *
 * Each read of a store opens the copy and verifies whole pieces, so ranges that share a piece would verify it again each
 * time. Here a range that begins where the last one ended continues the same read. It reads ahead by as much as was read in
 * a row, so at most half of what a remote store sends is in vain.
 */
import { BLOB_PIECE_BYTES } from '../../base/limits.ts';
import type { OpenBlob } from './replicated-blob-store.ts';

export class AdjacentReads {
  readonly #blob: OpenBlob;
  #source: AsyncIterator<Uint8Array> | null = null;
  /** The last chunk of the source, which ends at `#position` of the blob. */
  #chunk: Uint8Array = new Uint8Array(0);
  #position = 0;
  /** Where the ranges that follow each other began. */
  #runStart = 0;

  constructor(blob: OpenBlob) {
    this.#blob = blob;
  }

  /** Chunks are views of what was read: the caller must not modify them. @throws PolarisError as `OpenBlob.read` */
  async *read(start: number, end: number): AsyncGenerator<Uint8Array> {
    for (let at = start; at < end; ) {
      const offset = at - (this.#position - this.#chunk.length);
      if (offset >= 0 && at < this.#position) {
        const part = this.#chunk.subarray(offset, offset + end - at);
        at += part.length;
        yield part;
        continue;
      }
      if (at === this.#position && (await this.#next())) continue;
      await this.#begin(at, end);
      if (!(await this.#next())) return;
    }
  }

  /** Ends the read in progress. For the caller to do after the last range. */
  async close(): Promise<void> {
    const source = this.#source;
    this.#source = null;
    await source?.return?.();
  }

  async #begin(at: number, end: number): Promise<void> {
    await this.close();
    if (at !== this.#position) this.#runStart = at;
    const wanted = Math.max(end, at + (at - this.#runStart));
    const pieces = Math.ceil(wanted / BLOB_PIECE_BYTES);
    const range = { start: at, end: Math.min(this.#blob.bytes, pieces * BLOB_PIECE_BYTES) };
    this.#source = this.#blob.read(range)[Symbol.asyncIterator]();
    this.#chunk = new Uint8Array(0);
    this.#position = at;
  }

  /** False at the end of the source. */
  async #next(): Promise<boolean> {
    const result = await this.#source?.next();
    if (result === undefined || result.done === true) return false;
    this.#chunk = result.value;
    this.#position += result.value.length;
    return true;
  }
}
