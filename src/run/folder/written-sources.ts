/**
 * Removes the files that a job has written from the record of its sources, so that `sed -i {}` does not count as a change
 * of its own input.
 *
 * The file system does not say which process wrote a file. So every change while the job ran counts as a write of the
 * job.
 */
import { readdirSync, type Stats, watch } from 'node:fs';
import { join } from 'node:path';
import { orNull } from '../../base/failures/or-null.ts';
import { statsAt } from '../../base/system/file-version.ts';
import type { Source } from '../model/sources.ts';
import type { RunFolder } from './run-folder.ts';

/** The whole of `Stats` would take several times the memory, for each file of a large input. */
export type FileStats = Pick<Stats, 'size' | 'mtimeMs' | 'ctimeMs' | 'dev' | 'ino'>;

/**
 * Drops the files that the job has written from its sources. Only the owner of the run may call it.
 *
 * @param endedAtMs when the job ended, or null while it runs. Later changes are not the job's
 * @throws PolarisError FOLDER_UNUSABLE
 */
export function dropWrittenSources(folder: RunFolder, id: string, endedAtMs: number | null): void {
  const record = folder.read(id, 'sources.json');
  if (record === null || record.inUseCount === 0) return;
  const stored = fileStats(join(folder.dirOf(id), 'sources.json'));
  const { inUseSinceMs = stored?.mtimeMs ?? 0 } = record;
  const untilMs = endedAtMs ?? Infinity;
  // A copy of the folder has new change times, so only its modification times tell when the job wrote a file.
  const isCopy = stored !== null && stored.mtimeMs <= untilMs && untilMs < stored.ctimeMs;
  const isWritten = (source: Source): boolean => {
    const stats = fileStats(source.path);
    if (stats === null) return true;
    if (isCopy ? stats.mtimeMs === source.modifiedMs : stampOf(stats) === source.stamp) return false;
    const changedAtMs = isCopy ? stats.mtimeMs : stats.ctimeMs;
    // The files of a folder that was moved there after a kill keep their old times.
    const wasMovedThere = untilMs < Infinity && changedAtMs < inUseSinceMs && !hasInode(source, stats);
    return changedAtMs <= untilMs && !wasMovedThere;
  };
  const files = record.files.filter((file, at) => at >= record.inUseCount || !isWritten(file));
  const inUseCount = endedAtMs === null ? record.inUseCount - (record.files.length - files.length) : 0;
  folder.write(id, 'sources.json', { ...record, files, inUseCount, inUseSinceMs });
}

/**
 * Drops a file that all rows share, such as a database, at its first write. Calls in progress write such a file after
 * the last commit, so after a kill its time would look like that of an edit. If the watch fails, only that time is left
 * to go by.
 */
export function watchForWrites(folder: RunFolder, id: string, path: string): void {
  const watcher = orNull(() => watch(path, { persistent: false }));
  watcher?.on('error', () => {});
  watcher?.once('change', () => {
    watcher.close();
    orNull(() => dropWrittenSources(folder, id, null));
  });
}

/**
 * Returns the time of the last write to the log of a run, which stands for the end of a job that was killed: each done
 * row had written its files by then. Call it before the log is opened again.
 */
export function lastLogWriteMs(folder: RunFolder, id: string): number {
  const directory = join(folder.dataDirOf(id), 'log');
  const names = orNull(() => readdirSync(directory)) ?? [];
  return Math.max(0, ...names.map((name) => fileStats(join(directory, name))?.mtimeMs ?? 0));
}

/** Returns null unless the text is the path of a regular file. */
export function fileStats(path: string): FileStats | null {
  const stats = statsAt(path);
  if (!stats?.isFile()) return null;
  const { size, mtimeMs, ctimeMs, dev, ino } = stats;
  return { size, mtimeMs, ctimeMs, dev, ino };
}

/** The stamp uses the change time, since every write sets it and no program can set it back. */
export function stampOf({ size, ctimeMs, ino }: FileStats): string {
  return `${size} ${ctimeMs} ${ino}`;
}

function hasInode({ stamp }: Source, { ino }: FileStats): boolean {
  return stamp.endsWith(` ${ino}`);
}
