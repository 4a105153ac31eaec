/**
 * Predicts how many points a grant will really get. A lease lies within one range, so a job that reuses or retries
 * scattered rows gets much smaller tasks than its grants ask for.
 *
 * The ranges are visited in the same order as in `Job.grant`. A wrong prediction is harmless: it causes an empty grant,
 * or a task that its worker releases.
 */
import type { Range } from '../../base/types.ts';
import { isTried } from '../../state/job/returned-ranges.ts';
import { openPointsOf } from '../../state/model/done-gaps.ts';
import { isSuspect } from '../../state/model/suspects.ts';
import type { JobView } from '../../state/model/views.ts';

/**
 * Returns the number of points left in the range that the next grant draws from; Infinity if it draws never-granted
 * points.
 *
 * @param taken the points of earlier grants that are not applied yet
 */
export function pointsOfNextRange(job: JobView, taken: number): number {
  if (taken >= job.freshPoints) return Number.POSITIVE_INFINITY;
  const points = openPointsOf(job);
  let passed = 0;
  for (const { start, end } of waitingRanges(job)) {
    passed += points.count(start, end);
    if (passed > taken) return passed - taken;
  }
  return Number.POSITIVE_INFINITY;
}

function* waitingRanges({ returned, queued, doneGaps }: JobView): Generator<Range> {
  for (const range of returned) if (!isTried(range) && !isSuspect(range)) yield range;
  // If the job has done gaps, queued ranges are merged when they are granted, so their sizes predict nothing.
  if (doneGaps.count === 0) yield* queued;
}
