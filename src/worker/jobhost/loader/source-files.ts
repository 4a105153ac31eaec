/**
 * The rules by which TypeScript names its files. They serve to list imports (import-walk.ts), and never to load them.
 */
import { realpathSync, statSync } from 'node:fs';
import { dirname, extname, isAbsolute, join, resolve } from 'node:path';
import { fileURLToPath, pathToFileURL } from 'node:url';
import { orNull } from '../../../base/failures/or-null.ts';
import { builtPath } from '../../../base/system/package.ts';
import type { ImportKind } from './snapshot.ts';

/** A *source* is a file that only tsx can load. */
const SOURCE_EXTENSIONS = ['.ts', '.tsx', '.jsx', '.mts', '.cts'];
export const SCRIPT_EXTENSIONS = ['.js', '.mjs', '.cjs'];

/** TypeScript imports a source by the name of its output. */
const SOURCES_OF: Readonly<Record<string, readonly string[]>> = {
  '.js': ['.ts', '.tsx', '.jsx'],
  '.jsx': ['.tsx', '.ts'],
  '.mjs': ['.mts'],
  '.cjs': ['.cts'],
};

export function hasSourceExtension(path: string): boolean {
  return SOURCE_EXTENSIONS.includes(extname(path));
}

/** Whether the file is the user's. A package that is linked into `node_modules` has another real path, so it counts. */
export function isOwnFile(realPath: string): boolean {
  return !realPath.includes('/node_modules/') && !realPath.startsWith(builtPath('/'));
}

/** Returns the path that a specifier spells, or null if it names a package or an alias. */
export function pathIn(specifier: string, importer: string, kind: ImportKind): string | null {
  const isUrl = specifier.startsWith('file:');
  if (!isUrl && !isAbsolute(specifier) && !/^\.\.?(?:\/|$)/.test(specifier)) return null;
  if (isUrl || kind === 'import') return orNull(() => fileURLToPath(new URL(specifier, pathToFileURL(importer))));
  return resolve(dirname(importer), specifier) + (/(?:^|\/)\.{0,2}$/.test(specifier) ? '/' : '');
}

/** The files that a path may mean, in order. A source prefers sources, as under tsx, and JavaScript its own kind. */
export function candidatesOf(path: string, prefersSources: boolean): string[] {
  const inOrder = (sources: string[], scripts: string[]): string[] =>
    prefersSources ? [...sources, ...scripts] : [...scripts, ...sources];
  const extended = (stem: string): string[] =>
    inOrder(['.ts', '.tsx', '.jsx'], ['.js', '.json']).map((extension) => stem + extension);
  const inFolder = extended(join(path, 'index'));
  if (path.endsWith('/')) return inFolder;
  const extension = extname(path);
  const sources = SOURCES_OF[extension]?.map((other) => path.slice(0, -extension.length) + other) ?? [];
  return [...inOrder(sources, [path]), ...extended(path), ...inFolder];
}

/** Returns the real path of the first candidate that exists. */
export function findFile(path: string, prefersSources: boolean): string | null {
  const isFile = (file: string): boolean => orNull(() => statSync(file, { throwIfNoEntry: false })?.isFile()) === true;
  const found = candidatesOf(path, prefersSources).find(isFile);
  // The manifest of a folder may name another file than the index, which is left to a full resolver.
  if (found === undefined || (dirname(found) === resolve(path) && isFile(join(path, 'package.json')))) return null;
  return realpathSync(found);
}
