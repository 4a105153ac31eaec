/**
 * polaris job keys ID [KEY]
 */

import { PolarisError } from '../../base/errors.ts';
import {
  CLIENT_OPTIONS,
  type CliArguments,
  type CliCommand,
  clientOf,
  JOB_ID,
  listOf,
  positionalOf,
  textOf,
} from '../terminal/command.ts';
import { acceptOf, inForm, OUTPUT_FORMATS, STYLE_OPTIONS } from '../terminal/table-form.ts';
import { tableTarget, writeOutput } from '../terminal/table-output.ts';

export const jobKeys: CliCommand = {
  command: 'keys <id> [key]',
  describe: 'Write the keyed state of a job: all keys with their values, or one',
  operands: { id: JOB_ID, key: { type: 'string', describe: 'Only this key; exit code 1 if it has no value' } },
  options: {
    output: { alias: 'o', choices: OUTPUT_FORMATS, default: 'csv', describe: 'Output format' },
    ...STYLE_OPTIONS,
    ...CLIENT_OPTIONS,
  },
  examples: [
    ['$0 job keys 0b5b whale', 'the value of one key, as JSON text'],
    ['$0 job keys 0b5b -o parquet > keys.parquet', 'all keys, at one row of the input'],
  ],
  async run(io, args) {
    const target = tableTarget(io, args);
    const key = keyOf(args);
    const { keys } = await clientOf(io, args);
    const options = { accept: acceptOf(target), ...(key !== null && { key }) };
    const { body, position } = await keys.get(positionalOf(args, 'id'), options);
    await writeOutput(io, target.file, inForm(target, body));
    io.stderr.write(`The state before row ${position} of the input.\n`);
    return 0;
  },
};

/** A key that begins with a dash stands behind `--`. @throws PolarisError USAGE */
function keyOf(args: CliArguments): string | null {
  const keys = [textOf(args, 'key') ?? [], listOf(args, '--')].flat();
  if (keys.length > 1) throw new PolarisError('USAGE', 'name one key, or none for all of them');
  return keys[0] ?? null;
}
