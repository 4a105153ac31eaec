/**
 * Gives a job of `polaris run` the labels of model/previous.ts.
 */

import { unless } from '../../base/failures/expected-errors.ts';
import { headOf } from '../../base/text/cut-text.ts';
import { fingerprintLabel } from '../../jobtype/code/fingerprint.ts';
import { FINGERPRINT_LABEL, UNREAD_LABEL } from '../../protocol/api/deletion-marks.ts';
import { fieldDifferences, resizesChunks } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { isUnfinished } from '../../protocol/api/reuse.ts';
import { ANSWERS_SINCE_LABEL, answersSince } from '../../rerun/answer-age.ts';
import type { Reuse, StartOver } from '../../rerun/facts.ts';
import { hasOtherCode } from '../../rerun/previous-job.ts';
import { UNREAD } from '../../rerun/unread-result.ts';
import { LABEL_VALUE_LENGTH_MAX, LABELS_MAX, type Labels } from '../../state/model/annotations.ts';
import { DEFAULT_ATTEMPTS_LABEL } from '../../state/model/avoided-workers.ts';
import { differencesOf, namesOf, needsConsent } from '../model/amendments.ts';
import type { Invocation } from '../model/backend.ts';
import {
  ACCEPTED_CODE_LABEL,
  codeDigest,
  FUNCTIONS_LABEL,
  INPUT_LABEL,
  OTHER_FIELDS_LABEL,
  PROGRAM_LABEL,
  REPEATED_BEFORE_LABEL,
  type RunJob,
  SAME_SYNTAX_LABEL,
  SEVERAL_PROGRAMS,
  TEXT_COLUMNS_LABEL,
} from '../model/previous.ts';
import type { Submission } from '../model/submission.ts';
import { hasOneSyntax } from '../previous/changes.ts';
import { variablesLabel } from '../versions/variables.ts';

/**
 * Adds the run's labels to a request. The user's labels take precedence if there is no room for all.
 * @param reused the job whose rows are taken over
 */
export function withOwnLabels(
  invocation: Invocation,
  request: Submission,
  reused: JobJson | null,
  further: object = {},
): Submission {
  const { source } = invocation.work;
  const own = {
    ...(request.named === undefined && UNREAD),
    ...(source !== null && { [INPUT_LABEL]: source }),
    ...programLabel(invocation),
    ...functionsLabel(invocation),
    ...further,
    ...(reused !== null && otherFieldsLabel(invocation, reused)),
    ...fingerprintLabel(request.code),
    ...attemptsLabel(invocation, request, reused),
    ...variablesLabel(invocation, reused),
    ...syntaxLabel(request, reused),
    ...(reused !== null && { [ANSWERS_SINCE_LABEL]: answersSince(reused) }),
  };
  const room = Math.max(0, LABELS_MAX - Object.keys(request.labels ?? {}).length);
  return { ...request, labels: { ...Object.fromEntries(Object.entries(own).slice(0, room)), ...request.labels } };
}

/** A job inherits the count of repeats only from an unfinished one, so its proof needs a label for any others. */
export function repeatedBeforeLabel({ action, reason }: Reuse<RunJob> | StartOver<RunJob>): Labels {
  if (!('job' in reason)) return {};
  const { json, isAside, isOver, comparison, done } = reason.job;
  // A finished job is set aside only behind an interrupted one that was repeating its rows.
  const hasRepeats =
    action === 'reuse'
      ? json.progress.reexecuted > 0 ||
        (isAside === true && !isUnfinished(json)) ||
        REPEATED_BEFORE_LABEL in json.labels
      : comparison === null && done > 0 && !isOver;
  return hasRepeats ? { [REPEATED_BEFORE_LABEL]: 'true' } : {};
}

/** A job that goes on has a result to deliver, even if it was submitted without that label. */
export async function markUnread({ engine, work }: Invocation, { id, labels }: JobJson): Promise<void> {
  if (work.runName !== undefined || UNREAD_LABEL in labels) return;
  await engine.client.label(id, { labels: UNREAD }).catch(unless('BAD_LABEL', 'FORBIDDEN'));
}

export function withTextColumns(request: Submission, columns: readonly string[]): Submission {
  if (Object.keys(request.labels ?? {}).length >= LABELS_MAX) return request;
  return { ...request, labels: { ...request.labels, [TEXT_COLUMNS_LABEL]: listValue(columns) } };
}

/** Records the script, the variables and the code with which a job goes on, or that its user has accepted. */
export async function renewLabels(invocation: Invocation, job: JobJson, hasNewCode: boolean): Promise<void> {
  const { engine, work } = invocation;
  const { code } = work.request;
  const keepsOtherCode = !hasNewCode && code !== undefined && hasOtherCode(job, code);
  const wanted = {
    ...programLabel(invocation),
    ...functionsLabel(invocation),
    ...variablesLabel(invocation, job),
    ...(hasNewCode && fingerprintLabel(code)),
    ...(work.isAmend && keepsOtherCode && { [ACCEPTED_CODE_LABEL]: codeDigest(code) }),
  };
  const hasRoom = Object.keys({ ...job.labels, ...work.request.labels, ...wanted }).length <= LABELS_MAX;
  const changed = Object.entries(wanted).filter(
    ([name, value]) => job.labels[name] !== value && (hasRoom || name in job.labels),
  );
  if (changed.length > 0)
    await engine.client.label(job.id, { labels: Object.fromEntries(changed) }).catch(unless('FORBIDDEN'));
}

/**
 * Marks a limit of one attempt as the default, which still allows another attempt on a healthy worker. A run on one
 * machine has no other worker, and needs no label.
 */
function attemptsLabel({ engine, work }: Invocation, { options }: Submission, reused: JobJson | null): Labels {
  const wasChosen = reused !== null && isUnfinished(reused) && !(DEFAULT_ATTEMPTS_LABEL in reused.labels);
  if (wasChosen) return {};
  const isDefault = options?.maxAttempts === 1 && work.request.options?.maxAttempts === undefined;
  return isDefault && engine.cores === null ? { [DEFAULT_ATTEMPTS_LABEL]: 'default' } : {};
}

/** The proof of a job knows only the changes to its own fields, so this label carries those of the jobs before it. */
function otherFieldsLabel({ work }: Invocation, reused: JobJson): Labels {
  const { name, metadata, submittedMetadata = metadata, labels, named, progress } = reused;
  if (progress.done === 0 && !named?.absentRows) return {};
  const differences = [...fieldDifferences(name, submittedMetadata, metadata), ...differencesOf(reused, work.request)];
  const hasOlderRows = Boolean(reused.reused?.points || named?.absentRows);
  const names = new Set([
    ...(hasOlderRows ? (labels[OTHER_FIELDS_LABEL]?.split(', ') ?? []) : []),
    ...namesOf(differences.filter((one) => needsConsent(one) && !resizesChunks(one))),
  ]);
  return names.size === 0 ? {} : { [OTHER_FIELDS_LABEL]: listValue([...names]) };
}

function listValue(names: readonly string[]): string {
  return headOf(plainText(names.join(', ')), LABEL_VALUE_LENGTH_MAX).trim();
}

function syntaxLabel({ code }: Submission, reused: JobJson | null): Labels {
  const value = fingerprintLabel(code)[FINGERPRINT_LABEL];
  const hasOtherVersion = reused?.versions?.some((version) => version !== code?.version) === true;
  return value !== undefined && hasOtherVersion && hasOneSyntax(reused, code?.fingerprint)
    ? { [SAME_SYNTAX_LABEL]: value }
    : {};
}

function functionsLabel({ work }: Invocation): Labels {
  return work.functionsVersion === null ? {} : { [FUNCTIONS_LABEL]: work.functionsVersion };
}

/**
 * Returns whether the script was edited while the job ran. Each call reads the script again, so the rows are of two
 * versions. The label then differs from any version, and the next command asks the user.
 */
export async function checkProgram({ engine, work }: Invocation, job: JobJson): Promise<boolean> {
  if (work.programVersion === null) return false;
  const { programVersion } = await import('../versions/program-version.ts');
  const versionOf = (files?: readonly string[]) => programVersion(work.request.metadata, files).catch(() => null);
  const version = await versionOf();
  if (version === null || version === work.programVersion) return false;
  // A script that was removed or created has done no row in another version.
  const isEdited = ((await versionOf(work.programFiles)) ?? work.programVersion) !== work.programVersion;
  const labels = { [PROGRAM_LABEL]: isEdited ? SEVERAL_PROGRAMS : version };
  await engine.client.label(job.id, { labels }).catch(unless('BAD_LABEL', 'FORBIDDEN'));
  return isEdited;
}

function programLabel({ work }: Invocation): Labels {
  return work.programVersion === null ? {} : { [PROGRAM_LABEL]: work.programVersion };
}
