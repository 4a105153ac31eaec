/**
 * Selection: the points of a job that does not have all points of its range.
 *
 * It is a list of runs, such as 1, the range 5 to 8, or each tenth point from 9 on. All other ranges of the job, such as those of its
 * leases and failures, may have gaps between the runs. So code that counts or cuts points asks `pointsOf` the job, and never computes
 * `end - start`.
 *
 * Invariants: runs are sorted and do not overlap · the first one begins with the range of the job, and the last one ends it.
 */
import { firstIndex } from '../../base/search.ts';
import type { Point, Range } from '../../base/types.ts';
import { KIB } from '../../base/units.ts';
import type { JobSpec } from './job-types.ts';
import { EVERYWHERE, type RangeList } from './range-list.ts';
import type { JobView } from './views.ts';

/** The points start, start + step, … below end, which is the last of them plus one. */
export interface Run extends Range {
  readonly step: number;
}

/** Enough for a list of points to repair. Longer lists are datasets. */
export const POINT_RUNS_MAX = 100_000;
/** Encoded. Together with the largest metadata, they fit into one log entry. */
export const POINTS_BYTES_MAX = 768 * KIB;
/** Points of overlapping runs with steps, which are expanded to single points. */
const EXPANDED_POINTS_MAX = 1_000_000;
/** Of one lease, whose order contains them: some 40 KB, while heartbeats wait behind it. Replicas apply it, so it never changes. */
export const LEASE_RUNS_MAX = 10_000;

/** Counts and cuts the points of a job within a part of its range. */
export interface JobPoints {
  /** How many points are in `[start, end)`. */
  count(start: Point, end: Point): number;
  /** The first point in `[start, end)`; `end` if there is none. */
  next(start: Point, end: Point): Point;
  /** From the first point in `[start, end)` to the last. There must be one. */
  trim(start: Point, end: Point): Range;
  /** With the gaps on both sides. What remains of a range without it has no gap alone. */
  widen(start: Point, end: Point): Range;
  /** After the first `size` points of `[start, end)`; `end` if no others follow. */
  cut(start: Point, end: Point, size: number): Point;
  /** As `cut`, or earlier where there is a gap after a point. */
  cutAtGap(start: Point, end: Point, size: number): Point;
  /** As `cutAtGap`, or earlier between runs that touch: members of protocol version 4 grant new points like this. */
  cutAtRun(start: Point, end: Point, size: number): Point;
}

const cutAfter = (start: Point, end: Point, size: number): Point => (end - start <= size ? end : start + size);
/** Of a job that has all points of its range. */
export const ALL_POINTS: JobPoints = {
  count: (start, end) => end - start,
  next: (start) => start,
  trim: (start, end) => ({ start, end }),
  widen: (start, end) => ({ start, end }),
  cut: cutAfter,
  cutAtGap: cutAfter,
  cutAtRun: cutAfter,
};

export class Selection implements JobPoints {
  readonly runs: readonly Run[];
  /** By run: how many points all earlier ones have. */
  readonly #before: Float64Array;
  /** Number of selected points. */
  readonly points: number;

  constructor(runs: readonly Run[]) {
    this.runs = runs;
    this.#before = new Float64Array(runs.length);
    let points = 0;
    for (const [at, run] of runs.entries()) {
      this.#before[at] = points;
      points += lengthOf(run);
    }
    this.points = points;
  }

  /** How many selected points are in `[start, end)`. */
  count(start: Point, end: Point): number {
    return this.#below(end) - this.#below(start);
  }

  next(start: Point, end: Point): Point {
    return Math.min(end, this.advance(start, 1)?.start ?? end);
  }

  trim(start: Point, end: Point): Range {
    return { start: this.next(start, end), end: this.at(this.#below(end) - 1) + 1 };
  }

  widen(start: Point, end: Point): Range {
    const before = this.#below(start);
    const after = this.#below(end);
    return {
      start: before === 0 ? start : this.at(before - 1) + 1,
      end: after === this.points ? Math.max(end, this.at(after - 1) + 1) : this.at(after),
    };
  }

  cut(start: Point, end: Point, size: number): Point {
    const last = this.at(Math.min(this.#below(start) + size, this.points) - 1);
    const lastRun = this.runs[Math.max(0, this.#lastFrom(start)) + LEASE_RUNS_MAX - 1];
    return this.#unlessLast(Math.min(last + 1, lastRun?.end ?? end), end);
  }

  cutAtGap(start: Point, end: Point, size: number): Point {
    const first = this.next(start, end);
    let reached = first;
    // At most three runs touch: one that ends a run with a step, or begins one, is between them.
    for (let run = this.advance(reached, size); run?.start === reached && reached - first < size; ) {
      reached = run.end;
      run = this.advance(reached, size);
    }
    return this.#unlessLast(Math.min(reached, first + size), end);
  }

  cutAtRun(start: Point, end: Point, size: number): Point {
    return this.#unlessLast(this.advance(start, size)?.end ?? end, end);
  }

  /** A gap alone is not cut off. */
  #unlessLast(cut: Point, end: Point): Point {
    return cut >= end || this.count(cut, end) === 0 ? end : cut;
  }

  /** The selected point with this place among them, from 0. */
  at(place: number): Point {
    const index = firstIndex(this.runs.length - 1, (at) => this.#before[at + 1]! > place);
    const run = this.runs[index]!;
    return run.start + (place - this.#before[index]!) * run.step;
  }

  /** The runs within `[start, end)`. */
  within(start: Point, end: Point): readonly Run[] {
    const runs: Run[] = [];
    for (let at = Math.max(0, this.#lastFrom(start)); at < this.runs.length; at++) {
      const run = this.runs[at]!;
      if (run.start >= end) break;
      const from = run.start + Math.max(0, Math.ceil((start - run.start) / run.step)) * run.step;
      const to = Math.min(run.end, end);
      if (from < to) runs.push(tight({ start: from, end: to, step: run.step }));
    }
    return runs;
  }

  /** The first selected points from `from` on that follow each other, at most `size`. Null after the last one. */
  advance(from: Point, size: number): Range | null {
    const at = this.#lastFrom(from);
    const here = this.runs[at];
    const isHere = here !== undefined && from < here.end;
    const run = isHere ? here : this.runs[at + 1];
    if (run === undefined) return null;
    const start = isHere ? run.start + Math.ceil((from - run.start) / run.step) * run.step : run.start;
    const end = run.step === 1 ? run.end : start + 1;
    return { start, end: end - start <= size ? end : start + size };
  }

  #below(point: Point): number {
    const at = this.#lastFrom(point);
    const run = this.runs[at];
    if (run === undefined) return 0;
    const within = Math.min(lengthOf(run), Math.ceil((point - run.start) / run.step));
    return (this.#before[at] ?? 0) + within;
  }

  /** Index of the last run that begins at or before the point; -1 if there is none. */
  #lastFrom(point: Point): number {
    return firstIndex(this.runs.length, (at) => this.runs[at]!.start > point) - 1;
  }
}

function lengthOf({ start, end, step }: Run): number {
  return Math.ceil((end - start) / step);
}

/** Sorted, without repetitions, and as few as possible of those that touch; null if there are too many. */
export function normalRuns(given: readonly Run[]): readonly Run[] | null {
  const sorted = given.map(tight).sort((left, right) => left.start - right.start || left.end - right.end);
  const runs: Run[] = [];
  for (let at = 0; at < sorted.length; ) {
    const first = sorted[at]!;
    let { end } = first;
    const from = at++;
    for (; at < sorted.length && sorted[at]!.start < end; at++) end = Math.max(end, sorted[at]!.end);
    const together = at - from === 1 ? [first] : union(sorted.slice(from, at));
    if (together === null) return null;
    for (const run of together) addTo(runs, run);
    if (runs.length > POINT_RUNS_MAX) return null;
  }
  return runs;
}

/** Ends with its last point. */
function tight({ start, end, step }: Run): Run {
  const last = start + (Math.ceil((end - start) / step) - 1) * step;
  return { start, end: last + 1, step: last === start ? 1 : step };
}

/** Of runs that overlap. */
function union(runs: readonly Run[]): readonly Run[] | null {
  const steps = runs.filter(({ step }) => step > 1);
  if (steps.reduce((sum, run) => sum + lengthOf(run), 0) > EXPANDED_POINTS_MAX) return null;
  const plain = runs.filter(({ step }) => step === 1);
  for (const { start, end, step } of steps) {
    for (let point = start; point < end; point += step) plain.push({ start: point, end: point + 1, step: 1 });
  }
  const all: Run[] = [];
  for (const run of plain.sort((left, right) => left.start - right.start)) addTo(all, run);
  return all;
}

/** Adds a run that does not begin before the last one. */
function addTo(runs: Run[], run: Run): void {
  const last = runs.at(-1);
  const joins = last !== undefined && last.step === 1 && run.step === 1 && run.start <= last.end;
  if (joins) runs[runs.length - 1] = { ...last, end: Math.max(last.end, run.end) };
  else runs.push(run);
}

// ---- Bytes ----------------------------------------------------------------------------------------------------------

/** Each run as its distance from the last one, its number of points and, if it has several, its step. */
export function encodeRuns(runs: readonly Run[]): Uint8Array {
  const bytes: number[] = [];
  const write = (value: number): void => {
    let rest = value;
    for (; rest >= 0x80; rest = Math.floor(rest / 0x80)) bytes.push((rest % 0x80) + 0x80);
    bytes.push(rest);
  };
  let from = 0;
  for (const [at, run] of runs.entries()) {
    if (at === 0) write(run.start < 0 ? 1 : 0);
    write(at === 0 ? Math.abs(run.start) : run.start - from);
    const length = lengthOf(run);
    write(length);
    if (length > 1) write(run.step);
    from = run.end;
  }
  return Uint8Array.from(bytes);
}

/** Null when the bytes are no selection. */
export function decodeRuns(bytes: Uint8Array): Selection | null {
  const runs: Run[] = [];
  let at = 0;
  const read = (): number => {
    let value = 0;
    for (let unit = 1; at < bytes.length; unit *= 0x80) {
      const byte = bytes[at++]!;
      value += (byte % 0x80) * unit;
      if (byte < 0x80) return value;
    }
    return Number.NaN;
  };
  const sign = read() === 1 ? -1 : 1;
  for (let from = 0; at < bytes.length; ) {
    const distance = read();
    const start = runs.length === 0 ? sign * distance + 0 : from + distance;
    const length = read();
    const step = length > 1 ? read() : 1;
    const end = start + (length - 1) * step + 1;
    if (!Number.isSafeInteger(start) || !Number.isSafeInteger(end) || !(length >= 1 && step >= 1)) return null;
    if (runs.push({ start, end, step }) > POINT_RUNS_MAX) return null;
    from = end;
  }
  return runs.length === 0 ? null : new Selection(runs);
}

/** By the bytes in the specification of a job, which never change. */
const decoded = new WeakMap<Uint8Array, Selection>();

/** Null for a job that has all points of its range. */
export function selectionOf({ points }: { readonly points?: Uint8Array | undefined }): Selection | null {
  if (points === undefined) return null;
  const known = decoded.get(points) ?? decodeRuns(points);
  if (known !== null) decoded.set(points, known);
  return known;
}

/** The points of a job, to count and cut them. */
export function pointsOf(spec: Pick<JobSpec, 'points'>): JobPoints {
  return selectionOf(spec) ?? ALL_POINTS;
}

/** How many of these points are in the ranges, as far as those lie in `within`. */
export function countIn(points: JobPoints, ranges: RangeList, within = EVERYWHERE): number {
  if (points === ALL_POINTS) return ranges.extentIn(within).width;
  let count = 0;
  for (const { start, end } of ranges.spans(within)) count += points.count(start, end);
  return count;
}

/** Returns the number of points in an array of disjoint ranges. */
export function countOf(ranges: readonly Range[] | undefined, points: JobPoints): number {
  return ranges?.reduce((sum, { start, end }) => sum + points.count(start, end), 0) ?? 0;
}

type Counted = Pick<JobView, 'end' | 'frontier' | 'coveredPoints' | 'failedPoints'> & {
  readonly spec: Pick<JobSpec, 'start' | 'points'>;
};

/** Points of a job: all, covered, not finished yet, and never granted. */
export function countPoints({ spec, end, frontier, coveredPoints, failedPoints }: Counted) {
  const points = pointsOf(spec);
  const total = points.count(spec.start, end);
  const ahead = points.count(frontier, end);
  return { total, covered: coveredPoints, open: total - coveredPoints - failedPoints, ahead };
}
