/**
 * Describes a job type as it will be sent: a child process imports the bundle from a temporary folder.
 */
import { mkdirSync, mkdtempSync, realpathSync, symlinkSync } from 'node:fs';
import { createRequire } from 'node:module';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { errorText } from '../../base/errors.ts';
import { builtPath, PACKAGE_DIR } from '../../base/package.ts';
import { badCode, type CodeFile, type CodeManifest, namedFolders } from '../../jobtype/code/manifest.ts';
import type { Description } from '../../jobtype/exported-type.ts';
import { removeFolder, unpack } from '../../worker/jobhost/node/code-files.ts';
import { loadProblem } from '../../worker/jobhost/node/load-problem.ts';
import { describeInChild } from '../../worker/jobhost/node/type-loader.ts';
import { BUNDLE } from './bundle.ts';

/** @param entry its index.ts or index.js, for errors @throws PolarisError BAD_CODE with file and line */
export async function describeFiles(
  files: readonly CodeFile[],
  fields: Partial<CodeManifest>,
  entry: string,
): Promise<Description> {
  const temporary = realpathSync(mkdtempSync(join(tmpdir(), 'polaris-code-')));
  const folder = join(temporary, 'code');
  try {
    linkOwnPackages(join(temporary, 'node_modules'));
    await unpack(files, folder, new AbortController().signal);
    for (const path of namedFolders(fields)) mkdirSync(join(folder, path), { recursive: true });
    const cwd = join(folder, fields.cwd ?? '');
    return await describeInChild(
      builtPath('src/worker/jobhost/process/describe-main.js'),
      join(folder, BUNDLE),
      undefined,
      cwd,
    ).catch(async (thrown: unknown) => {
      throw badCode(await loadProblem(folder, entry, errorText(thrown)), thrown);
    });
  } finally {
    await removeFolder(temporary);
  }
}

/** The packages that a worker has for all sent code. */
function linkOwnPackages(modules: string): void {
  mkdirSync(modules);
  symlinkSync(PACKAGE_DIR, join(modules, 'polarisd'));
  const arrow = createRequire(join(PACKAGE_DIR, 'package.json')).resolve('apache-arrow');
  symlinkSync(dirname(arrow), join(modules, 'apache-arrow'));
}
