/**
 * BlobStore: content-addressed storage for bytes that are not part of the Raft log.
 *
 * A blob is named by its hash. Each copy also has a stamp, the log index that the storing node had applied when it
 * stored or last confirmed the copy. Garbage collection follows the order of the log and needs neither clocks nor
 * leases: an entry at index c condemns a blob, and copies with a stamp below c may be deleted. A node that still needs
 * the blob raises the stamp first.
 *
 * Four implementations pass the same suite (`test/data/blobs/store/conformance.ts`): a node's own directory, a shared
 * directory, S3, and memory for tests.
 *
 * Invariants: a copy is complete and durable, here or in the Raft log, before it is visible · reads return only bytes
 * that match the hash · a stamp never decreases · a copy is deleted only while its stamp is below the index that
 * condemned the blob · an unfinished `put` is never visible, and its owner removes it at the next open.
 */
import type { BlobHash } from '../../../base/tables/handle.ts';
import type { LogIndex } from '../../../base/types.ts';
import type { ClusterMarks } from './cluster-marks.ts';

/** Metadata of a copy, known without reading it. */
export interface BlobStat {
  readonly bytes: number;
  readonly stamp: LogIndex;
}

/** A blob of known length. */
export interface SizedBlob {
  readonly hash: BlobHash;
  readonly bytes: number;
}

/** A blob that is held in memory as a whole. */
export interface SmallBlob {
  readonly hash: BlobHash;
  readonly content: Uint8Array;
}

export type BlobEntry = SizedBlob & BlobStat;

/** Half-open range `[start, end)`, in bytes of the content. */
export interface ByteRange {
  readonly start: number;
  readonly end: number;
}

export interface BlobPutOptions {
  /** Log index that the storing node has applied. */
  readonly stamp: LogIndex;
  /** Longer content is refused while it is being read. Values above BLOB_BYTES_MAX have no effect. */
  readonly maxBytes: number;
  /** The hash that the content must have. For copies from another node. */
  readonly expected?: BlobHash;
}

/**
 * Every method may fail with BLOB_STORE_FAILED, and with BAD_REQUEST for an invalid hash, before any path is built from
 * it.
 */
export interface BlobStore {
  /** The cluster that the storage belongs to. */
  readonly marks: ClusterMarks;

  /**
   * Stores the content, which is durable when it resolves. Memory is bounded by a few pieces, however large the blob.
   * An existing copy is replaced, which repairs a damaged one, and the higher stamp is kept. When the source throws,
   * the error is rethrown and nothing is stored. The source may lend its chunks.
   *
   * @throws PolarisError BLOB_TOO_LARGE, BLOB_DAMAGED (other content than `expected`) or BLOB_STORE_FULL.
   */
  put(source: AsyncIterable<Uint8Array>, options: BlobPutOptions): Promise<SizedBlob>;

  /** Like `put`, but faster, for a small blob whose hash is known to match its content. */
  putSmall?(blob: SmallBlob, stamp: LogIndex): Promise<void>;

  /** Returns the small copies among these blobs, as many as fit into a batch. The receiver must verify them. */
  readBatch?(hashes: readonly BlobHash[]): Promise<SmallBlob[]>;

  /** Null when there is no copy. Does not verify the content; see `scrub`. */
  stat(hash: BlobHash): Promise<BlobStat | null>;

  /**
   * Reads the content or a range of it, in chunks that never cross a piece boundary and that the caller may keep. A
   * read in progress is not affected when the copy is restamped, replaced or (in a directory) deleted.
   *
   * With `lends`, a chunk is valid only until the next one is requested. Long reads then leave no garbage.
   *
   * @throws PolarisError BLOB_MISSING, BLOB_DAMAGED (with hash and piece), BAD_REQUEST for a range beyond the content.
   */
  read(hash: BlobHash, range?: ByteRange, lends?: boolean): AsyncIterable<Uint8Array>;

  /** The digests of all pieces, DIGEST_BYTES each, verified against the hash. A receiver checks pieces against them. */
  digests(hash: BlobHash): Promise<Uint8Array>;

  /** Raises the stamp to at least `stamp`, durably. False when there is no copy. */
  restamp(hash: BlobHash, stamp: LogIndex): Promise<boolean>;

  /**
   * Removes the copy if its stamp is below `index`; true when this call removed it. The check and the removal are
   * atomic for all processes, so a `put` or `restamp` that resolved with a stamp of `index` or more is never undone.
   */
  deleteBelow(hash: BlobHash, index: LogIndex): Promise<boolean>;

  /** Each blob once, in the order of the hashes. May miss blobs that are added or removed during the listing. */
  list(): AsyncIterable<BlobEntry>;

  /** Reads and verifies the complete copy, without caches. @throws PolarisError BLOB_DAMAGED or BLOB_MISSING. */
  scrub(hash: BlobHash): Promise<true>;

  /**
   * Scrubs the copy, and then creates a hard link to it at `path`. That file has the content, followed by the digests.
   * Returns false if the copy is not a file of its own. @throws PolarisError as `scrub`
   */
  link?(hash: BlobHash, path: string): Promise<boolean>;

  /**
   * Returns the path of the copy, or null if it is not a file of its own. The file is not verified, and may be renamed
   * or removed at any time (files/copy-reader.ts).
   */
  locate?(hash: BlobHash): Promise<string | null>;

  /** Scrubs the copy and removes it if it is damaged. True when removed. */
  discard(hash: BlobHash): Promise<boolean>;
}
