/**
 * Which outputs of a job become one. A job over a stream gets an output for each task, without end, and unless a Master or
 * partitions take them, they are its result.
 */
import { OUTPUTS_PER_JOB_MAX } from '../../base/limits.ts';
import type { Range } from '../../base/types.ts';
import type { Output } from '../model/job-types.ts';
import type { JobView } from '../model/views.ts';
import { neighboursToMerge } from '../streams/merge-plan.ts';

/** Fewer outputs stay as they are, since the result of a range of points consists of whole outputs. */
export const MERGE_OUTPUTS_MIN = OUTPUTS_PER_JOB_MAX / 4;

/** Whether the outputs of these points may become one: no retry can add another one between them. */
export function mayMergeOutputs({ spec, finishedAt, covered, uncertain }: JobView, { start, end }: Range): boolean {
  if (spec.stream === undefined || spec.collects || spec.partitions !== undefined || finishedAt !== null) return false;
  const isCovered = covered.some((range) => range.start <= start && end <= range.end);
  return isCovered && !uncertain.some((range) => range.start < end && start < range.end);
}

/** The next outputs to merge; null if there are none. */
export function nextOutputMerge(job: JobView, countMin = MERGE_OUTPUTS_MIN): readonly Output[] | null {
  if (job.spec.stream === undefined || job.outputs.length < countMin) return null;
  const { outputs } = job;
  const sizes = outputs.map(({ start, end, handle }, at) => {
    return mayMergeOutputs(job, { start: outputs[at - 1]?.end ?? start, end })
      ? handle.bytes
      : Number.POSITIVE_INFINITY;
  });
  const places = neighboursToMerge(sizes);
  return places === null ? null : outputs.slice(places.start, places.end);
}
