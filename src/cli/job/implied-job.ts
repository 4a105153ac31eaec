/**
 * The job that `job failures` and `job retry` mean if they get no id: a run of the current folder that has failures.
 */
import { PolarisError } from '../../base/errors.ts';
import { CANDIDATES_MAX } from '../../base/limits.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { type CliArguments, positionalOf, settingsOf } from '../terminal/command.ts';
import type { CliIo } from '../terminal/io.ts';

export const OPTIONAL_JOB_ID = {
  type: 'string',
  describe: 'Id of the job, or its first characters; a failed run of this folder needs none',
} as const;

/** If several runs have failures, the command lists the one that was used last. @throws PolarisError USAGE */
export async function listedJobId(io: CliIo, args: CliArguments): Promise<string> {
  const [last, ...others] = await candidatesOf(io, args);
  if (last === undefined) return positionalOf(args, 'id');
  if (others.length > 0) io.stderr.write(`Several runs have failures. Job ${last.id} was used last.\n`);
  return last.id;
}

/** A retry may repeat effects, so it never chooses among several runs. @throws PolarisError USAGE, AMBIGUOUS_ID */
export async function retriedJobId(io: CliIo, args: CliArguments): Promise<string> {
  const kind = args['uncertain'] === true ? 'uncertain' : 'failed';
  const ids = (await candidatesOf(io, args)).filter(({ progress }) => progress[kind] > 0).map(({ id }) => id);
  if (ids.length <= 1) return ids[0] ?? positionalOf(args, 'id');
  const named = ids.slice(0, CANDIDATES_MAX).join(', ');
  throw new PolarisError(
    'AMBIGUOUS_ID',
    `several runs have ${kind} points, so name one; the latest is first: ${named}`,
  );
}

async function candidatesOf(io: CliIo, args: CliArguments): Promise<readonly JobJson[]> {
  if (args['id'] !== undefined || settingsOf(io, args).url !== undefined) return [];
  return (await io.localFailures?.()) ?? [];
}
