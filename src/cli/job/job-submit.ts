/**
 * polaris job submit NAME: prints only the job id, for use in scripts. With --every it stores a schedule instead and
 * prints its key.
 */

import { PolarisError } from '../../base/errors.ts';
import { unless } from '../../base/failures/expected-errors.ts';
import { defaultOptions } from '../../protocol/api/default-options.ts';
import { placeholdersIn } from '../../protocol/api/program-placeholders.ts';
import type { Input } from '../../run/model/input.ts';
import type { Submission } from '../../run/model/submission.ts';
import { isDatasetName } from '../../state/model/dataset-registry.ts';
import {
  ANSWER_OPTIONS,
  type CliArguments,
  type CliCommand,
  clientOf,
  durationOf,
  listOf,
  printAnswer,
  switchOption,
  textOf,
  valueOption,
} from '../terminal/command.ts';
import type { CliClient, CliIo } from '../terminal/io.ts';
import { waitForJob } from '../terminal/job-exit.ts';
import { printWarnings, reportingCode, warn } from '../terminal/warnings.ts';
import { codePathsOf } from './job-code.ts';
import { dryRun } from './job-dry-run.ts';
import { fileOptionOf, missingInput, namesFile, readInput } from './job-input.ts';
import { FIELDS, NAME_TEXT, REQUEST_OPTIONS, SUBMIT_OPTIONS, submissionOf, withStart } from './job-request.ts';
import { createOutputView } from './output-view.ts';
import { needsDefaults, withNumbers, withProgramDefaults } from './program-defaults.ts';
import { namesType, needsStdin, type ProgramLine, programLineOf, warnOfProgram } from './program-line.ts';
import { clusterTypes } from './request/known-types.ts';
import { putSchedule } from './schedules.ts';

export const jobSubmit: CliCommand = {
  command: 'submit [name] [fields..]',
  describe: 'Submit a job and print its id',
  takesProgram: true,
  describesType: true,
  operands: {
    name: { type: 'string', describe: `${NAME_TEXT}; none for a program as in polaris run` },
    fields: FIELDS,
  },
  options: {
    ...REQUEST_OPTIONS,
    ...SUBMIT_OPTIONS,
    every: valueOption('Submit repeatedly, on a cron schedule such as "0 3 * * *"; needs --key'),
    key: valueOption('Name of the schedule'),
    'time-zone': valueOption('Time zone of --every', 'UTC'),
    wait: switchOption('Wait until the job ends, and show its progress'),
    'dry-run': switchOption('Preview what the job would do'),
    timeout: valueOption('Stop waiting after this time, such as 10m; needs --wait'),
    ...ANSWER_OPTIONS,
  },
  examples: [
    ['$0 job submit exec --start 0 --end 100 --wait -- echo {start} {end}', 'run a program'],
    ["$0 job submit http --input customers.csv url='http://crm/customers/{row.id}'", 'a request for each row'],
    ['$0 job submit --input list.txt -- gzip {}', 'a program for each line, as with polaris run'],
    ['$0 job submit ./score.py:score --input customers.csv', 'a function for each row; its code is sent'],
    ['$0 job submit ./jobs/resize --input photos', 'a job type in a folder, which no node has'],
    ['$0 job submit exec --code . --input photos -- ./tag.sh {row.path}', 'a program, with its folder'],
    ['$0 job submit sql --help', 'the fields of a job type'],
    ['$0 job submit mail --start 0 --end 1000 subject=Hello text=@mail.txt', 'run a job type of your own'],
    ['$0 job submit mail --start 0 --end 1000 --every "0 3 * * *" --key nightly', 'run it every night at 3'],
  ],
  async run(io, given) {
    if (!namesType(given) && listOf(given, '--').length === 0) throw new PolarisError('USAGE', 'Missing: <name>');
    checkCombination(given);
    const line = await programLineOf(io, given);
    const { args, lists } = line;
    const timeoutMs = durationOf(args, 'timeout');
    const cron = textOf(args, 'every');
    if (cron !== null) return schedule(io, line, cron, !namesType(given));
    const client = await clientOf(io, args);
    const typed = await withStart(io, args, client, await submissionOf(io, args, clusterTypes(client)));
    const isPiped = lists === null && readsStdin(io, typed);
    const fileOption = fileOptionOf(args);
    const hasOwnRows = isPiped || lists !== null;
    if (fileOption !== null && typed.input === undefined && !hasOwnRows) throw noInput(fileOption);
    const request = asProgram(
      io,
      line,
      typed,
      hasOwnRows || typed.input !== undefined,
      hasOwnRows || !namesType(given),
    );
    const withRows = async <T>(submit: (complete: Submission) => Promise<T>): Promise<T> => {
      const input = await (hasOwnRows ? (lists?.read(io) ?? readInput(io, args, '-')) : fileInput(io, args, client));
      if (input === null) return submit(request).catch((thrown) => Promise.reject(missingInput(request.input, thrown)));
      try {
        // A script that has forgotten its range must not get an empty job.
        if (isPiped && input.rows === 0) throw noInput(fileOption);
        return await input.store(client, (name) => submit({ ...request, input: name }));
      } finally {
        await input.dispose();
      }
    };
    if (args['dry-run'] === true) {
      return withRows((complete) => dryRun(io, client, complete, timeoutMs));
    }
    const traceparent = io.environment['TRACEPARENT'];
    const options = { ...(traceparent !== undefined && { traceparent }), ...reportingCode(io, request.code) };
    const job = await withRows((complete) => client.submit(complete, options));
    printWarnings(io, job);
    printAnswer(io, args, job, () => `${job.id}\n`);
    if (args['wait'] !== true) return 0;
    const output = createOutputView(io, client, job.id);
    const { exit } = await waitForJob(io, client, job.id, {
      timeoutMs,
      view: output.view,
      codePaths: codePathsOf(args),
    });
    await output.finish();
    return exit;
  },
};

function noInput(fileOption: string | null): PolarisError {
  if (fileOption !== null)
    return new PolarisError('USAGE', `--${fileOption} needs --input FILE, or --input - for stdin`);
  return new PolarisError(
    'BAD_RANGE',
    'start and end are missing, and stdin is empty; give --start A --end B, or --input FILE',
  );
}

/** Whether a list is piped in, as with `polaris run`. A command with `{start}` has more likely forgotten its range. */
function readsStdin(io: CliIo, request: Submission): boolean {
  if (!needsStdin(request) || io.isStdinTerminal?.() === true) return false;
  return !placeholdersIn(JSON.stringify(request.metadata ?? {})).some((name) => name === 'start' || name === 'end');
}

/**
 * Gives a program the defaults of `polaris run`, unless the line also works as a program that runs once per range.
 *
 * @param isLineOfRun whether the line has a form of `polaris run`, such as one without a job type or without points
 */
function asProgram(
  io: CliIo,
  line: ProgramLine,
  typed: Submission,
  hasRows: boolean,
  isLineOfRun: boolean,
): Submission {
  if (typed.name !== 'exec') return typed;
  const { command, perPoint, stdin, stays } = typed.metadata ?? {};
  if (isLineOfRun || needsDefaults(typed, hasRows)) {
    const request = withProgramDefaults(withNumbers(typed, hasRows), hasRows, line.lists?.row);
    warnOfProgram(io, line, request);
    return { ...request, options: { ...defaultOptions(request, null), ...request.options } };
  }
  warnOfProgram(io, line, typed);
  if (perPoint === true) return withNumbers(typed, hasRows);
  const names = placeholdersIn([command ?? []].flat().map(String));
  const isLost = names.every((name) => name !== 'start' && name !== 'end') && (hasRows || names.includes(''));
  if (isLost && command !== undefined && perPoint === undefined && stdin === undefined && stays !== true) {
    const advice = 'for one program per row or point, leave out the word exec, or set perPoint=true and write {}';
    warn(io, `the program runs once per range, and no argument says which; ${advice}`);
  }
  return typed;
}

/** @throws PolarisError USAGE */
function checkCombination(args: CliArguments): void {
  const refuse = (detail: string): never => {
    throw new PolarisError('USAGE', detail);
  };
  const isGiven = (name: string): boolean => args[name] !== undefined && args[name] !== false;
  if (isGiven('dry-run') && isGiven('every')) refuse('--dry-run cannot be combined with --every');
  if (isGiven('timeout') && !isGiven('wait') && !isGiven('dry-run')) refuse('--timeout needs --wait');
  const fileOption = fileOptionOf(args);
  const mayPipe = ['start', 'end', 'points', 'every'].every((name) => !isGiven(name));
  if (fileOption !== null && !isGiven('input') && !mayPipe) throw noInput(fileOption);
  if (!isGiven('every')) {
    const lone = ['key', 'time-zone'].find(isGiven);
    if (lone !== undefined) refuse(`--${lone} needs --every CRON`);
    return;
  }
  if (!isGiven('key')) refuse('--every needs --key NAME, the name of the schedule');
  const wrong = ['id', 'after', 'at', 'wait', 'input', 'from', 'points'].find(isGiven);
  if (wrong !== undefined) refuse(`--${wrong} cannot be combined with --every`);
}

async function schedule(io: CliIo, line: ProgramLine, cron: string, isLineOfRun: boolean): Promise<number> {
  const { args, lists } = line;
  if (lists !== null) throw new PolarisError('USAGE', '::: cannot be combined with --every');
  const put = await putSchedule(io, args, textOf(args, 'key') ?? '', cron, (job) =>
    asProgram(io, line, job, false, isLineOfRun),
  );
  return printAnswer(io, args, put, () => `${put.key}\n`);
}

/** Reads the file of `--input`. Returns null without that option, and for a dataset or a stream. */
async function fileInput(io: CliIo, args: CliArguments, client: CliClient): Promise<Input | null> {
  const given = textOf(args, 'input');
  if (given === null) return null;
  if (fileOptionOf(args) === null) {
    if (!namesFile(given)) return null;
    const stored = await storedAs(client, given);
    if (stored !== null) {
      warn(io, `the input is the ${stored} "${given}"; write ./${given} for the file`);
      return null;
    }
  }
  return readInput(io, args, given);
}

/** Returns whether the name is a dataset or a stream of the cluster, or null if it is neither. */
async function storedAs({ datasets, streams }: CliClient, name: string): Promise<'dataset' | 'stream' | null> {
  if (!isDatasetName(name)) return null;
  const [dataset, stream] = await Promise.all([
    datasets.info(name).catch(unless('NOT_FOUND')),
    streams.info(name).catch(unless('NOT_FOUND')),
  ]);
  return dataset !== null ? 'dataset' : stream !== null ? 'stream' : null;
}
