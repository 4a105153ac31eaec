/**
 * The steps of a run around `startJob`. A front end follows the job between `beginWork` and `finishWork`.
 */

import type { JobJson } from '../protocol/api/jobs.ts';
import { plainText } from '../protocol/api/message-text.ts';
import { keepsAnswers } from '../rerun/planner.ts';
import { markDelivered } from '../rerun/unread-result.ts';
import { RunOfOtherDatabase } from './backfill/backfill-start.ts';
import type { Backend, Invocation, Start } from './model/backend.ts';
import { AMEND_OR_AGAIN, changedFilesText, sameCommand } from './model/change-text.ts';
import type { RunHost } from './model/host.ts';
import { runIdOf, type Work } from './model/work.ts';
import { factsOf, findPrevious } from './previous/find-previous.ts';
import { checkProgram } from './start/run-labels.ts';
import { mixedFilesOf, warnOfOpenedFiles } from './versions/opened-files.ts';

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
 * Returns what keeps a command from succeeding although the rows of its job are done: files that have changed between
 * two rows, and an undelivered notice. Call it before `finishWork`.
 */
export async function checkEnd(invocation: Invocation, job: JobJson, how: Start['how']): Promise<readonly string[]> {
  const { host, backend, engine, work, signal } = invocation;
  const problems: string[] = [];
  const mixedFiles = mixedFilesOf(invocation, job);
  if (mixedFiles.length > 0) problems.push(`${changedFilesText(mixedFiles)} between two rows. ${AMEND_OR_AGAIN}`);
  else if (backend.scope === null)
    await warnOfOpenedFiles(host, runIdOf(work), job, how === 'stored' ? 'stored' : 'ended');
  if (how !== 'stored' && (await checkProgram(invocation, job)))
    problems.push(`the program was edited while the job ran. ${AMEND_OR_AGAIN}`);
  const notice = (await engine.awaitNotices?.(job.id, signal)) ?? null;
  if (notice !== null) problems.push(`${notice}, and ${sameCommand(invocation)} repeats it`);
  return problems;
}

/**
 * Closes the engine after the end of the job.
 * @param isDelivered the command has written the whole result and will exit with 0, so its run is over
 */
export async function finishWork(
  invocation: Invocation,
  job: JobJson,
  how: Start['how'],
  isDelivered: boolean,
): Promise<void> {
  const { host, backend, engine, work } = invocation;
  const mayBeKept = !isDelivered || work.runName !== undefined || keepsAnswers(factsOf(work, null));
  if (backend.scope === null && mayBeKept && (how !== 'stored' || work.isAmend))
    await (await import('./versions/answer-files.ts')).recordAnswerFiles(invocation, job);
  await work.files?.settle(host);
  if (isDelivered) await markDelivered(engine.client, job);
  await engine.finish();
}
