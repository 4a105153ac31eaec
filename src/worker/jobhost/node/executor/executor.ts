/**
 * Executor: runs job code for the daemon, in job hosts (child processes) with one job each at a time.
 *
 * A crash of job code therefore costs attempts of that job only, and the memory of a host can be attributed to its job.
 * This class owns the job types and the files that all hosts share. It passes tasks to the scheduler and the calls of
 * Masters to the dispatcher, which both take their hosts from one pool.
 *
 * Invariants:
 * - No job code runs in this process.
 * - Nothing is reported to the handler once the executor stops.
 */

import { resolve } from 'node:path';
import { assert, must } from '../../../../base/assert.ts';
import { PolarisError } from '../../../../base/errors.ts';
import { secretVariables } from '../../../../base/secrets/variables.ts';
import type { Epoch, JobId, Point } from '../../../../base/types.ts';
import { intervalOfMachine } from '../../../../jobtype/calls/commit-clock.ts';
import type {
  CollectOrder,
  CollectResult,
  Executor,
  ExecutorHandler,
  Inspection,
  MasterCall,
  RecollectOrder,
  RecollectResult,
  SinkQuestion,
  StartOrder,
  StartResult,
  TaskBlobs,
} from '../../../../protocol/interfaces/env.ts';
import type { TaskOrder } from '../../../../protocol/wire/messages.ts';
import type { StuckTransfer } from '../../../../protocol/wire/worker-troubles.ts';
import type { BrokenType, JobTypeInfo } from '../../../../state/model/job-type.ts';
import type { FindRows } from '../../masters/job-preparation.ts';
import type { MasterPlanner } from '../../masters/master-planner.ts';
import { PartitionHosts } from '../../partitions/partition-hosts.ts';
import { ANY_FUNCTION } from '../../protocol/code-entries.ts';
import type { HostModule } from '../../protocol/host-module.ts';
import { machineMb, PARTITION_HEAP_MB } from '../../protocol/memory-limits.ts';
import { recordsDirOf } from '../../protocol/process-records.ts';
import { emptySpool } from '../../protocol/spool-files.ts';
import { CodeCache, type CodeCacheOptions } from '../code-cache.ts';
import type { TaskServices } from '../host/task-table.ts';
import { type HostedType, hostedType, openModule } from '../hosted-type.ts';
import { JobLines } from '../job-lines.ts';
import { TableCopies } from '../table-copies.ts';
import { TransferWatch } from '../transfer-watch.ts';
import { TypeChanges } from '../type-changes.ts';
import type { LoadedType, LoadedTypes } from '../type-loader.ts';
import { HostLauncher, type HostLauncherOptions } from './host-launcher.ts';
import { HostPool } from './host-pool.ts';
import { MasterDispatcher } from './master-dispatcher.ts';
import { TASKS_AHEAD, TaskScheduler } from './task-scheduler.ts';

export interface ExecutorOptions extends Pick<CodeCacheOptions, 'dataDir' | 'writtenDir'>, HostLauncherOptions {
  readonly types: LoadedTypes;
  readonly brokenTypes?: readonly BrokenType[];
  /** Whether the executor runs sent code. Defaults to true. */
  readonly takesCode?: boolean;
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
  readonly #changes: TypeChanges;
  readonly #codeCache: CodeCache;
  readonly #transfers: TransferWatch;
  readonly #recordsDir: string;
  readonly #tableCopies: TableCopies;
  readonly #launcher: HostLauncher;
  readonly #pool: HostPool;
  readonly #scheduler: TaskScheduler;
  readonly #masters: MasterDispatcher;
  #handler: ExecutorHandler | null = null;
  #blobs = NO_BLOBS;

  constructor(options: ExecutorOptions) {
    this.#options = options;
    this.#loaded = new Map(options.types);
    this.#changes = new TypeChanges(options.log);
    this.types = [...options.types.values()].map((type) => type.info);
    this.brokenTypes = options.brokenTypes ?? [];
    const { takesCode = true, localCwd, writtenDir, slots, output, findRows = rejectBatches } = options;
    // Make the path absolute, since hosts of sent code have another working directory.
    const dataDir = resolve(options.dataDir);
    this.takesCode = takesCode;
    this.#codeCache = new CodeCache({ dataDir, takesCode, localCwd, writtenDir, blobs: () => this.#blobs });
    this.#recordsDir = recordsDirOf(dataDir);
    const spoolDir = emptySpool(dataDir);
    this.#transfers = new TransferWatch({ now: () => performance.now() }, options.log);
    this.#tableCopies = new TableCopies(spoolDir, () => this.#blobs, this.#transfers);
    this.#launcher = new HostLauncher(options, {
      recordsDir: this.#recordsDir,
      spoolDir,
      openModule: (job, type) => this.#openModule(job, type),
      services: () => this.#taskServices(),
    });
    this.#pool = new HostPool(options, this.#loaded, this.#launcher);
    this.#scheduler = new TaskScheduler(this.#pool, { slots, output, handler: () => this.#liveHandler });
    this.#masters = new MasterDispatcher(this.#pool, { dataDir, spoolDir, findRows, blobs: () => this.#blobs });
    this.planner = this.#masters.planner;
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
    if (name === ANY_FUNCTION) this.#launcher.expectFunction();
    const type = this.#loaded.get(name);
    if (type !== undefined) this.#pool.preload(name, type);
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
    assert(!this.#scheduler.has(order.epoch), 'an epoch runs once');
    if (this.#pool.isStopped) return;
    if (order.tables !== undefined) this.#tableCopies.renew(order.tables);
    const type = hostedType(this.#loaded, order);
    if (type === undefined)
      return this.#scheduler.endLater(order, 'fail', { error: `this node does not have the job type ${order.name}` });
    const refusal = this.#changes.refusal(type);
    if (refusal === null) this.#scheduler.run(order);
    else this.#scheduler.endLater(order, 'release', refusal);
  }

  committed(epoch: Epoch, cursor: Point, limit: Point, reportGapMs?: number): void {
    this.#scheduler.tableOf(epoch)?.committed(epoch, cursor, limit, reportGapMs);
  }

  admitted(epoch: Epoch, calls: number): void {
    this.#scheduler.tableOf(epoch)?.admitted(epoch, calls);
  }

  checkpointed(epoch: Epoch, stage: number): void {
    this.#scheduler.tableOf(epoch)?.checkpointed(epoch, stage);
  }

  keep(epoch: Epoch, answer: (end: Point) => void, atBegun?: true): void {
    this.#scheduler.keep(epoch, answer, atBegun);
  }

  retime(epoch: Epoch, taskTimeoutMs: number | null): void {
    this.#scheduler.retime(epoch, taskTimeoutMs);
  }

  retimeRequests(epoch: Epoch, timeoutMs: number): void {
    this.#scheduler.tableOf(epoch)?.retimeRequests(epoch, timeoutMs);
  }

  oversee(call: MasterCall, done: (error: string | null) => void): void {
    this.#masters.oversee(call, done);
  }

  inspect(question: SinkQuestion, done: (inspection: Inspection) => void): void {
    this.#masters.inspect(question, done);
  }

  fold(order: CollectOrder, done: (ending: CollectResult) => void): () => void {
    return this.#masters.fold(order, done);
  }

  recollect(order: RecollectOrder, done: (result: RecollectResult) => void): () => void {
    return this.#masters.recollect(order, done);
  }

  retainMaster(job: JobId): () => void {
    return this.#pool.retainMaster(job);
  }

  prepare(order: StartOrder, done: (result: StartResult) => void): () => void {
    return this.#masters.prepare(order, done);
  }

  release(epoch: Epoch): void {
    this.#scheduler.release(epoch);
  }

  abort(epoch: Epoch): void {
    this.#scheduler.abort(epoch);
  }

  deadline(at: number): void {
    this.#pool.deadline(at);
  }

  beginStop(): void {
    for (const host of this.#pool.hosts) host.tasks.beginStop();
  }

  cutOff(done: () => void): boolean {
    return this.#scheduler.cutOff(done);
  }

  /** Lets the processes of idle hosts exit, such as Python, and resolves when they have. */
  closeKept(): Promise<void> {
    return this.#pool.closeKept();
  }

  stop(done: () => void): void {
    assert(!this.#pool.isStopped, 'an executor is stopped once');
    this.#pool.stop(() => void this.#codeCache.close().then(done));
    this.#tableCopies.close();
    this.partitions.stop();
  }

  #openModule(job: JobId, type: HostedType): HostModule {
    return openModule(type, this.#codeCache, () => this.#transfers.observe('fetch code', () => [job], job));
  }

  #taskServices(): TaskServices {
    return {
      blobs: this.#blobs,
      tableCopies: this.#tableCopies,
      transfers: this.#transfers,
      handler: () => this.#liveHandler,
      ended: (ending) => this.#scheduler.ended(ending),
      narrowed: (report) => this.#scheduler.narrowed(report),
    };
  }

  #makePartitionHosts(): PartitionHosts {
    return new PartitionHosts({
      recordsDir: this.#recordsDir,
      defaultHeapMb:
        this.#options.localCwd === undefined ? PARTITION_HEAP_MB : Math.max(PARTITION_HEAP_MB, machineMb()),
      log: this.#options.log,
      blobs: () => this.#blobs,
      observe: (kind, job, name) => this.#transfers.observe(kind, () => [job], `${job} ${name}`),
      moduleOf: (job) => this.#openModule(job.id, this.#pool.typeOf(job)),
      linesOf: ({ id, name }) => {
        const lines = new JobLines(name, this.#options);
        return (line) => lines.pass(id, line, null);
      },
      warm: (job) => {
        const host = this.#pool.occupy({ ...job, job: job.id });
        return { ready: host.warm(), release: host.retain() };
      },
    });
  }

  /** The handler is null once the executor stops, since nothing is reported from then on. */
  get #liveHandler(): ExecutorHandler | null {
    return this.#pool.isStopped ? null : must(this.#handler, 'the executor is started before it runs tasks');
  }
}
