/**
 * polaris stream list|show|set|seal|rm
 */

import { rangeText } from '../../base/text/range-text.ts';
import type { ColumnChangeJson, StreamJson } from '../../protocol/api/streams.ts';
import { COLUMN_TYPES } from '../../state/model/stream-types.ts';
import {
  ANSWER_OPTIONS,
  answerCommand,
  CLIENT_OPTIONS,
  type CliArguments,
  type CliCommand,
  durationOf,
  listOf,
  parsedOf,
  rejectValue,
  repeatedOption,
  requiredArgument,
  textOf,
  valueOption,
} from '../terminal/command.ts';
import { type Column, listCommand } from '../terminal/fitted-table.ts';
import { renderFields, renderSeconds } from '../terminal/render.ts';
import { renderBytes } from '../terminal/transfer-progress.ts';
import { parseInteger } from '../terminal/typed-values.ts';

const NAME = requiredArgument('Name of the stream');
/** The value that removes a limit. */
const NONE = 'none';

export const streamVerbs: readonly CliCommand[] = [
  listCommand(
    'List streams by name',
    'streams',
    (client) => client.streams.list(),
    () => COLUMNS,
  ),
  answerCommand({
    command: 'show <name>',
    describe: 'Show the rows, the readers and the jobs of a stream',
    operands: { name: NAME },
    ask: (client, name) => client.streams.info(name),
    render: renderStream,
  }),
  answerCommand({
    command: 'set <name>',
    describe: 'Change how long rows are kept, or add columns; creates the stream if there is none',
    operands: { name: NAME },
    options: {
      'max-age': valueOption(
        `Drop rows older than this, such as 7d, unless a job or reader still needs them; "${NONE}" removes the limit`,
      ),
      'max-bytes': valueOption(
        `Drop the oldest rows beyond this size, unless a job or reader still needs them; "${NONE}" removes the limit`,
      ),
      'add-column': repeatedOption(
        `Add a column, or widen the type of an existing column: NAME:${COLUMN_TYPES.join('|')}; repeatable`,
      ),
      ...ANSWER_OPTIONS,
    },
    examples: [
      ['$0 stream set log --max-age 7d --max-bytes 10e9', 'a week, and 10 GB at most'],
      ['$0 stream set orders --add-column coupon:utf8', 'a column that earlier rows lack'],
    ],
    ask(client, name, args) {
      const maxAgeMs = limitOf(args, 'max-age', () => durationOf(args, 'max-age'));
      const maxBytes = limitOf(args, 'max-bytes', () =>
        parsedOf(args, 'max-bytes', `a number of bytes such as 10e9, or ${NONE}`, (text) => parseInteger(text, 1)),
      );
      const addColumns = listOf(args, 'add-column').map(columnOf);
      const changes = {
        ...(addColumns.length > 0 && { addColumns }),
        ...(maxAgeMs !== undefined && { maxAgeMs }),
        ...(maxBytes !== undefined && { maxBytes }),
      };
      return client.streams.set(name, changes);
    },
    render: renderStream,
  }),
  answerCommand({
    command: 'seal <name>',
    describe: 'End a stream: it gets no more rows, and its jobs can end',
    operands: { name: NAME },
    ask: (client, name) => client.streams.seal(name),
    render: renderStream,
  }),
  answerCommand({
    command: 'rm <name>',
    describe: 'Remove a stream with its rows',
    operands: { name: NAME },
    options: CLIENT_OPTIONS,
    ask: (client, name) => client.streams.drop(name),
    render: (_, name) => `${name} removed\n`,
  }),
];

/** Undefined if the option is absent, null for `none`. */
function limitOf(args: CliArguments, name: string, value: () => number | null): number | null | undefined {
  const text = textOf(args, name);
  if (text === null) return undefined;
  return text === NONE ? null : value();
}

function columnOf(text: string): Pick<ColumnChangeJson, 'name' | 'type'> {
  const colon = text.lastIndexOf(':');
  const type = COLUMN_TYPES.find((known) => known === text.slice(colon + 1));
  if (colon > 0 && type !== undefined) return { name: text.slice(0, colon), type };
  return rejectValue('add-column', `NAME:${COLUMN_TYPES.join('|')}`, text);
}

const COLUMNS: readonly Column<StreamJson>[] = [
  { title: 'name', cutTo: 20 },
  { title: 'rows', cell: ({ start, end }) => rangeText(start, end) },
  { title: 'size', cell: ({ bytes }) => renderBytes(bytes) },
  { title: 'sealed' },
  { title: 'jobs', cell: ({ jobs }) => jobs.length, rank: 2 },
  { title: 'readers', cell: ({ readers }) => readers.length, rank: 1 },
];

function renderStream(stream: StreamJson): string {
  const { name, createdAt, sealed, start, end, bytes, maxAgeMs, maxBytes, jobs, readers, neededBy } = stream;
  return renderFields([
    ['name', name],
    ['rows', rangeText(start, end)],
    ['size', renderBytes(bytes)],
    ['sealed', sealed ? 'yes' : 'no'],
    ['created', createdAt],
    ['max age', maxAgeMs === null ? NONE : renderSeconds(maxAgeMs / 1_000)],
    ['max size', maxBytes === null ? NONE : renderBytes(maxBytes)],
    ['needed by', neededBy === null ? '-' : `${neededBy.what} ${neededBy.name}, from row ${neededBy.from}`],
    ...(stream.columnChanges ?? []).map(
      (one) => ['column', `${JSON.stringify(one.name)} is ${one.type} since row ${one.row}`] as const,
    ),
    ...jobs.map((job) => ['job', job] as const),
    ...readers.map((reader) => ['reader', `${reader.name}, at row ${reader.row}`] as const),
  ]);
}
