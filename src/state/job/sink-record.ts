/**
 * SinkRecord: whether the sink of an exactly-once job has confirmed its points, and which it has lost.
 *
 * A sink can lose commits that it acknowledged, by a crash or a failover. Such points run again. Their outputs were
 * committed with the first acknowledgement and stay, so those of the repetition are dropped. For that, no lease crosses
 * a border of the lost ranges.
 *
 * Invariants:
 * - lost ranges only grow, up to LOST_RANGES_MAX;
 * - a confirmation ends when points are leased again.
 */
import { ERROR_TEXT_MAX } from '../../base/limits.ts';
import type { Point, Range } from '../../base/types.ts';
import { IntervalSet } from '../model/interval-set.ts';
import { reasonFor } from '../model/reasons.ts';
import { pointsOf } from '../model/selection.ts';
import { LOST_RANGES_MAX, type SinkView } from '../model/sink-types.ts';
import { clipApplied } from '../model/text.ts';
import type { JobView } from '../model/views.ts';

/**
 * A job pauses each time its sink has lost points this many times. Such a sink probably stores nothing, or the Master
 * misreads it.
 */
export const LOSSES_MAX = 10;

const NEW: SinkView = Object.freeze({
  confirmedAt: null,
  changed: null,
  unwritten: undefined,
  lost: Object.freeze([]),
  losses: 0,
  details: undefined,
});

export class SinkRecord {
  view = NEW;
  #lost = new IntervalSet();

  restore(view: SinkView): void {
    this.view = view;
    this.#lost = IntervalSet.from(view.lost);
  }

  set(changes: Partial<Omit<SinkView, 'lost' | 'losses'>>): void {
    this.view = Object.freeze({ ...this.view, ...changes });
  }

  hasRoomFor(lost: readonly Range[]): boolean {
    return IntervalSet.from([...this.view.lost, ...lost]).count <= LOST_RANGES_MAX;
  }

  addLoss(lost: readonly Range[]): void {
    for (const { start, end } of lost) this.#lost.add(start, end);
    this.view = Object.freeze({ ...this.view, lost: this.#lost.ranges, losses: this.view.losses + 1 });
  }

  wasLost(point: Point): boolean {
    return this.#lost.contains(point);
  }

  isBorder(point: Point): boolean {
    return this.wasLost(point - 1) !== this.wasLost(point);
  }

  /** Splits a range into the parts that the sink has lost and the parts that it has not. */
  split({ start, end }: Range): readonly Range[] {
    return [...this.#lost.within(start, end), ...this.#lost.gaps(start, end)];
  }
}

/** Returns true if a job has run all its points and only needs its sink's confirmation. */
export function awaitsSink(job: JobView): boolean {
  if (job.sink === null || job.sink.confirmedAt !== null || job.finishedAt !== null || job.startedAt === null)
    return false;
  const total = pointsOf(job.spec).count(job.spec.start, job.end);
  return job.taskCount === 0 && !job.isOpenEnded && job.coveredPoints + job.failedPoints === total;
}

/** Returns the reason with which a job pauses after an error of its sink. */
export function sinkFailureReason(error: string): string {
  return clipApplied(reasonFor('sink', `: ${error}`), ERROR_TEXT_MAX);
}
