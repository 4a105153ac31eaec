/**
 * Paths inside this package. Modules cannot use paths relative to themselves, because the build bundles them. Processes
 * and threads always run built files, also when the tests run the sources.
 */
import { existsSync, readFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { assert } from '../assert.ts';

/** The folder of package.json. */
export const PACKAGE_DIR = find(dirname(fileURLToPath(import.meta.url)));

/**
 * Path of a built file, given by its path in the sources: `builtPath('src/http/query/engine-main.js')`.
 */
export function builtPath(source: string): string {
  return join(PACKAGE_DIR, 'dist', source);
}

export function packageVersion(): string {
  const { version } = JSON.parse(readFileSync(join(PACKAGE_DIR, 'package.json'), 'utf8')) as { version: string };
  return version;
}

function find(folder: string): string {
  if (existsSync(join(folder, 'package.json'))) return folder;
  assert(dirname(folder) !== folder, 'the program is inside its package');
  return find(dirname(folder));
}
