/**
 * polaris cluster restore FILE: creates the data directory of a new one-voter cluster from a backup. It contacts no
 * node. Afterwards `polaris node` starts the cluster, and other nodes join it with --join.
 */

import { PolarisError } from '../../base/errors.ts';
import { splitAddress } from '../../base/text/address.ts';
import { optionWords, shellLine } from '../../base/text/shell.ts';
import type { Address, LogIndex } from '../../base/types.ts';
import {
  type NodeProcessConfig,
  nodeProcessConfig,
  SETTINGS,
  type SettingKey,
  type Settings,
} from '../../node/config.ts';
import type { RestoreTarget } from '../../node/core/backup.ts';
import {
  type CliArguments,
  type CliCommand,
  OUTPUT_OPTION,
  pointOf,
  positionalOf,
  printAnswer,
  requiredArgument,
  settingOptions,
  settingsOf,
  switchOption,
  valueOption,
} from '../terminal/command.ts';
import { unreadable } from '../terminal/file-source.ts';
import type { CliIo } from '../terminal/io.ts';
import { renderFields } from '../terminal/render.ts';
import { createTransferView } from '../terminal/transfer-progress.ts';
import { EXIT_LACKS_DATA, type IncompleteJob, renderIncomplete, renderIncompleteData } from './incomplete-jobs.ts';
import type { NewDataDir } from './new-data-dir.ts';

/** The settings that a restore takes. The same flags start the node afterwards. */
const KEYS: readonly SettingKey[] = [
  'id',
  'listen',
  'dataDir',
  'advertise',
  'blobs',
  'insecure',
  'tlsCert',
  'tlsKey',
  'tlsCa',
  'tlsOptional',
  'clusterSecretFile',
];

const LATER_WORK = 'Later jobs are gone, and points that were done later run again';

const INACTIVE_SCHEDULES =
  'Its schedules are inactive until you create them again. To list them: polaris schedule list\n';

/** Fenced sinks compare epochs, so two clusters from one backup must not use the same ones. */
const SECOND_RESTORE =
  'A second cluster from this backup would reuse the same epochs, which fenced sinks cannot tell apart: ' +
  'restore it with --above INDEX, the last commit index of this cluster\n';

export const clusterRestore: CliCommand = {
  command: 'restore <file>',
  describe: 'Create a new one-voter cluster from a backup, in an empty data directory',
  operands: { file: requiredArgument('Backup file') },
  options: {
    above: valueOption(
      'If you restored this backup before, give the last commit index of that cluster, so that lease epochs are not reused',
    ),
    'take-blobs': switchOption(
      'Make the new cluster the owner of the --blobs location; old nodes can no longer use it',
    ),
    ...OUTPUT_OPTION,
    ...settingOptions(KEYS),
  },
  examples: [
    ['$0 cluster restore FILE --id n1 --data-dir /var/lib/polaris', 'then start polaris node with the same flags'],
  ],
  async run(io, args) {
    const file = positionalOf(args, 'file');
    const settings = settingsOf(io, args);
    // Other settings in the environment are for the node that starts later, and may not be valid here.
    const wanted = Object.fromEntries(
      KEYS.filter((key) => settings[key] !== undefined).map((key) => [key, settings[key]]),
    );
    // The restore opens no port, so only the node needs its token.
    const config = nodeProcessConfig(wanted, { cores: 1, hasToken: true });
    const { id, listen, advertise, dataDir } = config;
    const address = reachedAt(advertise ?? listen);
    const target = { id, address, clusterId: crypto.randomUUID(), above: indexOf(args) };
    const { lost, ...made } = await restore(io, file, config, target, args['take-blobs'] === true);
    printAnswer(io, args, made, renderMade);
    if (made.data.missing > 0) io.stderr.write(renderMissing(made, lost, config));
    io.stderr.write(renderIncompleteData(made.incompleteData) + renderIncomplete(made.incompleteJobs));
    io.stderr.write(`The new cluster knows nothing after ${made.takenAt}. ${LATER_WORK}\n`);
    writeNextSteps(io, { ...wanted, id, listen, dataDir }, made.paused - made.incompleteJobs.filter(cannotRun).length);
    if (made.inactiveSchedules > 0) io.stderr.write(INACTIVE_SCHEDULES);
    if (args['above'] === undefined) io.stderr.write(SECOND_RESTORE);
    return made.data.missing > 0 ? EXIT_LACKS_DATA : 0;
  },
};

/** `lost` counts the blobs that belong in the backup, but of which its source had no copy. */
async function restore(
  io: CliIo,
  path: string,
  config: NodeProcessConfig,
  target: Omit<RestoreTarget, 'instanceId'>,
  takesBlobs: boolean,
): Promise<Made & { readonly lost: number }> {
  const [{ BackupFile }, { openRestorer }, { writeNewDataDir }] = await Promise.all([
    import('../../client/backup/blob-archive.ts'),
    import('./restored-blobs.ts'),
    import('./new-data-dir.ts'),
  ]);
  const file = await BackupFile.open(path).catch((thrown) => Promise.reject(unreadable(path, thrown)));
  const total = [...file.blobs.values()].reduce((sum, { bytes }) => sum + bytes, 0);
  const view = createTransferView(io, 'datasets', total);
  try {
    const { backup } = file;
    const blobs = await openRestorer(file, config, takesBlobs, view.show);
    const { missing, ...written } = await writeNewDataDir(config.dataDir, backup, target, blobs);
    // Take over the blob store last, so that it still belongs to the old cluster if the restore fails.
    await blobs.giveTo(target.clusterId);
    const { id, address, clusterId } = target;
    const takenAt = new Date(backup.at).toISOString();
    const data = { restored: file.blobs.size, missing };
    return {
      from: backup.clusterId,
      takenAt,
      clusterId,
      id,
      address,
      dataDir: config.dataDir,
      ...written,
      data,
      lost: file.lost.size,
    };
  } finally {
    view.end(null);
    await file.close();
  }
}

function indexOf(args: CliArguments): LogIndex {
  const above = pointOf(args, 'above') ?? 0;
  if (above >= 0) return above;
  throw new PolarisError('USAGE', '--above must be a commit index as cluster status shows it, 0 or larger');
}

/** Other members will connect to this address, so port 0 cannot be used. */
function reachedAt(address: Address): Address {
  if (splitAddress(address)?.port !== 0) return address;
  throw new PolarisError('USAGE', 'other members need the port of this node: add it to --listen or --advertise');
}

interface Made extends Omit<NewDataDir, 'missing'> {
  readonly from: string;
  readonly takenAt: string;
  readonly clusterId: string;
  readonly id: string;
  readonly address: Address;
  readonly dataDir: string;
  /** Counts of the blobs in the backup, and of those that are neither there nor in the blob store. */
  readonly data: { readonly restored: number; readonly missing: number };
}

/**
 * Explains the missing blobs. A backup does not record why it left one out, so the cause is inferred: a backup has the
 * data of unfinished jobs unless it has no data at all.
 */
function renderMissing({ data, incompleteJobs }: Made, lost: number, { blobs }: NodeProcessConfig): string {
  const head = `Blobs of datasets and jobs that are not in the backup: ${data.missing}.`;
  if (data.missing <= lost) return `${head} They were already missing where the backup was written.\n`;
  const shared =
    blobs.kind === 'local'
      ? 'If the old nodes had --blobs, the data is still there: restore again into an empty directory, with the same --blobs and --take-blobs.'
      : 'The place of --blobs does not have them either: check that it is that of the old nodes.';
  if (data.restored === 0 && incompleteJobs.some(isOpen)) {
    return `${head} It has no data, not even that of unfinished jobs.\n${shared}\n`;
  }
  const remedy = 'Restore a backup that has them, or add --again to the commands of those jobs.';
  return `${head} It was written without datasets and the data of finished jobs.\n${remedy}\n${shared}\n`;
}

function isOpen({ state }: IncompleteJob): boolean {
  return state === 'pending' || state === 'running' || state === 'paused';
}

/** Whether an unfinished job lacks its code or input, so that a resume would only make it fail. */
function cannotRun(job: IncompleteJob): boolean {
  return isOpen(job) && job.lacks.some((part) => part !== 'outputs');
}

function renderMade({ from, clusterId, id, address, dataDir, index, jobs, paused, data }: Made): string {
  return renderFields([
    ['cluster', clusterId],
    ['restored from', from],
    ['voter', `${id} at ${address}`],
    ['data directory', dataDir],
    ['index', index],
    ['jobs', `${jobs}, ${paused} of them paused`],
    ['blobs', `${data.restored} restored, ${data.missing} missing`],
  ]);
}

/** Prints how to start the node with the settings of the restore, including those from the environment or a file. */
function writeNextSteps(io: CliIo, settings: Settings, paused: number): void {
  const options = KEYS.flatMap((key) => {
    const [value, { flag }] = [settings[key], SETTINGS[key]];
    if (value === undefined || value === false) return [];
    return value === true ? [`--${flag}`] : optionWords(flag, String(value));
  });
  io.stderr.write(`Start it: ${shellLine(['polaris', 'node', ...options])}\n`);
  if (paused <= 0) return;
  io.stderr.write(
    'Its jobs are paused. To list them: polaris job list --state paused\nTo continue one: polaris job resume ID\n',
  );
}
