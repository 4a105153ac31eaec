/**
 * Executor: runs job code for the daemon, in job hosts (child processes) with one job each at a time.
 *
 * A crash of job code therefore costs attempts of that job only, and the memory of a host can be attributed to its job.
 * A host stays alive for a while after its last task, for the next task of the job or the next job of the same type and
 * namespace. A host of sent code runs one job and one version only. When a host is idle, the threads or the host that
 * the next job would need are started ahead, and stay for as long.
 *
 * The executor accepts more tasks than it has slots. The extra tasks wait, in their job's host if that is running
 * tasks, because a small task takes less time than the messages that end it and start the next.
 *
 * Invariants:
 * - No job code runs in this process.
 * - No more tasks run than there are slots, apart from those that share one.
 * - `ended` is called exactly once for each `run`, and never from within `run`.
 * - At the deadline every task stops: the host enforces it with its own clock, and this class kills a host that does
 *   not.
 */

import { mkdir, rm } from 'node:fs/promises';
import { join, resolve } from 'node:path';
import { assert, must } from '../../../base/assert.ts';
import { errorText, PolarisError } from '../../../base/errors.ts';
import { ABORT_GRACE_MS, STOP_GRACE_MS, THREAD_HEAP_MB } from '../../../base/limits.ts';
import { secretVariables } from '../../../base/secrets/variables.ts';
import { uptimeMs } from '../../../base/system/uptime.ts';
import type { Epoch, JobId, Point } from '../../../base/types.ts';
import { intervalOfMachine } from '../../../jobtype/calls/commit-clock.ts';
import type {
  CollectOrder,
  CollectResult,
  Executor,
  ExecutorEnding,
  ExecutorHandler,
  Inspection,
  MasterCall,
  MasterJob,
  RecollectOrder,
  RecollectResult,
  SinkQuestion,
  StartOrder,
  StartResult,
  TaskBlobs,
} from '../../../protocol/interfaces/env.ts';
import type { TaskOrder } from '../../../protocol/wire/messages.ts';
import type { StuckTransfer } from '../../../protocol/wire/worker-troubles.ts';
import { type Coded, isFunction } from '../../../state/model/job-code.ts';
import type { BrokenType, JobTypeInfo } from '../../../state/model/job-type.ts';
import { DEFAULT_NAMESPACE } from '../../../state/namespaces/namespace.ts';
import type { HostReference } from '../masters/collect-step.ts';
import type { OrderOptions } from '../masters/hosted-master.ts';
import { type FindRows, prepareJob } from '../masters/job-preparation.ts';
import { MasterInstances } from '../masters/master-instances.ts';
import { MasterPlanner } from '../masters/master-planner.ts';
import { inspectionOf } from '../masters/sink-contents.ts';
import { PartitionHosts } from '../partitions/partition-hosts.ts';
import { withTimeout } from '../process/attempt.ts';
import { ANY_FUNCTION, bundledEntry, FUNCTION_ENTRY, SPARE_THREADS_MAX } from '../protocol/code-entries.ts';
import { DeadlineTimer } from '../protocol/deadline-timer.ts';
import type { MasterOrder, MasterReturn } from '../protocol/host-messages.ts';
import type { HostModule } from '../protocol/host-module.ts';
import { machineMb, PARTITION_HEAP_MB, usableMb } from '../protocol/memory-limits.ts';
import { watchMemory } from '../protocol/memory-watch.ts';
import { recordsDirOf } from '../protocol/process-records.ts';
import { setUpMsOf } from '../protocol/set-up.ts';
import { emptySpool } from '../protocol/spool-files.ts';
import { CodeCache, type CodeCacheOptions } from './code-cache.ts';
import { EditWarnings } from './edit-warnings.ts';
import { type HostedJob, HostProcess } from './host-process.ts';
import { type HostedType, hostedType, openModule } from './hosted-type.ts';
import { JobLines, type JobLinesOptions } from './job-lines.ts';
import { keptHost } from './kept-host.ts';
import { SpareHost } from './spare-host.ts';
import { TableCopies } from './table-copies.ts';
import { TransferWatch } from './transfer-watch.ts';
import type { LoadedType, LoadedTypes } from './type-loader.ts';

/** How long a job host stays alive after its last task. */
const HOST_IDLE_MS = 10_000;
/** A host that is idle for this long has probably ended its job. Shorter pauses are waits for a commit. */
const JOB_OVER_MS = 50;
/** Idle hosts that may stay alive in addition to one per slot; the one that was idle longest is killed first. */
export const HOSTS_SPARE = 4;
/**
 * The limit on hosts that stay alive for the instance of a Master. Each takes some 80 MB. The Masters of further jobs
 * are rebuilt after their host was idle, as after a crash.
 */
export const MASTERS_RETAINED_MAX = 32;

/** Number of tasks that are accepted beyond one per slot: enough to fill the queues of two threads with small tasks. */
export const TASKS_AHEAD = 64;

export { endLeftoverHosts } from '../protocol/process-records.ts';

export interface ExecutorOptions
  extends Pick<CodeCacheOptions, 'dataDir' | 'localCwd' | 'writtenDir'>,
    JobLinesOptions {
  readonly types: LoadedTypes;
  readonly brokenTypes?: readonly BrokenType[];
  readonly slots: number;
  /** Path of the compiled host-main.js. */
  readonly hostEntry: string;
  /** Whether the executor runs sent code. Defaults to true. */
  readonly takesCode?: boolean;
  /** Time limit for the set-up of sent code in a thread. Shorter in tests. */
  readonly setUpMs?: number;
  /** Time between SIGTERM and SIGKILL. Defaults to STOP_GRACE_MS. */
  readonly stopGraceMs?: number;
  /** The least time that a stop of the node gives the code of a task. */
  readonly drainMs?: number | undefined;
  /** Resolves the names that a Master gives when its job starts. Only a node that can lead needs it. */
  readonly findRows?: FindRows;
}

export function createExecutor(options: ExecutorOptions): NodeExecutor {
  return new NodeExecutor(options);
}

/** Used on a node without a blob store: job code that needs batches gets an error. */
const NO_BLOBS: TaskBlobs = {
  storeFile: async () => rejectBatches(),
  storeBytes: async () => rejectBatches(),
  readBytes: async () => rejectBatches(),
  open: async () => rejectBatches(),
  rows: () => rejectBatches(),
};

function rejectBatches(): never {
  throw new PolarisError('BAD_OPTION', 'this node has no blob store for batches');
}

export class NodeExecutor implements Executor {
  types: readonly JobTypeInfo[];
  brokenTypes: readonly BrokenType[];
  /** Number of tasks that the executor accepts beyond its slots. */
  readonly ahead = TASKS_AHEAD;
  readonly takesCode: boolean;
  readonly reportGapMsMin = intervalOfMachine();
  readonly planner: MasterPlanner;
  readonly partitions: PartitionHosts;
  readonly #options: ExecutorOptions;
  readonly #loaded: Map<string, LoadedType>;
  readonly #codeCache: CodeCache;
  readonly #transfers: TransferWatch;
  readonly #recordsDir: string;
  readonly #spoolDir: string;
  readonly #tableCopies: TableCopies;
  #handler: ExecutorHandler | null = null;
  /** Each idle host has a timer. Hosts are in order of last use: the one that was idle longest comes first. */
  readonly #hosts = new Map<HostProcess, NodeJS.Timeout | undefined>();
  readonly #spare: SpareHost;
  readonly #editWarnings: EditWarnings;
  /** The tenures of hosts after which a next job was expected. */
  readonly #followed = new WeakSet<object>();
  readonly #hostOf = new Map<Epoch, HostProcess>();
  /** The slots held by each task that runs programs. */
  readonly #slotsOf = new Map<Epoch, readonly number[]>();
  /** Tasks that share a slot and have a host. */
  readonly #sharing = new Set<Epoch>();
  /** Tasks without a host, in the order in which they came. */
  readonly #waiting = new Map<Epoch, TaskOrder>();
  #deadline = Number.POSITIVE_INFINITY;
  readonly #overdueTimer = new DeadlineTimer(() => this.#killOverdue());
  #endMemoryWatch: (() => void) | null = null;
  #stopped: (() => void) | null = null;
  /** Checks of pending `#until` calls. Each runs whenever a task or a host ends, until it removes itself. */
  readonly #waits = new Set<() => void>();
  #blobs = NO_BLOBS;
  #startCount = 0;
  readonly #masterInstances: MasterInstances;
  /** The jobs whose Master is retained, each with the host of its last order. */
  readonly #masterHosts = new Map<JobId, HostProcess | null>();

  constructor(options: ExecutorOptions) {
    this.#options = options;
    this.#loaded = new Map(options.types);
    this.#spare = new SpareHost(options.hostEntry);
    this.#editWarnings = new EditWarnings(options);
    this.types = [...options.types.values()].map((type) => type.info);
    this.brokenTypes = options.brokenTypes ?? [];
    const { takesCode = true, localCwd, writtenDir } = options;
    // Make the path absolute, since hosts of sent code have another working directory.
    const dataDir = resolve(options.dataDir);
    this.takesCode = takesCode;
    this.#codeCache = new CodeCache({ dataDir, takesCode, localCwd, writtenDir, blobs: () => this.#blobs });
    this.#recordsDir = recordsDirOf(dataDir);
    this.#spoolDir = emptySpool(dataDir);
    this.#transfers = new TransferWatch({ now: () => performance.now() }, options.log);
    this.#tableCopies = new TableCopies(this.#spoolDir, () => this.#blobs, this.#transfers);
    this.#masterInstances = new MasterInstances(join(dataDir, 'folds'));
    this.planner = new MasterPlanner((job, order, rows) => this.#askMaster(job, order, { rows }), this.#spoolDir);
    this.partitions = this.#makePartitionHosts();
    // Read the names of the secret variables now, since the rules file may be gone when the first job starts.
    secretVariables(process.env);
  }

  /** Adds a job type that failed to load earlier. */
  addType(type: LoadedType): void {
    this.#loaded.set(type.info.name, type);
    this.types = [...this.types, type.info].sort((left, right) => (left.name < right.name ? -1 : 1));
    this.brokenTypes = this.brokenTypes.filter(({ name }) => name !== type.info.name);
  }

  /**
   * Starts an idle host for the next job of this type in the default namespace, or for ANY_FUNCTION. Has no effect for
   * an unknown type.
   */
  startHost(name: string): void {
    if (name === ANY_FUNCTION)
      this.#spare.start(Array(SPARE_THREADS_MAX).fill({ entry: FUNCTION_ENTRY, heapMb: machineMb() }));
    const type = this.#loaded.get(name);
    if (type === undefined) return;
    const host = this.#spawn({ job: '', name, namespace: DEFAULT_NAMESPACE, memoryMb: null }, type);
    host.preload();
    this.#idle(host);
  }

  checkTransfers(): StuckTransfer | null {
    return this.#transfers.check();
  }

  useBlobs(blobs: TaskBlobs): void {
    assert(this.#blobs === NO_BLOBS, 'the blob store is set once');
    this.#blobs = blobs;
  }

  start(handler: ExecutorHandler): void {
    assert(this.#handler === null, 'an executor is started once');
    this.#handler = handler;
  }

  run(order: TaskOrder): void {
    assert(!this.#hostOf.has(order.epoch) && !this.#waiting.has(order.epoch), 'an epoch runs once');
    if (this.#stopped !== null) return;
    if (order.tables !== undefined) this.#tableCopies.renew(order.tables);
    if (hostedType(this.#loaded, order) !== undefined) {
      this.#waiting.set(order.epoch, order);
      this.#startWaiting();
    } else {
      this.#endLater(order, 'fail', `this node does not have the job type ${order.name}`);
    }
  }

  committed(epoch: Epoch, cursor: Point, limit: Point, reportGapMs?: number): void {
    this.#hostOf.get(epoch)?.committed(epoch, cursor, limit, reportGapMs);
  }

  admitted(epoch: Epoch, calls: number): void {
    this.#hostOf.get(epoch)?.admitted(epoch, calls);
  }

  checkpointed(epoch: Epoch, stage: number): void {
    this.#hostOf.get(epoch)?.checkpointed(epoch, stage);
  }

  keep(epoch: Epoch, answer: (end: Point) => void, atBegun?: true): void {
    const waiting = this.#waiting.get(epoch);
    if (waiting === undefined) this.#hostOf.get(epoch)?.keep(epoch, answer, atBegun);
    else if (atBegun) this.#releaseWaiting(epoch);
    else setImmediate(() => answer(waiting.end));
  }

  retime(epoch: Epoch, taskTimeoutMs: number | null): void {
    const waiting = this.#waiting.get(epoch);
    if (waiting === undefined) this.#hostOf.get(epoch)?.retime(epoch, taskTimeoutMs);
    else this.#waiting.set(epoch, withTimeout(waiting, taskTimeoutMs));
  }

  retimeRequests(epoch: Epoch, timeoutMs: number): void {
    this.#hostOf.get(epoch)?.retimeRequests(epoch, timeoutMs);
  }

  oversee(call: MasterCall, done: (error: string | null) => void): void {
    this.#tellMaster({ ...call, job: call.report.job }, { kind: 'notify', call }, ({ error }) => done(error));
  }

  inspect(question: SinkQuestion, done: (inspection: Inspection) => void): void {
    this.#tellMaster(question, { kind: 'inspect', question }, (answer) => done(inspectionOf(answer)));
  }

  fold(order: CollectOrder, done: (ending: CollectResult) => void): () => void {
    if (this.#stopped !== null) return () => {};
    return this.#masterInstances.fold(
      { order, hostReference: this.#hostReference(order), blobs: this.#blobs },
      this.#unlessStopped(done),
    );
  }

  recollect(order: RecollectOrder, done: (result: RecollectResult) => void): () => void {
    if (this.#stopped !== null) return () => {};
    return this.#masterInstances.recollect(
      { order, hostReference: this.#hostReference(order), blobs: this.#blobs },
      this.#unlessStopped(done),
    );
  }

  retainMaster(job: JobId): () => void {
    if (this.#masterHosts.size < MASTERS_RETAINED_MAX) this.#masterHosts.set(job, null);
    return () => void this.#masterHosts.delete(job);
  }

  prepare(order: StartOrder, done: (result: StartResult) => void): () => void {
    const abandoned = new AbortController();
    void this.#prepare(order, abandoned.signal).then(this.#unlessStopped(done));
    return () => abandoned.abort();
  }

  /** A start may take as long as its Master declares, so it has its own planner, and takes no slot from the submits. */
  async #prepare(start: StartOrder, signal: AbortSignal): Promise<StartResult> {
    const directory = join(this.#spoolDir, `start-${++this.#startCount}`);
    const planner = new MasterPlanner((job, order, rows) => {
      const isPreparing = order.kind === 'plan' || order.kind === 'tables';
      return this.#askMaster(job, isPreparing ? { ...order, isOfStart: true } : order, { rows, signal });
    }, directory);
    try {
      await mkdir(directory, { recursive: true, mode: 0o700 });
      const { findRows = rejectBatches } = this.#options;
      return await prepareJob(planner, { blobs: this.#blobs, findRows }, start);
    } catch (thrown) {
      return { kind: 'held', reason: errorText(thrown) };
    } finally {
      await rm(directory, { recursive: true, force: true }).catch(() => {});
    }
  }

  release(epoch: Epoch): void {
    this.#hostOf.get(epoch)?.release(epoch);
    this.#releaseWaiting(epoch);
  }

  abort(epoch: Epoch): void {
    this.#hostOf.get(epoch)?.abort(epoch);
    this.#releaseWaiting(epoch);
  }

  deadline(at: number): void {
    this.#deadline = at;
    for (const host of this.#hosts.keys()) host.deadline(at);
    if (this.#hosts.size > 0) this.#overdueTimer.move(at + ABORT_GRACE_MS);
  }

  beginStop(): void {
    for (const host of this.#hosts.keys()) host.beginStop();
  }

  cutOff(done: () => void): boolean {
    if (this.#hostOf.size === 0) return false;
    for (const host of this.#hosts.keys()) host.cutOff();
    void this.#until(() => this.#hostOf.size === 0).then(done);
    return true;
  }

  /** Lets the processes of idle hosts exit, such as Python, and resolves when they have. */
  closeKept(): Promise<void> {
    // A host that runs an order of its Master is closed with the executor.
    const idle = [...this.#hosts.keys()].filter((host) => host.needsClose && host.isIdle);
    for (const host of idle) host.close('its work is over');
    return this.#until(() => !idle.some((host) => this.#hosts.has(host)));
  }

  #until(isMet: () => boolean): Promise<void> {
    return new Promise((resolve) => {
      const check = (): void => {
        if (!isMet()) return;
        this.#waits.delete(check);
        resolve();
      };
      this.#waits.add(check);
      check();
    });
  }

  stop(done: () => void): void {
    assert(this.#stopped === null, 'an executor is stopped once');
    this.#stopped = () => void this.#codeCache.close().then(done);
    this.#overdueTimer.cancel();
    for (const host of this.#hosts.keys()) host.close('the node stops');
    keptHost.put(this.#spare.take());
    this.#tableCopies.close();
    this.partitions.stop();
    if (this.#hosts.size === 0) setImmediate(this.#stopped);
  }

  #typeOf(job: Coded): HostedType {
    return must(hostedType(this.#loaded, job), 'only nodes with the job type run its code');
  }

  #openModule(job: JobId, type: HostedType): HostModule {
    return openModule(type, this.#codeCache, () => this.#transfers.observe('fetch code', () => [job], job));
  }

  #makePartitionHosts(): PartitionHosts {
    return new PartitionHosts({
      recordsDir: this.#recordsDir,
      defaultHeapMb:
        this.#options.localCwd === undefined ? PARTITION_HEAP_MB : Math.max(PARTITION_HEAP_MB, machineMb()),
      log: this.#options.log,
      blobs: () => this.#blobs,
      observe: (kind, job, name) => this.#transfers.observe(kind, () => [job], `${job} ${name}`),
      moduleOf: (job) => this.#openModule(job.id, this.#typeOf(job)),
      linesOf: ({ id, name }) => {
        const lines = new JobLines(name, this.#options);
        return (line) => lines.pass(id, line, null);
      },
      warm: (job) => {
        const host = this.#occupy({ ...job, job: job.id });
        return { ready: host.warm(), release: host.retain() };
      },
    });
  }

  /** Ends a task that no host has. */
  #endLater({ epoch, cursor }: TaskOrder, ending: ExecutorEnding['ending'], error: string): void {
    setImmediate(() => this.#ended({ epoch, cursor, begun: cursor, ending, error, outputs: [] }));
  }

  #releaseWaiting(epoch: Epoch): void {
    const order = this.#waiting.get(epoch);
    if (order === undefined) return;
    this.#waiting.delete(epoch);
    this.#endLater(order, 'release', '');
  }

  /** Assigns waiting tasks to hosts, while slots are free or the tasks can queue in their job's busy host. */
  #startWaiting(): void {
    let free = this.#options.slots + this.#sharing.size;
    for (const host of this.#hosts.keys()) free -= host.runningCount;
    const waiting = [...this.#waiting.values()];
    for (const order of waiting.sort((one, other) => Number(!one.sharesSlot) - Number(!other.sharesSlot))) {
      const job = { ...order, memoryMb: order.options.memoryMb };
      const type = this.#typeOf(order);
      const atWork = this.#hostOfJob(job, type);
      const waitsInHost = atWork !== null && atWork.runningCount > 0 && canWaitInHost(order, type);
      // Do not let later tasks overtake this one, or a job that always has more tasks would starve the others.
      if (free <= 0 && !waitsInHost && !order.sharesSlot) break;
      const host = atWork ?? this.#hostFor(job, type);
      this.#waiting.delete(order.epoch);
      this.#use(host);
      this.#hostOf.set(order.epoch, host);
      const begins = free > 0 || order.sharesSlot ? 1 : 0;
      // Set the lanes even if the task only waits, since the host may have had more slots before.
      host.lanes = host.runningCount + begins;
      if (order.sharesSlot) this.#sharing.add(order.epoch);
      else free -= begins;
      host.run(order, type.kind === 'program' ? this.#takeSlots(order) : undefined);
    }
    for (const host of this.#hosts.keys()) {
      const more = Math.min(free, host.taskCount - host.runningCount);
      if (more <= 0) continue;
      host.lanes = host.runningCount + more;
      free -= more;
    }
  }

  /** The smallest values of `{slot}` that no other task of this node has. */
  #takeSlots({ epoch, width = 1 }: TaskOrder): readonly number[] {
    const taken = new Set([...this.#slotsOf.values()].flat());
    const slots: number[] = [];
    for (let slot = 0; slots.length < width; slot++) if (!taken.has(slot)) slots.push(slot);
    this.#slotsOf.set(epoch, slots);
    return slots;
  }

  #hostOfJob(job: HostedJob, type: HostedType): HostProcess | null {
    for (const host of this.#hosts.keys()) if (host.runs(job, type)) return host;
    return null;
  }

  #hostFor(order: HostedJob, type: HostedType): HostProcess {
    const own = this.#hostOfJob(order, type);
    if (own !== null) return own;
    this.#editWarnings.check(order.job, type);
    for (const host of this.#hosts.keys()) {
      if (!host.canTake(order, type) || this.#hasMaster(host)) continue;
      host.take(order);
      return host;
    }
    if (this.#hosts.size >= this.#options.slots + HOSTS_SPARE) this.#endLongestIdle();
    return this.#spawn(order, type);
  }

  /** Keeps the host of a job alive for several orders to its Master. */
  #hostReference(hosted: HostedJob): HostReference {
    const host = this.#occupy(hosted);
    if (this.#masterHosts.has(hosted.job)) this.#masterHosts.set(hosted.job, host);
    return {
      host: host.tenure,
      release: host.retain(),
      run: (order, signal) => new Promise((returned) => host.runMaster(order, returned, { signal })),
    };
  }

  #askMaster(job: MasterJob, order: MasterOrder, options: OrderOptions): Promise<MasterReturn> {
    if (this.#stopped !== null) throw new PolarisError('STOPPING');
    return new Promise((returned) => this.#occupy(job).runMaster(order, returned, options));
  }

  #tellMaster(job: HostedJob, order: MasterOrder, done: (answer: MasterReturn) => void): void {
    if (this.#stopped === null) this.#occupy(job).runMaster(order, this.#unlessStopped(done));
  }

  #unlessStopped<T>(done: (result: T) => void): (result: T) => void {
    return (result) => this.#stopped === null && done(result);
  }

  #spawn(order: HostedJob, type: HostedType): HostProcess {
    const { log, nodeId, hostEntry, slots, localCwd } = this.#options;
    const { maxConcurrency, parallel } = order.options ?? {};
    // On a local node, the user's code is the only job, so it may use as much memory as it could in a plain loop.
    const isUnlimited = localCwd !== undefined && (type.code !== undefined || type.info.isBundled !== true);
    const memoryMb = order.memoryMb ?? (isUnlimited ? machineMb() : null);
    const host: HostProcess = new HostProcess({
      entry: hostEntry,
      forked: takesSpareHost(type) ? this.#spare.take() : undefined,
      job: order,
      type,
      module: this.#openModule(order.job, type),
      blobs: this.#blobs,
      tableCopies: this.#tableCopies,
      transfers: this.#transfers,
      settings: {
        setUpMs:
          type.code === undefined || type.kind === 'program' ? 0 : (this.#options.setUpMs ?? setUpMsOf(type.code)),
        stopGraceMs: this.#options.stopGraceMs ?? STOP_GRACE_MS,
        drainMs: this.#options.drainMs ?? 0,
        isLocal: localCwd !== undefined,
        worker: nodeId,
        recordsDir: this.#recordsDir,
        spoolDir: this.#spoolDir,
        deadline: this.#deadline,
        tasksAtOnce: Math.min(slots, maxConcurrency ?? slots, parallel ?? slots),
        heapMb: memoryMb ?? THREAD_HEAP_MB,
        memory: { memoryMb, slots, usableMb: usableMb() },
      },
      handler: () => this.#liveHandler,
      ended: (ending) => this.#ended(ending),
      narrowed: ({ epoch, end, slots: kept }) => {
        this.#slotsOf.set(epoch, kept);
        this.#liveHandler?.narrowed?.(epoch, end, kept.length);
      },
      lines: new JobLines(type.info.name, this.#options),
      idle: () => this.#idle(host),
      exited: (reason) => this.#hostExited(host, reason),
    });
    log.info({ jobId: order.job, jobType: order.name, pid: host.pid }, 'job host started');
    // Neither timer runs on an idle node, since each wakes it several times a second.
    this.#endMemoryWatch ??= watchMemory(() => Math.min(...Array.from(this.#hosts.keys(), (one) => one.checkMemory())));
    if (uptimeMs() < this.#deadline) this.#overdueTimer.move(this.#deadline + ABORT_GRACE_MS);
    return host;
  }

  /** Returns a host for the job, which no longer counts as idle. */
  #occupy(job: HostedJob): HostProcess {
    const host = this.#hostFor(job, this.#typeOf(job));
    this.#use(host);
    return host;
  }

  /** Moves the host to the end of the order of use. */
  #use(host: HostProcess, idleTimer?: NodeJS.Timeout): void {
    clearTimeout(this.#hosts.get(host));
    this.#hosts.delete(host);
    this.#hosts.set(host, idleTimer);
  }

  #idle(host: HostProcess): void {
    const close = () => (this.#hasMaster(host) ? this.#hosts.get(host)?.refresh() : host.close('idle'));
    const over = () => {
      this.#expectJobAfter(host);
      this.#hosts.set(host, setTimeout(close, HOST_IDLE_MS));
    };
    this.#use(host, setTimeout(over, JOB_OVER_MS));
  }

  /** Starts ahead what another job like that of this host would need. A local run has no other job. */
  #expectJobAfter(host: HostProcess): void {
    const isLast = this.#options.localCwd !== undefined || this.#stopped !== null;
    if (isLast || !host.open || this.#followed.has(host.tenure)) return;
    this.#followed.add(host.tenure);
    const { type } = host;
    if (type.code === undefined) return host.expectJob();
    if (!takesSpareHost(type)) return;
    // One thread, since the host itself takes as much memory as two.
    const entry = isFunction(type.code) ? FUNCTION_ENTRY : bundledEntry('task');
    this.#spare.start([{ entry, heapMb: THREAD_HEAP_MB }], HOST_IDLE_MS);
  }

  /** Returns true if the host has the instance of a retained Master. */
  #hasMaster(host: HostProcess): boolean {
    return this.#masterHosts.get(host.job) === host;
  }

  #endLongestIdle(): void {
    for (const [host, idleTimer] of this.#hosts) {
      if (idleTimer === undefined || !host.open || this.#hasMaster(host)) continue;
      clearTimeout(idleTimer);
      host.close('idle, and its place is needed');
      return;
    }
  }

  /** The handler is null once the executor stops, since nothing is reported from then on. */
  get #liveHandler(): ExecutorHandler | null {
    return this.#stopped === null ? must(this.#handler, 'the executor is started before it runs tasks') : null;
  }

  #ended(ending: ExecutorEnding): void {
    const host = this.#hostOf.get(ending.epoch);
    const isStopped = this.#stopped !== null;
    if (host !== undefined) this.#options.output?.ended(host.job, ending.epoch, isStopped ? 'release' : ending.ending);
    this.#hostOf.delete(ending.epoch);
    this.#slotsOf.delete(ending.epoch);
    this.#sharing.delete(ending.epoch);
    for (const check of this.#waits) check();
    if (isStopped) return;
    this.#liveHandler?.ended(ending);
    if (this.#waiting.size > 0 || this.#hostOf.size > 0) this.#startWaiting();
  }

  #hostExited(host: HostProcess, reason: string): void {
    clearTimeout(this.#hosts.get(host));
    this.#hosts.delete(host);
    for (const check of this.#waits) check();
    this.#options.log.info({ jobId: host.job, pid: host.pid, reason }, 'job host ended');
    if (this.#hosts.size > 0) return;
    this.#endMemoryWatch?.();
    this.#endMemoryWatch = null;
    this.#overdueTimer.cancel();
    this.#stopped?.();
  }

  /** Hosts stop their tasks at the deadline themselves; one that did not is killed ABORT_GRACE_MS later. */
  #killOverdue(): void {
    for (const host of this.#hosts.keys()) {
      if (host.taskCount > 0) host.kill('job host was killed: it worked beyond the deadline of its leases');
    }
  }
}

/** Programs and backfills need a host with other flags or another priority, or gain little. */
function takesSpareHost({ code, kind }: HostedType): boolean {
  return code !== undefined && code.kind !== 'files' && kind !== 'program';
}

/** Whether a task may queue in its host. It may not if the host must know when it begins, or must start it first. */
function canWaitInHost({ options, input, checkpoint }: TaskOrder, type: HostedType): boolean {
  const isPlain = input === null && checkpoint === null && options.taskTimeoutMs === null;
  return type.kind === 'client' && isPlain && options.delivery === 'at-least-once';
}
