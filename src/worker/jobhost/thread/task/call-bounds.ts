/**
 * CallBounds: where a call of `work` ends. Its points are acknowledged together, when it returns.
 *
 * The end is usually open, and the loop ends when a commit is due. Code can fix the end by what it reads:
 * - `task.end` or `task.input()`. The code may work on all these points at once, so the call gets the planned number of
 *   them, and no split takes any away.
 * - `task.epoch`. The code may name a file by it, so no further call follows in this lease. If the code reads it before
 *   its loop, the call gets the rest of the task. Code that reads it for several pieces uses it as a fencing token, and
 *   is called as usual.
 *
 * Invariant: a call has at most `commitEvery` unacknowledged points.
 */

import { OUTPUT_SEAL_BYTES } from '../../../../base/limits.ts';
import type { Point } from '../../../../base/types.ts';
import { WORK_COMMIT_EVERY } from '../../../../state/model/work-calls.ts';
import type { CallSizer } from './call-sizer.ts';
import type { Stopwatch } from './call-stopwatch.ts';
import type { TaskState } from './task-state.ts';

/** A loop ends with this many bytes of rows, however costly its set-up is. A runner holds them in memory. */
const CALL_BYTES_MAX = 8 * OUTPUT_SEAL_BYTES;
/** A batch that waits for a service is worth this many rows, however long it takes. */
const BATCH_ROWS_MIN = 100;
/**
 * Reading the clock and guarding against a split would take a third of a quick point. So after many of them both are
 * done for a *run* of points, and a loop whose points begin to block or compute may end that many points late.
 */
const QUICK_RUN_POINTS = 16;
const QUICK_POINTS_MIN = 1_000;
const QUICK_POINT_MS = 0.01;

export class CallBounds {
  readonly stopwatch: Stopwatch;
  /** Null while the end is open. */
  fixedEnd: Point | null = null;
  readonly #task: TaskState;
  readonly #sizer: CallSizer;
  readonly #start: Point;
  readonly #commitEvery: number;
  /** Half of the window, so that the next call runs while this one is committed. */
  readonly #pointsMax: number;
  #takesRest = false;
  /** The code has read the epoch before or after its loop. */
  #hasReadEpoch = false;
  /** The end of the piece for which the loop has first read the epoch. */
  #epochPieceEnd: Point | null = null;
  /** The code takes all its points as one chunk, so its loop has no speed per point. */
  #isOneChunk = false;
  /** The end of the last run of quick points. */
  #runEnd: Point;

  constructor(task: TaskState, sizer: CallSizer, stopwatch: Stopwatch) {
    const { commitEvery, maxAttempts } = task.options.order.options;
    this.#task = task;
    this.#sizer = sizer;
    this.stopwatch = stopwatch;
    this.#start = task.cursor.begun;
    this.#runEnd = this.#start;
    this.#commitEvery = commitEvery;
    // Without a second attempt, the good points of a failed call would fail with the bad one.
    this.#pointsMax = maxAttempts === 1 ? 1 : Math.ceil(commitEvery / 2);
  }

  /** Whether the code may have named something by the epoch. */
  get isLast(): boolean {
    return this.#hasReadEpoch || (this.#epochPieceEnd !== null && !this.#sizer.fencesPieces);
  }

  /** The number of points that a call is expected to take. */
  get plannedPoints(): number {
    const { plannedPoints, piece } = this.#sizer;
    return Math.min(plannedPoints, Math.max(piece, this.#pointsMax));
  }

  /** Whether the code skips points. Its loop then gets the end of the task, so that it can skip there at once. */
  get skips(): boolean {
    return this.#sizer.skips;
  }

  /** The first point that the call cannot pass without being acknowledged. */
  get endMax(): Point {
    const { acknowledged } = this.#task.cursor;
    return this.fixedEnd ?? acknowledged + (this.#takesRest ? this.#commitEvery : this.#pointsMax);
  }

  /** The most rows in a batch. They follow the plan, unless the job has a `commitEvery` of its own. */
  get batchRowsMax(): number {
    if (this.#commitEvery !== WORK_COMMIT_EVERY || this.#takesRest) return this.#commitEvery;
    return Math.max(BATCH_ROWS_MIN, this.plannedPoints);
  }

  takesChunks(size: number): void {
    this.#isOneChunk = this.fixedEnd === this.#start + size && (size === 1 || size !== this.#sizer.piece);
    if (!this.#isOneChunk) this.#sizer.piece = size;
  }

  skipped(): void {
    this.#sizer.skips = true;
  }

  readEpoch(isLoopOpen: boolean): void {
    const { cursor } = this.#task;
    if (isLoopOpen && cursor.begun > this.#start) {
      this.#epochPieceEnd ??= cursor.begun;
      this.#sizer.fencesPieces ||= this.#epochPieceEnd < cursor.begun;
      return;
    }
    if (this.#hasReadEpoch) return;
    this.#hasReadEpoch = true;
    this.#takesRest = cursor.begun === this.#start && this.fixedEnd === null;
    // The rows of earlier calls must not wait in this call's output, or their points would fill its window.
    if (this.#takesRest && cursor.heldPoints > 0) cursor.report();
  }

  /** Fixes the end, and returns it. */
  fixEnd(): Point {
    const { cursor, options } = this.#task;
    if (this.#takesRest && options.sizer !== undefined) options.sizer.fixesRest = true;
    this.fixedEnd ??= cursor.reserve(this.#plannedEnd());
    return this.fixedEnd;
  }

  /** Whether this point is part of a run, so that it is reserved, and `isDue` need not be asked. */
  isInRun(point: Point): boolean {
    return point < this.#runEnd && this.fixedEnd === null && !this.stopwatch.waits;
  }

  /** Whether the loop must end before the piece up to `end`. The call has unacknowledged points. */
  isDue(end: Point): boolean {
    const { cursor, data, options } = this.#task;
    if (end > this.endMax) return true;
    if (this.fixedEnd !== null) return false;
    // The last piece of a retry is the one at which the attempt before it has failed.
    if (options.order.attempts > 0 && end >= options.progress.endSeen) return true;
    if (this.#takesRest) return false;
    // One more piece shows whether the code reads the epoch for each.
    if (this.#epochPieceEnd === cursor.begun && !this.#sizer.fencesPieces) return false;
    const bytes = data?.heldBytes ?? 0;
    const points = cursor.begun - cursor.acknowledged;
    this.stopwatch.read();
    if (bytes >= CALL_BYTES_MAX || this.#sizer.isDue(points, this.stopwatch, bytes >= OUTPUT_SEAL_BYTES)) return true;
    if (end === cursor.begun + 1) this.#planRun(points);
    return false;
  }

  /** Measures a call that has returned. @param isExact whether its points were acknowledged one by one */
  returned(isExact: boolean): void {
    const { cursor, options } = this.#task;
    const call = this.stopwatch.stop();
    const points = cursor.begun - this.#start;
    if (points === 0) return;
    const { setUpMs, loopMs, tailMs, waits } = call;
    if (this.#isOneChunk)
      this.#sizer.finished(points, { setUpMs, loopMs: 0, waits: false, tailMs: loopMs + tailMs, tailWaits: waits });
    else this.#sizer.finished(points, { ...call, waits: waits && !isExact });
    if (waits && !isExact) options.waits?.setUp(options.order, setUpMs + tailMs, loopMs, performance.now());
  }

  /** A run stays within the plan, and leaves the last point of the task to `isDue`. */
  #planRun(points: number): void {
    const { cursor, options } = this.#task;
    const { loopMs, waits } = this.stopwatch;
    if (points <= QUICK_POINTS_MIN || loopMs >= points * QUICK_POINT_MS || waits) return;
    const planned = this.#sizer.plannedPoints - points;
    const size = planned > 0 ? Math.min(planned, QUICK_RUN_POINTS) : QUICK_RUN_POINTS;
    this.#runEnd = cursor.reserve(Math.min(cursor.begun + size, this.endMax, options.progress.endSeen - 1));
  }

  #plannedEnd(): Point {
    const { cursor, options } = this.#task;
    const { piece } = this.#sizer;
    const { limit, end: taskEnd } = options.progress;
    const wanted = this.#takesRest ? this.endMax : cursor.acknowledged + this.plannedPoints;
    // The code may work on these points at once, and a crash counts only those that are claimed.
    const end = Math.min(wanted, Math.max(limit, cursor.begun), taskEnd);
    const isShared = options.order.attempts > 0 && end === taskEnd && end - piece > cursor.acknowledged;
    return isShared ? end - piece : end;
  }
}
