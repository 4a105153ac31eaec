/**
 * Commands of the replicated log, and what applying them gives: outcomes for the proposer, events for the other parts of the node.
 *
 * Invariants: epochs only grow · a covered point is never leased again, unless its sink has lost it · a job is done if and only if it is covered.
 */

import type { BlobHash, Handle } from '../../base/handle.ts';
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
import type { Role, TokenSpec } from '../access/token.ts';
import type { AnnotationChanges, Annotations } from './annotations.ts';
import type { ClusterLimits } from './cluster-limits.ts';
import type { Dataset, ExpectedVersion } from './dataset-registry.ts';
import type {
  Controls,
  JobSpec,
  JobState,
  Offer,
  RunEnd,
  ScheduleSpec,
  StageCheckpoint,
  StampedOutput,
  StartPlan,
} from './job-types.ts';
import type { LogMerge, LogName, Step } from './partition-types.ts';
import type { Quotas } from './quotas.ts';
import type { AuditAction, Requester } from './requester.ts';
import type { SinkAnswer } from './sink-types.ts';
import type { AppendGroup, AppendOutcome, Retention, SchemaChange } from './stream-types.ts';
import type { Deferral } from './views.ts';

/** The end of a task, reported by its worker. `begun` is the first point that was not started: `cursor <= begun <= end`. */
export interface Ending {
  readonly epoch: Epoch;
  readonly cursor: Point;
  readonly begun: Point;
  /** Outputs that no progress report has committed, as in `Headway`. */
  readonly outputs: readonly StampedOutput[];
}

/** Progress of a task. */
export interface Headway {
  readonly epoch: Epoch;
  readonly cursor: Point;
  /** With at-most-once delivery, the first point that may not be started; otherwise the cursor or more. */
  readonly claimed: Point;
  /**
   * Outputs of points below the cursor, ascending and disjoint. Outputs that end at or below the committed cursor are
   * repetitions; one that extends beyond it makes the report stale.
   */
  readonly outputs: readonly StampedOutput[];
}

/**
 * A task for a worker. Applying it selects the range: the first returned range without a failure, else one from the frontier.
 * `retry` selects a range that failed before, by its start.
 */
export interface Grant {
  readonly job: JobId;
  readonly worker: NodeId;
  readonly incarnation: Incarnation;
  readonly size: number;
  readonly retry: Point | null;
  /** Whether the lease may have gaps between its points, because its worker keeps to `points` of an order. Absent: false. */
  readonly overGaps?: boolean;
}

/** One of many ends of tasks. `error` is empty unless the task failed or has a deferral. */
export interface TaskEnding extends Ending {
  readonly how: 'complete' | 'fail' | 'release';
  readonly error: string;
  /** No further attempt at the points that failed can succeed. Absent: false. */
  readonly nonRetryable?: boolean;
  /** A service has refused the begun points: a release defers them, a failure gives them up. With at-most-once they had no effect. */
  readonly deferral?: Deferral;
}

/**
 * `at` is the time of the cluster in epoch ms (daemon/leader/leader-clock.ts). `by` is who asked for it, for the audit log;
 * absent: the cluster itself, or an old member would not understand it.
 */
export type Command =
  | {
      readonly kind: 'submit-job';
      readonly at: number;
      readonly spec: JobSpec;
      /** Lowest stamp of the copies of its input; null without an input, or if its blob is already held. */
      readonly stamp: LogIndex | null;
      readonly by?: Requester;
      /** Absent: none. Ignored if the job exists. */
      readonly annotations?: Annotations;
      /** The job waits for approval with an access token other than that of `by`. Absent: no. */
      readonly needsApproval?: boolean;
    }
  | { readonly kind: 'approve-job'; readonly at: number; readonly id: JobId; readonly by?: Requester }
  | {
      readonly kind: 'control-job';
      readonly at: number;
      readonly id: JobId;
      readonly action: 'pause' | 'resume' | 'cancel';
      readonly by?: Requester;
    }
  /** Makes failed points (and with `uncertain`, uncertain ones) of the range, or of the job, pending again. */
  | {
      readonly kind: 'retry-job';
      readonly at: number;
      readonly id: JobId;
      readonly range: Range | null;
      readonly uncertain: boolean;
      readonly by?: Requester;
    }
  /** Changes the controls of an open job. */
  | {
      readonly kind: 'set-job';
      readonly at: number;
      readonly id: JobId;
      readonly changes: Partial<Controls>;
      readonly by?: Requester;
    }
  /** Merges `fields`, JSON text of an object, into the metadata of an open job. They may need newer workers. */
  | {
      readonly kind: 'set-metadata';
      readonly at: number;
      readonly id: JobId;
      readonly fields: string;
      readonly workerProtocol: number | null;
      readonly by?: Requester;
    }
  /** The Master has done what the job awaits. `plan` is null if that was only its preflight. */
  | { readonly kind: 'start-job'; readonly at: number; readonly id: JobId; readonly plan: StartPlan | null }
  /** The job pauses, with the error of its preflight or plan as the reason, and still awaits both. */
  | { readonly kind: 'start-failed'; readonly at: number; readonly id: JobId; readonly error: string }
  /** Changes title and labels of a job, also of a finished one. */
  | {
      readonly kind: 'annotate-job';
      readonly at: number;
      readonly id: JobId;
      readonly changes: AnnotationChanges;
      readonly by?: Requester;
    }
  /** The Master and the completion hook have acknowledged the end of a run. */
  | { readonly kind: 'job-notified'; readonly at: number; readonly id: JobId; readonly run: number }
  /** The webhook of the job has accepted the notice of the pause with this number. */
  | { readonly kind: 'pause-notified'; readonly at: number; readonly id: JobId; readonly pause: number }
  /** Replaces a schedule with the same key. */
  | {
      readonly kind: 'put-schedule';
      readonly at: number;
      readonly schedule: ScheduleSpec;
      readonly nextAt: number | null;
      readonly by?: Requester;
    }
  | { readonly kind: 'drop-schedule'; readonly at: number; readonly key: string; readonly by?: Requester }
  /** Changes the next time of a schedule, unless it is no longer `from`. */
  | {
      readonly kind: 'retime-schedule';
      readonly at: number;
      readonly key: string;
      readonly from: number;
      readonly nextAt: number | null;
    }
  /** Submits the job of a schedule as `id`, unless its last job is unfinished. `missed` earlier times were skipped. */
  | {
      readonly kind: 'fire-schedule';
      readonly at: number;
      readonly key: string;
      readonly due: number;
      readonly next: number | null;
      readonly missed: number;
      readonly id: JobId;
    }
  | {
      readonly kind: 'worker-join';
      readonly at: number;
      readonly worker: NodeId;
      readonly instanceId: InstanceId;
      readonly address: Address;
      readonly slots: number;
      readonly offers: readonly Offer[];
      /** Absent: none. */
      readonly labels?: readonly string[];
    }
  /** The session ended: no message for a complete TTL, or proof that the process is dead. */
  | {
      readonly kind: 'worker-expire';
      readonly at: number;
      readonly worker: NodeId;
      readonly incarnation: Incarnation;
      readonly reason: string;
    }
  /** Another quarter of the TTL without a message. */
  | {
      readonly kind: 'worker-suspect';
      readonly worker: NodeId;
      readonly incarnation: Incarnation;
      readonly quarters: number;
    }
  | { readonly kind: 'worker-heard'; readonly worker: NodeId; readonly incarnation: Incarnation }
  | ({ readonly kind: 'grant'; readonly at: number } & Grant)
  /** As if they followed each other, each with an epoch of its own. */
  | { readonly kind: 'grants'; readonly at: number; readonly grants: readonly Grant[] }
  | {
      readonly kind: 'progress';
      readonly at: number;
      readonly cursors: readonly Headway[];
    }
  /** For a live lease without covered points: the next task of the same range resumes after it. */
  | {
      readonly kind: 'checkpoint';
      readonly at: number;
      readonly epoch: Epoch;
      readonly checkpoint: StageCheckpoint;
      readonly stamp: LogIndex;
    }
  /** The index of this entry becomes the epoch of the job's Master. */
  | { readonly kind: 'take-master'; readonly at: number; readonly job: JobId }
  /** Atomically drops the outputs that start at these points and replaces the state of the Master. */
  | {
      readonly kind: 'fold';
      readonly at: number;
      readonly job: JobId;
      /** Epoch of the Master. */
      readonly epoch: LogIndex;
      readonly outputs: readonly Point[];
      readonly state: Handle | null;
      readonly stamp: LogIndex;
    }
  /** The job pauses, with the error of its Master as the reason. */
  | {
      readonly kind: 'master-failed';
      readonly at: number;
      readonly job: JobId;
      readonly epoch: LogIndex;
      readonly error: string;
    }
  /** All points are covered and all outputs are collected: the job is done. */
  | {
      readonly kind: 'finish-master';
      readonly at: number;
      readonly job: JobId;
      readonly epoch: LogIndex;
      readonly result: Handle | null;
      readonly stamp: LogIndex;
    }
  /** Creates or replaces a dataset. `stamp` is the lowest stamp of the copies of its blob. */
  | {
      readonly kind: 'put-dataset';
      readonly at: number;
      readonly name: string;
      readonly handle: Handle;
      readonly stamp: LogIndex;
      readonly expected: ExpectedVersion;
      readonly ttlMs: number | null;
      readonly pinned: boolean;
      readonly by?: Requester;
    }
  | {
      readonly kind: 'drop-dataset';
      readonly at: number;
      readonly name: string;
      readonly expected: ExpectedVersion;
      readonly by?: Requester;
    }
  /** Drops a dataset whose lifetime has passed, unless it was pinned or put again meanwhile. */
  | { readonly kind: 'expire-dataset'; readonly at: number; readonly name: string; readonly version: LogIndex }
  | {
      readonly kind: 'pin-dataset';
      readonly at: number;
      readonly name: string;
      readonly pinned: boolean;
      readonly by?: Requester;
    }
  /** Copies of unreferenced blobs with a stamp below the index of this entry can be deleted. */
  | { readonly kind: 'condemn'; readonly hashes: readonly BlobHash[] }
  /** The code of a live lease pauses its job. */
  | { readonly kind: 'task-paused'; readonly at: number; readonly epoch: Epoch; readonly reason: string }
  /** The task ends at `end`, because its worker runs no point from there on. The points behind are returned. */
  | { readonly kind: 'shrink'; readonly at: number; readonly epoch: Epoch; readonly end: Point }
  /** With a `cursor` before the end of the task, progress and release. */
  | ({ readonly kind: 'complete'; readonly at: number } & Ending)
  | ({ readonly kind: 'fail'; readonly at: number; readonly error: string } & Ending)
  | ({ readonly kind: 'release'; readonly at: number } & Ending)
  /** As if they followed each other: one that is refused does not affect the others. */
  | { readonly kind: 'endings'; readonly at: number; readonly endings: readonly TaskEnding[] }
  /** All members know this protocol version, and it takes effect for entries and snapshots. It never decreases. */
  | { readonly kind: 'set-protocol'; readonly protocol: number }
  /**
   * The time of the cluster was wrong by `byMs`, and `at` is the right one. What is to last for a certain time lasts as long as
   * before. With 0, the entry only records the time, so that a restart of all nodes finds it.
   */
  | { readonly kind: 'correct-clock'; readonly at: number; readonly byMs: number }
  /** Creates an access token, or changes the one with the same hash. */
  | { readonly kind: 'put-token'; readonly at: number; readonly token: TokenSpec; readonly by?: Requester }
  | { readonly kind: 'revoke-token'; readonly at: number; readonly id: string; readonly by?: Requester }
  /** A change that has no command of its own. It only enters the audit log. */
  | {
      readonly kind: 'record-change';
      readonly at: number;
      readonly action: AuditAction;
      readonly object: string;
      readonly by: Requester;
    }
  /** Sets the quotas of a namespace. */
  | {
      readonly kind: 'put-namespace';
      readonly at: number;
      readonly name: string;
      readonly quotas: Quotas;
      readonly by?: Requester;
    }
  /** Removes its quotas. What is in it stays. */
  | { readonly kind: 'drop-namespace'; readonly at: number; readonly name: string; readonly by?: Requester }
  | {
      readonly kind: 'set-limits';
      readonly at: number;
      readonly changes: Partial<ClusterLimits>;
      readonly by?: Requester;
    }
  /** Adds rows to streams, in this order. The first append to a name creates its stream, with the columns of its blob. */
  | { readonly kind: 'append-rows'; readonly at: number; readonly groups: readonly AppendGroup[] }
  /** Changes the retention and the columns. A sealed stream gets no more rows, and stays sealed. With `create`, there may be none yet. */
  | {
      readonly kind: 'set-stream';
      readonly at: number;
      readonly name: string;
      readonly changes: Partial<Retention>;
      readonly columns?: SchemaChange;
      readonly create: boolean;
      readonly seal: boolean;
      readonly by?: Requester;
    }
  /** Refused while an open job works the stream. */
  | { readonly kind: 'drop-stream'; readonly at: number; readonly name: string; readonly by?: Requester }
  /** Drops whole chunks below this row that no open job and no reader needs. */
  | { readonly kind: 'trim-stream'; readonly at: number; readonly name: string; readonly before: Point }
  /** One blob replaces those of the chunks that have exactly the rows `[start, end)`. `stream` is the id of the stream. */
  | {
      readonly kind: 'merge-chunks';
      readonly at: number;
      readonly name: string;
      readonly stream: LogIndex;
      readonly start: Point;
      readonly end: Point;
      readonly handle: Handle;
      readonly stamp: LogIndex;
    }
  /** A named reader needs the rows from `position` on. Null removes it. */
  | {
      readonly kind: 'set-reader';
      readonly at: number;
      readonly name: string;
      readonly reader: string;
      readonly position: Point | null;
    }
  /** The index of this entry becomes the epoch of these partitions. Without an owner, they wait for one. */
  | {
      readonly kind: 'assign-partitions';
      readonly at: number;
      readonly job: JobId;
      readonly partitions: readonly number[];
      readonly owner: Pick<Grant, 'worker' | 'incarnation'> | null;
    }
  /** Commits position, changed keys and result rows of each partition whose epoch and position are current. */
  | { readonly kind: 'step'; readonly at: number; readonly job: JobId; readonly step: Step }
  /** The job pauses, because its partitions cannot run. */
  | { readonly kind: 'partitions-failed'; readonly at: number; readonly job: JobId; readonly error: string }
  | ({
      readonly kind: 'merge-partitions';
      readonly at: number;
      readonly job: JobId;
      readonly log: LogName;
      readonly handle: Handle;
      readonly stamp: LogIndex;
    } & LogMerge)
  /** One blob replaces the outputs from the one that starts at `start` to the one that ends at `end`. */
  | ({ readonly kind: 'merge-outputs'; readonly at: number; readonly job: JobId } & StampedOutput)
  /** Confirms a job whose points are all worked, or returns what its sink has lost. In a finished job, that fails instead. */
  | {
      readonly kind: 'sink-answered';
      readonly at: number;
      readonly job: JobId;
      readonly answer: SinkAnswer;
      readonly by?: Requester;
    }
  /** The rows that a job has changed so far. */
  | { readonly kind: 'sink-counted'; readonly at: number; readonly job: JobId; readonly changed: number }
  /** The job pauses, because its sink cannot be read. */
  | { readonly kind: 'sink-failed'; readonly at: number; readonly job: JobId; readonly error: string }
  /** The partitions of the job go on without the failed rows of the range, or of the job. */
  | {
      readonly kind: 'skip-rows';
      readonly at: number;
      readonly id: JobId;
      readonly range: Range | null;
      readonly by?: Requester;
    };

/** Result of a command, for its proposer. */
export type Outcome =
  | { readonly kind: 'created'; readonly id: JobId }
  | { readonly kind: 'exists'; readonly id: JobId }
  | { readonly kind: 'joined'; readonly incarnation: Incarnation }
  | { readonly kind: 'granted'; readonly epoch: Epoch }
  /** For each of the grants; null for those without an effect. */
  | { readonly kind: 'granted-many'; readonly epochs: readonly (Epoch | null)[] }
  /** For each of the endings. */
  | { readonly kind: 'ended-many'; readonly outcomes: readonly Outcome[] }
  /** No effect, for example a grant of a job that was paused in the meantime. */
  | { readonly kind: 'nothing' }
  | { readonly kind: 'ok' }
  /** The changed dataset; a dropped one as it was before. */
  | { readonly kind: 'put' | 'pinned' | 'dropped'; readonly dataset: Dataset }
  | { readonly kind: 'taken'; readonly epoch: LogIndex }
  /** The partitions for which the step counts. */
  | { readonly kind: 'stepped'; readonly partitions: readonly number[] }
  /** For each append of each group. */
  | { readonly kind: 'appended-many'; readonly groups: readonly (readonly AppendOutcome[])[] }
  /**
   * For progress: `stale` are the epochs whose reports had no effect. Most leases have ended. Those in `refused` (absent: none)
   * are live, and their tasks must stop, because their outputs cannot be stored.
   */
  | { readonly kind: 'progressed'; readonly stale: readonly Epoch[]; readonly refused?: readonly Epoch[] }
  | {
      readonly kind: 'refused';
      readonly code:
        | 'SPEC_CONFLICT'
        | 'BAD_LABEL'
        | 'BAD_METADATA'
        | 'METADATA_TOO_LARGE'
        | 'JOB_NOT_FOUND'
        | 'WRONG_STATE'
        /** An approval without an access token, or with the one that submitted the job. */
        | 'FORBIDDEN'
        | 'TOO_MANY_JOBS'
        | 'STALE_EPOCH'
        /** No such schedule, dataset or token. */
        | 'NOT_FOUND'
        | 'DATASET_CONFLICT'
        | 'TOKEN_CONFLICT'
        | 'QUOTA_EXCEEDED'
        /** The blob of this entry may have been deleted since it was stored. */
        | 'BLOB_CONDEMNED'
        /** An output has another schema than earlier ones. */
        | 'SCHEMA_CONFLICT'
        | 'INSTANCE_MISMATCH'
        /** A dataset has the name of a stream, or a stream that of a dataset. */
        | 'NAME_TAKEN'
        | 'STREAM_SEALED'
        | 'STREAM_FULL'
        | 'ROWS_DROPPED'
        | 'BAD_SEQUENCE'
        /** A join beyond WORKERS_MAX, a schedule beyond SCHEDULES_MAX, a name beyond DATASETS_MAX, a token beyond TOKENS_MAX. */
        | 'OVERLOADED';
      readonly detail: string;
    };

/** A change of the state, for the leader, the worker, the log and the event stream. */
export type StateEvent =
  | { readonly kind: 'job-submitted'; readonly job: JobId }
  | { readonly kind: 'job-state'; readonly job: JobId; readonly state: JobState; readonly reason: string | null }
  /** Once per run of a job. */
  | { readonly kind: 'job-finished'; readonly job: JobId; readonly run: number; readonly state: JobState }
  | { readonly kind: 'job-set'; readonly job: JobId; readonly controls: Controls }
  /** The live tasks of the job have outdated metadata. */
  | { readonly kind: 'metadata-set'; readonly job: JobId }
  | { readonly kind: 'job-annotated'; readonly job: JobId }
  | { readonly kind: 'job-evicted'; readonly job: JobId; readonly state: RunEnd['state'] }
  | { readonly kind: 'dataset-put'; readonly name: string; readonly version: LogIndex; readonly hash: BlobHash }
  | { readonly kind: 'dataset-dropped'; readonly name: string }
  /** Rows [from, to) were added; none if the stream was only created. */
  | { readonly kind: 'rows-appended'; readonly stream: string; readonly from: Point; readonly to: Point }
  /** It was sealed, or rows were dropped, or its retention or a reader has changed. */
  | { readonly kind: 'stream-changed'; readonly stream: string }
  | { readonly kind: 'stream-dropped'; readonly stream: string }
  | { readonly kind: 'token-put'; readonly id: string; readonly name: string; readonly role: Role }
  | { readonly kind: 'token-revoked'; readonly id: string }
  /** Its quotas have changed. */
  | { readonly kind: 'namespace-set'; readonly name: string }
  | { readonly kind: 'schedule-put'; readonly key: string }
  | { readonly kind: 'schedule-dropped'; readonly key: string }
  /** An operator drains a worker, or lets it take tasks again. */
  | { readonly kind: 'drain-asked'; readonly worker: NodeId; readonly draining: boolean }
  | { readonly kind: 'clock-corrected'; readonly byMs: number }
  | { readonly kind: 'blobs-condemned'; readonly hashes: readonly BlobHash[] }
  | { readonly kind: 'worker-joined'; readonly worker: NodeId; readonly incarnation: Incarnation }
  | {
      readonly kind: 'worker-ended';
      readonly worker: NodeId;
      readonly incarnation: Incarnation;
      readonly reason: string;
    }
  | { readonly kind: 'task-granted'; readonly job: JobId; readonly epoch: Epoch; readonly worker: NodeId }
  | {
      readonly kind: 'task-progressed';
      /** How many points of the job are in `[from, to)`. */
      readonly points: number;
      readonly job: JobId;
      readonly epoch: Epoch;
      readonly worker: NodeId;
      readonly from: Point;
      readonly to: Point;
    }
  | {
      readonly kind: 'task-checkpointed';
      readonly job: JobId;
      readonly epoch: Epoch;
      readonly worker: NodeId;
      readonly stage: number;
    }
  /** `from` is the first point with a new output. */
  | { readonly kind: 'outputs-added'; readonly job: JobId; readonly from: Point; readonly count: number }
  | { readonly kind: 'outputs-folded'; readonly job: JobId; readonly count: number }
  | { readonly kind: 'master-taken'; readonly job: JobId; readonly epoch: LogIndex }
  | {
      readonly kind: 'partitions-assigned';
      readonly job: JobId;
      readonly partitions: readonly number[];
      readonly owner: NodeId | null;
      readonly epoch: LogIndex;
    }
  /** Positions, keys, results or failures of partitions have changed. */
  | { readonly kind: 'partitions-changed'; readonly job: JobId }
  | {
      readonly kind: 'task-shrunk';
      readonly job: JobId;
      readonly epoch: Epoch;
      readonly worker: NodeId;
      readonly end: Point;
    }
  | {
      readonly kind: 'task-ended';
      readonly job: JobId;
      readonly epoch: Epoch;
      readonly worker: NodeId;
      readonly how: 'completed' | 'failed' | 'released' | 'expired' | 'cancelled';
      /** Points of [cursor, end) that were returned or failed; null when there are none. */
      readonly rest: Range | null;
    }
  | { readonly kind: 'sink-confirmed'; readonly job: JobId }
  /** Covered points that the sink has lost are no longer covered. */
  | { readonly kind: 'points-lost'; readonly job: JobId; readonly points: number }
  | { readonly kind: 'range-failed'; readonly job: JobId; readonly range: Range; readonly error: string }
  | { readonly kind: 'range-uncertain'; readonly job: JobId; readonly range: Range; readonly worker: NodeId };

export const OK: Outcome = { kind: 'ok' };
export const NOTHING: Outcome = { kind: 'nothing' };

export type Refusal = Extract<Outcome, { readonly kind: 'refused' }>;

export function refused(code: Refusal['code'], detail: string): Refusal {
  return { kind: 'refused', code, detail };
}
