/**
 * Compares a source of a job with its record, and makes the next record.
 *
 * Invariants: a file is recorded only before a row that names it runs, so the outputs of done rows and rows that ran
 * without a record never count · a file has changed only if `changeOf` says so.
 */

import { budgetedHasher, type FileChange } from '../../base/system/file-version.ts';
import { MIB } from '../../base/units.ts';
import { type FileStats, fileStats, stampOf } from '../folder/written-sources.ts';
import type { Source, SourceRecord } from '../model/sources.ts';
import { NAMED_FILES_MAX, type NamedFile } from './named-files.ts';

/**
 * The job waits while its new sources are hashed. On a local disk, either bound is reached in a fraction of a second. A
 * source that has a digest is always hashed again once its stamp changes.
 */
export const HASHED_SOURCES_MAX = 5_000;
export const HASHED_SOURCE_BYTES_MAX = 64 * MIB;
/** On a network disk this bound is reached first. */
export const SOURCE_HASHING_MS = 2_000;

export type PresentFile = Omit<NamedFile, 'template'>;

type Sources = Omit<SourceRecord, 'jobId'>;
type Hasher = (file: Pick<PresentFile, 'path' | 'stats'>) => string | null;

/** Returns the record with which a job goes on. The planner has accepted whatever has changed. */
export function renewSources(
  recorded: Sources | null,
  { scripts, files }: { readonly scripts: readonly PresentFile[]; readonly files: readonly PresentFile[] },
  now: () => number,
): Sources {
  const hash = boundedHasher(now);
  const renewed = (file: PresentFile, former: Map<string, Source>): Source[] => {
    const source = former.get(file.path);
    former.delete(file.path);
    if (source === undefined) return file.isLeft ? [sourceOf(file, hash)] : [];
    const stamp = stampOf(file.stats);
    if (stamp === source.stamp && source.state === 'same') return [source];
    const state = file.isDone ? changeOf(source, file.stats) : 'changed';
    return [state === 'changed' ? sourceOf(file, hash) : { ...source, stamp, state }];
  };
  const formerScripts = byPath(recorded?.scripts);
  const otherFiles = byPath(recorded?.files);
  const ownFiles = files.flatMap((file) => renewed(file, otherFiles));
  return {
    scripts: scripts.flatMap((script) => renewed(script, formerScripts)),
    files: [...ownFiles, ...otherFiles.values()].slice(0, NAMED_FILES_MAX),
    inUseCount: files.some(({ isLeft }) => isLeft) ? ownFiles.length : 0,
  };
}

/** Describes files as they are now. */
export function sourcesOf(files: readonly Pick<PresentFile, 'path' | 'stats'>[], now: () => number): Source[] {
  const hash = boundedHasher(now);
  return files.map((file) => sourceOf(file, hash));
}

/** Returns the paths of the sources that are known to have other content now. A missing file is no change. */
export function changedPaths(sources: readonly Source[]): string[] {
  return sources.flatMap((source) => {
    const stats = fileStats(source.path);
    return stats !== null && changeOf(source, stats) === 'changed' ? source.path : [];
  });
}

/** Compares the file that is at the path of a source now with the one from which the done rows came. */
export function changeOf(source: Source, stats: FileStats): FileChange {
  if (stampOf(stats) === source.stamp) return source.state;
  if (stats.size !== source.bytes) return 'changed';
  if (source.sha256 !== null) {
    const sha256 = budgetedHasher(stats.size)(source.path, stats.size);
    if (sha256 !== null) return sha256 === source.sha256 ? 'same' : 'changed';
  }
  // A copy or a move of the folder keeps only the modification time.
  if (stats.mtimeMs === source.modifiedMs) return 'same';
  // `touch` and a plain copy advance the time, so only an older file is surely another one.
  const mayBeTouched = source.state !== 'changed' && stats.mtimeMs > source.modifiedMs;
  return mayBeTouched ? 'touched' : 'changed';
}

function sourceOf(file: Pick<PresentFile, 'path' | 'stats'>, hash: Hasher): Source {
  const { path, stats } = file;
  return {
    path,
    bytes: stats.size,
    modifiedMs: stats.mtimeMs,
    sha256: hash(file),
    stamp: stampOf(stats),
    state: 'same',
  };
}

/** The hasher returns null for a file that is unreadable or exceeds what is left of the bounds. */
function boundedHasher(now: () => number): Hasher {
  const deadline = now() + SOURCE_HASHING_MS;
  let filesLeft = HASHED_SOURCES_MAX;
  const hash = budgetedHasher(HASHED_SOURCE_BYTES_MAX);
  return ({ path, stats }) => {
    const sha256 = filesLeft === 0 || now() > deadline ? null : hash(path, stats.size);
    if (sha256 !== null) filesLeft -= 1;
    return sha256;
  };
}

function byPath(sources: readonly Source[] = []): Map<string, Source> {
  return new Map(sources.map((source) => [source.path, source]));
}
