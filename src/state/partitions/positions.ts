/**
 * How far the partitions of a job are, how far they may go, and what stops them.
 */
import type { Point } from '../../base/types.ts';
import { KIB } from '../../base/units.ts';
import type { PartitionsView } from '../model/partition-types.ts';
import { pointsOf } from '../model/selection.ts';
import type { JobView } from '../model/views.ts';

/** With so many outputs that some partition has not applied, no new points of the job are granted. */
export const PARTITION_BACKLOG_MAX = 1 * KIB;

/** All points below it are covered, so their outputs are known and can be applied in range order. */
export function coveredEnd({ spec, coverage: { first } }: Pick<JobView, 'spec' | 'coverage'>): Point {
  return first?.start === spec.start ? first.end : spec.start;
}

/** Whether no further output can come. */
export function hasAllOutputs({ spec, end, isOpenEnded, coveredPoints }: JobView): boolean {
  return !isOpenEnded && coveredPoints === pointsOf(spec).count(spec.start, end);
}

/** The outputs below it are in the state of all partitions. The keys are read at this point. */
export function smallestPosition({ list }: Pick<PartitionsView, 'list'>): Point {
  return list.reduce((least, { position }) => Math.min(least, position), Number.POSITIVE_INFINITY);
}

/**
 * Describes the first failure that a partition waits at; null if there is none. It can become part of the state, which must have the
 * same hash on older nodes, so it does not use `rangeText`.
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

/** Whether no partition can take another step unless the operator retries or skips what has failed. */
export function isStuck(job: JobView, { list }: PartitionsView): boolean {
  const working = list.filter(({ failure, isFinished }) => failure === null && !isFinished);
  const hasFailed = list.some(({ failure }) => failure !== null);
  if (working.length === 0) return hasFailed;
  const end = coveredEnd(job);
  if (hasAllOutputs(job) || working.some(({ position }) => position < end)) return false;
  return job.firstFailed?.start === end || (hasFailed && job.outputs.length >= PARTITION_BACKLOG_MAX);
}
