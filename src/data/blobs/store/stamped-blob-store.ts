/**
 * StampedBlobStore: implements `BlobStore` on the atomic steps of a `BlobBackend`.
 */

import type { PolarisError } from '../../../base/errors.ts';
import { hasCode } from '../../../base/failures/expected-errors.ts';
import { BLOB_PIECE_BYTES } from '../../../base/limits.ts';
import type { BlobHash } from '../../../base/tables/handle.ts';
import type { LogIndex } from '../../../base/types.ts';
import type { BlobBackend, BlobUpload } from './blob-backend.ts';
import type { BlobEntry, BlobPutOptions, BlobStat, BlobStore, ByteRange, SizedBlob } from './blob-store.ts';
import type { ClusterMarks } from './cluster-marks.ts';
import { deleteBelow, install, newestOf, removeOlder, restamp } from './copies.ts';
import { type Copy, checkHash, checkStamp } from './copy-name.ts';
import { type DigestCache, openPieces } from './piece-reader.ts';
import {
  borrowPieces,
  cutPieces,
  cutsOf,
  DigestList,
  damagedBlob,
  digestOfNew,
  hashOfDigests,
  pieceCount,
} from './pieces.ts';

export class StampedBlobStore implements BlobStore {
  readonly #backend: BlobBackend;
  readonly #digestCache: DigestCache | null;
  readonly marks: ClusterMarks;

  constructor(backend: BlobBackend, marks: ClusterMarks, digestCache: DigestCache | null = null) {
    this.#backend = backend;
    this.marks = marks;
    this.#digestCache = digestCache;
  }

  async put(source: AsyncIterable<Uint8Array>, options: BlobPutOptions): Promise<SizedBlob> {
    const { stamp, maxBytes, expected } = options;
    checkStamp(stamp);
    if (expected !== undefined) checkHash(expected);
    const upload = await this.#backend.createUpload();
    try {
      const made = await write(upload, source, maxBytes);
      if (expected !== undefined && made.hash !== expected) throw unexpectedContent(expected, made.hash);
      await install(this.#backend, upload, { ...made, stamp });
      return made;
    } finally {
      await upload.abort();
    }
  }

  async stat(hash: BlobHash): Promise<BlobStat | null> {
    const newest = await this.#newest(hash);
    return newest === null ? null : { bytes: newest.bytes, stamp: newest.stamp };
  }

  async *read(hash: BlobHash, range?: ByteRange, lends = false): AsyncGenerator<Uint8Array> {
    await using reader = await openPieces(this.#backend, hash, this.#digestCache);
    using memory = lends ? borrowPieces() : null;
    const memoryOf = (index: number) => memory?.bytes.subarray((index % 2) * BLOB_PIECE_BYTES);
    let next: Promise<Uint8Array> | null = null;
    try {
      const cuts = cutsOf(reader.bytes, range);
      const last = cuts.at(-1)?.index ?? 0;
      for (const { index, from, to } of cuts) {
        const piece = await (next ?? reader.piece(index, last, memoryOf(index)));
        // Read and verify the next piece while the caller uses this one.
        next = index < last ? reader.piece(index + 1, last, memoryOf(index + 1)) : null;
        next?.catch(() => {});
        yield piece.subarray(from, to);
      }
    } finally {
      await next?.catch(() => {});
    }
  }

  async digests(hash: BlobHash): Promise<Uint8Array> {
    await using reader = await openPieces(this.#backend, hash, this.#digestCache);
    // Copied, because the cache keeps the original. (`slice` of a Buffer would return a view.)
    return new Uint8Array(reader.digests);
  }

  async restamp(hash: BlobHash, stamp: LogIndex): Promise<boolean> {
    checkHash(hash);
    checkStamp(stamp);
    return restamp(this.#backend, hash, stamp);
  }

  async deleteBelow(hash: BlobHash, index: LogIndex): Promise<boolean> {
    checkHash(hash);
    checkStamp(index);
    return deleteBelow(this.#backend, hash, index);
  }

  async *list(): AsyncGenerator<BlobEntry> {
    let held: Copy | null = null;
    for await (const copy of this.#backend.all()) {
      if (held?.hash === copy.hash) held = await removeOlder(this.#backend, copy.hash);
      else {
        if (held !== null) yield held;
        held = copy;
      }
    }
    if (held !== null) yield held;
  }

  async scrub(hash: BlobHash): Promise<true> {
    // Without the digest cache: a scrub must read everything from the store.
    await using reader = await openPieces(this.#backend, hash, null);
    using memory = borrowPieces();
    const last = pieceCount(reader.bytes) - 1;
    for (let index = 0; index <= last; index++) await reader.piece(index, last, memory.bytes);
    return true;
  }

  async link(hash: BlobHash, path: string): Promise<boolean> {
    if (this.#backend.link === undefined) return false;
    // A copy that replaces the scrubbed one meanwhile was verified when it was written.
    await this.scrub(hash);
    const newest = await this.#newest(hash);
    return newest !== null && this.#backend.link(newest, path);
  }

  async locate(hash: BlobHash): Promise<string | null> {
    const newest = await this.#newest(hash);
    return newest && (this.#backend.pathOf?.(newest) ?? null);
  }

  async discard(hash: BlobHash): Promise<boolean> {
    const newest = await this.#newest(hash);
    const identity = newest === null ? null : await this.#backend.identify(newest);
    if (newest === null || identity === null) return false;
    // The identity was taken before the scrub, so an intact copy that replaces this one meanwhile is not removed.
    const outcome = await this.scrub(hash).catch((thrown: unknown) => {
      if (hasCode(thrown, 'BLOB_DAMAGED', 'BLOB_MISSING')) return thrown.code;
      throw thrown;
    });
    if (outcome !== 'BLOB_DAMAGED') return false;
    this.#digestCache?.delete(hash);
    return this.#backend.removeOnly(newest, identity);
  }

  async #newest(hash: BlobHash): Promise<Copy | null> {
    checkHash(hash);
    return newestOf(await this.#backend.copies(hash));
  }
}

/** Hashes each piece while it is being written, and meanwhile takes the next one from the source. */
async function write(upload: BlobUpload, source: AsyncIterable<Uint8Array>, maxBytes: number): Promise<SizedBlob> {
  using memory = borrowPieces();
  const list = new DigestList();
  let bytes = 0;
  const store = async (piece: Uint8Array): Promise<void> => {
    const [, digest] = await Promise.all([upload.append(piece), digestOfNew(piece)]);
    list.add(digest);
    bytes += piece.length;
  };
  let storing = Promise.resolve();
  try {
    for await (const piece of cutPieces(source, maxBytes, memory.bytes)) {
      await storing;
      storing = store(piece);
      storing.catch(() => {});
    }
  } catch (thrown) {
    // Let the pending write settle before the caller aborts the upload.
    await storing.catch(() => {});
    throw thrown;
  }
  await storing;
  const digests = list.bytes;
  await upload.append(digests);
  return { hash: hashOfDigests(digests), bytes };
}

/** The content does not have the expected hash. */
export function unexpectedContent(expected: BlobHash, hash: BlobHash): PolarisError {
  return damagedBlob(expected, `the received content has the hash ${hash}`);
}
