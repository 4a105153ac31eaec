/**
 * The files below some paths, as the command and a worker of `--on` each list them (copy-comparison.ts).
 */
import { existsSync, readdirSync, statSync } from 'node:fs';
import { homedir } from 'node:os';
import { join, resolve } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { orNull } from '../../base/or-null.ts';

/** A list is one message, of about 10 MB at this length. */
export const LISTED_MAX = 100_000;
/** A network disk may take 10 ms for each, and the channel must not fall silent. */
export const STATS_PER_TURN = 64;
const OF_TOOLS =
  /^(?:\.(?:polaris|git|hg|svn|idea|vscode|tox|pixi|DS_Store|ipynb_checkpoints|\w*cache|.*\.swp)|node_modules|__pycache__)$/;

export type ListedFile = readonly [path: string, bytes: number, modifiedMs: number, changedMs: number];

export interface FileList {
  readonly files: readonly ListedFile[];
  readonly isWhole: boolean;
  /** The clock of its machine showed this at the end. */
  readonly atMs: number;
}

/** Upper folders come first. @param roots files and folders, relative to `base` */
export async function listFiles(base: string, roots: readonly string[]): Promise<FileList> {
  const [paths, files, folders] = [new Set(roots), [] as ListedFile[], new Set<string>()];
  let count = 0;
  for (const path of paths) {
    if (++count % STATS_PER_TURN === 0) await nextTurn();
    const backend = resolve(base, path);
    const stats = orNull(() => statSync(backend));
    if (stats?.isFile()) files.push([path, stats.size, stats.mtimeMs, stats.ctimeMs]);
    // A link may lead back to a folder above it.
    if (!stats?.isDirectory() || folders.has(`${stats.dev} ${stats.ino}`)) continue;
    folders.add(`${stats.dev} ${stats.ino}`);
    if (path !== '.' && ['pyvenv.cfg', 'conda-meta'].some((mark) => existsSync(join(backend, mark)))) continue;
    // The hidden files of a home belong to its login.
    const skipped = backend === homedir() ? /^\.(?!env)/ : OF_TOOLS;
    for (const name of orNull(() => readdirSync(backend).sort()) ?? []) {
      if (paths.size <= LISTED_MAX && !OF_TOOLS.test(name) && !skipped.test(name)) paths.add(join(path, name));
    }
  }
  return { files, isWhole: paths.size <= LISTED_MAX, atMs: Date.now() };
}
