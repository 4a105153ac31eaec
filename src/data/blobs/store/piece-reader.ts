/**
 * PieceReader: reads one copy, verifying each piece before it is returned.
 *
 * The list of digests is checked against the hash, then each piece against the list. Both stay valid when the copy is
 * replaced, so a reader whose copy disappeared (objects in a bucket cannot be held open) continues with another one,
 * and digests of remote blobs can be cached.
 */
import { LRUCache } from 'lru-cache';
import type { BlobHash } from '../../../base/handle.ts';
import { MIB } from '../../../base/units.ts';
import type { BlobBackend, OpenCopy } from './blob-backend.ts';
import { newestOf, retryOnConflict } from './copies.ts';
import type { Copy } from './copy-name.ts';
import { checkDigests, checkPiece, damagedBlob, digestOf, missingBlob, pieceRange, storedBytes } from './pieces.ts';

/** 8 MiB of digests cover 256 GiB of blobs. */
export const DIGEST_CACHE_BYTES_MAX = 8 * MIB;

/**
 * The last known copy of each blob and its verified digests, so that reading a piece of a remote blob takes one
 * request.
 */
export type DigestCache = LRUCache<BlobHash, { readonly copy: Copy; readonly digests: Uint8Array }>;

export function createDigestCache(): DigestCache {
  // Key and objects of an entry.
  const overheadBytes = 512;
  return new LRUCache({
    maxSize: DIGEST_CACHE_BYTES_MAX,
    sizeCalculation: ({ digests }) => digests.length + overheadBytes,
  });
}

export class PieceReader {
  readonly #backend: BlobBackend;
  readonly #digestCache: DigestCache | null;
  readonly #copy: Copy;
  #open: OpenCopy;
  readonly digests: Uint8Array;

  private constructor(
    backend: BlobBackend,
    digestCache: DigestCache | null,
    found: { readonly copy: Copy; readonly open: OpenCopy; readonly digests: Uint8Array },
  ) {
    this.#backend = backend;
    this.#digestCache = digestCache;
    this.#copy = found.copy;
    this.#open = found.open;
    this.digests = found.digests;
  }

  /** @throws PolarisError BLOB_MISSING, BLOB_DAMAGED. */
  static async open(backend: BlobBackend, hash: BlobHash, digestCache: DigestCache | null): Promise<PieceReader> {
    const known = digestCache?.get(hash);
    if (known !== undefined) {
      const open = await backend.open(known.copy);
      if (open !== null) return new PieceReader(backend, digestCache, { ...known, open });
      digestCache?.delete(hash);
    }
    return retryOnConflict(hash, async () => {
      const { copy, open } = await openNewest(backend, hash);
      try {
        const digests = await open.read(copy.bytes, storedBytes(copy.bytes), storedBytes(copy.bytes));
        if (digests === null) return null;
        checkDigests(hash, copy.bytes, digests);
        digestCache?.set(hash, { copy, digests });
        return new PieceReader(backend, digestCache, { copy, open, digests });
      } catch (thrown) {
        await open.close();
        throw thrown;
      }
    });
  }

  get bytes(): number {
    return this.#copy.bytes;
  }

  /**
   * @param last the last piece of this read; pieces up to it may be prefetched.
   * @param into memory of BLOB_PIECE_BYTES that may be used for the result
   * @throws PolarisError BLOB_DAMAGED, BLOB_MISSING.
   */
  async piece(index: number, last: number, into?: Uint8Array): Promise<Uint8Array> {
    const { hash, bytes } = this.#copy;
    const { start, end } = pieceRange(index, bytes);
    const piece = await this.#stored(start, end, pieceRange(last, bytes).end, into);
    if (piece.length !== end - start) throw damagedBlob(hash, `piece ${index} is truncated`);
    checkPiece(hash, index, await digestOf(piece), this.digests);
    return piece;
  }

  close(): Promise<void> {
    return this.#open.close();
  }

  async #stored(start: number, end: number, ahead: number, into?: Uint8Array): Promise<Uint8Array> {
    return retryOnConflict(this.#copy.hash, async () => {
      const bytes = await this.#open.read(start, end, ahead, into);
      if (bytes === null) await this.#reopen();
      return bytes;
    });
  }

  async #reopen(): Promise<void> {
    const { hash, bytes } = this.#copy;
    this.#digestCache?.delete(hash);
    const { copy, open } = await openNewest(this.#backend, hash);
    await this.#open.close();
    this.#open = open;
    if (copy.bytes !== bytes) throw damagedBlob(hash, `its name says ${copy.bytes} bytes, but the blob has ${bytes}`);
  }
}

function openNewest(backend: BlobBackend, hash: BlobHash): Promise<{ readonly copy: Copy; readonly open: OpenCopy }> {
  return retryOnConflict(hash, async () => {
    const copy = newestOf(await backend.copies(hash));
    if (copy === null) throw missingBlob(hash);
    const open = await backend.open(copy);
    return open === null ? null : { copy, open };
  });
}
