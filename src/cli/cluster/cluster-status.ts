/**
 * polaris cluster status: the view of one node. Without a leader it exits with 5.
 */

import { ERRORS } from '../../base/errors.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import type { ClusterStatus, MemberStatus } from '../../protocol/api/cluster.ts';
import { type CliCommand, clientOf, outputOption, settingOptions, wantsJson } from '../terminal/command.ts';
import { type Column, renderFitted } from '../terminal/fitted-table.ts';
import type { CliIo } from '../terminal/io.ts';
import { renderFields, renderJson, renderMoment } from '../terminal/render.ts';

export const clusterStatus: CliCommand = {
  command: 'status',
  describe: 'Show leader, members and workers',
  build: (parser) => parser.options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) }),
  async run(io, args) {
    const client = await clientOf(io, args);
    const status = await client.cluster();
    io.stdout.write(wantsJson(args) ? renderJson(status) : renderStatus(io, status));
    return status.leader === null ? ERRORS.NO_LEADER.exit : 0;
  },
};

function renderStatus(io: CliIo, status: ClusterStatus): string {
  const fields = renderFields([
    ['cluster', status.id ?? 'not formed yet'],
    ['leader', status.leader ?? 'none'],
    ['term', String(status.term)],
    ['commit', String(status.commitIndex)],
    ['applied', String(status.appliedIndex)],
    ['protocol', status.protocol === null ? '-' : String(status.protocol)],
  ]);
  const areAllReachable = status.members.every(({ unreachableSince }) => unreachableSince === undefined);
  const trail = (matchIndex: number) => Math.max(0, status.commitIndex - matchIndex);
  const since: Column<MemberStatus> = {
    title: 'unreachable since',
    cell: ({ unreachableSince = '-' }) => unreachableSince,
    short: ({ unreachableSince = '-' }) => renderMoment(unreachableSince),
  };
  const columns: readonly Column<MemberStatus>[] = [
    { title: 'member', cell: ({ id }) => id, cutTo: 16 },
    { title: 'address', cell: ({ address }) => address, cutTo: 15 },
    { title: 'role', cell: ({ role }) => role },
    { title: 'match', cell: ({ matchIndex }) => String(matchIndex ?? '-'), rank: 1 },
    { title: 'trails', cell: ({ matchIndex }) => (matchIndex === null ? '-' : String(trail(matchIndex))) },
    ...(areAllReachable ? [] : [since]),
  ];
  const members = renderFitted(io.stdout, columns, status.members);
  const workers = renderFitted(io.stdout, WORKER_COLUMNS, status.workers);
  return `${fields}\n${members}\n${workers}`;
}

const WORKER_COLUMNS: readonly Column<ClusterStatus['workers'][number]>[] = [
  { title: 'worker', cell: ({ id }) => id, cutTo: 16 },
  { title: 'slots', cell: ({ slots }) => String(slots) },
  { title: 'busy', cell: ({ busy }) => String(busy) },
];
