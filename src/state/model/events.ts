/**
 * Events: changes of the state, for the leader, the worker, the log and the event stream.
 */
import type { BlobHash } from '../../base/handle.ts';
import type { Epoch, Incarnation, JobId, LogIndex, NodeId, Point, Range } from '../../base/types.ts';
import type { Role } from '../access/token.ts';
import type { Controls, JobState, RunEnd } from './job-types.ts';

export type EventOf<Kind extends StateEvent['kind']> = Extract<StateEvent, { readonly kind: Kind }>;

export type StateEvent =
  | { readonly kind: 'job-submitted'; readonly job: JobId }
  | { readonly kind: 'job-state'; readonly job: JobId; readonly state: JobState; readonly reason: string | null }
  /** This is emitted once per run of a job. */
  | { readonly kind: 'job-finished'; readonly job: JobId; readonly run: number; readonly state: JobState }
  | { readonly kind: 'job-set'; readonly job: JobId; readonly controls: Controls }
  /** The live tasks of the job have outdated metadata or settings. */
  | { readonly kind: 'metadata-set'; readonly job: JobId }
  /** New leases of the job run other code than its live ones. */
  | { readonly kind: 'code-set'; readonly job: JobId }
  | { readonly kind: 'job-annotated'; readonly job: JobId }
  | { readonly kind: 'job-evicted'; readonly job: JobId; readonly state: RunEnd['state'] }
  | { readonly kind: 'dataset-put'; readonly name: string; readonly version: LogIndex; readonly hash: BlobHash }
  | { readonly kind: 'dataset-dropped'; readonly name: string }
  /** Rows [from, to) were added; none if the stream was only created. */
  | { readonly kind: 'rows-appended'; readonly stream: string; readonly from: Point; readonly to: Point }
  /** The stream was sealed, or rows were dropped, or its retention or a reader has changed. */
  | { readonly kind: 'stream-changed'; readonly stream: string }
  | { readonly kind: 'stream-dropped'; readonly stream: string }
  | { readonly kind: 'token-put'; readonly id: string; readonly name: string; readonly role: Role }
  | { readonly kind: 'token-revoked'; readonly id: string }
  /** The quotas of the namespace have changed. */
  | { readonly kind: 'namespace-set'; readonly name: string }
  /** The limit was created, replaced or removed. */
  | { readonly kind: 'limit-changed'; readonly name: string }
  | { readonly kind: 'schedule-put'; readonly key: string }
  | { readonly kind: 'schedule-dropped'; readonly key: string }
  /** An operator drains a worker, or lets it take tasks again. */
  | { readonly kind: 'drain-asked'; readonly worker: NodeId; readonly draining: boolean }
  | { readonly kind: 'clock-corrected'; readonly byMs: number }
  | { readonly kind: 'blobs-condemned'; readonly hashes: readonly BlobHash[] }
  | { readonly kind: 'sessions-extended'; readonly ttlMs: number }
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
      /** The points were overtaken, so the cursor has not moved. Absent: `to` is the new cursor. */
      readonly isLate?: true;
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
  /** `formerState` is the state of the Master that the fold has replaced. */
  | { readonly kind: 'outputs-folded'; readonly job: JobId; readonly count: number; readonly formerState?: BlobHash }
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
      /** The cursor of the task has passed these points, which are not done. */
      readonly kind: 'points-set-aside';
      readonly job: JobId;
      readonly epoch: Epoch;
      readonly range: Range;
      /** The lease keeps them. Absent: they have left it. */
      readonly isOvertaken?: true;
      /** The points were overtaken before, so the cursor has not moved. Absent: false. */
      readonly isLate?: true;
    }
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
  | {
      /** These points have failed, and their worker may be the cause. */
      readonly kind: 'attempt-failed';
      readonly job: JobId;
      readonly worker: NodeId;
      readonly range: Range;
      readonly error: string;
      /** Their lease was no retry. */
      readonly isFirst: boolean;
      /** The worker is set aside, and the failure has cost no attempt. */
      readonly isExcused: boolean;
    }
  /** A worker was set aside or reinstated, and failed points may wait again. */
  | { readonly kind: 'workers-judged'; readonly job: JobId }
  | { readonly kind: 'sink-confirmed'; readonly job: JobId }
  /** Covered points that the sink has lost are no longer covered. */
  | { readonly kind: 'points-lost'; readonly job: JobId; readonly points: number }
  | { readonly kind: 'range-failed'; readonly job: JobId; readonly range: Range; readonly error: string }
  | { readonly kind: 'range-uncertain'; readonly job: JobId; readonly range: Range; readonly worker: NodeId };
