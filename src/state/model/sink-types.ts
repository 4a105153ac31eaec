/**
 * Types for the sink of an exactly-once job: what the state records about it, and what the leader reports after
 * inspecting it.
 */
import type { Range } from '../../base/types.ts';

/** Maximum number of separate ranges that a job's sink may lose. A failover loses about one range per task. */
export const LOST_RANGES_MAX = 10_000;

/** The error of points that the sink lost after the job had finished. */
export const LOST_BY_SINK = 'lost by the sink';

/** These two limits keep `SinkDetails` small, because they are stored in the log and displayed on one line. */
export const DETAILED_STATEMENTS_MAX = 64;
export const KEYS_LENGTH_MAX = 200;

/** Additional information from the database of a backfill. Only `warning` affects the job. */
export interface SinkDetails {
  /** The rows that each of several statements has changed. They add up to `changed`. */
  readonly statements?: readonly number[] | undefined;
  /** The first key that is not done, such as `users.id = 6`. */
  readonly nextKey?: string | undefined;
  /** The rows that lay beyond the last planned key when the job was confirmed, if they were counted. */
  readonly beyond?: { readonly rows: number; readonly isLowerBound: boolean; readonly keys: string } | undefined;
  /** The number of rows that the planned key range gained between planning and confirmation, if known. */
  readonly gained?: number | undefined;
  /** True if the statements do not show how many rows were read and not written. */
  readonly isUnwrittenUnknown?: boolean | undefined;
  /** Says what is wrong with the result. A job with this finding does not succeed (sink-problem.ts). */
  readonly warning?: string | undefined;
}

export interface SinkCounts {
  /** Rows that the job has changed, as the sink last counted them, or null without a count. */
  readonly changed: number | null;
  /** The number of rows that the job has read but not written. */
  readonly unwritten?: number | undefined;
  readonly details?: SinkDetails | undefined;
}

export interface SinkView extends SinkCounts {
  /** When the sink confirmed that it holds all covered points. It is null until then, and a retry resets it. */
  readonly confirmedAt: number | null;
  /** Acknowledged points that the sink lacked at some time: disjoint, ascending ranges that do not touch. */
  readonly lost: readonly Range[];
  /** How many inspections of the sink have found points missing. */
  readonly losses: number;
}

/**
 * The result of inspecting a sink, compared with the job's coverage when the inspection began. Coverage only grows
 * between two losses, so `coveredPoints` and `losses` identify that coverage.
 */
export interface SinkAnswer extends SinkCounts {
  readonly coveredPoints: number;
  readonly losses: number;
  /** The covered ranges that the sink lacks, ascending. The list is truncated after LOST_RANGES_MAX + 1 ranges. */
  readonly lost: readonly Range[];
}
