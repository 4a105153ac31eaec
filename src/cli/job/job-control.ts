/**
 * polaris job pause|resume|cancel|approve|acknowledge ID.
 */

import { CLIENT_KEYS } from '../../node/config.ts';
import {
  type CliCommand,
  clientOf,
  JOB_ID,
  outputOption,
  positionalOf,
  settingOptions,
  wantsJson,
} from '../terminal/command.ts';
import { renderJson } from '../terminal/render.ts';
import { CHANGE_OPTION, codeChangeOf } from './job-code.ts';

export const jobPause = control('pause', 'Pause a job: its tasks commit after their current point and stop');
export const jobApprove = control('approve', 'Approve a job that someone else has submitted, so that it starts');
export const jobAcknowledge = control('acknowledge', 'Leave a job out of `doctor` until something new goes wrong');
export const jobCancel = control('cancel', 'Cancel a job permanently; completed points stay acknowledged');

export const jobResume: CliCommand = {
  command: 'resume <id>',
  describe: 'Resume a paused job',
  build: (parser) =>
    parser
      .positional('id', JOB_ID)
      .options({ ...CHANGE_OPTION, ...outputOption(), ...settingOptions(CLIENT_KEYS) })
      .example('$0 job resume 0b5b --code ./score.ts', 'the points that are left, with the repaired code'),
  async run(io, args) {
    const [client, id] = [await clientOf(io, args), positionalOf(args, 'id')];
    const job = await client.resume(id, await codeChangeOf(io, args, client, id));
    io.stdout.write(wantsJson(args) ? renderJson(job) : `${job.id} ${job.state}\n`);
    return 0;
  },
};

function control(action: 'pause' | 'cancel' | 'approve' | 'acknowledge', describe: string): CliCommand {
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
