/**
 * The list of failed ranges of a job: how a range is added, and how long the list may become.
 *
 * A short list is always allowed. From protocol version 7 on it may become long, and then counts by its bytes.
 */
import { assert } from '../../base/assert.ts';
import { FAILED_RANGES_MAX } from '../../base/limits.ts';
import { MIB } from '../../base/units.ts';
import type { RangeList } from '../model/range-list.ts';
import type { FailedRange } from '../model/views.ts';

/** Of a long list, with those that wait for their retry. A change then copies some 8,000 references to blocks. */
export const MANY_FAILED_RANGES_MAX = 2_000_000;
/** Of the long lists of all open jobs together. A million errors that differ by a number take 20 MB, by a UUID 55 MB. */
export const OPEN_FAILURE_BYTES_MAX = 60 * MIB;
/**
 * Of those of a namespace's finished jobs: more than one job can have, so that none is evicted as it ends. All namespaces have at
 * most twice as much, which leaves a quarter of STATE_BYTES_MAX.
 */
export const FINISHED_FAILURE_BYTES_MAX = 64 * MIB;
/** Bytes are counted at every so many ranges, since that packs the blocks that have changed. */
export const FAILURE_BYTES_STEP = 250;

type Failures = RangeList<FailedRange>;

/** With a range, which becomes one with adjacent ones that have the same error. */
export function withFailed(list: Failures, range: FailedRange): Failures {
  assert(list.overlapping(range).next().done === true, 'failed ranges do not overlap');
  const before = list.find(range.start - 1);
  const after = list.find(range.end);
  let merged = range;
  if (before?.error === range.error) merged = mergeFailed(before, merged);
  if (after?.error === range.error) merged = mergeFailed(merged, after);
  return list.replace(merged, [merged]);
}

/** Makes a list short again after one range was added, by merging the first two that are adjacent. Null if there are none. */
export function shortened(list: Failures): Failures | null {
  if (list.count <= FAILED_RANGES_MAX) return list;
  let left: FailedRange | undefined;
  for (const right of list) {
    if (left?.end === right.start)
      return list.replace({ start: left.start, end: right.end }, [mergeFailed(left, right)]);
    left = right;
  }
  return null;
}

/** Merges two adjacent ranges: the error of the later failure, and the higher number of attempts. */
function mergeFailed(left: FailedRange, right: FailedRange): FailedRange {
  const later = left.at > right.at ? left : right;
  return { ...later, start: left.start, end: right.end, attempts: Math.max(left.attempts, right.attempts) };
}
