/**
 * Gives a job of `polaris run` the labels of model/previous.ts.
 */

import { headOf } from '../../base/text/cut-text.ts';
import { fingerprintLabel } from '../../client/code/fingerprint.ts';
import { ANSWERS_SINCE_LABEL, answersSince } from '../../client/rerun/answer-age.ts';
import { FINGERPRINT_LABEL } from '../../protocol/api/deletion-marks.ts';
import { fieldDifferences, resizesChunks } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import { hasEffects, isUnfinished } from '../../protocol/api/reuse.ts';
import { LABEL_VALUE_LENGTH_MAX, LABELS_MAX, type Labels } from '../../state/model/annotations.ts';
import { DEFAULT_ATTEMPTS_LABEL } from '../../state/model/avoided-workers.ts';
import { differencesOf, namesOf, needsConsent } from '../model/amendments.ts';
import type { Invocation } from '../model/backend.ts';
import {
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
import { changedVariables, variablesLabel } from '../versions/variables.ts';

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
  const program = programLabel(invocation, reused);
  const own = {
    ...(source !== null && { [INPUT_LABEL]: source }),
    ...program,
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
export function repeatedBeforeLabel({ json, isAside }: RunJob): Labels {
  // A finished job is set aside only behind an interrupted one that was repeating its rows.
  const hasRepeats = json.progress.reexecuted > 0 || (isAside === true && !isUnfinished(json));
  return hasRepeats || REPEATED_BEFORE_LABEL in json.labels ? { [REPEATED_BEFORE_LABEL]: 'true' } : {};
}

export function withTextColumns(request: Submission, columns: readonly string[]): Submission {
  if (Object.keys(request.labels ?? {}).length >= LABELS_MAX) return request;
  return { ...request, labels: { ...request.labels, [TEXT_COLUMNS_LABEL]: listValue(columns) } };
}

/** Updates the version labels of a job that continues, perhaps with a repaired script. */
export async function renewProgramLabel(invocation: Invocation, job: JobJson): Promise<void> {
  const isKnown = job.labels[PROGRAM_LABEL] !== undefined;
  const hasRoom = job.labels[FUNCTIONS_LABEL] !== undefined || Object.keys(job.labels).length < LABELS_MAX;
  const labels = { ...(isKnown && programLabel(invocation, job)), ...(hasRoom && functionsLabel(invocation)) };
  if (Object.entries(labels).some(([name, value]) => job.labels[name] !== value))
    await invocation.engine.client.label(job.id, { labels });
}

/** Records the script, the variables and the code with which a job goes on. */
export async function renewLabels(invocation: Invocation, job: JobJson, hasNewCode: boolean): Promise<void> {
  const { engine, work } = invocation;
  await renewProgramLabel(invocation, job);
  if (changedVariables(invocation, job).length > 0)
    await engine.client.label(job.id, { labels: variablesLabel(invocation, job) });
  const labels = fingerprintLabel(work.request.code);
  const hasRoom = Object.keys({ ...job.labels, ...work.request.labels, ...labels }).length <= LABELS_MAX;
  if (hasNewCode && hasRoom && work.request.code?.fingerprint !== undefined)
    await engine.client.label(job.id, { labels });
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

export function listValue(names: readonly string[]): string {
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
 * Warns at the end of a job if its script was edited meanwhile. Each call reads the script again, so the edit has
 * affected the later rows.
 */
export async function checkProgram({ host, engine, work }: Invocation, job: JobJson): Promise<void> {
  if (work.programVersion === null) return;
  const { programVersion } = await import('../versions/program-version.ts');
  if ((await programVersion(work.request.metadata).catch(() => null)) === work.programVersion) return;
  host.warn('the program was edited while the job ran, so its rows may be of two versions');
  if (job.labels[PROGRAM_LABEL] === undefined || hasEffects(job)) return;
  await engine.client.label(job.id, { labels: { [PROGRAM_LABEL]: SEVERAL_PROGRAMS } });
}

/** A job with effects keeps only its last version, since its rows are never run again for an edit. */
function programLabel({ work }: Invocation, before: JobJson | null): Labels {
  const version = work.programVersion;
  if (version === null) return {};
  const former = before?.labels[PROGRAM_LABEL] ?? version;
  const isMixed = before !== null && former !== version && before.progress.done > 0 && !hasEffects(before);
  return { [PROGRAM_LABEL]: isMixed && !work.isAmend ? SEVERAL_PROGRAMS : version };
}
