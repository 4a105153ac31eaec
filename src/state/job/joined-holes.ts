/**
 * Which queued ranges of a job become one returned range, across the done gaps between them (model/done-gaps.ts).
 */
import { keysWithin } from '../../base/kept-keys.ts';
import { firstFrom } from '../../base/search.ts';
import type { Point, Range } from '../../base/types.ts';
import type { Output } from '../model/job-types.ts';
import { hasRun } from '../model/reuse.ts';
import { LEASE_RUNS_MAX } from '../model/selection.ts';
import type { FailedRange, JobView } from '../model/views.ts';
import { chunkOf } from './failure-streak.ts';

/** The thread of a task lists its points. Replicas apply it, so it never changes. */
const JOINED_POINTS = 2 ** 20;

type Queuing = Pick<JobView, 'spec' | 'queued' | 'doneGaps' | 'outputs'>;

/** From the first queued range to the last one that joins it. */
export function joinedHoles(job: Queuing, first: FailedRange): Range {
  const { spec, queued, doneGaps } = job;
  if (doneGaps.count === 0 || keepsChunks(job, first)) return first;
  const rest = { start: first.end, end: nextOutputEdge(job.outputs, first.start) };
  const gaps = doneGaps.spans(rest);
  let end = first.end;
  let count = 1;
  let points = first.end - first.start;
  for (const hole of queued.overlapping(rest)) {
    points += hole.end - hole.start;
    if (++count > LEASE_RUNS_MAX || points > JOINED_POINTS) break;
    if (hasRun(spec, hole) !== hasRun(spec, first) || keepsChunks(job, hole)) break;
    const gap = hole.start > end ? gaps.next().value : { start: end, end };
    if (gap?.start !== end || gap.end !== hole.start) break;
    end = hole.end;
  }
  return { start: first.start, end };
}

/**
 * The edges of a chunk are part of its idempotency key, so rows that fill one, or have the key of an earlier job, stay apart. So do the
 * points of a job without an input, whose function may work all that lies between the first one and the last.
 */
export function keepsChunks({ spec }: Pick<JobView, 'spec'>, hole: Range): boolean {
  const chunk = chunkOf(spec);
  if (chunk <= 1) return false;
  return spec.input === null || hole.end - hole.start >= chunk || keysWithin(spec.reuses?.keys, hole).length > 0;
}

/** Where the next output begins, or the one around this open point ends. */
function nextOutputEdge(outputs: readonly Output[], point: Point): Point {
  const place = firstFrom(outputs, point);
  let edge = outputs[place]?.start ?? Number.POSITIVE_INFINITY;
  for (let at = 0; at < place; at++) if (outputs[at]!.end > point) edge = Math.min(edge, outputs[at]!.end);
  return edge;
}
