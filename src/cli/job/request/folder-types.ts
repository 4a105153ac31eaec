/**
 * A job type of `--jobs DIR`, described without a node: a local run needs its schema to read the fields, which decide which node it has.
 */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join, resolve } from 'node:path';
import { errorText, PolarisError } from '../../../base/errors.ts';
import { builtPath } from '../../../base/package.ts';
import { type JobTypeJson, jobTypeJson } from '../../../protocol/api/job-types.ts';
import { stopCompiler } from '../../../worker/jobhost/node/type-compiler.ts';
import { describeInChild } from '../../../worker/jobhost/node/type-loader.ts';
import { typeFolder, typeModules } from '../../../worker/jobhost/node/type-modules.ts';

/** Null if the directory has no such type. @throws PolarisError UNKNOWN_JOB_TYPE if it cannot be loaded */
export async function typeInFolder(directory: string, name: string): Promise<JobTypeJson | null> {
  const folder = typeFolder(name, resolve(directory, name));
  if (folder === null) return null;
  const compiled = await mkdtemp(join(tmpdir(), 'polaris-type-'));
  try {
    const [module] = (await typeModules([folder], compiled)).values();
    if (module === undefined || module instanceof Error) throw module;
    const description = await describeInChild(builtPath('src/worker/jobhost/process/describe-main.js'), module.path);
    return jobTypeJson({ name, ...description });
  } catch (cause) {
    throw new PolarisError('UNKNOWN_JOB_TYPE', `${folder.path} cannot be loaded: ${errorText(cause)}`, { cause });
  } finally {
    await stopCompiler();
    await rm(compiled, { recursive: true, force: true });
  }
}
