/**
 * The first line of a run, and its last one, which says what `verify` proves of its job.
 */

import { codeChangeText, shortVersion } from '../../protocol/api/code.ts';
import { endNotes, uncountedFlawTexts } from '../../protocol/api/end-texts.ts';
import { fieldChangesText, type JobJson, type ReusedJson, type VerifyJson } from '../../protocol/api/jobs.ts';
import { splitMemoryCommands } from '../../protocol/api/memory-advice.ts';
import { doneText, plainText } from '../../protocol/api/message-text.ts';
import { aboutOf, countOf, inputNameOf, pointUnitOf, shownProgress, unitOf } from '../../protocol/api/point-names.ts';
import { isProven } from '../../protocol/api/proven.ts';
import { restoredText } from '../../protocol/api/restored-jobs.ts';
import { changedText, sinkName } from '../../protocol/api/sink-text.ts';
import type { Invocation, Start } from '../../run/model/backend.ts';
import { DONE_BEFORE_LABEL, doneBefore, OTHER_FIELDS_LABEL, REPEATED_BEFORE_LABEL } from '../../run/model/previous.ts';
import { traitsOf } from '../../state/model/job-traits.ts';
import { hasRefusedRows, isPausedFor } from '../../state/model/reasons.ts';
import { shortId } from '../terminal/render.ts';
import { backfillNotes } from './backfill-notes.ts';

/**
 * @param isStored the command has run nothing
 * @param answers what the answers of the done points lack
 * @param differences how the command differs from the one that did these points
 */
export function proofLine(
  job: JobJson,
  verified: VerifyJson,
  isStored = false,
  answers: readonly string[] = [],
  differences: readonly string[] = [],
  canReuse = true,
): string {
  const { total } = job.progress;
  const notes = [
    ...emptyNote(job),
    endClauses(job),
    ...doneBeforeNote(job, canReuse),
    ...otherFieldsNote(job),
    ...fieldChangeNote(verified).map((note) => `; ${plainText(note)}`),
    ...(!isStored && job.reused?.points === total ? ['; nothing ran now, all rows are from that job'] : []),
    ...(isStored ? [`; nothing ran now, the result is from ${job.finishedAt?.replace(/\.\d+Z$/, 'Z')}`] : []),
    ...[...differences, ...backfillNotes(job, verified)].map((note) => `; ${plainText(note)}`),
  ].join('');
  if (isProven(verified)) {
    const parts = [
      `${doneText(job)} done`,
      ...answers,
      ...reuseParts(job),
      ...(job.endedEarly === undefined ? [] : lackingParts(job)),
      repeatsOf(job, verified),
      changedText(verified.sink),
      codeText(job),
    ];
    return `Verified: ${parts.filter((part) => part !== null).join(', ')}${notes} (job ${job.id})`;
  }
  const { confirmedAt, unwritten = 0 } = verified.sink ?? {};
  const counted = (job.rows || unwritten > 0 ? changedText(verified.sink) : null) ?? [];
  const ofSink = confirmedAt === null ? [`not confirmed by the ${sinkName(job)}`] : [counted].flat();
  const parts = [`${doneText(job)} done`, ...answers, ...reuseParts(job), ...lackingParts(job), ...ofSink];
  if (job.restored?.points && job.options.delivery !== 'exactly-once') parts.push(restoredText(job.restored.points));
  return `Incomplete: ${parts.join(', ')}${notes} (job ${job.id})`;
}

/** Returns the notes of the proof that a later round of `--catch-up` does not outdate. */
export function lastingNotes(verified: VerifyJson): readonly string[] {
  return fieldChangeNote(verified);
}

function fieldChangeNote(verified: VerifyJson): readonly string[] {
  return verified.fieldChanges === undefined ? [] : [`changed on the way: ${fieldChangesText(verified)}`];
}

/** Returns the flaws of a job and the notes on its end, each behind a semicolon. */
export function endClauses(job: JobJson): string {
  return [...uncountedFlawTexts(job), ...endNotes(job)].map((text) => `; ${text}`).join('');
}

/** Says why a job lacks its result where the counts of its points do not explain that. Returns null otherwise. */
export function resultProblem(job: JobJson, verified: VerifyJson): string | null {
  if (hasRefusedRows(job)) {
    return 'the result lacks rows that emit() has refused. Emit before the points are acknowledged, and start over with --again';
  }
  const isCounted = lackingParts(job).length > 0 && job.endedEarly === undefined;
  if (!isCounted && uncountedFlawTexts(job).length > 0) return `${doneText(job)} done`;
  if (!isProven(verified) || job.state !== 'paused') return null;
  const reason = plainText(splitMemoryCommands(job.reason ?? '').reason);
  return `${doneText(job)} done, but ${isPausedFor(job, 'master') ? reason : `the job is paused: ${reason}`}`;
}

/**
 * Says what became of all points of a job that was stopped.
 * @param cutOff the number of points whose calls were in progress
 */
export function stoppedText(job: JobJson, answers: readonly string[], cutOff: number): string {
  const parts = [...answers, ...reuseParts(job), ...lackingParts(job, cutOff)];
  return [`Stopped: ${doneText(job)} done`, ...parts].join(', ');
}

function lackingParts(job: JobJson, cutOffCount = 0): readonly string[] {
  const { partitions, options } = job;
  const { total, done, failed, uncertain } = shownProgress(job);
  const open = job.endedEarly === undefined ? total - done - failed - uncertain : 0;
  // With at-most-once, the calls that are cut off are among the uncertain ones.
  const cutOff = options.delivery === 'at-most-once' || pointUnitOf(job) ? 0 : Math.min(open, cutOffCount);
  const givenUp = job.progress.skipped ?? 0;
  const skipped = partitions?.skipped ?? givenUp;
  const counts = { failed: failed - givenUp, uncertain, skipped, 'cut off': cutOff, left: open - cutOff };
  return Object.entries(counts).flatMap(([what, count]) =>
    count > 0 ? [`${aboutOf(job)}${countOf(count)} ${what}`] : [],
  );
}

/** Points out an empty input, since a `find` without matches or a failed export would look like success. */
function emptyNote(job: JobJson): readonly string[] {
  if (job.progress.total > 0 || unitOf(job) !== 'row' || job.input?.handle.rows !== 0) return [];
  return [`; the input was empty: ${plainText(inputNameOf(job) ?? 'it')} has no rows`];
}

function reuseParts({ reused, progress }: JobJson): readonly string[] {
  return reused === undefined ? [] : [`${countOf(Math.max(0, progress.done - reused.points))} ran`, reusedText(reused)];
}

function doneBeforeNote(job: JobJson, canReuse: boolean): readonly string[] {
  const before = doneBefore(job);
  if (before === null) return [];
  const isOfRows = job.input !== null && job.reused === undefined;
  const mayHaveOtherTypes = job.code !== undefined && before.rows === job.progress.total;
  const advice = isOfRows && canReuse && before.isReusable && !mayHaveOtherTypes ? ', which --reuse leaves out' : '';
  return [
    `; job ${shortId(plainText(before.job))} had done ${countOf(before.rows)} of these ${isOfRows ? 'rows' : 'points'} before${advice}`,
  ];
}

function otherFieldsNote({ labels, reused }: JobJson): readonly string[] {
  const fields = labels[OTHER_FIELDS_LABEL];
  return fields === undefined || !reused?.points
    ? []
    : [`; reused rows were kept from a job with another ${plainText(fields)}`];
}

function codeText({ versions = [], codeChange }: JobJson): string | null {
  const change = codeChange === undefined ? '' : `; ${codeChangeText(codeChange)}`;
  return versions.length === 0 ? null : `by code ${versions.map(shortVersion).join(' and ')}${change}`;
}

function repeatsOf(job: JobJson, { proof }: VerifyJson): string {
  const { options, progress, labels } = job;
  if (options.delivery === 'exactly-once') {
    const once = proof?.by === 'sink' ? `each exactly once, confirmed by the ${sinkName(job)}` : 'each exactly once';
    // The fence of a backfill covers its writes, and not the calls of its step.
    const { hasStep } = traitsOf({ name: job.name, metadata: JSON.stringify(job.metadata) });
    return hasStep && progress.reexecuted > 0
      ? `${once}, up to ${countOf(progress.reexecuted)}${pointUnitOf(job)} called again`
      : once;
  }
  const restored = job.restored?.points ?? 0;
  const known = progress.reexecuted - restored;
  const parts = [
    ...(known > 0 ? [`up to ${countOf(known)}${pointUnitOf(job)} ran again`] : []),
    ...(restored > 0 ? [restoredText(restored)] : []),
  ];
  if (parts.length > 0) return parts.join(', ');
  const hasEarlierRepeats = DONE_BEFORE_LABEL in labels || REPEATED_BEFORE_LABEL in labels;
  return hasEarlierRepeats ? 'none ran again within this job' : 'none ran twice';
}

export function startLine({ engine, work }: Invocation, { job, how, retried }: Start): string {
  const page = engine.pageOf(job.id);
  if (how !== 'new') {
    const retry = retried > 0 ? `; ${aboutOf(job)}${countOf(job.rows?.failed ?? retried)} that failed run again` : '';
    return `Continuing with ${doneText(job, job)} done${retry}: ${page}`;
  }
  const { pending, leased } = job.progress;
  if (job.reused !== undefined)
    return `Started with ${reusedText(job.reused)}, ${countOf(pending + leased)} to run: ${page}`;
  return work.isAgain ? `Starting anew; to continue later, leave out --again. ${page}` : `Started: ${page}`;
}

function reusedText({ job, points }: ReusedJson): string {
  return `${countOf(points)} reused from job ${shortId(job)}`;
}
