/**
 * polaris cluster backup FILE|-
 *
 * The state is decoded before it is written, so that a damaged one never replaces an older file. With blobs the file
 * has another format, see `client/backup/blob-archive.ts`.
 *
 * Invariant: the exit code is 0 only if the file has all the data that the user has not asked to leave out.
 */

import { PolarisError } from '../../base/errors.ts';
import { refuseWindows } from '../../base/system/platform.ts';
import type { BlobHash } from '../../base/tables/handle.ts';
import type { BackupSource, BlobChoice } from '../../client/backup/archive-source.ts';
import type { Backup, ReferencedBlobs } from '../../node/core/backup.ts';
import type { LostData } from '../../protocol/api/cluster.ts';
import {
  ANSWER_OPTIONS,
  type CliArguments,
  type CliCommand,
  clientOf,
  positionalOf,
  printAnswer,
  requiredArgument,
  STDOUT_FILE,
  switchOption,
  textOf,
  valueOption,
} from '../terminal/command.ts';
import type { CliIo } from '../terminal/io.ts';
import { quantity, renderFields } from '../terminal/render.ts';
import { FILE_ARGUMENT, writeOutput } from '../terminal/table-output.ts';
import { createTransferView, renderBytes } from '../terminal/transfer-progress.ts';
import { EXIT_LACKS_DATA, type IncompleteJob, renderIncomplete, renderIncompleteData } from './incomplete-jobs.ts';

const LACKS_SHARED =
  'the backup has no data, since this directory has no blobs. If they are safe in the place of --blobs, add --state-only';

export const clusterBackup: CliCommand = {
  command: 'backup <file>',
  describe: 'Back up the cluster, with all its data, to a file; - is stdout',
  operands: { file: requiredArgument(FILE_ARGUMENT.describe) },
  options: {
    datasets: {
      type: 'boolean',
      describe:
        'Include datasets, streams and the data of finished jobs, which is the default; --no-datasets includes only what unfinished jobs need',
    },
    'state-only': switchOption('Include no data, not even the code, inputs and outputs of unfinished jobs'),
    from: valueOption('Read the data directory of a stopped voter instead of a running cluster'),
    ...ANSWER_OPTIONS,
  },
  async run(io, args) {
    const file = positionalOf(args, 'file');
    if (file === STDOUT_FILE && io.stdout.isTTY === true) {
      throw new PolarisError('USAGE', 'a backup is binary; name a file or redirect stdout');
    }
    const extent = extentOf(args);
    const from = textOf(args, 'from');
    if (from !== null) refuseWindows();
    const made =
      from === null
        ? await writeBackup(io, await clientOf(io, args), file, extent)
        : await writeFromDirectory(io, from, file, extent);
    if (made.missing > 0) {
      const lacking = from === null ? 'no node has' : 'this node does not have';
      io.stderr.write(`polaris: blobs that ${lacking}, and the backup lacks: ${made.missing}\n`);
      io.stderr.write(renderIncompleteData(made.incompleteData) + renderIncomplete(made.incompleteJobs));
    }
    const lacksShared = made.isShared === true && extent !== 'none' && made.referenced.bytes.size > 0;
    if (lacksShared) io.stderr.write(`polaris: ${LACKS_SHARED}\n`);
    if (file !== STDOUT_FILE) printAnswer(io, args, jsonOf(file, made), () => renderMade(made));
    else if (!made.included && made.referenced.bytes.size > 0) io.stderr.write(`polaris: ${dataText(made)}\n`);
    return made.missing > 0 || lacksShared ? EXIT_LACKS_DATA : 0;
  },
};

/** Which blobs the file has. */
type Extent = 'all' | 'unfinished' | 'none';

function extentOf(args: CliArguments): Extent {
  if (args['state-only'] !== true) return args['datasets'] === false ? 'unfinished' : 'all';
  if (args['datasets'] === true) throw new PolarisError('USAGE', 'use either --datasets or --state-only');
  return 'none';
}

interface Made {
  readonly backup: Backup;
  /** Size of the backup file. */
  readonly bytes: number;
  readonly jobs: number;
  readonly referenced: ReferencedBlobs;
  /** Whether all referenced blobs were chosen for the file. */
  readonly included: boolean;
  readonly chosenBytes: number;
  /** Chosen blobs of which there is no copy. */
  readonly missing: number;
  readonly incompleteData: readonly LostData[];
  readonly incompleteJobs: readonly IncompleteJob[];
  /** The source has no blobs, since they are in a shared directory or bucket. */
  readonly isShared?: boolean;
}

async function writeFromDirectory(io: CliIo, directory: string, file: string, extent: Extent): Promise<Made> {
  const { withStoppedNode } = await import('./stopped-node.ts');
  return withStoppedNode(directory, async (node) => {
    const made = await writeBackup(io, node, file, node.hasBlobs ? extent : 'none');
    const { index, at } = made.backup;
    const end = `The log of this node ends at index ${index}, ${new Date(at).toISOString()}`;
    io.stderr.write(`${end}. Whatever the other voters acknowledged without it is lost.\n`);
    if (node.unconfirmed > 0) {
      const effect = 'so a request that got no answer may have taken effect';
      io.stderr.write(`Entries that it did not know to be committed: ${node.unconfirmed}. They are kept, ${effect}.\n`);
    }
    return { ...made, isShared: !node.hasBlobs };
  });
}

async function writeBackup(io: CliIo, source: BackupSource, file: string, extent: Extent): Promise<Made> {
  // Loaded on demand: the other commands start faster without the state machine.
  const [{ ArchiveSource, readState }, { referencedBlobs }, needed] = await Promise.all([
    import('../../client/backup/archive-source.ts'),
    import('../../node/core/backup.ts'),
    import('./needed-blobs.ts'),
  ]);
  const choices: Record<Extent, BlobChoice> = {
    all: (table) => referencedBlobs(table).bytes,
    unfinished: needed.blobsOfUnfinished,
    none: () => new Map(),
  };
  const first = await readState(source, choices[extent]);
  const archive = new ArchiveSource(source, choices[extent], first);
  const view = createTransferView(io, file === STDOUT_FILE ? 'backup' : file, sumOf(first.chosen));
  try {
    await writeOutput(io, file, archive.read(view.show));
  } finally {
    view.end(null);
  }
  const { backup, table, chosen } = archive.state;
  const referenced = referencedBlobs(table);
  return {
    backup,
    bytes: archive.bytes,
    jobs: table.jobCount,
    referenced,
    included: extent !== 'none' && chosen.size === referenced.bytes.size,
    chosenBytes: sumOf(chosen),
    missing: archive.missing.size,
    incompleteData: needed.incompleteData(table, archive.missing),
    incompleteJobs: needed.incompleteJobs(table, archive.missing),
  };
}

function sumOf(bytes: ReadonlyMap<BlobHash, number>): number {
  return [...bytes.values()].reduce((sum, each) => sum + each, 0);
}

function jsonOf(file: string, made: Made): object {
  const { backup, bytes, jobs, referenced, included, missing, incompleteData, incompleteJobs } = made;
  const { clusterId, index, term, at } = backup;
  const data = {
    datasets: referenced.datasets,
    streams: referenced.streams,
    jobs: referenced.jobs,
    bytes: sumOf(referenced.bytes),
    included,
    missing,
  };
  const takenAt = new Date(at).toISOString();
  return {
    file,
    bytes,
    clusterId,
    index,
    term,
    takenAt,
    jobs,
    data,
    ...(missing > 0 && { incompleteData, incompleteJobs }),
  };
}

function renderMade(made: Made): string {
  const { clusterId, index, term, at } = made.backup;
  return renderFields([
    ['cluster', clusterId],
    ['index', index],
    ['term', term],
    ['taken', new Date(at).toISOString()],
    ['jobs', made.jobs],
    ['data', dataText(made)],
  ]);
}

/** Returns a text such as `1.5 GiB of 3 datasets and 1 job`. */
function dataSize(referenced: ReferencedBlobs): string {
  const { datasets, streams, jobs, schedules } = referenced;
  const counts = Object.entries({ dataset: datasets, stream: streams, job: jobs, schedule: schedules });
  const owners = counts.flatMap(([noun, count]) => (count === 0 ? [] : quantity(count, noun)));
  return owners.length === 0 ? 'none' : `${renderBytes(sumOf(referenced.bytes))} of ${owners.join(' and ')}`;
}

function dataText({ referenced, included, chosenBytes, isShared }: Made): string {
  const size = dataSize(referenced);
  if (included || referenced.bytes.size === 0) return size;
  if (isShared === true) return `${size}, not in this directory; restore with the node's --blobs, and --take-blobs`;
  if (chosenBytes === 0) return `${size}, not in the backup`;
  return `${size}; the backup has the ${renderBytes(chosenBytes)} of unfinished jobs`;
}
