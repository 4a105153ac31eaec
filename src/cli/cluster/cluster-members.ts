/**
 * polaris cluster add|remove|promote|transfer
 */

import { PolarisError } from '../../base/errors.ts';
import type { ClusterStatus } from '../../protocol/api/cluster.ts';
import {
  ANSWER_OPTIONS,
  type CliCommand,
  clientOf,
  connect,
  positionalOf,
  printAnswer,
  requiredArgument,
  settingsOf,
  switchOption,
} from '../terminal/command.ts';
import type { CliClient } from '../terminal/io.ts';

export const clusterAdd: CliCommand = {
  command: 'add <address>',
  describe: 'Add the node at HOST:PORT, which must run with --join and an empty data directory',
  operands: { address: requiredArgument('HOST:PORT of the node') },
  options: {
    promote: {
      type: 'boolean',
      default: true,
      describe: 'Make it a voter once it has caught up; with --no-promote it stays a learner',
    },
    ...ANSWER_OPTIONS,
  },
  async run(io, args) {
    const address = positionalOf(args, 'address');
    if (!/^\S+:\d{1,5}$/.test(address)) throw new PolarisError('USAGE', `"${address}" must look like HOST:PORT`);
    const settings = settingsOf(io, args);
    const node = await (await connect(io, settings, address)).node();
    const status = await (await connect(io, settings)).addMember({ ...node, promote: args['promote'] !== false });
    return printAnswer(io, args, status, membersLine);
  },
};

const MEMBER = requiredArgument('Id of the member');

export const clusterRemove: CliCommand = {
  command: 'remove <id>',
  describe: 'Remove a member permanently; its process stops',
  operands: { id: MEMBER },
  options: {
    force: switchOption('Remove it even if other voters do not yet have copies of all its data'),
    ...ANSWER_OPTIONS,
  },
  async run(io, args) {
    const client = await clientOf(io, args);
    const status = await client.removeMember(positionalOf(args, 'id'), { force: args['force'] === true });
    return printAnswer(io, args, status, membersLine);
  },
};

export const clusterPromote = change('promote <id>', 'Promote a caught-up learner to voter', (client, id) =>
  client.promoteMember(id),
);
export const clusterTransfer = change('transfer <id>', 'Transfer leadership to a voter', (client, id) =>
  client.transfer(id),
);

function change(
  command: string,
  describe: string,
  run: (client: CliClient, id: string) => Promise<ClusterStatus>,
): CliCommand {
  return {
    command,
    describe,
    operands: { id: MEMBER },
    options: ANSWER_OPTIONS,
    async run(io, args) {
      return printAnswer(io, args, await run(await clientOf(io, args), positionalOf(args, 'id')), membersLine);
    },
  };
}

function membersLine({ members }: ClusterStatus): string {
  return `${members.map(({ id, role }) => `${id} ${role}`).join(', ')}\n`;
}
