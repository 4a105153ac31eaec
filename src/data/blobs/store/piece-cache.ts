/**
 * PieceCache: an LRU cache of verified pieces of remote blobs, from other nodes or a bucket, shared by all readers of a
 * node.
 *
 * Pieces never become stale, because the hash determines their content. Concurrent requests for a piece share one
 * fetch; if it fails, all of them fail, and the error is not cached. A piece larger than the cache is returned without
 * being cached.
 *
 * Invariant: pieces are shared, so no reader may write to one.
 */
import { LRUCache } from 'lru-cache';
import { assert } from '../../../base/assert.ts';
import type { BlobHash } from '../../../base/handle.ts';
import { BLOB_PIECE_BYTES } from '../../../base/limits.ts';
import type { CacheCounts } from '../../../protocol/api/cluster.ts';
import type { BlobStore, ByteRange } from './blob-store.ts';
import { checkHash } from './copy-name.ts';
import { cutsOf, pieceRange } from './pieces.ts';

/** Pieces beyond those of full size that fit. A stream has small blobs without end, and each entry costs more than its bytes. */
const SMALL_PIECES_MAX = 1_024;

export class PieceCache {
  readonly #pieces: LRUCache<string, Uint8Array>;
  readonly #fetching = new Map<string, Promise<Uint8Array>>();
  #hits = 0;
  #misses = 0;
  #evictions = 0;

  constructor({ bytesMax }: { readonly bytesMax: number }) {
    this.#pieces = new LRUCache({
      maxSize: bytesMax,
      max: Math.ceil(bytesMax / BLOB_PIECE_BYTES) + SMALL_PIECES_MAX,
      sizeCalculation: (piece) => piece.length,
      dispose: (_piece, _key, reason) => {
        if (reason === 'evict') this.#evictions += 1;
      },
    });
  }

  get counts(): CacheCounts {
    return {
      hits: this.#hits,
      misses: this.#misses,
      evictions: this.#evictions,
      pieces: this.#pieces.size,
      bytes: this.#pieces.calculatedSize,
    };
  }

  /** @param fetch returns the verified piece in a buffer that is not modified afterwards. */
  async piece(hash: BlobHash, index: number, fetch: () => Promise<Uint8Array>): Promise<Uint8Array> {
    const key = `${hash}.${index}`;
    const known = this.#pieces.get(key) ?? this.#fetching.get(key);
    if (known !== undefined) {
      this.#hits += 1;
      return known;
    }
    this.#misses += 1;
    const fetching = this.#fetch(key, fetch);
    this.#fetching.set(key, fetching);
    return fetching;
  }

  async #fetch(key: string, fetch: () => Promise<Uint8Array>): Promise<Uint8Array> {
    try {
      const piece = await fetch();
      assert(piece.length > 0 && piece.length <= BLOB_PIECE_BYTES, 'a piece has 1 to BLOB_PIECE_BYTES bytes');
      this.#pieces.set(key, piece);
      return piece;
    } finally {
      this.#fetching.delete(key);
    }
  }
}

/** A blob of known length. */
export interface SizedBlob {
  readonly hash: BlobHash;
  readonly bytes: number;
}

/**
 * Reads a blob of a remote store through the cache. Adjacent missing pieces are read by one call of `store.read`, which
 * may fetch several per request. Chunks are views of cached pieces: the caller must not modify them.
 *
 * @throws PolarisError as `BlobStore.read` does.
 */
export async function* readThrough(
  cache: Pick<PieceCache, 'piece'>,
  store: Pick<BlobStore, 'read'>,
  { hash, bytes }: SizedBlob,
  range?: ByteRange,
): AsyncGenerator<Uint8Array> {
  checkHash(hash);
  const cuts = cutsOf(bytes, range);
  const end = pieceEnd(cuts.at(-1)?.index ?? null, bytes);
  let run: SequentialPieces | null = null;
  try {
    for (const { index, from, to } of cuts) {
      const piece = await cache.piece(hash, index, async () => {
        const { start, end: next } = pieceRange(index, bytes);
        if (run?.position !== start) {
          await run?.close();
          run = new SequentialPieces(store.read(hash, { start, end }), start);
        }
        return run.take(next - start);
      });
      yield piece.subarray(from, to);
    }
  } finally {
    await (run as SequentialPieces | null)?.close();
  }
}

function pieceEnd(index: number | null, bytes: number): number {
  return index === null ? 0 : pieceRange(index, bytes).end;
}

/** One read of a store, returned piece by piece. */
class SequentialPieces {
  /** Offset in the blob of the next byte. */
  position: number;
  readonly #chunks: AsyncIterator<Uint8Array>;

  constructor(chunks: AsyncIterable<Uint8Array>, position: number) {
    this.#chunks = chunks[Symbol.asyncIterator]();
    this.position = position;
  }

  /** Returns the next `bytes` bytes, the rest of one piece. Chunks never cross a piece boundary. */
  async take(bytes: number): Promise<Uint8Array> {
    const piece = new Uint8Array(bytes);
    let held = 0;
    while (held < bytes) {
      const { done, value } = await this.#chunks.next();
      assert(done !== true && held + value.length <= bytes, 'a store returns exactly the requested range');
      piece.set(value, held);
      held += value.length;
    }
    this.position += bytes;
    return piece;
  }

  async close(): Promise<void> {
    await this.#chunks.return?.();
  }
}
