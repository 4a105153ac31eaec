/**
 * Creates a data directory from a backup, completely or not at all.
 *
 * The data is written to a subfolder, because the directory itself may be a mount point, which cannot be renamed. Then
 * the mark, the blobs and the log are moved up, in this order: a node that starts in between finds a mark without a log
 * and refuses to run. The remains of an interrupted restore are removed by the next one.
 *
 * Invariant: a directory with other files is never changed.
 */
import { existsSync, mkdirSync, readdirSync, renameSync, rmSync } from 'node:fs';
import { dirname, join, resolve } from 'node:path';
import { promisify } from 'node:util';
import { must } from '../../base/assert.ts';
import { errorText, PolarisError } from '../../base/errors.ts';
import type { LogIndex } from '../../base/types.ts';
import { type Backup, type RestoreTarget, restoreBatch, tableOf } from '../../node/core/backup.ts';
import { decodeImage } from '../../node/core/membership/roster.ts';
import { systemPrng } from '../../node/system-env.ts';
import type { LostData } from '../../protocol/api/cluster.ts';
import { openLevelStore } from '../../raft/store/level-store.ts';
import { makePrivate } from '../../raft/store/private-directory.ts';
import { syncDirectory } from '../../raft/store/sync-mark.ts';
import type { StoreBatch } from '../../raft/store/types.ts';
import type { StateView } from '../../state/model/views.ts';
import { decodeState } from '../../state/registries/state-snapshot.ts';
import type { AbsentBlobs } from '../../state/restored-state.ts';
import type { IncompleteJob } from './incomplete-jobs.ts';
import { incompleteData, incompleteJobs } from './needed-blobs.ts';

const UNFINISHED = '.restoring';

export interface NewDataDir {
  readonly index: LogIndex;
  readonly jobs: number;
  readonly paused: number;
  readonly inactiveSchedules: number;
  /** The number of blobs that the state refers to and the new cluster lacks. */
  readonly missing: number;
  readonly incompleteData: readonly LostData[];
  readonly incompleteJobs: readonly IncompleteJob[];
}

export interface NewData {
  absent(table: StateView): Promise<AbsentBlobs>;
  /**
   * Stores the blobs, before the directory becomes valid. It may add the folder `blobs` to the unfinished directory.
   * @param stamp the index at which the new log begins
   */
  add(unfinished: string, stamp: LogIndex): Promise<void>;
}

/** @throws PolarisError DATA_DIR_NOT_EMPTY, BAD_BACKUP, FILE_FAILED, DISK_FAILED, and errors of `data`. */
export async function writeNewDataDir(
  directory: string,
  backup: Backup,
  target: Omit<RestoreTarget, 'instanceId'>,
  data: NewData,
): Promise<NewDataDir> {
  const dir = resolve(directory);
  const unfinished = join(dir, UNFINISHED);
  onDisk(dir, () => clear(dir, unfinished));
  try {
    const table = tableOf(backup);
    const absent = await data.absent(table);
    const { store, contents } = await openLevelStore(unfinished, { prng: systemPrng });
    let batch: StoreBatch;
    try {
      batch = restoreBatch(backup, { ...target, instanceId: contents.instanceId }, absent);
      await promisify(store.write).call(store, batch);
    } finally {
      await store.close();
    }
    const summary = summaryOf(batch, table, absent);
    await data.add(unfinished, summary.index);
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
  const found = readdirSync(dir).filter((name) => name !== UNFINISHED && name !== 'lost+found');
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

function summaryOf(batch: StoreBatch, before: StateView, { missing }: AbsentBlobs): NewDataDir {
  const { meta, data } = must(batch.snapshot, 'a restored log begins with a snapshot');
  const { jobs, schedules } = decodeState(decodeImage(data).table);
  return {
    index: meta.index,
    jobs: jobs.length,
    paused: jobs.filter((job) => job.state === 'paused').length,
    inactiveSchedules: schedules.length,
    missing: missing.size,
    incompleteData: incompleteData(before, missing),
    incompleteJobs: incompleteJobs(before, missing, jobs),
  };
}

function onDisk(dir: string, run: () => void): void {
  try {
    run();
  } catch (cause) {
    if (cause instanceof PolarisError) throw cause;
    throw new PolarisError('FILE_FAILED', `${dir}: ${errorText(cause)}`, { cause });
  }
}
