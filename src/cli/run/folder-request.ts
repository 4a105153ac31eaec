/**
 * Turns the arguments of a command other than `polaris run` into a request to the runs of the current folder.
 */

import type { Settings } from '../../node/config.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { FolderClients } from '../../run/folder/folder-clients.ts';
import { jobsWithFailures } from '../../run/folder/run-jobs.ts';
import type { RunClient } from '../../run/model/host.ts';
import { type CliArguments, namesManyJobs, textOf } from '../terminal/command.ts';
import type { CliIo } from '../terminal/io.ts';
import { hostOf } from './cli-host.ts';

const TAKE_MANY = ['job pause', 'job resume', 'job cancel', 'job retry'];

/** @throws PolarisError FOLDER_UNUSABLE */
export function openFolderClients(io: CliIo, settings: Settings): FolderClients {
  return new FolderClients(hostOf(io), settings);
}

/** @throws PolarisError FOLDER_UNUSABLE */
export function localFailures(io: CliIo): Promise<readonly JobJson[]> {
  return jobsWithFailures(hostOf(io));
}

/** Returns null if the command does not concern local runs. @param command such as `job show` */
export function folderClientOf(
  clients: FolderClients,
  command: string,
  args: CliArguments,
): Promise<RunClient | null> | null {
  if (clients.isEmpty) return null;
  clients.isWaiting = command === 'job wait' || command === 'job watch' || args['follow'] === true;
  const ids = [args['id'] ?? args['ids'] ?? []].flat().map(String);
  if (command === 'query') {
    const sql = textOf(args, 'sql') ?? '';
    return clients.forQuery({ sql, storesResult: args['into'] !== undefined, isJob: args['job'] === true });
  }
  if (command === 'doctor') return clients.forAllJobs({ needsNode: true });
  if (command === 'job list' || (command === 'job wait' && ids.length !== 1)) return clients.forAllJobs();
  if (command === 'job delete' || (TAKE_MANY.includes(command) && namesManyJobs(args))) {
    return clients.forAllJobs();
  }
  // The id of a submit is that of a new job.
  const [id] = command.startsWith('job ') && command !== 'job submit' ? ids : [];
  if (id === undefined) return null;
  return command === 'job check' ? clients.forCheck(id) : clients.forJob(id);
}
