/**
 * The version of an installed job type, which its worker offers: SHA-256 in hex over the names and contents of all
 * files of its folder, in alphabetical order, and then of the user's files that it imports from elsewhere.
 *
 * A job type may write into its folder. So only files with code must stay as they were (loader/pinned-files.ts).
 */
import { createHash } from 'node:crypto';
import { type Dirent, statSync } from 'node:fs';
import { readdir, realpath } from 'node:fs/promises';
import { join, relative, sep } from 'node:path';
import { MIB } from '../../../base/units.ts';
import { isOfFinder } from '../../../jobtype/code/manifest.ts';
import { type InstalledFile, readInstalled } from '../loader/installed-files.ts';
import { hasSourceExtension } from '../loader/source-files.ts';

/** Limits for the folder of a job type, which is read and hashed when the node starts. */
export const JOB_TYPE_FILES_MAX = 10_000;
export const JOB_TYPE_BYTES_MAX = 256 * MIB;

/** Files that count as code, even if the type does not import them. TypeScript counts if the type uses any. */
const CODE_FILE = /\.(?:[cm]?js|node|wasm|py|sh)$/;

/** A file of the user that a job type imports. The path is the real one. */
export interface ImportedFile extends InstalledFile {
  /** Whether only a computed path leads to it. Such JSON may be data, which the job type rewrites. */
  readonly isComputed: boolean;
}

interface TypeVersion {
  readonly hash: string;
  /** The files with code, in the folder and elsewhere, by their real paths. */
  readonly files: readonly InstalledFile[];
}

export async function readVersion(folder: string, imported: readonly ImportedFile[] = []): Promise<TypeVersion> {
  const entries = await readdir(folder, { recursive: true, withFileTypes: true });
  const counted = entries.filter((entry) => isFile(entry, folder) && !isOfFinder(entry.name));
  if (counted.length > JOB_TYPE_FILES_MAX) {
    throw new Error(`${counted.length} files; a job type may have ${JOB_TYPE_FILES_MAX}`);
  }
  const inFolder = counted.map((entry) => ({ path: join(entry.parentPath, entry.name) }));
  const importedAt = new Map(imported.map((file) => [file.path, file]));
  const elsewhere = new Map(importedAt);
  const hash = createHash('sha256');
  const files: InstalledFile[] = imported.filter(({ path, isComputed }) => !isComputed || !path.endsWith('.json'));
  const hasSources = imported.some(({ path }) => hasSourceExtension(path));
  let bytes = 0;
  for (const { path, name } of inOrderOfNames(folder, inFolder)) {
    const { file, content } = await readInstalled(path);
    bytes += content.length;
    if (bytes > JOB_TYPE_BYTES_MAX) throw new Error(`more than ${JOB_TYPE_BYTES_MAX} bytes of files`);
    // Include the lengths, so that different folders never produce the same bytes.
    hash.update(`${Buffer.byteLength(name)} ${name} ${content.length}\n`).update(content);
    const real = await realpath(path);
    const isCode = CODE_FILE.test(name) || (hasSources && hasSourceExtension(name));
    if (isCode && !importedAt.has(real)) files.push({ ...file, path: real });
    elsewhere.delete(real);
  }
  for (const { name, digest } of inOrderOfNames(await realpath(folder), [...elsewhere.values()])) {
    hash.update(`${Buffer.byteLength(name)} ${name} ${digest}\n`);
  }
  return { hash: hash.digest('hex'), files };
}

/** The names are relative to the folder, so a project has the same version wherever it lies. */
function inOrderOfNames<File extends { readonly path: string }>(folder: string, files: readonly File[]) {
  const named = files.map((file) => ({ ...file, name: relative(folder, file.path).split(sep).join('/') }));
  return named.sort((left, right) => (left.name < right.name ? -1 : 1));
}

/**
 * Whether the entry is a file or a link to one. Links under `node_modules` do not count, since they point to the
 * packages' own files.
 */
function isFile(entry: Dirent, folder: string): boolean {
  if (!entry.isSymbolicLink()) return entry.isFile();
  if (relative(folder, entry.parentPath).includes('node_modules')) return false;
  try {
    return statSync(join(entry.parentPath, entry.name)).isFile();
  } catch {
    return false;
  }
}
