/**
 * Options that describe a job, for `run`, `job submit` and `schedule put`.
 */

import { withoutNulls } from '../../base/collections/without-nulls.ts';
import { errorText, PolarisError } from '../../base/errors.ts';
import { roundingIn } from '../../base/text/json-numbers.ts';
import { MIB } from '../../base/units.ts';
import type { JobRequest, ScheduleRequest } from '../../client/polaris-client.ts';
import { pythonEntry } from '../../jobtype/code/manifest.ts';
import { type Fields, isFields } from '../../protocol/api/job-fields.ts';
import { readPointFile, readPointList } from '../../protocol/api/point-list.ts';
import { usesPoint } from '../../protocol/api/program-placeholders.ts';
import type { Submission, WithArchive } from '../../run/model/submission.ts';
import { isFunction, sentTypeName } from '../../state/model/job-code.ts';
import { assign, parseAssignments } from '../terminal/assignments.ts';
import {
  type CliArguments,
  durationOf,
  listArgument,
  listOf,
  type OptionTable,
  parsedOf,
  pointOf,
  positionalOf,
  readText,
  rejectValue,
  repeatedOption,
  startOf,
  textOf,
  valueOption,
} from '../terminal/command.ts';
import type { CliClient, CliIo } from '../terminal/io.ts';
import { parseMoment } from '../terminal/typed-values.ts';
import { printWarnings } from '../terminal/warnings.ts';
import { archiveForSql, archiveOf, CODE_OPTIONS, codePathsOf, functionType, typeOfCode } from './job-code.ts';
import { INPUT_OPTIONS, isStdin } from './job-input.ts';
import { LABEL_OPTIONS, namingOf } from './job-labels.ts';
import type { TypeSource } from './request/known-types.ts';

/** Maximum size of a `--points` file: a few million lines, which may collapse to few ranges. */
const POINT_FILE_BYTES_MAX = 64 * MIB;

export const REQUEST_OPTIONS: OptionTable = {
  start: valueOption('First point'),
  end: valueOption('End of the range, exclusive'),
  metadata: valueOption('All fields of the job as one JSON object; @FILE reads it from a file'),
  delivery: valueOption(
    'at-least-once, at-most-once or exactly-once, if the job type supports it',
    'at-least-once for most job types',
  ),
  parallel: {
    alias: 'j',
    ...valueOption(
      'Maximum number of concurrent programs, requests, function calls or SQL batches in the whole job',
      'one per slot',
    ),
  },
  rate: valueOption('Rate limit in points, such as 5/s, 20/min, 100/h or 500/day. A sql job also takes 1000rows/s'),
  ...CODE_OPTIONS,
  ...LABEL_OPTIONS,
  option: repeatedOption('Set an option of the job, such as maxAttempts=5 or priority=1; repeatable'),
};

/** Further options for a single job, which a schedule does not have. */
export const SUBMIT_OPTIONS: OptionTable = {
  points: valueOption(
    'Run only these points: numbers or start:end:step ranges, separated by commas. @FILE reads a file, and "-" reads stdin',
  ),
  ...INPUT_OPTIONS,
  tag: { type: 'boolean', describe: 'Prefix each output line of a program with its input value and a tab' },
  from: valueOption('Where to start in a stream: a row number, "first", or "end" for new rows only', 'first'),
  id: valueOption('Choose the id of the job (a UUIDv4). Submitting the same id again creates no second job'),
  after: valueOption('On a cluster, start once the job with this id has succeeded'),
  at: valueOption('Start at 2026-01-31T09:00Z, or in +10m'),
};

/** Help text of the positional `name`. */
export const NAME_TEXT = 'Job type, such as exec; or code to send: ./score.ts, ./score.py:score, ./jobs/resize';

/** The positional `[fields..]`. */
export const FIELDS = listArgument('Metadata of the job: field=value, a.b=value or field=@FILE');

/** The job of a schedule, whose range may come from its Master. @throws PolarisError USAGE, BAD_RANGE, BAD_METADATA */
export async function requestOf(
  io: CliIo,
  args: CliArguments,
  types: TypeSource,
): Promise<WithArchive<ScheduleRequest['job']>> {
  const range = hasRange(args) && rangeOf(args);
  return { ...(await typeOf(io, args, types)), ...range, ...namingOf(args) };
}

function hasRange(args: CliArguments): boolean {
  return args['start'] !== undefined || args['end'] !== undefined;
}

/**
 * A job whose range may come from its input or its Master instead. Its `input` is the word that was given.
 *
 * @throws PolarisError USAGE, BAD_RANGE, BAD_METADATA
 */
export async function submissionOf(
  io: CliIo,
  args: CliArguments,
  types: TypeSource,
  isInPlace = false,
): Promise<Submission & { readonly options: Fields }> {
  const input = textOf(args, 'input');
  if (isStdin(input) && isStdin(textOf(args, 'points')))
    throw new PolarisError('USAGE', '--input and --points cannot both read stdin');
  const from = startOf(args);
  const points = pointsOf(args);
  if (hasRange(args) && points !== null)
    throw new PolarisError('USAGE', '--points stands in place of --start and --end');
  const range = points !== null ? { points } : hasRange(args) ? rangeOf(args) : {};
  return {
    ...(await typeOf(io, args, types, isInPlace)),
    ...range,
    ...withoutNulls({ input, from }),
    ...namingOf(args),
  };
}

/** Adds `--id`, `--after` and `--at`, which need the cluster or the clock. @throws PolarisError USAGE, JOB_NOT_FOUND */
export async function withStart(
  io: CliIo,
  args: CliArguments,
  client: Pick<CliClient, 'show'>,
  request: Submission & { readonly options: Fields },
): Promise<Submission> {
  const id = textOf(args, 'id');
  const after = textOf(args, 'after');
  const at = momentOf(args, 'at', io.now());
  const options = { ...request.options };
  // The server wants the complete id.
  if (after !== null) assign(options, 'after', (await client.show(after)).id, '--option');
  if (at !== null) assign(options, 'at', at, '--option');
  return { ...request, options, ...(id !== null && { id }) };
}

/** Epoch ms; null if the option is absent. Local time unless the text has a zone. @throws PolarisError USAGE */
function momentOf(args: CliArguments, name: string, nowMs: number): number | null {
  return parsedOf(args, name, 'a time such as 2026-01-31T09:00Z or +10m', (text) =>
    text.startsWith('+') ? Math.round(nowMs + (durationOf({ [name]: text.slice(1) }, name) ?? 0)) : parseMoment(text),
  );
}

/** Reads `--points`, a list or a file with one, and returns the list in its shortest form. */
function pointsOf(args: CliArguments): string | null {
  const given = textOf(args, 'points');
  if (given === null) return null;
  if (isStdin(given) || given === '@-') return readPointFile(readText(0)).text;
  if (!given.startsWith('@')) return readPointList(given).text;
  return readPointFile(readText(given.slice(1), POINT_FILE_BYTES_MAX)).text;
}

async function typeOf(
  io: CliIo,
  args: CliArguments,
  types: TypeSource,
  isInPlace = false,
): Promise<WithArchive<Pick<JobRequest, 'name' | 'metadata'>> & { readonly options: Fields }> {
  const options = optionsOf(args);
  const [name, paths] = [positionalOf(args, 'name'), codePathsOf(args)];
  const fieldsBy = async (source: TypeSource) =>
    withTag(withCommand(await metadataOf(io, args, name, source), args), args);
  if (name === 'sql' && paths?.entry === undefined) {
    const metadata = await fieldsBy(types);
    const code = await archiveForSql(paths, metadata);
    return { name, options, metadata, ...(code && { code }) };
  }
  if (paths === null) return { name, options, metadata: await fieldsBy(types) };
  if (paths.entry === undefined) {
    const metadata = withPerPoint(await fieldsBy(types));
    return { name, options, metadata, code: await archiveOf(paths, metadata) };
  }
  // Archive JavaScript first, since its description types the fields. Archive Python afterwards, since a field names
  // the interpreter that checks it.
  const script = pythonEntry(paths.entry) === null ? await archiveOf({ ...paths, isInPlace }) : null;
  const metadata = await fieldsBy(async () =>
    script === null ? functionType(name) : (typeOfCode(script) ?? undefined),
  );
  const code = script ?? (await archiveOf(paths, metadata));
  printWarnings(io, code);
  if (isFunction(code.manifest) && Object.hasOwn(metadata, 'command')) {
    throw new PolarisError('USAGE', 'a function takes no words behind --; pass values as params.NAME=VALUE');
  }
  return { name: sentTypeName(code.manifest.label), options, metadata, code };
}

/**
 * Sets `perPoint` if a program with sent code uses a point's placeholder. Without code, that is left to the user, since
 * such a job passes `{}` on unchanged.
 */
function withPerPoint(metadata: Fields): Fields {
  const { command, perPoint, stays } = metadata;
  const isPerPoint = perPoint === undefined && stays !== true && usesPoint([command ?? []].flat().map(String));
  return isPerPoint ? { ...metadata, perPoint: true } : metadata;
}

function rangeOf(args: CliArguments): Pick<JobRequest, 'start' | 'end'> {
  const start = pointOf(args, 'start');
  const end = pointOf(args, 'end');
  if (start !== null && end !== null) return { start, end };
  throw new PolarisError('BAD_RANGE', `--${start === null ? 'start' : 'end'} is missing; use --start A --end B`);
}

/** Merges `--metadata`, the `field=value` arguments and `--chunk`. */
async function metadataOf(io: CliIo, args: CliArguments, name: string, types: TypeSource): Promise<Fields> {
  const given = textOf(args, 'metadata');
  const base = given === null ? {} : parseMetadata(given);
  const chunk = textOf(args, 'chunk');
  const fields = listOf(args, 'fields');
  const words = chunk === null ? fields : [...fields, `chunk=${chunk}`];
  if (words.length === 0) return base;
  const type = (await types(name)) ?? { name, metadataSchema: null };
  // Imported on demand: the module loads zod through the job options, which would slow other commands.
  const { withFields } = await import('./request/fields.ts');
  const { metadata, warnings } = withFields(base, words, type);
  printWarnings(io, { warnings });
  return metadata;
}

/** The words after `--` are the `command`. */
function withCommand(metadata: Fields, args: CliArguments): Fields {
  const command = listOf(args, '--');
  if (command.length === 0) return metadata;
  if (Object.hasOwn(metadata, 'command')) {
    throw new PolarisError('USAGE', 'the command is given twice: in the metadata and after --');
  }
  return { ...metadata, command };
}

/**
 * Applies `--tag` unless the more specific field `tag` is set. With `:::` lists, the option holds their placeholders.
 */
function withTag(metadata: Fields, { tag }: CliArguments): Fields {
  return tag === true || typeof tag === 'string' ? { tag, ...metadata } : metadata;
}

function parseMetadata(given: string): Fields {
  const text = given.startsWith('@') ? readText(given.slice(1)) : given;
  let value: Fields[string];
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw new PolarisError('USAGE', `--metadata is not JSON: ${errorText(cause)}`, { cause });
  }
  const rounding = roundingIn(text, (path) => ['metadata', ...path].join('.'));
  if (rounding !== null) throw new PolarisError('BAD_METADATA', rounding);
  if (isFields(value)) return value;
  throw new PolarisError('USAGE', '--metadata must be a JSON object');
}

function optionsOf(args: CliArguments): Fields {
  const options = parseAssignments(listOf(args, 'option'), '--option');
  const delivery = textOf(args, 'delivery');
  if (delivery !== null) assign(options, 'delivery', delivery, '--option');
  const parallel = textOf(args, 'parallel');
  if (parallel !== null) assign(options, 'parallel', /^\d+$/.test(parallel) ? Number(parallel) : parallel, '--option');
  const processes = textOf(args, 'processes');
  if (processes !== null) {
    if (pythonEntry(textOf(args, 'name') ?? '') === null)
      throw new PolarisError('USAGE', '--processes is for a Python function; -j sets how much else runs at a time');
    if (!/^[1-9]\d*$/.test(processes)) rejectValue('processes', 'a whole number from 1 on', processes);
    // Each task of a Python function has one process.
    assign(options, 'maxConcurrency', Number(processes), '--option');
  }
  const rate = textOf(args, 'rate');
  if (rate !== null) assign(options, 'rate', rate, '--option');
  // `--option at=…` takes the same time formats as `--at`, notably seconds since 1970.
  const at = parseMoment(String(options['at']));
  return at === null ? options : { ...options, at };
}
