/**
 * The last lines of a run, and its exit code: at the end of its job, or when it is stopped before.
 */

import { ERRORS } from '../../base/errors.ts';
import { avoidedWorkerText } from '../../protocol/api/avoided-workers.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { isProven } from '../../protocol/api/proven.ts';
import { lostFilesAdvice, lostFilesText } from '../../run/durability/lost-files.ts';
import { keptChangesNote } from '../../run/kept-changes.ts';
import type { CutOff, Interruption, Start } from '../../run/model/backend.ts';
import { AMEND_OR_AGAIN, changedFilesText, sameCommand } from '../../run/model/change-text.ts';
import { TEXT_COLUMNS_LABEL } from '../../run/model/previous.ts';
import { isReusable } from '../../run/model/reusable.ts';
import { finishWork, type ReviewedRows } from '../../run/run-steps.ts';
import { staleFilesText } from '../../run/versions/source-text.ts';
import { notableVariables } from '../../run/versions/variables.ts';
import { hasRefusedRows } from '../../state/model/reasons.ts';
import { answerParts } from '../terminal/answer-counts.ts';
import { styled } from '../terminal/escape-codes.ts';
import { type CliClient, colours, hint } from '../terminal/io.ts';
import { exitOf } from '../terminal/job-exit.ts';
import { renderSeconds } from '../terminal/render.ts';
import { exitAfter } from '../terminal/stops.ts';
import { afterStopText, cutOffText, explainFailures, uncertainAdvice } from './advice.ts';
import type { CliInvocation } from './cli-host.ts';
import type { Followed } from './follow-job.ts';
import { endClauses, lastingNotes, proofLine, resultProblem, stoppedText } from './proof.ts';
import type { RepeatFilter } from './repeat-filter.ts';

const STOP_COUNT_MS = 2_000;

export interface Conclusion {
  readonly exit: number;
  /** The notes of the last line that still hold after further rounds of `--catch-up`. */
  readonly lasting: readonly string[];
}

interface Notes extends ReviewedRows {
  readonly notes: readonly string[];
  /** The lasting notes of earlier rounds. */
  readonly earlier: readonly string[];
}

/** Ends an invocation whose job has ended or paused itself. */
export async function conclude(
  invocation: CliInvocation,
  followed: Followed,
  start: Start,
  filter: RepeatFilter,
  { staleFiles, keptChanges, notes, earlier }: Notes,
): Promise<Conclusion> {
  const [{ isWritten }, { how }] = [followed, start];
  const { io, engine, signal } = invocation;
  const say = (line: string): unknown => io.stderr.write(`${hint(io, line)}\n`);
  const [verified, answers, variables] = await Promise.all([
    engine.client.verify(followed.job.id),
    answerParts(engine.client, followed.job, signal),
    notableVariables(invocation, start, followed.job),
  ]);
  const job = {
    ...followed.job,
    // A doubt or a finding of the sink may have been recorded after the job's end.
    ...(verified.doubts && { doubts: verified.doubts }),
    ...(verified.sink && { sink: verified.sink }),
    // The database of a backfill may know an earlier end than the job that has taken it over.
    ...(how === 'stored' && { finishedAt: start.job.finishedAt }),
  };
  await explainFailures(invocation, job, filter);
  for (const one of how === 'stored' ? [] : (job.asideWorkers ?? []))
    io.stderr.write(`Worker ${plainText(avoidedWorkerText(one))}\n`);
  const goesOn = invocation.work.catchUp !== undefined && Boolean(verified.sink?.details?.beyond?.rows);
  if (how === 'stored' && !goesOn) sayNothingRan(invocation, job);
  else if (job.state === 'cancelled' && !hasRefusedRows(job)) say('The job was cancelled. --again starts anew.');
  // The clean-up of the folder may print a warning, and the proof is the last line.
  const { mixedFiles, changedFiles } = await finishWork(invocation, job, how, verified);
  // If the job is complete, the objection names the stale files.
  const kept = isProven(verified)
    ? keptChangesNote(
        keptChanges.filter((name) => !staleFiles.includes(name)),
        changedFiles,
      )
    : keptChangesNote(keptChanges, [...staleFiles, ...changedFiles]);
  const lost = await lostFilesNotes(invocation, start);
  const objection =
    resultProblem(job, verified) ??
    (isProven(verified) ? objectionOf(invocation, { mixedFiles, staleFiles, isWritten }) : null) ??
    (isProven(verified) ? (lost[0] ?? null) : null);
  const canReuse = isReusable(invocation.work.request, invocation.work.source !== null);
  const own = [...lost, ...differencesOf(invocation, start, job, variables), ...kept, ...notes];
  const lasting = invocation.work.catchUp === undefined ? [] : [...lastingNotes(verified), ...own];
  const carried = earlier.filter((note) => !lasting.includes(note)).map((note) => `in an earlier round, ${note}`);
  if (objection === null) say(proofLine(job, verified, how === 'stored', answers, [...own, ...carried], canReuse));
  else
    say(
      `Not verified: ${[...new Set([objection, ...lost]), ...kept.map(plainText)].join('; ')}${endClauses(job)} (job ${job.id})`,
    );
  return { exit: exitOf(job) || (isProven(verified) && objection === null ? 0 : ERRORS.FAILED_RANGES.exit), lasting };
}

/** Returns notes on differences that may surprise the user, although they cause no row to run again. */
function differencesOf(
  invocation: CliInvocation,
  { how }: Start,
  job: JobJson,
  changedVariables: readonly string[],
): readonly string[] {
  const texts = job.labels[TEXT_COLUMNS_LABEL];
  const { threads = Infinity } = invocation.engine;
  const sharesThreads = how !== 'stored' && threads < (job.controls.parallel ?? 0);
  const variables = changedVariables.map((name) => `$${name}`);
  return [
    ...(variables.length === 0 ? [] : [`done rows had another value of ${variables.join(', ')}`]),
    ...(texts === undefined ? [] : [`all rows got ${texts} as text, as before the repair`]),
    ...(sharesThreads ? [`with --slots ${threads}, concurrent calls shared the variables of the module`] : []),
  ];
}

/** Names the files of done rows that were not synced. Call it after the engine has finished. */
async function lostFilesNotes({ engine, work }: CliInvocation, { job, how }: Start): Promise<readonly string[]> {
  // While rows still run, `--amend` is about another change, and the user may not have seen the loss yet.
  const files = (await engine.lostFiles?.(job.id, how === 'stored' && work.isAmend)) ?? null;
  return files === null ? [] : [plainText(lostFilesText(files, lostFilesAdvice('--again', '--amend')))];
}

interface Findings extends Pick<Followed, 'isWritten'> {
  readonly mixedFiles: readonly string[];
  readonly staleFiles: readonly string[];
}

/** Says why a job is not verified although all its rows are done, and what helps. Returns null if it is verified. */
function objectionOf(invocation: CliInvocation, { mixedFiles, staleFiles, isWritten }: Findings): string | null {
  if (mixedFiles.length > 0) return `${changedFilesText(mixedFiles)} between two rows. ${AMEND_OR_AGAIN}`;
  if (staleFiles.length > 0) return `${staleFilesText(staleFiles)}. ${AMEND_OR_AGAIN}`;
  if (isWritten) return null;
  return `stdout lacks the rows of points that were retried meanwhile; ${sameCommand(invocation)} prints all`;
}

/** Ends an invocation before its job has ended. */
export async function stop(
  invocation: CliInvocation,
  start: Start,
  cause: Interruption,
  cutOff: CutOff | null,
): Promise<number> {
  const { io, engine } = invocation;
  const [same, { id }] = [sameCommand(invocation), start.job];
  // Count before the stop, which closes a local node. Skip the count on a cluster, which may continue the job or be
  // unreachable.
  const answers = engine.drain === undefined ? [] : await answersBeforeStop(engine.client, id);
  const job = await engine.stop(start.job, cause);
  if (job !== null) await invocation.work.files?.settle(invocation.host);
  if (job === null) {
    io.stderr.write(hint(io, `The job goes on, and ${same} follows it again. To end it: polaris job cancel ${id}\n`));
  } else if (start.how === 'stored') sayNothingRan(invocation, job);
  else {
    if (cutOff !== null && cutOff.count > 0) io.stderr.write(cutOffText(job, cutOff));
    if (job.progress.uncertain > 0) io.stderr.write(uncertainAdvice(invocation, job));
    io.stderr.write(`${stoppedText(job, answers, cutOff?.count ?? 0)}; ${afterStopText(same, job)} (job ${id})\n`);
  }
  if (cause === 'timeout') return ERRORS.TIMED_OUT.exit;
  // As for every command, it is no error that `head` has seen enough of a complete result.
  const isComplete = job !== null && exitOf(job) === 0;
  return cause === 'SIGPIPE' && isComplete ? 0 : exitAfter(cause);
}

/** A stop does not wait for a large result to be read. The same command counts again at its end. */
async function answersBeforeStop(client: CliClient, id: string): Promise<readonly string[]> {
  const counting = async () => answerParts(client, await client.show(id), AbortSignal.timeout(STOP_COUNT_MS));
  return counting().catch(() => ['answers not counted']);
}

function sayNothingRan({ io }: CliInvocation, job: JobJson): void {
  // The user probably wants to continue the job, as after a kill. Do not suggest `--again`, which would repeat effects
  // that must not be repeated.
  const { done, uncertain, total } = job.progress;
  if (uncertain > 0 && done + uncertain === total) {
    io.stderr.write('No point is left to run: this is the stored result of the same command.\n');
    return;
  }
  const endedAt = Date.parse(job.finishedAt ?? '');
  const ended = `${job.state === 'cancelled' ? 'was cancelled' : 'ended'} ${renderSeconds((io.now() - endedAt) / 1_000)} ago`;
  const again = job.options.delivery === 'at-least-once' ? 'starts anew' : 'would repeat all of its effects';
  const text = `NOTHING RAN: this is the stored result of the same command, which ${ended}. --again ${again}.`;
  io.stderr.write(`${colours(io, io.stderr) ? styled('yellow', text) : text}\n`);
}
