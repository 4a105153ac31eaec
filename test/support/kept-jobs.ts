/** How many finished jobs a cluster keeps, and for how long, while it is in the version of its founding. */
import { FOUNDING_LIMITS } from '../../src/state/model/cluster-limits.ts';

export const FINISHED_JOBS = FOUNDING_LIMITS.finishedJobs;
export const FINISHED_JOBS_AGE_MS = FOUNDING_LIMITS.finishedDays * 24 * 3_600_000;
export const UNDELIVERED_JOBS = FINISHED_JOBS / 2;
