/**
 * Limits of the replicated state that an administrator can change. All replicas must apply the same ones.
 */
import { FINISHED_DAYS_MAX, FINISHED_JOBS_MAX, OPEN_JOBS_MAX } from '../../base/limits.ts';

export interface ClusterLimits {
  /** Maximum number of jobs that are not done, failed or cancelled. Further submits are refused. */
  readonly openJobs: number;
  /** Finished jobs of a namespace that are kept for `show` and `verify`; the oldest are deleted first. */
  readonly finishedJobs: number;
  /** The number of days for which finished jobs are kept. */
  readonly finishedDays: number;
}

export const DEFAULT_LIMITS: ClusterLimits = { openJobs: OPEN_JOBS_MAX, finishedJobs: 20_000, finishedDays: 30 };

/** The defaults before the replay rule `manyFinishedJobs`. Every cluster is founded with them. */
export const FOUNDING_LIMITS: ClusterLimits = { ...DEFAULT_LIMITS, finishedJobs: 1_000 };

/** The largest allowed value of each limit. The smallest is always 1. */
export const LIMITS_MAX: ClusterLimits = {
  openJobs: OPEN_JOBS_MAX,
  finishedJobs: FINISHED_JOBS_MAX,
  finishedDays: FINISHED_DAYS_MAX,
};
