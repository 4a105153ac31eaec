/**
 * Node API: the requests that a node answers, for the HTTP handlers and the clients of the simulator. Callbacks are
 * called exactly once, synchronously or in a later turn.
 *
 * Methods marked "leader only" fail with NO_LEADER on other nodes. A change with `by` enters the audit log.
 */

import type { PolarisError } from '../../base/errors.ts';
import type { Address, InstanceId, JobId, LogIndex, NodeId, Range } from '../../base/types.ts';
import type { Change } from '../../state/commands/table.ts';
import type { Annotations } from '../../state/model/annotations.ts';
import type { HookRight } from '../../state/model/hook-rights.ts';
import type { BrokenType, JobTypeInfo } from '../../state/model/job-type.ts';
import type { JobSpec, Output, ScheduleSpec } from '../../state/model/job-types.ts';
import type { AppendOutcome, Outcome } from '../../state/model/outcomes.ts';
import type { Requester } from '../../state/model/requester.ts';
import type { ReusedRows } from '../../state/model/reuse.ts';
import type { AppendGroup } from '../../state/model/stream-types.ts';
import type { JobView, StateView } from '../../state/model/views.ts';
import type { ClusterStatus, RosterMember, WorkerJson } from '../api/cluster.ts';
import type { BottleneckJson, UndeliveredJson } from '../api/jobs.ts';
import type { LimitUseJson } from '../api/limits.ts';
import type { RunnerAnswer, RunnerReport, RunnerRequest } from '../api/runner-api.ts';
import type { Admission, Demand, Place, WorkerTypes } from '../wire/messages.ts';

export type Result<T> = { readonly ok: true; readonly value: T } | { readonly ok: false; readonly error: PolarisError };
export type Done<T> = (result: Result<T>) => void;

export type Consistency = 'linearizable' | 'local';

/** Speed of a job, measured by the leader. */
export interface JobPace {
  readonly pointsPerSecond: number;
  /** This is present while a backfill reports rows. */
  readonly rowsPerSecond?: number;
  /** Null when the job makes no progress, or is complete. */
  readonly etaSeconds: number | null;
  /** This is present once the leader has timed a point. */
  readonly slotUse?: {
    /** For how long a point occupies a slot. */
    readonly msPerPoint: number;
    /** The usual time between two commits of a task, or the time since a running task's last one if that is longer. */
    readonly commitMs: number;
  };
}

/** How a named limit is used, as the leader sees it. */
export interface LimitUse extends Pick<LimitUseJson, 'tasks' | 'perSecond' | 'share' | 'refusals'> {
  /** The unfinished jobs that name it. */
  readonly jobs: readonly JobId[];
  /** The jobs whose calls or tasks are waiting for the limit. */
  readonly waiting: readonly JobId[];
  /** What is left of the time for which the service asked to wait. */
  readonly heldMs: number;
}

/** A demand of a runner's task, which waits for its answer. */
export interface RunnerDemand extends Pick<RunnerReport, 'worker' | 'instanceId' | 'session' | 'token'> {
  readonly demand: Demand;
  readonly waitMs: number;
}

/** Why a schedule submitted no job at its last due time. */
export interface ScheduleError {
  readonly at: number;
  readonly text: string;
}

/** A notice of the end or the pause of a job that its receiver has not accepted. */
export interface NoticeFailure extends Omit<UndeliveredJson, 'nextAttemptAt'> {
  /** Time until the next attempt. */
  readonly waitMs: number;
}

/** A worker according to the leader. */
export interface WorkerStatus extends Place, Pick<WorkerJson, 'slots' | 'busy' | 'partitions' | 'stuckTransfer'> {
  /** Whether it takes no new tasks, because it drains or stops. */
  readonly draining: boolean;
  /** Null until its first keep-alive, and for runners. */
  readonly types: WorkerTypes | null;
}

/** A change of the members, or of the leader. */
export type MemberRequest =
  | { readonly kind: 'add'; readonly member: RosterMember }
  | { readonly kind: 'promote' | 'remove'; readonly id: NodeId }
  | { readonly kind: 'transfer'; readonly to: NodeId };

export interface NodeApi extends Place {
  readonly instanceId: InstanceId;
  /** The cluster according to this node. */
  status(): ClusterStatus;
  /** Whether this node is the leader, with the first entry of its term committed. */
  leads(): boolean;
  /** The time of the cluster in epoch ms, as far as this node knows it; otherwise its wall clock. */
  time(): number;
  /** Null when this node knows no leader. A worker-role node only knows the likely leader. */
  leaderAddress(): Address | null;
  /** Calls back with true as soon as there is a leader, with false after `waitMs`. */
  awaitLeader(waitMs: number, done: (found: boolean) => void): void;
  /**
   * Leader only. Like all changes, it fails with OUTCOME_UNKNOWN when the leadership is lost before the commit.
   * @param codeStamp the lowest stamp of the copies of `spec.code`. Without it, BLOB_CONDEMNED unless the blob is held.
   */
  submit(
    spec: JobSpec,
    done: Done<Extract<Outcome, { kind: 'created' | 'exists' }>>,
    by?: Requester,
    annotations?: Annotations,
    codeStamp?: LogIndex,
    reused?: ReusedRows,
  ): void;
  /**
   * Leader only: proposes a client command (state/commands/). A refusal by its handler is the error; NOT_UNDERSTOOD
   * while a member does not know the command.
   */
  change(change: Change, done: Done<Outcome>, by?: Requester): void;
  /**
   * Leader only: asks the sink of a finished job again. Points that it has lost fail, and the answer has those that it
   * holds. WRONG_STATE, SINK_UNREADABLE, OVERLOADED.
   */
  inspectSink(id: JobId, done: Done<readonly Range[]>, by?: Requester): void;
  /** Leader only: creates a schedule, or replaces the one with the same key. `codeStamp` as in `submit`. */
  putSchedule(schedule: ScheduleSpec, done: Done<void>, by?: Requester, codeStamp?: LogIndex): void;
  /**
   * Leader only: adds rows that are on enough voters, and creates the stream if there is none. One outcome for each
   * append. NOT_UNDERSTOOD while a member knows no streams; BLOB_CONDEMNED is the outcome of each append if the blob
   * must be stored again.
   */
  appendRows(group: AppendGroup, done: Done<readonly AppendOutcome[]>): void;
  /** Leader only; NOT_FOUND. Calls back once the worker has confirmed that it drains, or that it takes tasks again. */
  drainWorker(id: NodeId, draining: boolean, done: Done<void>, by?: Requester): void;
  /** Leader only: a request of a runner. Returns a function that cancels it, after which there is no callback. */
  runner(request: RunnerRequest, done: Done<RunnerAnswer>): () => void;
  /**
   * Leader only; STALE_EPOCH. Answered when another call is admitted, at once if none waits, and otherwise after
   * `waitMs` or with the next demand of the task. Returns a function as `runner` does.
   */
  demand(request: RunnerDemand, done: Done<Admission>): () => void;
  /** Returns the usage of a named limit. Null if it does not exist, or this node does not lead. */
  limitUse(name: string): LimitUse | null;
  /** Returns the workers in id order, or null if this node does not lead. */
  workers(): readonly WorkerStatus[] | null;
  /**
   * Why an open job gets no workers, or part of it makes no progress. Null if there is no reason, or this node does not
   * lead.
   * @param rights of the reader, for what a hook has answered. Default: none.
   */
  blockedReason(id: JobId, rights?: readonly HookRight[]): string | null;
  /**
   * Null if its last due time was not refused, or this node does not lead. A new leader knows only what it refused
   * itself.
   */
  scheduleError(key: string): ScheduleError | null;
  /** Whether a runner of this job type has claimed without asking for moving windows. Only the leader knows. */
  hasFixedWindows(name: string): boolean;
  /** Null if no notice of the job has failed, or this node does not lead. `rights` as in `blockedReason`. */
  noticeFailure(id: JobId, rights?: readonly HookRight[]): NoticeFailure | null;
  /** Leader only; BAD_MEMBERSHIP if the change is invalid or would cost the quorum. */
  changeMembers(request: MemberRequest, done: Done<void>, by?: Requester): void;
  /** 'linearizable' is leader only; 'local' works on every voter. `look` runs in the turn of the read. */
  read<T>(consistency: Consistency, look: (table: StateView) => T, done: Done<T>): void;
  /** Leader only: a backup (backup.ts) that contains all changes acknowledged before the call. */
  backup(done: Done<Uint8Array>, by?: Requester): void;
  /** Null where this node does not lead. */
  pace(job: JobView): JobPace | null;
  /** Null if the job has no bottleneck, or this node does not lead. */
  bottleneck(job: JobView): BottleneckJson | null;
  /**
   * Whether the job waits for its throttle, a service or its next retry, so that a free slot would not help it. False
   * where this node does not lead.
   */
  isHeld(job: JobView): boolean;
  /** Returns the outputs that the live Master of a job has yet to collect. Empty if this node does not lead. */
  uncollected(job: JobView): readonly Range[];
  /** The outputs that the job's Master has yet to collect. Null unless this node leads, and runs that Master. */
  waitingOutputs(job: JobView): readonly Output[] | null;
  /**
   * Returns the error for a request that needs this protocol version before it is in effect, since an older leader
   * would not know the request. The error is NOT_UNDERSTOOD with the member to upgrade, or OVERLOADED if none is known,
   * as at start-up. Returns null once the version is in effect, and on a worker-role node, which has no state.
   */
  refusalBefore(version: number): PolarisError | null;
  /** The job types that this node has. */
  readonly types: readonly JobTypeInfo[];
  /** The job types that this node has but cannot load. */
  readonly brokenTypes: readonly BrokenType[];
  /** Whether this node runs sent code; false by default. */
  readonly takesCode?: boolean;
  /** The checks of `/readyz`: 'formed', 'leader', 'applied', 'voter', 'protocol' and 'not-stopping'. */
  readiness(): readonly { readonly name: string; readonly ok: boolean }[];
  /** Calls back once the state accepts only blobs that were stored for the present voters. Only on the leader. */
  raiseStampFloor(done: Done<void>): void;
}
