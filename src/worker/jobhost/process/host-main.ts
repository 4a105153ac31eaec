/**
 * Entry point of a job host: the child process that runs the code of one job at a time, in worker threads or as
 * programs.
 *
 * It isolates the node from job code. Its main thread runs no job code, so it stays responsive while a job loops. It
 * enforces the deadline of the leases with its own clock, even while the node is stopped, and kills everything that it
 * started when the channel to the node closes.
 *
 * Invariants:
 * - At the deadline every attempt is terminated.
 * - No process of a job outlives the channel.
 * - Signals for the terminal or the supervisor do not end a host before its node; they cut off its programs
 *   (node-stop.ts).
 * - No text in a message to the node contains a secret that the host's jobs received.
 * - No such text contains the path of the folder of sent code.
 * - No file of the node is open in a process that runs job code.
 */

import { assert, must, unreachable } from '../../../base/assert.ts';
import { errorText } from '../../../base/errors.ts';
import { orNull } from '../../../base/failures/or-null.ts';
import { PIPES_CLOSE_MS } from '../../../base/limits.ts';
import { ownSecrets } from '../../../base/secrets/job-secrets.ts';
import { saveCodeCache } from '../../../base/system/compiled-code.ts';
import { ignoreDebuggerSignal } from '../../../base/system/debugger-signal.ts';
import type { Epoch } from '../../../base/types.ts';
import { MIB } from '../../../base/units.ts';
import { INTERVAL_VARIABLE } from '../../../jobtype/calls/commit-clock.ts';
import type { TaskOrder } from '../../../protocol/wire/messages.ts';
import { bytesOfTables } from '../../../state/model/broadcast-tables.ts';
import { isFunction } from '../../../state/model/job-code.ts';
import { traitsOf } from '../../../state/model/job-traits.ts';
import { MasterThread } from '../masters/master-thread.ts';
import { masterThreadKind, SPARE_THREADS_MAX, taskEntry } from '../protocol/code-entries.ts';
import { CodeFolder } from '../protocol/code-folder.ts';
import { DeadlineTimer } from '../protocol/deadline-timer.ts';
import type {
  AttemptEnding,
  ExpectOrder,
  HostOrder,
  HostReport,
  HostSetup,
  MasterOrder,
  Position,
  SetUpJob,
  SpareOrder,
  ThreadSetup,
} from '../protocol/host-messages.ts';
import { closeInheritedFiles } from '../protocol/inherited-files.ts';
import { hostMemoryError } from '../protocol/memory-errors.ts';
import { hostLimitMb } from '../protocol/memory-limits.ts';
import { watchMemory } from '../protocol/memory-watch.ts';
import { nodeStop } from '../protocol/node-stop.ts';
import { KEEPS_PRIORITY, lowerOwnPriority } from '../protocol/priority.ts';
import { killHostGroups, ProgramRecords } from '../protocol/process-records.ts';
import { HostSecrets } from '../protocol/revealed-secrets.ts';
import { type FailedSetUp, failedSetUp } from '../protocol/set-up.ts';
import { relativeTo } from '../protocol/source-lines.ts';
import { SpareThreads } from '../protocol/spare-threads.ts';
import { spoolOf } from '../protocol/spool-files.ts';
import { killMarked, MARK_VARIABLE, programMark, threadMark } from '../protocol/started-processes.ts';
import { hostZone } from '../protocol/time-zone.ts';
import { sourceDirOf } from '../protocol/unpacked-code.ts';
import { TaskTimer } from '../protocol/work-timer.ts';
import { type Attempt, type AttemptEvents, timeoutOfTask, timeoutReason, withTimeout } from './attempt.ts';
import { JobThreads } from './job-threads.ts';
import { preparePipes } from './output-pipes.ts';
import { PointPrograms } from './point-programs.ts';
import { Program } from './program.ts';
import { standingCommandOf } from './program-command.ts';
import { StandingPrograms } from './standing-programs.ts';
import { startWatchdog } from './watchdog.ts';

/** Only a worker of `--on` sets this variable. */
const IS_BEHIND_PREFIX = process.env[INTERVAL_VARIABLE] !== undefined;
const HOST_MARK = must(process.env[MARK_VARIABLE], 'the node marks its hosts');

/** Removes the folder of sent code from the paths in a text. Null unless the host runs sent code. */
let withoutFolder: ((text: string) => string) | null = null;
/** Threads outlive their `Host` if it is recycled, so their marks are numbered for the whole process. */
let markCount = 0;

function nextMark(): string {
  return threadMark(HOST_MARK, ++markCount);
}

const spares = new SpareThreads(nextMark);

class Host {
  readonly #setup: HostSetup;
  readonly #threadSetup: ThreadSetup;
  /** Only a host of sent code has a folder. */
  readonly #folder: CodeFolder | undefined;
  readonly #attempts = new Map<Epoch, Attempt>();
  /** Timers for `taskTimeoutMs`. */
  readonly #timers = new Map<Epoch, TaskTimer>();
  readonly #events: AttemptEvents = {
    nudge: () => this.#sampler.nudge(),
    line: report,
    data: (epoch, request) => report({ type: 'data', epoch, request }),
    demand: (demand) => {
      this.#timers.get(demand.epoch)?.demanded(demand);
      report({ type: 'demand', demand });
    },
    waited: (sample) => report({ type: 'waited', sample }),
    narrowed: (epoch, end, slots) => report({ type: 'narrowed', epoch, end, slots }),
    given: (order) => this.#limitTime(order),
    ended: (ending) => this.#ended(ending),
    stuck: (reason) => this.#dieWith(reason),
  };
  readonly #secrets: HostSecrets;
  readonly #threads: JobThreads;
  #lanesMax = 0;
  #tableBytesMax = 0;
  #hasRunMaster = false;
  readonly #standingPrograms: StandingPrograms;
  readonly #records: ProgramRecords;
  #masterThread: MasterThread | null = null;
  readonly #sampler = new ProgressSampler(this.#attempts);
  readonly #deadlineTimer = new DeadlineTimer(() => {
    for (const attempt of this.#attempts.values()) attempt.terminate();
  });
  readonly #endMemoryWatch: () => void;
  #deadline: number;

  constructor(setup: HostSetup) {
    this.#setup = setup;
    this.#deadline = setup.deadline;
    const { module, installed, code, worker, heapMb, codeHash, spoolDir, kind, sharesThreads, secrets, setUpMs } =
      setup;
    const { stopGraceMs, variables = {} } = setup;
    nodeStop.isStopping = false;
    nodeStop.graceMs = stopGraceMs;
    nodeStop.drainMs = setup.drainMs;
    nodeStop.onKeep = () => report({ type: 'keeps' });
    nodeStop.pingNode = setup.isLocal ? () => report({ type: 'ping' }) : null;
    const unpacked = code && {
      directory: code.directory,
      cwd: code.cwd,
      manifest: code.manifest,
      version: code.version,
      openedDir: code.openedDir,
      sourceDir: code.sourceDir,
    };
    this.#threadSetup = { module, snapshot: setup.snapshot, installed, code: unpacked, worker, heapMb, secrets };
    this.#folder = code && new CodeFolder(code, logLine);
    withoutFolder = code ? relativeTo(sourceDirOf(code)) : null;
    this.#secrets = new HostSecrets(secrets, (value) => report({ type: 'secret', value }));
    this.#threads = new JobThreads({
      entry: taskEntry(this.#threadSetup),
      setup: {
        ...this.#threadSetup,
        codeHash,
        spoolDir,
        isWhole: kind === 'pipeline',
        sharesThreads,
        stopGraceMs,
        variables,
      },
      sent: code && { setUpMs, tasksAtOnce: setup.tasksAtOnce, restore: () => this.#restore() },
      spares,
      nextMark,
      deadline: () => this.#deadline,
      line: report,
      secret: this.#secrets.revealed,
      doubt: report,
      hasExitHandlers: () => report({ type: 'has-exit-handlers' }),
    });
    spares.keepOnly([this.#threads.kind, masterThreadKind(this.#threadSetup)]);
    this.#records = new ProgramRecords(setup.recordsDir);
    this.#standingPrograms = new StandingPrograms({
      folder: this.#folder,
      records: this.#records,
      nextMark,
      line: report,
      stuck: this.#events.stuck,
    });
    this.#deadlineTimer.move(setup.deadline);
    // The node also checks the memory, but this check works even while the node is stopped.
    this.#endMemoryWatch = watchMemory(() => this.#checkMemory());
  }

  receive(order: Exclude<HostOrder, HostSetup | ExpectOrder | SpareOrder>): void {
    if ('epoch' in order) return this.#passToAttempt(order);
    switch (order.type) {
      case 'run':
        this.#run(order.order, order.slots ?? []);
        break;
      case 'masked':
        this.#secrets.masked();
        break;
      case 'deadline':
        this.#moveDeadline(order.at);
        break;
      case 'node-stop':
        nodeStop.advance(order.step);
        break;
      case 'close':
        void this.#close(order.isRecycled === true);
        break;
      case 'job':
        this.#leaveJob();
        break;
      case 'expect-job':
        this.#expectJob();
        break;
      case 'preload':
        this.#preload();
        break;
      case 'warm':
        this.#threads.warm(order.job, () => report({ type: 'warm' }));
        break;
      case 'set-up':
        this.#setUp(order);
        break;
      case 'lanes':
        this.#threads.lanes = order.count;
        this.#lanesMax = Math.max(this.#lanesMax, order.count);
        break;
      case 'master':
        this.#runMaster(order.id, order.order);
        break;
      case 'master-abandoned':
        this.#masterThread?.abandon(order.id);
        break;
      case 'answer':
        this.#masterThread?.answer(order);
        break;
      default:
        unreachable(order);
    }
  }

  #passToAttempt(order: Extract<HostOrder, { readonly epoch: Epoch }>): void {
    const attempt = this.#attempts.get(order.epoch);
    switch (order.type) {
      case 'committed':
        attempt?.committed(order.cursor, order.limit, order.reportGapMs);
        break;
      case 'admitted':
        this.#timers.get(order.epoch)?.admitted(order.calls);
        attempt?.admitted?.(order.calls);
        break;
      case 'split':
        if (attempt)
          report({ type: 'split', epoch: order.epoch, end: attempt.split?.(order.atBegun) ?? attempt.order.end });
        break;
      case 'retime-requests':
        attempt?.retimeRequests?.(order.timeoutMs);
        break;
      case 'retime':
        if (attempt) this.#retime(attempt, order.taskTimeoutMs);
        break;
      case 'release':
        attempt?.release();
        break;
      case 'abort':
        attempt?.terminate();
        break;
      case 'fail':
        attempt?.fail(order.error);
        break;
      case 'data':
        attempt?.data?.(order.answer);
        break;
      default:
        unreachable(order);
    }
  }

  /** Kills this process and everything that it started. */
  die(): never {
    // Stop the threads first. The search for processes takes a while, and any point begun meanwhile would run twice.
    for (const attempt of this.#attempts.values()) attempt.moveDeadline?.(0);
    killMarked([
      threadMark(HOST_MARK, null),
      ...[...this.#attempts.keys()].map((epoch) => programMark(HOST_MARK, epoch)),
    ]);
    killHostGroups(this.#setup.recordsDir, process.pid);
    process.exit(1);
  }

  get recordsPath(): string {
    return this.#records.path;
  }

  async #close(isRecycled: boolean): Promise<void> {
    const threads = isRecycled ? this.#threads.recycle() : this.#threads.close();
    await Promise.all([threads, this.#masterThread?.close(), nodeStop.closeKept()]);
    this.#endMemoryWatch();
    this.#deadlineTimer.cancel();
    // Check again, since a process may not write its files until it exits.
    this.#warnOfWrites();
    report({ type: 'closed' });
  }

  #preload(): void {
    if (this.#setup.kind === 'program') preparePrograms();
    // Only a bundled type, whose import has no effect, keeps its module from one job to the next.
    else if (this.#setup.sharesThreads) this.#threads.warm('', () => {});
  }

  /** Starts a spare thread for each one that the next job cannot take over. */
  #expectJob(): void {
    const forTasks = Array(Math.min(this.#threads.usedUpCount, SPARE_THREADS_MAX)).fill(this.#threads.kind);
    const needsMaster = this.#masterThread !== null && !this.#keepsMasterThread;
    spares.fill([...forTasks, ...(needsMaster ? [masterThreadKind(this.#threadSetup)] : [])]);
  }

  /**
   * A thread that has only run a bundled type's preflight has no state. Each backfill begins with such a preflight under
   * another job id, to query its database.
   */
  get #keepsMasterThread(): boolean {
    return this.#setup.sharesThreads && this.#masterThread?.hasOnlyChecked === true;
  }

  /** Retires the last job's standing programs and its Master thread, whose module may hold state of that job. */
  #leaveJob(): void {
    this.#standingPrograms.retire();
    hostZone.reset();
    if (this.#keepsMasterThread) return;
    this.#masterThread?.retire();
    this.#masterThread = null;
  }

  #run(order: TaskOrder, slots: readonly number[]): void {
    this.#tableBytesMax = Math.max(this.#tableBytesMax, bytesOfTables(order.tables));
    assert(!this.#attempts.has(order.epoch), 'an epoch runs once');
    this.#attempts.set(order.epoch, this.#start(order, slots));
    // A task of sent code may first wait for a thread's set-up, so its timer starts with the `given` event.
    if (this.#folder === undefined || this.#setup.kind === 'program') this.#limitTime(order);
    this.#sampler.began(order);
    // If the deadline has passed already, the timer fires again for this task.
    this.#deadlineTimer.move(this.#deadline);
  }

  #limitTime(order: TaskOrder): void {
    const { epoch } = order;
    const taskTimeoutMs = timeoutOfTask(order, this.#setup.kind);
    if (taskTimeoutMs === null || this.#timers.has(epoch)) return;
    const timer = new TaskTimer(taskTimeoutMs, () => this.#attempts.get(epoch)?.fail(timeoutReason(taskTimeoutMs)));
    this.#timers.set(epoch, timer);
  }

  #retime(attempt: Attempt, taskTimeoutMs: number | null): void {
    const { epoch } = attempt.order;
    attempt.retime?.(taskTimeoutMs);
    this.#timers.get(epoch)?.cancel();
    this.#timers.delete(epoch);
    this.#limitTime(withTimeout(attempt.order, taskTimeoutMs));
  }

  #setUp(order: SetUpJob): void {
    const done = (failed: FailedSetUp | null): void => {
      if (failed === null && isFunction(this.#setup.code?.manifest)) this.#folder?.acceptSetUp();
      const advice = failed?.setUp === 'lasting' ? (this.#folder?.dotenvAdvice ?? '') : '';
      report({ type: 'set-up', failed: failed && { ...failed, error: failed.error + advice } });
    };
    if (this.#setup.kind === 'program') done(this.#restore());
    else this.#threads.setUp(order, done);
  }

  /** Returns null if the folder of sent code is ready, or there is none. */
  #restore(): FailedSetUp | null {
    try {
      this.#folder?.restore();
      return null;
    } catch (thrown) {
      return failedSetUp(thrown);
    }
  }

  #ended(ending: AttemptEnding): void {
    this.#attempts.delete(ending.epoch);
    this.#timers.get(ending.epoch)?.cancel();
    this.#timers.delete(ending.epoch);
    this.#warnOfWrites();
    saveCodeCache();
    report({ type: 'ended', ending });
  }

  /**
   * Warns of files written into the code's folder, but only while no attempt runs, since an attempt may have scratch
   * files there.
   */
  #warnOfWrites(): void {
    if (this.#attempts.size === 0) this.#folder?.warnOfWrites(this.#setup.worker);
  }

  #start(order: TaskOrder, slots: readonly number[]): Attempt {
    const events = this.#events;
    if (this.#setup.kind !== 'program') return this.#threads.run(order, events);
    // A dry run starts no program. If the command is invalid, the attempt fails with the reason.
    const standing = order.options.dryRun ? null : orNull(() => standingCommandOf(order));
    if (standing !== null) return this.#standingPrograms.run(standing, order, events);
    const spool = spoolOf(this.#setup.spoolDir, order.epoch);
    const options = {
      order,
      slots,
      folder: this.#folder,
      records: this.#records,
      mark: programMark(HOST_MARK, order.epoch),
      spool,
      events,
    };
    return traitsOf(order).runsPerPoint ? new PointPrograms(options) : new Program(options);
  }

  #runMaster(id: number, order: MasterOrder): void {
    this.#hasRunMaster = true;
    const failed = this.#masterThread?.hasThread ? null : this.#restore();
    // The node ends the host, and with it the order.
    if (failed !== null) return report({ type: 'set-up', failed });
    const pass = (message: HostReport): void => {
      if (message.type === 'master-returned') this.#warnOfWrites();
      report(message);
    };
    this.#masterThread ??= new MasterThread(this.#threadSetup, nextMark(), pass, this.#secrets.revealed, spares);
    this.#masterThread.run(id, order);
  }

  #moveDeadline(at: number): void {
    this.#deadline = at;
    this.#deadlineTimer.move(at);
    for (const attempt of this.#attempts.values()) attempt.moveDeadline?.(at);
  }

  #checkMemory(): number {
    const peak = { tasks: this.#lanesMax, tableBytes: this.#tableBytesMax, hasMaster: this.#hasRunMaster };
    const processMb = hostLimitMb(this.#setup.memory, peak);
    const leftMb = processMb - process.memoryUsage.rss() / MIB;
    if (leftMb < 0) this.#dieWith(hostMemoryError({ heapMb: this.#setup.heapMb, processMb }));
    return leftMb;
  }

  #dieWith(reason: string): void {
    reports.push({ type: 'dying', reason });
    sendReports(() => this.die());
    // Exit even if the report cannot be sent, as when the node is stopped.
    setTimeout(() => this.die(), PIPES_CLOSE_MS);
  }
}

/**
 * Creates pipes and preloads Arrow, which would delay the first program by about 40 ms. If Arrow cannot be loaded, the
 * task that needs it fails with the reason.
 */
function preparePrograms(): void {
  preparePipes();
  void Promise.allSettled([import('./program-rows.ts'), import('./program-results.ts')]);
}

/** Reports of this turn of the event loop. They are sent together, since a message costs more than a small task. */
let reports: HostReport[] = [];

function report(message: HostReport): void {
  if (reports.push(masked(message)) === 1) queueMicrotask(sendReports);
}

/**
 * Hides secrets and the code's folder in a report. Lines were already masked where they were printed, but not for the
 * secrets of other threads. The node truncates errors only after this.
 */
function masked(message: HostReport): HostReport {
  const { mask } = ownSecrets();
  if (mask.reach === 0 && withoutFolder === null) return message;
  const hide = (text: string): string => withoutFolder?.(mask.hide(text)) ?? mask.hide(text);
  if (message.type === 'set-up' && message.failed !== null)
    return { ...message, failed: { ...message.failed, error: hide(message.failed.error) } };
  if (message.type === 'line') return { ...message, line: hide(String(message.line)) };
  if (message.type === 'ended') return { ...message, ending: { ...message.ending, error: hide(message.ending.error) } };
  if (message.type === 'data' && 'error' in message.request)
    return { ...message, request: { ...message.request, error: hide(message.request.error) } };
  if (message.type !== 'master-returned' || message.returned.error === null) return message;
  return { ...message, returned: { ...message.returned, error: hide(message.returned.error) } };
}

function logLine(line: string): void {
  report({ type: 'line', job: null, epoch: null, source: 'log', line });
}

function sendReports(sent: () => void = () => {}): void {
  if (process.connected) process.send?.(reports, undefined, undefined, sent);
  reports = [];
}

function main(): void {
  ignoreDebuggerSignal();
  closeInheritedFiles();
  try {
    if (!process.argv.includes(KEEPS_PRIORITY)) lowerOwnPriority();
  } catch (thrown) {
    logLine(`the job host could not lower its priority: ${errorText(thrown)}`);
  }
  // Slurm may announce a time limit with SIGUSR1 or SIGUSR2, which stop a worker of `--on`.
  for (const signal of ['SIGINT', 'SIGTERM', 'SIGHUP', 'SIGUSR1', 'SIGUSR2'])
    process.on(signal, () => nodeStop.advance('signalled'));
  // A warning signal that reaches this host has reached its programs too, which may save their state and exit with 0.
  // So the run must stop.
  process.on('SIGUSR1', () => {
    if (nodeStop.pingNode !== null && !IS_BEHIND_PREFIX && process.connected) process.kill(process.ppid, 'SIGTERM');
  });
  nodeStop.expectScheduler(IS_BEHIND_PREFIX);
  hostZone.begin(() => spares.keepOnly([]));
  const watch = startWatchdog();
  let host: Host | null = null;
  process.on('message', (orders: readonly HostOrder[]) => {
    for (const order of orders) {
      if (order.type === 'setup') {
        host = new Host(order);
        watch(host.recordsPath);
      } else if (order.type === 'expect-python') spares.expect(order);
      else if (order.type === 'spare-threads') spares.fill(order.threads);
      else must(host, 'the setup is the first order').receive(order);
    }
  });
  process.once('disconnect', () => {
    if (host === null) process.exit(1);
    host.die();
  });
}

main();

/*
 * Reports the positions of all attempts of a host in one message, each `commitIntervalMs` of their job.
 *
 * Positions are read from shared memory, so a report costs the same for one point and for a million. A nudge moves the
 * next report to the end of this turn of the event loop, so that several nudges share it.
 */
class ProgressSampler {
  readonly #attempts: ReadonlyMap<Epoch, Attempt>;
  readonly #reported = new WeakMap<Attempt, Position>();
  #timer: NodeJS.Timeout | null = null;
  #intervalMs = 0;
  #isScheduled = false;

  constructor(attempts: ReadonlyMap<Epoch, Attempt>) {
    this.#attempts = attempts;
  }

  began({ options: { commitIntervalMs } }: TaskOrder): void {
    if (this.#timer !== null && this.#intervalMs === commitIntervalMs) return;
    this.#stop();
    this.#intervalMs = commitIntervalMs;
    this.#timer = setInterval(() => this.#sample(), commitIntervalMs);
  }

  nudge(): void {
    if (this.#isScheduled) return;
    this.#isScheduled = true;
    setImmediate(() => {
      this.#isScheduled = false;
      this.#sample();
    });
  }

  #stop(): void {
    if (this.#timer !== null) clearInterval(this.#timer);
    this.#timer = null;
  }

  #sample(): void {
    // Stop the timer here rather than when the last attempt ends, because the next one usually follows soon.
    if (this.#attempts.size === 0) return this.#stop();
    const moved: Position[] = [];
    for (const attempt of this.#attempts.values()) {
      const position = attempt.position();
      const last = this.#reported.get(attempt);
      if (last?.cursor === position.cursor && last.begun === position.begun && last.piece === position.piece) continue;
      this.#reported.set(attempt, position);
      moved.push(position);
    }
    if (moved.length > 0) report({ type: 'progress', positions: moved });
  }
}
