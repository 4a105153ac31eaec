/**
 * polaris runs [list], polaris runs remove: the runs that `polaris run` and `polarisd.map` keep in the current folder.
 */
import { type CommandGroup, listArgument, OUTPUT_OPTION, switchOption, valueOption } from '../terminal/command.ts';

export const runsCommands: CommandGroup = {
  noun: 'runs',
  describe: 'List and remove the runs of this folder',
  verbs: [
    {
      command: 'list',
      describe: 'List the runs of this folder, the newest first',
      isDefault: true,
      options: OUTPUT_OPTION,
      examples: [['$0 runs list -o json', 'with whole commands and ids']],
      run: async (io, args) => (await import('./runs-list.ts')).printRuns(io, args),
    },
    {
      command: 'remove [runs..]',
      describe: 'Remove runs with their inputs and results',
      operands: { runs: listArgument('Names, or ids as the list shows them') },
      options: {
        finished: switchOption('Select the runs that are done or cancelled, or that a later run has replaced'),
        'older-than': valueOption('Runs older than, for example, 12h or 7d'),
        all: switchOption('All runs that are not running'),
        ...OUTPUT_OPTION,
      },
      examples: [['$0 runs remove --finished --older-than 7d', 'those that ended more than a week ago']],
      run: async (io, args) => (await import('./runs-remove.ts')).removeRuns(io, args),
    },
  ],
};
