/**
 * What the leader proposes for a lease, as values: its grant, its progress and its end.
 */
import type { Units } from '../../base/spending.ts';
import type { Epoch, Incarnation, JobId, NodeId, Point } from '../../base/types.ts';
import type { StampedOutput } from './job-types.ts';
import type { LateOutcome } from './overtaken.ts';
import type { SetAside } from './set-aside.ts';
import type { Deferral } from './views.ts';

/** The end of a task, reported by its worker. `begun` is the first point that was not started: `cursor <= begun <= end`. */
export interface Ending {
  readonly epoch: Epoch;
  readonly cursor: Point;
  readonly begun: Point;
  /** Outputs that no progress report has committed, as in `Headway`. */
  readonly outputs: readonly StampedOutput[];
}

/** Progress of a task. */
export interface Headway {
  readonly epoch: Epoch;
  readonly cursor: Point;
  /** With at-most-once delivery, this is the first point that may not be started; otherwise the cursor or more. */
  readonly claimed: Point;
  /**
   * Outputs of points below the cursor, ascending and disjoint. Outputs that end at or below the committed cursor are
   * repetitions; one that extends beyond it makes the report stale.
   */
  readonly outputs: readonly StampedOutput[];
  /** Points below the cursor that are not done, with the same rules as outputs. Absent: none. */
  readonly setAside?: readonly SetAside[];
  /** Late outcomes apply after the cursor has moved. One for points that are not overtaken is a repetition. Absent: none. */
  readonly late?: readonly LateOutcome[];
  /** All calls of the task have spent this so far. Absent: as before. */
  readonly spent?: Units;
}

/** The most that a task may spend in all, of each unit of its job's budget. */
export interface Reservation {
  readonly epoch: Epoch;
  readonly reserved: Units;
}

/**
 * A task for a worker. Applying it selects the range: the first returned range without a failure, else one from the frontier.
 * `retry` selects a range that failed before, by its start.
 */
export interface Grant {
  readonly job: JobId;
  readonly worker: NodeId;
  readonly incarnation: Incarnation;
  readonly size: number;
  readonly retry: Point | null;
  /** Whether the lease may have gaps between its points, because its worker keeps to `points` of an order. Absent: false. */
  readonly overGaps?: boolean;
  /** The lease gets this width, or less if its range has fewer calls (width.ts). Absent: none. */
  readonly width?: number;
  /** The lease takes no slot (width.ts). Absent: false. */
  readonly sharesSlot?: boolean;
  /** An at-least-once lease has claimed so many points, and begins only those that it claims. Absent: it has `commitEvery`. */
  readonly claim?: number;
}

/** One of many ends of tasks. `error` is empty unless the task failed or has a deferral. */
export interface TaskEnding extends Ending, Pick<Headway, 'setAside' | 'late'> {
  readonly how: 'complete' | 'fail' | 'release';
  readonly error: string;
  /** No further attempt at the points that failed can succeed. Absent: false. */
  readonly nonRetryable?: boolean;
  /** A service has refused the begun points: a release defers them, a failure gives them up. With at-most-once they had no effect. */
  readonly deferral?: Deferral;
  /** All calls of the task have spent this. If that is unknown, the task is charged what it may have spent. */
  readonly spent?: Units;
  /** The begun points had no effect, as when their service refused them. Absent: they may have had one. */
  readonly hadNoEffect?: boolean;
}
