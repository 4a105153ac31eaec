/**
 * polaris job report ID FILE
 */

import {
  CLIENT_OPTIONS,
  type CliCommand,
  clientOf,
  JOB_ID,
  positionalOf,
  requiredArgument,
} from '../terminal/command.ts';

export const jobReport: CliCommand = {
  command: 'report <id> <file>',
  describe: 'Save a job as a web page that opens without a network',
  operands: { id: JOB_ID, file: requiredArgument('File to write, such as job.html; - is stdout') },
  options: CLIENT_OPTIONS,
  async run(io, args) {
    const client = await clientOf(io, args);
    // Only this command needs the page.
    const { saveReport } = await import('./save-report.ts');
    await saveReport(io, client, positionalOf(args, 'id'), positionalOf(args, 'file'));
    return 0;
  },
};
