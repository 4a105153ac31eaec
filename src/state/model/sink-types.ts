/**
 * What the state knows of the sink of an exactly-once job, and what the leader reports of it.
 */
import type { Range } from '../../base/types.ts';

/** Separate ranges that the sink of one job may lose. A failover loses about one per task, a total loss one per failed range. */
export const LOST_RANGES_MAX = 10_000;

/** The error of points that a finished job had covered. */
export const LOST_BY_SINK = 'lost by the sink';

/** These bound the details, which are in the log and are shown in one line. */
export const DETAILED_STATEMENTS_MAX = 64;
export const KEYS_LENGTH_MAX = 200;

/** What the database of a backfill reports beside its counts. It is only shown. */
export interface SinkDetails {
  /** The rows that each of several statements has changed. They add up to `changed`. */
  readonly statements?: readonly number[] | undefined;
  /** The first key that is not done, such as `users.id = 6`. */
  readonly nextKey?: string | undefined;
  /** The rows beyond the last key of the plan, at the confirmation. Absent: they were not counted. */
  readonly beyond?: { readonly rows: number; readonly isLowerBound: boolean; readonly keys: string } | undefined;
  /** Up to that key, the table had so many more rows at the confirmation than at the plan. Absent: that is unknown. */
  readonly gained?: number | undefined;
  /** True if the statements do not show how many rows were read and not written. */
  readonly isUnwrittenUnknown?: boolean | undefined;
  /** This says why the result can be wrong. It replaces the warning of the plan. */
  readonly warning?: string | undefined;
}

export interface SinkCounts {
  /** Rows that the job has changed, as the sink last counted them; null without a count. */
  readonly changed: number | null;
  /** Rows that it has read and not written, counted with them. */
  readonly unwritten?: number | undefined;
  readonly details?: SinkDetails | undefined;
}

export interface SinkView extends SinkCounts {
  /** When the sink held all covered points. Null before the job is worked, and again after a retry. */
  readonly confirmedAt: number | null;
  /** Acknowledged points that the sink lacked at some time: disjoint, ascending ranges that do not touch. */
  readonly lost: readonly Range[];
  /** Number of answers that lacked points. */
  readonly losses: number;
}

/**
 * The answer of a sink, compared with the coverage at the time of the question. Coverage only grows between two losses, so
 * `coveredPoints` and `losses` identify that coverage.
 */
export interface SinkAnswer extends SinkCounts {
  readonly coveredPoints: number;
  readonly losses: number;
  /** Covered points that the sink lacks, ascending. Of too many ranges, the first LOST_RANGES_MAX + 1. */
  readonly lost: readonly Range[];
}
