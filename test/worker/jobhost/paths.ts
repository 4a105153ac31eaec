/**
 * Paths of the compiled job host and of the job types for tests.
 */

import { existsSync, mkdirSync, readFileSync, renameSync, writeFileSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { assert } from '../../../src/base/assert.ts';
import { PACKAGE_DIR } from '../../../src/base/system/package.ts';
import { type LoadedType, type LoadedTypes, loadTypes } from '../../../src/worker/jobhost/node/type-loader.ts';
import { readVersion } from '../../../src/worker/jobhost/node/type-version.ts';

export const HOST_ENTRY = join(PACKAGE_DIR, 'dist/bin/host-main.js');
export const BUNDLED_DIR = join(PACKAGE_DIR, 'dist/jobs');
export const TYPES_DIR = join(PACKAGE_DIR, 'test/worker/jobhost/types');
export const NODE_ENTRY = join(PACKAGE_DIR, 'test/worker/jobhost/node-process.ts');
const KEPT_DIR = join(PACKAGE_DIR, 'dist/test-programs/types');

/**
 * The job types for tests and the bundled ones. To describe one takes a process, so the descriptions are kept in dist
 * until the next build, under the hash of what they describe.
 */
export async function loadTestTypes(): Promise<LoadedTypes> {
  const versions = await Promise.all([TYPES_DIR, BUNDLED_DIR].map((folder) => readVersion(folder)));
  const kept = join(KEPT_DIR, `${versions.map(({ hash }) => hash.slice(0, 16)).join('-')}.json`);
  if (existsSync(kept)) return new Map(JSON.parse(readFileSync(kept, 'utf8')) as [string, LoadedType][]);
  const options = {
    bundledDir: BUNDLED_DIR,
    userDir: TYPES_DIR,
    compiledDir: KEPT_DIR,
  };
  const { types, broken } = await loadTypes(options);
  assert(broken.length === 0, JSON.stringify(broken));
  writeAtomically(kept, JSON.stringify([...types]));
  return types;
}

/** Several test processes may write the file at once. */
function writeAtomically(path: string, text: string): void {
  mkdirSync(dirname(path), { recursive: true });
  const unfinished = `${path}.${process.pid}`;
  writeFileSync(unfinished, text);
  renameSync(unfinished, path);
}
