/**
 * Attempt: one task that runs in a job host, in a thread (job-thread.ts) or as programs (program.ts, point-programs.ts).
 */

import { ABORT_GRACE_MS, LAST_CALL_MS } from '../../../base/limits.ts';
import type { Epoch, Point } from '../../../base/types.ts';
import type { JobTypeKind } from '../../../jobtype/exported-type.ts';
import type { Demand, TaskOrder } from '../../../protocol/wire/messages.ts';
import { isFunction } from '../../../state/model/job-code.ts';
import { traitsOf } from '../../../state/model/job-traits.ts';
import type { DataAnswer, DataRequest } from '../protocol/data-messages.ts';
import type { AttemptEnding, JobLine, Position } from '../protocol/host-messages.ts';

export interface Attempt {
  readonly order: TaskOrder;
  position(): Position;
  /** The cursor is committed, and points below `limit` may be begun. */
  committed(cursor: Point, limit: Point, reportGapMs?: number): void;
  /**
   * Gives up the second half of the points that are not begun, or with `atBegun` all of them, if possible. Returns the new end.
   * An attempt whose end is fixed lacks this method.
   */
  split?(atBegun?: true): Point;
  /** Gives the calls in progress this time-out, counted from now. Absent: the attempt has only the time-out of its task. */
  retime?(taskTimeoutMs: number | null): void;
  /** A message about its batches, from the node. */
  data?(answer: DataAnswer): void;
  /** So many of its calls may have begun in all. Absent: it takes none. */
  admitted?(calls: number): void;
  /** Only threads read the deadline. Programs are killed by the timer of the host. */
  moveDeadline?(at: number): void;
  /** Stops at the next point. Ends the code after `releaseGraceMs`, except programs per point. */
  release(): void;
  /** The lease is over: kills the code at once, also during a grace. */
  terminate(): void;
  /** Ends the code, after the grace of its processes, and the attempt as failed, unless it reports its own end first. */
  fail(error: string): void;
}

/** How an attempt ends that has not completed its task. */
export type Setback = Pick<AttemptEnding, 'error' | 'nonRetryable' | 'services' | 'setUp'> & {
  readonly ending: 'fail' | 'release';
};

export const RELEASED: Setback = { ending: 'release', error: '' };

export function failure(error: string): Setback {
  return { ending: 'fail', error };
}

/** What an attempt reports to its host. */
export interface AttemptEvents {
  /** The position should be reported now and not with the next sample. */
  nudge(): void;
  line(line: JobLine): void;
  /** A message about its batches, for the node. */
  data(epoch: Epoch, request: DataRequest): void;
  demand(demand: Demand): void;
  /** It begins no point from `end` on, and needs only these of its slots. */
  narrowed(epoch: Epoch, end: Point, slots: readonly number[]): void;
  /** A thread has the attempt now, and needs no set-up for it. May be repeated. */
  given?(order: TaskOrder): void;
  /** Called exactly once, when none of its code runs any more. */
  ended(ending: AttemptEnding): void;
  /** The code cannot be stopped, so the host must end. */
  stuck(reason: string): void;
}

/** The error of an attempt that took too long; both host and node check this. */
export function timeoutReason(taskTimeoutMs: number): string {
  return `timed out: the task ran longer than its taskTimeoutMs of ${taskTimeoutMs} ms`;
}

export function withTimeout(order: TaskOrder, taskTimeoutMs: number | null): TaskOrder {
  return { ...order, options: { ...order.options, taskTimeoutMs } };
}

/** Whether the thread limits each call. A step of a backfill is limited with its task before version 8, which `mayOvertake` tells. */
export function timesCalls(order: TaskOrder): boolean {
  return isFunction(order.code) || (order.mayOvertake === true && traitsOf(order).hasStep);
}

/** With one program or call per point, `taskTimeoutMs` limits each of them instead. */
export function timeoutOfTask(order: TaskOrder, kind: JobTypeKind): number | null {
  const isPerPoint = timesCalls(order) || (kind === 'program' && traitsOf(order).runsPerPoint);
  return isPerPoint ? null : order.options.taskTimeoutMs;
}

/** Time for code to stop when its task is released. A call that is cut may have had its effect, so it gets longer. */
export function releaseGraceMs(order: Pick<TaskOrder, 'name' | 'metadata' | 'code'>): number {
  return ABORT_GRACE_MS + (traitsOf(order).finishesCalls ? LAST_CALL_MS : 0);
}
