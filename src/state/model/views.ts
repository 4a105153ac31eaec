/**
 * The replicated state as its readers see it.
 *
 * A job is one record however long its range is: covered points, the frontier of points that were never granted, returned
 * ranges and live tasks. Memory grows with open tasks and holes, never with points.
 *
 * Invariants: tasks of a job never overlap · covered points, open parts of tasks, returned, queued and failed ranges and
 * [frontier, end) tile [start, end).
 */
import type { BlobHash, Handle } from '../../base/handle.ts';
import type { ServiceId } from '../../base/services.ts';
import type { Streak } from '../../base/shared-failures.ts';
import type { Units } from '../../base/spending.ts';
import type {
  Address,
  Epoch,
  Incarnation,
  InstanceId,
  JobId,
  LogIndex,
  NodeId,
  Point,
  Range,
} from '../../base/types.ts';
import type { Token } from '../access/token.ts';
import type { Acknowledgement } from './acknowledgement.ts';
import type { Annotations, Labels } from './annotations.ts';
import type { AsideWorker } from './aside-workers.ts';
import type { ClusterLimits } from './cluster-limits.ts';
import type { VersionsView } from './code-versions.ts';
import type { Dataset } from './dataset-registry.ts';
import type { JobCode } from './job-code.ts';
import type {
  Controls,
  JobSpec,
  JobState,
  Offer,
  Output,
  OutputSchema,
  RunEnd,
  ScheduleSpec,
  StageCheckpoint,
  Uncertain,
} from './job-types.ts';
import type { NamedLimit } from './named-limits.ts';
import type { PartitionsView } from './partition-types.ts';
import type { PauseNotices } from './pause-notices.ts';
import type { Namespace } from './quotas.ts';
import type { RangeList } from './range-list.ts';
import type { AuditRecord } from './requester.ts';
import type { SinkView } from './sink-types.ts';
import type { StreamView } from './stream-types.ts';

export interface Schedule extends ScheduleSpec {
  /** Epoch ms; null when it is not due again unless it is replaced. */
  readonly nextAt: number | null;
  readonly lastJob: JobId | null;
  /** Times at which no job was submitted, because the last one was unfinished or there was no leader. */
  readonly skipped: number;
}

/**
 * The time of the cluster is the sum of both numbers. Corrections of the clock change only `shiftMs`, and lifetimes are
 * measured by `elapsedMs`, which counts the time in which the cluster ran.
 */
export interface ClockView {
  readonly shiftMs: number;
  /** At the last command with a time; 0 before protocol version 2. */
  readonly elapsedMs: number;
}

/** The Master that collects the outputs of a job. */
export interface MasterView {
  /** Index of the entry by which it took the job. Commands with an older epoch are refused. */
  readonly epoch: LogIndex;
  /** The state that it made of the collected outputs. */
  readonly state: Handle | null;
  /** Number of collected outputs. */
  readonly folded: number;
  /** The Master has no state, so the job keeps its outputs, and the next Master collects them again. */
  readonly keepsOutputs?: true | undefined;
}

/** A live lease. Points below `cursor` are covered. */
export interface Task {
  readonly epoch: Epoch;
  readonly job: JobId;
  readonly start: Point;
  readonly end: Point;
  readonly cursor: Point;
  /** With at-most-once delivery or `isClaiming`, the first point that must not be started; otherwise the cursor. */
  readonly claimed: Point;
  /** The lease begins only claimed points, although its delivery is at-least-once. Absent: false. */
  readonly isClaiming?: boolean;
  readonly worker: NodeId;
  readonly incarnation: Incarnation;
  /** Failed attempts at this range. */
  readonly attempts: number;
  /** As of the range that it was granted, until it makes progress. */
  readonly lostSessions?: number | undefined;
  /** For the complete range; null once a point of it is covered. */
  readonly checkpoint: StageCheckpoint | null;
  /** Of the range when it was granted. Absent: it was not deferred. */
  readonly deferral?: Deferral;
  /** As of the range that it was granted. */
  readonly isExcused?: boolean | undefined;
  /** Its share of the job's `parallel` (width.ts). Absent: it was given none. */
  readonly width?: number;
  /** It takes no slot of its own (width.ts). Absent: false. */
  readonly sharesSlot?: boolean;
  /** Of the code that runs it (code-versions.ts). Absent: unknown. */
  readonly version?: string;
  /** The code with which it was granted, if its job has other code by now. Absent: that of the job. */
  readonly formerCode?: JobCode;
  /** As last reported. Absent: nothing. */
  readonly spent?: Units;
  /** The most that it may spend of its job's budget (job/spending.ts). Absent: it is not metered. */
  readonly reserved?: Units;
  /** Points below the cursor whose calls are in progress (overtaken.ts). Absent: none. */
  readonly overtaken?: readonly Range[] | undefined;
}

/** Points wait for a service, without losing an attempt (leader/dispatch/service-refusals.ts). */
export interface Deferral {
  readonly service: ServiceId;
  /** Its first refusal of these points, and the later ones that count against them; 0 if it was not called for them. */
  readonly refusals: number;
  /** Tasks up to this epoch were granted before the last of those refusals. */
  readonly mark: Epoch;
  /** Each leader waits so long before it grants them. */
  readonly waitMs: number;
}

/** A range of an ended task that is not covered. Points of [start, touched) may have run. */
export interface Returned extends Range {
  readonly touched: Point;
  /** Failed attempts. */
  readonly attempts: number;
  /** Of the last failure or refusal; empty without one. */
  readonly error: string;
  /** Sessions that ended in a row while a lease of these points made no progress. Absent: none. */
  readonly lostSessions?: number | undefined;
  /** For the complete range, which is then granted as one task. */
  readonly checkpoint: StageCheckpoint | null;
  /** Absent: it is not deferred. */
  readonly deferral?: Deferral;
  /** The first attempt failed on a worker that is set aside, and was given back (aside-workers.ts). Absent: false. */
  readonly isExcused?: boolean | undefined;
}

export interface FailedRange extends Range {
  readonly error: string;
  readonly attempts: number;
  readonly worker: NodeId;
  readonly at: number;
  /** The operator has given up these rows of a stream: they never run again. */
  readonly skipped?: true | undefined;
}

/** Points that may have run again, at most `times` times. `workers` are the first REEXECUTED_WORKERS_MAX. */
export interface Reexecuted extends Range {
  readonly times: number;
  readonly workers: readonly NodeId[];
}

/** How long a job has worked under `pauseAfter`, without its pauses (trial.ts). */
export interface TrialClock {
  readonly ms: number;
  /** Epoch ms up to which `ms` counts. */
  readonly at: number;
  /** Covered and failed points when the clock started. */
  readonly pointsBefore: number;
}

/** The range of a streak spans the points of its calls (job/failure-streak.ts). */
export interface JobStreak extends Streak, Range {}

/** Read-only view of a job. */
export interface JobView {
  /** The streak is null after a success. */
  readonly streak: JobStreak | null;
  /** A streak of so many calls pauses the job. */
  readonly sharedCalls: number;
  /** Points below this one may have failed before a retry; null without a retry. */
  readonly retriedEnd: Point | null;
  readonly asideWorkers: readonly AsideWorker[];
  /** First attempts have failed on these workers since the last success. */
  readonly failingWorkers: readonly NodeId[];
  /** Another object after a plan at the start of the job, and after each change of its metadata or its code. */
  readonly spec: JobSpec;
  /** Another object after each change. */
  readonly annotations: Annotations;
  readonly controls: Controls;
  readonly state: JobState;
  /** The job that must be done first. */
  readonly waitsFor: JobId | null;
  /** Id of the access token that submitted the job, while the job waits for approval; null otherwise. */
  readonly submitter: string | null;
  /** Ends of runs that its Master or completion hook has not acknowledged, oldest first. */
  readonly untold: readonly RunEnd[];
  readonly pauseNotices: PauseNotices;
  /** Null without one, and once the job has been retried, has failed or has paused itself after it. */
  readonly acknowledgement: Acknowledgement | null;
  /** Why the job is paused or failed; null otherwise. */
  readonly reason: string | null;
  readonly createdAt: number;
  readonly startedAt: number | null;
  readonly finishedAt: number | null;
  /** The end of its points, as far as it is known: that of the specification, or for a stream that of its rows. */
  readonly end: Point;
  /** Whether `end` can still grow: the job works a stream that is not sealed. */
  readonly isOpenEnded: boolean;
  /** First point that was never granted. */
  readonly frontier: Point;
  /** Acknowledged points, as disjoint, ascending ranges that do not touch. */
  readonly coverage: RangeList;
  /** The same as an array, which is made at each call and may have millions: for tests. */
  readonly covered: readonly Range[];
  readonly coveredPoints: number;
  readonly returned: readonly Returned[];
  readonly tasks: readonly Task[];
  /** Number of tasks, without making the list. */
  readonly taskCount: number;
  /** Points of the returned ranges that need no back-off: those without a failure, and suspects. */
  readonly freshPoints: number;
  /** Those of them that only an idle worker gets (suspects.ts). */
  readonly suspectPoints: number;
  /** Returned ranges with a failure, sorted. The same list until one is added or taken. */
  readonly tried: readonly Returned[];
  readonly failures: RangeList<FailedRange>;
  /** The same as an array, like `covered`. */
  readonly failed: readonly FailedRange[];
  /** Those of them that are `skipped`, and the first of the others. */
  readonly skipped: RangeList<FailedRange>;
  readonly firstFailed: FailedRange | undefined;
  /** Ranges of a large retry that are not returned ones yet. They have not failed since, and count as fresh. */
  readonly queued: RangeList<FailedRange>;
  /** Covered ranges that leases and returned ranges may span (done-gaps.ts). */
  readonly doneGaps: RangeList;
  /**
   * A chunk ends at a done gap if its function takes a context, since it may derive positions from `context.point`. Gaps from before
   * version 10 keep their chunks, whose edges are part of idempotency keys.
   */
  readonly hasConsecutiveChunks: boolean;
  readonly failedPoints: number;
  /** Part of what is covered. */
  readonly uncertain: readonly Uncertain[];
  readonly uncertainPoints: number;
  /** From 1; each retry of a finished job starts another run. */
  readonly run: number;
  readonly reexecuted: readonly Reexecuted[];
  /** The repetitions of all points together. A full list of ranges has more, since it merges them. */
  readonly reexecutedPoints: number;
  /** Outputs that no Master has collected and not all partitions have applied: in range order, and disjoint but for late ones (job/outputs.ts). */
  readonly outputs: readonly Output[];
  /** Counts the outputs, and the chunks of partitions, without the copy that reading `outputs` makes after each change. */
  readonly outputCount: number;
  /** Set by the first output. */
  readonly schema: OutputSchema | null;
  /** Null until a Master takes the job. */
  readonly master: MasterView | null;
  /** Result of the Master's `finish`. */
  readonly result: Handle | null;
  /** Null for a job without keyed state. */
  readonly partitions: PartitionsView | null;
  /** Null for a job that no sink confirms. */
  readonly sink: SinkView | null;
  /** Null until its first grant under protocol version 7. */
  readonly versions: VersionsView | null;
  /** By the calls of all its runs, as far as they are reported. */
  readonly spent: Units;
  /** The same without its live tasks. */
  readonly spentByEnded: Units;
  /** Null without `pauseAfter`, and until its first grant with that. */
  readonly trial: TrialClock | null;
}

export interface WorkerView {
  readonly id: NodeId;
  readonly incarnation: Incarnation;
  readonly instanceId: InstanceId;
  readonly address: Address;
  readonly slots: number;
  readonly offers: readonly Offer[];
  readonly labels: readonly string[];
  /** Quarters of the TTL without a message, as far as they were logged: 0 to 3. */
  readonly suspectQuarters: number;
  /** Epochs of its live tasks, ascending. */
  readonly epochs: readonly Epoch[];
  /** Number of its live tasks. */
  readonly leaseCount: number;
  /** Those of them that share a slot. */
  readonly sharingCount: number;
}

/** What a job must have. What is absent or empty does not matter. */
export interface JobQuery {
  readonly namespace?: string | undefined;
  /** Job type. */
  readonly name?: string | undefined;
  /** One of them. */
  readonly states?: readonly JobState[] | undefined;
  /** All of them. */
  readonly labels?: Labels | undefined;
}

/** The replicated state, to read it. */
export interface StateView {
  readonly appliedIndex: LogIndex;
  /** No applied entry granted a larger epoch, and every later one grants larger epochs only. */
  readonly epochMax: Epoch;
  /** Protocol version in effect: newer rules of `apply` depend on it. */
  readonly protocol: number;
  readonly clock: ClockView;
  /** Workers may rely on this TTL of their sessions (leader/fleet-pace.ts). With 0, the configured one applies. */
  readonly extendedTtlMs: number;
  job(id: JobId): JobView | undefined;
  readonly jobCount: number;
  /** In order of submission. */
  jobs(): Iterable<JobView>;
  /** The newest first, beginning with the job that was submitted right before this one; null begins with the newest. */
  newestJobs(before: JobId | null, query?: JobQuery): Iterable<JobView>;
  /** How a job ended whose record was evicted; null if there is such a record, or if the job is unknown. */
  endOfEvicted(id: JobId, namespace?: string): RunEnd['state'] | null;
  /** At most `limit` ids with this prefix. */
  jobIdsWith(prefix: string, limit: number): readonly JobId[];
  task(epoch: Epoch): Task | undefined;
  worker(id: NodeId): WorkerView | undefined;
  /** In id order. */
  workers(): Iterable<WorkerView>;
  /** In key order. */
  schedules(): Iterable<Schedule>;
  schedule(key: string): Schedule | undefined;
  namedLimit(name: string): NamedLimit | undefined;
  /** In name order. */
  namedLimits(): Iterable<NamedLimit>;
  dataset(name: string): Dataset | undefined;
  /** In name order. */
  datasets(): Iterable<Dataset>;
  /** Code of this version that a job or a schedule of the namespace holds. Default: the namespace of the view. */
  code(version: string, namespace?: string): JobCode | undefined;
  stream(name: string): StreamView | undefined;
  /** In name order. */
  streams(): Iterable<StreamView>;
  readonly limits: ClusterLimits;
  /** The state is above its budget, and takes no new jobs. */
  readonly isFull: boolean;
  /** The bytes of a job in a snapshot; 0 for an unknown one. */
  jobBytes(id: JobId): number;
  /** 0: the cluster requires no tokens. */
  readonly tokenCount: number;
  /** Also a revoked one. */
  token(id: string): Token | undefined;
  /** In id order, with the revoked ones. */
  tokens(): Iterable<Token>;
  /** Changes on request, the newest first. */
  auditRecords(): Iterable<AuditRecord>;
  /** Also one without quotas that uses nothing. */
  namespace(name: string): Namespace;
  /** In name order: those that have quotas or use something, and `default`. */
  namespaces(): Iterable<Namespace>;
  /** In name order: those with quotas. */
  limitedNamespaces(): Iterable<Namespace>;
  /** All referenced blobs, in no particular order. */
  heldBlobs(): Iterable<BlobHash>;
  /** Number of references to a blob. */
  referencesTo(hash: BlobHash): number;
  isHeld(hash: BlobHash): boolean;
  /** Whether a copy with this stamp can be deleted. */
  mayDeleteBlob(hash: BlobHash, stamp: LogIndex): boolean;
  /** Whether a node or a runner of the namespace, past or present, offered this job type. Default: the namespace of the view. */
  everOffered(name: string, namespace?: string): boolean;
  /** Whether a node, past or present, has declared that jobs of this type need approvals. */
  asksForApproval(name: string): boolean;
}

export interface StateSize {
  /** The length of a snapshot. */
  readonly bytes: number;
  /** What the measurement has cost, in the units of base/steps.ts. */
  readonly cost: number;
}
