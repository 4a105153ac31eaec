/**
 * The failed ranges of a job by their kind of error. A million take some seconds, so other work has its turn in between.
 */
import { setImmediate } from 'node:timers/promises';
import { errorPattern } from '../../protocol/api/error-groups.ts';
import type { FailedJson } from '../../protocol/api/jobs.ts';
import type { JobPoints } from '../../state/model/selection.ts';
import type { FailedRange } from '../../state/model/views.ts';

/** Kinds of errors that come later are left out, since each holds its text. */
export const ERROR_GROUPS_MAX = 1_000;
/** Some 10 ms with the longest errors. */
const RANGES_PER_TURN = 250;

export type GroupedFailure = FailedRange & Pick<FailedJson, 'group'>;

/** The first range of each group, the one with most points first. */
export async function groupsOf(failed: Iterable<FailedRange>, points: JobPoints): Promise<readonly GroupedFailure[]> {
  const groups = new Map<string, FailedRange & { readonly group: { points: number; ranges: number } }>();
  let count = 0;
  for (const range of failed) {
    if (++count % RANGES_PER_TURN === 0) await setImmediate();
    const pattern = errorPattern(range.error);
    if (!groups.has(pattern) && groups.size < ERROR_GROUPS_MAX)
      groups.set(pattern, { ...range, group: { points: 0, ranges: 0 } });
    const { group } = groups.get(pattern) ?? {};
    if (group === undefined) continue;
    group.points += points.count(range.start, range.end);
    group.ranges += 1;
  }
  return [...groups.values()].sort((one, other) => other.group.points - one.group.points);
}
