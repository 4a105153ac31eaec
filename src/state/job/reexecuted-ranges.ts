/**
 * Re-executed ranges: points that may have run more than once, with an upper bound for the number of repetitions.
 *
 * Each lease on points that an earlier lease may have started adds one to their count. When the list is full, the two
 * adjacent ranges whose merge overstates the count least are merged, so the bound stays valid.
 *
 * Invariants:
 * - sorted, disjoint, times >= 1;
 * - adjacent ranges differ in `times` or `workers`;
 * - at most REEXECUTED_RANGES_MAX.
 */
import { REEXECUTED_RANGES_MAX, REEXECUTED_WORKERS_MAX } from '../../base/limits.ts';
import type { NodeId, Range } from '../../base/types.ts';
import { ALL_POINTS } from '../model/selection.ts';
import type { Reexecuted } from '../model/views.ts';

/** Counts one more repetition of `[start, end)`, by this worker. */
export function addReexecuted(
  list: readonly Reexecuted[],
  { start, end }: Range,
  worker: NodeId,
): readonly Reexecuted[] {
  const alone: readonly NodeId[] = [worker];
  const result: Reexecuted[] = [];
  // The part of the new range below `from` has already been added to `result`.
  let from = start;
  for (const old of list) {
    const low = Math.max(old.start, start);
    const high = Math.min(old.end, end);
    if (from < end && from < low) {
      push(result, { start: from, end: Math.min(low, end), times: 1, workers: alone });
      from = Math.min(low, end);
    }
    if (low >= high) {
      push(result, old);
      continue;
    }
    push(result, { ...old, end: low });
    push(result, { start: low, end: high, times: old.times + 1, workers: mergedWorkers(old.workers, alone) });
    push(result, { ...old, start: high });
    from = high;
  }
  push(result, { start: from, end, times: 1, workers: alone });
  while (result.length > REEXECUTED_RANGES_MAX) mergeCheapest(result);
  return Object.freeze(result);
}

/** Returns the total number of repetitions. The sum is only displayed, so it is capped at 2^53 - 1. */
export function reexecutedPoints(
  list: readonly Pick<Reexecuted, 'start' | 'end' | 'times'>[],
  points = ALL_POINTS,
): number {
  const sum = list.reduce((sum, { start, end, times }) => sum + points.count(start, end) * times, 0);
  return Math.min(sum, Number.MAX_SAFE_INTEGER);
}

/** Returns the workers of both lists without duplicates, up to the limit. */
function mergedWorkers(left: readonly NodeId[], right: readonly NodeId[]): readonly NodeId[] {
  const all = [...left];
  for (const worker of right) if (!all.includes(worker) && all.length < REEXECUTED_WORKERS_MAX) all.push(worker);
  return all;
}

function alike(left: Reexecuted, right: Reexecuted): boolean {
  const { workers } = left;
  return (
    left.times === right.times &&
    workers.length === right.workers.length &&
    workers.every((one, at) => one === right.workers[at])
  );
}

function push(result: Reexecuted[], range: Reexecuted): void {
  if (range.start >= range.end) return;
  const last = result.at(-1);
  const isSame = last !== undefined && last.end === range.start && alike(last, range);
  if (isSame) result[result.length - 1] = { ...last, end: range.end };
  else result.push(range);
}

function mergeCheapest(result: Reexecuted[]): void {
  let cheapest = 0;
  let cost = Number.POSITIVE_INFINITY;
  for (let i = 0; i + 1 < result.length; i++) {
    const left = result[i]!;
    const right = result[i + 1]!;
    const spanned = (right.end - left.start) * Math.max(left.times, right.times);
    const own = (left.end - left.start) * left.times + (right.end - right.start) * right.times;
    const over = Math.min(spanned, Number.MAX_SAFE_INTEGER) - Math.min(own, Number.MAX_SAFE_INTEGER);
    if (over < cost) {
      cost = over;
      cheapest = i;
    }
  }
  const merged = span(result[cheapest]!, result[cheapest + 1]!);
  // Push the merged range and its successors again, so that it joins neighbours with the same count and workers.
  const following = result.splice(cheapest).slice(2);
  for (const range of [merged, ...following]) push(result, range);
}

function span(left: Reexecuted, right: Reexecuted): Reexecuted {
  const workers = mergedWorkers(left.workers, right.workers);
  return { start: left.start, end: right.end, times: Math.max(left.times, right.times), workers };
}
