/**
 * SmallBlobStore: a node's own blobs. Blobs of at most SMALL_BLOB_BYTES_MAX are kept in a database, and larger ones in
 * another store.
 *
 * A small blob may be in either store, or in both. It is stored as a file while the disk is low on space.
 *
 * Invariant: the invariants of `BlobStore` hold for both copies of a blob taken together.
 */

import type { BlobHash } from '../../../base/tables/handle.ts';
import type { LogIndex } from '../../../base/types.ts';
import { KIB } from '../../../base/units.ts';
import { sourceOf } from '../../arrow/sources.ts';
import type {
  BlobEntry,
  BlobPutOptions,
  BlobStat,
  BlobStore,
  ByteRange,
  SizedBlob,
  SmallBlob,
} from '../store/blob-store.ts';
import type { ClusterMarks } from '../store/cluster-marks.ts';
import { checkHash, checkStamp } from '../store/copy-name.ts';
import { cutsOf, damagedBlob, digestNow, hashOfDigests } from '../store/pieces.ts';
import { unexpectedContent } from '../store/stamped-blob-store.ts';
import { readHead } from './head.ts';
import type { SmallCopies } from './small-copies.ts';

/** Above this size a file is cheaper, because the database rewrites each blob several times during compactions. */
export const SMALL_BLOB_BYTES_MAX = 256 * KIB;

export class SmallBlobStore implements BlobStore {
  readonly marks: ClusterMarks;
  readonly small: SmallCopies;
  readonly #large: BlobStore;
  readonly #isUsed: () => Promise<boolean>;

  /** @param isUsed whether new blobs may go to the database. */
  constructor(small: SmallCopies, large: BlobStore, isUsed: () => Promise<boolean>) {
    this.marks = large.marks;
    this.small = small;
    this.#large = large;
    this.#isUsed = isUsed;
  }

  async put(source: AsyncIterable<Uint8Array>, options: BlobPutOptions): Promise<SizedBlob> {
    const { stamp, maxBytes, expected } = options;
    if (!(await this.#isUsed())) return this.#large.put(source, options);
    checkStamp(stamp);
    if (expected !== undefined) checkHash(expected);
    const { content, whole, close } = await readHead(source, Math.min(maxBytes, SMALL_BLOB_BYTES_MAX));
    if (content === null) return this.#large.put(whole, options).finally(close);
    const bytes = content.length;
    const hash = hashOfSmall(content);
    if (expected !== undefined && hash !== expected) throw unexpectedContent(expected, hash);
    await this.small.put(hash, content, stamp);
    return { hash, bytes };
  }

  async putSmall({ hash, content }: SmallBlob, stamp: LogIndex): Promise<void> {
    if (await this.#isUsed()) await this.small.put(hash, content, stamp);
    else await putSmall(this.#large, { hash, content }, stamp);
  }

  readBatch(hashes: readonly BlobHash[]): Promise<SmallBlob[]> {
    return this.small.contents(hashes);
  }

  async stat(hash: BlobHash): Promise<BlobStat | null> {
    checkHash(hash);
    return (await this.small.stat(hash)) ?? this.#large.stat(hash);
  }

  async *read(hash: BlobHash, range?: ByteRange, lends?: boolean): AsyncGenerator<Uint8Array> {
    const content = await this.#contentOf(hash);
    if (content === null) yield* this.#large.read(hash, range, lends);
    else for (const { from, to } of cutsOf(content.length, range)) yield content.subarray(from, to);
  }

  async digests(hash: BlobHash): Promise<Uint8Array> {
    const content = await this.#contentOf(hash);
    return content === null ? this.#large.digests(hash) : digestsOf(content);
  }

  async restamp(hash: BlobHash, stamp: LogIndex): Promise<boolean> {
    checkHash(hash);
    checkStamp(stamp);
    return (await this.small.restamp(hash, stamp)) || this.#large.restamp(hash, stamp);
  }

  async deleteBelow(hash: BlobHash, index: LogIndex): Promise<boolean> {
    checkHash(hash);
    checkStamp(index);
    const isDeleted = await this.small.deleteBelow(hash, index);
    // A blob is in both stores only if it was also stored as a file.
    if (isDeleted && (await this.#large.stat(hash)) === null) return true;
    return (await this.#large.deleteBelow(hash, index)) || isDeleted;
  }

  /** Merges both listings, which are in the order of the hashes. */
  async *list(): AsyncGenerator<BlobEntry> {
    const small = this.small.list();
    try {
      let next: BlobEntry | undefined = (await small.next()).value;
      for await (const large of this.#large.list()) {
        for (; next !== undefined && next.hash < large.hash; next = (await small.next()).value) yield next;
        if (next?.hash !== large.hash) yield large;
        else if (next.stamp < large.stamp) next = { ...next, stamp: large.stamp };
      }
      for (; next !== undefined; next = (await small.next()).value) yield next;
    } finally {
      await small.return(undefined);
    }
  }

  close(): Promise<void> {
    return this.small.close();
  }

  async scrub(hash: BlobHash): Promise<true> {
    return (await this.#contentOf(hash)) === null ? this.#large.scrub(hash) : true;
  }

  async link(hash: BlobHash, path: string): Promise<boolean> {
    return this.#large.link?.(hash, path) ?? false;
  }

  async locate(hash: BlobHash): Promise<string | null> {
    return this.#large.locate?.(hash) ?? null;
  }

  async discard(hash: BlobHash): Promise<boolean> {
    checkHash(hash);
    if ((await this.small.stat(hash)) === null) return this.#large.discard(hash);
    return this.small.discard(hash, (content) => hashOfSmall(content) === hash);
  }

  /** Null when the database has no copy. @throws PolarisError BLOB_DAMAGED */
  async #contentOf(hash: BlobHash): Promise<Uint8Array | null> {
    checkHash(hash);
    let content = await this.small.content(hash);
    if (content === null) {
      if ((await this.small.stat(hash)) === null) return null;
      // The copy was stored just now, or a repair of the database has dropped its content and kept its metadata.
      content = await this.small.content(hash);
      if (content === null && (await this.small.stat(hash)) === null) return null;
    }
    if (content === null || hashOfSmall(content) !== hash) throw damagedBlob(hash, 'its content');
    return content;
  }
}

/** A small blob has one piece, or none. */
function digestsOf(content: Uint8Array): Uint8Array {
  return content.length === 0 ? new Uint8Array() : new Uint8Array(digestNow(content));
}

/**
 * Stores a whole blob of at most SMALL_BLOB_BYTES_MAX.
 * @param blob a blob whose hash is known to match its content
 */
export async function putSmall(store: BlobStore, blob: SmallBlob, stamp: LogIndex): Promise<void> {
  if (store.putSmall !== undefined) return store.putSmall(blob, stamp);
  await store.put(sourceOf(blob.content), { stamp, maxBytes: blob.content.length, expected: blob.hash });
}

export function hashOfSmall(content: Uint8Array): BlobHash {
  return hashOfDigests(digestsOf(content));
}
