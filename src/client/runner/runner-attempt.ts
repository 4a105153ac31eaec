/**
 * RunnerAttempt: runs the code of one task in a runner's process.
 *
 * The code sees the same `TaskContext` and shared progress as on a node, but here both sides are in one process. So
 * code that ignores its signal cannot be terminated. It gets no further point, and keeps its slot until it returns or
 * times out.
 *
 * Invariants:
 * - A cursor is reported only after the outputs of all points below it are stored, and together with them.
 * - `ended` is called once.
 * - No point is begun or acknowledged after the attempt has ended, even if its code left something running.
 */

import { outageReason } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { isNonRetryable } from '../../base/failures/non-retryable.ts';
import { ABORT_GRACE_MS } from '../../base/limits.ts';
import { textWithCauses } from '../../base/secrets/error-causes.ts';
import { JobSecrets, ownSecrets } from '../../base/secrets/job-secrets.ts';
import type { JobId, Point } from '../../base/types.ts';
import type { TaskContext } from '../../jobtype/client.ts';
import { concurrencyOf } from '../../jobtype/each-declaration.ts';
import type { BatchTask } from '../../jobtype/pipeline.ts';
import type { OutputTicket } from '../../protocol/api/tasks.ts';
import type { ExecutorEnding } from '../../protocol/interfaces/env.ts';
import { windowEnd } from '../../state/job/lease.ts';
import { codeHasPlainValues } from '../../state/model/edition.ts';
import { reasonFor } from '../../state/model/reasons.ts';
import { timeoutReason } from '../../worker/jobhost/process/attempt.ts';
import { refusalText } from '../../worker/jobhost/protocol/refused-rows.ts';
import { SharedProgress } from '../../worker/jobhost/protocol/shared-progress.ts';
import { taskTrace } from '../../worker/jobhost/protocol/source-lines.ts';
import { WorkTimer } from '../../worker/jobhost/protocol/work-timer.ts';
import type { CallSizer } from '../../worker/jobhost/thread/task/call-sizer.ts';
import { ReportTimer } from '../../worker/jobhost/thread/task/report-timer.ts';
import { RunningTask } from '../../worker/jobhost/thread/task/running-task.ts';
import type { WorkCall } from '../../worker/jobhost/thread/task/work-call.ts';
import { RunnerCalls, type RunnerCallsOptions } from './runner-calls.ts';
import { RunnerCheckpoints, type RunnerCheckpointsOptions } from './runner-checkpoints.ts';
import { type MadeOutput, type ReadRows, RunnerData } from './runner-data.ts';
import { RunnerOutput, type RunnerOutputOptions } from './runner-output.ts';
import type { RunnerOrder } from './runner-protocol.ts';

export type Work = (task: TaskContext) => Promise<void>;

/** A class that `pipeline()` returned, with metadata of any type. */
export interface RunnerPipeline {
  new (): { work(task: BatchTask<unknown>): Promise<void> };
  readonly kind: 'pipeline';
}

/** A Client, which may ask for plain values. */
export type RunnerClient = new () => { work(task: never): Promise<void> };

export type RunnerType = Work | RunnerClient | RunnerPipeline;

function isClass(type: RunnerType): type is RunnerClient | RunnerPipeline {
  return typeof type.prototype?.work === 'function';
}

export function isPipeline(type: RunnerType | undefined): type is RunnerPipeline {
  return typeof type === 'function' && 'kind' in type && type.kind === 'pipeline';
}

interface RunnerAttemptOptions {
  readonly order: RunnerOrder;
  readonly worker: string;
  readonly work: RunnerType;
  /** Has the measurements of the job's earlier tasks. */
  readonly sizer?: CallSizer;
  /** Monotonic milliseconds. */
  readonly deadline: number;
  /** Rows of the input, as an Arrow stream. */
  readonly read: ReadRows;
  readonly readTable: (name: string) => ReadRows;
  readonly checkpoints: Pick<RunnerCheckpointsOptions, 'read' | 'report'>;
  /**
   * Uploads an output, retrying until it is stored. Resolves with null if the lease has ended.
   *
   * @throws non-retryable errors
   */
  readonly send: (output: MadeOutput) => Promise<OutputTicket | null>;
  /** Like `send`, but for the task's current demand for calls. */
  readonly sendDemand: RunnerCallsOptions['send'];
  readonly demanded: RunnerCallsOptions['demanded'];
  readonly log: (line: string) => void;
  /** Sends lines to the stored output of the job. Never rejects. */
  readonly sendOutput: RunnerOutputOptions['send'];
  readonly progress: (cursor: Point, begun: Point, outputs: readonly OutputTicket[], piece?: number) => void;
  readonly ended: (ending: ExecutorEnding) => void;
  /** Called when an output or a demand cannot be sent. */
  readonly failed: (thrown: unknown) => void;
}

type Ending = Pick<ExecutorEnding, 'ending' | 'error' | 'nonRetryable'>;

/** The mask is process-wide, since code may keep a secret from one task to the next. */
const { mask } = ownSecrets();

const RELEASED: Ending = { ending: 'release', error: '' };

/** A doubt that came after its task had ended, which the job's next task reports. The log has all others. */
let lateDoubt: { readonly job: JobId; readonly text: string } | null = null;

export class RunnerAttempt {
  readonly #options: RunnerAttemptOptions;
  readonly #progress: SharedProgress;
  readonly #task: RunningTask;
  readonly #reportTimer: ReportTimer | undefined;
  #data: RunnerData | null = null;
  #checkpoints: RunnerCheckpoints | null = null;
  readonly #output: RunnerOutput;
  /** Null until the code first calls `task.take`. */
  #calls: RunnerCalls | null = null;
  /** Enforces `taskTimeoutMs`. */
  #timer: WorkTimer | null = null;
  #timeoutMs: number | null;
  #hasReturned = false;
  #timedOut = false;
  #reported: Point;
  #reportedPiece = 0;
  #reportedBegun: Point;
  #reporting: Promise<void> | null = null;
  /** True if a report became due before the previous one was committed. */
  #isReportDue = false;
  /**
   * Set once a node has refused an output as too large. No later output is sent, since its points would leave a gap.
   */
  #refusal: Ending | null = null;
  /** The text of the task's first doubt. */
  #doubt: string | null = null;

  constructor(options: RunnerAttemptOptions) {
    const { order, worker, deadline } = options;
    this.#options = options;
    this.#reported = order.cursor;
    this.#reportedBegun = order.cursor;
    this.#timeoutMs = order.options.taskTimeoutMs;
    const isWhole = isPipeline(options.work);
    const limit = isWhole ? order.end : windowEnd(order, order.options);
    this.#progress = SharedProgress.create(order.cursor, limit, order.end, deadline);
    this.#progress.reportGapMs = order.reportGapMs ?? 0;
    this.#reportTimer = order.reportGapMs === undefined ? undefined : new ReportTimer(this.#progress);
    this.#output = new RunnerOutput({ points: () => this.#task.workedPoints, send: options.sendOutput });
    this.#task = new RunningTask({
      order,
      progress: this.#progress,
      worker,
      sizer: options.sizer,
      nudge: () => this.#report(),
      reportTimer: this.#reportTimer,
      log: (line) => this.#log(line),
      doubt: ({ text }) => {
        if (this.#hasReturned) lateDoubt = { job: order.job, text };
        else this.#doubt ??= text;
      },
      secret: new JobSecrets({ namespace: order.namespace ?? null, variables: {} }, (value) => mask.add(value)).forCode,
      data: (signal) => {
        this.#checkpoints = isWhole ? this.#makeCheckpoints(signal) : null;
        this.#data = new RunnerData({
          order,
          signal,
          checkpoints: this.#checkpoints,
          read: options.read,
          readTable: options.readTable,
          due: () => this.#report(),
        });
        return this.#data;
      },
      meter: () => {
        this.#calls ??= this.#makeCalls();
        return this.#calls.meter;
      },
      codeHash: '',
      isWhole,
    });
  }

  #makeCalls(): RunnerCalls {
    const { order, sendDemand, demanded, failed } = this.#options;
    return new RunnerCalls({
      order,
      demanded,
      send: (demand) =>
        sendDemand(demand).catch((thrown) => {
          failed(thrown);
          return null;
        }),
      waiting: (isWaiting) => {
        if (this.#timer !== null) this.#timer.isPaused = isWaiting;
      },
      lost: () => this.#hasReturned || this.stop(),
    });
  }

  #makeCheckpoints(signal: AbortSignal): RunnerCheckpoints {
    const { order, checkpoints, send } = this.#options;
    const { start, end, checkpoint: found } = order;
    return new RunnerCheckpoints({ ...checkpoints, found, signal, send: (source) => send({ start, end, source }) });
  }

  async run(): Promise<void> {
    const { epoch, options } = this.#options.order;
    const interval = setInterval(() => this.#report(), options.commitIntervalMs);
    const ending = this.#withDoubt(await this.#workInTime());
    // Do not call `this.stop()`: code that has finished must not see its signal abort.
    this.#progress.stop();
    this.#task.wake();
    this.#task.close();
    clearInterval(interval);
    this.#reportTimer?.close();
    this.#hasReturned = true;
    // Read the cursor before any await, because the output of a point acknowledged later has been discarded.
    const { cursor, begun } = this.#progress;
    await Promise.all([this.#reporting, this.#calls?.close()]);
    const spent = this.#calls === null ? {} : { spent: this.#calls.meter.spent };
    const outputs = await this.#store(cursor);
    await this.#output.end((this.#refusal ?? ending).ending);
    const unstored =
      this.#task.unhandledRefusal === null && this.#doubt === null ? (this.#refusal ?? RELEASED) : ending;
    if (outputs === null)
      this.#options.ended({ epoch, cursor: this.#reported, begun, outputs: [], ...unstored, ...spent });
    else this.#options.ended({ epoch, cursor, begun, outputs, ...ending, error: mask.hide(ending.error), ...spent });
  }

  /** A report has no field for a doubt, so the task fails with its text. A refusal of rows cancels the job anyway. */
  #withDoubt(ending: Ending): Ending {
    if (lateDoubt?.job === this.#options.order.job) {
      this.#doubt ??= lateDoubt.text;
      lateDoubt = null;
    }
    if (this.#doubt === null || this.#task.unhandledRefusal !== null) return ending;
    return { ending: 'fail', error: reasonFor('doubt', mask.hide(this.#doubt)) };
  }

  /** Records a commit, which allows the code to begin points below `limit`. */
  committed(cursor: Point, limit: Point, reportGapMs?: number): void {
    if (reportGapMs !== undefined) this.#progress.reportGapMs = reportGapMs;
    this.#progress.commit(cursor, limit);
    this.#task.wake();
    if (this.#isReportDue) this.#report();
  }

  checkpointed(): void {
    this.#checkpoints?.committed();
  }

  moveDeadline(at: number): void {
    this.#progress.moveDeadline(at);
  }

  /** No further point is begun. */
  stop(): void {
    this.#progress.stop();
    this.#task.stop();
  }

  /**
   * Gives up the far half of the points that are not begun, or with `atBegun` all of them. Returns the end that it
   * keeps.
   */
  keep(atBegun?: true): Point {
    // A lease cannot be empty, so a task that has begun nothing keeps one point.
    const least = this.#progress.begun > this.#options.order.cursor ? 0 : Number.EPSILON;
    const end = this.#progress.keepHalf(1, atBegun ? least : 1 / 2);
    this.#task.wake();
    return end;
  }

  /** Restarts the timer if the timeout has changed. */
  retime(taskTimeoutMs: number | null): void {
    if (taskTimeoutMs === this.#timeoutMs) return;
    this.#timeoutMs = taskTimeoutMs;
    if (this.#timesCalls) this.#task.timeouts.change(taskTimeoutMs);
    else this.#timer?.restart(taskTimeoutMs ?? Infinity);
  }

  /** Whether the timeout applies to each call of `task.each` instead of the task. */
  get #timesCalls(): boolean {
    return concurrencyOf(this.#options.work) !== undefined;
  }

  /** Runs the code, and abandons it if it has not returned ABORT_GRACE_MS after its timeout. */
  async #workInTime(): Promise<Ending> {
    let timer: NodeJS.Timeout | undefined;
    const abandoned = new Promise<Ending>((resolve) => {
      this.#timer = new WorkTimer((this.#timesCalls ? null : this.#timeoutMs) ?? Infinity, () => {
        this.#timeOut();
        timer = setTimeout(() => resolve(this.#timedOut ? this.#tooLong() : RELEASED), ABORT_GRACE_MS);
      });
    });
    try {
      return await Promise.race([this.#work(), abandoned]);
    } finally {
      this.#timer?.cancel();
      clearTimeout(timer);
    }
  }

  async #work(): Promise<Ending> {
    // Stopped before its first point: there is nothing to run.
    if (this.#task.stopped) return RELEASED;
    try {
      const { work, order } = this.#options;
      const run = (task: WorkCall): Promise<void> =>
        isClass(work) ? new work().work(task as never) : work(task as never);
      await this.#task.perform(run, { type: work, isPlain: codeHasPlainValues(work, order) });
      return this.#timedOut ? this.#tooLong() : this.#task.finish();
    } catch (thrown) {
      const { unhandledRefusal } = this.#task;
      if (unhandledRefusal !== null) {
        this.stop();
        this.#log(taskTrace(thrown instanceof Error ? thrown : unhandledRefusal));
        return { ending: 'fail', error: refusalText(unhandledRefusal) };
      }
      if (this.#timedOut) return this.#tooLong();
      const { stopped } = this.#task;
      // Half of a Promise.all may still be running; it gets no further point.
      this.stop();
      if (stopped) return RELEASED;
      const outage = outageReason(thrown);
      if (outage !== null) return { ending: 'release', error: outage };
      if (thrown instanceof Error && thrown.stack !== undefined) this.#log(taskTrace(thrown));
      const error = textWithCauses(thrown, 'the code of the task threw something without a message');
      return { ending: 'fail', error, nonRetryable: isNonRetryable(thrown) };
    }
  }

  #log(text: string): void {
    const line = mask.hide(text);
    this.#options.log(line);
    this.#output.log(line);
  }

  #tooLong(): Ending {
    return { ending: 'fail', error: timeoutReason(this.#timeoutMs ?? 0) };
  }

  #timeOut(): void {
    if (this.#task.stopped) return;
    this.#timedOut = true;
    this.stop();
  }

  /** Reports new progress, once the progress reported before is committed. */
  #report(): void {
    const { cursor, begun, committed, limit, piece } = this.#progress;
    this.#isReportDue = this.#reporting !== null || this.#reported > committed;
    // A piece or a call of `work` that does not fit into the claim needs a report before there is any progress.
    const needsClaim =
      piece !== this.#reportedPiece || (piece > 0 && begun > this.#reportedBegun && begun + piece > limit);
    const isNews = cursor > this.#reported || needsClaim;
    if (this.#isReportDue || this.#hasReturned || !isNews) return;
    this.#reportedPiece = piece;
    this.#reportedBegun = begun;
    this.#reporting = this.#store(cursor).then((outputs) => {
      this.#reporting = null;
      if (outputs === null) return this.stop();
      this.#reported = cursor;
      this.#options.progress(cursor, this.#progress.begun, outputs, piece || undefined);
    });
  }

  /**
   * Stores what points below the cursor emitted since the last report; null when the lease is over, or after a refusal.
   */
  async #store(cursor: Point): Promise<readonly OutputTicket[] | null> {
    if (this.#refusal !== null) return null;
    const made = this.#data?.take(cursor) ?? null;
    if (made === null) return [];
    try {
      const ticket = await this.#options.send(made);
      this.#data?.wake();
      return ticket === null ? null : [ticket];
    } catch (thrown) {
      // Fail only this task, since the size of its rows is no reason to end the others.
      if (hasCode(thrown, 'BATCH_TOO_LARGE', 'BLOB_TOO_LARGE'))
        this.#refusal = { ending: 'fail', error: thrown.message };
      else this.#options.failed(thrown);
      return null;
    }
  }
}
