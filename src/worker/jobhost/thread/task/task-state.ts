/**
 * TaskState: what the calls of `work` in one attempt share. That is the position, the stop, the outputs, the input's
 * reader and the meter.
 *
 * Code that has asked for the signal may leave a point early when it aborts, and that looks like the end of the point.
 * So after the abort, only an explicit `acknowledge` or `commit` of such code acknowledges. After a rejected `take` not
 * even these do: the call that the point needs was never made.
 */

import { PolarisError } from '../../../../base/errors.ts';
import { RequestTimeout } from '../../../../base/outbound/request-timeout.ts';
import type { TaskServices } from '../../../../base/services/services.ts';
import type { Units } from '../../../../base/services/spending.ts';
import type { NodeId, Point } from '../../../../base/types.ts';
import type { Fidelity } from '../../../../data/rows/plain-rows.ts';
import type { FunctionCallee, FunctionMetadata } from '../../../../jobtype/calls/function-callee.ts';
import { Meter, type Taken } from '../../../../jobtype/meter.ts';
import type { TaskOrder } from '../../../../protocol/wire/messages.ts';
import type { JobOptions } from '../../../../state/model/job-types.ts';
import { CallTimers } from '../../protocol/work-timer.ts';
import type { TaskData } from '../data/task-data.ts';
import type { CallSizer } from './call-sizer.ts';
import { InputCursor } from './input-cursor.ts';
import { MistakeWatch, type MistakeWatchOptions } from './mistake-watch.ts';
import { TaskCursor, type TaskCursorOptions } from './task-cursor.ts';
import { TaskValues } from './task-values.ts';
import type { WaitSampler } from './wait-sampler.ts';

type RareOption = 'pointsPerSecond' | 'rate' | 'dryRun' | 'checkpoints' | 'taskTimeoutMs' | 'maxAttempts';

/** The part of an order that job code can observe. */
export type WorkOrder = Omit<TaskOrder, 'name' | 'claimed' | 'options' | 'input' | 'checkpoint'> & {
  readonly options: Pick<JobOptions, 'delivery' | 'commitEvery'> &
    Partial<Pick<JobOptions, RareOption | 'commitIntervalMs'>>;
};

export interface RunningTaskOptions extends TaskCursorOptions, MistakeWatchOptions {
  readonly order: WorkOrder;
  readonly worker: NodeId;
  /** Absent if the worker cannot tell the leader what its tasks wait for. */
  readonly waits?: WaitSampler | undefined;
  /** Has the measurements of the job's earlier tasks. Without it, the task measures from scratch. */
  readonly sizer?: CallSizer | undefined;
  /** Returns a secret by name. Absent if the worker has no secrets. */
  readonly secret?: ((name: string) => string) | undefined;
  /** Creates the access to input and outputs, when the code first needs it; null when the worker supports none. */
  readonly data: ((signal: AbortSignal) => TaskData) | null;
  /** Returns the lease's meter when the code first calls `take`. Without it, calls are neither delayed nor reported. */
  readonly meter?: (() => Meter) | undefined;
  /** Content hash of the job type. */
  readonly codeHash: string;
  /** Whether the whole range is processed as a unit, as in a pipeline. */
  readonly isWhole: boolean;
  /** Tracks the services that the task calls. Without it, points cannot be deferred. */
  readonly services?: TaskServices | null;
  /** Opens the job's Python function. Absent if the worker runs no sent code. */
  readonly openPython?: ((metadata: FunctionMetadata) => Promise<FunctionCallee>) | undefined;
  /** The point of each place, if the task spans done gaps (scattered-task.ts). */
  readonly scattered?: readonly Point[];
}

export class TaskState {
  readonly options: RunningTaskOptions;
  readonly cursor: TaskCursor;
  readonly mistakes: MistakeWatch;
  readonly values: TaskValues;
  /** The code has the means to notice that the task must stop. */
  isWatching = false;
  /** A `take` was rejected, so the points in progress are not done. */
  isDenied = false;
  /** The code has called `openWindow`. Its window knows which calls were denied, and acknowledges the others. */
  hasWindow = false;
  /** Null until the code uses its input or emits. */
  data: TaskData | null = null;
  /** Created when it is first needed: small tasks end before they could use it. */
  #abort: AbortController | null = null;
  #isStopped = false;
  #input: InputCursor | null = null;
  #meter: Meter | null = null;
  #timeouts: CallTimers | null = null;
  #requestTimeout: RequestTimeout | null = null;

  constructor(options: RunningTaskOptions) {
    this.options = options;
    this.cursor = new TaskCursor(options, () => this.mustStop());
    this.mistakes = new MistakeWatch(options, this.cursor);
    this.values = new TaskValues({ warn: (text) => this.mistakes.warn(text) });
  }

  get signal(): AbortSignal {
    if (this.#abort === null) {
      this.#abort = new AbortController();
      if (this.#isStopped) this.#abort.abort(stopReason());
    }
    return this.#abort.signal;
  }

  /** Whether the task has noticed a stop. Unlike `mustStop`, it does not look for one. */
  get isStopped(): boolean {
    return this.#isStopped;
  }

  mustStop(): boolean {
    if (!this.#isStopped && this.options.progress.stopped) this.stop();
    return this.#isStopped;
  }

  /** Aborts the signal and ends all waits. */
  stop(): void {
    this.#isStopped = true;
    this.#abort?.abort(stopReason());
    this.#meter?.stop();
    this.data?.wake();
    this.cursor.wake();
  }

  /** @param isOfCode false if the code does not see the result */
  take(estimate: Units, isOfCode: boolean): Promise<Taken> {
    return new Promise((resolve, reject) => {
      this.#meter ??= this.options.meter?.() ?? new Meter({ epoch: this.options.order.epoch }, () => {});
      if (this.mustStop()) this.#meter.stop();
      this.#meter.request(estimate, (taken) => {
        if (taken !== null) return resolve(taken);
        // Code that catches the error has not done its point.
        this.isWatching ||= isOfCode;
        this.isDenied = !this.hasWindow;
        reject(this.#isStopped ? this.signal.reason : stopReason());
      });
    });
  }

  spend(cost: Units): void {
    this.#meter ??= this.options.meter?.() ?? null;
    this.#meter?.spend(cost);
  }

  /** Tells the job's rate limits, if the code has used them, that a service has asked to wait. */
  refused(seconds: number): void {
    this.#meter?.refused(seconds);
  }

  /** Throws if a `take` of the current points was rejected. */
  throwIfDenied(): void {
    if (this.isDenied && this.cursor.isWorking) throw this.signal.reason ?? stopReason();
  }

  get timeouts(): CallTimers {
    this.#timeouts ??= new CallTimers(this.options.order.options.taskTimeoutMs ?? null);
    return this.#timeouts;
  }

  get requestTimeout(): RequestTimeout {
    this.#requestTimeout ??= new RequestTimeout();
    return this.#requestTimeout;
  }

  get fidelity(): Fidelity {
    if (!this.values.isPlain) return 'columns';
    return this.options.order.isCollected === true ? 'originals' : 'result';
  }

  requireData(): TaskData {
    this.data ??= this.options.data?.(this.signal) ?? null;
    this.cursor.data = this.data;
    if (this.data !== null) return this.data;
    throw new PolarisError('BAD_OPTION', 'this worker supports neither input nor emit()');
  }

  /** Returns the reader of the input, at the row of the next point. */
  input(): InputCursor {
    const { begun } = this.cursor;
    if (this.#input?.point === begun && !this.#input.hasFailed) return this.#input;
    const batches = this.requireData().rows(begun, this.options.order.end);
    void this.#input?.close();
    this.#input = new InputCursor(begun, batches, this.values, this.signal);
    return this.#input;
  }

  closeInput(): Promise<void> | undefined {
    return this.#input?.close();
  }

  /** Waits until a piece of this size fits into the window. Resolves with false when the task must stop first. */
  async awaitRoom(size: number): Promise<boolean> {
    // A larger `commitEvery` would not shorten a wait for calls in progress, or for a claim within the window.
    const since = this.cursor.isWindowFull(size) ? performance.now() : null;
    const isFree = await this.cursor.awaitRoom(size);
    if (since !== null) this.options.waits?.waited(this.options.order, since, performance.now());
    return isFree;
  }
}

function stopReason(): DOMException {
  return new DOMException('the task must stop', 'AbortError');
}
