/**
 * polaris dataset get NAME [FILE|-]
 */

import { CLIENT_OPTIONS, type CliCommand, clientOf, positionalOf, requiredArgument } from '../terminal/command.ts';
import { acceptOf, inForm } from '../terminal/table-form.ts';
import { FILE_ARGUMENT, FORMAT_OPTION, noteArrow, tableTarget, writeWithProgress } from '../terminal/table-output.ts';

export const datasetGet: CliCommand = {
  command: 'get <name> [file]',
  describe: 'Write a dataset to a file or to stdout',
  operands: { name: requiredArgument('Name of the dataset'), file: FILE_ARGUMENT },
  options: { ...FORMAT_OPTION, ...CLIENT_OPTIONS },
  examples: [
    ['$0 dataset get words words.parquet', 'the extension selects the format'],
    ['$0 dataset get words -o csv | head', 'CSV on stdout'],
  ],
  async run(io, args) {
    const name = positionalOf(args, 'name');
    const target = tableTarget(io, args);
    const { datasets } = await clientOf(io, args);
    const { body, rows } = await datasets.get(name, { accept: acceptOf(target) });
    noteArrow(io, target);
    await writeWithProgress(io, { file: target.file, name, rows }, inForm(target, body));
    return 0;
  },
};
