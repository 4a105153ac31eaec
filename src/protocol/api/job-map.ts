/**
 * JSON of the map of a job: its range in at most one bucket per pixel, however many points or ranges it has.
 */
import type { Epoch, NodeId, Point } from '../../base/types.ts';

/** Pixels of a wide screen. */
export const MAP_BUCKETS_MAX = 2_000;
/** Of tasks and of failed ranges: more do not fit on a screen. */
export const MAP_ITEMS_MAX = 200;

/**
 * Bucket `i` is `[start + floor(i * (end - start) / buckets), start + floor((i + 1) * (end - start) / buckets))`. The lists of numbers
 * have one entry per bucket.
 */
export interface JobMapJson {
  readonly run: number;
  readonly start: Point;
  readonly end: Point;
  /** Fewer than requested if there are fewer points. */
  readonly buckets: number;
  /** Points; those of a bucket that are in none of the four lists are pending. */
  readonly done: readonly number[];
  /** In live tasks and not yet acknowledged. */
  readonly leased: readonly number[];
  readonly failed: readonly number[];
  readonly uncertain: readonly number[];
  readonly workers: readonly NodeId[];
  /** Index into `workers` of the one that works or worked on most of the bucket; -1 if the answering node did not see it. */
  readonly worker: readonly number[];
  /** Mean time of one slot per point; null if the answering node did not see the work. */
  readonly secondsPerPoint: readonly (number | null)[];
  /** Live tasks in `[start, end)`, of which `tasks` has the first MAP_ITEMS_MAX by epoch. */
  readonly taskCount: number;
  readonly tasks: readonly {
    readonly start: Point;
    readonly end: Point;
    readonly cursor: Point;
    readonly epoch: Epoch;
    readonly worker: NodeId;
    /** Failed attempts at this range. */
    readonly attempts: number;
  }[];
  /** Failed ranges in `[start, end)`, of which `failures` has the first MAP_ITEMS_MAX. */
  readonly failureCount: number;
  readonly failures: readonly {
    readonly start: Point;
    readonly end: Point;
    /** The beginning of the error; `GET /v1/jobs/:id/failures` has all of it. */
    readonly error: string;
    readonly attempts: number;
    readonly skipped?: true;
    readonly worker: NodeId;
    /** ISO 8601. */
    readonly at: string;
  }[];
  /** Of the whole job, over the time for which the answering node has seen it. Absent if it has not. */
  readonly speeds?: SpeedsJson;
}

export interface SpeedsJson {
  /** Begin of the first step, as ISO 8601. */
  readonly since: string;
  readonly stepMs: number;
  /** One for each step. */
  readonly pointsPerSecond: readonly number[];
}
