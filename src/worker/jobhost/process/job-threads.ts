/**
 * JobThreads: gives the tasks of a host to its worker threads.
 *
 * A message between threads costs more than a small task, so while tasks are quick, several of them wait in a thread.
 * They are taken back as soon as the one before them turns out to be slow, and go to the next free thread.
 *
 * A new thread of sent code gets its first task when it has loaded the code. Until then that task can go to any other
 * thread.
 *
 * The first thread loads sent code alone, since an import may download a model or fill a cache. The interpreters of
 * further threads start meanwhile, and wait.
 *
 * Invariants: no more tasks run than there are lanes · tasks begin in the order in which they came · threads that run
 * at the same time belong to one job.
 */

import { must } from '../../../base/assert.ts';
import { availableCores } from '../../../base/system/available-cores.ts';
import type { Epoch, JobId, Point } from '../../../base/types.ts';
import { pythonEntry } from '../../../jobtype/code/manifest.ts';
import type { TaskOrder } from '../../../protocol/wire/messages.ts';
import type { DataAnswer } from '../protocol/data-messages.ts';
import type { HostSettings, JobThreadSetup, Position, SetUpJob, ThreadKind } from '../protocol/host-messages.ts';
import { machineMb } from '../protocol/memory-limits.ts';
import type { FailedSetUp } from '../protocol/set-up.ts';
import type { SpareThread, SpareThreads } from '../protocol/spare-threads.ts';
import { startWorker } from '../protocol/worker-threads.ts';
import { type Attempt, type AttemptEvents, failure, RELEASED, type Setback, withTimeout } from './attempt.ts';
import { JobThread, type JobThreadEvents, THREAD_LOAD_MAX, type ThreadAttempt } from './job-thread.ts';
import { SHARED_THREADS_MAX, SharedThreads } from './shared-threads.ts';

/** Tasks may queue in a thread only if the last task took less than this. */
const QUICK_MS = 1;
/** Tasks that queue in a thread are taken back if no task ends within this time. */
const WITHDRAW_MS = 5;

export interface SentCode extends Pick<HostSettings, 'tasksAtOnce' | 'setUpMs'> {
  /** Restores the code's folder for a new thread. Returns null on success. */
  readonly restore: () => FailedSetUp | null;
}

interface JobThreadsOptions extends Pick<JobThreadEvents, 'line' | 'secret' | 'doubt' | 'hasExitHandlers'> {
  readonly entry: string;
  readonly setup: JobThreadSetup;
  /** Present for sent code. */
  readonly sent?: SentCode | undefined;
  readonly spares?: SpareThreads | undefined;
  /** Mark of the processes that the next thread starts. */
  readonly nextMark: () => string;
  readonly deadline: () => number;
}

/** An attempt that waits in the host or is assigned to a thread. */
class PooledAttempt implements Attempt {
  order: TaskOrder;
  readonly events: AttemptEvents;
  readonly #pool: JobThreads;
  given: ThreadAttempt | null = null;
  /**
   * The last commit, which is replayed when a thread gets the task. The claim of an at-most-once task may be committed
   * before that.
   */
  lastCommit: Parameters<Attempt['committed']> | null = null;

  constructor(order: TaskOrder, events: AttemptEvents, pool: JobThreads) {
    this.order = order;
    this.events = events;
    this.#pool = pool;
  }

  position(): Position {
    const { epoch, cursor } = this.order;
    return this.given?.position() ?? { epoch, cursor, begun: cursor };
  }

  committed(...commit: Parameters<Attempt['committed']>): void {
    this.lastCommit = commit;
    this.given?.committed(...commit);
  }

  retime(taskTimeoutMs: number | null): void {
    this.order = withTimeout(this.order, taskTimeoutMs);
    this.given?.thread.watchCalls(this.given, taskTimeoutMs);
    this.given?.thread.post({ type: 'retime', epoch: this.order.epoch, taskTimeoutMs });
  }

  retimeRequests(timeoutMs: number): void {
    this.given?.thread.post({ type: 'retime-requests', epoch: this.order.epoch, timeoutMs });
  }

  split(atBegun?: true): Point {
    if (atBegun && !this.#pool.isBegun(this)) {
      this.release();
      return this.order.end;
    }
    const end = this.given?.split(atBegun) ?? this.order.end;
    // Update the order, since the task may be taken back and given to another thread.
    this.order = { ...this.order, end };
    return end;
  }

  data(answer: DataAnswer): void {
    this.given?.thread.post({ type: 'data', epoch: this.order.epoch, answer });
  }

  admitted(calls: number): void {
    this.given?.thread.post({ type: 'admitted', epoch: this.order.epoch, calls });
  }

  moveDeadline(at: number): void {
    this.given?.progress.moveDeadline(at);
  }

  release(): void {
    if (this.#pool.isBegun(this)) this.given?.thread.release(this.given);
    else this.#pool.end(this, RELEASED);
  }

  terminate(): void {
    if (this.#pool.isBegun(this)) this.given?.thread.terminate(this.given);
    else this.#pool.end(this, RELEASED);
  }

  fail(error: string): void {
    if (this.#pool.isBegun(this)) this.given?.thread.fail(this.given, error);
    else this.#pool.end(this, failure(error));
  }
}

export class JobThreads {
  readonly #options: JobThreadsOptions;
  /** Null unless the job is a Python function. */
  readonly #shared: SharedThreads | null;
  readonly #threads = new Set<JobThread>();
  /**
   * All threads that have not exited, by slot, including those that still load sent code. A new thread takes the
   * smallest free slot.
   */
  readonly #started = new Map<number, JobThread>();
  /** The waiting attempts are kept by epoch, in the order in which they came. */
  readonly #waiting = new Map<Epoch, PooledAttempt>();
  /** The attempts that are assigned to a thread. */
  readonly #given = new Map<Epoch, PooledAttempt>();
  #lanes = Number.POSITIVE_INFINITY;
  /** The last task was quick. */
  #isQuick = false;
  #endedCount = 0;
  /** Number of threads that still load sent code, and are not in `#threads` yet. */
  #loadingCount = 0;
  /** This order is set while the first thread imports a Python function. */
  #firstImport: SetUpJob | null = null;
  /** Threads that have started Python ahead. They are set up once the first thread's import is done. */
  readonly #ahead = new Set<JobThread>();
  #withdrawTimer: NodeJS.Timeout | null = null;

  constructor(options: JobThreadsOptions) {
    this.#options = options;
    this.#shared =
      options.setup.code?.manifest.kind === 'python'
        ? new SharedThreads({
            start: () => this.#startShared(),
            line: options.line,
          })
        : null;
  }

  /** Sets the number of tasks that may run at the same time. */
  set lanes(count: number) {
    this.#lanes = count;
    this.#startAhead();
    this.#assign();
  }

  get kind(): ThreadKind {
    const { entry, setup } = this.#options;
    const heapMb = this.#shared === null ? setup.heapMb : this.#sharedHeapMb;
    return { entry, heapMb, hasLoader: setup.snapshot !== undefined };
  }

  /** The number of threads that no other job can use. */
  get usedUpCount(): number {
    return [...this.#threads].filter((thread) => !thread.isReusable).length;
  }

  run(order: TaskOrder, events: AttemptEvents): PooledAttempt {
    const attempt = new PooledAttempt(order, events, this);
    this.#waiting.set(order.epoch, attempt);
    this.#assign();
    return attempt;
  }

  /** Has a thread load the code of a job, unless one runs it already. */
  warm(job: JobId, done: () => void): void {
    const thread = this.#given.size > 0 ? null : this.#threadFor({ job });
    if (thread === null) done();
    else thread.warm(job, done);
  }

  /** Starts the first thread of sent code. Calls back once, in a later turn. After a failure the node ends the host. */
  setUp(order: SetUpJob, done: (failed: FailedSetUp | null) => void): void {
    this.#load(order, (failed) => {
      this.#firstImport = null;
      done(failed);
      if (failed !== null) return;
      for (const thread of this.#ahead) this.#load(order, (later) => this.#releaseFirst(later), thread);
      this.#ahead.clear();
    });
    if (this.#shared !== null) this.#firstImport = order;
    this.#startAhead();
  }

  /**
   * Starts further interpreters during the first import. There is at most one per core, since more would delay the
   * first, and one per shared thread, since a thread starts only one ahead.
   */
  #startAhead(): void {
    if (this.#firstImport === null) return;
    const { job, metadata } = this.#firstImport;
    const count = Math.min(this.#lanes, availableCores(), SHARED_THREADS_MAX) - 1;
    while (this.#ahead.size < count) {
      const thread = this.#start();
      this.#ahead.add(thread);
      thread.post({ type: 'start-python', job, metadata });
    }
  }

  /** Has a new thread load the sent code. Calls back once, in a later turn. */
  #load(order: SetUpJob, done: (failed: FailedSetUp | null) => void, ahead?: JobThread): void {
    const { restore, setUpMs } = must(this.#options.sent, 'only sent code is set up');
    const ended = (failed: FailedSetUp | null): void => {
      this.#loadingCount -= 1;
      done(failed);
      this.#assign();
    };
    this.#loadingCount += 1;
    const unrestored = restore();
    if (unrestored !== null) {
      ahead?.retire();
      return void setImmediate(ended, unrestored);
    }
    const thread = ahead ?? this.#start();
    thread.setUp(order, setUpMs, (failed) => {
      if (thread.isReplaced) {
        this.#loadingCount -= 1;
        return this.#load(order, done);
      }
      if (failed === null) this.#threads.add(thread);
      ended(failed);
    });
  }

  /** Retires the idle threads, and resolves when they and their processes have ended. */
  async close(): Promise<void> {
    await retire([...this.#threads].filter((thread) => thread.load === 0));
  }

  /**
   * Requires that no attempt is left. Resolves when the processes of all threads have ended, and the threads are spare
   * again.
   */
  async recycle(): Promise<void> {
    const retireAll = () => retire([...this.#started.values()]);
    const { spares, entry } = this.#options;
    if (this.#shared === null || spares === undefined) await retireAll();
    else
      for (const thread of await this.#shared.recycle(retireAll))
        spares.put({ ...thread, entry, heapMb: this.#sharedHeapMb });
  }

  /** Ends an attempt that no thread has begun. */
  end({ order: { epoch, cursor }, events }: PooledAttempt, how: Setback): void {
    this.#waiting.delete(epoch);
    events.ended({ epoch, cursor, begun: cursor, ...how, workedUs: 0 });
    // The attempt no longer occupies a thread or the queue, so a waiting one may start.
    this.#assign();
  }

  /** Returns true if a thread has begun the attempt. Otherwise takes it back from its thread, if it has one. */
  isBegun(attempt: PooledAttempt): boolean {
    if (attempt.given === null) return false;
    if (!attempt.given.thread.withdraw(attempt.given)) return true;
    this.#given.delete(attempt.order.epoch);
    attempt.given = null;
    return false;
  }

  #assign(): void {
    for (const attempt of this.#waiting.values()) {
      const thread = this.#threadFor(attempt.order);
      if (thread === null) return this.#loadMore(attempt.order);
      this.#give(attempt, thread);
    }
  }

  /** Starts threads of sent code for the tasks that wait and have a lane. */
  #loadMore(order: TaskOrder): void {
    if (this.#options.sent === undefined) return;
    const busyCount = [...this.#threads].filter((thread) => thread.load > 0).length;
    while (this.#loadingCount < Math.min(this.#lanes - busyCount, this.#waiting.size)) {
      this.#load(order, (failed) => this.#releaseFirst(failed));
    }
  }

  /** Releases the first waiting task after a failed set-up, so that threads are not restarted forever. */
  #releaseFirst(failed: FailedSetUp | null): void {
    const [first] = this.#waiting.values();
    if (failed !== null && first !== undefined) this.end(first, { ending: 'release', ...failed });
  }

  /** Returns null when the task has to wait. */
  #threadFor({ job }: Pick<TaskOrder, 'job'>): JobThread | null {
    const busy = [...this.#threads].filter((thread) => thread.load > 0);
    if (busy.length < this.#lanes) {
      for (const thread of this.#threads) if (thread.load === 0 && thread.isOpenTo(job)) return thread;
      for (const thread of this.#threads) if (thread.load === 0) thread.retire();
      if (this.#options.sent !== undefined) return null;
      const started = this.#start();
      this.#threads.add(started);
      return started;
    }
    if (!this.#isQuick) return null;
    const open = busy.filter((thread) => thread.load < THREAD_LOAD_MAX && thread.isOpenTo(job));
    return open.sort((one, other) => one.load - other.load)[0] ?? null;
  }

  #start(): JobThread {
    const { entry, nextMark, line, spares } = this.#options;
    let slot = 0;
    while (this.#started.has(slot)) slot += 1;
    const setup = { ...this.#options.setup, slotVariables: this.#variablesOf(slot) };
    const events: JobThreadEvents = {
      line,
      secret: this.#options.secret,
      doubt: this.#options.doubt,
      hasExitHandlers: this.#options.hasExitHandlers,
      ended: (epoch, tookMs) => {
        this.#given.delete(epoch);
        this.#isQuick = tookMs < QUICK_MS;
        this.#endedCount += 1;
        this.#assign();
      },
      neverWorked: (failed) => {
        if (this.#options.sent !== undefined) this.#releaseFirst(failed);
      },
      exited: () => {
        this.#started.delete(slot);
        this.#threads.delete(thread);
        this.#ahead.delete(thread);
        this.#withdraw(thread);
        this.#assign();
      },
    };
    const spare = this.#shared?.openLane() ?? spares?.take({ entry, heapMb: setup.heapMb });
    const thread: JobThread = new JobThread(entry, setup, spare?.mark ?? nextMark(), events, spare?.worker);
    this.#started.set(slot, thread);
    return thread;
  }

  /** The heap of a shared thread is sized for the rows and answers of all its expected lanes. */
  get #sharedHeapMb(): number {
    const { setup, sent } = this.#options;
    const laneCount = Math.max(1, Math.ceil((sent?.tasksAtOnce ?? 1) / SHARED_THREADS_MAX));
    return Math.min(machineMb(), laneCount * setup.heapMb);
  }

  #startShared(): SpareThread {
    const { entry, spares, nextMark } = this.#options;
    const heapMb = this.#sharedHeapMb;
    const spare = spares?.take({ entry, heapMb });
    if (spare !== undefined) return spare;
    const mark = nextMark();
    return { worker: startWorker({ entry, heapMb }, mark), mark };
  }

  /**
   * Returns the environment of a Python process: its slot and its share of the cores. OpenBLAS, MKL, BLIS and PyTorch
   * fall back on OMP_NUM_THREADS. Setting their own variables would override the user's value of it.
   */
  #variablesOf(slot: number): Record<string, string> {
    const { setup, sent } = this.#options;
    if (sent === undefined || pythonEntry(setup.code?.manifest.entry ?? '') === null) return {};
    const share = Math.max(1, Math.floor(availableCores() / Math.max(sent.tasksAtOnce, slot + 1)));
    const { OMP_NUM_THREADS = String(share), VECLIB_MAXIMUM_THREADS = OMP_NUM_THREADS } = process.env;
    return { POLARIS_SLOT: String(slot), OMP_NUM_THREADS, VECLIB_MAXIMUM_THREADS };
  }

  #give(attempt: PooledAttempt, thread: JobThread): void {
    const { order, events } = attempt;
    if (thread.load > 0) this.#watch();
    this.#waiting.delete(order.epoch);
    this.#given.set(order.epoch, attempt);
    attempt.given = thread.run(order, this.#options.deadline(), events);
    if (attempt.lastCommit !== null) attempt.given.committed(...attempt.lastCommit);
    events.given?.(order);
  }

  /** Takes back what waits in the threads when no task ends for some time. */
  #watch(): void {
    const before = this.#endedCount;
    this.#withdrawTimer ??= setTimeout(() => {
      this.#withdrawTimer = null;
      if (this.#endedCount > before) {
        if (this.#given.size > 0) this.#watch();
        return;
      }
      this.#isQuick = false;
      this.#withdraw(null);
      this.#assign();
    }, WITHDRAW_MS);
  }

  /**
   * Takes back the tasks that wait in a thread, or in all threads if `from` is null, and puts them at the front of the
   * queue.
   */
  #withdraw(from: JobThread | null): void {
    const later = [...this.#waiting];
    this.#waiting.clear();
    // Withdraw from the back. The thread keeps running, and would otherwise begin a task behind the withdrawn ones.
    const taken = [...this.#given]
      .reverse()
      .filter(([, attempt]) => (from === null || attempt.given?.thread === from) && !this.isBegun(attempt));
    for (const [epoch, attempt] of [...taken.reverse(), ...later]) this.#waiting.set(epoch, attempt);
  }
}

/** Resolves when the threads and their processes have ended. */
function retire(threads: readonly JobThread[]): Promise<unknown> {
  for (const thread of threads) thread.retire();
  return Promise.all(threads.map((thread) => thread.gone));
}
