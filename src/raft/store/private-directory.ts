/**
 * Makes a data directory private to its owner: the log has the metadata of all jobs.
 *
 * Invariant: a directory that also has other files keeps its mode, since `--data-dir` may name a home directory or `/tmp`. Then,
 * and on a volume of another owner, the entries of Polaris are private by themselves.
 */
import { chmodSync, readdirSync, statSync } from 'node:fs';
import { join } from 'node:path';

/** All that a node creates in its data directory. */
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

/** Never throws. Returns the entries that other users can still reach. */
export function makePrivate(directory: string, chmod: Chmod = chmodSync): readonly string[] {
  let names: readonly string[];
  try {
    names = readdirSync(directory);
  } catch {
    // It is private when it is created, and opening the log reports any other cause.
    return [];
  }
  const open = names.filter((name) => OWN_ENTRIES.has(name) && !restrict(join(directory, name), chmod));
  const isOwn = names.every((name) => OWN_ENTRIES.has(name) || name === 'lost+found');
  return isOwn && restrict(directory, chmod) ? [] : open;
}

/** Whether the path is private afterwards. Some file systems ignore a change of mode. */
function restrict(path: string, chmod: Chmod): boolean {
  try {
    const { mode } = statSync(path);
    if ((mode & OF_OTHERS) === 0) return true;
    // Such a directory is meant for all users.
    if ((mode & STICKY) !== 0) return false;
    chmod(path, mode & 0o7777 & ~OF_OTHERS);
    return (statSync(path).mode & OF_OTHERS) === 0;
  } catch {
    return false;
  }
}
