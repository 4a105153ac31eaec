/**
 * BlobBackend: the atomic steps that a directory and a bucket provide for storing copies.
 *
 * They differ in nothing else. `copies.ts` and `stamped-blob-store.ts` build the blob store from these steps, and are
 * tested with all of their interleavings.
 */
import type { BlobHash } from '../../../base/tables/handle.ts';
import type { LogIndex } from '../../../base/types.ts';
import type { Copy } from './copy-name.ts';

export interface BlobBackend {
  /** All copies of one blob. There is more than one only during a change, or after a crash during one. */
  copies(hash: BlobHash): Promise<Copy[]>;
  /** All copies of all blobs, in the order of their hashes. */
  all(): AsyncIterable<Copy>;
  /** Renames the copy to another stamp, replacing a copy with that name. False when it no longer exists. */
  restamp(copy: Copy, stamp: LogIndex): Promise<boolean>;
  /** Removes the copy with exactly this name. False when the backend knows that it did not exist. */
  remove(copy: Copy): Promise<boolean>;
  /**
   * Identifies the stored file or object, so that `removeOnly` can tell it from a replacement. Null when it is gone.
   */
  identify(copy: Copy): Promise<string | null>;
  /** Removes the copy only while it has this identity. */
  removeOnly(copy: Copy, identity: string): Promise<boolean>;
  /** Makes all changes to the names of this blob durable. */
  sync(hash: BlobHash): Promise<void>;
  /** Creates a hard link to the copy, if the backend has files. False when the copy no longer exists. */
  link?(copy: Copy, path: string): Promise<boolean>;
  /** Returns the path of the copy, if the backend has files. */
  pathOf?(copy: Copy): string;
  createUpload(): Promise<BlobUpload>;
  /** Null when the copy no longer exists. @throws PolarisError BLOB_DAMAGED when it cannot be a copy. */
  open(copy: Copy): Promise<OpenCopy | null>;
}

/** A copy that is being written. No reader can see it until it is published. */
export interface BlobUpload {
  /** The caller may reuse `bytes` when it resolves. */
  append(bytes: Uint8Array): Promise<void>;
  /** Makes the content durable, then gives it this name, replacing a copy with the same name. */
  publish(copy: Copy): Promise<void>;
  /** Removes what was written, if possible. Never throws, and does nothing after `publish`. */
  abort(): Promise<void>;
}

export interface OpenCopy {
  /**
   * Returns stored bytes `[start, end)`, or fewer if the copy is shorter; the caller may keep them. The backend may
   * prefetch up to `ahead`. Null when the copy is gone, which happens in a bucket and on NFS; a local file stays
   * readable while it is open.
   *
   * @param into memory for these bytes, which the backend may use for the result
   */
  read(start: number, end: number, ahead: number, into?: Uint8Array): Promise<Uint8Array | null>;
  close(): Promise<void>;
}
