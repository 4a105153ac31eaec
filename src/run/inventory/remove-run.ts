/**
 * Removes a run at the user's request, whether it is finished or not.
 *
 * Any program may send mail, and its command may still be in a crontab. So a run without a name leaves a tombstone, as
 * after the clean-up. To remove a name is to ask for a fresh start, so that leaves none.
 *
 * Invariants: a run that a process has open is never removed · its tombstones are on disk before its data goes.
 */
import { PolarisError } from '../../base/errors.ts';
import { discard, leaveTombstones, whileOwned } from '../folder/clean-up.ts';
import { type RunFolder, runsAnew, tombstoneFor } from '../folder/run-folder.ts';
import { jobsOfRun } from '../folder/visit-run.ts';
import type { RunHost } from '../model/host.ts';

/** What the command of a removed run does when it is repeated. */
export type NextCommand =
  | 'starts-fresh'
  | 'runs-anew'
  | 'needs-again'
  | 'asks-database'
  | 'map-starts-over'
  | 'script-starts-over';

/** Moves a run to the trash; `emptyTrash` frees the space. @throws PolarisError ALREADY_RUNNING, FOLDER_UNUSABLE */
export async function removeRun(host: RunHost, folder: RunFolder, id: string): Promise<NextCommand> {
  const holder = folder.holderOf(id);
  if (holder !== null) throw new PolarisError('ALREADY_RUNNING', `process ${holder.pid} is using it`);
  // This restores `jobs.json` after a kill. A run that cannot be read is removed without it.
  await jobsOfRun(host, folder, id).catch(() => {});
  let next: NextCommand | null = null;
  await whileOwned(folder, id, () => {
    next = nextCommandOf(folder, id);
    if (next === 'runs-anew' || next === 'needs-again' || next === 'map-starts-over')
      leaveTombstones(folder, id, host.now());
    discard(folder, id);
  });
  if (next === null) throw new PolarisError('ALREADY_RUNNING', 'another process is using it');
  return next;
}

function nextCommandOf(folder: RunFolder, id: string): NextCommand {
  // A fenced backfill gets no tombstone. That would lead to `--again`, which changes the done rows a second time.
  const [job] = folder.storedJobs(id);
  const isFenced = job?.name === 'sql' && job.input === null && job.options.delivery === 'exactly-once';
  if (isFenced && folder.tombstoneOf(id) === null) return 'asks-database';
  const stored = folder.read(id, 'run.json');
  if (stored?.name !== undefined) return 'starts-fresh';
  if (folder.read(id, 'script.json') !== null) return 'script-starts-over';
  if (stored?.note === 'map') return 'map-starts-over';
  return job !== undefined && runsAnew(tombstoneFor(job)) ? 'runs-anew' : 'needs-again';
}
