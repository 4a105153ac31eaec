/**
 * Finds the module of a job type on disk and describes it.
 */
import { existsSync, mkdtempSync, rmSync, statSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { basename, dirname, join, resolve } from 'node:path';
import { fileURLToPath } from 'node:url';
import { PolarisError } from '../../base/errors.ts';
import { withCompiler } from '../../jobtype/code/compiler.ts';
import type { Description } from '../../jobtype/exported-type.ts';
import { loadProblem } from '../../worker/jobhost/node/load-problem.ts';
import { type TypeFolder, typeFolder } from '../../worker/jobhost/node/type-folder.ts';
import { TypeOpener } from '../../worker/jobhost/node/type-opener.ts';
import type { ModuleSetup } from '../../worker/jobhost/protocol/host-messages.ts';

interface TestedModule extends Disposable {
  readonly setup: Pick<ModuleSetup, 'module' | 'snapshot'>;
  readonly description: Description;
}

/** @throws PolarisError BAD_OPTION with the reason when it cannot be loaded */
export async function openTested(jobType: string | URL): Promise<TestedModule> {
  const folder = folderOf(jobType);
  const compiledDir = mkdtempSync(join(tmpdir(), 'polaris-tested-'));
  const remove = (): void => rmSync(compiledDir, { recursive: true, force: true });
  try {
    const { module, snapshot, description } = await withCompiler(() => new TypeOpener(folder, { compiledDir }).open());
    return { setup: { module, snapshot }, description, [Symbol.dispose]: remove };
  } catch (thrown) {
    remove();
    throw new PolarisError('BAD_OPTION', await loadProblem(folder.path, folder.entry, thrown), { cause: thrown });
  }
}

function folderOf(jobType: string | URL): TypeFolder {
  const isUrl = typeof jobType !== 'string' || jobType.startsWith('file:');
  const path = isUrl ? fileURLToPath(jobType) : resolve(jobType);
  const isFile = existsSync(path) && !statSync(path).isDirectory();
  if (isFile) return { name: basename(path), path: dirname(path), entry: path, hasUnusedSource: false };
  const folder = typeFolder(basename(path), path);
  if (folder === null) throw new PolarisError('BAD_OPTION', `there is no job type at ${path}`);
  return folder;
}
