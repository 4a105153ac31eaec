/**
 * TaskCursor: which points of a task are begun, and which are acknowledged.
 *
 * While the window of `commitEvery` points has free capacity, a point costs three atomic operations, and no message.
 * After half a window the host is asked to report the position, so that the commit arrives before the other half is
 * used up and cheap points never wait. A task with a moving window also reports by time (report-timer.ts).
 *
 * Invariant: no point at or beyond the limit in shared memory is begun, unless it is skipped or part of a stretched
 * piece.
 */

import { assert } from '../../../../base/assert.ts';
import type { Point, Range } from '../../../../base/types.ts';
import type { TaskOrder } from '../../../../protocol/wire/messages.ts';
import type { JobOptions } from '../../../../state/model/job-types.ts';
import type { SharedProgress } from '../../protocol/shared-progress.ts';
import type { TaskData } from '../data/task-data.ts';
import type { ReportTimer } from './report-timer.ts';

/** What the task uses of its `SharedProgress`. */
export type TaskProgress = Pick<
  SharedProgress,
  | 'acknowledge'
  | 'begin'
  | 'reserve'
  | 'committed'
  | 'end'
  | 'endSeen'
  | 'limit'
  | 'piece'
  | 'skipped'
  | 'stopped'
  | 'waiting'
>;

export interface TaskCursorOptions {
  readonly order: Pick<TaskOrder, 'cursor' | 'pointsMax'> & {
    readonly options: Pick<JobOptions, 'delivery' | 'commitEvery'> & Partial<Pick<JobOptions, 'commitIntervalMs'>>;
  };
  readonly progress: TaskProgress;
  /** Asks the host to report the position now. */
  readonly nudge: () => void;
  /** Absent if the task has no moving window. */
  readonly reportTimer?: ReportTimer | undefined;
  /** Whether points beyond the window can be skipped at once; a runner may not report a cursor there. */
  readonly skipsBeyondWindow?: boolean;
}

/** Without a moving window, the rows of a call of `work` wait at most this long for those of further calls. */
const HELD_MS_MAX = 500;

export class TaskCursor {
  /** The outputs of the task, once it has any. They are sealed before a report. */
  data: Pick<TaskData, 'acknowledged' | 'hasAnnounced' | 'heldBytes' | 'seal'> | null = null;
  /** Writes the rows that the current call holds back. If it throws, no point is acknowledged. */
  beforeAcknowledge: (() => void) | null = null;
  /** The current point has emitted rows, so no segment can be sealed before it is acknowledged. */
  hasOpenRows = false;
  /** The next point that exists, if the code has named it with `skipTo`. */
  nextPoint: Point | null = null;
  /** The first point of this attempt. */
  readonly first: Point;
  readonly #options: TaskCursorOptions;
  readonly #commitEvery: number;
  readonly #mustStop: () => boolean;
  #acknowledged: Point;
  #begun: Point;
  /** First point that may not be begun, as last read from shared memory. */
  #limit: Point;
  /** The acknowledged end at the last nudge. */
  #nudged: Point;
  /** The acknowledged end at the last report, and its time. */
  #reported: Point;
  #reportedAt = performance.now();
  /** The size of the pieces has changed since the last nudge. */
  #hasNewPiece = false;
  #skipped = 0;
  readonly #wakeUps: (() => void)[] = [];
  readonly #reportInTime = (): void => {
    if (!this.hasOpenRows) this.report();
  };

  constructor(options: TaskCursorOptions, mustStop: () => boolean) {
    const { cursor } = options.order;
    this.#options = options;
    this.#commitEvery = options.order.options.commitEvery;
    this.#mustStop = mustStop;
    this.first = cursor;
    this.#acknowledged = cursor;
    this.#begun = cursor;
    this.#limit = options.progress.limit;
    this.#nudged = cursor;
    this.#reported = cursor;
  }

  /** Points below are acknowledged. */
  get acknowledged(): Point {
    return this.#acknowledged;
  }

  /** Points below are begun. */
  get begun(): Point {
    return this.#begun;
  }

  /** Whether some points are begun and not acknowledged. */
  get isWorking(): boolean {
    return this.#begun > this.#acknowledged;
  }

  /** Whether a point that the code got is acknowledged. Skipped points do not count. */
  get hasAcknowledged(): boolean {
    return this.#acknowledged - this.first > this.#skipped;
  }

  /** Whether a commit must be requested now to arrive before the window is used up. */
  isReportDue(end: Point): boolean {
    return end - this.#nudged >= this.#commitEvery / 2;
  }

  /** Returns the end of the next piece, which equals `begun` if the task has no further point. */
  pieceEnd(size: number, taskEnd = this.#options.progress.end): Point {
    const worked = this.#begun - this.first - this.#skipped;
    const allowed = (this.#options.order.pointsMax ?? Number.POSITIVE_INFINITY) - worked;
    return Math.min(this.#begun + Math.min(size, allowed), taskEnd);
  }

  /** Whether the piece up to `end` can begin without `awaitRoom` and `skip`. */
  hasRoom(end: Point): boolean {
    return end <= this.#limit && this.nextPoint === null;
  }

  /** Begins the piece up to `end`, for which there is room. Returns null if the task has no further point. */
  begin(end: Point): Range | null {
    const { progress } = this.#options;
    // The host may split the task at this moment, which lowers its end.
    for (let reached = end; reached > this.#begun; reached = Math.min(end, progress.end)) {
      if (progress.begin(reached)) return this.#begin(reached);
    }
    return null;
  }

  /** Keeps the points up to `end` from being split off, as far as the task has them. Returns the end of those. */
  reserve(end: Point): Point {
    for (;;) {
      const reached = this.pieceEnd(end - this.#begun);
      if (reached <= this.#begun || this.#options.progress.reserve(reached)) return Math.max(reached, this.#begun);
    }
  }

  /** Counts the reserved points up to `end` as begun, as far as the window has them. The code gets none of them. */
  expose(end: Point): void {
    const { progress } = this.#options;
    const reached = Math.min(end, progress.limit);
    if (reached > this.#begun) progress.begin(reached);
  }

  /** Begins a piece while earlier ones are in progress. Returns 'full' until more points are committed. */
  beginBeside(size: number): Range | 'full' | null {
    const { progress, reportTimer } = this.#options;
    this.takes(size);
    // A slow call may hold the cursor back while others need further claims.
    const isHalfUsed = this.#begun - this.#acknowledged > progress.limit - this.#begun;
    if (isHalfUsed) reportTimer?.progressed(this.#reportInTime);
    // The host may split the task at this moment, which lowers its end.
    for (let end = this.pieceEnd(size); end > this.#begun && !this.#mustStop(); end = this.pieceEnd(size)) {
      if (end > this.#limit) this.#limit = progress.limit;
      if (end > this.#limit) return 'full';
      if (progress.begin(end)) return this.#begin(end);
    }
    return null;
  }

  /** See `BundledTask.stretch`. */
  stretch(end: Point): Point {
    const { order, progress, skipsBeyondWindow = false } = this.#options;
    // Stretch only a piece that fills the window, since a crash then repeats only that piece.
    const isWindow = this.#begun - this.#acknowledged === this.#commitEvery;
    const mayStretch = skipsBeyondWindow && order.options.delivery !== 'at-most-once' && order.pointsMax === undefined;
    if (!isWindow || !mayStretch) return this.#begun;
    // The host may split the task at this moment, which lowers its end.
    let reached = Math.min(end, progress.end);
    while (reached > this.#begun && !progress.begin(reached)) reached = Math.min(end, progress.end);
    if (reached > this.#begun) this.#pass(reached);
    return this.#begun;
  }

  /** Acknowledges the points before `nextPoint`, as far as possible at once. */
  skip(): void {
    const { progress, skipsBeyondWindow = false } = this.#options;
    while (this.nextPoint !== null) {
      const target = Math.min(this.nextPoint, progress.end);
      const end = skipsBeyondWindow ? target : Math.min(target, this.#limit);
      // The host may split the task at this moment, which lowers its end.
      if (end > this.#begun && !progress.begin(end)) continue;
      this.#pass(end);
      this.acknowledge(end);
      if (end < target) return;
      this.nextPoint = null;
    }
  }

  /**
   * Passes the points before `nextPoint` without acknowledging any, at most up to `endMax`. Returns true if it has
   * reached that point.
   */
  pass(endMax: Point): boolean {
    const { progress } = this.#options;
    const end = Math.min(this.nextPoint ?? this.#begun, endMax, progress.limit, progress.end);
    if (end > this.#begun && progress.begin(end)) this.#pass(end);
    if (this.nextPoint === this.#begun) this.nextPoint = null;
    return this.nextPoint === null;
  }

  /** Publishes how many points the code takes at a time, since a moving window must have room for all of them. */
  takes(size: number): void {
    const { progress, reportTimer } = this.#options;
    if (reportTimer === undefined || progress.piece === size) return;
    progress.piece = size;
    this.#hasNewPiece = true;
  }

  /** @param gapMsMin the least time between the last report and one for these points */
  acknowledge(cursor = this.#begun, gapMsMin = 0): void {
    if (cursor === this.#acknowledged) return;
    this.beforeAcknowledge?.();
    this.#acknowledged = cursor;
    this.hasOpenRows = false;
    this.#options.progress.acknowledge(cursor);
    this.data?.acknowledged(cursor);
    if (this.isReportDue(cursor)) this.#nudge();
    this.#options.reportTimer?.progressed(this.#reportInTime, gapMsMin);
  }

  /** Requests a commit of all acknowledged points, with their outputs. */
  report(): void {
    this.data?.seal();
    this.#reported = this.#acknowledged;
    this.#reportedAt = performance.now();
    this.#nudge();
    this.#options.reportTimer?.reported();
  }

  /** The acknowledged points that cannot be committed yet, since their rows wait in an open output. */
  get heldPoints(): number {
    return (this.data?.heldBytes ?? 0) > 0 ? this.#acknowledged - this.#reported : 0;
  }

  /**
   * Seals the outputs between two calls of `work`, if that is due. No output can be sealed during a call, so the held
   * points must leave it half of the window.
   */
  reportIfDue(): void {
    const { order, reportTimer } = this.#options;
    const { heldPoints } = this;
    if (heldPoints === 0) return;
    const heldMsMax = Math.max(HELD_MS_MAX, order.options.commitIntervalMs ?? 0);
    const isOld = reportTimer === undefined && performance.now() - this.#reportedAt >= heldMsMax;
    if (isOld || heldPoints >= Math.floor(this.#commitEvery / 2)) this.report();
  }

  /** Whether the next piece waits only for commits, so that a larger `commitEvery` would shorten its wait. */
  isWindowFull(size: number): boolean {
    return !this.isWorking && this.pieceEnd(size) - this.#options.progress.committed > this.#commitEvery;
  }

  /** Waits until the next piece fits into the window. Resolves with false when the task must stop first. */
  awaitRoom(size: number): Promise<boolean> {
    return this.until(() => {
      this.#limit = this.#options.progress.limit;
      return this.pieceEnd(size) <= this.#limit;
    });
  }

  /** Requests a commit unless `reached` holds, and waits until it does. Resolves with false if the task must stop. */
  async until(reached: () => boolean): Promise<boolean> {
    const { progress } = this.#options;
    if (reached()) return true;
    this.report();
    try {
      for (;;) {
        // Set before the last check, because the host commits first and then reads `waiting`.
        progress.waiting = true;
        if (reached()) return true;
        if (this.#mustStop()) return false;
        await new Promise<void>((resolve) => this.#wakeUps.push(resolve));
      }
    } finally {
      progress.waiting = this.#wakeUps.length > 0;
    }
  }

  wake(): void {
    for (const wakeUp of this.#wakeUps.splice(0)) wakeUp();
  }

  #begin(end: Point): Range {
    assert(end <= this.#limit, 'no point beyond the window is begun');
    const start = this.#begun;
    this.#begun = end;
    return { start, end };
  }

  /** Counts the points up to `end` as begun and skipped. */
  #pass(end: Point): void {
    this.#skipped += end - this.#begun;
    this.#options.progress.skipped = this.#skipped;
    this.#begun = end;
  }

  #nudge(): void {
    const { reportTimer, nudge } = this.#options;
    // A segment tells the node only the cursor, and a claim depends on more.
    const hasMore = this.#hasNewPiece || (reportTimer !== undefined && this.isWorking);
    this.#nudged = this.#acknowledged;
    this.#hasNewPiece = false;
    if (hasMore || this.data?.hasAnnounced?.(this.#acknowledged) !== true) nudge();
  }
}
