/**
 * The streak of a job: tells a failure that all rows share from those of single rows.
 *
 * A job whose calls keep failing with the same error pauses, and the rows of that streak get their attempts back. A retry is no
 * evidence, since those of scattered bad rows follow each other too. The halves of a chunk are, since a good one lies beside a bad one.
 *
 * Many bad rows in a row look the same, and so does a resume before the repair. So each resume doubles the calls that a streak needs,
 * until one succeeds: a few resumes pass the bad rows, and none floods a service that still refuses the account.
 */
import { gistOf, isSuspicious, withFailure } from '../../base/shared-failures.ts';
import type { Range } from '../../base/types.ts';
import { traitsOf } from '../model/job-traits.ts';
import type { JobSpec } from '../model/job-types.ts';
import { TOLERATE_DEFAULT } from '../model/options.ts';
import type { JobStreak, JobView, Task } from '../model/views.ts';
import { hasBadRows } from '../model/width.ts';

type Watched = Pick<JobView, 'spec' | 'controls' | 'retriedEnd'>;

/**
 * Whether the failures of these points are evidence. A user who has set `tolerate` expects failures.
 *
 * @param isFinal the points get no further attempt as they are
 */
export function isWatched(job: Watched, task: Pick<Task, 'cursor' | 'attempts'>, isFinal = true): boolean {
  const { spec, controls, retriedEnd } = job;
  if (controls.tolerate !== TOLERATE_DEFAULT || spec.partitions !== undefined || spec.options.dryRun) return false;
  const mayBeHalf = hasChunks(spec) && (isFinal || task.attempts + 1 >= spec.options.maxAttempts);
  const hasFailedBefore = (task.attempts > 0 && !mayBeHalf) || task.cursor < (retriedEnd ?? task.cursor);
  return !hasFailedBefore && hasBadRows(spec);
}

/** Whether the next task is to have a single point, whose call shows whether chunks or batches fail for one of their rows. */
export function needsProbe({ spec, controls, streak }: Pick<JobView, 'spec' | 'controls' | 'streak'>): boolean {
  if (!isSuspicious(streak) || controls.tolerate !== TOLERATE_DEFAULT) return false;
  return hasChunks(spec) || traitsOf(spec).isBackfill;
}

export function chunkOf(spec: JobSpec): number {
  return traitsOf(spec).callPoints ?? 1;
}

export function hasChunks(spec: JobSpec): boolean {
  return chunkOf(spec) > 1;
}

/** A backfill begins each error with its keys, as in `users.id = 6: ` or `users.id from 1 to 9: `. */
const KEYS = /^.*? (?:=|from) .*?: /s;
/** The DETAIL of PostgreSQL has the values of the row. */
const DETAIL = /; DETAIL: .*?(?=;? HINT: |$)/s;

/** The error without the rows that it is reported for. */
export function causeOf(spec: JobSpec, error: string): string {
  return traitsOf(spec).isBackfill ? error.replace(KEYS, '').replace(DETAIL, '') : error;
}

export interface FailedCall extends Range {
  readonly cause: string;
  readonly points: number;
}

export function extendedStreak(before: JobStreak | null, { start, end, cause, points }: FailedCall): JobStreak {
  const streak = withFailure(before, cause, points);
  if (before === null || streak.calls === 1) return { ...streak, start, end };
  return { ...streak, start: Math.min(start, before.start), end: Math.max(end, before.end) };
}

export function belongsTo(streak: JobStreak, spec: JobSpec, failed: Range & { readonly error: string }): boolean {
  return failed.start < streak.end && failed.end > streak.start && gistOf(causeOf(spec, failed.error)) === streak.gist;
}
