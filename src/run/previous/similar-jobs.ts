/**
 * Finds the jobs over the same input or range as a command without a name, which may be that command with other fields.
 *
 * Nothing says for certain whether a command repairs a previous one or is the next step over the same file. So a
 * similar job must use the same service, table, program or function. Programs rely on this guess, so it is
 * frozen; a name replaces it.
 */
import { existsSync } from 'node:fs';
import { basename, isAbsolute } from 'node:path';
import { hasMaskedPassword } from '../../base/text/passwords.ts';
import type { Json } from '../../base/types.ts';
import { runMarkOf } from '../../protocol/api/backfill-run.ts';
import { type FieldDifference, type Fields, isFields, judgesAnswers, partOf } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { hasEffects, isContinuable } from '../../protocol/api/reuse.ts';
import { newestFirst } from '../../rerun/previous-job.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { tableOf } from '../backfill/backfills.ts';
import { differencesOf, isAmendable, needsConsent, requestedChanges } from '../model/amendments.ts';
import { keyOf, keyOfJob } from '../model/identity.ts';
import type { Work } from '../model/work.ts';
import { formerKeyOf } from '../upgrade/former-keys.ts';

export interface SimilarJob {
  readonly job: JobJson;
  readonly requested: readonly FieldDifference[];
  /** The requested differences that need the user's consent. Without any, the job is that of the command. */
  readonly changes: readonly FieldDifference[];
  /** Whether a new job beside this one would repeat effects. */
  readonly repeatsEffects: boolean;
  /** False if the cluster has masked its fields, so that its key cannot be checked. */
  readonly isCertain: boolean;
}

type Compared = Pick<Work, 'request' | 'content' | 'input'>;

/**
 * Words in front of the program that a command line is about: interpreters, wrappers, options, variables and numbers.
 */
const LAUNCHER =
  /^(?:(?:.*\/)?(?:(?:ba|da|z)?sh|node|deno|bun|npx|python[\d.]*|uv|run|ruby|perl|php|java|Rscript|env|sudo|nice|timeout)|-.*|\w+=.*|\d+[smh]?)$/;

/**
 * Returns the similar jobs, ordered by fewest changes and then newest first. Only the newest job of each run counts.
 */
export function similarJobs(work: Compared, namespace: string | undefined, jobs: readonly JobJson[]): SimilarJob[] {
  const ofRuns = new Map<string, JobJson>();
  for (const job of jobs.toSorted(newestFirst)) if (!ofRuns.has(keyOfJob(job))) ofRuns.set(keyOfJob(job), job);
  return [...ofRuns.values()]
    .flatMap((job) => similarityOf(work, namespace, job) ?? [])
    .sort((one, other) => one.changes.length - other.changes.length);
}

function similarityOf(work: Compared, namespace: string | undefined, job: JobJson): SimilarJob | null {
  const { request, content } = work;
  if (job.name !== request.name || job.options.dryRun || job.named !== undefined) return null;
  const submitted = { ...request, metadata: submittedFields(job) };
  // The job of a second database has the key of the command that was amended in the first.
  const keys = [keyOfJob(job), runMarkOf(job)?.key];
  const isCertain = [keyOf, formerKeyOf].some((key) => keys.includes(key(submitted, content, namespace)));
  if (!isCertain && !(hasMaskedPassword(job.metadata) && seemsOverSameRows(work, job))) return null;
  const requested = requestedChanges(job, request);
  const changes = requested.filter(needsConsent);
  if (!isCertain && changes.length === 0) return null;
  const target = targetOf(job.name, request.metadata ?? {});
  const targets = [job.metadata, submitted.metadata].map((fields) => targetOf(job.name, fields));
  const isLocalProgram = job.name === 'exec' && namespace === undefined;
  const isSameTarget = targets.some((former) => former === target || (isLocalProgram && hasMoved(former, target)));
  // A service may have moved.
  const isOnlyHost = job.name === 'http' && changes.length === 1 && changes[0]?.path[0] === 'url';
  if (!isSameTarget && !isOnlyHost) return null;
  // The fields of other job types may say anything, such as which report is written.
  const isKnown = ['http', 'sql', 'exec'].includes(job.name) || isFunction(job.code);
  const repeatsEffects = hasEffects(job) && hasEffects({ ...job, metadata: request.metadata ?? {} });
  return { job, requested, changes, isCertain, repeatsEffects: isKnown && isSameTarget && repeatsEffects };
}

/** Whether a program has left its absolute path, as `$PWD/mail.sh` does when its folder is renamed. */
function hasMoved(from: string | null, to: string | null): boolean {
  return from !== null && to !== null && isAbsolute(from) && basename(from) === basename(to) && !existsSync(from);
}

/** Whether the job is that of the command, which differs from it only in tuning or in a password. */
export function isSameJob({ job, requested, changes }: SimilarJob): boolean {
  if (changes.length > 0) return false;
  if (isContinuable(job)) return requested.every((difference) => isAmendable(job, difference));
  // Another `expect` or `when` asks for all rows to be read again.
  return hasEffects(job) || !requested.some(judgesAnswers);
}

/**
 * A failed job cannot be cancelled, so it stops counting once a later one that is as similar has been started in spite
 * of it.
 */
export function isSuperseded({ job, changes }: SimilarJob, all: readonly SimilarJob[]): boolean {
  const isSuccessor = (other: SimilarJob): boolean =>
    other.repeatsEffects && other.job.createdAt > job.createdAt && other.changes.length <= changes.length;
  return job.state !== 'running' && all.some(isSuccessor);
}

/** Whether a job does with a row what the command does, perhaps with another token. */
export function isSameWork(job: JobJson, { request, key }: Pick<Work, 'request' | 'key'>): boolean {
  if (keyOfJob(job) === key) return true;
  return job.name === request.name && differencesOf(job, request).every(({ kind }) => kind !== 'work');
}

/**
 * The ids of the jobs that the command has had over any input, and of those that have taken their rows with amended
 * fields.
 */
export function historyOf(work: Work, jobs: readonly { readonly job: JobJson }[]): ReadonlySet<string> {
  const ids = new Set<string>();
  for (const { job } of jobs.toSorted((one, other) => newestFirst(other.job, one.job))) {
    if (isSameWork(job, work) || ids.has(job.reused?.job ?? '')) ids.add(job.id);
  }
  return ids;
}

/** Returns the fields as the user gave them, without the plan that a backfill gets before its submit is stored. */
function submittedFields({ name, metadata, submittedMetadata = metadata }: JobJson): Fields {
  const fields = Object.entries(isFields(submittedMetadata) ? submittedMetadata : {});
  return Object.fromEntries(fields.filter(([field]) => name !== 'sql' || field !== 'planned'));
}

function seemsOverSameRows({ request, input }: Compared, job: JobJson): boolean {
  const isSameRange = (request.start ?? job.start) === job.start && (request.end ?? job.end) === job.end;
  return isSameRange && (job.input?.dataset ?? null) === (input?.name ?? request.input ?? null);
}

/** The service, table or program that the fields name. A function and any other job type are named by the type. */
export function targetOf(name: string, fields: Json): string | null {
  if (name === 'http') return /^(?:\w+:\/\/)?[^/?#]*/.exec(String(partOf(fields, ['url'])))?.[0] ?? null;
  if (name === 'sql') return tableOf({ name, metadata: { ...(fields as Fields), statement: '' } });
  if (name !== 'exec') return null;
  const words = [partOf(fields, ['command'])].flat().join(' ').split(/\s+/);
  return words.find((word) => !LAUNCHER.test(word)) ?? null;
}
