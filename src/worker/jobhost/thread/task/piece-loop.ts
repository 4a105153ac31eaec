/**
 * PieceLoop: gives the loops of one call of `work` their pieces, which are single points or ranges.
 *
 * A call with bounds acknowledges nothing here, and its loop ends when a commit is due. Without bounds, asking for a
 * piece acknowledges the one before it. That suits code which finishes each piece before it takes the next: bundled job
 * types, pipelines, and code that writes to a fenced sink. Their last piece is acknowledged only when `work` returns,
 * so that an error after the loop has a point to fail.
 */

import { PolarisError } from '../../../../base/errors.ts';
import type { Point, Range } from '../../../../base/types.ts';
import type { CallBounds } from './call-bounds.ts';
import { EarlyRejections } from './early-rejections.ts';
import type { PendingEmits } from './pending-emits.ts';
import type { TaskState } from './task-state.ts';

/** Begins the next piece. Gives null after the last one. It returns a promise only if it must wait. */
export type Advance = (size: number) => Range | null | Promise<Range | null>;

/**
 * - `open`: the code has asked for no piece yet, or works on one.
 * - `left`: a `break` or an error has ended the loop.
 * - `exhausted`: the code has had all pieces of its call.
 * - `stopped`: the task must stop.
 */
export type LoopState = 'open' | 'left' | 'exhausted' | 'stopped';

const DONE = { done: true, value: undefined } as const;

export class PieceLoop {
  state: LoopState = 'open';
  /** The first point of the last piece that the code got. */
  pieceStart: Point;
  /** The call has returned, so code that it has left running gets no further piece. */
  isClosed = false;
  /** Null until the loop waits while it has unacknowledged points. */
  rejections: EarlyRejections | null = null;
  readonly #task: TaskState;
  readonly #bounds: CallBounds | null;
  readonly #emits: PendingEmits;
  /** Throws if the code may not loop. */
  readonly #check: () => void;

  constructor(task: TaskState, bounds: CallBounds | null, emits: PendingEmits, check: () => void) {
    this.#task = task;
    this.#bounds = bounds;
    this.#emits = emits;
    this.#check = check;
    this.pieceStart = task.cursor.begun;
  }

  /** Whether the code may have left its unacknowledged points unfinished. */
  get isInterrupted(): boolean {
    const { isDenied, isStopped, isWatching, cursor } = this.#task;
    const isFinished = this.#bounds === null && this.state === 'exhausted';
    return (isDenied || (isStopped && isWatching && !isFinished)) && cursor.isWorking;
  }

  iterate<T>(size: number, shape: (range: Range) => T): AsyncIterableIterator<T> {
    const advance = this.advancer(size);
    const resultOf = (piece: Range | null): IteratorResult<T> =>
      piece === null ? DONE : { done: false, value: shape(piece) };
    return {
      next: async () => {
        const piece = advance(size);
        return resultOf(piece instanceof Promise ? await piece : piece);
      },
      return: async () => {
        this.leave();
        return DONE;
      },
      [Symbol.asyncIterator]() {
        return this;
      },
    };
  }

  /** Returns the step of one loop. @param usualSize the size of its pieces, as far as it is known */
  advancer(usualSize: number): Advance {
    let isPending = false;
    const settled = (): void => {
      isPending = false;
    };
    this.#announce(usualSize);
    return (size) => {
      if (isPending) throw new PolarisError('BAD_OPTION', 'next() was called again before the last call resolved');
      this.#check();
      const piece = this.#emits.isSettled ? this.#next(size) : this.#emits.settle().then(() => this.#next(size));
      if (!(piece instanceof Promise)) return piece;
      isPending = true;
      return this.waitFor(piece).finally(settled);
    };
  }

  /** Wraps a wait of the loop for Polaris, which a plain loop would not have. */
  waitFor<T>(wait: Promise<T>): Promise<T> {
    if (this.#bounds === null) return wait;
    const excluded = this.#bounds.stopwatch.excluding(wait);
    if (!this.#task.cursor.isWorking) return excluded;
    this.rejections ??= new EarlyRejections();
    return this.rejections.during(excluded);
  }

  /** Records a `break` or an error. A second loop may go on after it. */
  leave(): void {
    if (this.state === 'open') this.state = 'left';
  }

  #announce(size: number): void {
    this.#task.cursor.takes(Math.max(size, this.#bounds?.plannedPoints ?? 0));
  }

  #next(size: number): ReturnType<Advance> {
    if (this.isClosed) return null;
    if (this.isInterrupted) return this.#end('stopped');
    return this.#bounds === null ? this.#nextAlone(size) : this.#nextWithin(this.#bounds, size);
  }

  #nextAlone(size: number): ReturnType<Advance> {
    const { cursor, options } = this.#task;
    const isLast = cursor.nextPoint === null && cursor.pieceEnd(size, options.progress.endSeen) === cursor.begun;
    if (isLast) return this.#end('exhausted');
    cursor.acknowledge();
    cursor.skip();
    return this.#beginNext(size);
  }

  #nextWithin(bounds: CallBounds, size: number): ReturnType<Advance> {
    const { cursor } = this.#task;
    if (this.state === 'exhausted') return null;
    const { begun } = cursor;
    if (size === 1 && bounds.isInRun(begun) && cursor.isWorking && cursor.hasRoom(begun + 1))
      return this.#begin(begun + 1);
    if (cursor.nextPoint !== null && !this.#skipWithin(bounds, cursor.nextPoint)) return this.#end('exhausted');
    const end = this.#pieceEnd(size);
    if (end === cursor.begun) return this.#end('exhausted');
    if (cursor.isWorking) return bounds.isDue(end) ? this.#end('exhausted') : this.#beginNext(size);
    // This is the first piece, or the code has acknowledged the others itself. So the loop delays no commit.
    bounds.stopwatch.lap();
    cursor.reportIfDue();
    return this.#beginNext(size);
  }

  /** Skips the points before `target`. Returns false if the call must return before the next point can begin. */
  #skipWithin(bounds: CallBounds, target: Point): boolean {
    const { cursor, options } = this.#task;
    const isBeyond = target >= (bounds.fixedEnd ?? options.progress.end);
    // A call that gets no point keeps some of the skipped ones, so that it can emit after its loop.
    if (cursor.isWorking || isBeyond) return cursor.pass(bounds.endMax) && !isBeyond;
    cursor.skip();
    return true;
  }

  #pieceEnd(size: number, taskEnd = this.#task.options.progress.endSeen): Point {
    const { cursor } = this.#task;
    return Math.max(cursor.begun, cursor.pieceEnd(size, this.#bounds?.fixedEnd ?? taskEnd));
  }

  #beginNext(size: number): ReturnType<Advance> {
    const end = this.#pieceEnd(size);
    return this.#task.cursor.hasRoom(end) ? this.#begin(end) : this.#awaitRoom(size);
  }

  async #awaitRoom(size: number): Promise<Range | null> {
    const { cursor, options } = this.#task;
    // A split may have lowered the end since it was last seen, and no claim passes the new one.
    let end = this.#pieceEnd(size, options.progress.end);
    for (; !cursor.hasRoom(end); end = this.#pieceEnd(size, options.progress.end)) {
      if (end === cursor.begun) return this.#end('exhausted');
      // The code may have taken pieces of another size from a second iterator meanwhile.
      this.#announce(size);
      if (this.#task.mustStop() || !(await this.#task.awaitRoom(end - cursor.begun))) return this.#end('stopped');
      if (this.isClosed) return null;
      cursor.skip();
    }
    return this.#begin(end);
  }

  #begin(end: Point): Range | null {
    if (this.#task.mustStop()) return this.#end('stopped');
    const piece = this.#task.cursor.begin(end);
    if (piece === null) return this.#end('exhausted');
    this.state = 'open';
    this.pieceStart = piece.start;
    return piece;
  }

  #end(state: LoopState): null {
    this.state = state;
    this.#bounds?.stopwatch.loopEnded();
    return null;
  }
}
