/**
 * The rows that two comparisons have in common.
 */
import type { RangeJson } from '../../protocol/api/jobs.ts';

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

export function sharedPoints(left: readonly RangeJson[], right: readonly RangeJson[]): number {
  return commonRanges(left, right).reduce((sum, [start, end]) => sum + end - start, 0);
}
