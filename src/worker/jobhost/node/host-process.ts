/**
 * HostProcess: the node's side of one job host, which runs one job at a time.
 *
 * The node never waits for a host. Everything that a host must do (release, stop, stay within its memory) has a time
 * limit here as well, and a host that exceeds one is killed. When a host dies, this class reports the end of its tasks,
 * with the last position that it knows.
 *
 * Tasks of sent code are held here until the host has set the code up. So a host that ends during the set-up has begun
 * none of their points.
 *
 * Invariants:
 * - Every task ends exactly once.
 * - For a dead host, the reported `begun` is never lower than what its code may have begun.
 */

import type { Readable } from 'node:stream';
import { assert, unreachable } from '../../../base/assert.ts';
import { errorText } from '../../../base/errors.ts';
import { ABORT_GRACE_MS, ERROR_TEXT_MAX, PIPES_CLOSE_MS, TERMINATE_GRACE_MS } from '../../../base/limits.ts';
import { Mask } from '../../../base/secrets/mask.ts';
import { uptimeMs } from '../../../base/system/uptime.ts';
import { headOf } from '../../../base/text/cut-text.ts';
import type { Epoch, JobId, Point } from '../../../base/types.ts';
import { readDemand } from '../../../jobtype/meter.ts';
import type { ExecutorHandler, TaskBlobs } from '../../../protocol/interfaces/env.ts';
import type { Demand, TaskOrder, WaitSample } from '../../../protocol/wire/messages.ts';
import { bytesOfTables } from '../../../state/model/broadcast-tables.ts';
import type { Coded } from '../../../state/model/job-code.ts';
import { traitsOf } from '../../../state/model/job-traits.ts';
import { HostedMaster, lostWith, type OrderOptions } from '../masters/hosted-master.ts';
import { releaseGraceMs, timeoutOfTask, timeoutReason, withTimeout } from '../process/attempt.ts';
import { readDoubts } from '../protocol/doubt-reports.ts';
import type {
  AttemptEnding,
  DoubtReport,
  HostOrder,
  HostReport,
  HostSettings,
  JobLine,
  MasterOrder,
  MasterReturn,
  ModuleSetup,
  Position,
  SetUpJob,
} from '../protocol/host-messages.ts';
import type { HostModule } from '../protocol/host-module.ts';
import { captureOutput, type PassLines } from '../protocol/log-lines.ts';
import { heapError, hostMemoryError, reportsFullHeap } from '../protocol/memory-errors.ts';
import { hostLimitMb } from '../protocol/memory-limits.ts';
import { nodeStop } from '../protocol/node-stop.ts';
import { KEEPS_PRIORITY } from '../protocol/priority.ts';
import { hasProc, residentMb } from '../protocol/processes.ts';
import type { FailedSetUp } from '../protocol/set-up.ts';
import { spoolOf } from '../protocol/spool-files.ts';
import { endStarted, programMark, threadMark } from '../protocol/started-processes.ts';
import { SupervisedChild } from '../protocol/supervised-child.ts';
import { TaskTimer } from '../protocol/work-timer.ts';
import { type HostVariables, hostVariables } from './host-environment.ts';
import { HostedData } from './hosted-data.ts';
import { HostedTask } from './hosted-task.ts';
import { type HostedType, isSameType, keepsPriority } from './hosted-type.ts';
import type { JobLines } from './job-lines.ts';
import { type ForkedHost, forkHost, inheritedVariables, keptHost } from './kept-host.ts';
import type { TableCopies } from './table-copies.ts';
import type { TransferWatch } from './transfer-watch.ts';

/** Maximum wait for a warm-up. If the code takes longer to load, or ends its thread, the first task deals with it. */
const WARM_UP_MS_MAX = 2_000;

/**
 * Extra time for an abort without `/proc`, where the host runs `ps` a few times to find the descendants of programs.
 */
const PS_SEARCH_MS = 3_000;

/**
 * Starting a program forks the host, which takes longer with each page of memory. A small young generation saves a
 * quarter of that.
 */
const PROGRAM_HOST_FLAGS = ['--max-semi-space-size=1'];

/** The job that a host runs. */
export interface HostedJob extends Coded {
  readonly job: JobId;
  /** The namespace is absent if it is unknown. */
  readonly namespace?: string;
  readonly memoryMb: number | null;
  /** Present only if this object comes from a task's order. */
  readonly options?: Partial<Pick<TaskOrder['options'], 'maxConcurrency' | 'parallel'>>;
}

interface HostProcessOptions {
  readonly settings: HostSettings;
  readonly entry: string;
  /** A process that was started ahead. If it is absent, a new one is started. */
  readonly forked?: ForkedHost | undefined;
  readonly job: HostedJob;
  readonly type: HostedType;
  readonly module: HostModule;
  readonly blobs: TaskBlobs;
  readonly tableCopies: TableCopies;
  readonly transfers: TransferWatch;
  /** Returns null once the executor stops. */
  readonly handler: () => ExecutorHandler | null;
  readonly ended: ExecutorHandler['ended'];
  readonly lines: JobLines;
  readonly narrowed: (report: Extract<HostReport, { type: 'narrowed' }>) => void;
  /** The last task or call ended; the process stays alive. */
  readonly idle: () => void;
  /** The process has ended, and so have all its tasks. `reason` is for the log. */
  readonly exited: (reason: string) => void;
}

export class HostProcess {
  readonly type: HostedType;
  /** Identity token for this process and its current job. The Master's state is lost when either changes. */
  tenure: object = {};
  /** The host has started a process that stays between calls. */
  keepsProcesses = false;
  #hasExitHandlers = false;
  readonly #options: HostProcessOptions;
  readonly #child: SupervisedChild<string>;
  /** Prefix of the marks of all processes that the host starts. */
  readonly #mark: string;
  readonly #endRelay = nodeStop.listen((step) => step === 'terminated' && this.#send({ type: 'node-stop', step }));
  #startedEnded: Promise<void> = Promise.resolve();
  readonly #tasks = new Map<Epoch, HostedTask>();
  readonly #master: HostedMaster;
  readonly #variables: HostVariables;
  /** Masks secrets in the host's stdout and stderr. The host masks its messages itself. */
  readonly #mask = new Mask();
  #retainCount = 0;
  #warmed: () => void = () => {};
  #job: HostedJob;
  /** Orders of this turn of the event loop. They are sent together, since a message costs more than a small task. */
  readonly #orders: HostOrder[] = [];
  /**
   * Orders that are not urgent, and go out with the next message. HELD_SEGMENT_BYTES_MAX bounds their number per task.
   */
  readonly #deferred: HostOrder[] = [];
  /** Orders wait until the host has its setup. */
  #hasSetup = false;
  /** Tasks of sent code wait until its set-up is done. */
  #setUp: 'needed' | 'asked' | 'done';
  #failedSetUp: FailedSetUp | null = null;
  #isDiscarded = false;
  #lanes = 0;
  #lanesMax = 0;
  #tableBytesMax = 0;
  #hasRunMaster = false;
  /** Every task so far ended by itself. Otherwise its code may have left something behind. */
  #isClean = true;
  /** Set while the host's kept processes exit. The timer kills the host if they take too long. */
  #closing: { readonly reason: string; readonly timer: NodeJS.Timeout; readonly isKept: boolean } | null = null;
  #isNodeStopping = false;
  #lastErrorLine = '';
  #hasReportedFullHeap = false;
  #isClosed = false;

  constructor(options: HostProcessOptions) {
    this.#options = options;
    this.#job = options.job;
    this.type = options.type;
    this.#setUp = options.type.code === undefined ? 'done' : 'needed';
    this.#master = new HostedMaster({
      send: (order) => this.#send(order),
      timedOut: () => this.kill('job host was killed: its Master did not end a call in time'),
      ended: () => this.#maybeIdle(),
    });
    this.#variables = hostVariables(process.env, options.job.namespace ?? null, options.type);
    const { entry, type, forked } = options;
    const flags = type.kind === 'program' ? PROGRAM_HOST_FLAGS : [];
    const { child, mark } = forked ?? forkHost(entry, keepsPriority(type) ? [KEEPS_PRIORITY] : [], flags);
    this.#mark = mark;
    this.#child = new SupervisedChild(child, {
      recordsDir: options.settings.recordsDir,
      receive: (reports: readonly HostReport[]) => {
        for (const report of reports) this.#receive(report);
      },
      capture: (stream, source) => this.#capture(stream, source),
      unstarted: (error) => `job host cannot be started: ${errorText(error)}`,
      exited: (how) => this.#exited(how),
      ended: (reason) => void this.#finish(this.#abortReason ?? reason),
    });
    // Wait before the kill, since the channel also closes shortly before an ordinary exit event.
    child.once('disconnect', () => {
      setTimeout(() => this.kill('job host was killed: it closed its channel'), PIPES_CLOSE_MS).unref();
    });
    try {
      this.#child.record(threadMark(mark, null));
    } catch (thrown) {
      this.kill(`job host was ended: its process record could not be written: ${errorText(thrown)}`);
    }
    options.module.whenReady(
      (module) => this.#sendSetup(module),
      (failed) => this.#setUpFailed(failed),
    );
  }

  get job(): JobId {
    return this.#job.job;
  }

  /**
   * Whether the host accepts another task or call of its current job. The id alone does not decide this, since a
   * submission may claim the id of a job in another namespace.
   */
  runs(job: HostedJob, type: HostedType): boolean {
    return this.job === job.job && !this.#isDiscarded && this.#serves(job, type);
  }

  /** Whether an idle host can run this job instead of its last one. The folder of sent code belongs to one job. */
  canTake(job: HostedJob, type: HostedType): boolean {
    // Only the threads of a bundled type outlive their job, and they would still hold its broadcast tables.
    const holdsTables = this.#tableBytesMax > 0 && type.info.isBundled === true;
    return this.isIdle && this.#isClean && !holdsTables && type.code === undefined && this.#serves(job, type);
  }

  /**
   * Whether the host's type, memory limit and secrets fit the job. A host has the secrets of one namespace. An idle
   * host no longer fits if the rules file has changed its variables.
   */
  #serves(job: HostedJob, type: HostedType): boolean {
    // The memory limits of a host are fixed at its start, and `job set` may change those of its job.
    if (this.#job.memoryMb !== job.memoryMb) return false;
    const { namespace, version } = this.#variables;
    if (!this.open || !isSameType(this.type, type) || namespace !== (job.namespace ?? null)) return false;
    return !this.isIdle || hostVariables(process.env, namespace, type).version === version;
  }

  take(job: HostedJob): void {
    this.#job = job;
    this.tenure = {};
    this.#send({ type: 'job' });
  }

  /** Sets the number of tasks that the host may run at the same time. */
  set lanes(count: number) {
    if (count === this.#lanes) return;
    this.#lanes = count;
    this.#lanesMax = Math.max(this.#lanesMax, count);
    this.#send({ type: 'lanes', count });
  }

  get pid(): number | undefined {
    return this.#child.pid;
  }

  /** Whether the host accepts tasks. */
  get open(): boolean {
    return this.#child.isAlive && this.#closing === null;
  }

  get taskCount(): number {
    return this.#tasks.size;
  }

  /** Number of tasks that may be running; the later ones wait in the host. */
  get runningCount(): number {
    return Math.min(this.#lanes, this.#tasks.size);
  }

  /** Whether the host runs nothing and is not retained. */
  get isIdle(): boolean {
    return this.#tasks.size === 0 && this.#master.isIdle && this.#retainCount === 0;
  }

  /** If the host is ending already, the task fails with its reason. */
  run(order: TaskOrder, slots?: readonly number[]): void {
    assert(!this.#isClosed, 'a task is not given to a host that has ended');
    assert(!this.#tasks.has(order.epoch), 'an epoch runs once');
    const task = new HostedTask(order, this.type.kind);
    this.#tableBytesMax = Math.max(this.#tableBytesMax, bytesOfTables(order.tables));
    if (this.#setUp !== 'done') task.held = [];
    this.#tasks.set(order.epoch, task);
    // The job host asks this node for rows, so it need not know where they are.
    this.#sendFor(task, {
      type: 'run',
      order: order.slices === undefined ? order : { ...order, slices: [] },
      ...(slots && { slots }),
    });
    if (task.held === null) this.#started(task);
    else this.#askSetUp(order);
  }

  committed(epoch: Epoch, cursor: Point, limit: Point, reportGapMs?: number): void {
    const task = this.#tasks.get(epoch);
    if (task === undefined) return;
    task.raiseLimit(limit);
    this.#sendFor(task, { type: 'committed', epoch, cursor, limit, reportGapMs });
  }

  admitted(epoch: Epoch, calls: number): void {
    this.#tasks.get(epoch)?.timeout?.admitted(calls);
    this.#send({ type: 'admitted', epoch, calls });
  }

  checkpointed(epoch: Epoch, stage: number): void {
    this.#tasks.get(epoch)?.data?.checkpointed(stage);
  }

  /** Runs one order to the Master. `returned` is called once, at the latest when the process has ended. */
  runMaster(order: MasterOrder, returned: (answer: MasterReturn) => void, options?: OrderOptions): void {
    this.#hasRunMaster = true;
    if (this.#isClosed) setImmediate(returned, lostWith('the job host has ended'));
    else this.#master.run(order, returned, options);
  }

  /** Keeps the host from becoming idle between orders to its Master, until the returned function is called once. */
  retain(): () => void {
    this.#retainCount += 1;
    return () => {
      this.#retainCount -= 1;
      this.#maybeIdle();
    };
  }

  /** Loads the modules that most tasks need. Called only for a host that waits for its first job. */
  preload(): void {
    this.#send({ type: 'preload' });
  }

  /** Has the idle host start the threads of another job. */
  expectJob(): void {
    this.#send({ type: 'expect-job' });
  }

  /** Resolves when the code of the job is loaded. */
  warm(): Promise<void> {
    return new Promise((resolve) => {
      this.#warmed = resolve;
      setTimeout(resolve, WARM_UP_MS_MAX).unref();
      if (this.type.code === undefined) this.#send({ type: 'warm', job: this.job });
      else if (this.#setUp === 'done') resolve();
      // Empty metadata is enough: only functions read it during the set-up, and they have no partitions.
      else this.#askSetUp({ job: this.job, metadata: '{}' });
    });
  }

  /** Splits the task. `answer` gets the new end, and is not called if the task ends first. */
  keep(epoch: Epoch, answer: (end: Point) => void, atBegun?: true): void {
    const task = this.#tasks.get(epoch);
    if (task === undefined) return;
    if (task.held !== null && atBegun) return this.release(epoch);
    if (task.held !== null) return void setImmediate(() => this.#tasks.has(epoch) && answer(task.end));
    task.splits.push(answer);
    this.#send({ type: 'split', epoch, ...(atBegun && { atBegun }) });
  }

  retime(epoch: Epoch, taskTimeoutMs: number | null): void {
    const task = this.#tasks.get(epoch);
    if (task?.ending !== null || task.order.options.taskTimeoutMs === taskTimeoutMs) return;
    task.order = withTimeout(task.order, taskTimeoutMs);
    if (task.held !== null) return;
    task.timeout?.cancel();
    task.timeout = this.#taskTimer(task.order);
    this.#send({ type: 'retime', epoch, taskTimeoutMs });
  }

  retimeRequests(epoch: Epoch, timeoutMs: number): void {
    const task = this.#tasks.get(epoch);
    if (task?.ending === null && task.held === null) this.#send({ type: 'retime-requests', epoch, timeoutMs });
  }

  /**
   * Releases a task. The host enforces the grace period itself, so the longer limit here is for a stopped or stuck
   * host.
   */
  release(epoch: Epoch): void {
    const task = this.#tasks.get(epoch);
    if (task === undefined) return;
    const order = { type: 'release', epoch } as const;
    if (
      task.held === null &&
      this.type.kind === 'program' &&
      (this.#isNodeStopping || traitsOf(task.order).runsPerPoint)
    ) {
      // The programs of the task run on. An abort, the deadline and the cut-off still end them.
      task.mustStop = true;
      if (task.ending === null) this.#send(order);
    } else {
      const drainMs = this.#isNodeStopping ? this.#options.settings.drainMs : 0;
      this.#stopTask(order, Math.max(releaseGraceMs(task.order), drainMs) + this.#endingMs);
    }
  }

  /** The node stops, and releases the tasks next. */
  beginStop(): void {
    this.#isNodeStopping = true;
    this.#send({ type: 'node-stop', step: 'stopping' });
  }

  /** Ends the calls of released tasks: programs and Python get SIGTERM, and other code is terminated. */
  cutOff(): void {
    this.#send({ type: 'node-stop', step: 'cut-off' });
    for (const task of this.#tasks.values()) if (task.held === null) this.#limitStop(task, this.#endingMs);
  }

  get needsClose(): boolean {
    return this.keepsProcesses || this.#hasExitHandlers;
  }

  /** Ends an idle host after its kept processes and its exit handlers have ended. Any other host is killed at once. */
  close(reason: string): void {
    if (!this.open) return;
    if (!this.needsClose || this.#tasks.size > 0) return this.kill(reason);
    // Do not keep the host of a job with its own memory limit, since a thread's heap limit is fixed at its start.
    const hasSpareThreads = this.type.code?.kind === 'python' && this.#job.memoryMb === null;
    const isKept = keptHost.isEnabled && hasSpareThreads && this.#setUp === 'done' && this.isIdle;
    this.#closing = { reason, timer: setTimeout(() => this.kill(reason), this.#endingMs), isKept };
    this.#send({ type: 'close', isRecycled: isKept });
  }

  /** The processes that the host has kept have exited. */
  #closed(): void {
    if (this.#closing === null) return;
    const { reason, isKept } = this.#closing;
    if (!isKept || !this.#child.isAlive) return this.kill(reason);
    this.#child.disown(reason);
    keptHost.put({ child: this.#child.process, mark: this.#mark });
  }

  /** The time that a host may take to end code: the grace, a moment to settle calls, and one to kill what is left. */
  get #endingMs(): number {
    const graceMs =
      this.type.kind === 'program' || this.keepsProcesses ? this.#options.settings.stopGraceMs + ABORT_GRACE_MS : 0;
    return graceMs + ABORT_GRACE_MS + TERMINATE_GRACE_MS;
  }

  abort(epoch: Epoch): void {
    const searchMs = this.type.kind === 'program' && !hasProc() ? PS_SEARCH_MS : 0;
    this.#stopTask({ type: 'abort', epoch }, ABORT_GRACE_MS + searchMs);
  }

  /** Sends the lease deadline, in monotonic milliseconds, to the host. */
  deadline(at: number): void {
    this.#send({ type: 'deadline', at });
  }

  /** Kills the process and everything that it started. Its tasks end with the reason. */
  kill(reason: string): void {
    if (this.#child.isAlive) this.#child.kill(reason);
  }

  get #limitMb(): number {
    const peak = { tasks: this.#lanesMax, tableBytes: this.#tableBytesMax, hasMaster: this.#hasRunMaster };
    return hostLimitMb(this.#options.settings.memory, peak);
  }

  get #memoryError(): string {
    return hostMemoryError({ heapMb: this.#options.settings.heapMb, processMb: this.#limitMb });
  }

  /** Returns the megabytes that are left below the limit. */
  checkMemory(): number {
    const { pid } = this.#child;
    if (pid === undefined || !this.open) return Number.POSITIVE_INFINITY;
    const leftMb = this.#limitMb - (residentMb(pid) ?? 0);
    if (leftMb < 0) this.kill(this.#memoryError);
    return leftMb;
  }

  /** The host enforces `taskTimeoutMs` itself; as with `release`, this longer limit is for a host that cannot. */
  #taskTimer(order: TaskOrder): TaskTimer | null {
    const taskTimeoutMs = timeoutOfTask(order, this.type.kind);
    if (taskTimeoutMs === null) return null;
    const limitMs = Math.min(taskTimeoutMs + ABORT_GRACE_MS + this.#options.settings.setUpMs, 2 ** 31 - 1);
    const kill = (): void => this.kill(timeoutReason(taskTimeoutMs));
    return new TaskTimer(limitMs, () => {
      const task = this.#tasks.get(order.epoch);
      // Only now is it known whether the code has started processes, which get their grace.
      if (task === undefined || (this.type.kind !== 'program' && !this.keepsProcesses)) kill();
      else task.timeout = new TaskTimer(this.#options.settings.stopGraceMs + ABORT_GRACE_MS, kill);
    });
  }

  #sendSetup(module: ModuleSetup): void {
    const { kind, info, files, code } = this.type;
    const sharesThreads = files === undefined && code === undefined;
    const waiting = this.#orders.splice(0);
    this.#hasSetup = true;
    this.#send({
      ...{ type: 'setup', ...module, kind, sharesThreads, codeHash: info.hash, secrets: this.#variables },
      ...this.#options.settings,
      ...(keptHost.isEnabled && { variables: inheritedVariables() }),
    });
    for (const order of waiting) this.#send(order);
  }

  #askSetUp({ job, metadata }: SetUpJob): void {
    if (this.#setUp !== 'needed') return;
    this.#setUp = 'asked';
    this.#send({ type: 'set-up', job, metadata });
  }

  #setUpDone(): void {
    // Send no tasks to a killed host, since they would count as begun.
    if (!this.open) return;
    this.#setUp = 'done';
    this.#warmed();
    for (const task of this.#tasks.values()) {
      if (task.held === null || task.ending !== null) continue;
      for (const order of task.held) this.#send(order);
      task.held = null;
      task.resumedAt = uptimeMs();
      this.#started(task);
    }
  }

  /** Kills the host, so that the next task retries the set-up in a new one. */
  #setUpFailed({ error, setUp }: FailedSetUp): void {
    if (!this.open) return;
    this.#failedSetUp = {
      error: headOf(String(error), ERROR_TEXT_MAX),
      setUp: setUp === 'lasting' ? setUp : 'transient',
    };
    if (setUp !== 'lasting') this.#discardCode();
    this.#warmed();
    this.kill(this.#failedSetUp.error);
  }

  /** The files of the code may be damaged, so later tasks get another host, with the code fetched again. */
  #discardCode(): void {
    this.#isDiscarded = true;
    this.#options.module.discard();
  }

  /** Called once the task is sent to the host. Starts its time-out, and reports that sent code is ready. */
  #started(task: HostedTask): void {
    const { epoch, code } = task.order;
    task.timeout = this.#taskTimer(task.order);
    if (code !== undefined) setImmediate(() => this.#tasks.has(epoch) && this.#options.handler()?.ready?.(epoch));
  }

  #sendFor({ held }: HostedTask, order: HostOrder): void {
    if (held === null) this.#send(order);
    else held.push(order);
  }

  #stopTask(order: HostOrder & { epoch: Epoch }, killAfterMs: number): void {
    const task = this.#tasks.get(order.epoch);
    if (task === undefined) return;
    if (task.held !== null) {
      clearTimeout(task.stopping);
      task.ending = task.untouched;
      task.stopping = setTimeout(() => this.#close(task, task.untouched));
      return;
    }
    this.#limitStop(task, killAfterMs);
    if (task.ending === null) this.#send(order);
    else if (order.type === 'abort') this.#close(task, task.ending);
  }

  /**
   * Kills the host unless the task stops in time. If its code has ended already, this limits the time for storing its
   * outputs instead.
   */
  #limitStop(task: HostedTask, killAfterMs: number): void {
    clearTimeout(task.stopping);
    task.mustStop = true;
    task.stopping = setTimeout(() => {
      if (task.ending !== null) this.#close(task, task.ending);
      else this.kill('job host was killed: it did not stop a task in time');
    }, killAfterMs);
  }

  #openData(task: HostedTask): HostedData {
    const { order } = task;
    const { epoch } = order;
    const { settings, blobs, tableCopies, transfers, handler } = this.#options;
    return new HostedData({
      order,
      blobs,
      tableCopies,
      transfers,
      isForMaster: this.type.info.collects != null,
      spool: spoolOf(settings.spoolDir, epoch),
      answer: (answer, canWait = false) => {
        const order = { type: 'data', epoch, answer } as const;
        if (canWait && this.type.kind !== 'program') this.#deferred.push(order);
        else this.#send(order);
      },
      // All points below the end of a segment are acknowledged.
      sealed: (end) => task.advance(end),
      stored: () => this.#reportProgress(task),
      handler,
      failed: (error) => this.#outputsFailed(task, error),
    });
  }

  #send(order: HostOrder): void {
    if (this.#orders.push(order) > 1 || !this.#hasSetup) return;
    queueMicrotask(() => {
      this.#child.send([...this.#deferred.splice(0), ...this.#orders.splice(0)]);
    });
  }

  #capture(stream: Readable, source: 'stdout' | 'stderr'): void {
    const pass: PassLines = (printed, dropped) => {
      const line = this.#options.module.withoutFolder(printed);
      if (source === 'stderr') this.#lastErrorLine = line.slice(line.lastIndexOf('\n') + 1);
      this.#hasReportedFullHeap ||= source === 'stderr' && reportsFullHeap(line);
      this.#line({ type: 'line', job: null, epoch: this.#onlyEpoch(), source, line, dropped });
    };
    captureOutput(stream, pass, this.#mask);
  }

  /**
   * Returns the epoch of the only running task, or null. Programs that a thread starts can print to the host's own
   * streams, and such output can be attributed only while a single task runs.
   */
  #onlyEpoch(): Epoch | null {
    const [epoch = null] = this.#tasks.keys();
    return this.runningCount === 1 ? epoch : null;
  }

  #line(line: JobLine): void {
    const order = line.epoch === null ? undefined : this.#tasks.get(line.epoch)?.order;
    this.#options.lines.pass(line.job ?? this.job, line, order ?? null);
  }

  #receive(report: HostReport): void {
    switch (report.type) {
      case 'progress':
        for (const position of report.positions) this.#progress(position);
        break;
      case 'ended':
        this.#ended(report.ending);
        break;
      case 'split':
        if (this.#tasks.get(report.epoch)?.lowerEnd(report.end))
          this.#tasks.get(report.epoch)?.splits.shift()?.(report.end);
        break;
      case 'narrowed':
        // Job code cannot send this: a host of programs runs none.
        if (this.type.kind === 'program' && this.#tasks.get(report.epoch)?.lowerEnd(report.end))
          this.#options.narrowed(report);
        break;
      case 'data':
        this.#data(report.epoch, report.request);
        break;
      case 'demand':
        this.#demanded(readDemand(report.demand));
        break;
      case 'waited':
        this.#waited({ ...report.sample });
        break;
      case 'doubt':
        this.#doubted(report);
        break;
      case 'master-returned':
      case 'master-progressed':
      case 'ask':
        this.#master.receive(report);
        break;
      case 'line':
        this.#line(report);
        break;
      case 'secret':
        this.#mask.add(String(report.value));
        this.#send({ type: 'masked' });
        break;
      case 'warm':
        this.#warmed();
        break;
      case 'set-up':
        if (report.failed === null) this.#setUpDone();
        else this.#setUpFailed(report.failed);
        break;
      case 'ping':
        // The event loop may read a signal that came before the ping only in its next turn.
        setImmediate(() => setImmediate(() => this.#send({ type: 'node-stop', step: 'pong' })));
        break;
      case 'has-exit-handlers':
        this.#hasExitHandlers = true;
        break;
      case 'keeps':
        this.keepsProcesses = true;
        break;
      case 'closed':
        this.#closed();
        break;
      case 'dying':
        this.#child.expectEnd(report.reason);
        break;
      default:
        unreachable(report);
    }
  }

  #progress(position: Position): void {
    const { epoch, cursor, begun, piece } = position;
    const task = this.#tasks.get(epoch);
    if (task === undefined || !task.isValid(position)) return;
    task.advance(cursor, begun);
    this.#reportProgress(task, Number.isSafeInteger(piece) ? piece : undefined);
  }

  #demanded(demand: Demand | null): void {
    if (demand === null) return this.kill('job host was killed: it sent an invalid message about its calls');
    const task = this.#tasks.get(demand.epoch);
    if (task === undefined) return;
    task.timeout?.demanded(demand);
    this.#options.handler()?.demanded?.(demand);
  }

  #waited({ epoch, commitEvery, spanMs, waitedMs, chunkPoints }: WaitSample): void {
    const sample = { epoch, commitEvery, spanMs, waitedMs, chunkPoints };
    const areCounts = Object.values(sample).every((count) => Number.isSafeInteger(count) && count >= 0);
    if (areCounts && this.#tasks.has(epoch)) this.#options.handler()?.waited?.(sample);
  }

  #doubted({ job, doubt }: DoubtReport): void {
    if (job === this.job) for (const valid of readDoubts([doubt])) this.#options.handler()?.doubted?.(job, valid);
  }

  #data(epoch: Epoch, request: unknown): void {
    const task = this.#tasks.get(epoch);
    if (task === undefined || task.ending !== null) return;
    task.data ??= this.#openData(task);
    if (!task.data.receive(request)) this.kill('job host was killed: it sent an invalid message about batches');
  }

  /** Reports new progress up to the last point whose outputs are stored, or the end of the task when all are. */
  #reportProgress(task: HostedTask, piece?: number): void {
    if (task.ending !== null) {
      if (task.data?.isStoring !== true) this.#close(task, task.ending);
      return;
    }
    const { cursor, begun, isNew, outputs } = task.takeProgress();
    if (isNew || piece !== undefined)
      this.#options.handler()?.progress(task.order.epoch, cursor, begun, outputs, piece);
  }

  #outputsFailed(task: HostedTask, error: string): void {
    const failure = `what it emitted cannot be stored: ${error}`;
    task.storeFailure = failure;
    if (task.ending === null) this.#send({ type: 'fail', epoch: task.order.epoch, error: failure });
    else task.ending = { ...task.ending, ending: 'fail', error: failure };
  }

  #ended(ending: AttemptEnding): void {
    const task = this.#tasks.get(ending.epoch);
    if (task === undefined || task.ending !== null) return;
    if (task.acceptEnding(ending)) this.#reportProgress(task);
    else this.kill('job host was killed: it reported a position outside of its task');
  }

  #maybeIdle(): void {
    if (!this.isIdle || !this.open) return;
    this.#options.lines.end();
    this.#options.idle();
  }

  /** Ends the task. Outputs that are not stored by now are dropped, and their points stay unacknowledged. */
  #close(task: HostedTask, ending: AttemptEnding): void {
    clearTimeout(task.stopping);
    task.timeout?.cancel();
    this.#tasks.delete(ending.epoch);
    const { cursor, outputs } = task.takeProgress(ending.cursor);
    const isComplete = ending.ending === 'complete';
    // Code that has not completed its task may have left a file that it did not announce.
    if (task.data !== null) task.data.close();
    else if (!isComplete) this.#openData(task).close();
    // A task that had to stop before it began has run no code.
    const wasStopped = task.mustStop && ending.workedUs !== 0;
    if (ending.ending === 'fail' || ending.error !== '' || wasStopped) this.#isClean = false;
    if (ending.setUp === 'transient' && this.type.code !== undefined) this.#discardCode();
    const isIncomplete = isComplete && cursor < ending.cursor;
    const error = headOf(ending.error, ERROR_TEXT_MAX);
    // Without a measurement, the leader would count the set-up as time of the points.
    const measured = task.resumedAt === null ? {} : { workedUs: Math.ceil(1_000 * (uptimeMs() - task.resumedAt)) };
    this.#options.ended({
      ...measured,
      ...ending,
      cursor,
      ending: isIncomplete ? 'release' : ending.ending,
      error,
      outputs,
    });
    this.#maybeIdle();
  }

  /** Begins to end the processes that have left the groups of the host, and returns the reason of its exit. */
  #exited(how: string): string {
    const programs = [...this.#tasks.keys()].map((epoch) => programMark(this.#mark, epoch));
    this.#startedEnded = endStarted([threadMark(this.#mark, null), ...programs]);
    // V8 or Node may have printed the reason, but not before a SIGKILL.
    if (this.#child.process.signalCode !== 'SIGKILL')
      return `job host ${how}${this.#lastErrorLine === '' ? '' : `: ${this.#lastErrorLine}`}`;
    // The kernel kills a host that fills the machine before it reaches its own limit.
    const mayFillMachine = this.#limitMb > this.#options.settings.memory.usableMb;
    return `job host ${how}${mayFillMachine ? ', perhaps because this machine ran out of memory' : ''}`;
  }

  /** V8 aborts the whole process if one allocation takes a thread far beyond its heap. Null after any other end. */
  get #abortReason(): string | null {
    const hasAborted = this.#hasReportedFullHeap && this.#hasCrashed;
    return hasAborted ? `job host was ended: ${heapError('job code', this.#options.settings.heapMb)}` : null;
  }

  get #hasCrashed(): boolean {
    return ![null, 'SIGKILL'].includes(this.#child.process.signalCode);
  }

  /** The process has ended: ends its tasks and calls, once everything that it started has ended too. */
  async #finish(reason: string): Promise<void> {
    clearTimeout(this.#closing?.timer);
    await this.#startedEnded;
    this.#isClosed = true;
    this.#endRelay();
    const tasks = [...this.#tasks.values()];
    // Tasks begin in order, so only the first ones can have been running. The others did not fail.
    const atWork = new Set(tasks.filter(({ ending }) => ending === null).slice(0, this.#lanes));
    for (const task of tasks) this.#close(task, this.#endingAfterExit(task, atWork.has(task), reason));
    this.#master.close(reason);
    this.#options.module.release();
    this.#options.lines.end();
    this.#options.exited(reason);
  }

  #endingAfterExit(task: HostedTask, wasAtWork: boolean, reason: string): AttemptEnding {
    if (task.ending !== null) return task.ending;
    if (task.held !== null) return { ...task.untouched, ...(this.#failedSetUp ?? this.#diedInSetUp(reason)) };
    return task.lost(wasAtWork, reason);
  }

  /**
   * Describes a host's death during set-up. The failure is lasting only if the code used too much memory or crashed the
   * process.
   */
  #diedInSetUp(reason: string): FailedSetUp {
    const isLasting = this.#hasCrashed || reason === this.#memoryError;
    return { error: reason, setUp: isLasting ? 'lasting' : 'transient' };
  }
}
