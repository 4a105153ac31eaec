/**
 * Turns the options of a run into its Work, by adding its key and the versions of its programs and files.
 */

import { PolarisError } from '../base/errors.ts';
import { unless } from '../base/failures/expected-errors.ts';
import { runNameKey } from '../protocol/api/named-run.ts';
import { hasEffects } from '../protocol/api/reuse.ts';
import type { RunClient } from './model/host.ts';
import { keyOf } from './model/identity.ts';
import type { InputReader, RowFiles } from './model/input.ts';
import { sourceName } from './model/previous.ts';
import { checkReusable } from './model/reusable.ts';
import type { Command, ProgramVersions, Scope, Work } from './model/work.ts';

export interface WorkOptions extends Command {
  /** The file, dataset or stream as the user has named it; null without an input. */
  readonly source: string | null;
  /** Templates for the paths of the files whose content is part of a row. */
  readonly fileTemplates: readonly string[];
  readonly readLines: InputReader;
}

/** @param scope null for a run in the folder. @throws PolarisError USAGE, FILE_FAILED */
export async function describeWork(scope: Scope | null, options: WorkOptions): Promise<Work> {
  const { source, fileTemplates: _templates, readLines: _reader, ...command } = options;
  const { request, input, isReuse, isDryRun } = command;
  const runName = isDryRun ? undefined : options.runName;
  const stored = input !== null || source === null || scope === null ? null : await contentOf(scope.client, source);
  const name = input?.label ?? (stored?.startsWith('dataset ') === true ? source : null);
  if (isReuse) checkReusable('--reuse', request, name !== null);
  const versions = await versionsOf(scope, options);
  const files = await filesOf(options);
  const content = files?.content ?? input?.hash ?? stored;
  const key = runName === undefined ? keyOf(request, content, scope?.namespace) : runNameKey(runName, scope?.namespace);
  return { ...command, ...versions, runName, key, content, files, source: name && sourceName(name), isOutdated: false };
}

/**
 * Returns the versions of the program's script and exported functions. The workers of a cluster may share the script
 * with this machine, but not its read permissions or its exported functions.
 */
async function versionsOf(scope: Scope | null, { request, codePaths }: WorkOptions): Promise<ProgramVersions> {
  if (request.name !== 'exec' || codePaths !== null) return { programVersion: null, functionsVersion: null };
  const { programFiles, programVersion, functionsVersion } = await import('./versions/program-version.ts');
  return {
    programVersion: await programVersion(request.metadata).catch(() => null),
    programFiles: programFiles(request.metadata),
    functionsVersion: scope === null ? functionsVersion(request.metadata) : null,
  };
}

/** @throws PolarisError USAGE, FILE_FAILED */
async function filesOf({ request, input, fileTemplates, readLines, isDryRun }: WorkOptions): Promise<RowFiles | null> {
  if (fileTemplates.length === 0) return null;
  if (input === null) throw new PolarisError('USAGE', '--files needs a file or stdin as input');
  checkReusable('--files', request, true);
  if (isDryRun) return null;
  const { cwd } = request.metadata ?? {};
  const { readRowFiles } = await import('./versions/row-files.ts');
  const directory = request.name === 'exec' && typeof cwd === 'string' ? cwd : undefined;
  return readRowFiles(readLines, input, fileTemplates, { directory, trustsContent: hasEffects(request) });
}

/** Identifies a dataset by its hash, since it can be replaced, and a stream by its name, since it only grows. */
async function contentOf(client: RunClient, name: string): Promise<string> {
  const dataset = await client.datasets.info(name).catch(unless('NOT_FOUND'));
  return dataset === null ? `name ${name}` : `dataset ${dataset.handle.hash}`;
}
