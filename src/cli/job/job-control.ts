/**
 * polaris job pause|resume|cancel|delete|retry ID… and polaris job approve|acknowledge|skip ID.
 */

import { abridgedList } from '../../base/text/cut-text.ts';
import { countedName } from '../../protocol/api/point-names.ts';
import { hasCause } from '../../state/model/reasons.ts';
import {
  ANSWER_OPTIONS,
  answerCommand,
  type CliCommand,
  clientOf,
  JOB_ID,
  namesManyJobs,
  type OptionTable,
  positionalOf,
  printAnswer,
  rangeOptionOf,
  switchOption,
  valueOption,
} from '../terminal/command.ts';
import { OPTIONAL_JOB_ID, retriedJobId } from './implied-job.ts';
import { CHANGE_OPTION, codeChangeOf } from './job-code.ts';
import { actOnMany, JOB_IDS, JOB_OPERANDS, jobLine, LABEL_SELECTOR } from './many-jobs.ts';

/** `job verify` lists all of them. */
const SKIPS_SHOWN = 10;

export const controlVerbs: readonly CliCommand[] = [
  control('pause', 'Pause jobs; each task saves its progress and stops'),
  {
    ...control('resume', 'Resume paused jobs', CHANGE_OPTION),
    examples: [['$0 job resume 0b5b --code ./score.ts', 'the points that are left, with the repaired code']],
  },
  review('approve', 'Approve a job that someone else has submitted, so that it starts'),
  review('acknowledge', 'Hide a job from `doctor` until something new goes wrong'),
  control('cancel', 'Cancel jobs permanently; completed points stay acknowledged'),
  {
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
      return printAnswer(io, args, job, jobLine);
    },
  },
  control('delete', 'Delete finished jobs and any data that nothing else uses'),
  {
    command: 'skip <id>',
    describe: 'Permanently give up on failed rows, so that a Master, a stream or keyed state continues without them',
    operands: { id: JOB_ID },
    options: {
      range: valueOption('A:B, only failures at the rows A to B-1'),
      ...ANSWER_OPTIONS,
    },
    async run(io, args) {
      const range = rangeOptionOf(args);
      const client = await clientOf(io, args);
      const job = await client.skip(positionalOf(args, 'id'), range);
      // A local job does not run until its command is repeated, so its state would mislead.
      if (!hasCause(job.reason, 'noRun')) return printAnswer(io, args, job, jobLine);
      const { skipped = [] } = await client.verify(job.id);
      const names = skipped.map(({ start, end }) => countedName(job, start, end));
      return printAnswer(io, args, job, ({ id }) => `${id} skipped ${abridgedList(names, SKIPS_SHOWN)}\n`);
    },
  },
];

function control(
  action: 'pause' | 'resume' | 'cancel' | 'delete',
  describe: string,
  options: OptionTable = {},
): CliCommand {
  return {
    command: `${action} ${JOB_OPERANDS}`,
    describe,
    operands: JOB_IDS,
    options: { label: LABEL_SELECTOR, ...options, ...ANSWER_OPTIONS },
    async run(io, args) {
      if (namesManyJobs(args)) return actOnMany(io, args, action);
      const id = positionalOf(args, 'id');
      const client = await clientOf(io, args);
      const changed =
        action === 'resume'
          ? client.resume(id, await codeChangeOf(io, args, client, id))
          : client[action === 'delete' ? 'deleteJob' : action](id);
      return printAnswer(io, args, await changed, jobLine);
    },
  };
}

function review(action: 'approve' | 'acknowledge', describe: string): CliCommand {
  return answerCommand({
    command: `${action} <id>`,
    describe,
    operands: { id: JOB_ID },
    ask: (client, id) => client[action](id),
    render(job) {
      const note = action === 'acknowledge' && job.acknowledgedAt !== undefined ? ', acknowledged' : '';
      return `${job.id} ${job.state}${note}\n`;
    },
  });
}
