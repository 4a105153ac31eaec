/**
 * Registers tsx in this thread, for both module systems, as its own command does.
 *
 * Two of its defaults do not suit a daemon. It caches compiled code in the shared temporary folder, where another account
 * could replace it, and it reads the `tsconfig.json` of the working directory. Only variables change these defaults, so
 * they are set while tsx starts. Job code sees the node's values.
 */
import { writeFileSync } from 'node:fs';
import { createRequire } from 'node:module';
import { join } from 'node:path';
import { pathToFileURL } from 'node:url';
import { orNull } from '../../../base/failures/or-null.ts';
import { builtPath, PACKAGE_DIR } from '../../../base/system/package.ts';
import type { TsxSetup } from './snapshot.ts';

type Api = typeof import('tsx/esm/api');

/** Applies to no file. Without a path, tsx would search the working directory. */
const NO_TSCONFIG = builtPath('no-tsconfig.json');

/** Called by the build. */
export function writeNoTsconfig(): void {
  writeFileSync(NO_TSCONFIG, '{ "files": [] }\n');
}

export async function registerTsx({ tsconfig, cacheDir }: TsxSetup): Promise<void> {
  const { env } = process;
  const before = { TMPDIR: env['TMPDIR'], TSX_TSCONFIG_PATH: env['TSX_TSCONFIG_PATH'] };
  env['TMPDIR'] = cacheDir;
  try {
    const [forRequire, forImport] = await Promise.all([importApi('cjs'), importApi('esm')]);
    const registerWith = (path: string): unknown => {
      env['TSX_TSCONFIG_PATH'] = path;
      forRequire.register();
      return path;
    };
    // tsx ignores a file that it has found and cannot read, such as one that extends a package for development.
    if (tsconfig === null || orNull(() => registerWith(tsconfig)) === null) registerWith(NO_TSCONFIG);
    forImport.register({ tsconfig: String(env['TSX_TSCONFIG_PATH']) });
  } finally {
    for (const [name, value] of Object.entries(before)) {
      if (value === undefined) delete env[name];
      else env[name] = value;
    }
  }
}

/** Imports the ES build, since the CommonJS build cannot find its own hooks. */
function importApi(system: 'cjs' | 'esm'): Promise<Api> {
  const required = createRequire(join(PACKAGE_DIR, 'package.json')).resolve(`tsx/${system}/api`);
  return import(pathToFileURL(required.replace(/\.cjs$/, '.mjs')).href);
}
