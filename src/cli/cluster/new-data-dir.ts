/**
 * Creates a data directory from a backup, completely or not at all.
 *
 * The data is written to a subfolder, because the directory itself may be a mount point, which cannot be renamed. Then the
 * mark, the blobs and the log are moved up, in this order: a node that starts in between finds a mark without a log and
 * refuses to run. The remains of an interrupted restore are removed by the next one.
 *
 * Invariant: a directory with other files is never changed.
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { errorText, PolarisError } from '../../base/errors.ts';
import type { LogIndex } from '../../base/types.ts';
import { type Backup, type RestoreTarget, restoreBatch } from '../../node/core/backup.ts';
import { decodeImage } from '../../node/core/membership/roster.ts';
import { systemPrng } from '../../node/system-env.ts';
import { openLevelStore } from '../../raft/store/level-store.ts';
import { makePrivate } from '../../raft/store/private-directory.ts';
import { syncDirectory } from '../../raft/store/sync-mark.ts';
import type { Store, StoreBatch } from '../../raft/store/types.ts';
import { decodeState } from '../../state/registries/state-snapshot.ts';

const UNFINISHED = '.restoring';

export interface NewDataDir {
  readonly index: LogIndex;
  readonly jobs: number;
  readonly paused: number;
}

/**
 * @param addData stores the blobs that the state refers to, before the directory becomes valid. It may add the folder
 * `blobs` to the unfinished directory; `stamp` is the index at which the new log begins.
 * @throws PolarisError DATA_DIR_NOT_EMPTY, BAD_BACKUP, FILE_FAILED, DISK_FAILED, and errors of `addData`.
 */
export async function writeNewDataDir(
  directory: string,
  backup: Backup,
  target: Omit<RestoreTarget, 'instanceId'>,
  addData: (unfinished: string, stamp: LogIndex) => Promise<void>,
): Promise<NewDataDir> {
  const dir = resolve(directory);
  const unfinished = join(dir, UNFINISHED);
  onDisk(dir, () => clear(dir, unfinished));
  try {
    const { store, contents } = await openLevelStore(unfinished, { prng: systemPrng });
    let batch: StoreBatch;
    try {
      batch = restoreBatch(backup, { ...target, instanceId: contents.instanceId });
      await write(store, batch);
    } finally {
      await store.close();
    }
    const summary = summaryOf(batch);
    await addData(unfinished, summary.index);
    onDisk(dir, () => moveUp(dir, unfinished));
    return summary;
  } catch (thrown) {
    onDisk(dir, () => rmSync(unfinished, { recursive: true, force: true }));
    throw thrown;
  }
}

/** Leaves an empty, private directory whose creation is synced. */
function clear(dir: string, unfinished: string): void {
  const firstMade = mkdirSync(dir, { recursive: true, mode: 0o700 });
  if (firstMade !== undefined) {
    for (let path = dir; path.length >= firstMade.length; path = dirname(path)) syncDirectory(dirname(path));
  }
  const found = readdirSync(dir).filter((name) => name !== UNFINISHED);
  if (found.length > 0) {
    throw new PolarisError('DATA_DIR_NOT_EMPTY', `${dir} is not empty: it holds ${found.slice(0, 3).join(', ')}`);
  }
  rmSync(unfinished, { recursive: true, force: true });
  makePrivate(dir);
}

function moveUp(dir: string, unfinished: string): void {
  for (const part of ['mark', 'blobs', 'log']) {
    if (!existsSync(join(unfinished, part))) continue;
    renameSync(join(unfinished, part), join(dir, part));
    syncDirectory(dir);
  }
  rmSync(unfinished, { recursive: true, force: true });
  syncDirectory(dir);
}

function write(store: Store, batch: StoreBatch): Promise<void> {
  return new Promise((done, fail) => store.write(batch, (error) => (error === null ? done() : fail(error))));
}

function summaryOf({ snapshot }: StoreBatch): NewDataDir {
  if (!snapshot) return { index: 0, jobs: 0, paused: 0 };
  const { jobs } = decodeState(decodeImage(snapshot.data).table);
  return { index: snapshot.meta.index, jobs: jobs.length, paused: jobs.filter((job) => job.state === 'paused').length };
}

function onDisk(dir: string, run: () => void): void {
  try {
    run();
  } catch (cause) {
    if (cause instanceof PolarisError) throw cause;
    throw new PolarisError('FILE_FAILED', `${dir}: ${errorText(cause)}`, { cause });
  }
}
