/**
 * polaris job retry|skip ID
 */

import { PolarisError } from '../../base/errors.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import type { RangeJson } from '../../protocol/api/jobs.ts';
import {
  type CliCommand,
  clientOf,
  JOB_ID,
  namesManyJobs,
  outputOption,
  positionalOf,
  settingOptions,
  textOf,
  wantsJson,
} from '../terminal/command.ts';
import { renderJson } from '../terminal/render.ts';
import { OPTIONAL_JOB_ID, retriedJobId } from './implied-job.ts';
import { CHANGE_OPTION, codeChangeOf } from './job-code.ts';
import { actOnMany, JOB_OPERANDS, withJobOperands } from './many-jobs.ts';

export const jobRetry: CliCommand = {
  command: `retry ${JOB_OPERANDS}`,
  describe: 'Run the failed points of jobs again',
  build: (parser) =>
    withJobOperands(parser, OPTIONAL_JOB_ID)
      .options({
        range: { type: 'string', requiresArg: true, describe: 'A:B, only failed points from A to B-1' },
        uncertain: {
          type: 'boolean',
          default: false,
          describe: 'Also uncertain points, which may then take effect twice',
        },
        ...CHANGE_OPTION,
        ...outputOption(),
        ...settingOptions(CLIENT_KEYS),
      })
      .example('$0 job retry 0b5b --code ./score.ts', 'only what failed, with the repaired code'),
  async run(io, args) {
    if (namesManyJobs(args)) return actOnMany(io, args, 'retry');
    const text = textOf(args, 'range');
    const range = text === null ? {} : { range: parseRange(text) };
    const id = await retriedJobId(io, args);
    const client = await clientOf(io, { ...args, id });
    const change = await codeChangeOf(io, args, client, id);
    const job = await client.retry(id, { ...range, uncertain: args['uncertain'] === true, ...change });
    io.stdout.write(wantsJson(args) ? renderJson(job) : `${job.id} ${job.state}\n`);
    return 0;
  },
};

export const jobSkip: CliCommand = {
  command: 'skip <id>',
  describe: 'Permanently give up on failed rows. Only for jobs that read a stream or keep state per key',
  build: (parser) =>
    parser.positional('id', JOB_ID).options({
      range: { type: 'string', requiresArg: true, describe: 'A:B, only failures at the rows A to B-1' },
      ...outputOption(),
      ...settingOptions(CLIENT_KEYS),
    }),
  async run(io, args) {
    const text = textOf(args, 'range');
    const range = text === null ? {} : { range: parseRange(text) };
    const job = await (await clientOf(io, args)).skip(positionalOf(args, 'id'), range);
    io.stdout.write(wantsJson(args) ? renderJson(job) : `${job.id} ${job.state}\n`);
    return 0;
  },
};

/** `A:B`. @throws PolarisError USAGE */
export function parseRange(text: string): RangeJson {
  const found = /^(-?\d{1,16}):(-?\d{1,16})$/.exec(text);
  const start = Number(found?.[1]);
  const end = Number(found?.[2]);
  if (Number.isSafeInteger(start) && Number.isSafeInteger(end) && start < end) return [start, end];
  throw new PolarisError('USAGE', `--range must be A:B, two integers with A < B, not "${text}"`);
}
