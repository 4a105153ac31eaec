/**
 * polaris cluster set [key=value…]
 */

import { CLIENT_KEYS } from '../../node/config.ts';
import { renderSettings } from '../../protocol/api/settings-text.ts';
import type { ClusterLimits } from '../../state/model/cluster-limits.ts';
import { parseAssignments } from '../terminal/assignments.ts';
import { type CliCommand, clientOf, outputOption, settingOptions, wantsJson } from '../terminal/command.ts';
import { renderJson } from '../terminal/render.ts';

export const clusterSet: CliCommand = {
  command: 'set [change..]',
  describe: 'Show or change how many jobs the cluster accepts and retains: openJobs, finishedJobs, finishedDays',
  build: (parser) =>
    parser
      .positional('change', { type: 'string', array: true, describe: 'key=value' })
      .options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) })
      .example('$0 cluster set finishedJobs=5000 finishedDays=90', 'keep the records of more finished jobs'),
  async run(io, args) {
    const words = args['change'];
    const changes = parseAssignments(Array.isArray(words) ? words.map(String) : [], 'change');
    const client = await clientOf(io, args);
    const isRead = Object.keys(changes).length === 0;
    // The server checks names and values.
    const limits = isRead ? await client.limits() : await client.setLimits(changes as Partial<ClusterLimits>);
    io.stdout.write(wantsJson(args) ? renderJson(limits) : `${renderSettings(limits)}\n`);
    return 0;
  },
};
