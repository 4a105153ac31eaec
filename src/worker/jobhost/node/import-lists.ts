/**
 * The user's files that each job type of a node imports. The node stores these lists beside its snapshots, and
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

/** The directory of the snapshots, within a node's data directory. */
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

export function lateListOf(compiledDir: string, jobType: string): string {
  return join(compiledDir, `${jobType}.late.jsonl`);
}

/** A thread may have been killed within a line. */
export function readLateImports(compiledDir: string, jobType: string): string[] {
  const lines = orNull(() => readFileSync(lateListOf(compiledDir, jobType), 'utf8'))?.split('\n') ?? [];
  return lines.flatMap((line) => orNull((): string => JSON.parse(line)) ?? []);
}

export function stampAt(path: string): string | null {
  const stats = orNull(() => statSync(path, { throwIfNoEntry: false }));
  return stats?.isFile() === true ? stampOf(stats) : null;
}
