/**
 * Lane: runs the attempts that a `JobThread` of the host sends, one at a time. Job code has one lane per thread. The
 * lanes of a Python function run no job code themselves, and share a thread (process/shared-threads.ts).
 *
 * The module is imported with the first task, or for sent code before it, and stays loaded; each call of `work` gets a
 * new instance of its class. So a thread that has loaded a user's JavaScript runs no other job. A lane reports only how
 * an attempt ended: the position is in shared memory, which survives the thread. Orders can wait here, so that small
 * tasks follow each other without a message for each.
 *
 * Invariant: to its host, a lane that is terminated looks like a terminated thread. Its position stays, and no attempt
 * reports its end.
 */

import { assert, must, unreachable } from '../../../base/assert.ts';
import { errorText, PolarisError, waitReason } from '../../../base/errors.ts';
import { isNonRetryable } from '../../../base/failures/non-retryable.ts';
import { readPause } from '../../../base/failures/task-pause.ts';
import { textWithCauses } from '../../../base/secrets/error-causes.ts';
import type { JobSecrets } from '../../../base/secrets/job-secrets.ts';
import { readRetryAfter } from '../../../base/services/retry-after.ts';
import { TaskServices } from '../../../base/services/services.ts';
import { saveCodeCache } from '../../../base/system/compiled-code.ts';
import type { JobId } from '../../../base/types.ts';
import type { FunctionCallee, FunctionMetadata } from '../../../jobtype/calls/function-callee.ts';
import { type ClientClass, exportedType } from '../../../jobtype/exported-type.ts';
import { groupingBehind } from '../../../jobtype/grouping.ts';
import { type PartitionType, requirePartitions, routingOf } from '../../../jobtype/partition-type.ts';
import type { Doubt } from '../../../state/model/doubts.ts';
import { codeHasPlainValues } from '../../../state/model/edition.ts';
import { isFunction } from '../../../state/model/job-code.ts';
import { traitsOf } from '../../../state/model/job-traits.ts';
import { CHAOS_VARIABLE } from '../chaos/barrier.ts';
import { workProbed } from '../chaos/probe.ts';
import { importType } from '../function/in-place-type.ts';
import type { Surroundings } from '../function/python-callee.ts';
import { runsBundledCode } from '../protocol/code-entries.ts';
import { onFirstExitHandler } from '../protocol/exit-handlers.ts';
import type { AttemptOutcome, JobThreadData, SetUpJob, ThreadOrder, ThreadReport } from '../protocol/host-messages.ts';
import { type KeptProcess, nodeStop } from '../protocol/node-stop.ts';
import { refusalText } from '../protocol/refused-rows.ts';
import { openThreadSecrets } from '../protocol/revealed-secrets.ts';
import { SendingMeter } from '../protocol/sending-meter.ts';
import { failedSetUp, missingModuleAdvice, SetUpError } from '../protocol/set-up.ts';
import { SharedProgress } from '../protocol/shared-progress.ts';
import { placeIn, taskTrace } from '../protocol/source-lines.ts';
import { spoolOf } from '../protocol/spool-files.ts';
import { threadZone } from '../protocol/time-zone.ts';
import { sourceDirOf } from '../protocol/unpacked-code.ts';
import { ThreadData, type ThreadDataOptions } from './data/task-data.ts';
import { importsForBatches, importsForFunctions } from './lazy-imports.ts';
import { CallSizer } from './task/call-sizer.ts';
import { gaplessParts } from './task/gapless-parts.ts';
import { LateEmitWatch } from './task/late-emits.ts';
import { strayError } from './task/mistake-watch.ts';
import { ReportTimer } from './task/report-timer.ts';
import { type Combine, RunningTask } from './task/running-task.ts';
import { announcingPlaces, scatteredOptions } from './task/scattered-task.ts';
import type { RunningTaskOptions } from './task/task-state.ts';
import { WaitSampler } from './task/wait-sampler.ts';
import type { WorkCall } from './task/work-call.ts';
import { activeResources, ThreadHealth } from './thread-health.ts';
import { ThreadOutput } from './thread-output.ts';

type RunOrder = Extract<ThreadOrder, { type: 'run' }>;
type Ended = Extract<ThreadReport, { type: 'ended' }>;

interface Loaded {
  readonly type: ClientClass;
  readonly partition: PartitionType | null;
  /** Absent unless the Master comes from `groupBy`. */
  readonly combine?: Combine | undefined;
}

type KeptPython = Parameters<Surroundings['keep']>[0];

const CHAOS_DIR = process.env[CHAOS_VARIABLE];

export class Lane {
  readonly #setup: JobThreadData;
  readonly #send: (reports: readonly ThreadReport[]) => void;
  readonly #secrets: JobSecrets;
  readonly #output: ThreadOutput;
  readonly #surroundings: Surroundings;
  readonly #kept = new Set<KeptPython>();
  readonly #waiting: RunOrder[] = [];
  readonly #waits = new WaitSampler((sample) => this.#report({ type: 'waited', sample }));
  readonly #health = new ThreadHealth();
  /** A thread that runs a user's Client serves one job. */
  readonly #sizer = new CallSizer();
  /** Ends of tasks that are reported with the next message. */
  readonly #endings: Ended[] = [];
  /** Reports the pending endings while further tasks run. */
  #reporting: NodeJS.Immediate | undefined;
  #running: RunningTask | null = null;
  #progress: SharedProgress | null = null;
  #data: ThreadData | null = null;
  /** The meter of the running lease is created when job code first calls `take`. */
  #meter: SendingMeter | null = null;
  #loaded: Loaded | null = null;
  /** The last job whose first task has begun. */
  #checkedJob: JobId | null = null;
  /** The last job with a finished task that has acknowledged the points of a loop. */
  #loopedJob: JobId | null = null;
  /** The doubts that were reported, as job and kind. A thread runs one job at a time. */
  #doubts: { readonly job: JobId; readonly kinds: Set<string> } | null = null;
  /** The time that the running attempt has spent on imports and checks. As work, it would keep the next tasks small. */
  #loadMs = 0;
  /** The Python function of a bundled job type, and the fields with which its process was started. */
  #python: { readonly fields: string; readonly callee: FunctionCallee & KeptProcess } | null = null;
  /** The host terminates this lane and gives what waits here to another one. */
  #isOver = false;
  /** Job code has thrown, and parts of it may still run. */
  #hasThrown = false;
  #isClosing = false;
  #isTerminated = false;
  /** Resolves when the last set-up has been answered. */
  #settingUp: Promise<void> = Promise.resolve();
  /** Resolves when no attempt runs. */
  #working: Promise<void> = Promise.resolve();

  constructor(setup: JobThreadData, send: (reports: readonly ThreadReport[]) => void) {
    this.#setup = setup;
    this.#send = send;
    this.#secrets = openThreadSecrets(setup.secrets, (revealed) => this.#report(revealed));
    this.#output = new ThreadOutput(
      (line) => this.#report({ type: 'line', ...line, points: this.#running?.workedPoints }),
      this.#secrets.mask,
    );
    this.#surroundings = {
      memoryMb: setup.heapMb,
      variables: setup.slotVariables,
      output: (source, bytes) => this.#output.print(source, bytes),
      keep: (kept) => {
        this.#kept.add(kept);
        this.#onKeep();
        return () => void this.#kept.delete(kept);
      },
    };
  }

  get #code() {
    return must(this.#setup.code, 'only sent code is set up or runs in Python');
  }

  /** Makes this lane the owner of all that the thread prints, and of the processes that it keeps. */
  ownThread(): void {
    this.#output.captureThread();
    nodeStop.onKeep = () => this.#onKeep();
    if (!this.#setup.sharesThreads) onFirstExitHandler(() => this.#report({ type: 'has-exit-handlers' }));
    process.on('uncaughtExceptionMonitor', (thrown, origin) => {
      if (origin === 'unhandledRejection') this.#rejected(thrown);
    });
  }

  receive(orders: readonly ThreadOrder[]): void {
    for (const order of orders) this.#receive(order);
    if (this.#running === null && !this.#isOver) this.#working = this.#runAll();
  }

  /** Kills the Python process of a lane that shares its thread. Resolves when neither that nor a task runs. */
  async terminate(): Promise<void> {
    this.#isOver = true;
    this.#isTerminated = true;
    this.#progress?.detach();
    this.#running?.stop();
    const killed = this.#endKept();
    this.#send([{ type: 'killed' }]);
    await Promise.all([killed, this.#settingUp, this.#working]);
    this.#output.end();
  }

  #report(message: ThreadReport): void {
    // A terminated lane must still report secrets, since the whole thread blocks until the answer.
    if (this.#isTerminated) return message.type === 'secret' ? this.#send([message]) : undefined;
    this.#send([...this.#endings.splice(0), message]);
  }

  #reportEndings(): void {
    if (this.#endings.length > 0 && !this.#isTerminated) this.#send(this.#endings.splice(0));
  }

  async #load(job?: JobId): Promise<Loaded> {
    if (this.#loaded !== null) return this.#loaded;
    const exported = exportedType(await importType(this.#setup, job));
    if (!runsBundledCode(this.#setup)) threadZone.watch();
    assert(exported.kind !== 'program', 'programs do not run in a thread');
    const grouping = exported.master === null ? undefined : groupingBehind(exported.master.prototype, 'collect');
    const combine = grouping && (await (await import('./task/combined-emits.ts')).combineFor(grouping));
    this.#loaded = { type: exported.type, partition: exported.partition, combine };
    return this.#loaded;
  }

  /** Loads sent code, which belongs to one job. */
  async #setUpCode({ job, metadata }: SetUpJob): Promise<void> {
    const code = this.#code;
    try {
      if (isFunction(code.manifest)) {
        const [{ functionType }] = await importsForFunctions();
        // Enable source maps only after the imports above, whose time they would double.
        if (code.manifest.kind !== 'python') process.setSourceMapsEnabled(true);
        const type = await functionType(code, JSON.parse(metadata), job, this.#surroundings);
        if (code.manifest.kind !== 'python') threadZone.watch();
        this.#loaded = { type, partition: null };
      } else await this.#load(job);
      this.#report({ type: 'set-up', failed: null });
    } catch (thrown) {
      const cause = thrown instanceof SetUpError ? thrown.cause : thrown;
      if (cause instanceof Error && cause.stack !== undefined) this.#output.log(this.#traceOf(cause));
      this.#output.end();
      this.#report({ type: 'set-up', failed: failedSetUp(thrown, code) });
    }
  }

  /** Starts Python ahead of the set-up. Errors are ignored, since the set-up then starts Python itself. */
  async #startPython({ job, metadata }: SetUpJob): Promise<void> {
    await importsForFunctions()
      .then(([functions]) => functions.startPython(this.#code, JSON.parse(metadata), job))
      .catch(() => {});
  }

  /** Returns the Python callee. Restarts it if `job set` has changed its metadata fields since the last task. */
  async #openPython(metadata: FunctionMetadata): Promise<FunctionCallee> {
    const fields = JSON.stringify([metadata.python, metadata.params, metadata.chunk !== undefined]);
    if (this.#python?.fields === fields) return this.#python.callee;
    await this.#python?.callee.close();
    const { openPython } = await import('../function/python-callee.ts');
    this.#python = { fields, callee: await openPython(this.#code, metadata, this.#surroundings) };
    return this.#python.callee;
  }

  /** Loads all that a task with batches needs. Errors are left to the first task. */
  async #warmUp(): Promise<void> {
    await Promise.allSettled([this.#load(), ...importsForBatches()]);
    this.#report({ type: 'warm' });
  }

  /** Runs the waiting orders, one after the other. */
  async #runAll(): Promise<void> {
    for (let order = this.#waiting.shift(); order !== undefined; order = this.#waiting.shift()) {
      const progress = new SharedProgress(this.#setup.progress, order.cell);
      if (!progress.take(order.ticket)) continue;
      this.#progress = progress;
      const begunAt = performance.now();
      this.#loadMs = 0;
      const { epoch, services: known } = order.order;
      const called = known === undefined ? null : new TaskServices(known);
      const options = this.#optionsOf(order, progress, called);
      const outcome = await this.#workParts(order, progress, options);
      options.reportTimer?.close();
      this.#meter?.close();
      const services = called?.report;
      // Avoid a spread, since V8 in Node.js 20 takes 1 µs for each property after one.
      Object.assign(outcome, services && { services }, this.#meter && { spent: this.#meter.spent });
      this.#meter = null;
      this.#output.end();
      progress.detach();
      this.#running = null;
      this.#data = null;
      // The pending immediate would count as a resource that the task left behind.
      clearImmediate(this.#reporting);
      const isBusy = this.#setup.sharesThreads && activeResources().length > 0;
      const tookMs = performance.now() - begunAt - this.#loadMs;
      this.#endings.push({ type: 'ended', epoch, outcome, threw: this.#hasThrown, tookMs, isBusy });
      saveCodeCache();
      this.#isOver ||= this.#hasThrown;
      if (this.#isOver) break;
      // Batch the endings until the event loop runs, which tasks that only resolve promises never let it do.
      if (this.#waiting.length > 0) this.#reporting = setImmediate(() => this.#reportEndings());
    }
    this.#reportEndings();
  }

  async #workParts(order: RunOrder, progress: SharedProgress, options: RunningTaskOptions): Promise<AttemptOutcome> {
    // Check that the code is bundled: the leader knows only the type's name, which a user's type may have taken.
    const isScattered = options.order.hasDoneGaps === true && runsBundledCode(this.#setup);
    for (const part of isScattered ? [scatteredOptions(options)] : gaplessParts(options)) {
      this.#running = new RunningTask(part);
      const outcome = await this.#work(this.#running, order, options);
      if (outcome.ending !== 'complete') return outcome;
    }
    this.#health.succeeded();
    const ending = progress.cursor === progress.end ? 'complete' : 'release';
    return { ending, error: '' };
  }

  async #work(task: RunningTask, { order }: RunOrder, { services }: RunningTaskOptions): Promise<AttemptOutcome> {
    try {
      const since = performance.now();
      const { type, partition, combine } = await this.#load();
      const lateEmits = this.#watchFirstTask(order);
      this.#loadMs += performance.now() - since;
      if (!order.options.dryRun) requirePartitions(partition, order);
      const work = (call: WorkCall): unknown => new type().work(call);
      const run = (call: WorkCall): unknown => {
        if (!runsBundledCode(this.#setup) || isFunction(order.code)) this.#health.callBegins();
        return CHAOS_DIR === undefined ? work(call) : workProbed(CHAOS_DIR, task, call, work);
      };
      const isPlain = codeHasPlainValues(type, order);
      const directory = this.#setup.code && sourceDirOf(this.#setup.code);
      // A job without an edition may have a leader of 0.7.0, whose Master would take partials for rows.
      const mayCombine = order.isCollected === true && order.edition !== undefined;
      await task.perform(run, { type, isPlain, lateEmits, directory, combine: mayCombine ? combine : undefined });
      if (task.mayHaveStrayWork) this.#loopedJob = task.job;
      this.#loadMs += lateEmits?.waitedMs ?? 0;
      const outcome = task.finish();
      task.close();
      return outcome;
    } catch (thrown) {
      task.close();
      this.#meter?.close();
      const refusal = task.unhandledRefusal;
      if (refusal !== null) {
        this.#hasThrown = true;
        this.#output.log(this.#traceOf(thrown instanceof Error ? thrown : refusal));
        return { ending: 'fail', error: refusalText(refusal, this.#placeOf(refusal)) };
      }
      const outage = waitReason(thrown);
      // Code that names a refusal has ended its requests, so the thread can take the next task.
      if (outage !== null && services?.refusal) return { ending: 'release', error: outage };
      this.#hasThrown = true;
      if (thrown instanceof SetUpError) return { ending: 'release', ...failedSetUp(thrown) };
      if (task.stopped) return { ending: 'release', error: '' };
      this.#hasThrown = !(await this.#survives(thrown, task, order));
      if (outage !== null) return { ending: 'release', error: outage };
      const nonRetryable = isNonRetryable(thrown);
      if (!nonRetryable && thrown instanceof Error && thrown.stack !== undefined)
        this.#output.log(this.#traceOf(thrown));
      const error = this.#placeOf(thrown) + this.#textOf(thrown) + missingModuleAdvice(thrown, this.#setup.code);
      return { ending: 'fail', error, ...(nonRetryable && { nonRetryable }) };
    }
  }

  /** Whether the thread can take the next task after this error. */
  async #survives(thrown: unknown, task: RunningTask, order: RunOrder['order']): Promise<boolean> {
    const { isBackfill, hasStep } = traitsOf(order);
    const outage = waitReason(thrown) ?? '';
    const isDeliberate = isNonRetryable(thrown) || readRetryAfter(outage) !== null;
    clearImmediate(this.#reporting);
    // A backfill without a step leaves only its idle connection, which its next task takes over.
    if (runsBundledCode(this.#setup) && (!isFunction(order.code) || order.code?.kind === 'python'))
      return isNonRetryable(thrown) && ((isBackfill && !hasStep) || activeResources().length === 0);
    // The code has not loaded, or the operator is about to repair what it has loaded, such as a key.
    if (this.#loaded === null || readPause(outage) !== null) return false;
    const isSettled = task.hasWindow && order.options.taskTimeoutMs === null;
    return this.#health.survives({ isDeliberate, isSettled, hasProgress: task.hasProgress });
  }

  /** Returns a watch for this thread's first task of a user's job type. */
  #watchFirstTask(order: RunOrder['order']): LateEmitWatch | undefined {
    if (this.#checkedJob === order.job || runsBundledCode(this.#setup) || isFunction(order.code)) return undefined;
    this.#checkedJob = order.job;
    // The wait would count towards a time limit.
    return order.options.taskTimeoutMs === null ? new LateEmitWatch() : undefined;
  }

  #doubt(job: JobId, { kind, text }: Doubt): void {
    if (this.#doubts?.job !== job) this.#doubts = { job, kinds: new Set() };
    if (this.#doubts.kinds.has(kind)) return;
    this.#doubts.kinds.add(kind);
    this.#report({ type: 'doubt', job, doubt: { kind, text: this.#secrets.mask.hide(text) } });
  }

  /**
   * Reports a rejection that is about to end the thread. Nothing has awaited it, so it may belong to any point that a
   * loop of this job has acknowledged, also in an earlier task.
   */
  #rejected(thrown: unknown): void {
    const task = this.#running;
    const job = task?.mayHaveStrayWork === true ? task.job : this.#loopedJob;
    if (job === null || (task !== null && (task.job !== job || task.stopped)) || runsBundledCode(this.#setup)) return;
    const text = strayError(thrown, null);
    if (text === null) return;
    this.#doubt(job, { kind: 'error', text });
    this.#output.log(`warning: ${text}`);
  }

  /** A bundled job type puts what matters of a cause into its message. */
  #textOf(thrown: unknown): string {
    const fallback = 'work() threw something without a message';
    return runsBundledCode(this.#setup) ? errorText(thrown) || fallback : textWithCauses(thrown, fallback);
  }

  /** A bundled job type is a part of Polaris, so all its frames matter. */
  #traceOf(error: Error): string {
    return runsBundledCode(this.#setup) ? String(error.stack) : taskTrace(error);
  }

  #placeOf(thrown: unknown): string {
    return this.#setup.code?.manifest.kind === 'type' ? placeIn(thrown, sourceDirOf(this.#setup.code)) : '';
  }

  #optionsOf({ order }: RunOrder, progress: SharedProgress, services: TaskServices | null): RunningTaskOptions {
    // Refuse code that an earlier attempt left running, since it would take the answers meant for the current one.
    const requireRunning = (): void => {
      if (this.#running?.epoch !== order.epoch) throw new PolarisError('STALE_EPOCH', 'this task is over');
    };
    return {
      order,
      progress,
      services,
      reportTimer: order.reportGapMs === undefined ? undefined : new ReportTimer(progress),
      waits: this.#waits,
      sizer: this.#sizer,
      worker: this.#setup.worker,
      codeHash: this.#setup.codeHash,
      isWhole: this.#setup.isWhole,
      isBundled: runsBundledCode(this.#setup),
      skipsBeyondWindow: true,
      nudge: () => {
        // With outputs, the cursor that the host can report also depends on messages.
        if (this.#data !== null || progress.nudge()) this.#report({ type: 'nudge' });
      },
      log: (line) => this.#output.log(line),
      doubt: (doubt) => this.#doubt(order.job, doubt),
      secret: this.#secrets.forCode,
      openPython: (metadata) => this.#openPython(metadata),
      meter: () => {
        requireRunning();
        this.#meter ??= new SendingMeter(order, (demand) => this.#report({ type: 'demand', demand }));
        return this.#meter;
      },
      data: (signal) => {
        requireRunning();
        const options: ThreadDataOptions = {
          progress,
          signal,
          order,
          hasInput: order.input !== null || order.slices !== undefined,
          checkpoint: order.checkpoint,
          routing: () =>
            this.#loaded?.partition ? routingOf(this.#loaded.partition, JSON.parse(order.metadata)) : undefined,
          spool: spoolOf(this.#setup.spoolDir, order.epoch),
          // Requests of code that an earlier attempt left running are ignored.
          send: (request) => {
            if (this.#data === created) this.#report({ type: 'data', epoch: order.epoch, request });
          },
        };
        const created: ThreadData = new ThreadData(announcingPlaces(order, options));
        this.#data = created;
        return created;
      },
    };
  }

  /**
   * Reports a kept process, or ends it if the lane is closing. A set-up in progress may start Python after the order to
   * close.
   */
  #onKeep(): void {
    if (this.#isClosing || this.#isTerminated) queueMicrotask(() => void this.#endKept());
    else this.#report({ type: 'keeps' });
  }

  async #endKept(): Promise<void> {
    const ending = [...this.#kept].map((kept) => (this.#isTerminated ? kept.kill() : kept.close()));
    await Promise.all([...ending, nodeStop.closeKept()]);
  }

  async #close(): Promise<void> {
    this.#isOver = true;
    this.#isClosing = true;
    this.#running?.stop();
    await Promise.all([this.#endKept(), this.#setup.code?.manifest.kind === 'python' && this.#settingUp]);
    this.#output.end();
    this.#report({ type: 'closed' });
  }

  #receive(order: ThreadOrder): void {
    // An order for an attempt may arrive after its end.
    if ('epoch' in order && order.epoch !== this.#running?.epoch) return;
    switch (order.type) {
      case 'run':
        this.#waiting.push(order);
        break;
      case 'data':
        this.#data?.answer(order.answer);
        break;
      case 'admitted':
        this.#meter?.admitted(order.calls);
        break;
      case 'warm':
        void this.#warmUp();
        break;
      case 'start-python':
        void this.#startPython(order);
        break;
      case 'set-up':
        this.#settingUp = this.#setUpCode(order);
        break;
      case 'wake':
        this.#running?.wake();
        break;
      case 'retime-requests':
        this.#running?.requestTimeout.set(order.timeoutMs);
        break;
      case 'retime':
        this.#running?.timeouts.change(order.taskTimeoutMs);
        break;
      case 'stop':
        this.#running?.stop();
        break;
      case 'node-stop':
        nodeStop.advance(order.step);
        break;
      case 'exit':
        this.#output.end();
        return process.exit(this.#hasThrown ? 1 : 0);
      case 'close':
        void this.#close();
        break;
      default:
        unreachable(order);
    }
  }
}
