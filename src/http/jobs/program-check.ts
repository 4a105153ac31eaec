/**
 * The placeholders of a job of `exec`, checked at its submit: a mistake in one would fail each of its programs.
 */

import { columnOf, placeholdersIn } from '../../api/program-placeholders.ts';
import { PolarisError } from '../../base/errors.ts';
import { arrowFileOf } from '../../query/query-tables.ts';
import type { JobTypeInfo } from '../../state/model/job-type.ts';
import type { JobSpec } from '../../state/model/job-types.ts';
import type { HttpContext } from '../request/context.ts';
import type { CheckedJob } from '../request/request-schema.ts';

export function isExec(type: JobTypeInfo | undefined): boolean {
  return type?.isBundled === true && type.name === 'exec';
}

/** The metadata matches its schema. @throws PolarisError BAD_METADATA */
export async function checkProgram({ spec, metadata }: CheckedJob): Promise<void> {
  const { command = [], perPoint, stdout } = metadata;
  const column = placeholdersIn(command as string | readonly string[]).find((name) => columnOf(name) !== null);
  if (column !== undefined && perPoint !== true) {
    throw new PolarisError(
      'BAD_METADATA',
      `{${column}} needs one program per row: set perPoint=true; for the text itself, set perPoint=false and write {{${column}}}`,
    );
  }
  if (perPoint === undefined && stdout === undefined) return;
  (await import('../../jobhost/process/program-command.ts')).metadataOf(spec);
}

/** The columns of a stream may change, so its tasks check them. @throws PolarisError BAD_METADATA */
export async function checkProgramColumns(
  { data }: HttpContext,
  { spec, metadata }: CheckedJob,
  { input, stream, start, end }: Pick<JobSpec, 'input' | 'stream' | 'start' | 'end'>,
): Promise<void> {
  // An empty input may have no columns.
  if (metadata['perPoint'] !== true || stream !== undefined || start === end || data === undefined) return;
  const { dataNames } = (await import('../../jobhost/process/program-command.ts')).metadataOf(spec);
  if (dataNames.length === 0) return;
  const { columnIndexOf } = await import('../../jobhost/process/program-template.ts');
  const file = input === null ? null : await arrowFileOf(await data.blobStore.open(input.hash));
  const columns = file?.schema.fields.map(({ name }) => name) ?? null;
  for (const name of dataNames) columnIndexOf(name, columns);
}
