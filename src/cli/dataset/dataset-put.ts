/**
 * polaris dataset put NAME FILE…|FOLDER|-: a terminal gets the rows and columns, and a script only the new version, for
 * the next --if-version.
 */

import { withoutNulls } from '../../base/collections/without-nulls.ts';
import type { IfVersion, PutOptions } from '../../client/datasets.ts';
import { asFile, type DataSource } from '../../client/transport/upload.ts';
import type { DatasetJson } from '../../protocol/api/datasets.ts';
import { countOf, countText } from '../../protocol/api/point-names.ts';
import {
  ANSWER_OPTIONS,
  type CliArguments,
  type CliCommand,
  clientOf,
  durationOf,
  listArgument,
  listOf,
  parsedOf,
  positionalOf,
  printAnswer,
  requiredArgument,
  switchOption,
  textOf,
  valueOption,
  wantsJson,
} from '../terminal/command.ts';
import { contentTypeOf, FORMAT_OPTIONS, readingFrom, sourceFormat } from '../terminal/dataset-formats.ts';
import { lentPieces, openSource, unreadable } from '../terminal/file-source.ts';
import type { CliIo } from '../terminal/io.ts';
import { createTransferView, renderBytes } from '../terminal/transfer-progress.ts';
import { printWarnings } from '../terminal/warnings.ts';
import { renderColumns } from './column-table.ts';
import { isOneFile, partitionKeys, tableFiles } from './table-files.ts';

export const datasetPut: CliCommand = {
  command: 'put <name> <file> [more..]',
  describe: 'Store files as a dataset, or replace the dataset',
  operands: {
    name: requiredArgument('Name of the dataset'),
    file: requiredArgument('File or folder to store; - is stdin'),
    more: listArgument('Further files or folders of the same table'),
  },
  options: {
    ...FORMAT_OPTIONS,
    ttl: valueOption('Remove the dataset after 30m, 2h or 7d'),
    pin: switchOption('Keep the dataset beyond its --ttl until it is unpinned'),
    'if-version': valueOption('Store only if the dataset has this version, such as 17, or does not exist (none)'),
    ...ANSWER_OPTIONS,
  },
  examples: [
    ['$0 dataset put words words.csv --ttl 7d', 'store a CSV file for a week'],
    ['$0 dataset put trades cold/*.parquet', 'many files as one table'],
    ['$0 dataset put sales report.xlsx --sheet March', 'a sheet of a workbook'],
    ['psql -c "COPY users TO STDOUT CSV HEADER" | $0 dataset put users - --type csv', 'from a program'],
  ],
  async run(io, args) {
    const name = positionalOf(args, 'name');
    const file = positionalOf(args, 'file');
    const more = listOf(args, 'more');
    const ttlMs = durationOf(args, 'ttl');
    const ifVersion = ifVersionOf(args);
    const isOne = more.length === 0 && isOneFile(file);
    const { source, bytes, options, files, warnings } = isOne
      ? oneFile(io, args, file)
      : await manyFiles(args, [file, ...more]);
    const client = await clientOf(io, args);
    const view = createTransferView(io, name, bytes);
    let stored: DatasetJson;
    try {
      stored = await client.datasets.put(name, source, {
        ...options,
        onProgress: view.show,
        onRead: view.showRead,
        pinned: args['pin'] === true,
        ...withoutNulls({ ttlMs, ifVersion }),
      });
    } catch (thrown) {
      view.end(null);
      throw unreadable(file, thrown);
    }
    const all = [...warnings(stored), ...(stored.warnings ?? [])];
    const dataset = all.length === 0 ? stored : { ...stored, warnings: all };
    const isForPerson = io.stdout.isTTY === true && !wantsJson(args);
    view.end(isForPerson ? null : dataset.handle.rows);
    printWarnings(io, dataset);
    if (isForPerson) io.stdout.write(summaryOf(io, dataset, files));
    else printAnswer(io, args, dataset, () => `${dataset.version}\n`);
    return 0;
  },
};

interface Upload {
  readonly source: DataSource;
  /** Null if unknown. */
  readonly bytes: number | null;
  readonly options: PutOptions;
  readonly files: number;
  /** Returns the warnings. Call it after the upload. */
  readonly warnings: (stored: DatasetJson) => readonly string[];
}

/** Uploads a single file unchanged, for the node to parse. */
function oneFile(io: CliIo, args: CliArguments, file: string): Upload {
  const options = { contentType: contentTypeOf(args, sourceFormat(args, file)), ...readingFrom(args) };
  const warnings = ({ columns = [] }: DatasetJson): string[] => {
    const lost = [...partitionKeys(file).keys()].filter((key) => !columns.some(({ name }) => name === key));
    const names = lost.map((key) => JSON.stringify(key)).join(', ');
    const advice = 'to add it, give the folder of the file, or a pattern in quotes';
    return lost.length === 0
      ? []
      : [`A single file gets no column from its path, so ${names} is not stored; ${advice}.`];
  };
  const { source, bytes } = openSource(io, file);
  const lent = bytes === null ? source : asFile(() => lentPieces(file), bytes);
  return { source: lent, bytes, options, files: 1, warnings };
}

async function manyFiles(args: CliArguments, given: readonly string[]): Promise<Upload> {
  const { files, warnings } = tableFiles(args, given);
  const { joinFiles } = await import('./joined-files.ts');
  const joined = await joinFiles(files, readingFrom(args), textOf(args, 'charset'));
  const all = () => [...warnings, ...joined.warnings()];
  return { source: joined.read, bytes: null, options: {}, files: files.length, warnings: all };
}

/** Describes the stored dataset. */
function summaryOf({ stdout }: CliIo, { name, version, handle, columns = [] }: DatasetJson, files: number): string {
  const from = files === 1 ? '' : ` from ${countOf(files)} files`;
  const table = columns.length === 0 ? '' : `\n${renderColumns(stdout, columns)}`;
  return `${name}: ${countText(handle.rows, 'row')}${from}, ${renderBytes(handle.bytes)}, version ${version}\n${table}`;
}

/** Null if the option is absent. @throws PolarisError USAGE */
export function ifVersionOf(args: CliArguments): IfVersion | null {
  return parsedOf(args, 'if-version', 'a version such as 17, or none', (text) => {
    if (text === 'none') return text;
    return /^[1-9]\d{0,15}$/.test(text) && Number.isSafeInteger(Number(text)) ? Number(text) : null;
  });
}
