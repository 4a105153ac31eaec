/**
 * Gathers the facts about a command that returns to its rows after it has had others, as after a spot check on one row.
 */

import type { JobJson } from '../../protocol/api/jobs.ts';
import { isActive, isContinuable, isUnfinished } from '../../protocol/api/reuse.ts';
import { ASIDE_JOBS_MAX, areSpotChecks, beforeInterrupted, unfinishedAside } from '../../rerun/set-aside.ts';
import type { Backend } from '../model/backend.ts';
import { doneBefore, FOLLOWS_LABEL, type RunJob, type StoredJob } from '../model/previous.ts';
import type { Work } from '../model/work.ts';
import { jobOfOtherInput, runJob } from './changes.ts';
import { isSameWork } from './similar-jobs.ts';

/**
 * Returns the jobs that later ones hide: the unfinished ones, the one before an interrupted job, and finished
 * at-most-once jobs, whose rows the last line must name.
 *
 * @param related the jobs that may belong to the command, the newest first
 * @param known the jobs that the command is compared with anyway, the latest one first
 */
export async function asideJobs(
  backend: Backend,
  work: Work,
  related: readonly StoredJob[],
  known: readonly StoredJob[],
): Promise<RunJob[]> {
  const ofCommand = related.filter(({ job }) => isSameWork(job, work));
  const jobs = ofCommand.map(({ job }) => job);
  const repeated = repeatedBy(work, known[0], related);
  const sources = [...repeated, ...unfinishedAside(jobs, work.isAmend)];
  const finished = jobs.filter(
    (job, at) => isAtMostOnce(job) && !isUnfinished(job) && areSpotChecks(jobs.slice(0, at), job),
  );
  const hidden = [...new Set([...sources, ...finished])]
    .flatMap((wanted) => ofCommand.filter(({ job }) => job === wanted))
    .filter((stored) => !known.includes(stored) && !isRunning(stored));
  const found: RunJob[] = [];
  for (const stored of hidden.slice(0, Math.max(ASIDE_JOBS_MAX, repeated.length))) {
    // A cluster hands a job over only once.
    const isReadOnly = !sources.includes(stored.job) || (stored.run === null && stored.job.continuedBy !== undefined);
    found.push({ ...(await jobOfOtherInput(backend, work, stored)), isAside: true, isReadOnly });
  }
  return found;
}

/** With `--reuse`, returns the jobs whose rows the latest one was repeating when it was interrupted. */
export function repeatedBy(work: Work, latest: StoredJob | undefined, all: readonly StoredJob[]): JobJson[] {
  if (!work.isReuse || latest === undefined || isRunning(latest)) return [];
  return beforeInterrupted(
    all.map(({ job }) => job),
    latest.job,
    (job) => doneBefore(job)?.job ?? job.labels[FOLLOWS_LABEL],
  );
}

/** Returns an unfinished at-most-once job and the later ones, which may have done rows that it has left. */
export function ownAndLaterJobs(work: Work, own: StoredJob | undefined, related: readonly StoredJob[]): RunJob[] {
  if (own === undefined || !isAtMostOnce(own.job) || !isContinuable(own.job) || isRunning(own)) return [];
  const later = related.filter(
    ({ job }) => job.createdAt > own.job.createdAt && job.continuedBy === undefined && isSameWork(job, work),
  );
  if (later.length === 0) return [];
  return [own, ...later.slice(0, ASIDE_JOBS_MAX)].map((stored) => ({ ...runJob(stored, []), isReadOnly: true }));
}

function isAtMostOnce({ options }: JobJson): boolean {
  return options.delivery === 'at-most-once';
}

/** The job of a stopped local command is still stored as running. */
function isRunning({ job, run }: StoredJob): boolean {
  return run === null && isActive(job);
}
