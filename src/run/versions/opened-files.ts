/**
 * The files that the function of a local job has opened beside its code, such as a model: whether they still have the
 * content from which its rows came. The function's thread or process keeps the record
 * (worker/jobhost/function/file-watcher.ts).
 */

import { existsSync, mkdirSync, realpathSync, renameSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { basename, dirname, join, resolve } from 'node:path';
import { orNull } from '../../base/failures/or-null.ts';
import { hasSameSizeAndTime, stampAt, statsAt } from '../../base/system/file-version.ts';
import { MIB } from '../../base/units.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { pointsOf } from '../../protocol/api/message-text.ts';
import { isContinuable } from '../../protocol/api/reuse.ts';
import {
  markOf,
  OpenedRecord,
  type Opening,
  openedDirOf,
  type Watch,
  WITHOUT_ORIGINALS,
  watchFileOf,
} from '../../worker/jobhost/function/opened-record.ts';
import { RunFolder, usable } from '../folder/run-folder.ts';
import type { Invocation } from '../model/backend.ts';
import { changedFilesText } from '../model/change-text.ts';
import type { RunHost } from '../model/host.ts';
import type { RunJob } from '../model/previous.ts';
import type { CodePaths } from '../model/submission.ts';
import { runIdOf } from '../model/work.ts';
import { sha256OfFile } from './file-digests.ts';

/** A smaller file is always hashed, since it may be rewritten within one step of the file system's clock. */
const TRUSTED_STAMP_BYTES = MIB;
/**
 * Maximum lines per file in the record. Beyond that, new stamps of the same content are not recorded, and the file is
 * hashed each time.
 */
const STAMPS_KEPT = 32;
/** `continued` is before the work starts, `ended` after it, and `stored` is for a job of which nothing ran. */
type Moment = 'continued' | 'ended' | 'stored';

export interface JobOfRun {
  readonly runId: string;
  readonly jobId: string;
}

/**
 * Tells the functions of the run what to watch. Requires the open run, before its work starts.
 *
 * @param input the path of the input file, which is not code. @throws PolarisError FOLDER_UNUSABLE
 */
export function watchOpenedFiles(
  runId: string,
  code: CodePaths | null,
  input: string | undefined,
  more?: Pick<Watch, 'folders' | 'ignored'>,
): void {
  if (code?.entry === undefined) return;
  const folder = new RunFolder();
  const directory = openedDirOf(folder.dataDirOf(runId));
  const base = process.cwd();
  // A pipe such as /dev/fd/63 exists, but has no real path.
  const spellings = (path: string | undefined): string[] =>
    path !== undefined && existsSync(path)
      ? [resolve(path), orNull(() => realpathSync.native(path)) ?? resolve(path)]
      : [];
  const own = statsAt(code.entry)?.isDirectory() === true ? code.entry : dirname(code.entry);
  const watch: Watch = {
    base,
    entryFolder: realpathSync.native(own),
    folders: [...new Set([base, ...[own, code.folder].flatMap(spellings)]), ...(more?.folders ?? [])],
    ignored: [...new Set([folder.runsDir, input].flatMap(spellings)), ...(more?.ignored ?? [])],
  };
  usable(directory, () => {
    mkdirSync(directory, { recursive: true, mode: 0o700 });
    writeFileSync(watchFileOf(directory), JSON.stringify(watch), { mode: 0o600 });
  });
}

/**
 * False if the job has never loaded a function that was watched. Its files are then unknown.
 */
export function knowsOpenedFiles(runId: string, jobId: string): boolean {
  return existsSync(recordFileOf({ runId, jobId }));
}

/**
 * The files that differ now from what the job's function has read, or that it has read in two versions. The paths are
 * relative.
 *
 * @param suppliedUntilMs a missing file that was supplied by this time is a repair, and no change.
 * @throws PolarisError FOLDER_UNUSABLE
 */
export async function changedOpenedFiles(runId: string, jobId: string, suppliedUntilMs = 0): Promise<string[]> {
  const record = recordOf({ runId, jobId });
  const changed: string[] = [];
  for (const path of record.codeFiles.sort()) {
    if (!(await isUnchanged(record, path, suppliedUntilMs).catch(() => false))) changed.push(path);
  }
  return changed;
}

/**
 * Copies the record of opened files to a job that takes over rows of another one. Call it before the new job starts.
 *
 * @param accepted files that count as if they had always had their present content.
 * @throws PolarisError FOLDER_UNUSABLE
 */
export function inheritOpenedFiles(from: JobOfRun, to: JobOfRun, accepted: readonly string[] = []): void {
  if (!knowsOpenedFiles(from.runId, from.jobId)) return;
  const file = recordFileOf(to);
  usable(file, () => {
    const earlier = new OpenedRecord(recordFileOf(from));
    // Only one line is kept for each content, so that the record does not grow from job to job.
    const readings = [...earlier.readings.keys()].flatMap((path) => {
      const among = earlier.selected.get(path) ?? null;
      if (accepted.includes(path)) {
        const mark = markOf(path);
        return {
          kind: 'read',
          path,
          among,
          stamp: mark ?? stampAt(path),
          sha256: mark,
        } as const;
      }
      return earlier.versionsOf(path).map((reading): Opening => ({ ...reading, among }));
    });
    mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
    new OpenedRecord(file).append(
      ...readings,
      ...[...earlier.written].map((path) => ({ kind: 'written', path }) as const),
    );
  });
}

/** Warns if the rows of a job are not all from the present content of its files. */
export async function warnOfOpenedFiles(host: RunHost, runId: string, job: JobJson, moment: Moment): Promise<void> {
  const { id, progress, code } = job;
  const file = recordFileOf({ runId, jobId: id });
  if (progress.done === 0) {
    // No row came from what was read so far, as when a broken model is replaced.
    if (moment === 'continued') usable(file, () => rmSync(file, { force: true }));
    return;
  }
  if (moment === 'continued' && code?.kind === 'python' && !knowsOpenedFiles(runId, id)) {
    usable(file, () => {
      mkdirSync(dirname(file), { recursive: true, mode: 0o700 });
      new OpenedRecord(file).append({ kind: 'written', path: WITHOUT_ORIGINALS });
    });
  }
  const changed = await changedOpenedFiles(runId, id);
  if (changed.length > 0) host.warn(openedFilesText(job, changed, moment));
}

/**
 * The job with this id will reuse rows of the previous one, so it depends on the files that the function has read for
 * them.
 */
export async function passOnOpenedFiles(
  { host, work }: Invocation,
  { json: job, run }: RunJob,
  jobId: string,
): Promise<void> {
  if (run === null) return;
  await warnOfOpenedFiles(host, run, job, 'continued');
  // The user is asked once about a change.
  const accepted = work.isAmend ? await changedOpenedFiles(run, job.id) : [];
  inheritOpenedFiles({ runId: run, jobId: job.id }, { runId: runIdOf(work), jobId }, accepted);
}

/**
 * Accepts the changed or supplied files of a job that keeps its rows, so that the user is not asked again.
 */
export async function acceptOpenedFiles(
  { host, engine }: Invocation,
  { json: job, run, changes }: RunJob,
): Promise<void> {
  if (run === null || job.code === undefined || job.progress.done === 0) return;
  const own = { runId: run, jobId: job.id };
  const changed = changes.find(({ kind }) => kind === 'opened-files')?.names;
  if (changed !== undefined) await warnOfOpenedFiles(host, run, job, isContinuable(job) ? 'continued' : 'stored');
  const supplied = changed === undefined && isContinuable(job) ? await repairedFiles(engine, own, job.reason) : [];
  accept(own, changed ?? supplied);
}

/**
 * Returns the supplied files that an error names. Other supplied files are not repairs, since rows may have succeeded
 * without them, as with default settings.
 */
async function repairedFiles(
  { client }: Invocation['engine'],
  own: JobOfRun,
  reason: string | null,
): Promise<string[]> {
  const supplied = await changedOpenedFiles(own.runId, own.jobId);
  if (supplied.length === 0) return [];
  const { failed, retrying = [] } = await client.failures(own.jobId);
  const errors = [reason, ...[...failed, ...retrying].map(({ error }) => error)].join('\n');
  return supplied.filter((path) => errors.includes(basename(path)));
}

function accept(own: JobOfRun, paths: readonly string[]): void {
  if (paths.length === 0) return;
  const draft = { ...own, jobId: `${own.jobId}.tmp` };
  const file = recordFileOf(draft);
  usable(file, () => rmSync(file, { force: true }));
  inheritOpenedFiles(own, draft, paths);
  usable(file, () => renameSync(file, recordFileOf(own)));
}

/** Returns the files that the function has read with two contents, or after they were missing. */
export function mixedFilesOf({ backend, work }: Invocation, job: JobJson): readonly string[] {
  if (backend.scope !== null || job.code === undefined || work.isAmend) return [];
  const record = recordOf({ runId: runIdOf(work), jobId: job.id });
  return record.codeFiles.filter((path) => !path.endsWith('/') && record.versionsOf(path).length > 1);
}

function recordOf(job: JobOfRun): OpenedRecord {
  const file = recordFileOf(job);
  return usable(file, () => new OpenedRecord(file));
}

function recordFileOf({ runId, jobId }: JobOfRun): string {
  return join(openedDirOf(new RunFolder().dataDirOf(runId)), jobId);
}

/**
 * Whether a file still has its recorded content. If the function had no time to hash the file, its hash is recorded
 * now, so that a later `touch` does not count as a change.
 * @throws if the file cannot be read
 */
async function isUnchanged(record: OpenedRecord, path: string, suppliedUntilMs: number): Promise<boolean> {
  const isSupplied = existsSync(path) && statSync(path).ctimeMs < suppliedUntilMs;
  const [version, ...others] = record.versionsOf(path).filter(({ sha256 }) => !isSupplied || sha256 !== 'absent');
  if (version === undefined || others.length > 0) return version === undefined;
  const mark = markOf(path);
  if (mark !== null) return mark === version.sha256;
  const stamp = stampAt(path);
  const hasStamp = stamp === version.stamp;
  if (version.sha256 === null && !hasSameSizeAndTime(stamp, version.stamp)) return false;
  if (version.sha256 !== null && hasStamp && statSync(path).size > TRUSTED_STAMP_BYTES) return true;
  const sha256 = await sha256OfFile(path);
  if (stampAt(path) !== stamp || sha256 !== (version.sha256 ?? sha256)) return false;
  if (version.sha256 === null) record.append({ ...version, sha256 });
  if (!hasStamp && (record.readings.get(path)?.length ?? 0) < STAMPS_KEPT) record.append({ ...version, stamp, sha256 });
  return true;
}

function openedFilesText({ progress, options }: JobJson, paths: readonly string[], moment: Moment): string {
  const its = paths.length === 1 ? 'its' : 'their';
  const effect = {
    continued: `the ${pointsOf(progress.done)} done so far came from ${its} earlier content, and the rest will not`,
    ended: `some or all rows of this result came from ${its} earlier content`,
    stored: `rows of this stored result came from ${its} earlier content`,
  }[moment];
  const again = options.delivery === 'at-least-once' ? 'runs all points anew' : 'would repeat all effects of the job';
  return `${changedFilesText(paths)}: ${effect}. --again ${again}`;
}
