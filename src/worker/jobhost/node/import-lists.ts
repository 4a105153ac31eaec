/**
 * The user's files that each job type of a node imports. The node stores these lists in its data directory, and
 * `polaris dev` watches their files.
 *
 * A type may load further files while it works, as an ORM loads its entities. In a local run, its threads list those
 * for the next command to compare.
 */
import { readFileSync, statSync } from 'node:fs';
import { mkdir, readFile, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { orNull } from '../../../base/failures/or-null.ts';
import { stampOf } from '../loader/installed-files.ts';
import { parseLateList, pathOfLate } from '../loader/pinned-files.ts';

/** The directory of these lists and of the cache of tsx, within a node's data directory. */
export const COMPILED_DIR = 'job-types';
const FILE = 'imports.json';

/** The stamp of each file by its path, and by the name of the job type. It is null for a missing file. */
export type ImportLists = Record<string, Readonly<Record<string, string | null>>>;

export async function writeImportLists(compiledDir: string, lists: ImportLists): Promise<void> {
  await mkdir(compiledDir, { recursive: true, mode: 0o700 });
  await writeFile(join(compiledDir, FILE), JSON.stringify(lists));
}

/** Returns no lists while the node has not written them. */
export function readImportLists(compiledDir: string): Promise<ImportLists> {
  return readFile(join(compiledDir, FILE), 'utf8')
    .then((text) => JSON.parse(text))
    .catch(() => ({}));
}

/**
 * Prepares the late list of a job type (loader/pinned-files.ts) for a node that starts, and returns its path. No file
 * stays pinned.
 *
 * @param keepsPaths is set for a local run, whose last command may have been killed before it recorded them
 */
export async function openLateList(compiledDir: string, jobType: string, keepsPaths: boolean): Promise<string> {
  const kept = keepsPaths ? readLateImports(compiledDir, jobType) : [];
  const list = lateListOf(compiledDir, jobType);
  await mkdir(compiledDir, { recursive: true, mode: 0o700 });
  await writeFile(list, kept.map((path) => `${JSON.stringify(path)}\n`).join(''));
  return list;
}

export function readLateImports(compiledDir: string, jobType: string): string[] {
  const text = orNull(() => readFileSync(lateListOf(compiledDir, jobType), 'utf8')) ?? '';
  return [...new Set(parseLateList(text).map(pathOfLate))];
}

function lateListOf(compiledDir: string, jobType: string): string {
  return join(compiledDir, `${jobType}.late.jsonl`);
}

export function stampAt(path: string): string | null {
  const stats = orNull(() => statSync(path, { throwIfNoEntry: false }));
  return stats?.isFile() === true ? stampOf(stats) : null;
}
