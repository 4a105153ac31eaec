/**
 * polaris job retry|skip ID
 */

import {
  ANSWER_OPTIONS,
  type CliCommand,
  clientOf,
  JOB_ID,
  namesManyJobs,
  positionalOf,
  printAnswer,
  rangeOptionOf,
  switchOption,
  valueOption,
} from '../terminal/command.ts';
import { OPTIONAL_JOB_ID, retriedJobId } from './implied-job.ts';
import { CHANGE_OPTION, codeChangeOf } from './job-code.ts';
import { actOnMany, JOB_IDS, JOB_OPERANDS, LABEL_SELECTOR } from './many-jobs.ts';

export const jobRetry: CliCommand = {
  command: `retry ${JOB_OPERANDS}`,
  describe: 'Run the failed points of jobs again',
  operands: { ...JOB_IDS, id: OPTIONAL_JOB_ID },
  options: {
    label: LABEL_SELECTOR,
    range: valueOption('A:B, only failed points from A to B-1'),
    uncertain: switchOption('Also uncertain points, which may then take effect twice'),
    ...CHANGE_OPTION,
    ...ANSWER_OPTIONS,
  },
  examples: [['$0 job retry 0b5b --code ./score.ts', 'only what failed, with the repaired code']],
  async run(io, args) {
    if (namesManyJobs(args)) return actOnMany(io, args, 'retry');
    const range = rangeOptionOf(args);
    const id = await retriedJobId(io, args);
    const client = await clientOf(io, { ...args, id });
    const change = await codeChangeOf(io, args, client, id);
    const job = await client.retry(id, { ...range, uncertain: args['uncertain'] === true, ...change });
    return printAnswer(io, args, job, () => `${job.id} ${job.state}\n`);
  },
};

export const jobSkip: CliCommand = {
  command: 'skip <id>',
  describe: 'Permanently give up on failed rows. Only for jobs that read a stream or keep state per key',
  operands: { id: JOB_ID },
  options: {
    range: valueOption('A:B, only failures at the rows A to B-1'),
    ...ANSWER_OPTIONS,
  },
  async run(io, args) {
    const range = rangeOptionOf(args);
    const job = await (await clientOf(io, args)).skip(positionalOf(args, 'id'), range);
    return printAnswer(io, args, job, () => `${job.id} ${job.state}\n`);
  },
};
