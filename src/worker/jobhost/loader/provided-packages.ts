/**
 * The packages that a worker provides to job code, which need not install them.
 *
 * An import of one leads to a small module in `dist/provided` (bin/build-provided.ts), which exports the copy that is
 * bundled with the thread. So job code and Polaris share their classes, and both start from V8's code cache. A project
 * that has installed another copy gets that one.
 */
import { existsSync, realpathSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { builtPath, PACKAGE_DIR } from '../../../base/system/package.ts';
import { OF_THE_WORKER, packageNameIn } from '../../../jobtype/code/compiler.ts';
import type { ImportKind } from './snapshot.ts';

export const PROVIDED_DIR = builtPath('provided');

/** Returns null if the specifier names no provided package, or the importer has its own copy. */
export function providedFile(specifier: string, importer: string, kind: ImportKind): string | null {
  const name = packageNameIn(specifier);
  if (!OF_THE_WORKER.includes(name) || importer.startsWith(PROVIDED_DIR)) return null;
  const found = packageFolder(name, importer);
  if (found !== undefined && realpathSync(found) !== realpathSync(workersFolder(name))) return null;
  const file = `${join(PROVIDED_DIR, name === specifier ? `${name}/index` : specifier)}.${kind === 'import' ? 'm' : 'c'}js`;
  return existsSync(file) ? file : null;
}

export function workersFolder(name: string): string {
  return (name === 'polarisd' ? undefined : packageFolder(name, join(PACKAGE_DIR, 'package.json'))) ?? PACKAGE_DIR;
}

/** The folder in `node_modules` in which this file finds a package. */
export function packageFolder(name: string, file: string): string | undefined {
  const parents = createRequire(file).resolve.paths(name) ?? [];
  return parents.map((parent) => join(parent, name)).find((folder) => existsSync(folder));
}
