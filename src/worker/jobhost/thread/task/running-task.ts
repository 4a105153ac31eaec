/**
 * RunningTask: runs the code of one attempt, and decides when its points are done.
 *
 * The points of a Client are done when `work` returns. When a commit is due, its loop ends, and `work` is called again
 * for the next points. So whatever the code does after its loop precedes the commit, such as a flush or the end of a
 * transaction. If a call throws, none of its points is done, except those that it has acknowledged itself.
 *
 * Bundled job types, pipelines, dry runs and exactly-once jobs get their whole task in one call (piece-loop.ts).
 */

import { assert, must } from '../../../../base/assert.ts';
import type { RequestTimeout } from '../../../../base/outbound/request-timeout.ts';
import type { Epoch, JobId, Point, Range } from '../../../../base/types.ts';
import { NO_POINT_TAKEN } from '../../../../jobtype/work-mistakes.ts';
import type { RefusedRowsError } from '../../protocol/refused-rows.ts';
import type { CallTimers } from '../../protocol/work-timer.ts';
import { CallBounds } from './call-bounds.ts';
import { CallSizer, COMPUTING_CALL_MS } from './call-sizer.ts';
import { CallStopwatch, STOPPED_WATCH } from './call-stopwatch.ts';
import type { CombinedEmits } from './combined-emits.ts';
import type { LateEmitWatch } from './late-emits.ts';
import type { Performer } from './task-each.ts';
import { type RunningTaskOptions, TaskState } from './task-state.ts';
import { CallState, WorkCall } from './work-call.ts';

export type Combine = (task: TaskState) => CombinedEmits;

interface Performance extends Performer {
  /** Whether the code gets plain values. Defaults to false. */
  readonly isPlain?: boolean;
  /** Makes the combiner of a call, if the job's Master takes combined rows. */
  readonly combine?: Combine | undefined;
  readonly lateEmits?: LateEmitWatch | undefined;
  /** Whether the sizes of the calls must not depend on time, as in a test. They then double. Defaults to false. */
  readonly isRepeatable?: boolean;
}

export interface TaskEnding {
  readonly ending: 'complete' | 'release' | 'fail';
  readonly error: string;
}

/**
 * The first calls of a computation are short and cold. Reporting each would cost an output, and show the leader a speed
 * at which it splits the task in vain.
 */
const COMPUTING_GAP_MS = COMPUTING_CALL_MS / 2;

/** Read once, since the test of a job type may fake the timers later. */
const { setImmediate } = globalThis;

export class RunningTask {
  readonly job: JobId;
  readonly epoch: Epoch;
  readonly end: Point;
  readonly #task: TaskState;
  /** The last call of `work`; null before the first. */
  #call: CallState | null = null;
  /** Whether the code has waited for anything but Polaris in its last call. Without a stopwatch, that is assumed. */
  #hasWaited = true;

  constructor(options: RunningTaskOptions) {
    const { order } = options;
    assert(order.start <= order.cursor && order.cursor < order.end, 'a task has unacknowledged points when it starts');
    this.job = order.job;
    this.epoch = order.epoch;
    this.end = order.end;
    this.#task = new TaskState(options);
  }

  /**
   * Calls the code until the task is over, and waits for its emits. `finish` acknowledges the last call.
   * @throws what the code throws, or the error of an emit that it has not awaited
   */
  async perform(work: (task: WorkCall) => unknown, performance: Performance = {}): Promise<void> {
    const task = this.#task;
    const { isPlain = false, lateEmits, isRepeatable = false } = performance;
    const { order, sizer: shared, isBundled, isWhole } = task.options;
    task.values.isPlain = isPlain;
    const isOneCall = isBundled || isWhole || order.options.dryRun || order.options.delivery === 'exactly-once';
    // The calls of a retry double.
    const attempts = isRepeatable ? 1 : order.attempts;
    const sizer = attempts > 0 ? new CallSizer(attempts) : (shared ?? new CallSizer());
    // The code may work on its points before its loop, but the grant has claimed few of them, or with at-most-once none.
    const firstPoints = shared?.fixesRest === true ? order.options.commitEvery : 1;
    if (!isOneCall && !task.cursor.hasRoom(task.cursor.pieceEnd(firstPoints))) {
      task.cursor.takes(task.cursor.pieceEnd(firstPoints) - task.cursor.begun);
      if (!(await task.awaitRoom(firstPoints))) return;
    }
    try {
      do {
        const bounds = isOneCall
          ? null
          : new CallBounds(task, sizer, isRepeatable ? STOPPED_WATCH : new CallStopwatch());
        await this.#performCall(work, this.#begin(bounds, performance));
      } while (this.#hasNextCall() && (await this.#prepareNextCall()));
    } catch (thrown) {
      shared?.failed();
      throw thrown;
    } finally {
      await task.closeInput();
    }
    if (lateEmits !== undefined && this.#call?.loop.state === 'exhausted')
      await task.mistakes.awaitLateEmits(lateEmits, this.#hasWaited, () => task.mustStop());
  }

  protected createContext(call: CallState): WorkCall {
    return new WorkCall(call);
  }

  /** Acknowledges the points of a call that has returned. */
  protected acknowledgeCall(): void {
    const { cursor } = this.#task;
    const { each = null, bounds } = this.#call ?? {};
    if (each === null) cursor.acknowledge(cursor.begun, bounds?.stopwatch.waits === false ? COMPUTING_GAP_MS : 0);
    cursor.skip();
  }

  /** The code has returned: acknowledges all points that it has finished, and tells how the attempt ended. */
  finish(): TaskEnding {
    const task = this.#task;
    const { cursor } = task;
    const { order, progress } = task.options;
    if (this.#isInterrupted) {
      this.#exposeFixedPoints();
      return { ending: 'release', error: '' };
    }
    // A dry run describes its points instead of taking them, so skip to the end.
    if (order.options.dryRun && !task.mustStop()) cursor.nextPoint = progress.end;
    this.acknowledgeCall();
    if (this.#call?.loop.state === 'stopped') this.#exposeFixedPoints();
    if (cursor.acknowledged === progress.end) return { ending: 'complete', error: '' };
    if (cursor.acknowledged > cursor.first || task.mustStop()) return { ending: 'release', error: '' };
    return { ending: 'fail', error: NO_POINT_TAKEN };
  }

  /** Ends the outputs: those of unacknowledged points are discarded. */
  close(): void {
    this.#task.data?.close();
  }

  /** Aborts the signal and ends all waits. */
  stop(): void {
    this.#task.stop();
  }

  get stopped(): boolean {
    return this.#task.mustStop();
  }

  /** The committed cursor or the end moved: wakes code that waits for it. */
  wake(): void {
    this.#task.cursor.wake();
  }

  get timeouts(): CallTimers {
    return this.#task.timeouts;
  }

  get requestTimeout(): RequestTimeout {
    return this.#task.requestTimeout;
  }

  /**
   * Set if `perform` has thrown, and rows of acknowledged points are lost. The task must then fail, even if it was
   * stopped.
   */
  get unhandledRefusal(): RefusedRowsError | null {
    return this.#task.mistakes.unhandledRefusal;
  }

  get hasProgress(): boolean {
    return this.#task.cursor.hasAcknowledged;
  }

  /** Whether the code has taken its points through a window, which awaits all its calls. */
  get hasWindow(): boolean {
    return this.#task.hasWindow;
  }

  /** Whether work that the code has not awaited would belong to acknowledged points. */
  get mayHaveStrayWork(): boolean {
    const { hasWindow, cursor, isStopped } = this.#task;
    return !hasWindow && cursor.hasAcknowledged && !isStopped;
  }

  /** The points that the code is working on: the current piece, or those of a window. Undefined outside a loop. */
  get workedPoints(): Range | undefined {
    const { cursor, hasWindow, options } = this.#task;
    const loop = this.#call?.loop;
    if (loop === undefined || !cursor.isWorking || loop.state === 'exhausted') return undefined;
    const start = hasWindow ? cursor.acknowledged : Math.max(loop.pieceStart, cursor.acknowledged);
    const { scattered } = options;
    return scattered
      ? { start: scattered[start]!, end: scattered[cursor.begun - 1]! + 1 }
      : { start, end: cursor.begun };
  }

  #begin(bounds: CallBounds | null, performance: Performance): CallState {
    const task = this.#task;
    // A call without bounds acknowledges each piece alone, so it has nothing to combine.
    const combined = (bounds && performance.combine?.(task)) ?? null;
    task.cursor.beforeAcknowledge = combined && (() => combined.write());
    task.values.forgetTables();
    this.#call = new CallState(task, bounds, performance, combined);
    return this.#call;
  }

  async #performCall(work: (task: WorkCall) => unknown, call: CallState): Promise<void> {
    const task = this.#task;
    const { mistakes, cursor } = task;
    mistakes.workBegan();
    try {
      mistakes.workReturned(await work(this.createContext(call)));
      if (call.each !== null) await call.each.ended;
      if (!call.emits.isSettled) await call.emits.settle();
      call.emits.flush();
      if (!call.emits.isSettled) await call.emits.settle();
    } catch (thrown) {
      call.stopwatch.stop();
      const isAfterLoop = call.loop.state === 'exhausted' || call.each?.hasSucceeded === true;
      // Calls that the code has not awaited must not outlive their task.
      await call.each?.ended.catch(() => {});
      // While a call has points that run again, its error is theirs.
      const followsDonePoints = cursor.acknowledged > call.first && (call.bounds === null || !cursor.isWorking);
      mistakes.workThrew(thrown, task.mustStop(), isAfterLoop && followsDonePoints);
      this.#exposeFixedPoints();
      await mistakes.workEnded();
      await call.loop.rejections?.close();
      throw thrown;
    }
    call.bounds?.returned(call.each !== null);
    this.#hasWaited = call.bounds === null || call.stopwatch.waits || call.stopwatch.tailWaits;
    // The points of an interrupted call run again, so its late emits lose nothing.
    if (!this.#isInterrupted) call.end();
    const refusal = await mistakes.workEnded();
    if (refusal !== null) throw refusal;
    await call.loop.rejections?.close();
    if (call.endedAt !== null) mistakes.finished();
  }

  /** Whether the call has ended because a commit is due, and its task has further points. */
  #hasNextCall(): boolean {
    const { cursor, options } = this.#task;
    const { bounds, loop, each, endedAt } = must(this.#call, 'a call has returned');
    if (bounds === null || bounds.isLast || endedAt === null || this.#task.mustStop()) return false;
    if (each !== null && (bounds.fixedEnd === null || cursor.isWorking)) return false;
    const reached = Math.max(cursor.begun, cursor.nextPoint ?? cursor.begun);
    const isOver = loop.state === 'exhausted' || reached >= (bounds.fixedEnd ?? options.progress.end);
    return isOver && cursor.pieceEnd(1) > cursor.begun;
  }

  /** Acknowledges the last call, and waits for room. Resolves with false unless the next call will get a point. */
  async #prepareNextCall(): Promise<boolean> {
    const task = this.#task;
    const { cursor } = task;
    this.acknowledgeCall();
    cursor.reportIfDue();
    // Code that only computes would otherwise keep a runner from reporting, and hide a rejection that it has left.
    await new Promise((resolve) => setImmediate(resolve));
    while (cursor.pieceEnd(1) > cursor.begun && !cursor.hasRoom(cursor.begun + 1)) {
      if (!(await task.awaitRoom(1))) return false;
      cursor.skip();
    }
    return !task.mustStop() && cursor.reserve(cursor.begun + 1) > cursor.begun;
  }

  /** Whether the points of the last call may be unfinished, or its rows may be of points that it did not get. */
  get #isInterrupted(): boolean {
    const call = this.#call;
    if (call === null || call.endedAt !== null) return false;
    const isCutShort = call.loop.state === 'stopped' && call.bounds?.fixedEnd != null;
    return (
      call.loop.isInterrupted || (isCutShort && (call.hasEmittedAfterStop || this.#task.cursor.begun === call.first))
    );
  }

  /** Counts all points of a call with a fixed end as begun, since the code may have worked on them outside its loop. */
  #exposeFixedPoints(): void {
    const end = this.#call?.bounds?.fixedEnd;
    if (end != null && this.#call?.each === null) this.#task.cursor.expose(end);
  }
}
