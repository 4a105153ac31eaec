/**
 * Which outputs of a job become one. A job gets an output for each commit, and unless a Master or partitions take them, they are
 * its result.
 *
 * Each failure ends an output. So a job with many merges across them, and the late outputs of their retry (outputs.ts) into the
 * result, before it ends.
 */
import { FAILED_RANGES_MAX, INLINE_BYTES_MAX, OUTPUTS_PER_JOB_MAX, OUTPUTS_TOTAL_MAX } from '../../base/limits.ts';
import { SINCE } from '../../base/protocol.ts';
import { firstFrom } from '../../base/search.ts';
import type { Point, Range } from '../../base/types.ts';
import { KIB, MIB } from '../../base/units.ts';
import { LATE_OUTPUTS_MAX } from '../codec/range-shapes.ts';
import type { Output } from '../model/job-types.ts';
import { unsettledOf } from '../model/overtaken.ts';
import { contains } from '../model/range-list.ts';
import { FOR_OUTPUTS, hasCause } from '../model/reasons.ts';
import type { JobView } from '../model/views.ts';
import { neighboursToMerge } from '../streams/merge-plan.ts';
import { keepsChunks } from './joined-holes.ts';
import { firstWithLate } from './outputs.ts';

/** Fewer outputs stay as they are, since the result of a range of points consists of whole outputs. */
export const MERGE_OUTPUTS_MIN = OUTPUTS_PER_JOB_MAX / 4;
/** The same for a job with an end, which may never reach the limit. The last quarter is room for the time that merges take. */
export const MERGE_RANGE_OUTPUTS_MIN = 3 * MERGE_OUTPUTS_MIN;

/**
 * A moving window cuts the output of `commitEvery` points into many small fragments. These are joined when their job has so many
 * outputs, or earlier if the outputs of all jobs approach the limit that evicts finished ones.
 */
export const JOIN_OUTPUTS_MIN = 1_024;
export const CROWDED_OUTPUTS_MIN = OUTPUTS_TOTAL_MAX / 4;
/** A merge costs about as much as so many commits, so fewer fragments stay. */
const FRAGMENTS_MIN = 4;
/** So many fragments take a part of a second to read. */
const FRAGMENTS_MAX = 512;

/** A hole counts as so many bytes of its output. A merged one then has at most 65,536, and its origins have room for each. */
const HOLE_BYTES = KIB;

/** A retry waits for each merge around its holes, so that copies at most so much. */
const AROUND_HOLES_BYTES = 32 * MIB;
const AROUND_HOLES_OUTPUTS = 1_024;

/** Whether the job keeps its outputs, and all members know how to merge them. */
export function mergesOutputs({ spec, master, finishedAt, reason }: JobView, protocol: number): boolean {
  if ((spec.collects && master?.keepsOutputs !== true) || spec.partitions !== undefined || finishedAt !== null)
    return false;
  // A failed merge is not repeated during its pause.
  if (hasCause(reason, 'mergeFailed')) return false;
  return protocol >= (spec.stream === undefined ? SINCE.rangeMerges : SINCE.partitions);
}

/**
 * Whether the outputs of these points may become one.
 * @param acrossHoles false: only if no retry can add another one between them
 */
export function mayMergeOutputs({ spec, coverage, uncertain }: JobView, range: Range, acrossHoles: boolean): boolean {
  const { start, end } = range;
  // A Master that collects in order must get the rows of a retried point before those of later points.
  const isWhole = (acrossHoles && !spec.collects) || contains(coverage, range);
  return isWhole && !uncertain.some((one) => one.start < end && start < one.end);
}

/**
 * The next outputs to merge, of a job that `mergesOutputs`: neighbours, or one with late ones that lie in it. Null if there are none.
 * @param holesMin with fewer failed ranges, no merge crosses one
 */
export function nextOutputMerge(
  job: JobView,
  countMin = countToMerge(job),
  holesMin = FAILED_RANGES_MAX + 1,
): readonly Output[] | null {
  const { outputs, coverage, failures, skipped, queued, tried } = job;
  const isCrowded = outputs.length >= countMin;
  const awaited = mergeAroundHoles(job) ?? nextLateMerge(job, isCrowded);
  if (awaited !== null || !isCrowded) return awaited;
  const acrossHoles = failures.count - skipped.count + queued.count + tried.length >= holesMin;
  const leased = job.tasks.flatMap(unsettledOf);
  const sizes = outputs.map(({ start, end, handle }, at) => {
    const range = { start: outputs[at - 1]?.end ?? start, end };
    // All outputs of a running task would be late.
    const isFree = !acrossHoles || !leased.some((one) => one.start < end && range.start < one.end);
    if (!isFree || !mayMergeOutputs(job, range, acrossHoles)) return Number.POSITIVE_INFINITY;
    const holes = contains(coverage, { start, end }) ? 0 : coverage.extentIn({ start, end }).count;
    return Math.max(handle.bytes, holes * HOLE_BYTES);
  });
  const places = neighboursToMerge(sizes);
  return places === null ? null : outputs.slice(places.start, places.end);
}

/**
 * The outputs between the next holes of a retry. Each failure has ended one, and a lease can span only holes that lie within the
 * same output. Null if that would join none.
 */
export function mergeAroundHoles(job: JobView): readonly Output[] | null {
  const { outputs, coverage, queued, doneGaps } = job;
  const { first } = queued;
  if (first === undefined || doneGaps.count === 0 || keepsChunks(job, first)) return null;
  const from = firstFrom(outputs, first.start);
  const around: Output[] = [];
  let bytes = 0;
  for (const output of outputs.slice(from, from + AROUND_HOLES_OUTPUTS)) {
    const hasLate = (outputs[from + around.length + 1]?.start ?? output.end) < output.end;
    bytes += output.handle.bytes;
    if (hasLate || bytes > AROUND_HOLES_BYTES || !contains(coverage, output)) break;
    around.push(output);
  }
  if (around.length < 2) return null;
  const range = mergeOf(around);
  const isWithinOther = outputs.slice(0, from).some(({ end }) => end > first.start);
  return isWithinOther || queued.extentIn(range).count < 2 ? null : around;
}

/**
 * The next fragments to join; null if there are none. They span at most `commitEvery` points and no multiple of `taskSize`, because
 * a reader of ranges may rely on these borders. A Master may still have to read the outputs that its job keeps, so those stay.
 */
export function nextFragments(job: JobView): readonly Output[] | null {
  const { outputs, spec, coverage } = job;
  const { commitEvery, taskSize } = spec.options;
  if (spec.collects || firstWithLate(outputs) >= 0) return null;
  let from = 0;
  while (from < outputs.length) {
    const { start } = outputs[from]!;
    const restOfTask = taskSize === null ? commitEvery : taskSize - ((start - spec.start) % taskSize);
    const endMax = Math.min(start + Math.min(commitEvery, restOfTask), coverage.find(start)?.end ?? start);
    const fits = (output?: Output): boolean =>
      output !== undefined && output.end <= endMax && output.handle.bytes <= INLINE_BYTES_MAX;
    let to = from;
    while (to - from < FRAGMENTS_MAX && fits(outputs[to])) to++;
    if (to - from >= FRAGMENTS_MIN && mayMergeOutputs(job, { start, end: outputs[to - 1]!.end }, false))
      return outputs.slice(from, to);
    from = Math.max(to, from + 1);
  }
  return null;
}

/** Returns how far the merges of a job are behind: 0 if they keep up, and 1 at the limit that pauses it. */
export function mergeBacklogShare({ outputCount }: JobView): number {
  return Math.max(0, outputCount - MERGE_RANGE_OUTPUTS_MIN) / (OUTPUTS_PER_JOB_MAX - MERGE_RANGE_OUTPUTS_MIN);
}

/** What the command says of the outputs that it replaces. */
export function mergeOf(outputs: readonly Output[]): Range & { readonly late?: readonly Point[] } {
  const { start, end } = outputs[0]!;
  if (firstWithLate(outputs) !== 0) return { start, end: outputs.at(-1)!.end };
  return { start, end, late: outputs.slice(1).map((output) => output.start) };
}

/** Each merge copies the large output, so it waits for the other late ones while there is room. */
function nextLateMerge({ outputs, coverage, failures }: JobView, isCrowded: boolean): readonly Output[] | null {
  const place = firstWithLate(outputs);
  const host = outputs[place];
  if (host === undefined) return null;
  const isSettled = coverage.extentIn(host).width + failures.extentIn(host).width === host.end - host.start;
  if (!isSettled && !isCrowded) return null;
  return outputs.slice(place, place + 1 + LATE_OUTPUTS_MAX).filter(({ start }) => start < host.end);
}

function countToMerge({ spec, reason }: JobView): number {
  // The job resumes only at half the limit.
  if (hasCause(reason, ...FOR_OUTPUTS)) return 0;
  return spec.stream === undefined ? MERGE_RANGE_OUTPUTS_MIN : MERGE_OUTPUTS_MIN;
}
