/**
 * polaris dataset list|show|rm|pin|unpin
 */

import { errorText, PolarisError } from '../../base/errors.ts';
import type { DatasetJson } from '../../protocol/api/datasets.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import {
  ANSWER_OPTIONS,
  CLIENT_OPTIONS,
  type CliCommand,
  clientOf,
  positionalOf,
  requiredArgument,
  valueOption,
  wantsJson,
} from '../terminal/command.ts';
import { type Column, renderFitted } from '../terminal/fitted-table.ts';
import type { CliClient, Output } from '../terminal/io.ts';
import { renderFields, renderJson, renderSeconds, renderUntil } from '../terminal/render.ts';
import { renderBytes } from '../terminal/transfer-progress.ts';
import { printWarnings } from '../terminal/warnings.ts';
import { renderColumns } from './column-table.ts';
import type { DatasetStart } from './dataset-columns.ts';
import { ifVersionOf } from './dataset-put.ts';

const NAME = requiredArgument('Name of the dataset');

export const datasetList: CliCommand = {
  command: 'list',
  describe: 'List datasets by name',
  options: ANSWER_OPTIONS,
  async run(io, args) {
    const datasets = await (await clientOf(io, args)).datasets.list();
    const text = () => renderFitted(io.stdout, columnsAt(io.now()), datasets);
    io.stdout.write(wantsJson(args) ? renderJson({ datasets }) : text());
    return 0;
  },
};

export const datasetShow: CliCommand = {
  command: 'show <name>',
  describe: 'Show columns, rows, version and expiry of a dataset',
  operands: { name: NAME },
  options: ANSWER_OPTIONS,
  async run(io, args) {
    const client = await clientOf(io, args);
    const dataset = await client.datasets.info(positionalOf(args, 'name'));
    const { startOf } = await import('./dataset-columns.ts');
    // What the log says of a dataset is needed most when its bytes cannot be read.
    const start = await startOf(client, dataset).catch((thrown: unknown) => {
      printWarnings(io, { warnings: [`The columns cannot be read: ${errorText(thrown)}`] });
      return null;
    });
    if (wantsJson(args)) io.stdout.write(renderJson({ ...dataset, columns: start?.columns }));
    else io.stdout.write(renderDataset(io.stdout, dataset, start));
    return 0;
  },
};

/** Scripts get one field per line, with the hash of the schema. */
function renderDataset(output: Output, dataset: DatasetJson, start: DatasetStart | null): string {
  if (start === null) return renderFields(fields(dataset));
  const { columns, firstRows } = start;
  if (output.isTTY !== true) {
    const list = columns.map(({ name, type }) => `${name}: ${type}`).join(', ');
    return renderFields([...fields(dataset), ['columns', plainText(list)]]);
  }
  const shown = fields(dataset).filter(([name]) => name !== 'schema');
  return `${renderFields(shown)}\n${renderColumns(output, columns, firstRows)}`;
}

export const datasetRemove: CliCommand = {
  command: 'rm <name>',
  describe: 'Remove a dataset',
  operands: { name: NAME },
  options: {
    'if-version': valueOption('Remove it only if this is its version'),
    ...CLIENT_OPTIONS,
  },
  async run(io, args) {
    const name = positionalOf(args, 'name');
    const ifVersion = ifVersionOf(args);
    if (ifVersion === 'none') throw new PolarisError('USAGE', '--if-version none is only for dataset put');
    await (await clientOf(io, args)).datasets.drop(name, ifVersion === null ? {} : { ifVersion });
    io.stdout.write(`${name} removed\n`);
    return 0;
  },
};

export const datasetPin = pinning('pin', 'Keep a dataset beyond its time to live', (client, name) =>
  client.datasets.pin(name),
);
export const datasetUnpin = pinning('unpin', 'Let a dataset expire again', (client, name) =>
  client.datasets.unpin(name),
);

function pinning(
  verb: string,
  describe: string,
  change: (client: CliClient, name: string) => Promise<DatasetJson>,
): CliCommand {
  return {
    command: `${verb} <name>`,
    describe,
    operands: { name: NAME },
    options: ANSWER_OPTIONS,
    async run(io, args) {
      const dataset = await change(await clientOf(io, args), positionalOf(args, 'name'));
      io.stdout.write(wantsJson(args) ? renderJson(dataset) : `${dataset.name} ${verb}ned\n`);
      return 0;
    },
  };
}

function columnsAt(now: number): readonly Column<DatasetJson>[] {
  return [
    { title: 'name', cell: ({ name }) => name, cutTo: 20 },
    { title: 'rows', cell: ({ handle }) => String(handle.rows) },
    { title: 'size', cell: ({ handle }) => renderBytes(handle.bytes) },
    { title: 'version', cell: ({ version }) => String(version), rank: 1 },
    { title: 'age', cell: ({ putAt }) => renderSeconds((now - Date.parse(putAt)) / 1_000), rank: 3 },
    { title: 'expires', cell: ({ expiresAt }) => renderUntil(expiresAt, now) },
    { title: 'pinned', cell: ({ pinned }) => (pinned ? 'yes' : 'no'), rank: 2 },
  ];
}

function fields({ name, handle, version, putAt, ttlMs, expiresAt, pinned }: DatasetJson) {
  return [
    ['name', name],
    ['version', String(version)],
    ['rows', String(handle.rows)],
    ['bytes', String(handle.bytes)],
    ['hash', handle.hash],
    ['schema', handle.schema],
    ['put', putAt],
    ['ttl', ttlMs === null ? 'none' : renderSeconds(ttlMs / 1_000)],
    ['expires', expiresAt ?? 'never'],
    ['pinned', pinned ? 'yes' : 'no'],
  ] as const;
}
