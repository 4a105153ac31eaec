/**
 * polaris job result ID [FILE|-]
 *
 * For a running job, the command writes the rows that exist, and the exit code says that the result is incomplete. With
 * --follow it writes rows as they are committed, skipping failed points, until the job ends.
 */

import { ERRORS, PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import type { ResultContent } from '../../client/results.ts';
import { sourceOf } from '../../data/arrow/sources.ts';
import { MEDIA_TYPES } from '../../protocol/api/media-types.ts';
import {
  CLIENT_OPTIONS,
  type CliArguments,
  type CliCommand,
  clientOf,
  JOB_ID,
  positionalOf,
  rangeOptionOf,
  STDOUT_FILE,
  switchOption,
  textOf,
  valueOption,
} from '../terminal/command.ts';
import { printEndLines } from '../terminal/end-lines.ts';
import { type CliClient, type CliIo, hint } from '../terminal/io.ts';
import { untilInterrupted } from '../terminal/job-exit.ts';
import { unlessAnswered } from '../terminal/job-explanation.ts';
import { acceptOf, inForm, STYLE_OPTIONS } from '../terminal/table-form.ts';
import {
  FILE_ARGUMENT,
  FORMAT_OPTION,
  noteArrow,
  type TableTarget,
  tableTarget,
  writeWithProgress,
} from '../terminal/table-output.ts';
import { INSECURE_OPTION, sendOverTcp, type TcpAddress, tcpAddressOf } from '../terminal/tcp.ts';
import { ALL_ROWS_OPTION, allRowsBytes } from './all-rows.ts';
import { formOf, JOB_RESULT_OPTIONS, ResultFollower, type ResultForm } from './result-output.ts';

export const jobResult: CliCommand = {
  command: 'result <id> [file]',
  describe: 'Write the result of a job to a file or to stdout',
  operands: { id: JOB_ID, file: FILE_ARGUMENT },
  options: {
    ...JOB_RESULT_OPTIONS,
    output: {
      ...JOB_RESULT_OPTIONS.output,
      defaultDescription: `${FORMAT_OPTION.output.defaultDescription}. The output of programs is written unchanged`,
    },
    ...ALL_ROWS_OPTION,
    follow: switchOption('Write rows as they are committed, until the job ends'),
    range: valueOption('A:B, only the rows of points A to B-1'),
    numbered: switchOption('For jobs with keyed state: add two columns, the partition and the row number within it'),
    tcp: valueOption('Send the rows to HOST:PORT instead, by default as JSON lines'),
    ...INSECURE_OPTION,
    ...CLIENT_OPTIONS,
  },
  examples: [
    ['$0 job result 0b5b words.parquet', 'the extension selects the format'],
    ['$0 job result 0b5b scored.csv --with-input', 'each row beside its input'],
    ['$0 job result 0b5b --follow -o jsonl', 'rows as they are committed'],
  ],
  async run(io, args) {
    const target = targetOf(io, args);
    return untilInterrupted(io, (signal) => writeWithNotes(io, args, target, signal));
  },
};

/** The only extensions that turn program output into a table, since programs may print CSV or JSON lines themselves. */
const BINARY_TABLE = /\.(parquet|arrows?|feather|xlsx)$/i;

interface Target extends TableTarget {
  /** If set, the rows are sent to this address instead of the file. */
  readonly tcp: TcpAddress | null;
  readonly withInput: boolean;
  /** Whether the stdout of programs is written as it is, and not in the format. */
  readonly mayBeRaw: boolean;
}

/** @throws PolarisError USAGE, NOT_LOOPBACK */
function targetOf(io: CliIo, args: CliArguments): Target {
  const tcp = tcpAddressOf(args);
  if (tcp !== null && textOf(args, 'file') !== null) throw new PolarisError('USAGE', '--tcp stands in place of a file');
  const file = textOf(args, 'file') ?? STDOUT_FILE;
  const allRows = args['all-rows'] === true;
  if (allRows && (args['follow'] === true || args['numbered'] === true || textOf(args, 'range') !== null))
    throw new PolarisError('USAGE', '--all-rows writes the whole input: leave out --follow, --numbered and --range');
  const withInput = allRows || args['with-input'] === true;
  const output = textOf(args, 'output');
  const hasStyle = Object.keys(STYLE_OPTIONS).some((name) => args[name] !== undefined);
  const table = tableTarget(io, tcp === null || hasStyle ? args : { ...args, output: output ?? 'jsonl' });
  return { ...table, tcp, withInput, mayBeRaw: output === null && !hasStyle && !withInput && !BINARY_TABLE.test(file) };
}

async function writeWithNotes(io: CliIo, args: CliArguments, target: Target, signal: AbortSignal): Promise<number> {
  const range = rangeOptionOf(args);
  const client = await clientOf(io, args);
  const printNotes = async (): Promise<void> => {
    // The job may have been deleted since, which does not change the exit code.
    const job = await client.show(positionalOf(args, 'id')).catch(unlessAnswered);
    if (job !== null) printEndLines(io, job);
  };
  try {
    const exit = await writeResult(io, client, args, target, { signal, range });
    await printNotes();
    return exit;
  } catch (thrown) {
    // A doubt often explains why rows are missing.
    if (hasCode(thrown, 'NO_RESULT', 'FAILED_RANGES', 'WRONG_STATE')) await printNotes();
    throw thrown;
  }
}

async function writeResult(
  io: CliIo,
  client: CliClient,
  args: CliArguments,
  target: Target,
  { signal, range }: { readonly signal: AbortSignal; readonly range: ReturnType<typeof rangeOptionOf> },
): Promise<number> {
  const { file, tcp, withInput } = target;
  const info = await client.results.info(positionalOf(args, 'id'), { signal, ...range });
  const { job, raw: isRaw = false } = info;
  const format = isRaw && target.mayBeRaw ? 'raw' : target.format;
  const form = formOf({ ...target, format, isRaw });
  if (format !== 'raw') noteArrow(io, target);
  const options = { signal, withInput, numbered: args['numbered'] === true, ...range };
  const write = (rows: number | null, body: AsyncIterable<Uint8Array>) =>
    tcp === null ? writeWithProgress(io, { file, name: job, rows }, body) : sendOverTcp(tcp, body);
  if (args['all-rows'] === true) {
    await write(null, allRowsBytes(client, await client.show(job), target, signal));
    return exitOf(io, info);
  }
  if (args['follow'] === true) {
    const follower = new ResultFollower(client, job, { ...options, ...(format !== 'raw' && { shownAs: format }) });
    async function* empty(): AsyncGenerator<Uint8Array> {
      if (format === 'raw') return;
      yield* inForm(target, (await client.results.get(job, { accept: acceptOf(target), ...options })).body, form);
    }
    await write(null, followed(follower, { form, job }, empty));
    return 0;
  }
  if (format === 'raw' && info.rows === 0) {
    await write(null, sourceOf());
    return exitOf(io, info);
  }
  // Raw bytes have no end marker, so they are transferred as an Arrow table.
  const content = await client.results.get(job, {
    accept: format === 'raw' ? MEDIA_TYPES.arrow : acceptOf(target),
    partial: true,
    ...options,
  });
  if (format !== 'raw') await write(content.rows, inForm(target, content.body, form));
  else await write(null, form((await import('../../data/arrow/arrow-stream.ts')).readArrowStream(content.body)));
  return exitOf(io, content);
}

/** Throws after the last row unless the result is complete, so that a file is not replaced. */
async function* followed(
  follower: ResultFollower,
  { form, job }: { readonly form: ResultForm; readonly job: string },
  withoutBatches: () => AsyncIterable<Uint8Array>,
): AsyncGenerator<Uint8Array> {
  yield* follower.bytes(form);
  const subject = `the result of job ${job} is incomplete`;
  if (follower.end?.state === 'cancelled') throw new PolarisError('WRONG_STATE', `${subject}: it was cancelled`);
  if (follower.end?.complete !== true) {
    const why = follower.end?.state === 'done' ? 'it has ended unverified' : 'some of its ranges failed';
    throw new PolarisError('FAILED_RANGES', `${subject}: ${why}`);
  }
  // A result without batches is an empty table, or none at all. Its route tells which.
  if (!follower.hasBatch) yield* withoutBatches();
}

/** An incomplete result is not a success: a script would continue with it. */
function exitOf(io: CliIo, { complete, job, state }: Pick<ResultContent, 'complete' | 'job' | 'state'>): number {
  if (complete !== false) return 0;
  const standing = state === 'done' ? 'has ended unverified' : `is ${state}`;
  io.stderr.write(`The job ${standing}, so its result is incomplete. ${hint(io, nextStep(job, state))}\n`);
  return ERRORS.FAILED_RANGES.exit;
}

function nextStep(job: string, state: ResultContent['state']): string {
  switch (state) {
    case 'running':
    case 'pending':
      return `To wait for the rest: polaris job result ${job} --follow`;
    case 'paused':
      return `To see why: polaris job show ${job}`;
    default:
      return `To list what it lacks: polaris job verify ${job}`;
  }
}
