/**
 * Reuse: a job starts with the rows that an earlier job has done. They are covered points with outputs like any others, so the job
 * needs nothing of the earlier one afterwards.
 *
 * An earlier job that has rows left is handed over in the same entry: it is cancelled, and is never retried.
 *
 * Invariant: the rows that an earlier job has left are worked by at most one job.
 */
import type { Units } from '../../base/spending.ts';
import type { JobId } from '../../base/types.ts';
import type { Version } from './code-versions.ts';
import type { JobSpec, StampedOutput, Uncertain } from './job-types.ts';
import type { RangeList } from './range-list.ts';
import type { FailedRange, JobView } from './views.ts';

/** With these bounds and that of kept keys, the entry of a submit has at most 3.5 MB, which fit into a frame. */
export const REUSED_RANGES_MAX = 500_000;
export const REUSED_OUTPUTS_MAX = 4_096;
export const REUSED_UNCERTAIN_MAX = 2_000;

/** What an earlier job had when its rows were compared. */
export interface ComparedJob extends Pick<JobView, 'coveredPoints' | 'uncertainPoints'> {
  readonly id: JobId;
}

/** What a job starts with. */
export interface ReusedRows {
  /** Includes the uncertain points. */
  readonly coverage: RangeList;
  readonly uncertain: readonly Uncertain[];
  readonly outputs: readonly StampedOutput[];
  /** The versions of the code that have covered these points. */
  readonly versions: readonly Version[];
  /** What the earlier job has spent, if this one continues it under the same budget. */
  readonly spent: Units;
  /** Null if the earlier job has no rows left, or is in another cluster. */
  readonly handOver: ComparedJob | null;
}

/** Whether the points of such a job are independent rows, whose outputs are its result. */
export function mayReuse(spec: Omit<JobSpec, 'id'>): boolean {
  const { input, start, end, collects, partitions, options, awaits } = spec;
  const isWhole = input !== null && start === 0 && end === input.rows && awaits !== 'plan';
  return isWhole && !collects && partitions === undefined && options.delivery !== 'exactly-once' && !options.dryRun;
}

/** Whether a resume or a retry could run some of its rows. */
export function hasRowsLeft({ state, uncertainPoints }: Pick<JobView, 'state' | 'uncertainPoints'>): boolean {
  return state !== 'done' || uncertainPoints > 0;
}

/** A range between reused rows waits in the queue of retries, although it has not run. */
export const NOT_RUN = { error: '', attempts: 0, worker: 'reuse', at: 0 } as const;

export function hasRun({ reuses }: Pick<JobSpec, 'reuses'>, { error, attempts }: FailedRange): boolean {
  return reuses === undefined || error !== NOT_RUN.error || attempts !== NOT_RUN.attempts;
}
