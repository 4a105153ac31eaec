/**
 * Keeps the record of scratch files (scratch-files.ts) for the jobs of a local run, in its `scratch.json`.
 */
import { join, resolve } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { orNull } from '../../base/failures/or-null.ts';
import { assignedVariables, type Environment } from '../../base/system/assigned-variables.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { OpenedRecord, openedDirOf } from '../../worker/jobhost/function/opened-record.ts';
import type { RunFolder } from '../folder/run-folder.ts';
import type { JobScratch } from '../model/scratch.ts';
import { lostScratchFolders, ScratchFiles } from './scratch-files.ts';
import { restagedFolders } from './staged-files.ts';

/** A kill hides the files of the rows that have ended within this time, if no row ended before. */
const SEARCH_MS = 200;

export interface LostScratch {
  readonly variable: string;
  /** The folder held the data of done rows, and no invocation has gone on without it yet. */
  readonly isChange: boolean;
}

export interface Place {
  readonly folder: RunFolder;
  readonly runId: string;
  readonly environment: Environment;
}

/** Returns the scratch folders that have lost files of the job's done rows. */
export function lostScratchOf(place: Place, job: Pick<JobJson, 'id' | 'reused'>): LostScratch[] {
  const { folders, lost } = recordOf(place, job);
  const found = lostScratchFolders(folders, place.environment);
  return [...new Set([...found, ...lost])].map((variable) => ({
    variable,
    isChange: found.includes(variable) && folders[variable]!.isData,
  }));
}

/**
 * Returns the variables of the scratch folders that had other input files for the done rows. Without a scheduler, other
 * programs share the folder, so its files say nothing about the rows.
 */
export function restagedScratchOf(place: Place, job: Pick<JobJson, 'id' | 'reused'>): string[] {
  const hasScheduler = assignedVariables(place.environment).some(([name]) => name !== 'TMPDIR');
  return hasScheduler ? restagedFolders(recordOf(place, job).folders, place.environment) : [];
}

/** Forgets the files that a job's scratch folders have lost or replaced, so that the user is asked only once. */
export function acceptScratch(place: Place, job: Pick<JobJson, 'id' | 'reused'>): void {
  const { folder, runId, environment } = place;
  const { folders, lost } = recordOf(place, job);
  const changed = [...lostScratchFolders(folders, environment), ...restagedFolders(folders, environment)];
  if (changed.length === 0) return;
  const kept = Object.fromEntries(Object.entries(folders).filter(([name]) => !changed.includes(name)));
  const stored = folder.read(runId, 'scratch.json')?.jobs;
  folder.write(runId, 'scratch.json', { jobs: { ...stored, [job.id]: { folders: kept, lost } } });
}

/**
 * Watches the scratch folders while the run's open job works. Returns a function that ends the watch.
 *
 * @param named the variables that the code of the rows uses
 */
export function watchScratch(
  place: Place,
  named: readonly string[],
  jobs: () => readonly JobJson[],
): (last: readonly JobJson[]) => void {
  const { folder, runId, environment } = place;
  const job = jobs().find(({ state }) => state === 'running' || state === 'pending');
  if (job === undefined) return () => {};
  const former = job.progress.done === 0 ? { folders: {}, lost: [] } : recordOf(place, job);
  const gone = lostScratchFolders(former.folders, environment);
  const lost = [...new Set([...former.lost, ...gone])];
  const kept = Object.fromEntries(Object.entries(former.folders).filter(([name]) => !gone.includes(name)));
  const store = (folders: JobScratch['folders']): void => {
    const stored = folder.read(runId, 'scratch.json')?.jobs ?? {};
    const record = { folders, lost };
    if (isDeepStrictEqual(stored[job.id] ?? { folders: {}, lost: [] }, record)) return;
    // A full disk must not stop the run for the sake of a warning.
    orNull(() => folder.write(runId, 'scratch.json', { jobs: { ...stored, [job.id]: record } }));
  };
  store(kept);
  const files = ScratchFiles.watch(environment, named, kept);
  if (files === null) return () => {};

  let searchedCount = 0;
  const search = (all: readonly JobJson[], isLast: boolean): void => {
    const { progress, finishedAt } = all.find(({ id }) => id === job.id) ?? job;
    const doneCount = progress.done - job.progress.done;
    // Without progress, the script may be dead and the scheduler may be emptying the folder.
    if (doneCount <= (isLast ? 0 : searchedCount)) return;
    searchedCount = doneCount;
    const isEnded = finishedAt !== null;
    const ended = progress.done + progress.failed;
    const rows = {
      begun: ended + progress.leased,
      ended: isEnded ? Infinity : ended,
      written: writtenPaths(place, job.id),
    };
    store(files.search({ ...rows, isRough: !isEnded, isKilled: isLast && !isEnded }));
  };
  const timer = setInterval(() => files.isDue && search(jobs(), false), SEARCH_MS).unref();
  return (last) => {
    clearInterval(timer);
    search(last, true);
  };
}

/** Returns what the record of opened files has of the writes of the job's function. */
function writtenPaths({ folder, runId }: Place, jobId: string): Set<string> {
  const opened = orNull(() => new OpenedRecord(join(openedDirOf(folder.dataDirOf(runId)), jobId)));
  return new Set(Array.from(opened?.written ?? [], (path) => resolve(path)));
}

/** A job that has reused rows starts with the record of the job that had them. */
function recordOf({ folder, runId }: Place, { id, reused }: Pick<JobJson, 'id' | 'reused'>): JobScratch {
  const jobsOf = (run: string) => orNull(() => folder.read(run, 'scratch.json'))?.jobs ?? {};
  const own = jobsOf(runId)[id];
  const [inherited] = own || !reused ? [] : folder.ids().flatMap((run) => jobsOf(run)[reused.job] ?? []);
  return own ?? inherited ?? { folders: {}, lost: [] };
}
