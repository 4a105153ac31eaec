/**
 * StoppedNode: the data directory of a voter that does not run, as the source of a backup.
 *
 * LevelDB writes to each database that it opens, so both databases are read from temporary copies. The lock of the
 * original is held meanwhile, through a symbolic link to its file.
 *
 * Invariants: nothing in the directory changes · no node runs on it while it is open.
 */

import { constants, existsSync } from 'node:fs';
import { access, cp, mkdir, mkdtemp, realpath, rm, symlink } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { basename, join } from 'node:path';
import { errorText, PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { SILENT } from '../../base/logging/logger.ts';
import type { BlobHash } from '../../base/tables/handle.ts';
import type { BackupSource } from '../../client/backup/archive-source.ts';
import { readFileBlobs } from '../../data/blobs/files/file-blobs.ts';
import { SmallBlobStore } from '../../data/blobs/small/small-blob-store.ts';
import { SmallCopies } from '../../data/blobs/small/small-copies.ts';
import type { BlobStore } from '../../data/blobs/store/blob-store.ts';
import { backupOfLog, encodeBackup } from '../../node/core/backup.ts';
import { commandOf } from '../../node/core/membership/roster.ts';
import { systemPrng } from '../../node/system-env.ts';
import { openLevelStore } from '../../raft/store/level-store.ts';
import { inlineOutputsIn } from '../../state/commands/table.ts';

const LOCK = 'LOCK';

interface StoppedNode extends BackupSource {
  /** False if the node kept its blobs in a shared directory or bucket. */
  readonly hasBlobs: boolean;
  /** The number of entries at the end of its log that the node did not know to be committed. */
  readonly unconfirmed: number;
}

/** @throws PolarisError USAGE, DATA_DIR_BUSY, LOG_DAMAGED, FILE_FAILED, and errors of `use` */
export async function withStoppedNode<T>(directory: string, use: (node: StoppedNode) => Promise<T>): Promise<T> {
  if (!existsSync(join(directory, 'log', 'CURRENT'))) {
    throw new PolarisError('USAGE', `${directory} is not the data directory of a node: it has no log`);
  }
  const dir = await realpath(directory);
  const scratch = await mkdtemp(join(tmpdir(), 'polaris-backup-'));
  const opened: { close(): Promise<void> }[] = [];
  try {
    opened.push(await lock(dir, join(scratch, 'lock')));
    await copyDatabases(dir, scratch);
    const { store, contents } = await openLevelStore(scratch, { prng: systemPrng });
    await store.close();
    const backup = backupOfLog(contents);
    if (backup === null) {
      throw new PolarisError('USAGE', `${directory} has no state: its node was a worker, or never became a member`);
    }
    const small = new SmallCopies(join(scratch, 'small-blobs'), SILENT);
    opened.push(small);
    // A node that has crashed has its last inline outputs only in the log.
    for (const entry of contents.entries) {
      for (const { handle, content } of inlineOutputsIn(commandOf(entry)))
        small.keep(handle.hash, content, entry.index);
    }
    const hasBlobs = existsSync(join(dir, 'blobs'));
    const files = readFileBlobs(hasBlobs ? await realpath(join(dir, 'blobs')) : join(dir, 'blobs'));
    const blobs = new SmallBlobStore(small, files, async () => false);
    const bytes = encodeBackup(backup);
    return await use({
      hasBlobs,
      unconfirmed: backup.index - Math.max(contents.hardState?.commit ?? 0, contents.snapshot?.meta.index ?? 0),
      backup: async () => bytes,
      backupBlob: async (hash) => ({ body: readIntact(blobs, hash) }),
    });
  } finally {
    for (const one of opened.toReversed()) await one.close();
    await rm(scratch, { recursive: true, force: true });
  }
}

/** Opens an empty store in `own`, whose lock file is that of the node. A directory without that file is a copy. */
async function lock(dir: string, own: string): Promise<{ close(): Promise<void> }> {
  const original = join(dir, 'log', LOCK);
  await mkdir(join(own, 'log'), { recursive: true });
  if (existsSync(original)) {
    await access(original, constants.W_OK).catch((cause: unknown) => {
      const detail = `${dir} cannot be locked (${errorText(cause)}): stop its node, and name a writable copy of it`;
      throw new PolarisError('FILE_FAILED', detail, { cause });
    });
    await symlink(original, join(own, 'log', LOCK));
  }
  try {
    return (await openLevelStore(own, { prng: systemPrng })).store;
  } catch (cause) {
    if (!hasCode(cause, 'DATA_DIR_BUSY')) throw cause;
    throw new PolarisError('DATA_DIR_BUSY', `a node runs on ${dir}: stop it first`, { cause });
  }
}

async function copyDatabases(dir: string, scratch: string): Promise<void> {
  // Skip the lock file: a process that closes any descriptor of it loses its lock.
  const filter = (path: string): boolean => basename(path) !== LOCK;
  const options = { recursive: true, dereference: true, mode: constants.COPYFILE_FICLONE, filter };
  for (const name of ['log', 'mark', 'damaged', 'small-blobs']) {
    if (!existsSync(join(dir, name))) continue;
    await cp(join(dir, name), join(scratch, name), options).catch((cause: unknown) => {
      const detail = `${join(dir, name)} cannot be copied to ${tmpdir()}, which TMPDIR sets: ${errorText(cause)}`;
      throw new PolarisError('FILE_FAILED', detail, { cause });
    });
  }
}

/** A damaged copy counts as missing, since no other node can replace it. */
async function* readIntact(blobs: BlobStore, hash: BlobHash): AsyncGenerator<Uint8Array> {
  try {
    yield* blobs.read(hash);
  } catch (cause) {
    if (!hasCode(cause, 'BLOB_DAMAGED')) throw cause;
    throw new PolarisError('BLOB_MISSING', cause.detail, { cause });
  }
}
