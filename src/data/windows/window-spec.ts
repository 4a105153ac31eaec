/**
 * The specification of windows, as authors of job types write it. It is plain data, so a job type can export it without
 * loading the engine.
 *
 * Durations are whole milliseconds, and event times are rounded down to the millisecond. Tumbling and sliding windows
 * are aligned to 1970-01-01T00:00Z plus an offset, regardless of the time zone of the column. Days of 23 or 25 hours
 * are not supported.
 */

/** Half-open windows `[start, start + sizeMs)`, one every `slideMs`. Created by `tumbling` and `sliding`. */
export interface FixedShape {
  readonly type: 'tumbling' | 'sliding';
  /** Length of a window in milliseconds, at least 1. */
  readonly sizeMs: number;
  /** Time between the starts of two windows in milliseconds; equal to `sizeMs` for tumbling windows. */
  readonly slideMs: number;
  /** Shift of all windows against 1970-01-01T00:00Z, in milliseconds. May be negative. */
  readonly offsetMs: number;
}

/** Rows of one key that are less than `gapMs` apart form one window `[first, last + gapMs)`. Created by `session`. */
export interface SessionShape {
  readonly type: 'session';
  /** Smallest pause between two sessions in milliseconds, at least 1. */
  readonly gapMs: number;
}

/** How rows are assigned to windows; see `tumbling`, `sliding` and `session`. */
export type WindowShape = FixedShape | SessionShape;

export const AGGREGATE_FUNCTIONS = ['count', 'sum', 'min', 'max', 'mean'] as const;
export type AggregateFunction = (typeof AGGREGATE_FUNCTIONS)[number];

/**
 * One aggregated column of the result: `{ fn: 'sum', column: 'cents', as: 'turnover' }`.
 *
 * `sum` and `mean` take numbers; `min` and `max` also take dates and timestamps. Results are exact: they do not depend
 * on the order of the rows, and a mean is rounded once. A sum of integers beyond 64 bits fails with SUM_OVERFLOW.
 */
export interface Aggregate {
  readonly fn: AggregateFunction;
  /** Input column, whose nulls are ignored. Required except for `count`, which counts rows without it. */
  readonly column?: string;
  /** Name of the column in the result. */
  readonly as: string;
}

/**
 * What happens to rows that are too late for all of their windows:
 *
 * - `drop`: they are left out of the result. `job show`, `job verify` and the last line of a run count them.
 * - `side`: they are kept unchanged. The result has them after the windows, with `aside` set.
 * - `fire`: each becomes a window of its own, with `alone` set.
 */
export const LATE_POLICIES = ['drop', 'side', 'fire'] as const;
export type LatePolicy = (typeof LATE_POLICIES)[number];

/**
 * Windows over event time, for `windows(spec)`. A specification that does not fit the columns fails with BAD_WINDOWS.
 *
 * ```ts
 * const spec: WindowsSpec = {
 *   time: 'at',
 *   keys: ['product'],
 *   window: tumbling(60_000),
 *   aggregates: [{ fn: 'sum', column: 'cents', as: 'turnover' }],
 *   allowedLatenessMs: 5_000,
 * };
 * ```
 *
 * The result has one row per window and key, with the columns `window_start`, `window_end`, the keys, the aggregates,
 * and `late`, which is true if rows arrived after the end of the window.
 */
export interface WindowsSpec {
  /**
   * Column of event times: a timestamp, a date, or a number since 1970. A row without a valid time belongs to no
   * window. Unless `late` is `side`, it fails the job with BAD_WINDOWS, or keeps a job over a stream from succeeding.
   */
  readonly time: string;
  /**
   * The unit of numeric event times. If omitted, they are milliseconds, and a time that looks like seconds since 1970
   * fails with BAD_WINDOWS.
   */
  readonly timeUnit?: 's' | 'ms';
  /**
   * Columns by which rows are grouped: integers, booleans, text, dates or timestamps. Null is a key of its own.
   * Default: none.
   */
  readonly keys?: readonly string[];
  readonly window: WindowShape;
  /** 1 to 64 aggregates. */
  readonly aggregates: readonly Aggregate[];
  /** How long after the end of its window a row becomes too late, in milliseconds of event time. Default: 0. */
  readonly allowedLatenessMs?: number;
  /** By default, a job over a stream drops late rows. In any other job, a late row joins its window. */
  readonly late?: LatePolicy;
  /**
   * Maximum number of open windows, keys included. For one more, the oldest window closes if it has ended; otherwise
   * the job fails with TOO_MANY_WINDOWS. Default and maximum: 250,000.
   */
  readonly openMax?: number;
}

/**
 * Consecutive windows of equal length: each row belongs to exactly one.
 *
 * ```ts
 * tumbling(60_000); // every minute
 * tumbling(24 * 3_600_000, -9 * 3_600_000); // days in Tokyo, from midnight to midnight
 * ```
 *
 * @param sizeMs length of a window in milliseconds.
 * @param offsetMs shift against 1970-01-01T00:00Z in milliseconds. Default: 0.
 */
export function tumbling(sizeMs: number, offsetMs = 0): FixedShape {
  return { type: 'tumbling', sizeMs, slideMs: sizeMs, offsetMs };
}

/**
 * Overlapping windows: `sliding(60_000, 10_000)` gives the last minute, every ten seconds. Each row belongs to up to
 * `ceil(sizeMs / slideMs)` windows, at most 1,000. If `slideMs` is larger than `sizeMs`, rows between two windows are
 * ignored.
 *
 * @param sizeMs length of a window in milliseconds.
 * @param slideMs time between the starts of two windows in milliseconds.
 * @param offsetMs shift against 1970-01-01T00:00Z in milliseconds. Default: 0.
 */
export function sliding(sizeMs: number, slideMs: number, offsetMs = 0): FixedShape {
  return { type: 'sliding', sizeMs, slideMs, offsetMs };
}

/**
 * Windows of activity: rows of one key belong to the same window while less than `gapMs` passes between them.
 * `session(30 * 60_000)` ends a session after half an hour without rows.
 */
export function session(gapMs: number): SessionShape {
  return { type: 'session', gapMs };
}
