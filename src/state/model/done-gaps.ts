/**
 * Done gaps are covered ranges that a lease may span. The ranges between them, which still have to run, are called
 * holes. Spanning lets one task process many small holes.
 *
 * A job that reuses or retries scattered rows keeps its coverage of that moment as `doneGaps`. Its leases and returned
 * ranges then treat those points like the gaps of a selection (selection.ts), so code that counts or cuts them must use
 * `openPointsOf`. Failed and queued ranges never span a done gap.
 *
 * Invariants:
 * - done gaps are covered;
 * - they change only while the job has no lease;
 * - no output begins or ends within an open range, so the rows of a lease lie within one output or within none
 *   (job/outputs.ts).
 */
import type { Point, Range } from '../../base/types.ts';
import { complementOf } from './interval-set.ts';
import { traitsOf } from './job-traits.ts';
import type { JobSpec } from './job-types.ts';
import type { RangeList } from './range-list.ts';
import { type JobPoints, pointsOf } from './selection.ts';
import type { JobView, Task } from './views.ts';

/**
 * With up to this many holes, each hole gets its own task, so its rows can be read as they arrive. The value affects
 * the replicated state, so it must never change.
 */
export const SEPARATE_HOLES = 32;

type Gapped = Pick<JobView, 'spec' | 'doneGaps'>;

/**
 * Returns true if the job's leases may span done gaps. Its rows must be independent, and covered points must stay
 * covered. That excludes at-most-once jobs, where a retry uncovers uncertain points.
 */
export function maySpanHoles(spec: JobSpec): boolean {
  const { points, options, collects, confirms, partitions, stream } = spec;
  const isPlain = points === undefined && stream === undefined && partitions === undefined && !collects && !confirms;
  return isPlain && options.delivery === 'at-least-once' && !options.dryRun && traitsOf(spec).spansHoles;
}

/** Returns the points of a job without its done gaps. Leases and returned ranges consist of these points. */
export function openPointsOf({ spec, doneGaps }: Gapped): JobPoints {
  return doneGaps.count === 0 ? pointsOf(spec) : new PointsBetween(doneGaps);
}

/** Returns the parts of a range that lie between the gaps. */
export function holesIn(gaps: RangeList, range: Range): Generator<Range, undefined> {
  return complementOf(gaps.spans(range), range);
}

/** Returns the position of a point among the job's open points. In a job without gaps, that is the point itself. */
export function placeOf(job: Gapped, point: Point): number {
  return hasGaps(job) ? openPointsOf(job).count(job.spec.start, point) : point;
}

/** Converts the points of a task to positions (see `placeOf`), so that callers can count points by subtraction. */
export function inPlaces(job: Gapped, task: Task): Task {
  if (!hasGaps(job)) return task;
  const start = placeOf(job, task.start);
  const end = placeOf(job, task.end);
  return { ...task, start, end, cursor: placeOf(job, task.cursor), claimed: placeOf(job, task.claimed) };
}

function hasGaps({ spec, doneGaps }: Gapped): boolean {
  return spec.points !== undefined || doneGaps.count > 0;
}

/** The set of all points outside the given gaps. The gaps must not be adjacent to each other. */
class PointsBetween implements JobPoints {
  readonly #gaps: RangeList;

  constructor(gaps: RangeList) {
    this.#gaps = gaps;
  }

  count(start: Point, end: Point): number {
    return end - start - this.#gaps.extentIn({ start, end }).width;
  }

  next(start: Point, end: Point): Point {
    return Math.min(end, this.#gaps.find(start)?.end ?? start);
  }

  trim(start: Point, end: Point): Range {
    return { start: this.next(start, end), end: this.#gaps.find(end - 1)?.start ?? end };
  }

  widen(start: Point, end: Point): Range {
    return { start: this.#gaps.find(start - 1)?.start ?? start, end: this.#gaps.find(end)?.end ?? end };
  }

  cut(start: Point, end: Point, size: number): Point {
    let left = size;
    for (const hole of holesIn(this.#gaps, { start, end })) {
      if (hole.end - hole.start >= left) return this.#unlessLast(hole.start + left, end);
      left -= hole.end - hole.start;
    }
    return end;
  }

  cutAtGap(start: Point, end: Point, size: number): Point {
    const [hole] = holesIn(this.#gaps, { start, end });
    return hole === undefined ? end : this.#unlessLast(hole.start + Math.min(size, hole.end - hole.start), end);
  }

  cutAtRun(start: Point, end: Point, size: number): Point {
    return this.cutAtGap(start, end, size);
  }

  /** Returns `end` instead of `cut` if the remainder would contain no point. */
  #unlessLast(cut: Point, end: Point): Point {
    return this.next(cut, end) === end ? end : cut;
  }
}
