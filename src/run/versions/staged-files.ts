/**
 * Describes the input files that a job has copied into its scratch folder before the rows run. The next invocation
 * copies them again, perhaps to another folder, so they are compared by their paths below it and by their content.
 */
import { hash } from 'node:crypto';
import { relative } from 'node:path';
import { assignedVariables, type Environment } from '../../base/system/assigned-variables.ts';
import { budgetedHasher, statsAt } from '../../base/system/file-version.ts';
import { MIB } from '../../base/units.ts';
import type { ScratchRecord } from '../model/scratch.ts';
import { entriesOf } from './folder-search.ts';

/** Other data differs in most of its files, so a sample suffices. */
export const STAGED_MAX = 20;
/** Only this much of a file is hashed, so that the sample takes a fraction of a second. */
const HASHED_BYTES_MAX = 8 * MIB;
/** The digests are cleared at this number. A script that makes many calls then hashes its files again. */
const CACHED_MAX = 1_000;

const digests = new Map<string, string>();

/** Returns the variables whose folder has another file in the place of a recorded one. A missing file fails its rows. */
export function restagedFolders(record: ScratchRecord | undefined, environment: Environment): string[] {
  return assignedVariables(environment).flatMap(([name, folder]) => {
    const { staged = {} } = record?.[name] ?? {};
    const paths = Object.keys(staged).length === 0 ? [] : entriesOf([folder], Infinity);
    const isOther = (path: string): boolean => {
      const recorded = staged[keyOf(folder, path)];
      return recorded !== undefined && recorded !== contentOf(path);
    };
    return paths.some(isOther) ? name : [];
  });
}

export function keyOf(folder: string, path: string): string {
  return hash('sha256', relative(folder, path)).slice(0, 12);
}

/** Returns the size of a file, and a digest of its beginning. */
export function contentOf(path: string): string {
  const { size = 0, ino, ctimeMs } = statsAt(path) ?? {};
  const stamp = [path, size, ino, ctimeMs].join(' ');
  if (digests.size >= CACHED_MAX) digests.clear();
  if (!digests.has(stamp)) {
    const digest = budgetedHasher(HASHED_BYTES_MAX)(path, Math.min(size, HASHED_BYTES_MAX));
    digests.set(stamp, `${size} ${digest?.slice(0, 12) ?? ''}`);
  }
  return digests.get(stamp)!;
}
