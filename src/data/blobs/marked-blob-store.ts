/**
 * MarkedBlobStore: a blob store that works only while its place belongs to this cluster.
 *
 * A directory that is not mounted looks like an empty one. Without a check, a node would store blobs below the mount
 * point, where no other node finds them, and would collect the blobs of another cluster as garbage. So the place has a
 * mark with the id of its cluster (`store/cluster-marks.ts`), and calls fail with the reason when it is missing or
 * different.
 *
 * `mark-check.ts` decides whether a place without a mark gets one.
 */

import { errorText, PolarisError } from '../../base/errors.ts';
import type { BlobHash } from '../../base/tables/handle.ts';
import type { ClusterId, LogIndex } from '../../base/types.ts';
import type { Clock } from '../../protocol/interfaces/env.ts';
import { type MarkCheckOptions, refusalOf } from './mark-check.ts';
import type { BlobEntry, BlobPutOptions, BlobStat, BlobStore, ByteRange, SizedBlob } from './store/blob-store.ts';
import type { ClusterMarks } from './store/cluster-marks.ts';

/**
 * 1 min between two checks of a bucket, since each is a request. A bucket cannot be unmounted, but a restored cluster
 * may take it over. A directory is checked by each call, which takes some 50 µs.
 */
export const BUCKET_CHECK_MS = 60_000;
/** Time until a refused place is examined again. Bounds the listings of a wrong bucket. */
export const REFUSED_MS = 1_000;

interface MarkedBlobStoreOptions extends MarkCheckOptions {
  readonly clock: Pick<Clock, 'now'>;
  /** How long a successful check is valid. */
  readonly validMs: number;
}

export class MarkedBlobStore implements BlobStore {
  readonly marks: ClusterMarks;
  readonly #options: MarkedBlobStoreOptions;
  readonly #store: BlobStore;
  /** The result of the last check, and until when it is valid. */
  #refusal: string | null = null;
  #validUntil = Number.NEGATIVE_INFINITY;
  #hasPassed = false;
  #checking: Promise<string | null> | null = null;

  constructor(options: MarkedBlobStoreOptions) {
    this.#options = options;
    this.#store = options.store;
    this.marks = options.store.marks;
  }

  /** Why the node must not count as ready, or null. An outage of the place does not count, once a check has passed. */
  async readiness(): Promise<string | null> {
    const checked = this.#check().catch((cause: unknown) => (this.#hasPassed ? null : errorText(cause)));
    // Requests to a bucket that does not answer take minutes, so their result counts next time.
    return this.#hasPassed && this.#options.validMs > 0 ? this.#refusal : checked;
  }

  async put(source: AsyncIterable<Uint8Array>, options: BlobPutOptions): Promise<SizedBlob> {
    return (await this.#ownStore()).put(source, options);
  }

  async stat(hash: BlobHash): Promise<BlobStat | null> {
    return (await this.#ownStore()).stat(hash);
  }

  /** Works without the mark: bytes that match their hash are right in any place. */
  read(hash: BlobHash, range?: ByteRange, lends?: boolean): AsyncIterable<Uint8Array> {
    return this.#store.read(hash, range, lends);
  }

  /** Works without the mark, because other members call it during their own check. */
  digests(hash: BlobHash): Promise<Uint8Array> {
    return this.#store.digests(hash);
  }

  async restamp(hash: BlobHash, stamp: LogIndex): Promise<boolean> {
    return (await this.#ownStore()).restamp(hash, stamp);
  }

  async deleteBelow(hash: BlobHash, index: LogIndex): Promise<boolean> {
    return (await this.#ownStore()).deleteBelow(hash, index);
  }

  async *list(): AsyncGenerator<BlobEntry> {
    yield* (await this.#ownStore()).list();
  }

  async scrub(hash: BlobHash): Promise<true> {
    return (await this.#ownStore()).scrub(hash);
  }

  async link(hash: BlobHash, path: string): Promise<boolean> {
    return (await this.#ownStore()).link?.(hash, path) ?? false;
  }

  /** Works without the mark, like `read`. */
  async locate(hash: BlobHash): Promise<string | null> {
    return this.#store.locate?.(hash) ?? null;
  }

  async discard(hash: BlobHash): Promise<boolean> {
    return (await this.#ownStore()).discard(hash);
  }

  /** Returns the store if its place belongs to this cluster. @throws PolarisError BLOB_STORE_FAILED */
  async #ownStore(): Promise<BlobStore> {
    const refusal = await this.#check();
    if (refusal !== null) throw new PolarisError('BLOB_STORE_FAILED', refusal);
    return this.#store;
  }

  /** Why the place cannot be used, or null. @throws PolarisError when the place cannot be read. */
  async #check(): Promise<string | null> {
    const { api, clock } = this.#options;
    const cluster = api.status().id;
    // No log entry can refer to a blob before the cluster is formed.
    if (cluster === null) return null;
    if (clock.now() < this.#validUntil) return this.#refusal;
    // One at a time: a file system that hangs then blocks one thread only.
    this.#checking ??= this.#examine(cluster).finally(() => {
      this.#checking = null;
    });
    return this.#checking;
  }

  async #examine(cluster: ClusterId): Promise<string | null> {
    const { clock, validMs, remembered } = this.#options;
    const refusal = await refusalOf(this.#options, cluster);
    if (refusal === null && !this.#hasPassed) {
      await remembered?.add(cluster);
      this.#hasPassed = true;
    }
    this.#refusal = refusal;
    this.#validUntil = clock.now() + (refusal === null ? validMs : REFUSED_MS);
    return refusal;
  }
}
