/**
 * The rules of `exec`. Its placeholders are checked at the submit, since a mistake in one would fail each of its
 * programs.
 */

import { PolarisError } from '../../../base/errors.ts';
import { arrowFileOf } from '../../../data/blobs/stored-table.ts';
import { columnOf, isOfData, placeholdersIn } from '../../../protocol/api/program-placeholders.ts';
import type { JsonObject } from '../../request/request-schema.ts';
import type { Rules } from './rules.ts';

export const EXEC: Rules = {
  provesFields: true,
  readsExactRows: true,

  async checkFields({ spec, metadata }) {
    const { command = [], perPoint, stdout } = metadata;
    const column = placeholdersIn(command as string | readonly string[]).find((name) => columnOf(name) !== null);
    if (column !== undefined && perPoint !== true) {
      throw new PolarisError(
        'BAD_METADATA',
        `{${column}} needs one program per row: set perPoint=true; for the text itself, set perPoint=false and write {{${column}}}`,
      );
    }
    if (perPoint === undefined && stdout === undefined && metadata['tag'] === undefined) return;
    (await import('../../../worker/jobhost/process/program-command.ts')).metadataOf(spec);
  },

  // Checks that the input has the placeholders' columns. For a stream, whose columns may change, the tasks do so.
  async checkColumns({ data }, { spec, metadata }, { input, stream, start, end }) {
    if (input !== null || stream !== undefined) checkMeaning(metadata);
    // An empty input may have no columns.
    if (metadata['perPoint'] !== true || stream !== undefined || start === end || data === undefined) return;
    const { dataNames } = (await import('../../../worker/jobhost/process/program-command.ts')).metadataOf(spec);
    if (dataNames.length === 0) return;
    const { columnIndexOf } = await import('../../../worker/jobhost/process/program-template.ts');
    const { visibleFields } = await import('../../../data/rows/exact-rows.ts');
    const file = input === null ? null : await arrowFileOf(await data.blobStore.open(input.hash));
    const columns = file && visibleFields(file.schema).map(({ name }) => name);
    for (const name of dataNames) columnIndexOf(name, columns);
  },
};

/**
 * Refuses `{}` in a job with input rows that does not say whether it stands for the row, or is text as in `find -exec`.
 * A program that reads its rows or its ranges on stdin has said so.
 */
function checkMeaning({ command = [], perPoint, stdin, stays }: JsonObject): void {
  if (perPoint !== undefined || stdin !== undefined || stays === true) return;
  const name = placeholdersIn(command as string | readonly string[]).find(isOfData);
  if (name === undefined) return;
  throw new PolarisError(
    'BAD_METADATA',
    `the command has {${name}}: set perPoint=true to run one program per row and fill it in, or perPoint=false to pass it on as text`,
  );
}
