/**
 * polaris cluster set|forget-type: changes what the cluster requires of jobs.
 */

import { renderSettings } from '../../protocol/api/settings-text.ts';
import type { ClusterLimits } from '../../state/model/cluster-limits.ts';
import { parseAssignments } from '../terminal/assignments.ts';
import {
  ANSWER_OPTIONS,
  CLIENT_OPTIONS,
  type CliCommand,
  clientOf,
  listArgument,
  listOf,
  positionalOf,
  printAnswer,
  requiredArgument,
} from '../terminal/command.ts';

export const clusterSet: CliCommand = {
  command: 'set [change..]',
  describe: 'Show or change how many jobs the cluster accepts and retains: openJobs, finishedJobs, finishedDays',
  operands: { change: listArgument('key=value') },
  options: ANSWER_OPTIONS,
  examples: [['$0 cluster set finishedJobs=50000 finishedDays=90', 'keep the records of more finished jobs']],
  async run(io, args) {
    const changes = parseAssignments(listOf(args, 'change'), 'change');
    const client = await clientOf(io, args);
    const isRead = Object.keys(changes).length === 0;
    // The server checks names and values.
    const limits = isRead ? await client.limits() : await client.setLimits(changes as Partial<ClusterLimits>);
    return printAnswer(io, args, limits, () => `${renderSettings(limits)}\n`);
  },
};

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
