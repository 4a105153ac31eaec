/**
 * A backup with the blobs that its state refers to, as one file of any size.
 *
 * Layout, big-endian: magic, 8 bytes | format u32 | contents of the blobs | index: hash, 32 bytes, offset u64 and
 * length u64 of each blob | a backup without blobs, from `node/core/backup.ts` | number of blobs u64 | length of that
 * backup u64 | SHA-256 of the index and all that follows it. A blob that should be in the file, but of which there was
 * no copy, has the offset 0.
 *
 * The end describes the file, so it can be written to a pipe without knowing what will be read. Contents are checked by
 * their hashes when they are read. The magic is that of all backups, and the format tells them apart.
 */

import { hash } from 'node:crypto';
import { type FileHandle, open } from 'node:fs/promises';
import { BLOB_PIECE_BYTES } from '../../base/limits.ts';
import type { BlobHash } from '../../base/tables/handle.ts';
import { MIB } from '../../base/units.ts';
import { BACKUP_FORMAT_AT, BACKUP_MAGIC, type Backup, badBackup, decodeBackup } from '../../node/core/backup.ts';

/** Far larger than any replicated state, and small enough to hold a few copies in memory. Also limits the index. */
export const BACKUP_BYTES_MAX = 512 * MIB;

export const ARCHIVE_FORMAT = 2;
const HEAD_BYTES = BACKUP_FORMAT_AT + 4;
const HASH_BYTES = 32;
const ENTRY_BYTES = HASH_BYTES + 16;
const TRAILER_BYTES = 16 + HASH_BYTES;

/** Where a blob is in the file. */
export interface ArchivedBlob {
  readonly offset: number;
  readonly bytes: number;
}

/** The entry of the index for a blob of which there was no copy. */
export const LOST_BLOB: ArchivedBlob = { offset: 0, bytes: 0 };

export function archiveHead(): Buffer {
  const head = Buffer.alloc(HEAD_BYTES);
  BACKUP_MAGIC.copy(head);
  head.writeUInt32BE(ARCHIVE_FORMAT, BACKUP_FORMAT_AT);
  return head;
}

/** Encodes the end of the file: index, state and trailer. @param state from `encodeBackup`. */
export function archiveEnd(blobs: ReadonlyMap<BlobHash, ArchivedBlob>, state: Uint8Array): Buffer {
  const index = Buffer.alloc(blobs.size * ENTRY_BYTES);
  let at = 0;
  for (const [hash, { offset, bytes }] of blobs) {
    index.write(hash, at, 'hex');
    index.writeBigUInt64BE(BigInt(offset), at + HASH_BYTES);
    index.writeBigUInt64BE(BigInt(bytes), at + HASH_BYTES + 8);
    at += ENTRY_BYTES;
  }
  const lengths = Buffer.alloc(16);
  lengths.writeBigUInt64BE(BigInt(blobs.size));
  lengths.writeBigUInt64BE(BigInt(state.length), 8);
  const described = Buffer.concat([index, state, lengths]);
  return Buffer.concat([described, hash('sha256', described, 'buffer')]);
}

/** A backup file of either format. */
export class BackupFile {
  readonly backup: Backup;
  readonly blobs = new Map<BlobHash, ArchivedBlob>();
  /** The blobs that should be in the file, but of which there was no copy. */
  readonly lost = new Set<BlobHash>();
  readonly #file: FileHandle;

  private constructor(file: FileHandle, backup: Backup, index: ReadonlyMap<BlobHash, ArchivedBlob>) {
    this.#file = file;
    this.backup = backup;
    for (const [hash, blob] of index) {
      if (blob.offset === LOST_BLOB.offset) this.lost.add(hash);
      else this.blobs.set(hash, blob);
    }
  }

  /** Opens a backup, which the caller must close. @throws PolarisError BAD_BACKUP, and errors of the file system */
  static async open(path: string): Promise<BackupFile> {
    let file: FileHandle | undefined;
    try {
      file = await open(path, 'r');
      const { size } = await file.stat();
      const head = await readAt(file, 0, Math.min(size, HEAD_BYTES));
      if (head.equals(archiveHead())) return new BackupFile(file, ...(await readEnd(file, size)));
      if (size > BACKUP_BYTES_MAX) throw badBackup('it is too large');
      return new BackupFile(file, decodeBackup(await readAt(file, 0, size)), new Map());
    } catch (thrown) {
      await file?.close();
      throw thrown;
    }
  }

  /** The content of a blob, unverified. */
  async *read({ offset, bytes }: ArchivedBlob): AsyncGenerator<Uint8Array> {
    for (let at = 0; at < bytes; at += BLOB_PIECE_BYTES) {
      yield await readAt(this.#file, offset + at, Math.min(BLOB_PIECE_BYTES, bytes - at));
    }
  }

  close(): Promise<void> {
    return this.#file.close();
  }
}

async function readEnd(file: FileHandle, size: number): Promise<[Backup, Map<BlobHash, ArchivedBlob>]> {
  const trailerAt = size - TRAILER_BYTES;
  if (trailerAt < HEAD_BYTES) throw badBackup('it is truncated');
  const trailer = await readAt(file, trailerAt, TRAILER_BYTES);
  const indexBytes = Number(trailer.readBigUInt64BE()) * ENTRY_BYTES;
  const stateBytes = Number(trailer.readBigUInt64BE(8));
  const indexAt = trailerAt - stateBytes - indexBytes;
  if (!(indexAt >= HEAD_BYTES && indexBytes <= BACKUP_BYTES_MAX && stateBytes <= BACKUP_BYTES_MAX)) {
    throw badBackup('its end is not that of a backup, so it was truncated or changed');
  }
  const described = await readAt(file, indexAt, size - HASH_BYTES - indexAt);
  if (!hash('sha256', described, 'buffer').equals(trailer.subarray(16))) {
    throw badBackup('its checksum does not match, so it was truncated or changed');
  }
  const blobs = new Map<BlobHash, ArchivedBlob>();
  for (let at = 0; at < indexBytes; at += ENTRY_BYTES) {
    const offset = Number(described.readBigUInt64BE(at + HASH_BYTES));
    const bytes = Number(described.readBigUInt64BE(at + HASH_BYTES + 8));
    blobs.set(described.toString('hex', at, at + HASH_BYTES), { offset, bytes });
  }
  return [decodeBackup(described.subarray(indexBytes, indexBytes + stateBytes)), blobs];
}

async function readAt(file: FileHandle, position: number, length: number): Promise<Buffer> {
  const bytes = Buffer.allocUnsafeSlow(length);
  for (let filled = 0; filled < length; ) {
    const { bytesRead } = await file.read(bytes, filled, length - filled, position + filled);
    if (bytesRead === 0) throw badBackup('it ended while it was read');
    filled += bytesRead;
  }
  return bytes;
}
