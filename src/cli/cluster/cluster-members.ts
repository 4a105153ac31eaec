/**
 * polaris cluster add|remove|promote|transfer
 */

import { PolarisError } from '../../base/errors.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import type { ClusterStatus } from '../../protocol/api/cluster.ts';
import {
  type CliCommand,
  clientOf,
  connect,
  outputOption,
  positionalOf,
  requiredArgument,
  settingOptions,
  settingsOf,
  wantsJson,
} from '../terminal/command.ts';
import type { CliClient } from '../terminal/io.ts';
import { renderJson } from '../terminal/render.ts';

export const clusterAdd: CliCommand = {
  command: 'add <address>',
  describe: 'Add the node at HOST:PORT, which must run with --join and an empty data directory',
  build: (parser) =>
    parser.positional('address', requiredArgument('HOST:PORT of the node')).options({
      promote: {
        type: 'boolean',
        default: true,
        describe: 'Make it a voter once it has caught up; with --no-promote it stays a learner',
      },
      ...outputOption(),
      ...settingOptions(CLIENT_KEYS),
    }),
  async run(io, args) {
    const address = positionalOf(args, 'address');
    if (!/^\S+:\d{1,5}$/.test(address)) throw new PolarisError('USAGE', `"${address}" must look like HOST:PORT`);
    const settings = settingsOf(io, args);
    const node = await (await connect(io, settings, address)).node();
    const status = await (await connect(io, settings)).addMember({ ...node, promote: args['promote'] !== false });
    io.stdout.write(wantsJson(args) ? renderJson(status) : membersLine(status));
    return 0;
  },
};

const MEMBER = requiredArgument('Id of the member');

export const clusterRemove: CliCommand = {
  command: 'remove <id>',
  describe: 'Remove a member permanently; its process stops',
  build: (parser) =>
    parser.positional('id', MEMBER).options({
      force: {
        type: 'boolean',
        default: false,
        describe: 'Remove it even if other voters do not yet have copies of all its data',
      },
      ...outputOption(),
      ...settingOptions(CLIENT_KEYS),
    }),
  async run(io, args) {
    const client = await clientOf(io, args);
    const status = await client.removeMember(positionalOf(args, 'id'), { force: args['force'] === true });
    io.stdout.write(wantsJson(args) ? renderJson(status) : membersLine(status));
    return 0;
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
    build: (parser) => parser.positional('id', MEMBER).options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) }),
    async run(io, args) {
      const status = await run(await clientOf(io, args), positionalOf(args, 'id'));
      io.stdout.write(wantsJson(args) ? renderJson(status) : membersLine(status));
      return 0;
    },
  };
}

function membersLine({ members }: ClusterStatus): string {
  return `${members.map(({ id, role }) => `${id} ${role}`).join(', ')}\n`;
}
