/**
 * Chooses the finished jobs that a low disk evicts, since their records hold their inputs and results.
 *
 * Replicas have different disks, so the leader chooses the jobs, and a log entry names them
 * (http/cluster/disk-eviction.ts). Blobs are deleted only after a grace period, so the effect of an eviction cannot be
 * awaited: all jobs go that the invariant allows.
 *
 * Invariant: a namespace keeps its newest LOW_DISK_JOBS finished jobs, and up to half as many older needed ones.
 */
import { LOW_DISK_JOBS } from '../../base/limits.ts';
import type { JobId } from '../../base/types.ts';
import type { JobView, StateView } from '../model/views.ts';
import { supports } from '../upgrade/replay-rules.ts';
import { isNeeded, NEEDED_SHARE } from './job-retention.ts';

/** Returns false if `spareJobs` is certainly empty, without reading the jobs. */
export function mayHaveSpareJobs({ jobCount, protocol }: StateView): boolean {
  return jobCount > LOW_DISK_JOBS && supports(protocol, 'manyFinishedJobs');
}

/** Returns the jobs in the order of their eviction: the oldest first, and needed ones last. */
export function spareJobs(table: StateView): readonly JobId[] {
  if (!mayHaveSpareJobs(table)) return [];
  const finished = [...table.jobs()].filter(({ finishedAt }) => finishedAt !== null);
  finished.sort((one, other) => one.finishedAt! - other.finishedAt!);
  const kept = new Map<string, { newest: number; needed: number }>();
  const needed: JobView[] = [];
  const others: JobView[] = [];
  for (const job of finished.reverse()) {
    const counts = kept.get(job.spec.namespace) ?? { newest: 0, needed: 0 };
    kept.set(job.spec.namespace, counts);
    if (counts.newest < LOW_DISK_JOBS) counts.newest++;
    else if (!isNeeded(job, table.protocol)) others.push(job);
    else if (counts.needed < NEEDED_SHARE * LOW_DISK_JOBS) counts.needed++;
    else needed.push(job);
  }
  return [...needed, ...others].reverse().map(({ spec }) => spec.id);
}
