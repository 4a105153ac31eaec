/**
 * Which leases get a moving window (worker/core/moving-window.ts), and the points that their grant claims for them.
 */

import { LOOP_TYPE, traitsOf } from '../../state/model/job-traits.ts';
import type { JobSpec } from '../../state/model/job-types.ts';
import { COMMIT_INTERVAL_MS_DEFAULT } from '../../state/model/options.ts';

/** A task has claimed the points of this time before its first report, so that a short one needs no report but its last. */
const FIRST_CLAIM_MS = 100;
/** It has claimed at least so many rounds of calls, which is all that is known before a task of its job has ended. */
const FIRST_CLAIM_ROUNDS = 3;

/**
 * A user who has lengthened `commitIntervalMs` wants fewer reports. A crash repeats no effect of a job with a fenced sink or with
 * partitions. A backfill and a standing program take their whole window at once, and a loop counts the rows that it begins.
 */
export function hasMovingWindow(spec: JobSpec): boolean {
  const { name, exposure, partitions, options } = spec;
  const { isBackfill, runsPrograms, runsPerPoint } = traitsOf(spec);
  if (exposure !== 'window' || options.dryRun || options.commitIntervalMs > COMMIT_INTERVAL_MS_DEFAULT) return false;
  if (options.delivery === 'exactly-once' || partitions !== undefined) return false;
  return !isBackfill && runsPrograms === runsPerPoint && name !== LOOP_TYPE;
}

/** @param pointsPerMs of one call at a time; 0 if that is not known */
export function firstClaim(spec: JobSpec, width: number, pointsPerMs: number): number {
  const perCall = Math.max(FIRST_CLAIM_ROUNDS * (traitsOf(spec).callPoints ?? 1), FIRST_CLAIM_MS * pointsPerMs);
  return Math.min(spec.options.commitEvery, Math.ceil(width * perCall));
}
