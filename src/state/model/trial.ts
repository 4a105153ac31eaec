/**
 * Trials: a job with `pauseAfter` works its first points, and then pauses.
 *
 * The amount is converted into a pause point, at which grants stop. So nothing is counted while the job runs, and
 * neither a failure, a lost worker nor a new leader can change which points begin. Where points are not what the user
 * counts, such as the rows of a table, the Master chooses the pause point (`placedPause`).
 *
 * Invariants:
 * - no point from the pause point on is granted for the first time;
 * - a running job has work before that point, or a lease.
 */
import type { Point } from '../../base/types.ts';
import { openPointsOf } from './done-gaps.ts';
import type { JobSpec, Tolerance } from './job-types.ts';
import { countPoints, pointsOf } from './selection.ts';
import type { JobView, Returned } from './views.ts';

type Controlled = Pick<JobView, 'spec' | 'controls'>;
type Granted = Controlled & Pick<JobView, 'frontier' | 'returned' | 'freshPoints' | 'doneGaps'>;

/** Converts `pauseAfter` to a count. A percentage of `total` is rounded up, to at least 1. */
export function trialSize(pauseAfter: Tolerance, total: number): number {
  if (typeof pauseAfter === 'number') return pauseAfter;
  // Calculate in whole hundredths of a percent, because in floating point 0.07 * 100 is more than 7.
  const parts = BigInt(Math.round(Number.parseFloat(pauseAfter) * 100));
  return Math.max(1, Number((BigInt(total) * parts + 9_999n) / 10_000n));
}

/** Returns true if the job will run a fixed, non-empty range. Only then can its Master choose the pause point. */
export function hasFixedPoints({
  start,
  end,
  stream,
  options,
}: Pick<JobSpec, 'start' | 'end' | 'stream' | 'options'>): boolean {
  return start < end && stream === undefined && !options.dryRun;
}

/** Returns the point at which grants stop, or null if the job does not pause before its end. */
export function pausePointOf({ spec, controls: { pauseAfter } }: Controlled): Point | null {
  if (pauseAfter === null || spec.options.dryRun) return null;
  const { start, end } = spec;
  const points = pointsOf(spec);
  const point = spec.placedPause?.point ?? points.cut(start, end, trialSize(pauseAfter, points.count(start, end)));
  return point < end ? point : null;
}

/** Returns the number of open points in `[from, to)`, or 0 if `to` is not after `from`. */
export function countBetween(job: Pick<JobView, 'spec' | 'doneGaps'>, from: Point, to: Point): number {
  return from < to ? openPointsOf(job).count(from, to) : 0;
}

/**
 * Returns how many points before the pause can be granted without a back-off, or Infinity without a pause. For a
 * stream, this includes rows that have not arrived yet.
 */
export function freshBeforePause(job: Granted): number {
  const point = pausePointOf(job);
  if (point === null) return Number.POSITIVE_INFINITY;
  if (job.frontier <= point) return job.freshPoints + countBetween(job, job.frontier, point);
  // The frontier is already past the pause point, so only returned ranges can lie before it.
  const isFresh = ({ attempts, deferral }: Returned) => attempts === 0 && deferral === undefined;
  const before = ({ start, end }: Returned) => countBetween(job, start, Math.min(end, point));
  return job.returned.filter(isFresh).reduce((sum, range) => sum + before(range), 0);
}

/** Returns how many points could be granted now, without a back-off. */
export function pointsToGrant(job: JobView): number {
  return Math.min(countPoints(job).ahead + job.freshPoints, freshBeforePause(job));
}

/** Returns true if every point before the pause is covered or has failed. */
export function hasReachedPause(job: Granted & Pick<JobView, 'tried' | 'tasks'>): boolean {
  const point = pausePointOf(job);
  if (point === null || freshBeforePause(job) > 0) return false;
  if ((job.tried[0]?.start ?? point) < point) return false;
  return job.tasks.every(({ overtaken, cursor }) => (overtaken?.[0]?.start ?? cursor) >= point);
}
