/**
 * The last lines of a run, and its exit code: at the end of its job, or when it is stopped before.
 */

import { ERRORS } from '../../base/errors.ts';
import { avoidedWorkerText } from '../../protocol/api/avoided-workers.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { isProven } from '../../protocol/api/proven.ts';
import { answerAgeText } from '../../rerun/answer-age.ts';
import { markDelivered } from '../../rerun/unread-result.ts';
import { lostFilesAdvice, lostFilesText } from '../../run/durability/lost-files.ts';
import { keptChangesNotes } from '../../run/kept-changes.ts';
import type { CutOff, Interruption, Start } from '../../run/model/backend.ts';
import { sameCommand } from '../../run/model/change-text.ts';
import { TEXT_COLUMNS_LABEL } from '../../run/model/previous.ts';
import { isReusable } from '../../run/model/reusable.ts';
import { checkEnd, finishWork } from '../../run/run-steps.ts';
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

/**
 * Ends an invocation whose job has ended or paused itself.
 * @param earlier the lasting notes of earlier rounds
 */
export async function conclude(
  invocation: CliInvocation,
  followed: Followed,
  start: Start,
  filter: RepeatFilter,
  earlier: readonly string[],
): Promise<Conclusion> {
  const [{ isWritten }, { how }] = [followed, start];
  const { io, engine, signal } = invocation;
  const say = (line: string): unknown => io.stderr.write(`${hint(io, line)}\n`);
  const [verified, answers] = await Promise.all([
    engine.client.verify(followed.job.id),
    answerParts(engine.client, followed.job, signal),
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
  const problems = await checkEnd(invocation, job, how);
  const lost = await lostFilesNotes(invocation, start);
  const unwritten = `stdout lacks the rows of points that were retried meanwhile; ${sameCommand(invocation)} prints all`;
  const objections = [...problems, ...(isWritten ? [] : [unwritten]), ...lost];
  const objection = resultProblem(job, verified) ?? (isProven(verified) ? objections[0] : null) ?? null;
  const exit = exitOf(job) || (isProven(verified) && objection === null ? 0 : ERRORS.FAILED_RANGES.exit);
  // The clean-up of the folder may print a warning, and the proof is the last line.
  await finishWork(invocation, job, how, exit === 0);
  const canReuse = isReusable(invocation.work.request, invocation.work.source !== null);
  const own = [...problems, ...lost, ...notesOf(invocation, start, job)];
  const lasting = invocation.work.catchUp === undefined ? [] : [...lastingNotes(verified), ...own];
  const carried = earlier.filter((note) => !lasting.includes(note)).map((note) => `in an earlier round, ${note}`);
  if (objection === null) say(proofLine(job, verified, how === 'stored', answers, [...own, ...carried], canReuse));
  else
    say(
      `Not verified: ${[...new Set([objection, ...problems, ...lost])].map(plainText).join('; ')}${endClauses(job)} (job ${job.id})`,
    );
  return { exit, lasting };
}

/** Returns facts that may surprise the user, although the result is right. */
function notesOf(invocation: CliInvocation, start: Start, job: JobJson): readonly string[] {
  const { how } = start;
  const replayed = how === 'new' ? (job.reused?.points ?? 0) : start.job.progress.done;
  // The rows of a backfill are in its database.
  const age = replayed === 0 || job.name === 'sql' ? null : answerAgeText(start.job, invocation.host.now());
  const texts = job.labels[TEXT_COLUMNS_LABEL];
  const { threads = Infinity } = invocation.engine;
  const sharesThreads = how !== 'stored' && threads < (job.controls.parallel ?? 0);
  return [
    ...(texts === undefined ? [] : [`all rows got ${texts} as text, as before the repair`]),
    ...(sharesThreads ? [`with --slots ${threads}, concurrent calls shared the variables of the module`] : []),
    ...keptChangesNotes(invocation, start),
    ...(age === null ? [] : [age]),
  ];
}

/** Names the files of done rows that were not synced. */
async function lostFilesNotes({ engine, work }: CliInvocation, { job, how }: Start): Promise<readonly string[]> {
  // While rows still run, `--amend` is about another change, and the user may not have seen the loss yet.
  const files = (await engine.lostFiles?.(job.id, how === 'stored' && work.isAmend)) ?? null;
  return files === null ? [] : [plainText(lostFilesText(files, lostFilesAdvice('--again', '--amend')))];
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
  // As for every command, it is no error that `head` has seen enough of a complete result.
  const isDelivered = cause === 'SIGPIPE' && (await deliverIfComplete(invocation, start));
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
  return isDelivered ? 0 : exitAfter(cause);
}

/** Returns true if the command would have succeeded with an open stdout. Its run is then over. */
async function deliverIfComplete(invocation: CliInvocation, start: Start): Promise<boolean> {
  const { client } = invocation.engine;
  const job = await client.show(start.job.id);
  if (exitOf(job) !== 0) return false;
  // The signal of the invocation has fired, and would end the wait for the notices.
  const problems = await checkEnd({ ...invocation, signal: new AbortController().signal }, job, start.how);
  const objections = [...problems, ...(await lostFilesNotes(invocation, start))];
  for (const objection of objections) invocation.host.warn(objection);
  if (objections.length === 0) await markDelivered(client, job);
  return objections.length === 0;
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
  const ended = `ended ${renderSeconds((io.now() - endedAt) / 1_000)} ago`;
  const again = job.options.delivery === 'at-least-once' ? 'starts anew' : 'would repeat all of its effects';
  const text = `NOTHING RAN: this is the stored result of the same command, which ${ended}. --again ${again}.`;
  io.stderr.write(`${colours(io, io.stderr) ? styled('yellow', text) : text}\n`);
}
