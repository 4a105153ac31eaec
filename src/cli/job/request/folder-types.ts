/**
 * Describes a job type of `--jobs DIR` without a node. A local run needs the schema first, to parse the fields that
 * decide which node it opens.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { PolarisError } from '../../../base/errors.ts';
import { withCompiler } from '../../../jobtype/code/compiler.ts';
import { type JobTypeJson, jobTypeJson } from '../../../protocol/api/job-types.ts';
import { loadProblem } from '../../../worker/jobhost/node/load-problem.ts';
import { typeFolder } from '../../../worker/jobhost/node/type-folder.ts';
import { TypeOpener } from '../../../worker/jobhost/node/type-opener.ts';

/** Null if the directory has no such type. @throws PolarisError UNKNOWN_JOB_TYPE if it cannot be loaded */
export async function typeInFolder(directory: string, name: string): Promise<JobTypeJson | null> {
  const folder = typeFolder(name, resolve(directory, name));
  if (folder === null) return null;
  const compiled = await mkdtemp(join(tmpdir(), 'polaris-type-'));
  try {
    const { description } = await withCompiler(() => new TypeOpener(folder, { compiledDir: compiled }).open());
    return jobTypeJson({ name, ...description });
  } catch (cause) {
    const problem = await loadProblem(folder.path, folder.entry, cause);
    throw new PolarisError('UNKNOWN_JOB_TYPE', `${folder.path} cannot be loaded: ${problem}`, { cause });
  } finally {
    await rm(compiled, { recursive: true, force: true });
  }
}
