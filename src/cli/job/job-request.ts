/**
 * Options that describe a job, for `job submit` and `schedule put`.
 */
import type { Options } from 'yargs';
import { readPointFile, readPointList } from '../../api/point-list.ts';
import { errorText, PolarisError } from '../../base/errors.ts';
import { roundingIn } from '../../base/json-numbers.ts';
import { MIB } from '../../base/units.ts';
import type { JobRequest, ScheduleRequest, SubmitRequest } from '../../client/polaris-client.ts';
import { type Assigned, assign, parseAssignments } from '../terminal/assignments.ts';
import { type CliArguments, pointOf, positionalOf, readText, textOf } from '../terminal/command.ts';
import { startOf } from '../terminal/row-start.ts';
import { parseMoment } from '../terminal/typed-values.ts';
import { LABEL_OPTIONS, namingOf } from './job-labels.ts';

/** Some millions of lines, which may be few ranges. */
const POINT_FILE_BYTES_MAX = 64 * MIB;

export const REQUEST_OPTIONS: { readonly [name: string]: Options } = {
  start: { type: 'string', requiresArg: true, describe: 'First point' },
  end: { type: 'string', requiresArg: true, describe: 'End of the range, exclusive' },
  metadata: {
    type: 'string',
    requiresArg: true,
    describe: 'JSON object for the job type, such as \'{"to":"all"}\', or @FILE',
  },
  delivery: {
    type: 'string',
    requiresArg: true,
    describe: 'at-least-once, at-most-once or exactly-once, if the job type supports it',
    defaultDescription: 'at-least-once',
  },
  ...LABEL_OPTIONS,
  option: {
    type: 'string',
    array: true,
    nargs: 1,
    describe: 'Job option key=value, such as commitEvery=10 or tolerate=5%; repeatable',
  },
};

/** The job of a schedule, whose range may come from its Master. @throws PolarisError USAGE, BAD_RANGE */
export function requestOf(args: CliArguments): ScheduleRequest['job'] {
  return { ...typeOf(args), ...(hasRange(args) && rangeOf(args)), ...namingOf(args) };
}

function hasRange(args: CliArguments): boolean {
  return args['start'] !== undefined || args['end'] !== undefined;
}

/** A job whose range may come from its input or its Master instead. @throws PolarisError USAGE, BAD_RANGE */
export function submissionOf(args: CliArguments): SubmitRequest & { readonly options: Assigned } {
  const input = textOf(args, 'input');
  const from = startOf(args);
  const points = pointsOf(args);
  if (hasRange(args) && points !== null)
    throw new PolarisError('USAGE', '--points stands in place of --start and --end');
  const range = points !== null ? { points } : hasRange(args) ? rangeOf(args) : {};
  return {
    ...typeOf(args),
    ...range,
    ...(input === null ? {} : { input }),
    ...(from === undefined ? {} : { from }),
    ...namingOf(args),
  };
}

/** `--points`: a list, or a file with one. Sent in the shortest form. */
function pointsOf(args: CliArguments): string | null {
  const given = textOf(args, 'points');
  if (given === null) return null;
  if (given !== '-' && !given.startsWith('@')) return readPointList(given).text;
  const path = given === '-' ? '-' : given.slice(1);
  return readPointFile(path === '-' ? readText(0) : readText(path, POINT_FILE_BYTES_MAX)).text;
}

function typeOf(args: CliArguments): Pick<JobRequest, 'name' | 'metadata'> & { readonly options: Assigned } {
  return { name: positionalOf(args, 'name'), metadata: metadataOf(args), options: optionsOf(args) };
}

function rangeOf(args: CliArguments): Pick<JobRequest, 'start' | 'end'> {
  const start = pointOf(args, 'start');
  const end = pointOf(args, 'end');
  if (start !== null && end !== null) return { start, end };
  throw new PolarisError('BAD_RANGE', `--${start === null ? 'start' : 'end'} is missing; use --start A --end B`);
}

/** `--metadata`, and the words after `--` as its `command`. */
function metadataOf(args: CliArguments): Assigned {
  const given = textOf(args, 'metadata');
  const command = args['--'];
  const metadata = given === null ? {} : parseMetadata(given);
  if (!Array.isArray(command) || command.length === 0) return metadata;
  if (Object.hasOwn(metadata, 'command')) {
    throw new PolarisError('USAGE', 'the command is given twice: in --metadata and after --');
  }
  return { ...metadata, command: command.map(String) };
}

function parseMetadata(given: string): Assigned {
  const text = given.startsWith('@') ? readText(given.slice(1)) : given;
  let value: unknown;
  try {
    value = JSON.parse(text);
  } catch (cause) {
    throw new PolarisError('USAGE', `--metadata is not JSON: ${errorText(cause)}`, { cause });
  }
  const rounding = roundingIn(text, (path) => ['metadata', ...path].join('.'));
  if (rounding !== null) throw new PolarisError('BAD_METADATA', rounding);
  if (typeof value === 'object' && value !== null && !Array.isArray(value)) return value as Assigned;
  throw new PolarisError('USAGE', '--metadata must be a JSON object');
}

function optionsOf(args: CliArguments): Assigned {
  const given = args['option'];
  const options = parseAssignments(Array.isArray(given) ? given.map(String) : [], '--option');
  const delivery = textOf(args, 'delivery');
  if (delivery !== null) assign(options, 'delivery', delivery, '--option');
  // The same forms as `--at`, above all seconds since 1970.
  const at = parseMoment(String(options['at']));
  return at === null ? options : { ...options, at };
}
