/**
 * Atomic file writes: readers see the old file or the complete new one, also after a power failure. The data goes to a
 * temporary file in the same directory, which is synced and then renamed.
 *
 * Only a regular file is ever replaced: links are followed, and a pipe or a device is written into.
 */

import { randomBytes } from 'node:crypto';
import { constants, renameSync, rmSync } from 'node:fs';
import { type FileHandle, lstat, open, readlink, realpath, stat } from 'node:fs/promises';
import { basename, dirname, isAbsolute, join } from 'node:path';
import { isatty } from 'node:tty';
import { errorText, PolarisError } from '../../../base/errors.ts';
import { MIB } from '../../../base/units.ts';
import { syncDirectory } from '../../../raft/store/sync-mark.ts';
import { writePiece } from '../../spool.ts';
import { BLOB_UNSYNCED_BYTES_MAX } from './file-copy.ts';

/** Only the owner may read the file, since job metadata and datasets may be confidential. */
const OWNER_ONLY = 0o600;
/** Maximum number of symbolic links to follow, the same as in Linux. */
const LINK_HOPS = 40;
/** Size of a write. Each one costs two thread switches, which take longer than writing a packet of a download. */
const WRITE_BYTES = 1 * MIB;

type Source = Iterable<Uint8Array> | AsyncIterable<Uint8Array>;
type Fail = (cause: unknown) => never;

/** @throws PolarisError FILE_FAILED, and any error of the source. The temporary file is removed. */
export async function writeFileAtomic(path: string, source: Source): Promise<void> {
  const fail = (cause: unknown): never => {
    throw new PolarisError('FILE_FAILED', `${path} cannot be written: ${errorText(cause)}`, { cause });
  };
  const target = await replaceable(path).catch(fail);
  await (target === null ? writeInto(path, source, fail) : replace(target, source, fail));
}

/** The regular file to which the path leads, which need not exist. Null if it leads to anything else. */
async function replaceable(path: string): Promise<string | null> {
  // `stat` also fails on a link that the system forbids following, such as another user's link in /tmp.
  if ((await stat(path).catch(unlessMissing))?.isFile() === false) return null;
  let next = path;
  for (let hop = 0; hop <= LINK_HOPS; hop++) {
    const directory = await realpath(dirname(next));
    // /dev/stdout leads through /proc to a file that the shell has opened, perhaps for appending. Do not replace it.
    if (directory.startsWith('/proc/')) return null;
    const entry = join(directory, basename(next));
    if ((await lstat(entry).catch(unlessMissing))?.isSymbolicLink() !== true) return entry;
    const link = await readlink(entry);
    // `join` would resolve `..` without regard to links.
    next = isAbsolute(link) ? link : `${directory}/${link}`;
  }
  throw new Error('too many levels of symbolic links');
}

function unlessMissing(thrown: NodeJS.ErrnoException): null {
  if (thrown.code === 'ENOENT') return null;
  throw thrown;
}

async function writeInto(path: string, source: Source, fail: Fail): Promise<void> {
  const file = await open(path, constants.O_WRONLY | constants.O_APPEND | constants.O_NOCTTY).catch(fail);
  try {
    // Refuse a terminal, since escape codes are filtered only on stdout.
    if (isatty(file.fd)) fail(new Error('it is a terminal; name - for stdout'));
    for await (const chunk of source) await writePiece(file, chunk).catch(fail);
  } finally {
    await file.close();
  }
}

async function replace(target: string, source: Source, fail: Fail): Promise<void> {
  // Process ids repeat in containers, so a killed or a concurrent command may have a part with the same one.
  const temporary = `${target}.${process.pid}-${randomBytes(4).toString('hex')}.part`;
  const file = await open(temporary, 'wx', OWNER_ONLY).catch(fail);
  try {
    try {
      await writeJoined(file, source, fail);
      await file.sync().catch(fail);
    } finally {
      await file.close();
    }
    try {
      renameSync(temporary, target);
      syncDirectory(dirname(target));
    } catch (cause) {
      fail(cause);
    }
  } catch (thrown) {
    rmSync(temporary, { force: true });
    throw thrown;
  }
}

/**
 * Syncs while it writes, since flushing gigabytes at once would stall the log syncs of a node on this machine. The
 * source may lend its chunks.
 */
async function writeJoined(file: FileHandle, source: Source, fail: Fail): Promise<void> {
  // One buffer is filled while the other is written.
  let [joined, other] = [Buffer.allocUnsafeSlow(WRITE_BYTES), Buffer.allocUnsafeSlow(WRITE_BYTES)];
  let filled = 0;
  let unsyncedBytes = 0;
  // A failure surfaces when one of these promises is awaited before the next write or sync.
  let writing = Promise.resolve();
  let syncing = Promise.resolve();
  const write = async (piece: Uint8Array): Promise<void> => {
    await writePiece(file, piece);
    unsyncedBytes += piece.length;
    if (unsyncedBytes < BLOB_UNSYNCED_BYTES_MAX / 2) return;
    await syncing;
    unsyncedBytes = 0;
    syncing = file.datasync();
    syncing.catch(() => {});
  };
  for await (const chunk of source) {
    for (let at = 0; at < chunk.length; ) {
      const taken = Math.min(WRITE_BYTES - filled, chunk.length - at);
      joined.set(chunk.subarray(at, at + taken), filled);
      at += taken;
      filled += taken;
      if (filled < WRITE_BYTES) continue;
      await writing.catch(fail);
      writing = write(joined);
      writing.catch(() => {});
      [joined, other] = [other, joined];
      filled = 0;
    }
  }
  await writing.catch(fail);
  await writePiece(file, joined.subarray(0, filled)).catch(fail);
  await syncing.catch(fail);
}
