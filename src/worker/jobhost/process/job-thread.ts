/**
 * JobThread: the host's side of a worker thread and of the attempt that runs in it.
 *
 * Job code can do anything to its thread: call `process.exit`, throw outside of `work`, fill the heap, or never return.
 * The host therefore relies on shared memory and on `terminate()` only, and starts another thread for the next task.
 * Tasks can wait in the thread, and are withdrawn when the one before them takes long or ends the thread. For a Python
 * function, a lane of a shared thread stands in for the thread (shared-threads.ts).
 *
 * Invariants:
 * - An attempt ends exactly once, by its own report or by the exit of its thread.
 * - When a thread has exited, the processes that its code started end before the attempt does.
 * - A thread that keeps processes is terminated only after they have had their grace, unless its lease is over.
 * - If `work()` threw and parts of it may still run, the thread is terminated before the attempt ends
 *   (thread/thread-health.ts).
 */

import type { EventEmitter } from 'node:events';
import { Worker } from 'node:worker_threads';
import { assert, must, unreachable } from '../../../base/assert.ts';
import { waitReason } from '../../../base/errors.ts';
import { pauseText } from '../../../base/failures/task-pause.ts';
import { ABORT_GRACE_MS, TERMINATE_GRACE_MS } from '../../../base/limits.ts';
import { textWithCauses } from '../../../base/secrets/error-causes.ts';
import { uptimeMs } from '../../../base/system/uptime.ts';
import type { Epoch, JobId, Point } from '../../../base/types.ts';
import type { TaskOrder } from '../../../protocol/wire/messages.ts';
import { windowEnd } from '../../../state/job/lease.ts';
import { traitsOf } from '../../../state/model/job-traits.ts';
import type { DataRequest } from '../protocol/data-messages.ts';
import { EXIT_HANDLERS_MS } from '../protocol/exit-handlers.ts';
import type {
  AttemptOutcome,
  DoubtReport,
  JobLine,
  JobThreadData,
  JobThreadSetup,
  Position,
  SetUpJob,
  ThreadOrder,
  ThreadReport,
} from '../protocol/host-messages.ts';
import { heapError, isHeapFull } from '../protocol/memory-errors.ts';
import { nodeStop } from '../protocol/node-stop.ts';
import { refusalIn, refusalText } from '../protocol/refused-rows.ts';
import type { RevealedSecret } from '../protocol/revealed-secrets.ts';
import { type FailedSetUp, missingModuleAdvice } from '../protocol/set-up.ts';
import { SharedProgress } from '../protocol/shared-progress.ts';
import { placeIn, taskTrace } from '../protocol/source-lines.ts';
import { endStartedByThread } from '../protocol/started-processes.ts';
import { hostZone, type ZoneReport, zoneError } from '../protocol/time-zone.ts';
import { sourceDirOf } from '../protocol/unpacked-code.ts';
import { captureWorker, startWorker } from '../protocol/worker-threads.ts';
import { type AttemptEvents, failure, RELEASED, releaseGraceMs, timesCalls } from './attempt.ts';

/**
 * Time for the thread of a failed attempt to exit. A terminated thread exits only when its pending system calls return.
 * The longest that a lookup of a host name takes by default is 30 s (three servers, two tries of 5 s). The lease is
 * still held meanwhile, and no code of the thread runs; when the lease ends, TERMINATE_GRACE_MS applies.
 */
const FAILED_THREAD_EXIT_MS = 60_000;
/**
 * Time for a cut-off function to settle its series of calls. It must fit within the ABORT_GRACE_MS that the node
 * allows.
 */
const SETTLE_MS = ABORT_GRACE_MS / 2;

/**
 * Extra time beyond its limit before a call counts as blocking, since the position advances only after a series of
 * calls.
 */
const BLOCKED_GRACE_MS = 2_000;
const BLOCKED_CHECK_MS = 250;

/** Maximum number of attempts that run or wait in one thread. */
export const THREAD_LOAD_MAX = 32;

/** The part of a thread's shared memory that holds the progress of one attempt. */
interface Cell {
  readonly cell: number;
  readonly progress: SharedProgress;
}

/** An attempt that was given to a thread. A class, because closures for each would cost as much as a small task. */
export class ThreadAttempt {
  readonly order: TaskOrder;
  readonly events: AttemptEvents;
  readonly cell: Cell;
  readonly progress: SharedProgress;
  readonly thread: JobThread;
  grace: NodeJS.Timeout | null = null;
  /** Detects a call that blocks the thread. Set only for a function with a time limit. */
  blockingWatch: NodeJS.Timeout | undefined;
  /** The outcome to report when the thread has exited, if it is known before. */
  outcome: AttemptOutcome | null = null;
  /** Segments that the thread has announced. */
  #segments = 0;
  /** The last cursor that could be reported. */
  #reported: Point;

  constructor(order: TaskOrder, events: AttemptEvents, cell: Cell, thread: JobThread) {
    this.order = order;
    this.events = events;
    this.cell = cell;
    this.progress = cell.progress;
    this.thread = thread;
    this.#reported = order.cursor;
  }

  /**
   * Counts an announced segment and advances the cursor to its end, as the node does. The thread may be terminated
   * before it writes that cursor to shared memory.
   */
  sealed(end: Point): void {
    this.#segments += 1;
    this.#reported = Math.max(this.#reported, end);
  }

  /** While an announced segment is on its way from the thread, the cursor stays at its last reported value. */
  position(): Position {
    this.progress.heard();
    const cursor = this.progress.reportableCursor(this.#segments) ?? this.#reported;
    this.#reported = Math.max(this.#reported, cursor);
    const { begun, piece } = this.progress;
    const position = { epoch: this.order.epoch, cursor: this.#reported, begun };
    return piece === 0 ? position : Object.assign(position, { piece });
  }

  committed(cursor: Point, limit: Point, reportGapMs?: number): void {
    if (reportGapMs !== undefined) this.progress.reportGapMs = reportGapMs;
    this.progress.commit(cursor, limit);
    this.#wake();
  }

  /** Splits the task. Also wakes a thread that waits for a commit, because its task may have ended with the new end. */
  split(atBegun?: true): Point {
    // A lease cannot be empty, so a task that has begun nothing keeps one call.
    const least = this.progress.begun > this.order.cursor ? 0 : Number.EPSILON;
    const end = this.progress.keepHalf(traitsOf(this.order).callPoints ?? 1, atBegun ? least : 1 / 2);
    this.#wake();
    return end;
  }

  #wake(): void {
    if (this.progress.waiting) this.thread.post({ type: 'wake' });
  }
}

export interface JobThreadEvents {
  readonly line: AttemptEvents['line'];
  readonly secret: (revealed: RevealedSecret) => void;
  readonly doubt: (report: DoubtReport) => void;
  /** An attempt ended, and the thread may be free. */
  readonly ended: (epoch: Epoch, tookMs: number) => void;
  readonly exited: () => void;
  readonly hasExitHandlers: () => void;
  /** The thread crashed before it began any attempt, as after a rejection that its import left unhandled. */
  readonly neverWorked: (failed: FailedSetUp) => void;
}

/**
 * A worker thread, or a lane with the same events. The second argument of `exit` is true if the thread of the lane goes
 * on.
 */
export interface ThreadLink extends Pick<EventEmitter, 'on' | 'once'> {
  postMessage(message: JobThreadData | readonly ThreadOrder[]): void;
  terminate(): unknown;
}

export class JobThread {
  readonly #worker: ThreadLink;
  readonly #setup: JobThreadSetup;
  /** Environment mark of the processes that the thread's code starts. */
  readonly #mark: string;
  readonly #events: JobThreadEvents;
  /** The first attempt runs, and the others wait in the thread. */
  readonly #attempts: ThreadAttempt[] = [];
  readonly #memory = SharedProgress.memory(THREAD_LOAD_MAX);
  /** Cells of the memory without an attempt. */
  readonly #cells = Array.from({ length: THREAD_LOAD_MAX }, (_, cell) => ({
    cell,
    progress: new SharedProgress(this.#memory, cell),
  }));
  /** The orders of this turn of the event loop, which are sent as one message. */
  readonly #orders: ThreadOrder[] = [];
  #job: JobId | null = null;
  /** An attempt left something behind that the next job could notice. */
  #isUsed = false;
  /** Terminated because another job needs a thread. */
  #isRetired = false;
  /** The thread exits before any call of the code, since it lacks the time zone of that code. */
  #isReplaced = false;
  /** Why the thread will exit, if an error event said so. */
  #error: string | null = null;
  /** Which service was not available, if that was the error. */
  #outage: string | null = null;
  /** Set while the thread is terminated; ends the host when it fires. */
  #terminating: { readonly timer: NodeJS.Timeout; readonly at: number } | null = null;
  /** The thread's code has started a process that stays alive between calls. */
  #keeps = false;
  /** Whether the thread's code has exit handlers, and whether it was told to run them. */
  #exitHandlers: 'none' | 'added' | 'running' = 'none';
  /** Set once the thread is told to close. Terminates the thread when it fires. */
  #closing: NodeJS.Timeout | null = null;
  #isClosed = false;
  /** Resolves when the thread and its processes have ended. */
  readonly gone: Promise<void>;
  /** None of the thread's code runs any more, so it cannot be stuck. */
  #hasStopped = false;
  #hasWorked = false;
  #warmed: () => void = () => {};
  /** Set while sent code is set up. */
  #setUpEnded: ((failed: FailedSetUp | null) => void) | null = null;

  /** @param spare a thread that was started with this entry and mark, and waits for its data */
  constructor(entry: string, setup: JobThreadSetup, mark: string, events: JobThreadEvents, spare?: ThreadLink) {
    this.#mark = mark;
    this.#events = events;
    this.#setup = setup;
    const data: JobThreadData = { ...setup, progress: this.#memory };
    this.#worker = spare ?? startWorker({ entry, heapMb: setup.heapMb }, mark, data);
    spare?.postMessage(data);
    this.#worker.on('message', (reports: readonly (ThreadReport | ZoneReport)[]) => {
      for (const report of reports) this.#receive(report);
    });
    this.#worker.on('error', (error: Error) => {
      const place = setup.code === undefined ? '' : placeIn(error, sourceDirOf(setup.code));
      if (place !== '') this.#line({ source: 'log', line: taskTrace(error) });
      this.#error = exitReason(error, setup.heapMb, place) + missingModuleAdvice(error, setup.code);
      this.#outage = waitReason(error);
    });
    const unlisten = nodeStop.listen((step) =>
      step === 'cut-off' ? this.#cutOff() : this.post({ type: 'node-stop', step }),
    );
    this.gone = new Promise((resolve) => {
      this.#worker.once('exit', (code: number, hasThreadStayed = false) => {
        unlisten();
        resolve(this.#exited(code, hasThreadStayed));
      });
    });
    if (this.#worker instanceof Worker) captureWorker(this.#worker, (line) => this.#line(line));
  }

  /** Number of attempts that run or wait in this thread. */
  get load(): number {
    return this.#attempts.length;
  }

  /** Whether a new thread must load the code again. */
  get isReplaced(): boolean {
    return this.#isReplaced;
  }

  get #isEnding(): boolean {
    return this.#terminating !== null || this.#closing !== null || this.#isReplaced;
  }

  /** Whether the thread accepts an attempt of a job. */
  isOpenTo(job: JobId): boolean {
    if (this.#isEnding || this.#error !== null || this.#isRetired) return false;
    if (this.#job === null || this.#job === job) return true;
    return this.load === 0 && this.isReusable;
  }

  /** Whether another job would notice nothing of those that the thread has run. */
  get isReusable(): boolean {
    return this.#setup.sharesThreads && !this.#isUsed;
  }

  /** Ends a thread that runs nothing. */
  retire(): void {
    assert(this.load === 0, 'a thread with an attempt is not retired');
    this.#isRetired = true;
    this.#close(null, 0);
  }

  /**
   * Interrupts the attempt. A function is first asked to abandon its current call, because the thread holds the results
   * of a series until its last call ends.
   */
  #cutOff(attempt = this.#attempts[0]): void {
    if (attempt === undefined) return;
    if (this.#keeps || this.#isEnding || !traitsOf(attempt.order).callsCode)
      return this.#close(attempt, TERMINATE_GRACE_MS);
    attempt.progress.stop();
    this.post({ type: 'stop', epoch: attempt.order.epoch });
    this.post({ type: 'node-stop', step: 'cut-off' });
    this.#closing = setTimeout(() => this.#exit(attempt, TERMINATE_GRACE_MS), SETTLE_MS);
  }

  /**
   * Terminates the thread, but first lets the processes that it keeps exit. The thread enforces their grace, unless it
   * is blocked.
   */
  #close(attempt: ThreadAttempt | null, exitMs: number): void {
    if (!this.#keeps || this.#isClosed) return this.#exit(attempt, exitMs);
    if (this.#isEnding) return;
    attempt?.progress.stop();
    this.post({ type: 'close' });
    this.#closing = setTimeout(() => this.#exit(attempt, exitMs), nodeStop.graceMs + ABORT_GRACE_MS);
  }

  /** Terminates the thread, but first lets its exit handlers run. */
  #exit(attempt: ThreadAttempt | null, exitMs: number): void {
    const terminate = (): void => (attempt === null ? void this.#worker.terminate() : this.terminate(attempt, exitMs));
    if (this.#exitHandlers === 'none' || this.#terminating !== null) return terminate();
    if (this.#exitHandlers === 'running') return;
    this.#exitHandlers = 'running';
    attempt?.progress.stop();
    this.post({ type: 'exit' });
    clearTimeout(this.#closing ?? undefined);
    this.#closing = setTimeout(terminate, attempt === null ? EXIT_HANDLERS_MS : Math.min(exitMs, EXIT_HANDLERS_MS));
  }

  /**
   * Terminates the thread after its kept processes have exited. A running attempt first gets a moment to settle its
   * finished calls.
   */
  #closed(): void {
    const [running] = this.#attempts;
    this.#isClosed = true;
    if (running === undefined) return this.#exit(null, 0);
    clearTimeout(this.#closing ?? undefined);
    const delayMs = running.outcome === null ? ABORT_GRACE_MS : 0;
    this.#closing = setTimeout(() => this.#exit(running, FAILED_THREAD_EXIT_MS), delayMs);
  }

  run(order: TaskOrder, deadline: number, events: AttemptEvents): ThreadAttempt {
    assert(this.isOpenTo(order.job), 'a thread runs one job at a time');
    this.#job = order.job;
    const free = must(this.#cells.pop(), 'a thread has a cell for each attempt');
    const limit = this.#setup.isWhole ? order.end : windowEnd(order, order.options);
    const ticket = free.progress.reset(order.cursor, limit, order.end, deadline);
    free.progress.reportGapMs = order.reportGapMs ?? 0;
    const attempt = new ThreadAttempt(order, events, free, this);
    this.#attempts.push(attempt);
    this.post({ type: 'run', order, cell: free.cell, ticket });
    this.watchCalls(attempt, order.options.taskTimeoutMs);
    return attempt;
  }

  /**
   * Fails the attempt if one of its calls blocks the thread for longer than `taskTimeoutMs`. The thread counts as
   * blocked while points are in progress, the position does not move, and the event loop is never idle. The thread
   * itself can end only a call that waits.
   */
  watchCalls(attempt: ThreadAttempt, taskTimeoutMs: number | null): void {
    clearInterval(attempt.blockingWatch);
    // Python cannot block a shared thread.
    if (taskTimeoutMs === null || !timesCalls(attempt.order) || !(this.#worker instanceof Worker)) return;
    const worker = this.#worker;
    let seen = '';
    let blockedMs = 0;
    attempt.blockingWatch = setInterval(() => {
      const { cursor, begun } = attempt.progress;
      const state = `${cursor} ${begun} ${worker.performance.eventLoopUtilization().idle}`;
      blockedMs = state === seen && begun > cursor ? blockedMs + BLOCKED_CHECK_MS : 0;
      seen = state;
      if (blockedMs < taskTimeoutMs + BLOCKED_GRACE_MS) return;
      this.fail(
        attempt,
        `timed out: a call blocked its thread for longer than the taskTimeoutMs of ${taskTimeoutMs} ms`,
      );
    }, BLOCKED_CHECK_MS);
  }

  /** Loads sent code, and calls back once. After a failure the thread is retired. */
  setUp({ job, metadata }: SetUpJob, limitMs: number, done: (failed: FailedSetUp | null) => void): void {
    const error = `the code was not loaded after ${limitMs / 1_000} s`;
    const timer = setTimeout(() => this.#setUpEnded?.({ error, setUp: 'lasting' }), limitMs);
    this.#setUpEnded = (failed) => {
      this.#setUpEnded = null;
      clearTimeout(timer);
      if (failed !== null) this.retire();
      done(failed);
    };
    this.#job = job;
    this.post({ type: 'set-up', job, metadata });
  }

  /** Loads the code of a job, and calls back unless that ends the thread. */
  warm(job: JobId, done: () => void): void {
    this.#job = job;
    this.#warmed = done;
    this.post({ type: 'warm', job });
  }

  post(order: ThreadOrder): void {
    if (this.#orders.push(order) > 1) return;
    queueMicrotask(() => this.#worker.postMessage(this.#orders.splice(0)));
  }

  /** Takes the attempt back. Returns false if the thread has begun it. */
  withdraw(attempt: ThreadAttempt): boolean {
    if (!attempt.progress.withdraw()) return false;
    this.#forget(attempt);
    return true;
  }

  #forget(attempt: ThreadAttempt): void {
    clearInterval(attempt.blockingWatch);
    this.#attempts.splice(this.#attempts.indexOf(attempt), 1);
    this.#cells.push(attempt.cell);
  }

  release(attempt: ThreadAttempt): void {
    if (!this.#attempts.includes(attempt) || attempt.grace !== null) return;
    attempt.progress.stop();
    this.post({ type: 'stop', epoch: attempt.order.epoch });
    const graceMs = Math.max(releaseGraceMs(attempt.order), nodeStop.isStopping ? nodeStop.drainMs : 0);
    attempt.grace = setTimeout(() => this.#cutOff(attempt), graceMs);
  }

  /**
   * Stops the thread. If it has not exited after `exitMs`, its host ends, and with it the other tasks of the job.
   * A later call can only shorten that time.
   */
  terminate(attempt: ThreadAttempt, exitMs = TERMINATE_GRACE_MS): void {
    if (!this.#attempts.includes(attempt) || this.#hasStopped) return;
    const at = uptimeMs() + exitMs;
    if (this.#terminating !== null && this.#terminating.at <= at) return;
    attempt.progress.stop();
    clearTimeout(this.#terminating?.timer);
    const timer = setTimeout(() => {
      attempt.events.stuck('job host was ended: one of its threads could not be terminated');
    }, exitMs);
    this.#terminating = { timer, at };
    void this.#worker.terminate();
  }

  fail(attempt: ThreadAttempt, error: string): void {
    // A task that must stop is released, however long that takes.
    if (!this.#attempts.includes(attempt) || attempt.grace !== null || this.#isEnding) return;
    attempt.outcome = failure(error);
    this.#close(attempt, FAILED_THREAD_EXIT_MS);
  }

  #receive(report: ThreadReport | ZoneReport): void {
    const running = this.#attempts[0];
    switch (report.type) {
      case 'warm':
        this.#warmed();
        break;
      case 'set-up':
        this.#setUpEnded?.(report.failed);
        break;
      case 'secret':
        this.#events.secret(report);
        break;
      case 'keeps':
        this.#keeps = true;
        nodeStop.onKeep();
        break;
      case 'has-exit-handlers':
        this.#exitHandlers = 'added';
        this.#events.hasExitHandlers();
        break;
      case 'closed':
        this.#closed();
        break;
      case 'zone':
        this.#lacksZone(report);
        break;
      case 'killed':
        this.#stopped();
        break;
      case 'nudge':
        running?.events.nudge();
        break;
      case 'data':
        this.#relay(this.#attemptOf(report.epoch), report.request);
        break;
      case 'demand':
        this.#attemptOf(report.demand.epoch).events.demand(report.demand);
        break;
      case 'waited':
        running?.events.waited?.(report.sample);
        break;
      case 'doubt':
        this.#events.doubt(report);
        break;
      case 'line':
        this.#line(report);
        break;
      case 'ended':
        this.#isUsed ||= report.isBusy;
        this.#reportedEnd(this.#attemptOf(report.epoch), report);
        break;
      default:
        unreachable(report);
    }
  }

  /** The thread exits, since its code has set another time zone. */
  #lacksZone(report: ZoneReport): void {
    if (hostZone.adopt(report)) {
      this.#isReplaced = true;
      this.#isRetired = true;
      this.#warmed();
    } else if (this.#setUpEnded === null) this.#outage = pauseText(zoneError(report));
    else this.#error = zoneError(report);
  }

  #line(line: Pick<JobLine, 'source' | 'line' | 'dropped' | 'points'>): void {
    const epoch = this.#attempts[0]?.order.epoch ?? null;
    this.#events.line({ ...line, type: 'line', job: this.#job, epoch });
  }

  #attemptOf(epoch: Epoch): ThreadAttempt {
    return must(
      this.#attempts.find(({ order }) => order.epoch === epoch),
      'a thread reports on attempts that have not ended',
    );
  }

  #relay(attempt: ThreadAttempt, request: DataRequest): void {
    if (request.kind === 'sealed') attempt.sealed(request.end);
    // Count a bypassed range like a segment, so that no cursor passes the range before the node knows of it.
    if (request.kind === 'bypassed') attempt.sealed(attempt.order.cursor);
    attempt.events.data(attempt.order.epoch, request);
  }

  #reportedEnd(attempt: ThreadAttempt, report: Extract<ThreadReport, { type: 'ended' }>): void {
    const { outcome, threw, tookMs } = report;
    // The task was stopped because it failed, so keep that outcome instead of the release.
    if (this.#closing !== null && attempt.outcome !== null && outcome.ending === 'release') return;
    attempt.outcome = outcome;
    if (threw || this.#closing !== null) this.#close(attempt, FAILED_THREAD_EXIT_MS);
    else if (this.#terminating === null) this.#end(attempt, attempt.outcome, tookMs);
  }

  #stopped(): void {
    this.#hasStopped = true;
    clearTimeout(this.#terminating?.timer);
  }

  async #exited(code: number, hasThreadStayed: boolean): Promise<void> {
    this.#stopped();
    clearTimeout(this.#closing ?? undefined);
    // Takes back the attempts that were not begun. The last one that was begun ended with the thread.
    this.#events.exited();
    const last = this.#attempts.at(-1);
    const reason = this.#error ?? `job code ended its thread: process.exit(${code})`;
    const failed: FailedSetUp = {
      error: this.#outage ?? reason,
      setUp: this.#outage === null ? 'lasting' : 'transient',
    };
    if (this.#setUpEnded !== null) this.#setUpEnded(failed);
    else if (last === undefined && !this.#hasWorked && !this.#isRetired) this.#events.neverWorked(failed);
    // A task that had to stop has stopped, however its thread ended.
    const stopped = this.#isEnding || (last !== undefined && last.grace !== null);
    // Skip this for a lane: it has ended its own processes, and shares the mark with the other lanes.
    if (!hasThreadStayed) await endStartedByThread(this.#mark);
    if (last === undefined && !this.#isRetired) this.#line({ source: 'log', line: `idle thread ended: ${reason}` });
    const crashed: AttemptOutcome =
      this.#outage === null ? failure(reason) : { ending: 'release', error: this.#outage };
    for (const attempt of [...this.#attempts]) {
      const unreported = attempt === last ? (stopped ? RELEASED : crashed) : outcomeBefore(attempt);
      this.#end(attempt, attempt.outcome ?? unreported);
    }
  }

  #end(attempt: ThreadAttempt, outcome: AttemptOutcome, tookMs = Number.POSITIVE_INFINITY): void {
    if (attempt.grace !== null) clearTimeout(attempt.grace);
    this.#hasWorked = true;
    const { skipped } = attempt.progress;
    const { epoch, cursor, begun } = attempt.position();
    this.#forget(attempt);
    const skips = skipped > 0 ? { skipped } : {};
    const measured = Number.isFinite(tookMs) ? { workedUs: Math.ceil(1_000 * tookMs) } : {};
    // Avoid a spread, since V8 in Node.js 20 takes 1 µs for each property after one.
    attempt.events.ended(Object.assign({ epoch, cursor, begun }, outcome, skips, measured));
    this.#events.ended(attempt.order.epoch, tookMs);
  }
}

/** Infers the outcome of an attempt whose end was not reported, because the next attempt ended the thread. */
function outcomeBefore({ progress }: ThreadAttempt): AttemptOutcome {
  return progress.cursor === progress.end ? { ending: 'complete', error: '' } : RELEASED;
}

function exitReason(error: Error, heapMb: number, place: string): string {
  if (isHeapFull(error)) return heapError('job code', heapMb);
  // A refusal here comes from an `emit` by code that an earlier task of the job left running.
  const refusal = refusalIn(error);
  if (refusal !== null) return refusalText(refusal, place);
  return `uncaught error in job code: ${place}${textWithCauses(error)}`;
}
