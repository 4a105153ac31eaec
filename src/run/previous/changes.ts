/**
 * Finds how a command differs from a previous job, apart from its rows. The planner decides what follows from that.
 */

import { readFileSync, statSync } from 'node:fs';
import { join, relative, resolve } from 'node:path';
import { hasFingerprint } from '../../jobtype/code/fingerprint.ts';
import type { CodeFile } from '../../jobtype/code/manifest.ts';
import { FINGERPRINT_LABEL } from '../../protocol/api/deletion-marks.ts';
import { failuresToRetry } from '../../protocol/api/job-actions.ts';
import {
  changesKeyMode,
  type FieldDifference,
  fieldDifferences,
  resizesChunks,
} from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { hasEffects, isContinuable, isUnfinished } from '../../protocol/api/reuse.ts';
import type { Change, ChangeKind } from '../../rerun/facts.ts';
import { hasOtherCode, knownJob } from '../../rerun/previous-job.ts';
import { quotesRefusedToken } from '../../state/model/reasons.ts';
import { RunFolder } from '../folder/run-folder.ts';
import { differencesOf, isAmendable, namesOf, needsConsent, reorderedFields } from '../model/amendments.ts';
import type { Backend } from '../model/backend.ts';
import type { RunClient } from '../model/host.ts';
import {
  ACCEPTED_CODE_LABEL,
  codeDigest,
  FUNCTIONS_LABEL,
  PROGRAM_LABEL,
  type RunJob,
  SAME_SYNTAX_LABEL,
  type StoredJob,
} from '../model/previous.ts';
import { runIdOf, type Work } from '../model/work.ts';
import { misreadSyntax } from '../upgrade/misread-scripts.ts';
import { changedOpenedFiles } from '../versions/opened-files.ts';

export function runJob({ job, run, isSameSource }: StoredJob, changes: readonly Change[]): RunJob {
  return { ...knownJob(job, changes, run !== null), run, isSameSource };
}

/** Compares the command with the job that its key has found, which has the same rows and fields. */
export async function ownJob({ scope }: Backend, work: Work, job: JobJson): Promise<RunJob> {
  const stored = { job, run: scope === null ? runIdOf(work) : null, isSameSource: true };
  if (job.deleted === true || work.isAgain) return runJob(stored, []);
  const [former, version] = [job.labels[FUNCTIONS_LABEL], work.functionsVersion];
  return runJob(stored, [
    ...(await codeChanges(work, stored)).filter(({ kind }) => kind !== 'code' || !hasAcceptedCode(work, job)),
    ...flagged('shell-function', former !== undefined && version !== null && former !== version),
    ...named('shell', misreadSyntax(work, stored)),
    ...named('fields', reorderedFields(job, work.request)),
    ...deliveryChange(work, job),
  ]);
}

/**
 * Whether `--amend` has accepted the command's code for a job that has only uncertain rows left. That holds only while
 * no row can run: the job still has its old code, and takes the new one as a change.
 */
function hasAcceptedCode({ request: { code } }: Work, job: JobJson): boolean {
  const hasOnlyUncertainRows = job.state === 'done' && job.progress.uncertain > 0 && failuresToRetry(job) === 0;
  return hasOnlyUncertainRows && code !== undefined && job.labels[ACCEPTED_CODE_LABEL] === codeDigest(code);
}

export async function jobOfOtherInput(backend: Backend, work: Work, stored: StoredJob): Promise<RunJob> {
  const { job } = stored;
  const differences = differencesOf(job, work.request).filter(needsConsent);
  const fixed = differences.filter((one) => one.kind === 'work' && !isAmendable(job, one));
  const amended = fieldDifferences(job.name, job.submittedMetadata ?? job.metadata, job.metadata, job.keepsKeyOrder);
  return runJob(stored, [
    ...named('fixed-fields', namesOf(fixed)),
    ...(await fieldChanges(
      job,
      differences,
      () => !work.isAmend && backend.runs.stoppedAtCredentials(job, stored.run),
    )),
    ...(await codeChanges(work, stored)),
    ...flagged(
      'mixed-versions',
      (await hasMixedCode(work, job)) || amended.some((one) => one.kind === 'work' && !resizesChunks(one)),
    ),
    ...deliveryChange(work, job),
  ]);
}

/** @param wasTokenRefused is called only if just tokens differ, since it may start the node of a local job */
export async function fieldChanges(
  job: JobJson,
  differences: readonly FieldDifference[],
  wasTokenRefused: () => Promise<boolean> | false,
): Promise<Change[]> {
  const names = namesOf(differences);
  if (names.length === 0 || differences.some(({ kind }) => kind !== 'tokens')) return named('fields', names);
  // The effects of the done rows have landed in another account.
  const leavesRows = job.progress.done + (job.named?.absentRows ?? 0) > 0 && differences.some(changesKeyMode);
  return named(isUnfinished(job) && !leavesRows && (await wasTokenRefused()) ? 'refused-token' : 'token', names);
}

export async function codeChanges(work: Work, stored: StoredJob): Promise<Change[]> {
  const { job } = stored;
  return [
    ...flagged('code', hasOtherCode(job, work.request.code) && hasOtherCode(job, await work.otherArchive?.())),
    ...named('script', await filesOfAddedCode(work, job)),
    ...flagged('file-digests', work.files !== null && job.hasFiles !== true),
    ...named('opened-files', await openedFiles(work, stored)),
    ...(work.request.name === 'exec' ? await programChanges(work, stored) : []),
  ];
}

/**
 * With `--code`, a program runs in that folder. Returns its scripts and files that differ from those that the job had
 * without it.
 */
async function filesOfAddedCode({ request, codePaths }: Work, job: JobJson): Promise<readonly string[]> {
  const folder = codePaths?.folder;
  if (request.name !== 'exec' || job.code !== undefined || folder === undefined) return [];
  const { programFiles, programVersion } = await import('../versions/program-version.ts');
  const { cwd } = request.metadata ?? {};
  const sent = { ...request.metadata, cwd: resolve(folder, typeof cwd === 'string' ? cwd : '.') };
  if ((await programVersion(sent)) !== (job.labels[PROGRAM_LABEL] ?? null))
    return programFiles(sent).map((file) => relative('.', file));
  return (request.code?.files ?? []).filter(replacesOtherFile).map(({ path }) => join(folder, path));
}

function replacesOtherFile(file: CodeFile): boolean {
  const former = statSync(file.path, { throwIfNoEntry: false });
  if (!('content' in file) || former?.isFile() !== true) return false;
  return former.size !== file.content.length || !readFileSync(file.path).equals(file.content);
}

async function hasMixedCode({ request, otherArchive }: Work, job: JobJson): Promise<boolean> {
  const { versions = [] } = job;
  if (versions.length <= 1 || hasOneSyntax(job, request.code?.fingerprint)) return false;
  const accepted = [request.code, await otherArchive?.()].flatMap((code) => [code?.version, code?.formerVersion]);
  return versions.some((version) => version === null || !accepted.includes(version));
}

/** Whether all code that has done rows of the job has this fingerprint. */
export function hasOneSyntax(job: JobJson, fingerprint: string | undefined): boolean {
  const { versions = [], labels, code } = job;
  if (!hasFingerprint(job, fingerprint)) return false;
  return labels[SAME_SYNTAX_LABEL] === labels[FINGERPRINT_LABEL] || versions.every((one) => one === code?.version);
}

/**
 * Returns the opened files that have changed. A missing file that was supplied before the job finished is a repair. It
 * counts only with `--reuse`, which promises up-to-date answers.
 */
async function openedFiles({ isReuse }: Work, { job, run }: StoredJob): Promise<readonly string[]> {
  const keptRows = job.progress.done + (job.named?.absentRows ?? 0);
  if (run === null || job.code === undefined || keptRows === 0) return [];
  const finishedAtMs = isContinuable(job) ? Infinity : Date.parse(job.finishedAt ?? '');
  return changedOpenedFiles(run, job.id, isReuse ? 0 : finishedAtMs);
}

/** Compares the script of a program with the version that its job has recorded. */
async function programChanges(work: Work, stored: StoredJob): Promise<Change[]> {
  const { request, programVersion } = work;
  const { programFiles, programFunctions } = await import('../versions/program-version.ts');
  const former = stored.job.labels[PROGRAM_LABEL] ?? programVersion;
  const isEdited = programVersion !== null && former !== programVersion;
  const scripts = programFiles(request.metadata).map((file) => relative('.', file));
  return [
    ...named('argument-files', await laterArgumentFiles(work, stored)),
    ...named('script', isEdited ? [...programFunctions(request.metadata), ...scripts] : []),
  ];
}

/**
 * `--reuse` promises up-to-date answers, so it keeps none of a finished job if a file of the command line may have
 * changed since. That is no proof, so it refuses nothing.
 */
async function laterArgumentFiles({ request, input, isReuse }: Work, { job, run }: StoredJob): Promise<string[]> {
  if (!isReuse || run === null || isUnfinished(job) || hasEffects(job)) return [];
  const { argumentFiles } = await import('../versions/program-version.ts');
  const { changeOf } = await import('../versions/compare-sources.ts');
  const files = argumentFiles(request.metadata).filter((file) => file !== resolve(input?.label ?? ''));
  const record = files.length === 0 ? null : new RunFolder().read(run, 'sources.json');
  const mayHaveChanged = (file: string): boolean => {
    const source = record?.jobId === job.id ? record.files.find(({ path }) => resolve(path) === file) : undefined;
    if (source !== undefined) return changeOf(source, statSync(file)) !== 'same';
    // A file that has changed before the end of the job may be its output.
    return Math.floor(statSync(file).ctimeMs) > Date.parse(job.finishedAt ?? '');
  };
  return files.filter(mayHaveChanged).map((file) => relative('.', file));
}

export function deliveryChange({ request }: Work, { options: { delivery } }: JobJson): Change[] {
  return flagged('delivery', (request.options?.delivery ?? delivery) !== delivery);
}

function flagged(kind: ChangeKind, hasChanged: boolean): Change[] {
  return hasChanged ? [{ kind }] : [];
}

function named(kind: ChangeKind, names: readonly string[]): Change[] {
  return names.length > 0 ? [{ kind, names }] : [];
}

/**
 * Whether the job waits for a 401 or 403, or its last failure was one. An earlier 403 among other failures is about its
 * row, since the token has worked after it.
 */
export async function stoppedAtCredentials(client: Pick<RunClient, 'failures'>, job: JobJson): Promise<boolean> {
  if (quotesRefusedToken(job.reason)) return true;
  const { failed, retrying = [] } = await client.failures(job.id);
  if (retrying.some(({ error }) => quotesRefusedToken(error))) return true;
  const lastAt = failed.reduce((last, { at }) => Math.max(last, Date.parse(at)), 0);
  return failed.some(({ at, error }) => Date.parse(at) === lastAt && quotesRefusedToken(error));
}
