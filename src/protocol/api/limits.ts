/**
 * JSON of named limits.
 */
import type { Units } from '../../base/spending.ts';

/** A limit may have thousands of jobs, and a page a thousand limits. */
export const WAITING_LISTED_MAX = 20;

/** Rates by unit, such as `{"requests": "5000/min"}`, and `tasks` at a time. What is null is no limit. */
export type LimitFields = { readonly [unit: string]: string | number | null };

/** What the jobs of a namespace share if they name it. */
export interface NamedLimitJson {
  readonly name: string;
  /** By unit, such as `5000/min`. */
  readonly rates: { readonly [unit: string]: string };
  /** Live tasks of all its jobs together; null: no limit. */
  readonly tasks: number | null;
  /** Null unless the leader answers. */
  readonly use: LimitUseJson | null;
}

export interface LimitUseJson {
  /** Live tasks of its jobs. */
  readonly tasks: number;
  /** Unfinished jobs that name it. */
  readonly jobs: number;
  /** Those of them whose calls or tasks wait for it. */
  readonly waiting: number;
  /** Ids of the first of these. */
  readonly waitingJobs: readonly string[];
  /** What its jobs have spent in about the last minute, per second. */
  readonly perSecond: Units;
  /** What its unfinished jobs have spent in all. */
  readonly spent: Units;
  /** The part of its rates that is in effect: 1, or less after a 429. */
  readonly share: number;
  /** What is left of a `Retry-After`. */
  readonly heldSeconds: number;
  /** Calls that got a 429 under this leader. */
  readonly refusals: number;
}
