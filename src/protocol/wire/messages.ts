/**
 * Messages between nodes: Raft, snapshots in chunks, state hashes, formation and membership, and the protocol between
 * the leader and its workers. `message-shapes.ts` has their encoding.
 */

import type { KeptKeys } from '../../base/services/kept-keys.ts';
import type { ServiceOrder, ServiceReport } from '../../base/services/services.ts';
import type { Units } from '../../base/services/spending.ts';
import type { BlobHash, Handle } from '../../base/tables/handle.ts';
import type {
  Address,
  ClusterId,
  Epoch,
  Incarnation,
  InstanceId,
  JobId,
  LogIndex,
  NodeId,
  Point,
  Range,
  Term,
} from '../../base/types.ts';
import type { RaftMessage, SnapshotMeta } from '../../raft/core/types.ts';
import type { Formation } from '../../raft/store/types.ts';
import type { BroadcastTable } from '../../state/model/broadcast-tables.ts';
import type { BypassedRange } from '../../state/model/bypassed.ts';
import type { Doubt, DoubtKind } from '../../state/model/doubts.ts';
import type { JobCode } from '../../state/model/job-code.ts';
import type { BrokenType } from '../../state/model/job-type.ts';
import type {
  JobOptions,
  Offer,
  StageCheckpoint,
  StampedCheckpoint,
  StampedOutput,
} from '../../state/model/job-types.ts';
import type { LateOutcome } from '../../state/model/overtaken.ts';
import type { ColumnRule, Slice } from '../../state/model/stream-types.ts';
import type { OwnerMessage, PartitionOrder } from './partition-messages.ts';
import type { StrandedMessage, StuckMessage } from './worker-troubles.ts';

/** A granted task, for its worker. */
export interface TaskOrder extends Range {
  readonly epoch: Epoch;
  readonly job: string;
  /** Job type. */
  readonly name: string;
  readonly cursor: Point;
  readonly claimed: Point;
  /** Canonical JSON text. */
  readonly metadata: string;
  readonly options: JobOptions;
  readonly attempts: number;
  /** Point p works on row p. */
  readonly input: Handle | null;
  /** The complete range can resume from this checkpoint. */
  readonly checkpoint: StageCheckpoint | null;
  /**
   * The task ends after so many points, because its job has a rate limit. Skipped points do not count. Absent: no
   * bound.
   */
  readonly pointsMax?: number;
  /** The W3C trace of the submit. Absent: none. */
  readonly traceparent?: string;
  /** The namespace of the job selects its secrets. */
  readonly namespace?: string;
  /** Which points of the range the task has (state/model/selection.ts). Absent: all. */
  readonly points?: Uint8Array;
  /**
   * True if the gaps between `points` are done rows (state/model/done-gaps.ts). Otherwise they are not points of the
   * job.
   */
  readonly hasDoneGaps?: boolean;
  /** If true, no chunk of a function that takes a context may span done gaps. */
  readonly hasConsecutiveChunks?: boolean;
  /**
   * For a job that reads a stream, the location of the rows from the cursor on. Other jobs read `input`, if there is
   * one.
   */
  readonly slices?: readonly Slice[];
  /** How the task gets the columns of that stream that were added or widened. Absent: there are none. */
  readonly columns?: readonly ColumnRule[];
  /** Number of partitions that apply what the task emits. Absent: the job has none. */
  readonly partitions?: number;
  /** The routing is that in the specification of the job. */
  readonly routing?: string;
  /** This is absent if the cluster cannot defer points. */
  readonly services?: ServiceOrder;
  /** Maximum concurrent calls or programs of the task (state/model/width.ts). By default, its metadata decides. */
  readonly width?: number;
  /** The calls per slot that the job's type has declared with `static each`, if any. */
  readonly concurrency?: number;
  /** The defaults that the job's code gets (state/model/edition.ts). */
  readonly edition?: number;
  /** The task begins at once, and takes no slot. Absent: false. */
  readonly sharesSlot?: boolean;
  /** The task runs this code and no other. Absent: the installed type. */
  readonly code?: JobCode;
  /** The tables that the job's Master has sent, if any. */
  readonly tables?: readonly BroadcastTable[];
  /** Each of its calls waits until the leader admits it (see `Demand`). Absent: false. */
  readonly metered?: boolean;
  /** Points of the task whose idempotency keys are those of an earlier job. Absent: none. */
  readonly keptKeys?: readonly KeptKeys[];
  /** The leader takes late outcomes (state/model/overtaken.ts). Absent: false. */
  readonly mayOvertake?: boolean;
  /**
   * If set, the leader counts this task's failures as a streak, and pauses the job at this number
   * (state/job/failure-streak.ts).
   */
  readonly sharedCalls?: number;
  /** Only the job's Master reads the outputs, so they may be original rows (data/rows/original-rows.ts). */
  readonly isCollected?: boolean;
  /** Outputs may have the hidden column that keeps their rows exact (data/rows/exact-rows.ts). */
  readonly keepsValues?: boolean;
  /** The task begins only claimed points, although its delivery is at-least-once. Absent: false. */
  readonly isClaiming?: boolean;
  /**
   * The task has a moving window (worker/core/moving-window.ts), and reports at most this often. Absent: it has a fixed
   * one.
   */
  readonly reportGapMs?: number;
}

/**
 * Why a worker could not set up the code of a task. 'lasting': it would fail again, as an import does. 'transient': it
 * may succeed later, as a fetch may.
 */
export type SetUpFailure = 'lasting' | 'transient';

/** A task whose job was changed with `job set` after its grant. */
export interface ChangedTask {
  readonly epoch: Epoch;
  /** If the task has another time-out, its calls in progress get this one, counted from now. */
  readonly taskTimeoutMs: number | null;
  /**
   * The task is in `release` only because of the change. It gives up the points that it has not begun, and its calls
   * end normally.
   */
  readonly mayFinishCalls: boolean;
  /** Like `taskTimeoutMs`, for the HTTP requests of a bundled job type. */
  readonly requestTimeoutMs?: number | undefined;
}

/** Progress of a task. `ending` is null while it runs. */
export interface TaskReport {
  readonly epoch: Epoch;
  readonly cursor: Point;
  /** First point that was not started. */
  readonly begun: Point;
  /**
   * If the lease uses claims, the worker asks to start the points below this one. To ask for none, it sends the cursor
   * or the committed claim.
   */
  readonly claimed: Point;
  readonly ending: null | 'complete' | 'fail' | 'release';
  /** Why the task failed, or which service a released task cannot reach; otherwise empty. */
  readonly error: string;
  /** Outputs of points below the cursor whose commit is not confirmed yet, ascending and disjoint. */
  readonly outputs: readonly StampedOutput[];
  /** The latest checkpoint, until its commit is confirmed. */
  readonly checkpoint: StampedCheckpoint | null;
  /**
   * Job code skipped so many points below the cursor, because they do not exist. Absent: none, or the task has not
   * ended.
   */
  readonly skipped?: number;
  /**
   * Microseconds for which the code of an ended task ran, 0 if it never began. Absent: not measured, or the task has
   * not ended.
   */
  readonly workedUs?: number;
  /** No further attempt at the points that failed can succeed. Absent: false. */
  readonly nonRetryable?: boolean;
  /** This is absent if the code names no services, or the task has not ended. */
  readonly services?: ServiceReport;
  /** Points below the cursor that are not done, until their commit is confirmed. Absent: none. */
  readonly setAside?: readonly BypassedRange[];
  /** The outcomes of overtaken points, until their commit is confirmed. Absent: none. */
  readonly late?: readonly LateOutcome[];
  /**
   * The task is released untouched, and `error` is the cause. Absent: its code was set up, or the task has not ended.
   */
  readonly setUp?: SetUpFailure;
  /**
   * What the task has spent, as in `Demand`. Absent if that is nothing, or unknown because its code did not end
   * cleanly. A task that ends without this field is charged what was reserved for it.
   */
  readonly spent?: Units;
}

/** A demand names at most so many of the waiting calls of a task. */
export const CALLS_WAITING_MAX = 64;
/** The largest demand takes about 24 KB, so this many fit into a frame. */
export const DEMANDS_PER_MESSAGE_MAX = 128;

/**
 * The calls of a metered task. The leader admits them by number, so a worker knows nothing of limits and budgets. All
 * counts are of the whole task, so a demand or an admission may be lost or repeated.
 */
export interface Demand {
  readonly epoch: Epoch;
  /** Only a task's demand with the highest sequence number counts. */
  readonly sequence: number;
  /** Calls that have begun. */
  readonly calls: number;
  /** The number of started calls that were settled or refused; 0 by default. */
  readonly settled?: number;
  /** The calls that have begun have spent this: their real cost if it is settled, otherwise their estimate. */
  readonly spent: Units;
  /** Estimates of the next calls, in order. */
  readonly waiting: readonly Units[];
  /** Calls that a service has refused for its rate limit. */
  readonly refusals: number;
  /** The longest wait that the latest of those refusals asked for; 0 if none did. */
  readonly retryAfterMs: number;
}

/** Allows a task to start this many calls in total. */
export interface Admission {
  readonly epoch: Epoch;
  readonly calls: number;
}

/**
 * Result of a report. `cursor`, `claimed` and `end` are the committed values. 'live': the task continues. 'ended': its
 * end is committed. 'stale': the report had no effect. 'refused': the lease is live, but the task must stop, because
 * its outputs cannot be stored.
 */
export interface ReportResult {
  readonly epoch: Epoch;
  readonly cursor: Point;
  readonly claimed: Point;
  readonly end: Point;
  readonly state: 'live' | 'ended' | 'stale' | 'refused';
  /** Stage of the last committed checkpoint of the lease. */
  readonly checkpoint: number | null;
  /** The lease has these overtaken ranges. Any other point below the cursor is settled. */
  readonly overtaken?: readonly Range[] | undefined;
  /** For a task with a moving window, this replaces the value of its order. */
  readonly reportGapMs?: number;
}

/** The end up to which a worker keeps a task. */
export interface LeaseOffer {
  readonly epoch: Epoch;
  readonly end: Point;
  /** The task will have no more calls in progress than this. Absent: it keeps its width. */
  readonly width?: number | undefined;
}

/** What the leader must know of the job types of a worker in addition to its offers. */
export interface WorkerTypes {
  /** The first BROKEN_TYPES_MAX. */
  readonly broken: readonly BrokenType[];
  /** Names of the offered types that have a Master. */
  readonly overseen: readonly string[];
}

/** How much commits have held back a job's tasks in one slot. It serves only for advice, and may be lost. */
export interface WaitSample {
  /** The slot's current task. */
  readonly epoch: Epoch;
  /** The value with which the tasks ran. */
  readonly commitEvery: number;
  /** The time that the sample covers. */
  readonly spanMs: number;
  /** The part of that time in which a task was idle because its window was full. */
  readonly waitedMs: number;
  /** The chunk size that the code has asked for, if that exceeds `commitEvery`; otherwise 0. */
  readonly chunkPoints: number;
  /** The part of that time which calls of `work` with waiting points spent outside their loops. Defaults to 0. */
  readonly setUpMs?: number;
}

/** A worker sends these messages to the leader. */
export type WorkerMessage =
  | OwnerMessage
  | StuckMessage
  | {
      readonly type: 'join';
      /** New for each attempt, and repeated in the response. */
      readonly nonce: number;
      readonly instanceId: InstanceId;
      readonly address: Address;
      readonly slots: number;
      readonly offers: readonly Offer[];
      /** The worker has these labels. Absent: none. */
      readonly labels?: readonly string[];
    }
  | {
      readonly type: 'keep-alive';
      readonly incarnation: Incarnation;
      /** Increases by one with each keep-alive of an incarnation. */
      readonly sequence: number;
      /** The leases that the worker holds. */
      readonly epochs: readonly Epoch[];
      /** The worker accepts no new tasks. */
      readonly draining: boolean;
      /** The types are null for runners. */
      readonly types: WorkerTypes | null;
    }
  | { readonly type: 'demand'; readonly incarnation: Incarnation; readonly demands: readonly Demand[] }
  | ({ readonly type: 'waited'; readonly incarnation: Incarnation } & WaitSample)
  | { readonly type: 'doubted'; readonly incarnation: Incarnation; readonly job: JobId; readonly doubt: Doubt }
  /** Response to `shrink`: the worker starts no point at or beyond these ends. */
  | { readonly type: 'keep'; readonly incarnation: Incarnation; readonly offers: readonly LeaseOffer[] }
  | {
      readonly type: 'report';
      readonly incarnation: Incarnation;
      readonly sequence: number;
      readonly reports: readonly TaskReport[];
    };

/** A member and its address. */
export interface Place {
  readonly id: NodeId;
  readonly address: Address;
}

/** The leader sends these messages to a worker, and any voter may send 'leader'. */
export type LeaderMessage =
  | PartitionOrder
  | {
      readonly type: 'joined';
      readonly nonce: number;
      readonly incarnation: Incarnation;
      readonly sessionTtlMs: number;
    }
  | { readonly type: 'doubt-recorded'; readonly job: JobId; readonly kind: DoubtKind }
  | ({ readonly type: 'join-refused'; readonly nonce: number } & Refusal)
  /**
   * Response to a keep-alive (`sequence` > 0), or a push after a grant (`sequence` 0, which does not extend the
   * session). `epochs` are all live leases of the worker. A lease that the worker holds with an epoch up to
   * `appliedIndex` and that is not in the list has ended. `orders` has the leases that the worker did not list, and
   * `release` those that it must return.
   */
  | {
      readonly type: 'leases';
      readonly incarnation: Incarnation;
      readonly sequence: number;
      /** The largest epoch that the applied entries can have granted. */
      readonly appliedIndex: Epoch;
      readonly epochs: readonly Epoch[];
      readonly orders: readonly TaskOrder[];
      readonly release: readonly Epoch[];
      /** Asks up to which end the worker keeps these tasks, so that other workers can get the rest. */
      readonly shrink: readonly Epoch[];
      /** The worker must return its tasks and accept no new ones while this is set. */
      readonly drain: boolean;
      /** The tasks whose job was changed after their grant, if any. */
      readonly changed?: readonly ChangedTask[] | undefined;
      /** In a large fleet, this answer renews the session for longer than its TTL (leader/fleet-pace.ts). */
      readonly extendedTtlMs?: number | undefined;
    }
  | {
      readonly type: 'reported';
      readonly incarnation: Incarnation;
      readonly sequence: number;
      readonly results: readonly ReportResult[];
    }
  /** The session has ended: the worker must join again. */
  | { readonly type: 'ended'; readonly incarnation: Incarnation }
  /**
   * The leader, as far as the sender knows. Sent when a worker contacts another voter, and when the leader or the
   * members change, so that workers always know the current voters.
   */
  | {
      readonly type: 'leader';
      readonly leader: NodeId | null;
      readonly term: Term;
      readonly members: readonly Place[];
      /**
       * The sender's applied index. It identifies an older message of the same leader that arrives late, over a
       * previous connection.
       */
      readonly appliedIndex: LogIndex;
    };

/** The leader tells a worker that calls of its tasks may begin. */
export interface AdmittedMessage {
  readonly type: 'admitted';
  readonly incarnation: Incarnation;
  readonly admissions: readonly Admission[];
}

/** A joining node and the members exchange these messages. */
export type EnlistMessage =
  /** Asks the leader to add the sender as a learner, and with `promote` to make it a voter once it has caught up. */
  | { readonly type: 'enlist'; readonly promote: boolean }
  /**
   * A node is a member now, with this member id. The leader sends it to the new member, and the new member to nodes
   * that it connected to before, until they answer with 'formed'.
   */
  | { readonly type: 'enlisted'; readonly id: NodeId; readonly clusterId: ClusterId }
  | ({ readonly type: 'enlist-refused' } & Refusal)
  /**
   * The leader sends this to a member that must stop, because it was removed or has lost data. `id` is its member id.
   */
  | ({ readonly type: 'expelled'; readonly id?: NodeId } & Refusal)
  /** The sender stops, because the leader lacks entries that it has committed. `commit` is the last of them. */
  | { readonly type: 'contradicted'; readonly commit: LogIndex };

export type FormationMessage =
  /** This is sent to every founding peer, and repeated until all have stored it. */
  | { readonly type: 'form'; readonly formation: Formation }
  /** The sender has synced the record. */
  | { readonly type: 'formed' };

/**
 * Transfer of a snapshot to a follower. Within the sender's term, `attempt` identifies an offer with its chunks and
 * acknowledgements, so that late messages of earlier offers are ignored.
 */
export type TransferMessage = { readonly term: Term; readonly attempt: number } & (
  | {
      readonly type: 'snapshot-offer';
      readonly meta: SnapshotMeta;
      readonly bytes: number;
      /** SHA-256 of the snapshot, in hexadecimal. */
      readonly hash: string;
    }
  /** This message travels on the bulk channel. */
  | {
      readonly type: 'snapshot-chunk';
      readonly offset: number;
      readonly crc: number;
      readonly data: Uint8Array;
    }
  /**
   * The follower has everything below `offset`. The first acknowledgement answers the offer: the transfer resumes
   * there.
   */
  | { readonly type: 'snapshot-ack'; readonly offset: number }
);

/** Hash of the sender's state at this applied index, sent between voters. */
export interface StateHashMessage {
  readonly type: 'state-hash';
  readonly index: LogIndex;
  /** The hash is in hexadecimal. */
  readonly hash: string;
}

/** How voters and the leader learn the time (leader/voter-clocks.ts). */
export type ClockMessage =
  /** The leader sends this. `elapsedMs` is how long the cluster has run; null when the leader does not know it yet. */
  | { readonly type: 'clock'; readonly round: number; readonly elapsedMs: number | null }
  /** The wall clock of a voter, in ms since 1970. */
  | { readonly type: 'clock-reply'; readonly round: number; readonly wallMs: number };

/** A voter says whether it takes inline outputs (node/core/replica/inline-consent.ts). */
export interface InlineConsentMessage {
  readonly type: 'inline-consent';
  readonly consents: boolean;
}

/** The leader asks a member to fetch its missing blobs and to report, once it has applied this index. */
export interface CatchUpRequest {
  readonly type: 'catch-up';
  readonly index: LogIndex;
}

/** A member tells the leader which blobs it lacks (node/core/catch-up/blob-census.ts). */
export interface BlobReport {
  readonly type: 'blob-report';
  /** The applied index of the state that the member has compared with its copies. */
  readonly index: LogIndex;
  /** Blobs that are recorded as lost are not counted. */
  readonly lackingCount: number;
  /** The first of these blobs, in the order of their hashes. */
  readonly lacking: readonly BlobHash[];
  /** Blobs that are recorded as lost, and that the member has. */
  readonly found: readonly BlobHash[];
}

/** Raft messages that are sent as they are. Snapshots are sent in chunks. */
export type RaftWireMessage = Exclude<RaftMessage, { type: 'snapshot' }>;

export type WireMessage =
  | RaftWireMessage
  | TransferMessage
  | StateHashMessage
  | ClockMessage
  | InlineConsentMessage
  | CatchUpRequest
  | BlobReport
  | StrandedMessage
  | WorkerMessage
  | LeaderMessage
  | AdmittedMessage
  | FormationMessage
  | EnlistMessage;

/** The first frame that each side of a connection sends. */
export interface Hello {
  readonly protocol: number;
  readonly protocolMin: number;
  /** The id is null until the node belongs to a cluster. */
  readonly clusterId: string | null;
  readonly nodeId: NodeId;
  readonly instanceId: InstanceId;
  readonly role: 'voter' | 'worker';
  /** Address on which the sender listens. */
  readonly address: Address;
  /**
   * Without a cluster: the voter wants to join this one. With a cluster: it has joined under the id of a removed voter.
   */
  readonly joining: boolean;
  /** Must be equal on all voters, because each of them may become the leader of existing sessions. */
  readonly sessionTtlMs: number;
  /** The disk of the node has no formation record, no HardState and no entries. */
  readonly empty: boolean;
  /** The voters, as far as the sender knows. Workers find other voters by it. */
  readonly members: readonly Place[];
}

/** Answer to a refused hello, after which the connection closes. */
export interface Refusal {
  readonly code: string;
  readonly detail: string;
}
