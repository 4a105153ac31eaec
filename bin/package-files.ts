/**
 * Reads the files and licences of installed packages. Paths are relative to this package.
 */
import { readdirSync, readFileSync } from 'node:fs';
import { basename, join, relative } from 'node:path';
import { PACKAGE_DIR } from '../src/base/system/package.ts';

interface Manifest {
  readonly name: string;
  readonly version: string;
  readonly license?: string;
  readonly engines?: { readonly node: string };
  readonly dependencies?: object;
  readonly optionalDependencies?: object;
}

const LICENCE_FILE = /^(licen[cs]e|copying|notice)/i;

export const read = (path: string): string => readFileSync(join(PACKAGE_DIR, path), 'utf8');
export const manifestOf = (folder: string): Manifest => JSON.parse(read(join(folder, 'package.json')));

export function licencesOf(folder: string): string[] {
  const { name, version, license = 'see below' } = manifestOf(folder);
  const named = (pattern: RegExp): string[] => filesOf(folder).filter((path) => pattern.test(basename(path)));
  const files = named(LICENCE_FILE);
  // A few packages have their licence in the README.
  return [`==== ${name} ${version} (${license})`, ...(files.length > 0 ? files : named(/^readme/i)).map(read)];
}

export function filesOf(folder: string): string[] {
  return readdirSync(join(PACKAGE_DIR, folder), { recursive: true, withFileTypes: true })
    .filter((entry) => entry.isFile())
    .map(({ parentPath, name }) => relative(PACKAGE_DIR, join(parentPath, name)))
    .filter((path) => !path.startsWith(`${folder}/node_modules/`));
}
