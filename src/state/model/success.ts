/**
 * Decides whether a job has succeeded: it is done, and Polaris knows of nothing missing, rejected or in doubt.
 *
 * The last line of a run, exit codes, the start of a waiting job, the status of a result, notices and the web page all
 * ask here. The points that an early end has left, and rows that were added after the start, are not missing.
 *
 * The state machine applies this rule, so a change of it needs a row in upgrade/replay-rules.ts.
 */

import { type DroppedRows, hasLostRows } from '../../base/tables/dropped-rows.ts';
import type { Doubt } from './doubts.ts';
import type { JobState } from './job-types.ts';
import { sinkProblem } from './sink-problem.ts';
import type { JobView } from './views.ts';

/** What can be wrong with points that count as covered. A job's JSON has these fields. */
export interface CoveredFacts {
  readonly progress: { readonly uncertain: number };
  /** `skipped` counts the ranges that the partitions have left out of their state. */
  readonly partitions?: { readonly skipped: number } | undefined;
  readonly dropped?: DroppedRows | undefined;
  readonly doubts?: readonly Doubt[] | undefined;
  readonly sink?: Parameters<typeof sinkProblem>[0];
}

export interface EndFacts extends CoveredFacts {
  readonly state: JobState;
}

export type Flaw =
  | { readonly kind: 'uncertain'; readonly points: number }
  | { readonly kind: 'skipped' }
  | { readonly kind: 'dropped'; readonly dropped: DroppedRows }
  | { readonly kind: 'doubt' | 'sink'; readonly text: string };

/** Lists what is known to be wrong with the covered points. Failed and open points show in the job's state instead. */
export function flawsOf({ progress, partitions, dropped, doubts = [], sink }: CoveredFacts): readonly Flaw[] {
  const flaws: Flaw[] = [];
  if (progress.uncertain > 0) flaws.push({ kind: 'uncertain', points: progress.uncertain });
  if (partitions !== undefined && partitions.skipped > 0) flaws.push({ kind: 'skipped' });
  if (dropped !== undefined && hasLostRows(dropped)) flaws.push({ kind: 'dropped', dropped });
  // A doubt about a join was a guess from the types of two columns.
  for (const { kind, text } of doubts) if (kind !== 'join') flaws.push({ kind: 'doubt', text });
  const finding = sinkProblem(sink);
  if (finding !== null) flaws.push({ kind: 'sink', text: finding });
  return flaws;
}

export function hasSucceeded(job: EndFacts): boolean {
  return job.state === 'done' && flawsOf(job).length === 0;
}

/** Returns true if the job's state is `done`, although it has not succeeded. */
export function isUnverified(job: EndFacts): boolean {
  return job.state === 'done' && !hasSucceeded(job);
}

export function endFactsOf(job: JobView): EndFacts {
  const { state, partitions, doubts, sink } = job;
  return {
    state,
    progress: { uncertain: job.uncertainPoints },
    partitions: partitions === null ? undefined : { skipped: partitions.skipped.length },
    dropped: job.master?.dropped,
    doubts,
    sink,
  };
}
