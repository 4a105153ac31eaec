/**
 * Places on the bar of a job: which points a part of it stands for, and how far a reader can zoom.
 */
import type { JobMapJson } from '../../protocol/api/job-map.ts';

/** The points `[from, to)` that the bar shows. */
export interface View {
  readonly from: number;
  readonly to: number;
}

export function bucketStart(
  { start, end, buckets }: Pick<JobMapJson, 'start' | 'end' | 'buckets'>,
  at: number,
): number {
  // As the node computes it (src/protocol/api/job-map.ts): another order of the factors may round to another point.
  return start + Math.floor((at * (end - start)) / buckets);
}

/** Position of a point as a share of the width; outside of 0 to 1 if it is not in view. */
export function shareOf(point: number, { from, to }: View): number {
  return (point - from) / (to - from);
}

/** @param share of the width, 0 to 1 */
export function pointAt(share: number, { from, to }: View): number {
  return Math.min(to - 1, Math.max(from, from + Math.floor(share * (to - from))));
}

/** Whole points inside `whole`, at least one. */
export function fitted({ from, to }: View, whole: View): View {
  const length = Math.min(whole.to - whole.from, Math.max(1, Math.round(to - from)));
  const first = Math.round(Math.min(whole.to - length, Math.max(whole.from, from)));
  return { from: first, to: first + length };
}

/** `factor` 0.5 shows half as much, around the same middle. */
export function zoomed({ from, to }: View, whole: View, factor: number): View {
  const middle = (from + to) / 2;
  const half = ((to - from) / 2) * factor;
  return fitted({ from: middle - half, to: middle + half }, whole);
}

/** Moves by a share of what is in view; negative: towards the start. */
export function moved({ from, to }: View, whole: View, share: number): View {
  const by = (to - from) * share;
  return fitted({ from: from + by, to: to + by }, whole);
}

export function isWhole(view: View, whole: View): boolean {
  return view.from <= whole.from && view.to >= whole.to;
}
