/**
 * Which outputs a reader gets next that follows a result by point, page after page.
 *
 * Failed and uncertain points are passed over once later rows exist. A retry may add their outputs at any time, so a
 * page has only outputs between which no such point lies. Its rows therefore never change, also not by a merge, and a
 * reader whose transfer broke off asks for the page again and skips the rows that it has. An output that was merged
 * across such points is a page of its own, which says so.
 *
 * Invariant: the position of a reader is the end of an output that it was sent, so only a merge can span it.
 */

import type { Point, Range } from '../../base/types.ts';
import { mayExcuse } from '../../state/model/avoided-workers.ts';
import type { Output } from '../../state/model/job-types.ts';
import { contains, gapsOf, joined } from '../../state/model/range-list.ts';
import { countIn, pointsOf } from '../../state/model/selection.ts';
import type { FailedRange, JobView, StateView } from '../../state/model/views.ts';
import {
  firstParts,
  firstUnsettled,
  flawIn,
  outputAcross,
  partOf,
  resultState,
  wholeOf,
  within,
} from './result-state.ts';

interface PageWish {
  /** Selects the outputs that begin in this range; null for all. */
  readonly range: Range | null;
  /** The position of the reader; null at first. */
  readonly from: Point | null;
  /** Pass over open points, too, as if the job had ended. */
  readonly rest: boolean;
}

export interface ResultPage {
  /** The first may begin before `from`, or before the range. `sliceParts` selects their rows. */
  readonly outputs: readonly Output[];
  /** Where the rows begin, and the reader's next position. Null without outputs, and for the result of a Master. */
  readonly points: Range | null;
  /** Points that are not done were passed over: before the rows, or on the last page also behind them. */
  readonly lacks: boolean;
  readonly isLast: boolean;
  /** A retry may add rows among these. */
  readonly mayChange?: true;
}

/** A worker that fails a third of its calls is avoided within this time, unless they are slow. */
export const REFUND_WAIT_MS = 10_000;

type Refundable = (failed: FailedRange) => boolean;

/**
 * Returns a predicate for the failures that a reader must not pass yet, because their worker may be avoided and their
 * points may run again. Returns null if the job can have none. For example, with several attempts, a retry on another
 * worker precedes the failure.
 * @param now epoch ms
 */
export function refundableBy(job: JobView, table: Pick<StateView, 'workers'>, now: number): Refundable | null {
  if (job.spec.options.maxAttempts > 1 || !mayExcuse(job)) return null;
  const [, second] = [...table.workers()].filter(({ slots }) => slots > 0);
  if (second === undefined) return null;
  return ({ worker, at }) => now - at < REFUND_WAIT_MS || job.failingWorkers.includes(worker);
}

/** Null while there is nothing to send. @throws PolarisError BAD_REQUEST as `resultState` */
export function nextPage(
  job: JobView,
  { range, from, rest }: PageWish,
  refundable: Refundable | null = null,
): ResultPage | null {
  const isOver = rest || ['done', 'failed', 'cancelled'].includes(job.state);
  if (job.spec.collects || job.spec.awaits === 'plan') {
    const { outputs, isComplete } = resultState(job, range);
    return isOver ? { outputs, points: null, lacks: !isComplete, isLast: true } : null;
  }
  const whole = wholeOf(job);
  const start = Math.max(whole.start, from ?? range?.start ?? whole.start);
  const end = Math.min(whole.end, range?.end ?? whole.end);
  const settled = isOver ? whole.end : finalEnd(job, start, whole.end, refundable);
  const unsettled = isOver ? undefined : firstUnsettled(job.outputs, { start, end: Math.max(start + 1, settled) });
  if (unsettled !== undefined && unsettled.start <= start && start < end) return null;
  const reached = Math.min(end, settled, unsettled?.start ?? end);
  const spanning = from === null ? possiblePack(job, start) : outputAcross(job.outputs, start);
  const next = within(job, { start, end: reached });
  const ready = spanning === undefined ? next : [spanning, ...next];
  const [first] = ready;
  if (first === undefined) {
    return reached < end ? null : { outputs: [], points: null, lacks: lacksAtEnd(job, { start, end }), isLast: true };
  }
  const mayChange = isBroken(job, first, ready[1]);
  const outputs = mayChange ? ready.filter((output) => output.start < first.end) : unbroken(job, ready);
  const points = { start: Math.max(start, first.start), end: (mayChange ? first : outputs.at(-1)!).end };
  const isLast = reached >= end && outputs.length === ready.length;
  const passed = { start, end: isLast ? end : Math.min(end, mayChange ? points.end : points.start) };
  return {
    outputs,
    points,
    lacks: (isLast ? lacksAtEnd : lacks)(job, passed),
    isLast,
    ...(mayChange && { mayChange }),
  };
}

/**
 * Returns the output that begins before `start` and ends after it, if it could be a pack
 * (state/job/output-pack-plan.ts). An output that was merged across failed points cannot be one.
 */
function possiblePack(job: JobView, start: Point): Output | undefined {
  const { outputs } = job;
  const output = outputAcross(outputs, start);
  return output === undefined || isBroken(job, output, outputs[outputs.indexOf(output) + 1]) ? undefined : output;
}

function finalEnd(job: JobView, start: Point, end: Point, refundable: Refundable | null): Point {
  const settled = { start, end: settledEnd(job, start, end) };
  if (refundable === null || settled.end <= start) return settled.end;
  for (const failed of job.failures.overlapping(settled)) if (refundable(failed)) return Math.max(start, failed.start);
  return settled.end;
}

/** The first point from `start` on that is neither done nor failed. */
function settledEnd({ spec, coverage, failures }: JobView, start: Point, end: Point): Point {
  const points = pointsOf(spec);
  for (const gap of gapsOf([coverage, failures], { start, end })) {
    if (points.count(gap.start, gap.end) > 0) return gap.start;
  }
  return end;
}

/** Whether the output was merged across points that a retry may run, or has run. */
function isBroken({ coverage, uncertain, sink }: JobView, output: Output, next: Output | undefined): boolean {
  if (next !== undefined && next.start < output.end) return true;
  if (uncertain.some(({ start, end }) => start < output.end && output.start < end)) return true;
  // Points that a sink has lost keep their rows.
  return !contains((sink?.lost ?? []).reduce(joined, coverage), output);
}

/** The first outputs, as many as fit into a page and have no point between or in them that a retry may run. */
function unbroken(job: JobView, ready: readonly Output[]): readonly Output[] {
  const { start, end } = ready[0]!;
  const coveredEnd = job.coverage.find(start)?.end ?? end;
  const limit = job.uncertain.reduce(
    (least, range) => (range.start >= end ? Math.min(least, range.start) : least),
    coveredEnd,
  );
  const beyond = ready.findIndex(
    (output, at) => at > 0 && (output.end > limit || (ready[at + 1]?.start ?? limit) < output.end),
  );
  const outputs = beyond < 0 ? ready : ready.slice(0, beyond);
  return outputs.slice(0, firstParts(outputs.map(partOf)).length);
}

/** The last page also answers for the flaws that have no known place. */
function lacksAtEnd(job: JobView, passed: Range): boolean {
  return lacks(job, passed) || flawIn(job, passed) !== null;
}

/** Whether some of these points are not done, or uncertain. */
function lacks({ spec, coverage, uncertain, end: knownEnd, isOpenEnded }: JobView, { start, end }: Range): boolean {
  if (start >= end) return false;
  if (isOpenEnded && end > knownEnd) return true;
  const points = pointsOf(spec);
  if (countIn(points, coverage, { start, end }) < points.count(start, end)) return true;
  return uncertain.some((range) => {
    const [from, to] = [Math.max(start, range.start), Math.min(end, range.end)];
    return from < to && points.count(from, to) > 0;
  });
}
