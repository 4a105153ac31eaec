/**
 * Relatives: jobs of `polaris run` over the same input or range as a command, which may be that command with other fields.
 *
 * Nothing says for certain whether a command repairs an earlier one or is the next step over the same file. So a relative must use
 * the same service, table, program or function, and it only stands in the way if repeating its rows would repeat effects.
 */

import { hasMaskedPassword } from '../../base/secrets.ts';
import type { Json } from '../../base/types.ts';
import { runMarkOf } from '../../protocol/api/backfill-run.ts';
import { type FieldDifference, type Fields, isFields, partOf } from '../../protocol/api/job-fields.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { hasEffects } from '../../protocol/api/reuse.ts';
import { isFunction } from '../../state/model/job-code.ts';
import { tableOf } from '../backfill/backfills.ts';
import { differencesOf, needsConsent, requestedChanges } from '../model/amendments.ts';
import { formerKeyOf, keyOf, keyOfJob } from '../model/identity.ts';
import type { Work } from '../model/work.ts';

export interface Relative {
  readonly job: JobJson;
  readonly wishes: readonly FieldDifference[];
  /** The wishes that need the user's consent. Without any, the job is that of the command. */
  readonly changes: readonly FieldDifference[];
  /** Whether a new job beside this one would repeat effects. */
  readonly isInTheWay: boolean;
  /** False if the cluster has masked its fields, so that its key cannot be checked. */
  readonly isCertain: boolean;
}

type Compared = Pick<Work, 'request' | 'content' | 'input'>;

/** Words in front of the program that a command line is about: interpreters, wrappers, options, variables and numbers. */
const LAUNCHER =
  /^(?:(?:.*\/)?(?:(?:ba|da|z)?sh|node|deno|bun|npx|python[\d.]*|uv|run|ruby|perl|php|java|Rscript|env|sudo|nice|timeout)|-.*|\w+=.*|\d+[smh]?)$/;

/** The nearest first, and of equally near ones the newest. Only the newest job of each run counts. */
export function relativesOf(work: Compared, namespace: string | undefined, jobs: readonly JobJson[]): Relative[] {
  const newestFirst = jobs.toSorted((one, other) => other.createdAt.localeCompare(one.createdAt));
  const ofRuns = new Map<string, JobJson>();
  for (const job of newestFirst) if (!ofRuns.has(keyOfJob(job))) ofRuns.set(keyOfJob(job), job);
  return [...ofRuns.values()]
    .flatMap((job) => relativeOf(work, namespace, job) ?? [])
    .sort((one, other) => one.changes.length - other.changes.length);
}

function relativeOf(work: Compared, namespace: string | undefined, job: JobJson): Relative | null {
  const { request, content } = work;
  if (job.name !== request.name || job.options.dryRun) return null;
  const submitted = { ...request, metadata: submittedFields(job) };
  // The job of a second database has the key of the command that was amended in the first.
  const keys = [keyOfJob(job), runMarkOf(job)?.key];
  const isCertain = [keyOf, formerKeyOf].some((key) => keys.includes(key(submitted, content, namespace)));
  if (!isCertain && !(hasMaskedPassword(job.metadata) && seemsOverSameRows(work, job))) return null;
  const wishes = requestedChanges(job, request);
  const changes = wishes.filter(needsConsent);
  if (!isCertain && changes.length === 0) return null;
  const target = targetOf(job.name, request.metadata ?? {});
  const isSameTarget = [job.metadata, submitted.metadata].some((fields) => targetOf(job.name, fields) === target);
  // A service may have moved.
  const isOnlyHost = job.name === 'http' && changes.length === 1 && changes[0]?.path[0] === 'url';
  if (!isSameTarget && !isOnlyHost) return null;
  // The fields of other job types may say anything, such as which report is written.
  const isKnown = ['http', 'sql', 'exec'].includes(job.name) || isFunction(job.code);
  const repeatsEffects = hasEffects(job) && hasEffects({ ...job, metadata: request.metadata ?? {} });
  return { job, wishes, changes, isCertain, isInTheWay: isKnown && isSameTarget && repeatsEffects };
}

/** Whether a job does with a row what the command does, perhaps with another token. */
export function isSameWork(job: JobJson, { request, key }: Pick<Work, 'request' | 'key'>): boolean {
  if (keyOfJob(job) === key) return true;
  return job.name === request.name && differencesOf(job, request).every(({ kind }) => kind !== 'work');
}

/** The ids of the jobs that the command has had over any input, and of those that have taken their rows with amended fields. */
export function historyOf(work: Pick<Work, 'request' | 'key'>, jobs: readonly JobJson[]): ReadonlySet<string> {
  const ids = new Set<string>();
  for (const job of jobs.toSorted((one, other) => one.createdAt.localeCompare(other.createdAt))) {
    if (isSameWork(job, work) || ids.has(job.reused?.job ?? '')) ids.add(job.id);
  }
  return ids;
}

/** The plan of a backfill is added before its submit is stored. */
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
