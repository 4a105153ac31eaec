/**
 * RepairingBlobStore: a voter's own copies, of which a damaged one is missing from the moment that a reader finds it.
 *
 * Every reader of these copies passes through here: tasks, Masters, downloads, backups and the requests of other nodes.
 * A thread that finds damage in a located file reads the same rows again through here.
 * The damaged copy is removed, and the reconciler then treats it like any missing one: it fetches another copy, or
 * reports that it has none, so that the leader can record the blob as lost.
 *
 * The removal reads the copy a second time, so a transient error of the disk destroys nothing. That takes long for a
 * large blob, so the copy is hidden meanwhile, and the reader continues with another node at once.
 *
 * Invariant: after a read has failed with BLOB_DAMAGED, `stat`, `list` and `restamp` see no copy until it was replaced
 * or has passed a scrub.
 */

import { setBounded } from '../../base/collections/maps.ts';
import { errorText } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import type { Logger } from '../../base/logging/logger.ts';
import type { BlobHash } from '../../base/tables/handle.ts';
import type { LogIndex } from '../../base/types.ts';
import { hashOfSmall, putSmall } from './small/small-blob-store.ts';
import type {
  BlobEntry,
  BlobPutOptions,
  BlobStat,
  BlobStore,
  ByteRange,
  SizedBlob,
  SmallBlob,
} from './store/blob-store.ts';
import type { ClusterMarks } from './store/cluster-marks.ts';

/**
 * Damaged copies that are remembered until their repair, in about 1 MB. A forgotten one is found by its next reader.
 */
const DAMAGED_MAX = 10_000;

interface RepairingBlobStoreOptions {
  readonly store: BlobStore;
  readonly log: Logger;
  /** Starts a round of the reconciler. */
  readonly reconcile: () => void;
}

export class RepairingBlobStore implements BlobStore {
  readonly marks: ClusterMarks;
  readonly #options: RepairingBlobStoreOptions;
  readonly #store: BlobStore;
  /** A copy is hidden during its removal, and stays hidden if the disk refuses the removal. */
  readonly #damaged = new Map<BlobHash, 'hidden' | 'removed'>();

  constructor(options: RepairingBlobStoreOptions) {
    this.#options = options;
    this.#store = options.store;
    this.marks = options.store.marks;
  }

  async put(source: AsyncIterable<Uint8Array>, options: BlobPutOptions): Promise<SizedBlob> {
    const stored = await this.#store.put(source, options);
    this.#replaced(stored.hash);
    return stored;
  }

  async putSmall(blob: SmallBlob, stamp: LogIndex): Promise<void> {
    await putSmall(this.#store, blob, stamp);
    this.#replaced(blob.hash);
  }

  async stat(hash: BlobHash): Promise<BlobStat | null> {
    return this.#isHidden(hash) ? null : this.#store.stat(hash);
  }

  async restamp(hash: BlobHash, stamp: LogIndex): Promise<boolean> {
    return !this.#isHidden(hash) && this.#store.restamp(hash, stamp);
  }

  async *list(): AsyncGenerator<BlobEntry> {
    for await (const entry of this.#store.list()) {
      // The listing may be older than the removal of a damaged copy.
      if (!this.#damaged.has(entry.hash) || (await this.stat(entry.hash)) !== null) yield entry;
    }
  }

  async *read(hash: BlobHash, range?: ByteRange, lends?: boolean): AsyncGenerator<Uint8Array> {
    try {
      yield* this.#store.read(hash, range, lends);
    } catch (cause) {
      this.#readFailed(hash, cause);
    }
  }

  async readBatch(hashes: readonly BlobHash[]): Promise<SmallBlob[]> {
    const blobs = (await this.#store.readBatch?.(hashes)) ?? [];
    return blobs.filter(({ hash, content }) => {
      const isIntact = hashOfSmall(content) === hash;
      if (!isIntact) void this.#remove(hash, 'its content does not match its hash');
      return isIntact;
    });
  }

  digests(hash: BlobHash): Promise<Uint8Array> {
    return this.#store.digests(hash).catch((cause: unknown) => this.#readFailed(hash, cause));
  }

  scrub(hash: BlobHash): Promise<true> {
    return this.#store.scrub(hash).catch((cause: unknown) => this.#readFailed(hash, cause));
  }

  async link(hash: BlobHash, path: string): Promise<boolean> {
    return this.#store.link?.(hash, path).catch((cause: unknown) => this.#readFailed(hash, cause)) ?? false;
  }

  async locate(hash: BlobHash): Promise<string | null> {
    if (this.#isHidden(hash)) return null;
    return this.#store.locate?.(hash) ?? null;
  }

  deleteBelow(hash: BlobHash, index: LogIndex): Promise<boolean> {
    return this.#store.deleteBelow(hash, index);
  }

  discard(hash: BlobHash): Promise<boolean> {
    return this.#store.discard(hash);
  }

  #isHidden(hash: BlobHash): boolean {
    return this.#damaged.get(hash) === 'hidden';
  }

  #readFailed(hash: BlobHash, cause: unknown): never {
    if (hasCode(cause, 'BLOB_DAMAGED')) void this.#remove(hash, cause.detail);
    throw cause;
  }

  async #remove(hash: BlobHash, error: string): Promise<void> {
    const { log, reconcile } = this.#options;
    if (this.#isHidden(hash)) return;
    setBounded(this.#damaged, hash, 'hidden', DAMAGED_MAX);
    log.error({ hash, error }, 'blob-damaged');
    try {
      const isRemoved = await this.#store.discard(hash);
      if (isRemoved && this.#isHidden(hash)) this.#damaged.set(hash, 'removed');
      else this.#damaged.delete(hash);
    } catch (cause) {
      log.warn({ hash, error: errorText(cause) }, 'blob-repair-failed');
    }
    reconcile();
  }

  #replaced(hash: BlobHash): void {
    if (this.#damaged.delete(hash)) this.#options.log.info({ hash }, 'blob-repaired');
  }
}
