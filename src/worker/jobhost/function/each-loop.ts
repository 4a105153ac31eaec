/**
 * EachLoop: runs `task.each` of a Client in the loop of functions, so that both treat their calls alike.
 *
 * Unlike a function, a call uses the signal and the `take` of its task, which cannot tell the calls apart. So a `take`
 * that waits pauses all time limits. And no call that ends after a stop counts if the code has used that signal, or may
 * have caught the rejection of a `take`.
 */

import { setImmediate as nextTurn } from 'node:timers/promises';
import { must } from '../../../base/assert.ts';
import { isThenable } from '../../../base/async/thenable.ts';
import type { Units } from '../../../base/services/spending.ts';
import type { Point } from '../../../base/types.ts';
import { type Fidelity, isPlainRows, isRow, PlainRows } from '../../../data/rows/plain-rows.ts';
import { rowsOf } from '../../../jobtype/calls/answers.ts';
import type { FunctionCallee, Series } from '../../../jobtype/calls/function-callee.ts';
import type { CallTimeout, CallTimer } from '../../../jobtype/calls/task-window.ts';
import type { PointCall, TaskContext } from '../../../jobtype/client.ts';
import type { Taken } from '../../../jobtype/meter.ts';
import { nodeStop } from '../protocol/node-stop.ts';
import { FunctionLoop, type FunctionTask } from './function-loop.ts';
import type { CopiedTable } from './open-series.ts';

type ReadRow = (index: number) => unknown;
type CopyTable = (table: unknown) => CopiedTable;

export interface EachLoopOptions {
  /** The task as the loop sees it. Its signal and its `take` do not count as used by the code. */
  readonly task: FunctionTask;
  /** The class of the Client, or the function of a runner. */
  readonly type: object;
  /** The folder of sent code, or null. */
  readonly directory: string | null;
  readonly fidelity: Fidelity;
  /** Whether each call is a series of its own, so that the steps of a task do not depend on time. */
  readonly isStepped: boolean;
  readonly rowsIn: (batch: NonNullable<Series['batches']>[number]) => Promise<ReadRow>;
  /** Called when a call first returns a table, since Arrow takes longer to load than most tasks run. */
  readonly loadCopyTable: () => Promise<CopyTable>;
  /** Whether the code has the means to notice a stop. */
  readonly isWatching: () => boolean;
  /** Returns an error if the code has misused its task. No further call counts, since it may have caught that error. */
  readonly misuse: () => Error | null;
}

/** The types whose code has called `take`. Their calls take no turn implicitly. */
const takingTypes = new WeakSet<object>();

export class EachLoop implements FunctionCallee {
  readonly #options: EachLoopOptions;
  readonly #call: (call: PointCall<never>) => unknown;
  /** The series in progress, each with the function that resolves it. */
  readonly #open = new Map<Series, () => void>();
  /** The series whose implicit turns a `take` of the code can still replace. */
  readonly #untaken = new Set<Series>();
  readonly #timers = new Set<CallTimer>();
  /** The rejections of `take` that no call has thrown yet. */
  readonly #rejections = new Set<unknown>();
  #waitingCount = 0;
  #copyTable: CopyTable | null = null;

  constructor(call: (call: PointCall<never>) => unknown, options: EachLoopOptions) {
    this.#call = call;
    this.#options = options;
  }

  /** Resolves when all points are settled. @throws what ends the task before that */
  async run(): Promise<void> {
    const { task, type, directory, isStepped, misuse } = this.#options;
    const loop = new FunctionLoop(this, directory, { isStepped, copy: (answer) => this.#copy(answer) });
    loop.takesItself = takingTypes.has(type);
    const openWindow: FunctionTask['openWindow'] = () => {
      const window = task.openWindow();
      return { ...window, timeout: this.#pausable(window.timeout) };
    };
    // Abandon running calls at the cut-off, since finished calls are settled only when their series ends.
    const unlisten = nodeStop.listen((step) => step === 'cut-off' && this.abandon());
    try {
      await loop.work(Object.create(task, { openWindow: { value: openWindow } }));
    } finally {
      unlisten();
    }
    if (misuse() !== null) throw misuse();
  }

  /** The `take` of the task while its calls are in progress. */
  async take(estimate?: Units): Promise<Taken> {
    const [series] = this.#untaken;
    const { take }: Pick<TaskContext, 'take'> = series ?? this.#options.task;
    if (series !== undefined) this.#untaken.delete(series);
    takingTypes.add(this.#options.type);
    this.#countWaiting(1);
    try {
      return await take(estimate);
    } catch (thrown) {
      if (!(thrown instanceof DOMException)) throw thrown;
      // All rejections of a stop are the same object, and only a copy shows which of them a call has thrown.
      const rejection = new DOMException(thrown.message, thrown.name);
      this.#rejections.add(rejection);
      throw rejection;
    } finally {
      this.#countWaiting(-1);
    }
  }

  call(series: Series): Promise<void> {
    return new Promise<void>((resolve, reject) => {
      this.#open.set(series, resolve);
      this.#untaken.add(series);
      this.#callAll(series).then(resolve, reject);
    }).finally(() => {
      this.#open.delete(series);
      this.#untaken.delete(series);
    });
  }

  /** Fails the calls in progress. A promise cannot be cancelled, so their later answers are ignored. */
  abandon(): void {
    for (const [series, resolve] of this.#open) {
      series.threw(series.signal.reason);
      this.#open.delete(series);
      resolve();
    }
  }

  async #callAll(series: Series): Promise<void> {
    const { start, end, signal } = series;
    const { misuse } = this.#options;
    const called = this.#call;
    const nextRow = series.batches === null ? null : await this.#rowsOf(series.batches);
    // Use the wall clock, so that a machine that wakes from sleep checks its lease before the next call.
    const begunAt = Date.now();
    for (let point = start; point < end && !signal.aborted; point++) {
      const call = new Call(point, nextRow?.(), signal);
      try {
        const returned = called(call);
        const value = isThenable(returned) ? await returned : returned;
        if (isTable(value)) this.#copyTable ??= await this.#options.loadCopyTable();
        // Other calls may be about to throw their rejections.
        if (this.#rejections.size > 0) await nextTurn();
        if (!this.#open.has(series)) return;
        if (misuse() !== null) throw misuse();
        if (signal.aborted && (Call.isWatching(call) || this.#mayHaveSeenStop())) throw signal.reason;
        series.returned(value);
      } catch (thrown) {
        this.#rejections.delete(thrown);
        if (this.#open.has(series)) series.threw(misuse() ?? thrown);
        return;
      }
      if (Math.abs(Date.now() - begunAt) > series.budgetMs) return;
    }
  }

  /** Whether any call may have returned early, because it has noticed the stop of the task. */
  #mayHaveSeenStop(): boolean {
    const { task, isWatching } = this.#options;
    return task.signal.aborted && (isWatching() || this.#rejections.size > 0);
  }

  /** Copies the rows or the table that a call returned. Any other value is stored in the column `result`. */
  #copy(answer: unknown): PlainRows | CopiedTable {
    if (isTable(answer)) return must(this.#copyTable, 'it is loaded before a table is answered')(answer);
    return new PlainRows(rowsOf(answer, 'result', isEmittedRow), this.#options.fidelity);
  }

  /** Returns a function that gives the next row each time. */
  async #rowsOf(batches: NonNullable<Series['batches']>): Promise<() => unknown> {
    const readers = await Promise.all(batches.map(this.#options.rowsIn));
    let index = 0;
    let at = 0;
    return () => {
      for (; at === batches[index]!.numRows; at = 0) index++;
      return readers[index]!(at++);
    };
  }

  /** Wraps the time limit, so that its timers follow the waits of all calls. */
  #pausable(timeout: CallTimeout): CallTimeout {
    return {
      get ms() {
        return timeout.ms;
      },
      start: (...given) => {
        const timer = timeout.start(...given);
        timer.isPaused = this.#waitingCount > 0;
        this.#timers.add(timer);
        const cancel = (): void => {
          this.#timers.delete(timer);
          timer.cancel();
        };
        return { isPaused: false, cancel };
      },
    };
  }

  #countWaiting(added: 1 | -1): void {
    const wasWaiting = this.#waitingCount > 0;
    this.#waitingCount += added;
    if (wasWaiting !== this.#waitingCount > 0) for (const timer of this.#timers) timer.isPaused = !wasWaiting;
  }
}

class Call implements PointCall<never> {
  readonly point: Point;
  readonly row: never;
  readonly #signal: AbortSignal;
  #isWatching = false;

  constructor(point: Point, row: unknown, signal: AbortSignal) {
    // V8 holds a point as a double, with which `%` in job code is several times slower. `trunc` makes it an integer.
    this.point = Math.trunc(point);
    this.row = row as never;
    this.#signal = signal;
  }

  static isWatching(call: Call): boolean {
    return call.#isWatching;
  }

  get signal(): AbortSignal {
    this.#isWatching = true;
    return this.#signal;
  }
}

function isTable(answer: unknown): boolean {
  return typeof answer === 'object' && answer !== null && !isPlainRows(answer);
}

/** `emit` also takes an object whose `toJSON` returns a row, such as a row of Arrow or an entity of an ORM. */
function isEmittedRow(value: unknown): value is object {
  if (isRow(value)) return true;
  const toJSON = (value as { readonly toJSON?: unknown } | null | undefined)?.toJSON;
  return typeof toJSON === 'function' && !ArrayBuffer.isView(value) && isRow(toJSON.call(value));
}
