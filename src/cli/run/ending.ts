/**
 * The last lines of a run, and its exit code: at the end of its job, or when it is stopped before.
 */

import { ERRORS } from '../../base/errors.ts';
import { pointsText } from '../../base/range-text.ts';
import { runMarkOf } from '../../protocol/api/backfill-run.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import { amendableFields } from '../../run/model/amendments.ts';
import type { CutOff, Interruption, Start } from '../../run/model/backend.ts';
import { AMEND_OR_AGAIN, changedFilesText } from '../../run/model/change-text.ts';
import { finishWork, isProven } from '../../run/run-steps.ts';
import { hasCause, isPausedFor } from '../../state/model/reasons.ts';
import { answerParts } from '../terminal/answer-counts.ts';
import { styled } from '../terminal/escape-codes.ts';
import { type CliClient, colours, hint } from '../terminal/io.ts';
import { exitOf } from '../terminal/job-exit.ts';
import { explainEnd } from '../terminal/job-explanation.ts';
import { renderSeconds } from '../terminal/render.ts';
import { exitAfter } from '../terminal/stops.ts';
import type { CliInvocation } from './cli-host.ts';
import type { Followed } from './follow-job.ts';
import { sameCommand } from './notice-text.ts';
import { proofLine, stoppedText } from './proof.ts';
import { staleFilesText } from './source-text.ts';

/** Ranges that fit into a line or two. */
const RANGES_SHOWN = 20;
const STOP_COUNT_MS = 2_000;
const TRUNCATE_UNCHECKED =
  'NOT CHECKED: whether the table was emptied with TRUNCATE since the job began. The server shows that only to a user who has ' +
  'the privilege PROCESS, then and now. If it was, its rows lack the change, and --again runs over all of them.';

/** Ends an invocation whose job has ended or paused itself. */
export async function conclude(
  invocation: CliInvocation,
  followed: Followed,
  start: Start,
  staleFiles: readonly string[],
): Promise<number> {
  const [{ isWritten }, { how }] = [followed, start];
  // The database of a backfill may know an earlier end than the job that has taken it over.
  const job = how === 'stored' ? { ...followed.job, finishedAt: start.job.finishedAt } : followed.job;
  const { io, engine, signal } = invocation;
  const say = (line: string): unknown => io.stderr.write(`${hint(io, line)}\n`);
  const [verified, answers] = await Promise.all([
    engine.client.verify(job.id),
    answerParts(engine.client, job, signal),
  ]);
  await explainEnd(io, engine.client, job, { next: adviceFor(invocation, job), codePaths: null });
  if (job.progress.uncertain > 0) {
    say(`Uncertain points may have taken effect. They run again only after: polaris job retry ${job.id} --uncertain`);
  }
  if (isProven(verified) && !isWritten) {
    say(`stdout lacks the rows of points that were retried meanwhile; ${sameCommand(invocation)} prints all.`);
  }
  const goesOn = invocation.work.catchUp !== undefined && Boolean(verified.sink?.details?.beyond?.rows);
  if (how === 'stored' && !goesOn) sayNothingRan(invocation, job);
  else if (job.state === 'cancelled') say('The job was cancelled. --again starts anew.');
  // The clean-up of the folder may print a warning, and the proof is the last line.
  const mixedFiles = await finishWork(invocation, job, how, verified);
  const objection = isProven(verified) ? objectionOf(mixedFiles, staleFiles) : null;
  if (start.hidesTruncate === true) say(TRUNCATE_UNCHECKED);
  if (objection === null) say(proofLine(job, verified, how === 'stored', answers));
  else say(`Not verified: ${objection}. ${AMEND_OR_AGAIN} (job ${job.id})`);
  return exitOf(job) || (isProven(verified) && isWritten && objection === null ? 0 : ERRORS.FAILED_RANGES.exit);
}

/** Says why a job is not verified although all its rows are done. Returns null if it is verified. */
function objectionOf(mixedFiles: readonly string[], staleFiles: readonly string[]): string | null {
  if (mixedFiles.length > 0) return `${changedFilesText(mixedFiles)} between two rows`;
  return staleFiles.length > 0 ? staleFilesText(staleFiles) : null;
}

/** The next invocation begins with the failed points, so a job that pauses for them would pause there again. */
function adviceFor(invocation: CliInvocation, job: JobJson): string {
  const { state, reason, progress, controls, trial } = job;
  if (isPausedFor({ state, reason }, 'budget'))
    return `To go on, repeat ${sameCommand(invocation)} with a higher budget.`;
  if (trial !== undefined)
    return `To run the rest, repeat ${sameCommand(invocation)} without pauseAfter, or with a larger one.`;
  const advice = `Once the cause is fixed, ${sameCommand(invocation)} runs what is missing.${amendAdvice(job)}`;
  const hasFailed = progress.failed > 0 || hasCause(reason, 'sharedFailure', 'firstFailures');
  if (state !== 'paused' || !hasFailed || (controls.tolerate === '100%' && controls.parallel !== null)) return advice;
  return `${advice} To go on in spite of failures, add ${controls.parallel === null ? '-j N ' : ''}--option tolerate=100%`;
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
  // A local node is closed by the stop. The job of a cluster may go on, and the cluster may not answer.
  const answers = engine.drain === undefined ? [] : await answersBeforeStop(engine.client, id);
  const job = await engine.stop(start.job, cause);
  if (job !== null) await invocation.work.files?.settle(invocation.host);
  if (job === null) {
    io.stderr.write(hint(io, `The job goes on, and ${same} follows it again. To end it: polaris job cancel ${id}\n`));
  } else if (start.how === 'stored') sayNothingRan(invocation, job);
  else {
    const next = job.state === 'done' ? 'prints the result' : 'continues';
    if (cutOff !== null && cutOff.count > 0) io.stderr.write(cutOffText(job, cutOff));
    io.stderr.write(`${stoppedText(job, answers, cutOff?.count ?? 0)}; ${same} ${next} (job ${id})\n`);
  }
  if (cause === 'timeout') return ERRORS.TIMED_OUT.exit;
  // As for every command, it is no error that `head` has seen enough of a complete result.
  const isComplete = job !== null && exitOf(job) === 0 && job.progress.uncertain === 0;
  return cause === 'SIGPIPE' && isComplete ? 0 : exitAfter(cause);
}

/** A stop does not wait for a large result to be read. The same command counts again at its end. */
async function answersBeforeStop(client: CliClient, id: string): Promise<readonly string[]> {
  const counting = async () => answerParts(client, await client.show(id), AbortSignal.timeout(STOP_COUNT_MS));
  return counting().catch(() => ['answers not counted']);
}

export function cutOffText({ options }: Pick<JobJson, 'options'>, cutOff: CutOff): string {
  const { isBackfill, hasStep, sendsRequests } = cutOff.traits;
  // A statement that is cut off leaves nothing behind.
  if (isBackfill && !hasStep) return '';
  const fate = options.delivery === 'at-most-once' ? 'Cut off and uncertain' : 'Cut off';
  const points = cutOff.count === 1 ? 'this point' : `these ${countOf(cutOff.count)} points`;
  const risk = isBackfill
    ? `calls for ${points} may be repeated`
    : sendsRequests
      ? `requests for ${points} may have taken effect`
      : `any files of ${points} may be half written`;
  return `${fate}, so ${risk}:\n  ${namesOf(cutOff).join('\n  ')}\n`;
}

function namesOf({ count, ranges, rows }: CutOff): readonly string[] {
  if (rows.length > 0) {
    const more = count > rows.length ? [`and ${countOf(count - rows.length)} more`] : [];
    return [...rows.map(({ point, text }) => `${plainText(text)} (point ${point})`), ...more];
  }
  const shown = ranges.slice(0, RANGES_SHOWN).map(({ start, end }) => pointsText(start, end));
  return [`${count === 1 ? 'point' : 'points'} ${shown.join(', ')}${ranges.length > shown.length ? ', …' : ''}`];
}

function sayNothingRan({ io }: CliInvocation, job: JobJson): void {
  // The user has come to continue it, as after a kill, and `--again` would repeat what must not be repeated.
  if (job.progress.uncertain > 0) {
    io.stderr.write('No point is left to run: this is the stored result of the same command.\n');
    return;
  }
  const endedAt = Date.parse(job.finishedAt ?? '');
  const ended = `${job.state === 'cancelled' ? 'was cancelled' : 'ended'} ${renderSeconds((io.now() - endedAt) / 1_000)} ago`;
  const again = job.options.delivery === 'at-least-once' ? 'starts anew' : 'would repeat all of its effects';
  const text = `NOTHING RAN: this is the stored result of the same command, which ${ended}. --again ${again}.`;
  io.stderr.write(`${colours(io, io.stderr) ? styled('yellow', text) : text}\n`);
}

/** The sentence for a run with failed rows; empty if its job cannot be amended. */
function amendAdvice(job: JobJson): string {
  if (job.code !== undefined && job.name !== 'sql')
    return ' If you change the code, add --amend to keep the rows that are done.';
  const what = new Map([
    ['http', 'URL, header or body'],
    ['sql', 'statement'],
    ['exec', 'command line'],
  ]).get(job.name);
  if (what === undefined || amendableFields(job).length === 0) return '';
  // A command with another statement would not lead to the first job, and so to none of its rounds.
  if (runMarkOf(job)?.after !== undefined)
    return ` To repair the statement of this round, leave the command as it is, and first run: polaris job set ${job.id} statement='…'.`;
  return ` To apply a repaired ${what} to the rows that are left, add --amend.`;
}
