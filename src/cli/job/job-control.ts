/**
 * polaris job pause|resume|cancel|delete ID… and polaris job approve|acknowledge ID.
 */

import { CLIENT_KEYS } from '../../node/config.ts';
import {
  type CliCommand,
  clientOf,
  JOB_ID,
  namesManyJobs,
  outputOption,
  positionalOf,
  settingOptions,
  wantsJson,
} from '../terminal/command.ts';
import { renderJson } from '../terminal/render.ts';
import { CHANGE_OPTION, codeChangeOf } from './job-code.ts';
import { actOnMany, JOB_OPERANDS, jobLine, withJobOperands } from './many-jobs.ts';

export const jobPause = control('pause', 'Pause jobs; each task saves its progress and stops');
export const jobCancel = control('cancel', 'Cancel jobs permanently; completed points stay acknowledged');
export const jobDelete = control('delete', 'Delete finished jobs and any data that nothing else uses');
export const jobApprove = review('approve', 'Approve a job that someone else has submitted, so that it starts');
export const jobAcknowledge = review('acknowledge', 'Hide a job from `doctor` until something new goes wrong');

export const jobResume: CliCommand = {
  command: `resume ${JOB_OPERANDS}`,
  describe: 'Resume paused jobs',
  build: (parser) =>
    withJobOperands(parser)
      .options({ ...CHANGE_OPTION, ...outputOption(), ...settingOptions(CLIENT_KEYS) })
      .example('$0 job resume 0b5b --code ./score.ts', 'the points that are left, with the repaired code'),
  async run(io, args) {
    if (namesManyJobs(args)) return actOnMany(io, args, 'resume');
    const [id, client] = [positionalOf(args, 'id'), await clientOf(io, args)];
    const job = await client.resume(id, await codeChangeOf(io, args, client, id));
    io.stdout.write(wantsJson(args) ? renderJson(job) : jobLine(job));
    return 0;
  },
};

function control(action: 'pause' | 'cancel' | 'delete', describe: string): CliCommand {
  return {
    command: `${action} ${JOB_OPERANDS}`,
    describe,
    build: (parser) => withJobOperands(parser).options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) }),
    async run(io, args) {
      if (namesManyJobs(args)) return actOnMany(io, args, action);
      const [id, client] = [positionalOf(args, 'id'), await clientOf(io, args)];
      const job = await client[action === 'delete' ? 'deleteJob' : action](id);
      io.stdout.write(wantsJson(args) ? renderJson(job) : jobLine(job));
      return 0;
    },
  };
}

function review(action: 'approve' | 'acknowledge', describe: string): CliCommand {
  return {
    command: `${action} <id>`,
    describe,
    build: (parser) => parser.positional('id', JOB_ID).options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) }),
    async run(io, args) {
      const client = await clientOf(io, args);
      const job = await client[action](positionalOf(args, 'id'));
      const note = action === 'acknowledge' && job.acknowledgedAt !== undefined ? ', acknowledged' : '';
      io.stdout.write(wantsJson(args) ? renderJson(job) : `${job.id} ${job.state}${note}\n`);
      return 0;
    },
  };
}
