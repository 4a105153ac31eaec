/**
 * Compares a command with the job of its named run, and makes the labels that the next comparison reads. The name has
 * found that job, so all that differs from it is a change.
 */

import { derivedId } from '../../base/ids/derived-id.ts';
import type { FieldDifference } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import type { Change, ChangeKind, Facts } from '../../rerun/facts.ts';
import { namedFacts, underName } from '../../rerun/named-run.ts';
import { needsWork } from '../../rerun/previous-job.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { differencesOf, isAmendable, namesOf, needsConsent } from '../model/amendments.ts';
import type { Invocation } from '../model/backend.ts';
import { keyOf } from '../model/identity.ts';
import { ADOPTED_ROWS_LABEL, COMMAND_LABEL, PROGRAM_LABEL, type RunJob, type StoredJob } from '../model/previous.ts';
import type { Submission } from '../model/submission.ts';
import type { Work } from '../model/work.ts';
import { codeChanges, deliveryChange, fieldChanges, runJob, stoppedAtCredentials } from './changes.ts';
import { factsOf } from './find-previous.ts';

/**
 * Changes that are detected elsewhere: check-sources.ts compares the files of the command line by their content, and
 * the leader compares the digests of `--files` with the rows.
 */
const IGNORED: readonly ChangeKind[] = ['argument-files', 'file-digests'];

export async function factsUnderName(invocation: Invocation, job: JobJson | undefined): Promise<Facts<RunJob>> {
  const { backend, work } = invocation;
  const facts = factsOf(work, null);
  if (job === undefined) return { ...facts, isNamed: true };
  const stored = { job, run: backend.scope === null ? work.key : null, isSameSource: true };
  const hasRows =
    job.input !== null && job.progress.total === job.input.handle.rows && job.options.delivery !== 'exactly-once';
  const canReuse = facts.canReuse && hasRows;
  const changes = work.isAgain || job.deleted === true ? [] : await changesOf(invocation, stored, canReuse);
  const isComparable = hasRows && work.source !== null;
  const previous: RunJob = { ...runJob(stored, changes), ...(!isComparable && { comparison: null }) };
  if (job.named !== undefined) return { ...facts, canReuse, ...namedFacts(previous, rowsDigest(work)) };
  // A cluster evicts an adopted job like any other, so a job of the name takes its rows if it can.
  const isPassedOn = canReuse && backend.scope !== null && !needsWork(job);
  const isOwn = job.deleted === true || (job.labels[ADOPTED_ROWS_LABEL] === rowsDigest(work) && !isPassedOn);
  return { ...facts, canReuse, isNamed: true, own: isOwn ? previous : null, otherRows: isOwn ? [] : [previous] };
}

export function rowsDigest({ content, request: { start, end, points, from } }: Work): string {
  return derivedId('rows of a run', JSON.stringify([content, start, end, points, from]));
}

function commandDigest({ request }: Work): string {
  return keyOf({ name: request.name, metadata: request.metadata ?? {} }, request.code?.version ?? null);
}

async function changesOf(invocation: Invocation, stored: StoredJob, canReuse: boolean): Promise<Change[]> {
  const { work } = invocation;
  const { job } = stored;
  const areFunctions = canReuse && isFunction(job.code) && isFunction(work.request.code?.manifest);
  if (job.name !== work.request.name && !areFunctions) return [{ kind: 'fixed-fields', names: ['job type'] }];
  const isAccepted = job.labels[COMMAND_LABEL] === commandDigest(work);
  const ofCode = (await codeChanges(work, stored)).filter(({ kind }) => !IGNORED.includes(kind));
  // A job that is paused after its trial has kept the old code, with which the rest must not run.
  const isCodeAccepted = isAccepted && job.state === 'done';
  return [
    ...deliveryChange(work, job),
    ...(isAccepted ? [] : await changedFields(invocation, job, areFunctions)),
    ...ofCode.filter(({ kind }) => kind !== 'code' || !isCodeAccepted),
  ];
}

/** @param takesParams the rows would go into a new job of a function, which may have other `params` */
async function changedFields({ engine, work }: Invocation, job: JobJson, takesParams: boolean): Promise<Change[]> {
  const differences = differencesOf(job, work.request).filter(needsConsent);
  const mayChange = (one: FieldDifference): boolean =>
    isAmendable(job, one) || (takesParams && one.path[0] === 'params');
  const fixed = differences.filter((one) => !mayChange(one));
  if (fixed.length > 0) return [{ kind: 'fixed-fields', names: namesOf(fixed) }];
  return fieldChanges(job, differences, () => stoppedAtCredentials(engine.client, job));
}

/** Returns the request for the successor of the newest job. */
export function namedRequest(work: Work, name: string, newest: JobJson | null): Submission {
  const { request, isAgain: again, isAmend: amend } = work;
  const labels = { ...request.labels, ...versionLabels(work) };
  return underName(
    { ...request, labels },
    { name, rows: rowsDigest(work), previous: newest?.id ?? null, again, amend },
  );
}

/**
 * Records the accepted command in labels, so that the next one does not ask again. A finished job cannot take new
 * fields or code.
 */
export async function acceptCommand({ engine, work }: Invocation, job: JobJson): Promise<void> {
  await engine.client.label(job.id, { labels: versionLabels(work) });
}

function versionLabels(work: Work): JobJson['labels'] {
  const { programVersion } = work;
  return { [COMMAND_LABEL]: commandDigest(work), ...(programVersion !== null && { [PROGRAM_LABEL]: programVersion }) };
}
