/**
 * Applies the submit of a job of a named run, which is a compare-and-set on the newest job of that run.
 */
import type { JobSpec, NamedRun } from '../model/job-types.ts';
import { absentHandles } from '../model/named-run.ts';
import { type Refusal, refused } from '../model/outcomes.ts';
import type { State } from '../registries/state.ts';

/** Returns null if the job has no name, or may become the newest job of its run. */
export function refusalOfName(state: State, { named, namespace }: JobSpec): Refusal | null {
  if (named === undefined) return null;
  const run = `the run ${JSON.stringify(named.name)}`;
  const newest = state.jobs.newestOfRun(named.key);
  if (newest === null && !named.isAgain && state.endedJobs.stateOf(named.key, namespace) !== null) {
    const detail = `the record of ${run} was deleted, so it is unknown which rows are done; nothing ran`;
    return refused('JOB_NOT_FOUND', `${detail}. Use --again or another name to run all rows`);
  }
  if (newest !== named.previous) {
    return refused('SPEC_CONFLICT', newest === null ? `${run} has no job` : `the newest job of ${run} is ${newest}`);
  }
  for (const { hash } of absentHandles(named)) {
    const lost = state.blobs.refusal(hash, named.absent?.stamp ?? 0);
    if (lost !== null) return refused('BLOB_CONDEMNED', lost);
  }
  return null;
}

/**
 * Evicts the third-newest job of a named run, since every job holds a full copy of the run's rows. The second-newest
 * job is kept, because a client may still be reading its result.
 */
export function evictOlderCopy(state: State, { key, previous }: NamedRun): void {
  const id = previous === null ? null : state.jobs.get(previous)?.spec.named?.previous;
  const job = id == null ? undefined : state.jobs.get(id);
  if (job?.spec.named?.key !== key || !job.finished || job.untold.length > 0) return;
  if (job.spec.input !== null || job.outputCount > 0) state.jobs.evictJob(job.spec.id, state.emit);
}
