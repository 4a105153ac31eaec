/**
 * polaris cluster backup FILE|-
 *
 * The state is decoded before it is written, so that a damaged one never replaces an older file. With --datasets the file
 * has another format, see `blob-archive.ts`.
 */

import { PolarisError } from '../../base/errors.ts';
import { CLIENT_KEYS } from '../../node/config.ts';
import type { Backup, ReferencedBlobs } from '../../node/core/backup.ts';
import {
  type CliCommand,
  clientOf,
  outputOption,
  positionalOf,
  STDOUT_FILE,
  settingOptions,
  wantsJson,
} from '../terminal/command.ts';
import { type CliClient, type CliIo, writeAll } from '../terminal/io.ts';
import { renderFields, renderJson } from '../terminal/render.ts';
import { createTransferView, renderBytes } from '../terminal/transfer-progress.ts';

export const clusterBackup: CliCommand = {
  command: 'backup <file>',
  describe: 'Write a backup of the replicated state to a file; - is stdout',
  build: (parser) =>
    parser
      .positional('file', {
        type: 'string',
        describe: 'File to write, or - for stdout; an existing file is replaced once the new one is complete',
        demandOption: true,
      })
      .options({
        datasets: {
          type: 'boolean',
          default: false,
          describe: 'Include the rows of datasets, outputs and results, and sent code',
        },
        ...outputOption(),
        ...settingOptions(CLIENT_KEYS),
      }),
  async run(io, args) {
    const file = positionalOf(args, 'file');
    if (file === STDOUT_FILE && io.stdout.isTTY === true) {
      throw new PolarisError('USAGE', 'a backup is binary; name a file or redirect stdout');
    }
    const client = await clientOf(io, args);
    const made = args['datasets'] === true ? await writeArchive(io, client, file) : await writeState(io, client, file);
    if (made.missing > 0) {
      io.stderr.write(`polaris: blobs that no node has, and the backup lacks: ${made.missing}\n`);
    }
    if (file === STDOUT_FILE) {
      if (!made.included && made.referenced.bytes.size > 0) io.stderr.write(`polaris: ${dataText(made)}\n`);
      return 0;
    }
    io.stdout.write(wantsJson(args) ? renderJson(jsonOf(file, made)) : renderMade(made));
    return 0;
  },
};

interface Made {
  readonly backup: Backup;
  /** Of the file. */
  readonly bytes: number;
  readonly jobs: number;
  readonly referenced: ReferencedBlobs;
  /** Whether the file has the referenced blobs. */
  readonly included: boolean;
  /** Blobs of which no node has a copy. */
  readonly missing: number;
}

async function writeState(io: CliIo, client: CliClient, file: string): Promise<Made> {
  const bytes = await client.backup();
  // Loaded on demand: the other commands start faster without the state machine.
  const { decodeBackup, referencedBlobs, tableOf } = await import('../../node/core/backup.ts');
  const backup = decodeBackup(bytes);
  const table = tableOf(backup);
  await write(io, file, [bytes]);
  const referenced = referencedBlobs(table);
  return { backup, bytes: bytes.length, jobs: [...table.jobs()].length, referenced, included: false, missing: 0 };
}

async function writeArchive(io: CliIo, client: CliClient, file: string): Promise<Made> {
  const [{ ArchiveSource }, { tableOf }] = await Promise.all([
    import('./archive-source.ts'),
    import('../../node/core/backup.ts'),
  ]);
  const source = await ArchiveSource.open(client);
  const view = createTransferView(io, file === STDOUT_FILE ? 'backup' : file, totalBytes(source.referenced));
  try {
    await write(
      io,
      file,
      source.read((bytes) => view.show(bytes)),
    );
  } finally {
    view.end(null);
  }
  const { backup, bytes, referenced, missing } = source;
  const jobs = [...tableOf(backup).jobs()].length;
  return { backup, bytes, jobs, referenced, included: true, missing: missing.size };
}

async function write(io: CliIo, file: string, source: Iterable<Uint8Array> | AsyncIterable<Uint8Array>): Promise<void> {
  if (file === STDOUT_FILE) return writeAll(io.stdout, source);
  const { writeFileAtomic } = await import('../../data/blobs/files/atomic-file.ts');
  await writeFileAtomic(file, source);
}

function totalBytes({ bytes }: ReferencedBlobs): number {
  return [...bytes.values()].reduce((sum, each) => sum + each, 0);
}

function jsonOf(file: string, { backup, bytes, jobs, referenced, included, missing }: Made): object {
  const { clusterId, index, term, at } = backup;
  const data = {
    datasets: referenced.datasets,
    streams: referenced.streams,
    jobs: referenced.jobs,
    bytes: totalBytes(referenced),
    included,
    missing,
  };
  return { file, bytes, clusterId, index, term, takenAt: new Date(at).toISOString(), jobs, data };
}

function renderMade(made: Made): string {
  const { clusterId, index, term, at } = made.backup;
  return renderFields([
    ['cluster', clusterId],
    ['index', String(index)],
    ['term', String(term)],
    ['taken', new Date(at).toISOString()],
    ['jobs', String(made.jobs)],
    ['data', dataText(made)],
  ]);
}

/** `1.5 GiB of 3 datasets and 1 job`. */
export function dataSize(referenced: ReferencedBlobs): string {
  const { datasets, streams, jobs, schedules } = referenced;
  const owners = [
    ...(datasets === 0 ? [] : [`${datasets} ${datasets === 1 ? 'dataset' : 'datasets'}`]),
    ...(streams === 0 ? [] : [`${streams} ${streams === 1 ? 'stream' : 'streams'}`]),
    ...(jobs === 0 ? [] : [`${jobs} ${jobs === 1 ? 'job' : 'jobs'}`]),
    ...(schedules === 0 ? [] : [`${schedules} ${schedules === 1 ? 'schedule' : 'schedules'}`]),
  ];
  return owners.length === 0 ? 'none' : `${renderBytes(totalBytes(referenced))} of ${owners.join(' and ')}`;
}

function dataText({ referenced, included }: Made): string {
  const size = dataSize(referenced);
  return included || referenced.bytes.size === 0 ? size : `${size}, not in the backup; --datasets includes it`;
}
