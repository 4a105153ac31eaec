/**
 * Selects the jobs that a command may return to after it has had other rows, as in a spot check of a fix on one row.
 *
 * Each costs a comparison of two inputs, so they are selected by their counts first.
 */
import { RUN_LABEL } from '../protocol/api/deletion-marks.ts';
import type { JobJson } from '../protocol/api/jobs.ts';
import { isUnfinished } from '../protocol/api/reuse.ts';

/**
 * Maximum set-aside jobs that a command is compared with, unless `beforeInterrupted` finds more. In a folder, each
 * takes about half a second.
 */
export const ASIDE_JOBS_MAX = 4;

/**
 * Returns the unfinished jobs whose done rows no later job has taken over.
 *
 * @param jobs the jobs of one command, the newest first
 * @param isAmend without it, an at-least-once job is only looked for behind spot checks
 */
export function unfinishedAside(jobs: readonly JobJson[], isAmend: boolean): JobJson[] {
  return jobs.filter((job, at) => {
    const later = jobs.slice(0, at);
    if (at === 0 || !isUnfinished(job) || job.progress.done + job.progress.uncertain === 0) return false;
    if (later.some((other) => rowsKeyOf(other) === rowsKeyOf(job))) return false;
    if (job.continuedBy === undefined && (isAmend || job.options.delivery === 'at-most-once')) return true;
    const hasSuccessor = job.continuedBy === undefined || later.some(({ id }) => id === job.continuedBy);
    return hasSuccessor && areSpotChecks(later, job);
  });
}

/** Whether each of the later jobs has at most half as many rows as this one. */
export function areSpotChecks(later: readonly JobJson[], { progress }: JobJson): boolean {
  return later.every((other) => other.progress.total <= progress.total / 2);
}

/**
 * Returns the job whose rows `latest` was repeating when it was interrupted. The jobs that were interrupted in between
 * precede it, since they may have newer answers.
 *
 * @param jobs the jobs of one command, the newest first
 * @param previousOf returns the id of the job that a job has followed with other rows, unless `again` asked for it
 */
export function beforeInterrupted(
  jobs: readonly JobJson[],
  latest: JobJson,
  previousOf: (job: JobJson) => string | undefined,
): JobJson[] {
  let found = latest;
  for (const job of jobs) {
    const isInterrupted = found.finishedAt === null && found.reused === undefined;
    if (isInterrupted && job.id === previousOf(found)) found = job;
  }
  if (found === latest || found.continuedBy !== undefined) return [];
  const isBetween = ({ createdAt }: JobJson): boolean => found.createdAt < createdAt && createdAt < latest.createdAt;
  return [...jobs.filter((job) => isBetween(job) && job.finishedAt === null && job.progress.done > 0), found];
}

function rowsKeyOf({ id, labels }: JobJson): string {
  return labels['map'] ?? labels[RUN_LABEL] ?? id;
}
