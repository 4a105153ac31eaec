/**
 * Computes how far the partitions of a job have advanced, how far they may advance, and what blocks them.
 */
import type { Point } from '../../base/types.ts';
import { KIB } from '../../base/units.ts';
import type { PartitionsView } from '../model/partition-types.ts';
import { pointsOf } from '../model/selection.ts';
import type { JobView } from '../model/views.ts';

/** Backpressure: a job gets no grants for new points while this many outputs wait to be applied by a partition. */
export const PARTITION_BACKLOG_MAX = 1 * KIB;

/** Returns the first point that is not covered. All outputs below it are known, so they can be applied in order. */
export function coveredEnd({ spec, coverage: { first } }: Pick<JobView, 'spec' | 'coverage'>): Point {
  return first?.start === spec.start ? first.end : spec.start;
}

/** Returns true if no further output can come. */
export function hasAllOutputs({ spec, end, isOpenEnded, coveredPoints }: JobView): boolean {
  return !isOpenEnded && coveredPoints === pointsOf(spec).count(spec.start, end);
}

/** Returns the position of the slowest partition. The keyed state is read as of this point. */
export function smallestPosition({ list }: Pick<PartitionsView, 'list'>): Point {
  return list.reduce((least, { position }) => Math.min(least, position), Number.POSITIVE_INFINITY);
}

/**
 * Describes the first failure that blocks a partition, or returns null. The text may be stored and must be identical on
 * older replicas, so it does not use `rangeText`.
 */
export function failureText(job: JobView, { list }: PartitionsView): string | null {
  const number = list.findIndex(({ failure }) => failure !== null);
  const failure = list[number]?.failure;
  if (failure != null) {
    const where = failure.start === failure.end ? 'in finish()' : `at rows [${failure.start}, ${failure.end})`;
    return `partition ${number} failed ${where}; retry or skip: ${failure.error}`;
  }
  const failed = job.firstFailed;
  if (failed?.start !== coveredEnd(job)) return null;
  return `all partitions wait for the failed rows [${failed.start}, ${failed.end}); retry or skip: ${failed.error}`;
}

/** Returns true if no partition can take another step unless the operator retries or skips what has failed. */
export function isStuck(job: JobView, { list }: PartitionsView): boolean {
  const working = list.filter(({ failure, isFinished }) => failure === null && !isFinished);
  const hasFailed = list.some(({ failure }) => failure !== null);
  if (working.length === 0) return hasFailed;
  const end = coveredEnd(job);
  if (hasAllOutputs(job) || working.some(({ position }) => position < end)) return false;
  return job.firstFailed?.start === end || (hasFailed && job.outputs.length >= PARTITION_BACKLOG_MAX);
}
