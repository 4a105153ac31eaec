/**
 * polaris schedule put|list|show|rm
 */

import { rangeText } from '../../base/range-text.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import type { ScheduleJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { renderSettings } from '../../protocol/api/settings-text.ts';
import {
  type CliCommand,
  clientOf,
  outputOption,
  positionalOf,
  requiredArgument,
  settingOptions,
  textOf,
  wantsJson,
} from '../terminal/command.ts';
import { type Column, renderFitted } from '../terminal/fitted-table.ts';
import {
  renderCode,
  renderFields,
  renderJson,
  renderLabels,
  renderMetadata,
  renderUntil,
  shortId,
} from '../terminal/render.ts';
import { printWarnings, reportingCode } from '../terminal/warnings.ts';
import { FIELDS, NAME_TEXT, REQUEST_OPTIONS, requestOf } from './job-request.ts';
import { clusterTypes } from './request/known-types.ts';

const KEY = requiredArgument('Name of the schedule');

export const schedulePut: CliCommand = {
  command: 'put <key> <name> [fields..]',
  describe: 'Create or replace a schedule, which submits a job repeatedly',
  takesProgram: true,
  describesType: true,
  build: (parser) =>
    parser
      .positional('key', KEY)
      .positional('name', requiredArgument(NAME_TEXT))
      .positional('fields', FIELDS)
      .options({
        cron: {
          type: 'string',
          requiresArg: true,
          demandOption: true,
          describe: 'When to submit: minute hour day month weekday, such as "0 3 * * *"; seconds may come first',
        },
        'time-zone': { type: 'string', requiresArg: true, describe: 'Time zone of --cron', defaultDescription: 'UTC' },
        ...REQUEST_OPTIONS,
        ...outputOption(),
        ...settingOptions(CLIENT_KEYS),
      })
      .example('$0 schedule put nightly mail --cron "0 3 * * *" --start 0 --end 1000', 'every night at 3'),
  async run(io, args) {
    const timeZone = textOf(args, 'time-zone');
    const cron = positionalOf(args, 'cron');
    const client = await clientOf(io, args);
    const wanted = {
      cron,
      job: await requestOf(io, args, clusterTypes(client)),
      ...(timeZone === null ? {} : { timeZone }),
    };
    const schedule = await client.putSchedule(positionalOf(args, 'key'), wanted, reportingCode(io, wanted.job.code));
    printWarnings(io, schedule);
    io.stdout.write(wantsJson(args) ? renderJson(schedule) : `${schedule.key} ${schedule.nextAt ?? 'never'}\n`);
    return 0;
  },
};

export const scheduleList: CliCommand = {
  command: 'list',
  describe: 'List schedules with their next time and last job',
  build: (parser) => parser.options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) }),
  async run(io, args) {
    const schedules = await (await clientOf(io, args)).schedules();
    const text = () => renderFitted(io.stdout, columnsFor(schedules, io.now()), schedules);
    io.stdout.write(wantsJson(args) ? renderJson({ schedules }) : text());
    return 0;
  },
};

export const scheduleShow: CliCommand = {
  command: 'show <key>',
  describe: 'Show a schedule with its job, its next time, and the error if its last submit failed',
  build: (parser) => parser.positional('key', KEY).options({ ...outputOption(), ...settingOptions(CLIENT_KEYS) }),
  async run(io, args) {
    const schedule = await (await clientOf(io, args)).schedule(positionalOf(args, 'key'));
    io.stdout.write(wantsJson(args) ? renderJson(schedule) : renderFields(fieldsOf(schedule)));
    return 0;
  },
};

export const scheduleRemove: CliCommand = {
  command: 'rm <key>',
  describe: 'Remove a schedule; its jobs stay',
  build: (parser) => parser.positional('key', KEY).options(settingOptions(CLIENT_KEYS)),
  async run(io, args) {
    const key = positionalOf(args, 'key');
    await (await clientOf(io, args)).dropSchedule(key);
    io.stdout.write(`${key} removed\n`);
    return 0;
  },
};

function fieldsOf(schedule: ScheduleJson): readonly (readonly [string, string])[] {
  const { key, cron, timeZone, job, nextAt, lastJob, skipped, lastError } = schedule;
  // A schedule has no dry run, and most jobs run on any worker.
  const { dryRun: _, requires = [], ...options } = job.options;
  const shown = { ...options, requires: requires.length === 0 ? null : requires.join() };
  return [
    ['key', key],
    ['cron', `${cron} (${timeZone})`],
    ['next', nextAt ?? 'never'],
    ['last job', lastJob ?? '-'],
    ['skipped', String(skipped)],
    ...(lastError === undefined ? [] : [['last error', plainText(errorOf(schedule))] as const]),
    ['job type', plainText(job.name)],
    ...(job.code === undefined ? [] : [['code', renderCode(job.code)] as const]),
    ['range', schedule.plansEachRun ? 'planned for each run' : rangeText(job.start, job.end)],
    ...(job.title === null ? [] : [['title', plainText(job.title)] as const]),
    ...(Object.keys(job.labels).length === 0 ? [] : [['labels', plainText(renderLabels(job.labels))] as const]),
    ['options', plainText(renderSettings(shown))],
    ['metadata', renderMetadata(job.metadata)],
  ];
}

function errorOf({ lastError }: ScheduleJson): string {
  return lastError === undefined ? '-' : `${lastError.at}: ${lastError.text}`;
}

function columnsFor(schedules: readonly ScheduleJson[], now: number): readonly Column<ScheduleJson>[] {
  const title: Column<ScheduleJson> = { title: 'title', cell: ({ job }) => job.title ?? '-', cutTo: 12, rank: 2 };
  const error: Column<ScheduleJson> = {
    title: 'last error',
    cell: errorOf,
    short: ({ lastError }) => lastError?.text ?? '-',
    cutTo: 16,
  };
  return [
    { title: 'key', cell: ({ key }) => key, cutTo: 16 },
    { title: 'cron', cell: ({ cron }) => cron, cutTo: 11 },
    { title: 'time zone', cell: ({ timeZone }) => timeZone, rank: 1 },
    {
      title: 'job',
      cell: ({ job, plansEachRun }) => (plansEachRun ? job.name : `${job.name} ${rangeText(job.start, job.end)}`),
      cutTo: 12,
    },
    ...(schedules.some(({ job }) => job.title !== null) ? [title] : []),
    { title: 'next', cell: ({ nextAt }) => nextAt ?? 'never', short: ({ nextAt }) => renderUntil(nextAt, now) },
    { title: 'skipped', cell: ({ skipped }) => String(skipped), rank: 3 },
    { title: 'last job', cell: ({ lastJob }) => lastJob ?? '-', short: ({ lastJob }) => shortId(lastJob ?? '-') },
    ...(schedules.some(({ lastError }) => lastError !== undefined) ? [error] : []),
  ];
}
