/**
 * The steps of a run around `startJob`. A front end follows the job between `beginWork` and `finishWork`.
 */

import { relative } from 'node:path';
import type { JobJson, VerifyJson } from '../protocol/api/jobs.ts';
import { plainText } from '../protocol/api/message-text.ts';
import { isProven } from '../protocol/api/proven.ts';
import { hasEffects } from '../protocol/api/reuse.ts';
import { RunOfOtherDatabase } from './backfill/backfill-start.ts';
import { keptChanges } from './kept-changes.ts';
import type { Backend, Invocation, Start } from './model/backend.ts';
import type { RunHost } from './model/host.ts';
import { PROGRAM_LABEL } from './model/previous.ts';
import { isReusable } from './model/reusable.ts';
import { runIdOf, type Work } from './model/work.ts';
import { findPrevious } from './previous/find-previous.ts';
import { checkProgram, renewProgramLabel } from './start/run-labels.ts';
import { mixedFilesOf, warnOfOpenedFiles } from './versions/opened-files.ts';
import { sourcesChangedText } from './versions/source-text.ts';

/**
 * Calls `use` with the work as it continues previous jobs, and once more without them if they belong to another
 * database.
 */
export async function withPreviousJobs<T>(
  host: RunHost,
  backend: Backend,
  work: Work,
  use: (work: Work) => Promise<T>,
): Promise<T> {
  return use(await findPrevious(host, backend, work)).catch((thrown) => {
    if (!(thrown instanceof RunOfOtherDatabase)) throw thrown;
    return use(work);
  });
}

/** Calls `use` while the engine of the work is open. */
export async function withEngine<T>(
  options: Omit<Invocation, 'engine'>,
  use: (invocation: Invocation) => Promise<T>,
): Promise<T> {
  const { backend, work, signal } = options;
  // A run that is edited again and again must be emptied like one that is repeated.
  const engine = await backend.open({ ...work, isAgain: work.isAgain || work.isOutdated }, signal);
  try {
    return await use({ ...options, engine });
  } finally {
    await engine.close();
  }
}

export interface ReviewedRows {
  /** These sources of done rows have changed, which voids the proof. */
  readonly staleFiles: readonly string[];
  /** The done rows are kept although these have changed. */
  readonly keptChanges: readonly string[];
}

/** Reports what has changed since the rows were done. Call it before `beginWork`. */
export async function reviewDoneRows(invocation: Invocation, start: Start): Promise<ReviewedRows> {
  const { host, engine, work } = invocation;
  const changes = await engine.checkSources?.(start);
  // The planner compares this label, and must not ask again about a script that was accepted.
  if (start.how === 'stored' && work.isAmend) await renewProgramLabel(invocation, start.job);
  if (changes !== undefined && changes.stale.length + changes.touched.length + changes.repaired.length > 0) {
    const canReuse = isReusable(work.request, work.input !== null);
    host.warn(sourcesChangedText(changes, hasEffects(start.job), canReuse));
  }
  const reviewed = changes === undefined ? await withEditedScript(invocation, start) : start;
  return { staleFiles: changes?.stale ?? [], keptChanges: await keptChanges(invocation, reviewed, changes) };
}

/**
 * Adds an edit of the script to the changes of a cluster's job. The workers may have their own copy of the script, so
 * an edit on this machine does not void the proof.
 */
async function withEditedScript({ host, work }: Invocation, start: Start): Promise<Start> {
  const { programVersion, request, isAmend } = work;
  const { job, kept } = start;
  if (kept === undefined || programVersion === null || job.progress.done === 0) return start;
  if ((kept.json.labels[PROGRAM_LABEL] ?? programVersion) === programVersion) return start;
  const { programFiles } = await import('./versions/program-version.ts');
  const repaired = programFiles(request.metadata);
  const changes = { stale: [], touched: [], repaired, accepted: [], templates: [] };
  if (!isAmend) host.warn(sourcesChangedText(changes, hasEffects(job), false));
  const edit = { kind: 'script', names: repaired.map((file) => relative('.', file)) } as const;
  return { ...start, kept: { ...kept, changes: [...kept.changes, edit] } };
}

/** Lets the tasks of the job run, unless its result is stored. */
export async function beginWork(
  { host, backend, engine, work }: Invocation,
  { job, how }: Start,
  firstLine: string,
): Promise<void> {
  if (how === 'stored') {
    if (job.name !== 'sql' || !job.sink?.confirmedAt) return;
    // Refresh what the database has reported about the tables. Only `--catch-up` depends on the new answer.
    await engine.client.verify(job.id, { sink: true }).catch((thrown) => {
      if (work.catchUp !== undefined) throw thrown;
    });
    return;
  }
  if (how === 'continued' && backend.scope === null) await warnOfOpenedFiles(host, runIdOf(work), job, 'continued');
  engine.startWork();
  host.notify(firstLine);
  await engine.machines?.start(job.id, (notice) => host.notify(`polaris: ${plainText(notice)}`));
}

/**
 * Checks the files of a job that has ended, and closes the engine. Returns the opened files whose change between two
 * rows voids the proof, or else those that have changed since the function read them.
 */
export async function finishWork(
  invocation: Invocation,
  job: JobJson,
  how: Start['how'],
  verified: VerifyJson,
): Promise<{ readonly mixedFiles: readonly string[]; readonly changedFiles: readonly string[] }> {
  const { host, backend, engine, work, signal } = invocation;
  const mixedFiles = isProven(verified) ? mixedFilesOf(invocation, job) : [];
  const isCompared = mixedFiles.length === 0 && backend.scope === null;
  const moment = how === 'stored' ? 'stored' : 'ended';
  const changedFiles = isCompared ? await warnOfOpenedFiles(host, runIdOf(work), job, moment) : [];
  if (how !== 'stored') await checkProgram(invocation, job);
  await work.files?.settle(host);
  await engine.finish(signal);
  return { mixedFiles, changedFiles };
}
