/**
 * CodeCache: the sent code of a worker. Each version is fetched and unpacked once, and each host copies it into a
 * folder of its own (protocol/code-folder.ts), so no job runs in the cache.
 *
 * Nothing is synced. Each process of the node has its own directory and removes those of earlier ones, so files that a
 * crash has torn are never read.
 *
 * Invariants: a version has its name only when it is complete · a version that a host uses is not removed · a failure
 * is not cached.
 */

import { randomUUID } from 'node:crypto';
import { realpathSync } from 'node:fs';
import { rename } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { errorText, PolarisError } from '../../../base/errors.ts';
import { roomBytes } from '../../../base/system/disk-space.ts';
import { KIB, MIB } from '../../../base/units.ts';
import type { Archive } from '../../../jobtype/code/archive.ts';
import { TYPE_LIST } from '../../../jobtype/code/type-list.ts';
import type { TaskBlobs } from '../../../protocol/interfaces/env.ts';
import { measureDisk, withRoom } from '../../../raft/store/disk-room.ts';
import { isFunction, type JobCode } from '../../../state/model/job-code.ts';
import { openedDirOf } from '../function/opened-record.ts';
import type { CachedCode, CodeSetup } from '../protocol/code-folder.ts';
import { SetUpError } from '../protocol/set-up.ts';
import { removeFolder, unpack } from './code-files.ts';
import { ROOT_PREFIX, removeCopy, removeRoot, rootsIn, WRITTEN } from './code-removal.ts';
import { type PinnedType, pinInPlace } from './in-place-pins.ts';
import { linkWorkerPackages } from './worker-packages.ts';

/** Maximum number of unused versions in the cache: enough for the jobs and schedules of a busy day. */
export const CODE_CACHE_VERSIONS_MAX = 32;
/** Maximum disk space of the unused versions: enough for four of the largest size. */
export const CODE_CACHE_BYTES_MAX = 256 * MIB;
/** Time limit of a fetch: enough for the largest archive at 5 Mbit/s. */
const CODE_FETCH_MS = 120_000;
/** An archive is in memory until it is unpacked, so larger ones are fetched one at a time. */
const SMALL_ARCHIVE_BYTES = 4 * MIB;
/** Maximum disk overhead per file. */
const BLOCK_BYTES = 4 * KIB;

export interface CodeCacheOptions {
  readonly dataDir: string;
  readonly blobs: () => Pick<TaskBlobs, 'readBytes'>;
  /** Whether the node runs sent code. If not, every lease fails. */
  readonly takesCode: boolean;
  /** The working directory of the command. Set only in a local run. */
  readonly localCwd?: string | undefined;
  /** The files that jobs write into their copies are kept here. Defaults to `written` in the data directory. */
  readonly writtenDir?: string | undefined;
  /** Tests lower the following limits. */
  readonly versionsMax?: number;
  readonly bytesMax?: number;
  readonly fetchMs?: number;
}

/** One host's hold on a cached version, with the folder for its copy. */
interface CodeLease {
  /** Rejects with a SetUpError. `pinned` is set for a job type that runs in place. */
  readonly ready: Promise<CodeSetup & Partial<Pick<PinnedType, 'pinned'>>>;
  /** The cached files may be damaged, so the next lease fetches them again. */
  discard(): void;
  /** The host has ended: removes its folder, and keeps what the job has written there. Called once. */
  release(): void;
}

interface Entry {
  readonly unpacked: Promise<CachedCode>;
  /** Size on disk, or 0 until the version is unpacked. */
  bytes: number;
  users: number;
}

export class CodeCache {
  readonly #options: CodeCacheOptions;
  readonly #writtenDir: string;
  /** The cached versions by blob hash, least recently used first. */
  readonly #entries = new Map<string, Entry>();
  /** Writes and removals in progress. */
  readonly #writes = new Set<Promise<unknown>>();
  readonly #closing = new AbortController();
  #root: string | null = null;
  #folderCount = 0;
  /** Settles when the last large archive is unpacked. */
  #lastLarge: Promise<unknown> = Promise.resolve();

  constructor(options: CodeCacheOptions) {
    this.#options = options;
    this.#writtenDir = options.writtenDir ?? join(options.dataDir, WRITTEN);
    for (const root of rootsIn(options.dataDir)) this.#trackRemoval(removeRoot(root, this.#writtenDir));
  }

  lease(code: JobCode): CodeLease {
    const { hash } = code.handle;
    const entry = this.#entries.get(hash) ?? this.#add(code);
    // The name must be unique across processes, since the job's written files are kept under it.
    const name = `job-${new Date().toISOString().replace(/[-:]|\..*/g, '')}-${randomUUID().slice(0, 8)}`;
    const discard = (): void => {
      if (this.#entries.get(hash) === entry) this.#entries.delete(hash);
    };
    entry.users += 1;
    const ready = entry.unpacked.then(async (cached) => {
      await this.#withRoom(entry.bytes, async () => {});
      const { manifest } = cached;
      const directory = join(this.#openRoot(), name);
      const { localCwd, dataDir } = this.#options;
      const lateList = join(this.#openRoot(), `${cached.version}.late.jsonl`);
      const inPlace = manifest.entry === TYPE_LIST ? await pinInPlace(cached.source, dataDir, lateList) : null;
      const isInPlace = inPlace !== null || (isFunction(manifest) && manifest.hasFolder !== true);
      const local = isInPlace ? localCwd : undefined;
      const watched = localCwd === undefined ? {} : { openedDir: openedDirOf(dataDir) };
      const keptIn = join(this.#writtenDir, name);
      return {
        ...cached,
        ...watched,
        ...inPlace,
        directory,
        keptIn,
        cwd: local ?? join(directory, manifest.cwd ?? ''),
      };
    });
    entry.unpacked.catch(discard);
    return {
      ready: ready.catch((thrown) => Promise.reject(setUpErrorOf(thrown, 'unpacked'))),
      discard,
      release: () => {
        if (this.#root !== null) this.#trackRemoval(removeCopy(join(this.#root, name), this.#writtenDir));
        this.#release(hash, entry);
      },
    };
  }

  /** Removes all code. Resolves when nothing is written any more. */
  async close(): Promise<void> {
    this.#closing.abort();
    await Promise.allSettled(this.#writes);
    if (this.#root !== null) await removeRoot(this.#root, this.#writtenDir).catch(() => {});
  }

  #add(code: JobCode): Entry {
    const load = async (): Promise<CachedCode> => {
      const archive = await this.#fetch(code).catch((thrown) => Promise.reject(setUpErrorOf(thrown, 'fetched')));
      const bytes = archive.contentBytes + archive.files.length * BLOCK_BYTES;
      const cached = await this.#withRoom(bytes, () => this.#track(this.#unpack(archive)));
      entry.bytes = bytes;
      this.#trim();
      return cached;
    };
    const isLarge = code.handle.bytes > SMALL_ARCHIVE_BYTES;
    const entry: Entry = { unpacked: isLarge ? this.#lastLarge.then(load, load) : load(), bytes: 0, users: 0 };
    if (isLarge) this.#lastLarge = entry.unpacked;
    this.#entries.set(code.handle.hash, entry);
    return entry;
  }

  async #fetch({ handle, version }: JobCode): Promise<Archive> {
    const { blobs, takesCode, fetchMs = CODE_FETCH_MS } = this.#options;
    if (!takesCode) throw new SetUpError('this node runs no sent code (--no-code)', { isLasting: false });
    const settled = new AbortController();
    const timeout = sleep(fetchMs, null, { signal: settled.signal, ref: false }).then(() => {
      throw new Error(`it has not arrived after ${fetchMs} ms`);
    });
    const fetched = Promise.all([
      blobs().readBytes(handle, { start: 0, end: handle.bytes }),
      import('../../../jobtype/code/code-blob.ts'),
    ]);
    const [bytes, { readCode }] = await Promise.race([fetched, timeout]).finally(() => settled.abort());
    return readCode(bytes, version);
  }

  async #unpack({ manifest, files, version }: Archive): Promise<CachedCode> {
    const source = join(this.#openRoot(), `version-${++this.#folderCount}`);
    const partial = `${source}.partial`;
    try {
      const listed = await unpack(files, partial, this.#closing.signal);
      await rename(partial, source);
      return { source, manifest, version, files: listed };
    } catch (thrown) {
      await removeFolder(partial);
      throw thrown;
    }
  }

  /**
   * Runs `write` if the disk has room. Evicts unused versions first if space is short.
   * @throws PolarisError BLOB_STORE_FULL
   */
  async #withRoom<T>(bytes: number, write: () => Promise<T>): Promise<T> {
    const { dataDir } = this.#options;
    const space = await measureDisk(dataDir);
    if (space !== null && roomBytes(space) < bytes) this.#trim(0);
    return withRoom(dataDir, bytes, write);
  }

  #release(hash: string, entry: Entry): void {
    entry.users -= 1;
    if (this.#entries.get(hash) === entry) {
      this.#entries.delete(hash);
      this.#entries.set(hash, entry);
      this.#trim();
    } else if (entry.users === 0) this.#removeVersion(entry);
  }

  #trim(versionsMax = this.#options.versionsMax ?? CODE_CACHE_VERSIONS_MAX): void {
    const { bytesMax = CODE_CACHE_BYTES_MAX } = this.#options;
    const unused = [...this.#entries].filter(([, { users }]) => users === 0);
    let bytes = unused.reduce((sum, [, entry]) => sum + entry.bytes, 0);
    for (const [at, [hash, entry]] of unused.entries()) {
      if (unused.length - at <= versionsMax && bytes <= bytesMax) return;
      bytes -= entry.bytes;
      this.#entries.delete(hash);
      this.#removeVersion(entry);
    }
  }

  #removeVersion({ unpacked }: Entry): void {
    // A version that failed to unpack has left no files.
    unpacked.then(({ source }) => this.#trackRemoval(removeFolder(source))).catch(() => {});
  }

  /** Ignores a failed removal, since the next start removes the leftovers. */
  #trackRemoval(removal: Promise<void>): void {
    void this.#track(removal.catch(() => {}));
  }

  #track<T>(write: Promise<T>): Promise<T> {
    this.#writes.add(write);
    return write.finally(() => this.#writes.delete(write));
  }

  /** The directory of this process. Sent modules find the packages that they share with their host there. */
  #openRoot(): string {
    this.#closing.signal.throwIfAborted();
    this.#root ??= join(realpathSync(this.#options.dataDir), 'code', `${ROOT_PREFIX}${randomUUID()}`);
    // Check the links on every call, since an operator may have removed them to free space.
    linkWorkerPackages(this.#root);
    return this.#root;
  }
}

/**
 * Wraps an error as a SetUpError. It is lasting only if the archive was refused, since a retry may fix anything else.
 */
function setUpErrorOf(thrown: unknown, step: 'fetched' | 'unpacked'): SetUpError {
  if (thrown instanceof SetUpError) return thrown;
  const isLasting = thrown instanceof PolarisError && thrown.code === 'BAD_CODE';
  const detail = thrown instanceof PolarisError ? thrown.detail : errorText(thrown);
  return new SetUpError(`the code cannot be ${isLasting ? 'unpacked' : step}: ${detail}`, { isLasting, cause: thrown });
}
