/**
 * FileBackend: copies as files in a directory, `<first three digits of the hash>/<name>`, written under `unfinished/`
 * and then renamed.
 *
 * Rename and unlink are atomic for all processes that have the directory open, also over a network file system with
 * POSIX rename, so nodes can share a directory. Finding a copy lists the folder of its shard: 0.3 ms with a million
 * blobs and 4,096 shards (7 ms with 256 shards; a second level would need 65,536 folders).
 *
 * Nothing outside the directory is read or written: paths are built from validated hashes only, symbolic links are
 * refused, and only regular files count as copies.
 *
 * Invariants: a file is synced before it is renamed to its copy name · the folder is synced before a change of names is
 * reported as durable.
 */

import { constants, type FileHandle, link, lstat, open, readdir, rename, unlink } from 'node:fs/promises';
import { join } from 'node:path';
import { errorCodeOf } from '../../../base/errors.ts';
import type { BlobHash } from '../../../base/tables/handle.ts';
import type { LogIndex } from '../../../base/types.ts';
import type { BlobBackend, BlobUpload, OpenCopy } from '../store/blob-backend.ts';
import { type Copy, copyOf, nameOf } from '../store/copy-name.ts';
import { damagedBlob, storedBytes } from '../store/pieces.ts';
import { FileUpload, openFile } from './file-copy.ts';
import { fileError, isGone, nullIfGone, unlessGone } from './file-errors.ts';
import { checkFolder, makeFolder, namesIn, syncFolder } from './folders.ts';
import type { UnfinishedFiles } from './unfinished-files.ts';

/** O_NONBLOCK: opening a FIFO would block. O_NOFOLLOW: a symbolic link could lead outside the directory. */
const READ_FLAGS = constants.O_RDONLY | constants.O_NOFOLLOW | constants.O_NONBLOCK;
const SHARD_DIGITS = 3;
const SHARD = /^[0-9a-f]{3}$/;

export class FileBackend implements BlobBackend {
  readonly #root: string;
  readonly #unfinished: UnfinishedFiles;
  /** Shard folders that were made durable. */
  readonly #shards = new Set<string>();

  /** @param root an absolute path without symbolic links. */
  constructor(root: string, unfinished: UnfinishedFiles) {
    this.#root = root;
    this.#unfinished = unfinished;
  }

  async copies(hash: BlobHash): Promise<Copy[]> {
    const prefix = `${hash}.`;
    const names = await namesIn(this.#folderOf(hash));
    const listed = names.flatMap((name) => (name.startsWith(prefix) ? (copyOf(name) ?? []) : []));
    // NFS lists a file for up to a minute after another node has renamed or removed it.
    const identities = await Promise.all(listed.map((copy) => this.identify(copy)));
    return listed.filter((_, at) => identities[at] !== null);
  }

  async *all(): AsyncGenerator<Copy> {
    const shards = await readdir(this.#root).catch((cause) => {
      throw fileError(`reading ${this.#root}`, cause);
    });
    for (const shard of shards.filter((name) => SHARD.test(name)).sort()) {
      const names = await namesIn(join(this.#root, shard));
      for (const name of names.sort()) {
        const copy = copyOf(name);
        if (copy !== null && shardOf(copy.hash) === shard) yield copy;
      }
    }
  }

  restamp(copy: Copy, stamp: LogIndex): Promise<boolean> {
    return unlessGone(`renaming ${nameOf(copy)}`, rename(this.pathOf(copy), this.pathOf({ ...copy, stamp })));
  }

  remove(copy: Copy): Promise<boolean> {
    return unlessGone(`removing ${nameOf(copy)}`, unlink(this.pathOf(copy)));
  }

  link(copy: Copy, path: string): Promise<boolean> {
    return unlessGone(`linking ${nameOf(copy)}`, link(this.pathOf(copy), path));
  }

  pathOf(copy: Copy): string {
    return join(this.#folderOf(copy.hash), nameOf(copy));
  }

  async identify(copy: Copy): Promise<string | null> {
    return identityOf(this.pathOf(copy));
  }

  /**
   * No system call removes a name only while it refers to a certain file. So the file is moved aside, checked there,
   * and moved back if an intact copy was published in the meantime. After a crash in between, the next open moves it
   * back.
   */
  async removeOnly(copy: Copy, identity: string): Promise<boolean> {
    const aside = this.#unfinished.asidePath(nameOf(copy));
    if (!(await unlessGone(`moving ${nameOf(copy)} aside`, rename(this.pathOf(copy), aside)))) return false;
    if ((await identityOf(aside)) === identity) return unlessGone(`removing ${nameOf(copy)}`, unlink(aside));
    await this.putBack(aside, copy);
    return false;
  }

  sync(hash: BlobHash): Promise<void> {
    return syncFolder(this.#folderOf(hash));
  }

  async createUpload(): Promise<BlobUpload> {
    const { path, file } = await this.#unfinished.create();
    return new FileUpload(path, file, async (copy) => {
      await this.#makeShard(copy);
      return this.pathOf(copy);
    });
  }

  async open(copy: Copy): Promise<OpenCopy | null> {
    let file: FileHandle;
    try {
      file = await open(this.pathOf(copy), READ_FLAGS);
    } catch (cause) {
      if (isGone(cause)) return null;
      if (errorCodeOf(cause) === 'ELOOP')
        throw damagedBlob(copy.hash, 'it is a symbolic link, which is not followed', cause);
      throw fileError(`opening ${nameOf(copy)}`, cause);
    }
    try {
      const stats = await file.stat();
      if (!stats.isFile()) throw damagedBlob(copy.hash, 'it is not a regular file');
      const expected = storedBytes(copy.bytes);
      if (stats.size !== expected) {
        throw damagedBlob(copy.hash, `it has ${stats.size} bytes on disk instead of ${expected}`);
      }
      return openFile(file, copy);
    } catch (thrown) {
      await file.close();
      if (isGone(thrown)) return null;
      throw thrown;
    }
  }

  /** Moves a file back that `removeOnly` has moved aside, perhaps before a crash. */
  async putBack(aside: string, copy: Copy): Promise<void> {
    await this.#makeShard(copy);
    await unlessGone(`moving ${nameOf(copy)} back`, rename(aside, this.pathOf(copy)));
    await this.sync(copy.hash);
  }

  #folderOf(hash: BlobHash): string {
    return join(this.#root, shardOf(hash));
  }

  async #makeShard({ hash }: Copy): Promise<void> {
    const path = this.#folderOf(hash);
    // Checked each time: the folder may have been replaced by a link, or the whole directory by a new one.
    if (this.#shards.has(path) && (await unlessGone(`reading ${path}`, checkFolder(path)))) return;
    await makeFolder(path);
    this.#shards.add(path);
  }
}

function shardOf(hash: BlobHash): string {
  return hash.slice(0, SHARD_DIGITS);
}

/** Identifies a file by device, inode and modification time. The time is needed because inodes are reused. */
async function identityOf(path: string): Promise<string | null> {
  const stats = await lstat(path, { bigint: true }).catch(nullIfGone(`reading the attributes of ${path}`));
  return stats && `${stats.dev}:${stats.ino}:${stats.mtimeNs}`;
}
