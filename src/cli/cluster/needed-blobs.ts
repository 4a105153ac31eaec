/**
 * The blobs that each job needs: a backup with `--no-datasets` has those of unfinished jobs, and whatever lacks
 * some is named.
 */
import type { BlobHash, Handle } from '../../base/tables/handle.ts';
import type { LostData } from '../../protocol/api/cluster.ts';
import { jobOfResultName } from '../../protocol/api/job-tables.ts';
import { ownersOf } from '../../state/blob-owners.ts';
import type { JobImage } from '../../state/job/job.ts';
import { handlesOf, JOB_PARTS, type JobPart } from '../../state/job/job-blobs.ts';
import { isFinished } from '../../state/job/job-lifecycle.ts';
import { isOfRestore } from '../../state/lost-outputs.ts';
import type { JobView, StateView } from '../../state/model/views.ts';
import { qualified } from '../../state/namespaces/namespace.ts';
import type { IncompleteJob } from './incomplete-jobs.ts';

export function blobsOfUnfinished(table: StateView): ReadonlyMap<BlobHash, number> {
  const bytes = new Map<BlobHash, number>();
  for (const job of table.jobs()) {
    if (isFinished(job.state)) continue;
    for (const handle of neededBy(job, JOB_PARTS, table)) bytes.set(handle.hash, handle.bytes);
  }
  return bytes;
}

/** Returns the datasets, streams and schedules that lack blobs. */
export function incompleteData(table: StateView, missing: ReadonlySet<BlobHash>): readonly LostData[] {
  return [...ownersOf(table, missing)].filter(({ kind }) => kind !== 'job');
}

/**
 * Returns the jobs that lack blobs, unfinished ones first.
 * @param restored the jobs after a restore, in the order of `table`
 */
export function incompleteJobs(
  table: StateView,
  missing: ReadonlySet<BlobHash>,
  restored: readonly JobImage[] = [],
): readonly IncompleteJob[] {
  if (missing.size === 0) return [];
  const found = [...table.jobs()].flatMap((job, place): IncompleteJob[] => {
    const lacks = JOB_PARTS.filter((part) => neededBy(job, [part], table).some(({ hash }) => missing.has(hash)));
    if (lacks.length === 0) return [];
    const { id, name, namespace } = job.spec;
    return [{ id, name, namespace, state: job.state, lacks, effect: effectOn(job, restored[place] ?? job) }];
  });
  const rank = ({ state, effect }: IncompleteJob): number => (effect === null && isFinished(state) ? 1 : 0);
  return found.sort((one, other) => rank(one) - rank(other));
}

function effectOn(before: JobView, after: Pick<JobView, 'state' | 'failures' | 'uncertain'>): IncompleteJob['effect'] {
  if (after.state === 'cancelled' && before.state !== 'cancelled') return 'cancelled';
  if (after.uncertain.filter(isOfRestore).length > before.uncertain.filter(isOfRestore).length)
    return 'points-uncertain';
  return after.failures.width > before.failures.width ? 'points-failed' : null;
}

/** Returns the blobs that the job refers to, and those that it may still read by name. */
function neededBy(job: JobView, parts: readonly JobPart[], table: StateView): readonly Handle[] {
  const readsByName = parts.includes('input') && !isFinished(job.state);
  return [...handlesOf(job, parts), ...(readsByName ? inputsByName(job, table) : [])];
}

/**
 * Returns the blobs of the job's stream and of the datasets that its metadata names, since a plan or a task may still
 * read them.
 */
function inputsByName({ spec }: JobView, table: StateView): readonly Handle[] {
  const { namespace, stream, inputName, metadata, awaits, options } = spec;
  const names = Object.values(JSON.parse(metadata) as object).filter((value) => typeof value === 'string');
  const datasets = names.flatMap((name) => table.dataset(qualified(namespace, name)) ?? []);
  // Until the job starts, its Master can also name a stream or a result.
  const streamNames = [...(stream === undefined ? [] : [inputName ?? '']), ...(awaits === undefined ? [] : names)];
  const chunks = streamNames.flatMap((name) => table.stream(qualified(namespace, name))?.chunks ?? []);
  const jobIds = awaits === undefined ? [] : [options.after ?? [], names].flat();
  const results = jobIds.flatMap((name) => resultOf(name, namespace, table));
  return [...[...chunks, ...datasets].map(({ handle }) => handle), ...results];
}

/** Returns the outputs of the job that `ID` or `ID.result` names. */
function resultOf(name: string, namespace: string, table: StateView): readonly Handle[] {
  const prefix = jobOfResultName(name);
  const job = table.job((prefix === null ? undefined : table.jobIdsWith(prefix, 1)[0]) ?? name);
  return job?.spec.namespace === namespace ? [...handlesOf(job, ['outputs'])] : [];
}
