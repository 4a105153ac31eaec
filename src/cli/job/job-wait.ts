/**
 * polaris job wait|watch: follow jobs until they end. `wait` shows the progress on stderr, and prints the ended jobs
 * only with -o json. `watch` shows it on stdout: as a bar on a terminal, as lines elsewhere, and with -o json as one
 * object per line.
 */

import { PolarisError } from '../../base/errors.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import {
  ANSWER_OPTIONS,
  type CliArguments,
  type CliCommand,
  clientOf,
  durationOf,
  JOB_ID,
  listArgument,
  listOf,
  pointOf,
  positionalOf,
  valueOption,
  wantsJson,
} from '../terminal/command.ts';
import type { CliClient, CliIo } from '../terminal/io.ts';
import { waitForJob, waitForJobs } from '../terminal/job-exit.ts';
import { createProgressView, type ProgressView } from '../terminal/job-progress.ts';
import { createRangeView } from '../terminal/range-view.ts';
import { renderJson } from '../terminal/render.ts';
import { FILTER_OPTIONS, filterOf } from './job-filter.ts';

export const jobWait: CliCommand = {
  command: 'wait [ids..]',
  describe: 'Wait until jobs end',
  operands: { ids: listArgument('Ids of the jobs; their first characters suffice') },
  options: {
    ...FILTER_OPTIONS,
    row: valueOption('Wait only for this input row, counted from 0'),
    timeout: valueOption('Stop waiting after this time, such as 10m (exit code 6)'),
    ...ANSWER_OPTIONS,
  },
  examples: [
    ['$0 job wait 3f 4a && ./report', 'run a program once both jobs are done'],
    ['$0 job wait --label batch=42', 'all jobs that have the label now, also those that ended already'],
  ],
  epilogue:
    'Exit codes: 0 succeeded, 3 finished without success, as with failed or uncertain points, 1 cancelled, 7 paused itself, 6 timed out, 5 no leader. Of several jobs the first of 7, 3 and 1 that applies to one of them. Without a job that has the label, 1.',
  async run(io, args) {
    const timeoutMs = durationOf(args, 'timeout');
    const ids = listOf(args, 'ids');
    const isFiltered = args['label'] !== undefined || args['since'] !== undefined;
    if ((ids.length === 0) === !isFiltered) {
      throw new PolarisError('USAGE', 'name the jobs to wait for, either by their ids or by --label');
    }
    const [id = ''] = ids;
    const row = pointOf(args, 'row');
    if (row !== null && ids.length !== 1) throw new PolarisError('USAGE', '--row needs the id of one job');
    const client = await clientOf(io, args);
    if (ids.length === 1) {
      const { exit, job } = await waitForJob(io, client, id, { timeoutMs, ...(row !== null && { row }) });
      if (job !== null && wantsJson(args)) io.stdout.write(renderJson(job));
      return exit;
    }
    const known = isFiltered ? await labelled(io, client, args) : [];
    const wanted = isFiltered ? known.map((job) => job.id) : [...new Set(ids)];
    const { exit, jobs } = await waitForJobs(io, client, wanted, { timeoutMs, known });
    if (jobs !== null && wantsJson(args)) io.stdout.write(renderJson({ jobs }));
    return exit;
  },
};

/**
 * @throws PolarisError NOT_FOUND if there is none: a misspelt label, or one that only a dry run has, must not look like
 * success
 */
async function labelled(io: CliIo, client: CliClient, args: CliArguments): Promise<readonly JobJson[]> {
  if (args['label'] === undefined) throw new PolarisError('USAGE', '--since needs --label');
  const all = await client.list({ ...filterOf(args, io.now()), limit: Number.POSITIVE_INFINITY });
  const jobs = all.filter(({ options }) => !options.dryRun);
  if (jobs.length > 0) return jobs;
  throw new PolarisError('NOT_FOUND', `no job has the label ${[args['label']].flat().join(' and ')}`);
}

export const jobWatch: CliCommand = {
  command: 'watch <id>',
  describe: 'Show the progress of a job until it ends',
  operands: { id: JOB_ID },
  options: ANSWER_OPTIONS,
  epilogue:
    'Exit codes: 0 succeeded, 3 finished without success, 1 cancelled, 7 paused itself, 5 no leader. Ctrl-C does not stop the job.',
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
  return io.stdout.isTTY === true ? createRangeView(io, client) : createProgressView(io, io.stdout);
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
