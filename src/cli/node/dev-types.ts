/**
 * Watches the job types of `polaris dev`: their folders, and the user's files that they import from elsewhere.
 *
 * The folders are polled, since file system events differ between platforms, network drives and editors. A few hundred
 * files take a millisecond.
 */
import { readdir, stat } from 'node:fs/promises';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { isOfFinder } from '../../jobtype/code/manifest.ts';
import { readImportLists, stampAt } from '../../worker/jobhost/node/import-lists.ts';

const LOOK_MS = 500;
/** A job type with more files would not load either. */
const FILES_MAX = 10_000;

/** Size and time of each file as text, by the name of the job type. */
export type TypeFiles = ReadonlyMap<string, string>;

export async function typeFilesIn(directory: string): Promise<TypeFiles> {
  // Ignore errors here, since the nodes report what is wrong with the folder.
  const names = await readdir(directory).catch(() => []);
  const types = new Map<string, string>();
  for (const name of names) {
    if (name.startsWith('.') || name === 'node_modules') continue;
    const folder = join(directory, name);
    const files = await readdir(folder, { recursive: true }).catch(() => []);
    const lines = files.slice(0, FILES_MAX).map(async (file) => {
      // A file may be gone by now.
      const found = await stat(join(folder, file)).catch(() => null);
      return found?.isFile() === true && !isOfFinder(file) ? `${file} ${found.mtimeMs} ${found.size}\n` : '';
    });
    const text = (await Promise.all(lines)).sort().join('');
    if (text !== '') types.set(name, text);
  }
  return types;
}

/** Names of the job types that are new, changed or gone, in alphabetical order. */
export function changedTypes(before: TypeFiles, now: TypeFiles): readonly string[] {
  const names = new Set([...before.keys(), ...now.keys()]);
  return [...names].filter((name) => before.get(name) !== now.get(name)).sort();
}

/** Returns the stamps of the imported files that differ from those which a node has loaded, by job type. */
export async function editedImports(compiledDir: string): Promise<TypeFiles> {
  const lists = Object.entries(await readImportLists(compiledDir)).map(([name, stamps]) => {
    const edited = Object.entries(stamps).filter(([path, stamp]) => stampAt(path) !== stamp);
    return [name, edited.map(([path]) => `${path} ${stampAt(path)}\n`).join('')] as const;
  });
  return new Map(lists.filter(([, text]) => text !== ''));
}

export interface WatchedTypes {
  readonly directory: string;
  /** The state of the files when the nodes started. */
  readonly files: TypeFiles;
  /** The directory with the import lists of the node that restarts first. */
  readonly compiledDir: string;
}

/**
 * Calls `changed` when files have changed and then stayed the same for one poll. Changes during that call are reported
 * after it.
 */
export async function watchTypes(
  { directory, files: loaded, compiledDir }: WatchedTypes,
  changed: (names: readonly string[]) => Promise<void>,
  ended: AbortSignal,
): Promise<void> {
  let running = { files: loaded, edits: new Map() as TypeFiles };
  let last = running;
  while (!ended.aborted) {
    await sleep(LOOK_MS, undefined, { signal: ended }).catch(() => {});
    const now = { files: await typeFilesIn(directory), edits: await editedImports(compiledDir) };
    // An edit stays if the node has not restarted, and is reported only once.
    const edited = changedTypes(running.edits, now.edits).filter((name) => now.edits.has(name));
    const names = [...new Set([...changedTypes(running.files, now.files), ...edited])].sort();
    const isSettled = changedTypes(last.files, now.files).length + changedTypes(last.edits, now.edits).length === 0;
    last = now;
    if (names.length === 0 || !isSettled || ended.aborted) continue;
    running = now;
    await changed(names);
  }
}
