/**
 * Removes old runs. A tombstone remains of each, so that the same command does not send a mailing again.
 *
 * Invariants: a run is removed only by its owner, and only if it is finished, temporary, or set aside and old · its
 * tombstone is on disk before its data goes.
 */

import { randomUUID } from 'node:crypto';
import { readdirSync, renameSync, rmSync, statSync } from 'node:fs';
import { rm } from 'node:fs/promises';
import { join } from 'node:path';
import { errorText } from '../../base/errors.ts';
import { derivedId } from '../../base/ids/derived-id.ts';
import type { Json } from '../../base/types.ts';
import { seriesOfAnyInput } from '../../protocol/api/deletion-marks.ts';
import { isFields } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { isContinuable } from '../../protocol/api/reuse.ts';
import { syncDirectory } from '../../raft/store/sync-mark.ts';
import type { RunHost } from '../model/host.ts';
import { asideRuns } from './aside-runs.ts';
import { claimRun, isRunLocked } from './claim-run.ts';
import { type RunFolder, type Tombstone, tombstoneFor, usable } from './run-folder.ts';

/** Finished runs that keep their data, and for how long after their last use. `job list` reads a file for each. */
export const FINISHED_RUNS_MAX = 100;
export const FINISHED_RUN_DAYS = 30;
/**
 * Set-aside runs of one command that have no age limit. The others expire like finished runs, or a nightly command with
 * a row that always fails would fill the disk.
 */
export const ASIDE_RUNS_KEPT = 5;
/** Each tombstone takes one disk block, so this many take 40 MB. */
export const TOMBSTONES_MAX = 10_000;

const DAY_MS = 86_400_000;
/** Name prefix of a directory that is being deleted. */
const TRASH = 'trash-';

interface UsedRun {
  readonly id: string;
  /** Epoch ms. */
  readonly usedAt: number;
  /** The command of the run, if it has `--reuse`. Its last run does not expire by age. */
  readonly reusedBy?: string | undefined;
  /** A named run never expires. */
  readonly isNamed?: boolean;
  /** The run has uncertain rows, so only its age removes it. */
  readonly isUncertain?: boolean;
}

/** Whether a run has no job that repeating its command would continue. */
export function isFinished(jobs: readonly JobJson[]): boolean {
  // `--again` leaves a failed job behind, which is never continued.
  const isOver = ({ state, continuedBy }: JobJson, at: number) =>
    state === 'done' || state === 'cancelled' || (state === 'failed' && (at > 0 || continuedBy !== undefined));
  return jobs.every(isOver);
}

export function expiredOf(finished: readonly UsedRun[], now: number): readonly string[] {
  const newestFirst = finished.filter(({ isNamed }) => !isNamed).toSorted((left, right) => right.usedAt - left.usedAt);
  const isNeeded = ({ reusedBy }: UsedRun, at: number) =>
    reusedBy !== undefined && newestFirst.findIndex((run) => run.reusedBy === reusedBy) === at;
  const isExpired = (run: UsedRun, at: number) =>
    (at >= FINISHED_RUNS_MAX && !run.isUncertain) || (isOld(run.usedAt, now) && !isNeeded(run, at));
  return newestFirst.filter(isExpired).map(({ id }) => id);
}

function isOld(usedAt: number, now: number): boolean {
  return now - usedAt > FINISHED_RUN_DAYS * DAY_MS;
}

/** Returns the number of runs that stay because they are unfinished. @param now epoch ms */
export async function cleanUp(folder: RunFolder, now: number): Promise<number> {
  for (const id of folder.ids()) {
    const isAbandoned = folder.read(id, 'run.json')?.isTemporary === true && folder.holderOf(id) === null;
    if (isAbandoned) await whileOwned(folder, id, () => discard(folder, id));
  }
  await expireAside(folder, now);
  const ids = folder.ids();
  const finished = ids.flatMap((id): UsedRun[] => {
    const jobs = folder.read(id, 'jobs.json')?.jobs;
    const usedAt = modifiedAt(join(folder.dirOf(id), 'jobs.json'));
    if (jobs === undefined || usedAt === null || !isFinished(jobs)) return [];
    const { name, reuses, command } = folder.read(id, 'run.json') ?? {};
    if (name !== undefined) return [{ id, usedAt, isNamed: true }];
    // A script removes its run when it ends well, so this one is unfinished whatever its jobs say.
    if (folder.read(id, 'script.json') !== null) return [];
    // A run that was handed over is used at the same time as the one that continues it.
    const reusedBy = reuses === true && jobs[0]?.continuedBy === undefined ? command : undefined;
    return [{ id, usedAt, reusedBy, isUncertain: jobs[0] !== undefined && isContinuable(jobs[0]) }];
  });
  const expired = expiredOf(finished, now);
  for (const id of expired) await removeFinished(folder, id);
  if (expired.length > 0) trimTombstones(folder);
  await emptyTrash(folder);
  return ids.length - finished.length;
}

async function expireAside(folder: RunFolder, now: number): Promise<void> {
  const isUnused = (id: string): boolean => isOld(modifiedAt(join(folder.dirOf(id), 'jobs.json')) ?? now, now);
  if (!folder.ids().some(isUnused)) return;
  const expired = asideRuns(folder).flatMap((ids) => ids.slice(ASIDE_RUNS_KEPT).filter(isUnused));
  for (const id of expired) {
    await whileOwned(folder, id, () => {
      if (!isUnused(id)) return;
      leaveTombstones(folder, id, now);
      discard(folder, id);
    });
  }
  if (expired.length > 0) trimTombstones(folder);
}

/** Frees the space of the runs that were discarded. */
export async function emptyTrash({ runsDir }: RunFolder): Promise<void> {
  for (const name of readdirSync(runsDir)) {
    if (name.startsWith(TRASH)) await rm(join(runsDir, name), { recursive: true, force: true });
  }
}

/** Has no effect on a run that is open or unfinished. `cleanUp` frees the space. */
export async function removeFinished(folder: RunFolder, id: string): Promise<void> {
  if (folder.read(id, 'jobs.json') === null) return;
  await whileOwned(folder, id, () => {
    const jobs = folder.read(id, 'jobs.json')?.jobs;
    if (jobs === undefined || !isFinished(jobs)) return;
    if (jobs[0] !== undefined) writeTombstones(folder, id, tombstoneFor(jobs[0]));
    discard(folder, id);
  });
}

/** Writes the tombstones of a run that may be unfinished or damaged. @param now epoch ms */
export function leaveTombstones(folder: RunFolder, id: string, now: number): void {
  const [job] = folder.storedJobs(id);
  // The time orders the runs of a command, so an old run must not get the time of its removal.
  const createdAt = new Date(folder.read(id, 'run.json')?.createdAt ?? now).toISOString();
  const last: Tombstone = job?.finishedAt
    ? tombstoneFor(job)
    : { id: job?.id ?? id, state: 'running', finishedAt: job?.createdAt ?? createdAt };
  const amended = folder.read(id, 'amended.json');
  if (amended !== null) folder.writeTombstone(amended.key, last);
  writeTombstones(folder, id, last);
}

function writeTombstones(folder: RunFolder, id: string, last: Tombstone): void {
  folder.writeTombstone(id, last);
  // Leave a tombstone for the command too, or `--reuse` would mistake the loss of its last job for a first run.
  for (const key of commandKeys(folder, id)) {
    if ((folder.tombstoneOf(key)?.finishedAt ?? '') < (last.finishedAt ?? '')) folder.writeTombstone(key, last);
  }
  syncDirectory(folder.tombstonesDir);
}

function commandKeys(folder: RunFolder, id: string): readonly string[] {
  const { command } = folder.read(id, 'run.json') ?? {};
  if (command === undefined) return [];
  const [job] = folder.storedJobs(id);
  const hasSentRows = job?.options.delivery === 'at-most-once' && job.progress.done + job.progress.uncertain > 0;
  return hasSentRows && job.continuedBy === undefined ? [command, atMostOnceKey(job)] : [command];
}

/** Returns the key of the tombstone that the at-most-once jobs of a command share across all names of its input. */
export function atMostOnceKey({ name, metadata }: { readonly name: string; readonly metadata?: Json }): string {
  return derivedId('at-most-once', seriesOfAnyInput(name, isFields(metadata) ? metadata : {}));
}

/** Does nothing if another process has the run. */
export async function whileOwned(folder: RunFolder, id: string, change: () => void): Promise<void> {
  const claim = await claimRun(folder, id, { purpose: 'glance' });
  if (claim.kind !== 'owned') return;
  try {
    if (!(await isRunLocked(folder, id)) && claim.ownership.isHeld) change();
  } finally {
    claim.ownership.release();
  }
}

/** Moves a run to the trash atomically, so that no crash leaves half a data directory. The caller must own the run. */
export function discard(folder: RunFolder, id: string): void {
  usable(folder.dirOf(id), () => renameSync(folder.dirOf(id), join(folder.runsDir, `${TRASH}${randomUUID()}`)));
}

export function trimTombstones({ tombstonesDir }: RunFolder): void {
  const names = modifiedAt(tombstonesDir) === null ? [] : readdirSync(tombstonesDir);
  if (names.length <= TOMBSTONES_MAX) return;
  const dated = names.map((name) => join(tombstonesDir, name)).map((path) => ({ path, at: modifiedAt(path) ?? 0 }));
  const oldest = dated.sort((left, right) => right.at - left.at).slice(TOMBSTONES_MAX);
  for (const { path } of oldest) rmSync(path, { force: true });
}

export function modifiedAt(path: string): number | null {
  return statSync(path, { throwIfNoEntry: false })?.mtimeMs ?? null;
}

/** The run itself has succeeded, so a failure to clean up is only a warning. */
export function warnOfCleanUp(host: RunHost, thrown: unknown): void {
  host.warn(`old runs were not cleaned up: ${errorText(thrown)}`);
}
