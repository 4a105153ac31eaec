/**
 * polaris job pause|resume|cancel|delete ID… and polaris job approve|acknowledge ID.
 */

import {
  ANSWER_OPTIONS,
  type CliCommand,
  clientOf,
  JOB_ID,
  namesManyJobs,
  positionalOf,
  printAnswer,
} from '../terminal/command.ts';
import { CHANGE_OPTION, codeChangeOf } from './job-code.ts';
import { actOnMany, JOB_IDS, JOB_OPERANDS, jobLine, LABEL_SELECTOR } from './many-jobs.ts';

export const jobPause = control('pause', 'Pause jobs; each task saves its progress and stops');
export const jobCancel = control('cancel', 'Cancel jobs permanently; completed points stay acknowledged');
export const jobDelete = control('delete', 'Delete finished jobs and any data that nothing else uses');
export const jobApprove = review('approve', 'Approve a job that someone else has submitted, so that it starts');
export const jobAcknowledge = review('acknowledge', 'Hide a job from `doctor` until something new goes wrong');

export const jobResume: CliCommand = {
  command: `resume ${JOB_OPERANDS}`,
  describe: 'Resume paused jobs',
  operands: JOB_IDS,
  options: { label: LABEL_SELECTOR, ...CHANGE_OPTION, ...ANSWER_OPTIONS },
  examples: [['$0 job resume 0b5b --code ./score.ts', 'the points that are left, with the repaired code']],
  async run(io, args) {
    if (namesManyJobs(args)) return actOnMany(io, args, 'resume');
    const [id, client] = [positionalOf(args, 'id'), await clientOf(io, args)];
    return printAnswer(io, args, await client.resume(id, await codeChangeOf(io, args, client, id)), jobLine);
  },
};

function control(action: 'pause' | 'cancel' | 'delete', describe: string): CliCommand {
  return {
    command: `${action} ${JOB_OPERANDS}`,
    describe,
    operands: JOB_IDS,
    options: { label: LABEL_SELECTOR, ...ANSWER_OPTIONS },
    async run(io, args) {
      if (namesManyJobs(args)) return actOnMany(io, args, action);
      const [id, client] = [positionalOf(args, 'id'), await clientOf(io, args)];
      return printAnswer(io, args, await client[action === 'delete' ? 'deleteJob' : action](id), jobLine);
    },
  };
}

function review(action: 'approve' | 'acknowledge', describe: string): CliCommand {
  return {
    command: `${action} <id>`,
    describe,
    operands: { id: JOB_ID },
    options: ANSWER_OPTIONS,
    async run(io, args) {
      const client = await clientOf(io, args);
      const job = await client[action](positionalOf(args, 'id'));
      const note = action === 'acknowledge' && job.acknowledgedAt !== undefined ? ', acknowledged' : '';
      return printAnswer(io, args, job, () => `${job.id} ${job.state}${note}\n`);
    },
  };
}
