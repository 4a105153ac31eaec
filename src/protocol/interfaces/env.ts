/**
 * Env: all that the daemon needs from outside: time, random numbers, network, disk, job hosts, hooks and logs.
 *
 * The same daemon runs in production and in the simulator (test/sim), each with its own Env. It uses callbacks and no
 * promises, so that one event is one turn, and the simulator runs a turn as a plain call.
 *
 * Invariant: no code of the daemon uses a clock, timer, socket, file or random source except through the Env. The
 * implementations for production are in system-env.ts and system-hook-client.ts.
 */

import type { Logger } from '../../base/logging/logger.ts';
import type { Prng } from '../../base/prng.ts';
import type { DroppedRows } from '../../base/tables/dropped-rows.ts';
import type { BlobHash, Handle } from '../../base/tables/handle.ts';
import type { Address, Epoch, JobId, LogIndex, NodeId, Point, Range, Term } from '../../base/types.ts';
import type { TraceEvent } from '../../raft/core/types.ts';
import type { Store } from '../../raft/store/types.ts';
import type { StampedTable } from '../../state/model/broadcast-tables.ts';
import type { BypassedRange } from '../../state/model/bypassed.ts';
import type { Doubt } from '../../state/model/doubts.ts';
import type { StateEvent } from '../../state/model/events.ts';
import type { InlineOutput } from '../../state/model/inline-outputs.ts';
import type { JobCode } from '../../state/model/job-code.ts';
import type { BrokenType, JobReport, JobTypeInfo } from '../../state/model/job-type.ts';
import type {
  Delivery,
  Output,
  PlacedPause,
  ScheduledSpec,
  StampedCheckpoint,
  StampedOutput,
  StartPlan,
  Tolerance,
} from '../../state/model/job-types.ts';
import type { LateOutcome } from '../../state/model/overtaken.ts';
import type { Prepared } from '../../state/model/prepared-fields.ts';
import type { SinkDetails } from '../../state/model/sink-types.ts';
import type { ColumnRule } from '../../state/model/stream-types.ts';
import type { StateView } from '../../state/model/views.ts';
import type { Demand, Place, TaskOrder, TaskReport, WaitSample } from '../wire/messages.ts';
import type { Network } from '../wire/network.ts';
import type { StuckTransfer } from '../wire/worker-troubles.ts';
import type { HookClient } from './hook-client.ts';
import type { PartitionExecutor } from './partition-executor.ts';

/** Counters that show whether the process keeps up with its input. */
export interface Load {
  /** The time for which the event loop has had nothing to do. While it stands still, input may be unread. */
  idleMs(): number;
  /** The connections that the port has accepted. Node.js accepts one per turn of the event loop. */
  acceptedCount(): number;
  /** Returns true if the machine has had no idle CPU lately. The default is false. */
  isCpuShort?(): boolean;
  /** The cores that this process may use. The default is one per slot. */
  readonly cores?: number;
}

export interface Clock {
  /**
   * Monotonic milliseconds, fractional, which count the time in which the machine was suspended; timers do not. The
   * same clock in all processes of a machine.
   */
  now(): number;
  /** Milliseconds since 1970. It may be wrong, and is set at any time: `NodeApi.time` is the time of the cluster. */
  wall(): number;
}

export interface Timer {
  cancel(): void;
}

export interface Timers {
  after(delayMs: number, run: () => void): Timer;
  /** Runs after all waiting input has been read. Several calls in one turn run in order. */
  soon(run: () => void): void;
}

/**
 * How an attempt at a task ended. Its worker passes this on in the last report. Its `outputs` are those since the last
 * `progress`.
 */
export interface ExecutorEnding extends Omit<TaskReport, 'claimed' | 'checkpoint' | 'setAside' | 'late'> {
  readonly ending: 'complete' | 'fail' | 'release';
}

export interface ExecutorHandler {
  /** The sent code of the task is set up. Called once, unless the task ends before, and never from within `run`. */
  ready?(epoch: Epoch): void;
  /**
   * All points of the task below `cursor` are done, and `begun` is the first that was not started. Neither ever
   * decreases. `outputs` are those since the last call: ascending, disjoint, below the cursor, and durable or inline.
   * The cursor never passes a point whose output is neither.
   *
   * @param piece the points that the code takes at a time, for a moving window. Absent: as before, or those of one
   *   call.
   */
  progress(epoch: Epoch, cursor: Point, begun: Point, outputs: readonly StampedOutput[], piece?: number): void;
  /** These points are not done, although the cursor will pass them. Called before it does, in ascending order. */
  bypass(epoch: Epoch, range: BypassedRange): void;
  /** Points that were bypassed as overtaken have ended, and their output is durable or inline. */
  settleLate(epoch: Epoch, outcome: LateOutcome): void;
  /**
   * A pipeline has finished a stage for the complete range of its task, and the checkpoint is durable. Stages only
   * increase. A task with checkpoints answers `keep` with its end, because a finished stage cannot be split.
   */
  checkpoint(epoch: Epoch, checkpoint: StampedCheckpoint): void;
  /**
   * The task only waits for slow calls: it begins no point from `end` on, and has at most `width` in progress. May be
   * repeated.
   */
  narrowed?(epoch: Epoch, end: Point, width: number): void;
  /** The calls of the task have changed. An unmetered task has no waiting calls. */
  demanded?(demand: Demand): void;
  /** Tasks have waited for commits, or their chunks are cut. Called about once per second and slot at most. */
  waited?(sample: WaitSample): void;
  /** The code of a task has caused a doubt about its job. The task may have ended already. */
  doubted?(job: JobId, doubt: Doubt): void;
  /** The attempt is over, and none of its code runs. Called exactly once per `run`, unless the node stops first. */
  ended(ending: ExecutorEnding): void;
}

/** Runs job code: in job hosts, or in the simulator as a model of them. */
export interface Executor {
  /** The loaded job types. The list grows when a broken type loads on a retry. */
  readonly types: readonly JobTypeInfo[];
  /** These types cannot be loaded, and therefore are not offered. */
  readonly brokenTypes: readonly BrokenType[];
  /** Whether the executor runs sent code. If not (the default), it gets no order with `code`. */
  readonly takesCode?: boolean;
  /**
   * A task with a moving window waits at least this long between two reports, even if its order allows less. Absent: 0.
   */
  readonly reportGapMsMin?: number;
  /**
   * Where job code stores its output and reads its input. Called once, before any task runs. The simulator makes
   * handles itself.
   */
  useBlobs(blobs: TaskBlobs): void;
  start(handler: ExecutorHandler): void;
  /** Returns the transfer that has kept failing for the longest time, if any. The worker calls it periodically. */
  checkTransfers?(): StuckTransfer | null;
  /**
   * The number of tasks that `run` may queue beyond the slots; 0 by default. They start in order as slots become free.
   * A task that is released while queued ends untouched.
   */
  readonly ahead?: number;
  /** Starts a task at `order.cursor`, under the current deadline. */
  run(order: TaskOrder): void;
  /**
   * The cursor is committed, and points below `limit` may be started. Initially the limit is `windowEnd` of the order.
   *
   * @param reportGapMs replaces that of the order
   */
  committed(epoch: Epoch, cursor: Point, limit: Point, reportGapMs?: number): void;
  /** Allows a metered task to start this many calls in total. */
  admitted?(epoch: Epoch, calls: number): void;
  /** The checkpoint after this stage, or a later one, is committed. */
  checkpointed(epoch: Epoch, stage: number): void;
  /**
   * Splits a task. It starts no point at or beyond the end that it answers: about the middle of the points that are not
   * started, or its present end if it cannot be split. A task that has ended does not answer.
   *
   * @param atBegun it gives up all points that are not started. If it has started none, it may be released instead.
   */
  keep(epoch: Epoch, answer: (end: Point) => void, atBegun?: true): void;
  /** If the timeout differs from the task's current one, applies it to the calls in progress, counted from now. */
  retime?(epoch: Epoch, taskTimeoutMs: number | null): void;
  /** Like `retime`, for the HTTP requests of a bundled job type. */
  retimeRequests?(epoch: Epoch, timeoutMs: number): void;
  /**
   * Stops a task at its next point; `ended` follows with 'release', or with an earlier ending. Code that ignores it is
   * terminated.
   */
  release(epoch: Epoch): void;
  /** The lease is lost: terminates the task at once. `ended` follows, and its content is ignored. */
  abort(epoch: Epoch): void;
  /** Monotonic time (Clock.now) at which all running tasks are stopped, unless a later deadline is set before. */
  deadline(at: number): void;
  /**
   * Notifies the Master of a job, whose type must have one. Calls back once, in a later turn and within the Master's
   * time limit or soon after, with null or an error; never after `stop`.
   */
  oversee(call: MasterCall, done: (error: string | null) => void): void;
  /**
   * Has a Master collect outputs, or finish; its type must have one that collects. One order per job at a time. Returns
   * a function that cancels the order; otherwise `done` is called once, in a later turn, and never after `stop`.
   */
  fold(order: CollectOrder, done: (ending: CollectResult) => void): () => void;
  /** Prepares the instance of a Master for `onComplete`. It calls back, and is cancelled, as `fold` is. */
  recollect(order: RecollectOrder, done: (result: RecollectResult) => void): () => void;
  /** Keeps the collecting instance of the job's Master alive between orders, until the returned function is called. */
  retainMaster(job: JobId): () => void;
  /** Has a Master read the sink of a job; its type must have one that does. Calls back as `oversee` does. */
  inspect(question: SinkQuestion, done: (inspection: Inspection) => void): void;
  /**
   * Has a Master check and plan a job that is about to start. Calls back once, in a later turn; never after `stop`. The
   * returned function says that the result is no longer wanted, which ends a call that takes longer than
   * MASTER_CALL_MS.
   */
  prepare(order: StartOrder, done: (result: StartResult) => void): () => void;
  /** Keeps the keyed state of partitions, and applies rows to it. */
  readonly partitions: PartitionExecutor;
  /** The node stops, and releases its tasks next. Their calls stay undisturbed until `cutOff`. */
  beginStop?(): void;
  /**
   * Ends the calls of all tasks, with a grace for their processes. Calls back in a later turn, when all have ended.
   * Returns false, and does not call back, if no task runs.
   */
  cutOff?(done: () => void): boolean;
  /** Ends all job code, then calls back. */
  stop(done: () => void): void;
}

/** The rows `[start, end)` of a blob. */
export interface BlobRows extends Range {
  readonly handle: Handle;
  /** These rules apply to the rows of a stream whose columns have changed. */
  readonly columns?: readonly ColumnRule[] | undefined;
}

type StoredBlob = Pick<StampedOutput, 'handle' | 'stamp' | 'columns'>;

/** Follows the attempts at one transfer of a blob. */
export interface TransferObserver {
  began(): void;
  /** The attempt has passed this many bytes in total to the store. */
  sent(bytes: number): void;
  /** Bytes have arrived, or the attempt has succeeded. */
  moved(): void;
  /** The attempt has failed, and another one is expected. */
  failed(error: string): void;
  /** No further attempt follows. */
  ended(): void;
}

/** How job hosts access the blobs of their node. */
export interface TaskBlobs {
  /**
   * Validates an Arrow IPC file, stores it and copies it to enough voters. The caller deletes the file. If a Master
   * will collect it, the leader is one of these voters. @throws PolarisError
   */
  storeFile(
    path: string,
    signal: AbortSignal,
    isForMaster?: boolean,
    sent?: TransferObserver['sent'],
  ): Promise<StoredBlob>;
  /** Does what `storeFile` does, for a file in memory. */
  storeBytes(file: Uint8Array, isForMaster?: boolean, sent?: TransferObserver['sent']): Promise<StoredBlob>;
  /**
   * Validates the file, and returns it as an inline output, or null if it must be stored. Without this method, every
   * file is stored.
   */
  inline?(file: Uint8Array): Promise<Omit<InlineOutput, keyof Range>> | null;
  /** Some bytes as they are stored, with one attempt. @throws PolarisError */
  readBytes(handle: Handle, bytes: Range): Promise<Uint8Array>;
  /**
   * Rows of blobs of Arrow batches, one part after the other, as one Arrow IPC stream in lent chunks. Waits while no
   * copy can be reached.
   */
  rows(parts: readonly BlobRows[], signal: AbortSignal, observe?: () => TransferObserver): AsyncIterable<Uint8Array>;
  /**
   * Creates a file at `path` that begins with the verified blob, if that needs no copy. The file must not be modified.
   */
  link?(handle: Handle, path: string): Promise<boolean>;
  /** Returns the path of this node's own copy, if that is a file. Its reader must verify it. */
  locate?(handle: Handle): Promise<string | null>;
  /** The bytes as they are stored. With `lends`, a piece is valid only until the next one is requested. */
  open(handle: Handle): Promise<{ readonly bytes: number; read(lends?: boolean): AsyncIterable<Uint8Array> }>;
}

/** A notification for a Master. */
export interface MasterCall {
  readonly kind: 'progress' | 'complete';
  readonly name: string;
  /** The namespace whose secrets the Master gets. If absent, it gets only the secrets shared by all namespaces. */
  readonly namespace?: string;
  /** The job has brought this code. Without it, the installed type runs. */
  readonly code?: JobCode;
  /** The defaults that the job's code gets (state/model/edition.ts). */
  readonly edition?: number;
  /** Canonical JSON of an object. */
  readonly metadata: string;
  readonly memoryMb: number | null;
  readonly report: JobReport;
  /** If set, the call fails unless this instance receives it. */
  readonly instance?: number | undefined;
  /** The instance may not have all rows of the run that has ended. */
  readonly lacksRows?: true;
}

/** Asks a Master what the sink of a job with this range holds. */
export interface SinkQuestion extends Range, MasterJob {
  /** Whether the answer confirms the job. Otherwise only its count is used. */
  readonly isFinal: boolean;
}

export type Inspection =
  /** `held` is ascending, and within the range of the question. */
  | {
      readonly kind: 'answered';
      readonly held: readonly Range[];
      readonly changed: number | null;
      readonly unwritten?: number | undefined;
      readonly details?: SinkDetails | undefined;
    }
  | { readonly kind: 'failed'; readonly isOutage: boolean; readonly error: string };

/** A job, as far as a call of its Master needs it. */
export interface MasterJob extends Omit<MasterCall, 'kind' | 'report' | 'instance' | 'lacksRows'>, Prepared {
  readonly job: JobId;
}

export interface PreflightOrder extends MasterJob {
  readonly delivery: Delivery;
  /** The range is null if the job has none yet, or has an input. */
  readonly range: Range | null;
  /** The job is checked again when it starts. Absent: no. */
  readonly startsLater?: boolean;
}

/** A job whose Master may say where its `pauseAfter` lies. */
export interface PauseQuestion extends MasterJob, Range {
  readonly pauseAfter: Tolerance;
}

/** A job that starts later, and whose time has come. */
export interface StartOrder extends PreflightOrder {
  /** Whether it needs a plan after its preflight. */
  readonly plans: boolean;
  /** The job's Client reads its input as plain values, which keep the type of each item in a list. */
  readonly keepsMixedLists?: true;
  /** The Master must also make the job's tables. With `only`, its preflight has passed at the submit. */
  readonly tables?: 'also' | 'only';
  /** If set, the job's pause must be placed too: among the points of its plan, or else in this range. */
  readonly pause?: Omit<PauseQuestion, keyof MasterJob>;
}

export type StartResult =
  /** The input of the plan and the tables are durable. */
  | {
      readonly kind: 'ready';
      readonly plan: StartPlan | null;
      readonly warnings: readonly string[];
      readonly placedPause?: PlacedPause;
      readonly tables?: readonly StampedTable[];
      readonly preparedFields?: readonly string[];
    }
  /** A service, the job host or this node was not available. */
  | { readonly kind: 'held'; readonly reason: string }
  | { readonly kind: 'failed'; readonly error: string };

/** Outputs for a Master to collect. */
export interface CollectOrder extends MasterJob {
  /** The Master has this epoch, and its older instances are fenced off. */
  readonly epoch: LogIndex;
  /** The last saved state. */
  readonly state: Handle | null;
  /** Collected in this order; null when there are no more and the Master has to finish. */
  readonly outputs: readonly Output[] | null;
  /** If the job keeps its outputs: how many the instance must have collected. With 0, a new instance begins. */
  readonly kept?: number;
  /** The number of outputs that the instance must have collected since `state`, if any. */
  readonly unsaved?: number;
  /** The instance saves no state after these outputs, unless it ends the job. */
  readonly defersSave?: boolean;
  /** The order fails if `restore` changes a saved value, or if the Master reads a prepared field. */
  readonly checksRestore?: boolean;
  /** If set, `endJob` throws an error with this text. */
  readonly endRefusal?: string;
  /** A Master of windows drops late rows by default: the job reads a stream, or a node of 0.7.0 may take it over. */
  readonly readsStream?: boolean;
  /** The log has recorded that the Master ended the job, so `endJob` only stops the collection. */
  readonly isEnded?: boolean;
}

/**
 * Asks for an instance that has all rows of a run that has ended. A live instance that matches the order collects only
 * `outputs`. A new one restores the state, and collects `allOutputs`.
 */
export interface RecollectOrder extends CollectOrder {
  readonly outputs: readonly Output[];
  readonly allOutputs: readonly Output[];
  readonly run: number;
  /** The run has called `finish`. A new instance calls it too, since it may set fields that `onComplete` reads. */
  readonly finishes: boolean;
}

/** `instance` is absent if any instance will do, as for a Master without `onComplete`. */
export type RecollectResult = { readonly kind: 'ready'; readonly instance?: number } | CollectFailure;

interface StoredByMaster {
  readonly stamp: LogIndex;
  readonly dropped?: DroppedRows | undefined;
}

/** The result of an order, already durable. */
export type CollectResult =
  /** An empty state or result is null, with stamp 0. `saveMs` is the time that writing and storing the state took. */
  | ({ readonly kind: 'folded'; readonly state: Handle | null; readonly saveMs?: number } & StoredByMaster)
  /** The job keeps the outputs, for good or until the next save, so there is nothing to store. */
  | { readonly kind: 'collected' }
  /** The Master has ended the job in the last of the first `count` outputs. A stateless one has the state null. */
  | ({ readonly kind: 'ended'; readonly count: number; readonly state: Handle | null } & StoredByMaster)
  | ({ readonly kind: 'finished'; readonly result: Handle | null } & StoredByMaster)
  | CollectFailure;

export interface CollectFailure {
  readonly kind: 'failed';
  /**
   * - `master`: the Master threw or hung.
   * - `restore`: its `restore` lost a saved value.
   * - `host`, `idle`: its job host ended during the order, or before it.
   * - `blob`: no node has a sound copy of the state or of an output.
   * - `node`: this node could not read or store a blob, or a service was unavailable.
   */
  readonly culprit: 'master' | 'restore' | 'host' | 'idle' | 'blob' | 'node';
  readonly error: string;
}

/** Receives the node's events, for its metrics and its clients. An observer must not throw or influence the node. */
export interface NodeObserver {
  /** An applied entry led to this event. */
  applied(event: StateEvent, table: StateView): void;
  /** The state was read from a snapshot, at the start or from the leader: the events until then are unknown. */
  restored?(table: StateView): void;
  /** `leader` is null while this node knows none. */
  leaderChanged?(leader: NodeId | null, term: Term, table: StateView): void;
  membersChanged?(members: readonly NodeId[], table: StateView): void;
  /** This node proposes a command. The returned function is called when it is committed and applied. */
  proposed(): () => void;
}

/** The blob store of a voter, as it takes inline outputs from the log (state/model/inline-outputs.ts). */
export interface InlineBlobs {
  /** Whether this voter wants further inline outputs. It takes those that still arrive. */
  isWilling(): boolean;
  /** The blob can be read at once, and is written later. */
  keep(hash: BlobHash, content: Uint8Array, stamp: LogIndex): void;
  /**
   * Calls back in a later turn, when all blobs that were kept so far are durable. On a full disk, that waits for space.
   */
  sync(done: () => void): void;
}

/** The blobs that the state referred to at this index, and of which this member has no copy. */
export interface MissingBlobs {
  readonly index: LogIndex;
  readonly hashes: readonly BlobHash[];
}

/** The blob store of a member that keeps its own copies. */
export interface OwnBlobs {
  /** Fetches all missing blobs now. Like each periodic round, it ends with a call of `Node.reportBlobs`. */
  reconcile(): void;
}

export interface Env {
  readonly clock: Clock;
  readonly timers: Timers;
  /** If absent, the process is assumed to keep up with its input. */
  readonly load?: Load;
  readonly prng: Prng;
  readonly network: Network;
  readonly store: Store;
  /** This is absent if the node stores no blobs itself. */
  readonly inlineBlobs?: InlineBlobs | undefined;
  /** This is absent if the members share a directory or bucket. */
  readonly ownBlobs?: OwnBlobs | undefined;
  readonly executor: Executor;
  readonly hooks: HookClient;
  readonly log: Logger;
  /** Receives each state change of the Raft core. Without it no events are created. */
  readonly trace?: (event: TraceEvent) => void;
  readonly observer?: NodeObserver;
  /**
   * Validates the job of a schedule against its current job type. Calls back, possibly in a later turn, with the
   * problem or null. If absent, nothing is checked.
   */
  readonly checkScheduled?: (type: JobTypeInfo, spec: ScheduledSpec, done: (complaint: string | null) => void) => void;
  /** Returns why the disk has no room for more jobs, or null. If absent, there is always room. */
  readonly refusalOfJobs?: () => string | null;
  /** Called before the leader proposes the progress or the ends of tasks. */
  readonly beforeReports?: (() => void) | undefined;
  /** While it is false, the leader grants no task; `Node.wake` makes it ask again. Absent: always true. */
  readonly mayGrant?: () => boolean;
  /**
   * While it is true, further workers may come, so no job is paused because the present ones cannot set up its code.
   */
  readonly expectsWorkers?: (() => boolean) | undefined;
  /** An error that the node cannot survive: prints it and exits; the simulator stops the node. */
  readonly fatal: (error: Error) => void;
}

export interface NodeConfig extends Place {
  readonly role: 'voter' | 'worker';
  /** The founding voters with their addresses, this node included; empty for a worker that joins by address. */
  readonly peers: readonly Place[];
  /** Addresses of any members, for a worker and for a voter that joins their cluster. */
  readonly join: readonly Address[];
  /**
   * Whether a joining voter gets its vote as soon as it has caught up (the default), or stays a learner until it is
   * promoted.
   */
  readonly promote?: boolean;
  /** 0: the node runs no tasks. */
  readonly slots: number;
  /** The worker has these labels, which jobs may require. Absent: none. */
  readonly labels?: readonly string[];
  readonly sessionTtlMs: number;
  /** The TTL grows by `sessionTtlMs` for every so many workers. Absent: as in fleet-pace.ts. */
  readonly workersPerTtl?: number | undefined;
  /** The only voter of a cluster may give all workers but its own this TTL instead. */
  readonly otherSessionTtlMs?: number | undefined;
  /** As the only voter, the node campaigns and its worker joins without waiting for a timeout or a tick. */
  readonly startsAtOnce?: boolean;
  /** How long a stop lets tasks finish their current points. Defaults to DRAIN_MS. */
  readonly drainMs?: number;
  /** Tests lower these values to exercise snapshots. The defaults are in replica.ts. */
  readonly snapshotEveryEntries?: number;
  readonly logTailEntries?: number;
  readonly snapshotChunkBytes?: number;
  readonly stateHashEveryEntries?: number;
  /** Smaller in tests, so that work on the state takes several turns. The default is in base/pacing/steps.ts. */
  readonly costPerTurn?: number;
  /** What the disk allows for the entries after a snapshot, and for those kept before it. Absent: as in replica.ts. */
  readonly snapshotEveryBytes?: number;
  readonly logTailBytes?: number;
  /** The budget of the replicated state. Absent: STATE_BYTES_MAX. */
  readonly stateBytesMax?: number;
  /** Smaller in tests, so that partitions move in several pieces. The default is in partitions/warm-up.ts. */
  readonly warmUpPieceRows?: number;
  /** Lower than PROTOCOL in tests of upgrades, where the node behaves like an older build. */
  readonly protocolMax?: number;
}
