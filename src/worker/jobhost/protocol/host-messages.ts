/**
 * Messages between a node, its job hosts and their threads.
 *
 * All three run the same installation, so there is no versioning. But a job host runs untrusted job code, so the node
 * checks the values that it reports.
 *
 * A task passes through them as follows: the node sends `run`, the host passes it to a thread, the thread writes its
 * position into shared memory (see shared-progress.ts), the host reports `progress`, the node answers `committed` once
 * the log has it, and `ended` is reported exactly once.
 */

import type { ErrorCode } from '../../../base/errors.ts';
import type { SecretsSetup } from '../../../base/secrets/job-secrets.ts';
import type { DroppedRows } from '../../../base/tables/dropped-rows.ts';
import type { Epoch, JobId, NodeId, Point, Range } from '../../../base/types.ts';
import type { JobTypeKind } from '../../../jobtype/exported-type.ts';
import type {
  ExecutorEnding,
  MasterCall,
  PauseQuestion,
  PreflightOrder,
  SinkQuestion,
} from '../../../protocol/interfaces/env.ts';
import type { Admission, Demand, TaskOrder, WaitSample } from '../../../protocol/wire/messages.ts';
import type { Doubt } from '../../../state/model/doubts.ts';
import type { Prepared } from '../../../state/model/prepared-fields.ts';
import type { InstalledFile } from '../loader/installed-files.ts';
import type { Snapshot } from '../loader/snapshot.ts';
import type { CodeSetup } from './code-folder.ts';
import type { DataAnswer, DataRequest } from './data-messages.ts';
import type { HostMemory } from './memory-limits.ts';
import type { StopStep } from './node-stop.ts';
import type { RevealedSecret } from './revealed-secrets.ts';
import type { FailedSetUp } from './set-up.ts';
import type { UnpackedCode } from './unpacked-code.ts';

/** Where a thread or process finds its job type. */
export interface ModuleSetup<Code extends UnpackedCode = CodeSetup> {
  /** Absolute path of the `index.js` or `index.ts` of the job type, or of the entry of sent code. */
  readonly module: string;
  /** Present for an installed type that needs the loader, and for a type that runs in place. */
  readonly snapshot?: Snapshot | undefined;
  /** These files of a user's type must be as the node found them. */
  readonly installed?: readonly InstalledFile[] | undefined;
  readonly code?: Code | undefined;
}

/** The task for which sent code is set up. */
export type SetUpJob = Pick<TaskOrder, 'job' | 'metadata'>;

/** Settings that the executor chooses for each host. */
export interface HostSettings {
  readonly worker: NodeId;
  /** Directory of the process records. */
  readonly recordsDir: string;
  /** Directory of the files that tasks and node exchange. */
  readonly spoolDir: string;
  /** End of the worker's leases in monotonic milliseconds; `Infinity` before the first. */
  readonly deadline: number;
  /** Expected number of the job's concurrent tasks on this worker. They share its cores. */
  readonly tasksAtOnce: number;
  /** Heap limit of each thread. */
  readonly heapMb: number;
  /** Sets the limit for the resident memory of the host, which ends itself beyond it. */
  readonly memory: HostMemory;
  /** Time limit for the set-up of sent code in a thread; 0 for an installed type. */
  readonly setUpMs: number;
  /** Time between SIGTERM and SIGKILL. */
  readonly stopGraceMs: number;
  /** The least time that a stop of the node gives the code of a task. */
  readonly drainMs: number;
  /** Whether the node belongs to a local run. Such a node answers pings (node-stop.ts). */
  readonly isLocal: boolean;
}

/** First message to a host: what all its jobs share. */
export interface HostSetup extends ModuleSetup, HostSettings {
  readonly type: 'setup';
  readonly kind: JobTypeKind;
  /** Content hash of the job type. */
  readonly codeHash: string;
  /** Whether a thread may run several jobs. Only a bundled job type keeps no state between its tasks. */
  readonly sharesThreads: boolean;
  readonly secrets: SecretsSetup;
  /** The node's current environment. A kept host (kept-host.ts) has inherited the environment of an earlier node. */
  readonly variables?: Readonly<NodeJS.ProcessEnv>;
}

/** A host gets these orders from its node, and passes them on to its threads. */
type RelayedOrder =
  /** Load the code of the job before its first task. Answered by `warm`. */
  | { readonly type: 'warm'; readonly job: JobId }
  /** Set up sent code. Its first task waits for the answer. */
  | ({ readonly type: 'set-up' } & SetUpJob)
  | ({ readonly type: 'admitted' } & Admission)
  /** The calls in progress get this time-out, counted from now. */
  | { readonly type: 'retime'; readonly epoch: Epoch; readonly taskTimeoutMs: number | null }
  | { readonly type: 'retime-requests'; readonly epoch: Epoch; readonly timeoutMs: number }
  | { readonly type: 'data'; readonly epoch: Epoch; readonly answer: DataAnswer }
  | { readonly type: 'node-stop'; readonly step: StopStep }
  /** Let the kept processes exit. Answered by `closed`. A host that is recycled then waits for another setup. */
  | { readonly type: 'close'; readonly isRecycled?: boolean };

/** A doubt may come after its task has ended, so it names the job. */
export interface DoubtReport {
  readonly type: 'doubt';
  readonly job: JobId;
  readonly doubt: Doubt;
}

/** A host gets these reports from its threads, and passes them on to its node. */
type RelayedReport =
  | { readonly type: 'warm' }
  | { readonly type: 'set-up'; readonly failed: FailedSetUp | null }
  | { readonly type: 'data'; readonly epoch: Epoch; readonly request: DataRequest }
  | { readonly type: 'demand'; readonly demand: Demand }
  | { readonly type: 'waited'; readonly sample: WaitSample }
  | DoubtReport
  /** A process stays alive between calls, so the thread or host must get `close` before it is ended. */
  | { readonly type: 'keeps' }
  | HasExitHandlers
  | { readonly type: 'closed' };

/** Job code has an exit handler, so its thread must get `exit`, and its host `close` (exit-handlers.ts). */
interface HasExitHandlers {
  readonly type: 'has-exit-handlers';
}

/** Makes the threads of a recycled host start Python ahead of the next setup. This order has no answer. */
export interface ExpectOrder {
  readonly type: 'expect-python';
  /** Expected number of Python processes of the next job. */
  readonly count: number;
  readonly variables: Readonly<NodeJS.ProcessEnv>;
  readonly directory: string;
}

/** Threads of one kind can stand in for each other before they have their setup. */
export interface ThreadKind {
  readonly entry: string;
  readonly heapMb: number;
  /** A spare thread of this kind starts its import hooks ahead. */
  readonly hasLoader?: boolean;
}

/** Makes a host that has no setup yet start these threads. This order has no answer. */
export interface SpareOrder {
  readonly type: 'spare-threads';
  readonly threads: readonly ThreadKind[];
}

/** A node sends these orders to its host, several in one message. */
export type HostOrder =
  | RelayedOrder
  | HostSetup
  | ExpectOrder
  | SpareOrder
  /** The job seems to be over: start the threads that another one like it would need. */
  | { readonly type: 'expect-job' }
  /** The host runs another job from now on. */
  | { readonly type: 'job' }
  /** No job is known yet: load what most tasks of this kind need. */
  | { readonly type: 'preload' }
  /** Sets how many tasks may run at the same time. The others wait in the host. */
  | { readonly type: 'lanes'; readonly count: number }
  /** Run a task. `slots` are the values of `{slot}` for its programs, and are absent if it runs in a thread. */
  | { readonly type: 'run'; readonly order: TaskOrder; readonly slots?: readonly number[] }
  | {
      readonly type: 'committed';
      readonly epoch: Epoch;
      readonly cursor: Point;
      readonly limit: Point;
      readonly reportGapMs?: number | undefined;
    }
  /** Give up the second half of the points that are not begun, or with `atBegun` all of them. Answered by `split`. */
  | { readonly type: 'split'; readonly epoch: Epoch; readonly atBegun?: true }
  | { readonly type: 'release' | 'abort'; readonly epoch: Epoch }
  /** End the task as failed: what it emitted cannot be stored. */
  | { readonly type: 'fail'; readonly epoch: Epoch; readonly error: string }
  /** The answer to `secret`. */
  | { readonly type: 'masked' }
  | { readonly type: 'deadline'; readonly at: number }
  | { readonly type: 'master'; readonly id: number; readonly order: MasterOrder }
  /** The result of this order is no longer wanted, so it loses the raised time limit of its Master. */
  | { readonly type: 'master-abandoned'; readonly id: number }
  | RowsAnswer;

/** Points below `cursor` are acknowledged, points below `begun` may have run. */
export interface Position {
  readonly epoch: Epoch;
  readonly cursor: Point;
  readonly begun: Point;
  /**
   * Number of points that the code takes at a time. Absent if the task has no moving window, or has taken no point yet.
   */
  readonly piece?: number;
}

/** How an attempt ended, as reported by its host. */
export type AttemptEnding = Omit<ExecutorEnding, 'outputs'>;

export type AttemptOutcome = Omit<AttemptEnding, keyof Position>;

/** Output of job code. `epoch` is null when no attempt was running in that thread. */
export interface JobLine {
  readonly type: 'line';
  /**
   * The job that printed the line, which may arrive after the host has begun the next job. Null means the host's
   * current job.
   */
  readonly job: JobId | null;
  readonly epoch: Epoch | null;
  readonly source: 'log' | 'stdout' | 'stderr';
  /** One or more complete lines. */
  readonly line: string;
  /** Number of preceding lines that the rate limit dropped. Defaults to 0. */
  readonly dropped?: number;
  /** The points that the code was working on. Defaults to all points of the task. */
  readonly points?: Range | undefined;
}

/** A host sends these reports to its node, several in one message. */
export type HostReport =
  | RelayedReport
  | { readonly type: 'progress'; readonly positions: readonly Position[] }
  | { readonly type: 'ended'; readonly ending: AttemptEnding }
  /** The task now ends before `end`. */
  | { readonly type: 'split'; readonly epoch: Epoch; readonly end: Point }
  /** Like `split`, but initiated by a stalled task. From now on, its programs use only `slots`. */
  | { readonly type: 'narrowed'; readonly epoch: Epoch; readonly end: Point; readonly slots: readonly number[] }
  /** The node answers with the step `pong` (node-stop.ts). */
  | { readonly type: 'ping' }
  | { readonly type: 'master-returned'; readonly id: number; readonly returned: MasterReturn }
  /** The Master finished one batch of its order, so its time limit starts again. */
  | { readonly type: 'master-progressed'; readonly id: number }
  /** The Master wants to know how many rows a dataset has. */
  | { readonly type: 'ask'; readonly id: number; readonly question: number; readonly dataset: string }
  | JobLine
  /** Job code is about to use this secret (revealed-secrets.ts). The answer is `masked`. */
  | { readonly type: 'secret'; readonly value: string }
  /** The host is about to end itself. */
  | { readonly type: 'dying'; readonly reason: string };

export interface ThreadSetup extends ModuleSetup<UnpackedCode> {
  readonly worker: NodeId;
  readonly heapMb: number;
  readonly secrets: SecretsSetup;
}

/** Setup of a thread that runs tasks. */
export interface JobThreadSetup extends ThreadSetup {
  readonly codeHash: string;
  readonly spoolDir: string;
  /** Whether each task is processed as a unit, as in a pipeline. */
  readonly isWhole: boolean;
  /** Whether a thread may run several jobs. Only a bundled job type keeps no state between its tasks. */
  readonly sharesThreads: boolean;
  readonly stopGraceMs: number;
  /** Variables that the thread adds to its environment, which its child processes inherit. */
  readonly variables?: Readonly<NodeJS.ProcessEnv>;
  /** Variables whose values differ between the Python processes of a job. */
  readonly slotVariables?: Readonly<NodeJS.ProcessEnv>;
}

/** What a thread gets when it starts. */
export interface JobThreadData extends JobThreadSetup {
  /** The positions of its tasks (shared-progress.ts). */
  readonly progress: SharedArrayBuffer;
}

/** A host sends these orders to a thread, several in one message. */
export type ThreadOrder =
  | RelayedOrder
  | { readonly type: 'run'; readonly order: TaskOrder; readonly cell: number; readonly ticket: number }
  /** The committed cursor moved while the thread was waiting for it. */
  | { readonly type: 'wake' }
  | { readonly type: 'exit' }
  /** Start Python ahead of a `set-up` order with the same fields. This order is optional and has no answer. */
  | ({ readonly type: 'start-python' } & SetUpJob)
  | { readonly type: 'stop'; readonly epoch: Epoch };

/** A message to one of several lanes that share a thread. The first message to each lane is its `JobThreadData`. */
export interface LaneOrder {
  readonly lane: number;
  readonly message: JobThreadData | readonly ThreadOrder[] | 'terminate';
}

export interface LaneReport {
  readonly lane: number;
  readonly reports: readonly ThreadReport[] | 'exited';
}

export type ThreadMessage = JobThreadData | readonly ThreadOrder[] | LaneOrder | ExpectOrder;

/** A thread sends these reports to its host, several in one message. The position is in shared memory. */
export type ThreadReport =
  | RelayedReport
  /** Half a window is acknowledged, or the thread waits for a commit: report the position now. */
  | { readonly type: 'nudge' }
  /** A terminated lane has sent SIGKILL to its process, and exits when that has ended. */
  | { readonly type: 'killed' }
  | RevealedSecret
  | ({ readonly type: 'line' } & Pick<JobLine, 'source' | 'line' | 'dropped' | 'points'>)
  | {
      readonly type: 'ended';
      readonly epoch: Epoch;
      readonly outcome: AttemptOutcome;
      /** `work` threw, so parts of a `Promise.all` may still be running. */
      readonly threw: boolean;
      readonly tookMs: number;
      /** The task left timers or open files behind, so the thread must not be reused for another job. */
      readonly isBusy: boolean;
    };

// ---- the Master -----------------------------------------------------------------------------------------------------

/** The state of a job before its metadata is changed. */
export interface MetadataChange extends Pick<PreflightOrder, 'delivery'> {
  /** Canonical JSON of an object. */
  readonly before: string;
  readonly start: number;
  readonly end: number;
}

interface PreparingOrder {
  readonly job: JobId;
  readonly edition?: number;
  readonly metadata: string;
  /** The leader starts the job, and no request waits for the answer. */
  readonly isOfStart?: true;
}

/** An order to a Master: a notification about its job, a check, a plan, or a step of collecting its outputs. */
export type MasterOrder =
  | { readonly kind: 'notify'; readonly call: MasterCall }
  | { readonly kind: 'status' }
  | { readonly kind: 'inspect'; readonly question: SinkQuestion }
  | ({ readonly kind: 'preflight' } & Omit<PreflightOrder, 'name' | 'memoryMb'>)
  | ({ readonly kind: 'place-pause' } & Omit<PauseQuestion, 'name' | 'memoryMb'>)
  | { readonly kind: 'validate'; readonly job: JobId; readonly metadata: string; readonly change?: MetadataChange }
  /** `path` is the Arrow file to write if the plan has rows. */
  | ({ readonly kind: 'plan'; readonly path: string } & PreparingOrder)
  /** Each table that is given as rows is written to the file in `directory` that is named after its index. */
  | ({ readonly kind: 'tables'; readonly directory: string } & PreparingOrder & Prepared)
  | {
      readonly kind: 'create';
      /** Number of the new instance, for later orders. */
      readonly instance: number;
      readonly job: JobId;
      readonly metadata: string;
      readonly edition?: number | undefined;
      /** The fields to guard. */
      readonly preparedFields?: readonly string[];
      readonly readsStream?: boolean | undefined;
      /** Path of an Arrow file to restore; null when nothing has been collected yet. */
      readonly state: string | null;
    }
  | InstanceOrder;

export interface FetchedOutput {
  /** The path of a file whose first `bytes` bytes are an Arrow file, or the content of a small one. */
  readonly output: string | Uint8Array;
  readonly bytes: number;
  readonly start: Point;
  readonly end: Point;
}

export interface CollectReturn {
  /** The number of the order's outputs that were collected. */
  readonly count: number;
  readonly hasEndedJob: boolean;
}

/** An order to the instance that `create` made. `path` is the Arrow file to write. */
export type InstanceOrder =
  | {
      readonly kind: 'collect';
      readonly instance: number;
      /** The Master collects at least the first one. The answer is a `CollectReturn`, even if it has an error. */
      readonly outputs: readonly FetchedOutput[];
      /** If set, `endJob` throws an error with this text. */
      readonly endRefusal?: string | undefined;
    }
  | { readonly kind: 'save' | 'finish'; readonly instance: number; readonly path: string };

/** The answer to `status`. */
export interface MasterStatus {
  readonly hasOnComplete: boolean;
  /** The number of the instance that collects; null if the thread has none. */
  readonly instance: number | null;
}

/** The answer to `save` and `finish`. */
export interface WriteReturn {
  /** False if the Master returned no batch, so that no file was written. */
  readonly hasFile: boolean;
  readonly dropped: DroppedRows | undefined;
}

/** The outcome of an order. `value` comes from job code and is validated by its reader. */
export interface MasterReturn extends Prepared {
  readonly error: string | null;
  /** Code of a PolarisError; null for any other error. */
  readonly code: string | null;
  /** The instance is gone with its thread or host, which is not an error of the Master. */
  readonly lost: boolean;
  /**
   * A `PlanReturn`, `WriteReturn` or `MasterStatus`, the warnings of a preflight, or the text of what `restore` lost.
   */
  readonly value: unknown;
  /** The error is that the call has read a prepared field of another instance. */
  readonly lacksField?: true;
}

/** The answer to `tables` has one of these for each table. */
export interface TableReturn {
  readonly name: string;
  readonly dataset: string | null;
  readonly hasFile: boolean;
}

/** What `plan` returned, without the rows that it wrote to a file. */
export interface PlanReturn {
  readonly plan: unknown;
  readonly hasRows: boolean;
}

/** Number of rows of a dataset, or the error. `id` is the order that asked. */
export type RowsAnswer = { readonly type: 'answer'; readonly id: number; readonly question: number } & (
  | { readonly rows: number }
  | { readonly rows: null; readonly code: ErrorCode; readonly detail: string }
);

/** A host sends these orders to the thread of a Master. */
export type MasterThreadOrder = MasterOrder | RowsAnswer | 'exit';

/** The thread of a Master sends these reports to its host. */
export type MasterReport =
  | { readonly type: 'returned'; readonly returned: MasterReturn }
  | { readonly type: 'progressed' }
  | HasExitHandlers
  /** The time limit that the Master declares. */
  | { readonly type: 'timeout'; readonly ms: number }
  | RevealedSecret
  | { readonly type: 'ask'; readonly question: number; readonly dataset: string }
  | { readonly type: 'line'; readonly line: string };
