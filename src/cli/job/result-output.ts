/**
 * Writes the result of a job while it runs, for `run` and `job result --follow`.
 *
 * Invariant: one batch is in memory, and the next is requested when the reader has taken it.
 */
import type { RecordBatch } from 'apache-arrow';
import { PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import type { FollowEnd, ResultFollowOptions } from '../../client/result-pages.ts';
import { type BatchSource, type ByteSource, resumed } from '../../data/arrow/sources.ts';
import { takingTurns } from '../../data/taking-turns.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { stdoutOf } from '../../protocol/api/program-result.ts';
import type { TableForm } from '../../run/model/input.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { type CliArguments, STDOUT_FILE, textOf } from '../terminal/command.ts';
import type { CliClient, CliIo } from '../terminal/io.ts';
import { RepeatableOutput } from '../terminal/repeatable-output.ts';
import {
  acceptOf,
  askedForm,
  inForm,
  isMadeHere,
  OUTPUT_FORMATS,
  STYLE_OPTIONS,
  writeHere,
} from '../terminal/table-form.ts';

/** `raw` is the stdout of programs as they wrote it. */
type ResultFormat = TableForm['format'] | 'raw';

export const JOB_RESULT_OPTIONS = {
  output: {
    alias: 'o',
    choices: OUTPUT_FORMATS,
    describe: 'Format of the result',
    defaultDescription: 'csv, but the output of programs is written unchanged',
  },
  ...STYLE_OPTIONS,
  'with-input': { type: 'boolean', describe: 'Begin each row of the result with its input row' },
} as const;

/** The result options of `run`, the only command that has the input file for `--like-input`. */
export const RESULT_OPTIONS = {
  ...JOB_RESULT_OPTIONS,
  'like-input': { type: 'boolean', describe: 'Write the format of the input, with its separator and decimal mark' },
} as const;

export interface ResultChoice extends Pick<TableForm, 'style' | 'optionalKeys'> {
  /** Whether rows begin with their input. By default, only for functions and the job type `http`. */
  readonly withInput?: boolean | null | undefined;
  /** By default what programs have printed, and otherwise CSV. */
  readonly format?: ResultFormat | null | undefined;
}

/** Reads RESULT_OPTIONS, for stdout. @param model the form of the input. @throws PolarisError USAGE */
export function resultOptionsOf(io: CliIo, args: CliArguments, model?: TableForm): ResultChoice {
  const given = args['with-input'];
  const withInput = typeof given === 'boolean' ? given : null;
  if (textOf(args, 'output') === 'text')
    throw new PolarisError('USAGE', 'text can be read but not written; use -o csv');
  return { withInput, format: null, ...askedForm(io, args, STDOUT_FILE, model) };
}

interface Following {
  readonly signal?: AbortSignal | undefined;
  /** A caller that waits for the job with `untilStalled` passes that wait, so that the job is not polled twice. */
  readonly waited?: Promise<JobJson>;
}

interface FollowedResult {
  /** False if points were passed over, even if a retry has completed them since. */
  readonly complete: boolean;
}

/**
 * Writes the whole result to stdout in the order of its points, as it arrives; nothing for a job without one. When the
 * job has ended or paused itself, it writes the rows of the remaining done points and resolves. If later rows do not
 * fit the columns that were written, a file or a terminal then gets the whole table again.
 *
 * @throws the reason of the signal; PolarisError FILE_FAILED, and as `results.follow`
 */
export async function followResult(
  io: CliIo,
  client: CliClient,
  id: string,
  { signal, waited: callersWait, ...choice }: ResultChoice & Following,
): Promise<FollowedResult> {
  const job = await client.show(id);
  const stdout = stdoutOf(job);
  const hasInput = job.input !== null || job.stream !== undefined;
  const withInput = choice.withInput ?? ((job.name === 'http' || isFunction(job.code)) && hasInput);
  const format = choice.format ?? (stdout === 'jsonl' ? stdout : stdout === 'bytes' && !withInput ? 'raw' : 'csv');
  const form = formOf({ ...choice, format, withInput, isRaw: stdout === 'bytes' });
  const [stopped, ended] = [new AbortController(), new AbortController()];
  const ending = signal === undefined ? ended.signal : AbortSignal.any([signal, ended.signal]);
  // Errors of the wait are ignored here: if the cluster is unreachable, the follower fails too.
  const waited = callersWait ?? client.wait(job.id, { untilStalled: true, signal: ending });
  waited.then(
    ({ finishedAt }) => finishedAt === null && stopped.abort(),
    () => {},
  );
  const follower = new ResultFollower(client, job.id, {
    withInput,
    ...(format !== 'raw' && { shownAs: format }),
    stop: stopped.signal,
    signal: ending,
  });
  const output = new RepeatableOutput(io);
  try {
    await untilAborted(ending, output.write(follower.bytes(form)));
    return { complete: follower.end?.complete === true };
  } catch (thrown) {
    if (!hasCode(thrown, 'BAD_SCHEMA') || format === 'raw' || !output.canRepeat) throw thrown;
    io.stderr.write('Later rows have other columns, so the whole result is written when the job has ended.\n');
    await waited;
    if (!output.canRepeat) throw thrown;
    const table = { ...choice, format };
    const whole = await client.results.get(job.id, {
      accept: acceptOf(table),
      withInput,
      partial: true,
      signal: ending,
    });
    await untilAborted(ending, output.repeat(inForm(table, whole.body, form)));
    return { complete: whole.complete === true };
  } finally {
    ended.abort();
  }
}

/** Rejects as soon as the signal aborts, since a write to a full pipe does not end by itself. */
export function untilAborted(signal: AbortSignal, work: Promise<void>): Promise<void> {
  return new Promise((resolve, reject) => {
    signal.addEventListener('abort', () => reject(signal.reason), { once: true });
    work.then(resolve, reject);
  });
}

/** Turns batches into the bytes of a format. */
export type ResultForm = (batches: BatchSource) => ByteSource;

/** Returns the encoder for a format. The encoder throws PolarisError NOT_ACCEPTABLE, BAD_SCHEMA. */
export function formOf(
  wish: Pick<TableForm, 'style' | 'optionalKeys'> & {
    readonly format: ResultFormat;
    readonly withInput: boolean;
    readonly isRaw: boolean;
  },
): ResultForm {
  const { format, withInput, isRaw } = wish;
  return async function* (batches) {
    if (format === 'raw') return yield* (await import('../../data/program-output.ts')).stdoutBytes(batches);
    const table = { ...wish, format };
    // A sheet shows the same cells as CSV.
    const shown = format === 'xlsx' ? 'csv' : format;
    const isShaped = withInput || (isRaw && isMadeHere(table));
    const rows = isShaped ? (await import('../../data/paired-text.ts')).pairedFor(shown, isRaw, batches) : batches;
    if (shown === 'csv') return yield* writeHere(table, rows);
    if (format === 'jsonl')
      return yield* (await import('../../data/text/json-writer.ts')).writeJsonLines(rows, wish.optionalKeys);
    const { withFirstColumns } = await import('../../data/first-columns.ts');
    if (format === 'arrow') {
      const { writeArrowStream } = await import('../../data/arrow/arrow-stream.ts');
      return yield* writeArrowStream(withFirstColumns(rows), undefined, { keepsEmpty: true });
    }
    const named = (await import('../../data/formats.ts')).formatNamed(format);
    if (named?.write == null) throw new PolarisError('NOT_ACCEPTABLE', `${format} can be read but not written`);
    // `writeTable` converts a large table in another thread, since the node of a local run shares this one.
    yield* (await import('../../data/conversion/large-tables.ts')).writeTable(named, withFirstColumns(rows), 0);
  };
}

export class ResultFollower {
  /** Null until the last row was read. */
  end: FollowEnd | null = null;
  /** Whether the columns are known, which they may be without a row. */
  hasBatch = false;
  readonly #source: AsyncGenerator<RecordBatch, FollowEnd, void>;

  constructor({ results }: CliClient, id: string, options: ResultFollowOptions) {
    this.#source = results.follow(id, { ...options, beats: true });
  }

  /** Yields the encoded result, or nothing if it has no batch, since a table needs columns. */
  async *bytes(form: ResultForm): ByteSource {
    const batches = this.#batches();
    try {
      const first = await batches.next();
      if (first.done === true) return;
      this.hasBatch = true;
      yield* takingTurns(form(resumed([first.value], batches)));
    } finally {
      await batches.return();
    }
  }

  async *#batches(): AsyncGenerator<RecordBatch, void, void> {
    this.end = yield* this.#source;
  }
}
