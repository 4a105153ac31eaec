/**
 * Restricts a data directory to its owner, because the log contains the metadata of all jobs.
 *
 * A directory that also contains other files keeps its mode, since `--data-dir` may name a home directory or `/tmp`.
 * Polaris's own entries are restricted individually, which also protects them on a volume that belongs to another user.
 */
import { chmodSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** The names of all files and folders that a node creates in its data directory. */
const OWN_ENTRIES: ReadonlySet<string> = new Set([
  'log',
  'mark',
  'damaged',
  'reserve',
  'reserve-inodes',
  'blobs',
  'small-blobs',
  'cluster',
  'output',
  'spool',
  'tasks',
  'folds',
  'hosts',
  'job-types',
]);
const OF_OTHERS = 0o077;
const STICKY = 0o1000;

type Chmod = (path: string, mode: number) => void;

/** Restricts the directory, and returns the entries that other users can still access. It never throws. */
export function makePrivate(directory: string, chmod: Chmod = chmodSync): readonly string[] {
  let names: readonly string[];
  try {
    names = readdirSync(directory);
  } catch {
    // A missing directory will be created as private, and opening the log reports any other error.
    return [];
  }
  const open = names.filter((name) => OWN_ENTRIES.has(name) && !restrict(join(directory, name), chmod));
  const isOwn = names.every((name) => OWN_ENTRIES.has(name) || name === 'lost+found');
  return isOwn && restrict(directory, chmod) ? [] : open;
}

/**
 * Removes the permissions of other users, and returns true on success. The mode is read back, because some file systems
 * ignore `chmod`.
 */
function restrict(path: string, chmod: Chmod): boolean {
  try {
    const { mode } = statSync(path);
    if ((mode & OF_OTHERS) === 0) return true;
    // Leave a sticky directory such as /tmp alone, because it is meant to be shared.
    if ((mode & STICKY) !== 0) return false;
    chmod(path, mode & 0o7777 & ~OF_OTHERS);
    return (statSync(path).mode & OF_OTHERS) === 0;
  } catch {
    return false;
  }
}
