/**
 * polaris cluster forget-type NAME
 */

import { CLIENT_OPTIONS, type CliCommand, clientOf, positionalOf, requiredArgument } from '../terminal/command.ts';

export const clusterForgetType: CliCommand = {
  command: 'forget-type <name>',
  describe: 'Make the cluster forget that a job type needs approval. First remove the requirement from its code',
  operands: { name: requiredArgument('Name of the job type, whose code no longer asks for them') },
  options: CLIENT_OPTIONS,
  async run(io, args) {
    await (await clientOf(io, args)).forgetType(positionalOf(args, 'name'));
    io.stderr.write('Forgotten. Jobs that already wait for an approval still need it.\n');
    return 0;
  },
};
