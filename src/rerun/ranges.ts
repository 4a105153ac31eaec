/**
 * Combines the rows that comparisons list.
 */
import type { RangeJson } from '../protocol/api/jobs.ts';

/** Intersects two ascending lists of ranges. */
export function commonRanges(left: readonly RangeJson[], right: readonly RangeJson[]): RangeJson[] {
  const common: RangeJson[] = [];
  for (let [l, r] = [0, 0]; l < left.length && r < right.length; ) {
    const [[leftStart, leftEnd], [rightStart, rightEnd]] = [left[l]!, right[r]!];
    const [start, end] = [Math.max(leftStart, rightStart), Math.min(leftEnd, rightEnd)];
    if (start < end) common.push([start, end]);
    if (leftEnd < rightEnd) l++;
    else r++;
  }
  return common;
}

/** Unites two lists of ranges into an ascending one. */
export function joinedRanges(left: readonly RangeJson[], right: readonly RangeJson[]): RangeJson[] {
  const joined: [number, number][] = [];
  for (const [start, end] of [...left, ...right].sort(([one], [other]) => one - other)) {
    const last = joined.at(-1);
    if (last !== undefined && start <= last[1]) last[1] = Math.max(last[1], end);
    else joined.push([start, end]);
  }
  return joined;
}

export function sharedPoints(left: readonly RangeJson[], right: readonly RangeJson[]): number {
  return commonRanges(left, right).reduce((sum, [start, end]) => sum + end - start, 0);
}
