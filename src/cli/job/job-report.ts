/**
 * polaris job report ID FILE
 */

import { CLIENT_KEYS } from '../../node/config.ts';
import {
  type CliCommand,
  clientOf,
  JOB_ID,
  positionalOf,
  requiredArgument,
  settingOptions,
} from '../terminal/command.ts';

export const jobReport: CliCommand = {
  command: 'report <id> <file>',
  describe: 'Save a job as a web page that opens without a network',
  build: (parser) =>
    parser
      .positional('id', JOB_ID)
      .positional('file', requiredArgument('File to write, such as job.html; - is stdout'))
      .options(settingOptions(CLIENT_KEYS)),
  async run(io, args) {
    const client = await clientOf(io, args);
    // Only this command needs the page.
    const { saveReport } = await import('./save-report.ts');
    await saveReport(io, client, positionalOf(args, 'id'), positionalOf(args, 'file'));
    return 0;
  },
};
