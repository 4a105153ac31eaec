/**
 * `ID.result` of a local run, for a node other than its own: each run has its own node, so the rows are copied.
 */

import { hash } from 'node:crypto';
import { PolarisError } from '../../base/errors.ts';
import { jobOfResultName } from '../../protocol/api/job-tables.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { MEDIA_TYPES, SHOWN_AS_VALUES } from '../../protocol/api/media-types.ts';
import type { RunClient, RunHost } from '../model/host.ts';
import type { Input, InputReader } from '../model/input.ts';
import type { RunFolder } from './run-folder.ts';
import { type LocalJob, RunJobs } from './run-jobs.ts';
import { Visit } from './visit-run.ts';

/**
 * Reads a result as the input of a job. Returns null unless the name is that of a result of this folder.
 * @throws as `withResult`
 */
export async function readRunResult(
  host: RunHost,
  folder: RunFolder,
  name: string,
  readArrow: InputReader,
): Promise<Input | null> {
  const found = await findRunResult(host, folder, name);
  if (found === null) return null;
  const input = await withResult(host, folder, found, readArrow);
  // The bytes of the same rows change when outputs are merged, and that must not make another job of the same command.
  return { ...input, hash: hash('sha256', `${found.job.id}.result ${found.job.run}`), label: name };
}

/**
 * Stores a result of this folder as a dataset of the same name. Returns false if the folder has no such job.
 * @throws as `readResult`
 */
export async function copyRunResult(
  host: RunHost,
  folder: RunFolder,
  name: string,
  { datasets }: Pick<RunClient, 'datasets'>,
): Promise<boolean> {
  const found = await findRunResult(host, folder, name);
  if (found === null) return false;
  // Each attempt reads the result anew, so that the upload outlasts an election.
  await new Visit(host, folder, found.run).during((client) =>
    datasets.put(name, async function* () {
      yield* await readResult(client, found.job);
    }),
  );
  return true;
}

async function findRunResult(host: RunHost, folder: RunFolder, name: string): Promise<LocalJob | null> {
  const given = jobOfResultName(name);
  return given === null ? null : new RunJobs(host, folder).find(given);
}

/** @param use gets an Arrow stream. @throws as `readResult` */
export function withResult<T>(
  host: RunHost,
  folder: RunFolder,
  { run, job }: LocalJob,
  use: (body: AsyncIterable<Uint8Array>) => Promise<T>,
): Promise<T> {
  return new Visit(host, folder, run).during(async (client) => use(await readResult(client, job)));
}

/** Returns a result as an Arrow stream. @throws PolarisError WRONG_STATE unless the result is complete */
export async function readResult(
  { results }: Pick<RunClient, 'results'>,
  { id, state }: JobJson,
): Promise<AsyncIterable<Uint8Array>> {
  if (state !== 'done') throw new PolarisError('WRONG_STATE', `job ${id} is ${state}, so its result is not complete`);
  const { raw } = await results.info(id);
  const { body } = await results.get(id, { accept: `${MEDIA_TYPES.arrow}; shown-as=${SHOWN_AS_VALUES}` });
  return raw === true ? withStdoutAsText(body) : body;
}

/** Converts raw program output to text, as a node does for its own jobs. @throws PolarisError BAD_DATA */
async function* withStdoutAsText(body: AsyncIterable<Uint8Array>): AsyncIterable<Uint8Array> {
  const { readArrowStream, writeArrowStream } = await import('../../data/arrow/arrow-stream.ts');
  const { stdoutAsText } = await import('../../data/program-output.ts');
  yield* writeArrowStream(stdoutAsText(readArrowStream(body), { isStrict: true }));
}
