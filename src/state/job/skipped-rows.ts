/**
 * Skipped rows of a job over a stream, without partitions: failed ranges that the operator has given up.
 *
 * They stay failed, so the job never ends as done. But no retry runs them again, and therefore nothing waits for them:
 * the stream drops them, and Masters and readers of the result continue past them.
 */

import type { Point } from '../../base/types.ts';
import { gapsOf } from '../model/range-list.ts';
import type { JobView } from '../model/views.ts';

/**
 * Maximum number of skipped ranges per job. They are never removed, and each change of the failed ranges merges both
 * lists again.
 */
export const SKIPPED_RANGES_MAX = 10_000;

/** Returns the first point from `from` on that is neither covered nor skipped. */
export function passedEnd({ coverage, skipped }: Pick<JobView, 'coverage' | 'skipped'>, from: Point): Point {
  const coveredEnd = coverage.find(from)?.end ?? from;
  if (skipped.count === 0) return coveredEnd;
  const rest = { start: coveredEnd, end: Number.MAX_SAFE_INTEGER };
  return gapsOf([coverage, skipped], rest).next().value?.start ?? rest.end;
}

/** The total width of the ranges equals their number of points, because a job over a stream has no gaps. */
export function skippedPoints({ skipped }: Pick<JobView, 'skipped'>): number {
  return skipped.width;
}
