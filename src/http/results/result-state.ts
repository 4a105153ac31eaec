/**
 * The result of a job in one state of the replica: the blobs that contain its rows, and the points that they cover.
 *
 * If the job's Master collects, there is one result, once the Master has finished. Otherwise the committed outputs are
 * the result. An output is not divided, because its rows may belong to all its points together. So the result of
 * `[A, B)` has the outputs that begin there, and adjacent ranges together have every row exactly once. A pack counts as
 * the outputs that it has replaced (result-slices.ts). With partitions, outputs are only their input, and the result is
 * a log of its own.
 *
 * Invariant: outputs are in the order of their first points, committed, and listed once.
 */

import { firstFrom } from '../../base/collections/search.ts';
import { PolarisError } from '../../base/errors.ts';
import type { Handle } from '../../base/tables/handle.ts';
import { rangeText } from '../../base/text/range-text.ts';
import type { JobId, Point, Range } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';
import { flawTexts } from '../../protocol/api/end-texts.ts';
import { LISTED_RANGES_MAX, type RangeJson, type ResultInfoJson } from '../../protocol/api/jobs.ts';
import { isRaw } from '../../protocol/api/program-result.ts';
import { blocksMaster, passedEnd } from '../../state/job/skipped-rows.ts';
import { isEndedByMaster } from '../../state/model/early-end.ts';
import type { JobState, Output } from '../../state/model/job-types.ts';
import type { PartitionLogView } from '../../state/model/partition-types.ts';
import { contains, firstOf } from '../../state/model/range-list.ts';
import { hasRefusedRows } from '../../state/model/reasons.ts';
import { countOf, pointsOf } from '../../state/model/selection.ts';
import { OPEN_END } from '../../state/model/stream-types.ts';
import { endFactsOf } from '../../state/model/success.ts';
import type { JobView } from '../../state/model/views.ts';
import { bytesOfLog } from '../../state/partitions/partition-log.ts';
import { smallestPosition } from '../../state/partitions/positions.ts';

/** Outputs of one page, and those whose rows are checked before a response begins: they take about a second to read. */
const PAGE_OUTPUTS_MAX = 256;
const PAGE_BYTES_MAX = 64 * MIB;

/** The blob of an output with its points. */
export interface OutputPart extends Handle, Range {
  /** The first row to read; 0 by default. */
  readonly from?: number;
  /** The end of the rows to read; all by default. */
  readonly to?: number;
  /** A follower has the rows before this point. `sliceParts` converts it to `from`. */
  readonly position?: Point;
  /** The points of the slice, if a range has only some outputs of a pack. */
  readonly points?: Range;
}

export function rowsOfParts(parts: readonly OutputPart[]): number {
  return parts.reduce((sum, { rows, from = 0, to = rows }) => sum + to - from, 0);
}

export function partOf({ start, end, handle }: Output): OutputPart {
  return { ...handle, start, end };
}

/** Returns as many leading parts as fit into a page, and at least one. */
export function firstParts(parts: readonly OutputPart[]): readonly OutputPart[] {
  let total = 0;
  return parts.slice(0, PAGE_OUTPUTS_MAX).filter(({ bytes }, at) => {
    total += bytes;
    return at === 0 || total <= PAGE_BYTES_MAX;
  });
}

export interface ResultState {
  readonly id: JobId;
  readonly state: JobState;
  /** Whether the Master makes one result of all outputs. */
  readonly isCollected: boolean;
  /** Whether failed points keep that Master from finishing. */
  readonly blocksMaster?: boolean;
  /** Whether it is the stdout of programs, as bytes. */
  readonly isRaw: boolean;
  /** Whether all requested points are done, and have no flaw. */
  readonly isComplete: boolean;
  /** What is known to be wrong with the requested points that are done, or null. */
  readonly flaw: string | null;
  /** The first `count` ranges of done points whose rows are in `outputs`: ascending and disjoint. */
  readonly ranges: (count: number) => readonly Range[];
  readonly outputs: readonly Output[];
  /** An output that begins before the requested points, and may have rows of them. */
  readonly earlier?: Output | undefined;
  /** With partitions, the rows are here instead. */
  readonly log: PartitionLogView | null;
}

/** @throws PolarisError BAD_REQUEST for a range of a collected result, or of that of partitions */
export function resultState(job: JobView, range: Range | null): ResultState {
  const { id, collects } = job.spec;
  const { start, end } = wholeOf(job);
  const flaw = flawIn(job, range);
  const base = { id, flaw, state: job.state, isCollected: collects, isRaw: isRaw(job.spec), log: null };
  const { partitions, coverage } = job;
  if (partitions !== null) {
    if (range !== null) {
      throw new PolarisError('BAD_REQUEST', `the result of job ${id} is ordered by partition; leave out the range`);
    }
    const applied = clipped([{ start, end: smallestPosition(partitions) }], { start, end });
    const isComplete = job.state === 'done' && flaw === null;
    return { ...base, isComplete, ranges: () => applied, outputs: [], log: partitions.results };
  }
  if (!collects) {
    const requested = range ?? { start, end };
    const ranges = (count: number) => firstOf(coverage.spans(requested), count);
    const wanted = clip({ start, end }, requested);
    const isCovered = job.spec.awaits !== 'plan' && (wanted.start >= wanted.end || contains(coverage, wanted));
    const isComplete = isCovered && flaw === null;
    const earlier = outputAcross(job.outputs, requested.start);
    return { ...base, isComplete, ranges, outputs: within(job, requested), earlier };
  }
  if (range !== null) {
    throw new PolarisError(
      'BAD_REQUEST',
      `the Master of job ${id} makes one result of all points; leave out the range`,
    );
  }
  const isComplete = job.state === 'done' && flaw === null;
  const { result, failedPoints } = job;
  const outputs = result === null ? [] : [{ start, end, handle: result }];
  return {
    ...base,
    blocksMaster: blocksMaster(job),
    isComplete,
    ranges: (count) =>
      result === null ? [] : failedPoints > 0 || isEndedByMaster(job) ? firstOf(coverage, count) : [{ start, end }],
    outputs,
  };
}

/** Describes the first flaw that concerns these points. Of all flaws, only uncertain points have a known place. */
export function flawIn(job: JobView, range: Range | null): string | null {
  if (hasRefusedRows(job)) return 'emit() has refused rows of done points';
  const uncertain = range === null ? job.uncertainPoints : countOf(clipped(job.uncertain, range), pointsOf(job.spec));
  return flawTexts({ ...endFactsOf(job), progress: { uncertain } })[0] ?? null;
}

/** Returns the refusal of a request for a whole result that is not complete. */
export function incompleteResult({ id, state, flaw }: ResultState): PolarisError {
  const why = flaw ?? `the job is ${state}`;
  return new PolarisError(
    'WRONG_STATE',
    `the result of job ${id} is incomplete: ${why}; "partial" asks for the rows that it has`,
  );
}

/** Where a follower is, and the outputs as they were when it got there. */
export interface FollowPosition extends Pick<JobView, 'outputs' | 'uncertain'> {
  readonly reached: Point;
  /** All points from here to `reached` were covered. */
  readonly coveredFrom: Point;
}

/** The part of a result that a follower gets next. */
interface FollowState {
  /** Rows from the follower's position up to the first point that is neither done nor skipped. */
  readonly parts: readonly OutputPart[];
  /** The follower's next position. */
  readonly position: FollowPosition | null;
  readonly isOver: boolean;
  /** Why the result will never be complete; null while it can be. */
  readonly broken: string | null;
}

/** @throws PolarisError BAD_REQUEST for a range of a collected result */
export function followState(job: JobView, range: Range | null, from: FollowPosition | null): FollowState {
  const { spec, state, coverage, uncertain } = job;
  const over = state === 'failed' || state === 'cancelled' ? `the job is ${state}` : null;
  if (spec.awaits === 'plan') return { position: null, parts: [], isOver: false, broken: over };
  if (spec.collects) {
    const { outputs, isComplete, flaw } = resultState(job, range);
    const lacks = state === 'done' ? flaw : outputs.length > 0 ? 'rows were skipped' : null;
    return {
      position: null,
      parts: outputs.map(partOf),
      isOver: isComplete,
      broken: lacks ?? over,
    };
  }
  const whole = wholeOf(job);
  const { start, end } = clip(whole, range ?? whole);
  const begin = from?.reached ?? start;
  const passed = passedEnd(job, begin);
  const unsettled = begin < end ? firstUnsettled(job.outputs, { start: begin, end: passed }) : undefined;
  if (unsettled !== undefined && unsettled.start <= begin)
    return { parts: [], position: from, isOver: false, broken: over };
  const reached = Math.min(unsettled?.start ?? passed, Math.max(begin, end));
  // Skipped rows are passed, but the result lacks them.
  const hasSkipped = job.failures.extentIn({ start, end }).count > 0;
  const lacks = reached < end ? null : hasSkipped ? 'rows were skipped' : flawIn(job, range);
  const isOver = reached >= end && lacks === null;
  const rest =
    from === null || begin === start ? partsAcross(job, { start, end: reached }) : restOfMerged(job, from, start);
  if (rest === null) return { parts: [], position: from, isOver: false, broken: 'outputs were merged; read it again' };
  const parts = [...rest, ...within(job, { start: begin, end: reached }).map(partOf)];
  const coveredFrom = coverage.find(reached - 1)?.start ?? reached;
  const position = { reached, coveredFrom, outputs: job.outputs, uncertain };
  return { parts, position, isOver, broken: isOver ? null : (lacks ?? over) };
}

/**
 * The first output with points from `settled.start` on that cannot be read in order yet: it was merged across points
 * behind `settled`, or late outputs are still to be merged into it.
 */
export function firstUnsettled(outputs: readonly Output[], settled: Range): Output | undefined {
  return outputs.find(({ start, end }, at) => {
    if (end <= settled.start || start >= settled.end) return false;
    return end > settled.end || (outputs[at + 1]?.start ?? end) < end;
  });
}

/** Returns the output that reaches into these points, if any. It has rows for them if it is a pack. */
function partsAcross({ outputs }: JobView, { start, end }: Range): readonly OutputPart[] {
  const output = start < end ? outputAcross(outputs, start) : undefined;
  return output === undefined ? [] : [partOf(output)];
}

/**
 * The unread rows of an output that was merged across a follower's position. The outputs that the follower saw tell how
 * many rows precede them; null if others may have been added among these since.
 */
function restOfMerged({ outputs }: JobView, seen: FollowPosition, start: Point): readonly OutputPart[] | null {
  const merged = outputs[firstFrom(outputs, seen.reached) - 1];
  if (merged === undefined || merged.end <= seen.reached) return [];
  const before = { start: merged.start, end: seen.reached };
  const isUnchanged = (range: Range) => range.start >= seen.coveredFrom && clipped(seen.uncertain, range).length === 0;
  if (isUnchanged(before)) return [{ ...partOf(merged), from: rowsOf(within(seen, before)) }];
  // Outputs that were added before the follower's range change only the count, which the footer knows too.
  return isUnchanged({ start, end: seen.reached }) ? [{ ...partOf(merged), position: seen.reached }] : null;
}

export function resultInfo(result: ResultState, parts: readonly OutputPart[], index: number): ResultInfoJson {
  const { log } = result;
  const ranges = result.ranges(LISTED_RANGES_MAX + 1);
  return {
    job: result.id,
    state: result.state,
    complete: result.isComplete,
    rows: rowsOfParts(parts),
    bytes: parts.reduce((sum, part) => sum + bytesOfPart(part), 0),
    outputs: parts.length,
    schema: parts[0]?.schema ?? null,
    handle: parts.length === 1 ? handleOfWhole(parts[0]!) : null,
    ranges: ranges.slice(0, LISTED_RANGES_MAX).map(({ start, end }): RangeJson => [start, end]),
    ...(ranges.length > LISTED_RANGES_MAX && { hasMoreRanges: true }),
    ...(result.isRaw && { raw: true }),
    index,
    ...(log !== null && {
      rows: log.rows.reduce((sum, { start, end }) => sum + end - start, 0),
      ...{ bytes: bytesOfLog(log), outputs: log.chunks.length, schema: log.schema },
      partitions: log.rows.map(({ start, end }): RangeJson => [start, end]),
    }),
  };
}

/** The size of a slice is estimated from its share of the rows. */
function bytesOfPart({ bytes, rows, from = 0, to = rows }: OutputPart): number {
  return to - from === rows ? bytes : Math.round((bytes * (to - from)) / rows);
}

function handleOfWhole({ hash, bytes, rows, schema, from = 0, to = rows }: OutputPart): Handle | null {
  return to - from === rows ? { hash, bytes, rows, schema } : null;
}

function rowsOf(outputs: readonly Output[]): number {
  return outputs.reduce((sum, { handle }) => sum + handle.rows, 0);
}

/** Why a result has no rows. */
export function noResult({
  id,
  state,
  isCollected,
  blocksMaster,
  log,
  earlier,
}: Pick<ResultState, 'id' | 'state' | 'isCollected' | 'blocksMaster' | 'log'> & {
  readonly earlier?: Range | undefined;
}): PolarisError {
  const isOver = state === 'done' || state === 'failed' || state === 'cancelled';
  if (!isCollected) {
    const yet = isOver ? '' : ' yet';
    if (log !== null) return new PolarisError('NO_RESULT', `the partitions of job ${id} have returned no rows${yet}`);
    if (earlier !== undefined) {
      const range = rangeText(earlier.start, earlier.end);
      return new PolarisError(
        'NO_RESULT',
        `the rows of the points ${range} of job ${id} are one output: ask for that range`,
      );
    }
    return new PolarisError('NO_RESULT', `the requested points of job ${id} have no output${yet}`);
  }
  if (blocksMaster) {
    const advice = `retry them, or get the result of the other points with: polaris job skip ${id}`;
    return new PolarisError('NO_RESULT', `job ${id} is ${state}, and its Master waits for failed points; ${advice}`);
  }
  const cause = state === 'cancelled' ? '' : ': it has no method finish(), or that returned no rows';
  const why = isOver
    ? `is ${state}, and its Master made no result${cause}`
    : 'gets its result when its Master has finished';
  return new PolarisError('NO_RESULT', `job ${id} ${why}`);
}

/** All points that the job may ever have: a stream can grow. */
export function wholeOf({ spec, end, isOpenEnded }: JobView): Range {
  return { start: spec.start, end: isOpenEnded ? OPEN_END : end };
}

/**
 * The outputs that begin in the range. Late ones count as part of the one that they lie in, as they will after their
 * merge.
 */
export function within({ outputs }: Pick<JobView, 'outputs'>, { start, end }: Range): readonly Output[] {
  const placeOf = (point: Point) => firstFrom(outputs, outputAcross(outputs, point)?.end ?? point);
  return outputs.slice(placeOf(start), placeOf(end));
}

/** The first output with points on both sides of this border. */
export function outputAcross(outputs: readonly Output[], point: Point): Output | undefined {
  return outputs.find(({ start, end }) => start < point && point < end);
}

function clip({ start, end }: Range, { start: from, end: to }: Range): Range {
  return { start: Math.max(start, from), end: Math.min(end, to) };
}

function clipped(ranges: readonly Range[], bounds: Range): readonly Range[] {
  return ranges.map((range) => clip(range, bounds)).filter(({ start, end }) => start < end);
}
