/**
 * Predicts how many points a grant will get. A lease lies within one range, so a job that reuses or retries scattered rows has
 * tasks far below the size that its grants ask for.
 *
 * The order here is that of `Job.grant`. A wrong prediction costs an empty grant, or a task that its worker gives back.
 */
import type { Range } from '../../base/types.ts';
import { isTried } from '../../state/job/returned-ranges.ts';
import { openPointsOf } from '../../state/model/done-gaps.ts';
import { isSuspect } from '../../state/model/suspects.ts';
import type { JobView } from '../../state/model/views.ts';

/**
 * The points that are left of the range from which the next grant takes; infinite if it takes from the frontier.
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
  // Holes between done gaps are joined as they leave the queue.
  if (doneGaps.count === 0) yield* queued;
}
