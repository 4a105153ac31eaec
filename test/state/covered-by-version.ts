/**
 * Lists the code versions of a job point by point, so that tests can compare them with what ran.
 */
import { sameVersions, UNKNOWN, type VersionRange } from '../../src/state/model/code-versions.ts';
import { EVERYWHERE } from '../../src/state/model/range-list.ts';
import { pointsOf } from '../../src/state/model/selection.ts';
import type { JobView } from '../../src/state/model/views.ts';

/**
 * The covered points of a job with their versions, ascending. Ranges begin and end with a point, and may have gaps of
 * its selection.
 */
export function coveredByVersion(job: Pick<JobView, 'spec' | 'coverage' | 'versions'>): VersionRange[] {
  const points = pointsOf(job.spec);
  const recorded = job.versions?.covered ?? [{ ...EVERYWHERE, versions: UNKNOWN }];
  const ranges: VersionRange[] = [];
  for (const { start, end, versions } of recorded) {
    for (const part of job.coverage.spans({ start, end })) {
      if (points.count(part.start, part.end) === 0) continue;
      const range = { ...points.trim(part.start, part.end), versions };
      const last = ranges.at(-1);
      const continues = last !== undefined && points.count(last.end, range.start) === 0;
      if (continues && sameVersions(last.versions, versions)) ranges[ranges.length - 1] = { ...last, end: range.end };
      else ranges.push(range);
    }
  }
  return ranges;
}
