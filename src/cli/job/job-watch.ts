/**
 * polaris job watch ID: progress on stdout until the job ends: on a terminal its range as a bar, elsewhere lines, and with -o json one
 * JSON object per line.
 */

import { ANSWER_OPTIONS, type CliCommand, clientOf, JOB_ID, positionalOf, wantsJson } from '../terminal/command.ts';
import type { CliClient, CliIo } from '../terminal/io.ts';
import { waitForJob } from '../terminal/job-exit.ts';
import { createProgressView, type ProgressView } from '../terminal/job-progress.ts';
import { createRangeView } from '../terminal/range-view.ts';

export const jobWatch: CliCommand = {
  command: 'watch <id>',
  describe: 'Show the progress of a job until it ends',
  operands: { id: JOB_ID },
  options: ANSWER_OPTIONS,
  epilogue:
    'Exit codes: 0 done, 3 finished with failed ranges, 1 cancelled, 7 paused itself, 5 no leader. Ctrl-C does not stop the job.',
  async run(io, args) {
    const client = await clientOf(io, args);
    const { exit } = await waitForJob(io, client, positionalOf(args, 'id'), {
      timeoutMs: null,
      view: wantsJson(args) ? jsonView(io) : textView(io, client),
      byEvents: true,
    });
    return exit;
  },
};

function textView(io: CliIo, client: CliClient): ProgressView {
  return io.stdout.isTTY === true ? createRangeView(io, client) : createProgressView(io.stdout, false);
}

/** One line per change. */
function jsonView(io: CliIo): ProgressView {
  let last = '';
  return {
    show(job) {
      const line = JSON.stringify(job);
      if (line !== last) io.stdout.write(`${line}\n`);
      last = line;
    },
    end() {},
  };
}
