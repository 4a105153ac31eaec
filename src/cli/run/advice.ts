/**
 * What a run that has failed or was stopped says about its rows and about the next command.
 */

import { pointsText } from '../../base/text/range-text.ts';
import { runMarkOf } from '../../protocol/api/backfill-run.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { splitMemoryCommands } from '../../protocol/api/memory-advice.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { countOf } from '../../protocol/api/point-names.ts';
import { hasOtherCode } from '../../rerun/previous-job.ts';
import type { CutOff } from '../../run/model/backend.ts';
import { sameCommand } from '../../run/model/change-text.ts';
import { codeOptionText } from '../../run/model/submission.ts';
import { hasCause, isPausedFor } from '../../state/model/reasons.ts';
import { hint } from '../terminal/io.ts';
import { explainEnd } from '../terminal/job-explanation.ts';
import type { CliInvocation } from './cli-host.ts';
import type { RepeatFilter } from './repeat-filter.ts';

/** Ranges that fit into a line or two. */
const RANGES_SHOWN = 20;

/** Prints the errors of a job that has ended or paused itself, and what to do about them. */
export async function explainFailures(invocation: CliInvocation, job: JobJson, filter: RepeatFilter): Promise<void> {
  const { io, engine, backend } = invocation;
  await explainEnd(io, engine.client, job, {
    next: adviceFor(invocation, job),
    codePaths: null,
    countsRows: true,
    isLocal: backend.scope === null,
    shorten: (error) => filter.shorten(error),
  });
  if (job.progress.uncertain > 0) io.stderr.write(uncertainAdvice(invocation, job));
}

export function uncertainAdvice({ io, backend, work }: CliInvocation, job: JobJson): string {
  // A cancelled job cannot be retried.
  if (job.state === 'cancelled') return 'Uncertain points may have taken effect.\n';
  const isLocal = backend.scope === null;
  // A cluster runs the points at once, and a job that `--amend` found without a row to run still has its old code.
  const code = !isLocal && hasOtherCode(job, work.request.code) ? ` ${codeOptionText(job, work.codePaths)}` : '';
  const retry = `polaris job retry ${isLocal ? '' : `${job.id} `}--uncertain${code}`;
  return hint(io, `Uncertain points may have taken effect. This command runs them again only after: ${retry}\n`);
}

/** Says what the next command does with a job that was stopped. @param same the words for that command */
export function afterStopText(same: string, job: JobJson): string {
  const { done, uncertain, total } = job.progress;
  if (job.state === 'cancelled') return 'the job was cancelled, and --again starts over';
  if (job.state === 'done' || (uncertain > 0 && done + uncertain === total)) return `${same} prints the result`;
  if (job.trial !== undefined) return `${same} continues if you leave out pauseAfter`;
  if (isPausedFor(job, 'budget')) return `${same} continues with a higher budget`;
  return `${same} continues`;
}

/**
 * Says how to continue. The next invocation begins with the failed points, so a job that paused for them would pause
 * again unless it tolerates them.
 */
function adviceFor(invocation: CliInvocation, job: JobJson): string {
  const { state, reason, progress, controls, trial } = job;
  if (isPausedFor({ state, reason }, 'budget'))
    return `To go on, repeat ${sameCommand(invocation)} with a higher budget.`;
  if (trial !== undefined)
    return `To run the rest, repeat ${sameCommand(invocation)} without pauseAfter, or with a larger one.`;
  if (isPausedFor(job, 'missingPaths'))
    return 'Repeat the command with a corrected "result", or unchanged to accept these answers.';
  if (isPausedFor(job, 'doubt')) return 'Fix the code, and start over with --again.';
  const { memoryMb } = splitMemoryCommands(reason ?? '');
  if (memoryMb !== null)
    return `To run what is missing with more memory, repeat ${sameCommand(invocation)} with --option memoryMb=${memoryMb}`;
  const advice = `Once the cause is fixed, ${sameCommand(invocation)} runs what is missing.${amendAdvice(job)}`;
  if (isPausedFor(job, 'master', 'lossyRestore'))
    return `${advice} If the emitted rows or the form of the saved state must change, use --again instead.`;
  const hasFailed = progress.failed > 0 || hasCause(reason, 'sharedFailure', 'firstFailures');
  if (state !== 'paused' || !hasFailed || (controls.tolerate === '100%' && controls.parallel !== null)) return advice;
  return `${advice} To go on in spite of failures, add ${controls.parallel === null ? '-j N ' : ''}--option tolerate=100%`;
}

/** The sentence for a run with failed rows; empty if its job cannot be amended. */
function amendAdvice(job: JobJson): string {
  if (job.tables !== undefined) {
    const amend =
      job.code === undefined ? '' : ' If you change only the code, add --amend to keep the rows that are done.';
    return ` If you change a broadcast table, add --again to run all rows with it.${amend}`;
  }
  if (job.code !== undefined && job.name !== 'sql')
    return ' If you change the code, add --amend to keep the rows that are done.';
  const what = new Map([
    ['http', 'URL, header or body'],
    ['sql', job.code === undefined ? 'statement' : 'statement or transform'],
    ['exec', 'command line'],
  ]).get(job.name);
  if (what === undefined) return '';
  // Do not suggest `--amend`: a command with another statement would find neither the first job nor its rounds.
  if (runMarkOf(job)?.after !== undefined)
    return ` To repair the statement of this round, leave the command as it is, and first run: polaris job set ${job.id} statement='…'.`;
  return ` To apply a repaired ${what} to the rows that are left, add --amend.`;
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
    return [...rows.map(({ point, text }) => `${plainText(text)} (row ${point + 1})`), ...more];
  }
  const shown = ranges.slice(0, RANGES_SHOWN).map(({ start, end }) => pointsText(start, end));
  return [`${count === 1 ? 'point' : 'points'} ${shown.join(', ')}${ranges.length > shown.length ? ', …' : ''}`];
}
