/**
 * What a job is: its specification, options and schedule, and what its points produce.
 *
 * Job threads load this module, so it imports types only.
 */
import type { Handle, SchemaHash } from '../../base/handle.ts';
import type { KeptKeys } from '../../base/kept-keys.ts';
import type { Units } from '../../base/spending.ts';
import type { Epoch, JobId, LogIndex, NodeId, Point, Range } from '../../base/types.ts';
import type { Annotations } from './annotations.ts';
import type { JobCode } from './job-code.ts';

/**
 * How often a point may take effect.
 *
 * - at-least-once: the effect, then the commit.
 * - at-most-once: a committed claim, then the effect. Points that were claimed and not acknowledged are uncertain, and run
 *   again only on request.
 * - exactly-once: a fenced sink stores effect and cursor together. Leases are those of at-least-once.
 */
export type Delivery = (typeof DELIVERIES)[number];

export const DELIVERIES = ['at-least-once', 'at-most-once', 'exactly-once'] as const;

/** A number of points, or a share of all points. */
export type Tolerance = number | `${number}%`;

/** Where a pipeline writes checkpoints; a number n stands for after every n-th stage. */
export type Checkpoints = 'every-stage' | 'none' | number;

/** What can be changed while a job is open. The options hold the initial values. */
export interface Controls {
  /** Jobs with a higher priority get all free slots first. */
  readonly priority: number;
  /** Share of the slots among jobs of the same priority. */
  readonly weight: number;
  /** Maximum of live tasks; null: no limit. */
  readonly maxConcurrency: number | null;
  /** Calls, programs or other tasks in progress in the whole job; null: as many as there are slots. */
  readonly parallel: number | null;
  /** This rate holds for the whole cluster; null means no limit. */
  readonly pointsPerSecond: number | null;
  /** Points per period, such as `20/min`, for the whole cluster; null: no limit. */
  readonly rate: string | null;
  /** Named limits of its namespace, in name order. */
  readonly limits: readonly string[];
  /** The job pauses before a call would take its spending beyond one of these amounts. */
  readonly budget: Units | null;
  /** The job pauses when it has more failed and uncertain points. */
  readonly tolerate: Tolerance;
  /** The job pauses when it has worked its first points (trial.ts); null: it does not. */
  readonly pauseAfter: Tolerance | null;
}

export const CONTROLS = [
  'priority',
  'weight',
  'maxConcurrency',
  'parallel',
  'pointsPerSecond',
  'rate',
  'limits',
  'budget',
  'tolerate',
  'pauseAfter',
] as const satisfies readonly (keyof Controls)[];

/** The options that decide how a task runs, and not what it yields. They can change as long as the job has points to run. */
export const SETTINGS = [
  'taskTimeoutMs',
  'memoryMb',
  'maxAttempts',
  'backoffMs',
  'backoffMaxMs',
  'taskSize',
  'commitEvery',
  'commitIntervalMs',
] as const satisfies readonly (keyof JobOptions)[];

export type Settings = Pick<JobOptions, (typeof SETTINGS)[number]>;

export function isControl(name: string): name is keyof Controls {
  return CONTROLS.some((control) => control === name);
}

export function isSetting(name: string): name is keyof Settings {
  return SETTINGS.some((setting) => setting === name);
}

/** An external check that can hold back new tasks of a job. */
export type Throttle = { readonly intervalMs: number } & (
  | {
      readonly kind: 'command';
      readonly command: readonly string[];
      readonly env?: { readonly [name: string]: string } | undefined;
    }
  | { readonly kind: 'url'; readonly url: string; readonly headers?: { readonly [name: string]: string } | undefined }
  | {
      readonly kind: 'prometheus';
      readonly url: string;
      readonly query: string;
      readonly holdAbove: number;
      readonly headers?: { readonly [name: string]: string } | undefined;
    }
);

/**
 * The body of the request to `onDone`: a report as JSON, a message for a chat, or plain text for services such as ntfy. In the order
 * of their numbers in the log: new ones are added at the end.
 */
export const NOTICE_FORMATS = ['json', 'slack', 'mattermost', 'discord', 'teams', 'text'] as const;
export type NoticeFormat = (typeof NOTICE_FORMATS)[number];

/** All options of a job, with defaults filled in. */
export interface JobOptions extends Controls {
  readonly delivery: Delivery;
  /** Points that may run beyond the committed cursor: at most as many are repeated when a slot is lost. */
  readonly commitEvery: number;
  readonly commitIntervalMs: number;
  /** Points per task; null: chosen by the leader. */
  readonly taskSize: number | null;
  /** A longer attempt fails; null: no limit. */
  readonly taskTimeoutMs: number | null;
  /** Heap of a job thread; null: THREAD_HEAP_MB. */
  readonly memoryMb: number | null;
  /** Attempts at a point before it counts as failed. */
  readonly maxAttempts: number;
  readonly throttle: Throttle | null;
  /** URL that is called at the end of each run. */
  readonly onDone: string | null;
  /** What it receives. */
  readonly onDoneFormat: NoticeFormat;
  /** Whether `onDone` is also called when the job pauses itself. Null: with every format but `json`. */
  readonly notifyPauses: boolean | null;
  /** The job starts when this one is done. */
  readonly after: JobId | null;
  /** Epoch ms before which no task is granted. */
  readonly at: number | null;
  /** A dry run: one task with the whole range logs what the job would do, without effects. */
  readonly dryRun: boolean;
  /** Labels that a worker must have to get its tasks. */
  readonly requires: readonly string[];
  /** With partitions, rows that fail are left out and listed, up to `tolerate`. Otherwise they stop their partitions. */
  readonly skipFailed: boolean;
  /** With partitions, rows of the result are kept at least so long; with null, as long as the job. */
  readonly resultMaxAgeMs: number | null;
  /** With partitions, at least so many bytes of the newest rows of the result are kept; with null, all. */
  readonly resultMaxBytes: number | null;
  /** This replaces the policy of the class of a pipeline; null keeps that policy. */
  readonly checkpoints: Checkpoints | null;
  /** Delay before the first retry of a point, doubled for each further one; null: 500. */
  readonly backoffMs: number | null;
  /** The longest such delay; null: 60 times the first, and at most a day. */
  readonly backoffMaxMs: number | null;
}

/** Where a job pauses whose `pauseAfter` counts something else than points, such as the rows of a table. */
export interface PlacedPause {
  /** The first point that is not worked before the pause. */
  readonly point: Point;
  /** About how many of these things the whole job has. */
  readonly total: number;
}

/** What the Master of a job must do when the job starts: `preflight` alone, or also `plan`. */
export type StartStep = 'preflight' | 'plan';

/**
 * A job as it was submitted. A second submit with the same id must have an equal spec. A plan at the start of the job and a change
 * of its metadata, its settings or its code replace the spec (spec-changes.ts).
 */
export interface JobSpec {
  readonly id: JobId;
  /** Job type. */
  readonly name: string;
  readonly start: Point;
  readonly end: Point;
  /** Canonical JSON text (RFC 8785) of an object. */
  readonly metadata: string;
  readonly options: JobOptions;
  /**
   * Points of a lost task that may have run beyond its cursor: up to `commitEvery` ('window'), or all, for job types that start
   * the complete task at once ('task', such as exec).
   */
  readonly exposure: 'window' | 'task';
  /** Whether its type has a Master, which is notified at the end of each run. */
  readonly overseen: boolean;
  /** Point p works on row p; null: no input. The blob is held while the job exists. */
  readonly input: Handle | null;
  /** The dataset of the input, if the submit named one. Submits with the same name are equal even if the dataset has changed. */
  readonly inputName: string | null;
  /** Whether its Master collects the outputs; the job then ends with the Master's `finish`. */
  readonly collects: boolean;
  /** Where it belongs: no request in another namespace finds it. */
  readonly namespace: string;
  /**
   * The job works the rows of the stream `inputName` as they come: this is the id of that stream, `input` is null, and `end` is
   * OPEN_END (stream-types.ts). Absent: its points are fixed.
   */
  readonly stream?: LogIndex;
  /** How many changes the columns of that stream had at the submit (streams/column-rules.ts). Absent: none. */
  readonly columnChangeCount?: number;
  /** Which points of the range it has (selection.ts). Absent: all. */
  readonly points?: Uint8Array;
  /** The W3C trace of the submit. Absent: none. Submits that differ only in it are equal. */
  readonly traceparent?: string;
  /** Number of partitions that apply its outputs to keyed state (partition-types.ts). Absent: it has no such state. */
  readonly partitions?: number;
  /** Fingerprint of the `partitionOf` of its submit. Absent: unknown. Submits that differ only in it are equal. */
  readonly routing?: string;
  /** No task is granted before that step is committed. Until its plan, a job has the range [0, 0). Absent: none is left. */
  readonly awaits?: StartStep;
  /** Minimum protocol version of a worker that may run its tasks. If absent, any worker may. */
  readonly workerProtocol?: number;
  /** The job type is the user's own `sql` or `http`, which its token need not name: bundled code never gets it. Absent: no. */
  readonly isOwnType?: boolean;
  /** No node had declared its type at the submit: code that asks for approvals never gets it. Absent: no. */
  readonly isUndeclared?: boolean;
  /** The metadata of the submit, by which a second submit is compared. Absent: `metadata` has not changed. */
  readonly submittedMetadata?: string;
  /** The settings of the submit, by which a second submit is compared. Absent: `options` has not changed. */
  readonly submittedSettings?: Settings;
  /** Leases up to this epoch were granted before the last change of its metadata, its settings or its code. Absent: there was none. */
  readonly setAtEpoch?: Epoch;
  /** The job ends only when its sink has confirmed its points (sink-types.ts). Absent: no. */
  readonly confirms?: boolean;
  /** The code that new leases run. The blob is held while the job exists. Absent: that of the installed type. */
  readonly code?: JobCode;
  /** The version of the code of the submit, by which a second submit is compared. Absent: `code` has not changed. */
  readonly submittedVersion?: string;
  /** Where its Master has placed the present `pauseAfter`. Absent: that counts points. Submits that differ only in it are equal. */
  readonly placedPause?: PlacedPause;
  /** The job has started with rows of an earlier one (reuse.ts). Absent: no. Submits that differ only in it are equal. */
  readonly reuses?: Reuse;
  /** Row p stands for the content of the files that row p of the input names. The blob is held while the job exists. Absent: none. */
  readonly files?: Handle;
  /** The job to which this one was handed over. Absent: none. */
  readonly continuedBy?: JobId;
  /** The named run to which the job belongs. The blobs of its absent rows are held while the job exists. Absent: none. */
  readonly named?: NamedRun;
  /** A restore has affected the job, or the job whose rows it reuses. Absent: no. */
  readonly restored?: RestoreMark;
}

/** What a restore from a backup means for a job. It is no label, since a user may remove those or leave no room for another. */
export interface RestoreMark {
  /** Up to this many points may have run in the former cluster without a record in the backup. */
  readonly points: number;
  /** The restore did not find all the code, input and outputs that the job refers to. */
  readonly lacksData: boolean;
  /** The job itself was not in the backup. */
  readonly isInherited: boolean;
}

/** What a job keeps of the earlier one whose rows it reuses. */
export interface Reuse {
  readonly job: JobId;
  /** Points that were done at the submit. */
  readonly points: number;
  /** How often rows were repeated before, or will be because the earlier job had begun them. */
  readonly reexecuted: number;
  readonly keys: readonly KeptKeys[];
}

export interface NamedRun {
  readonly name: string;
  /** A UUID that stands for the name in its namespace. It is recorded among the ended jobs if the newest job is evicted. */
  readonly key: string;
  /** The client's digest of the input or range. */
  readonly rows: string;
  readonly previous: JobId | null;
  /** The job may start a run whose rows were evicted. */
  readonly isAgain: boolean;
  readonly isNewest: boolean;
  readonly absent: AbsentRows | null;
}

export interface RowTable {
  readonly input: Handle;
  /** This has the same meaning as in a `JobSpec`. */
  readonly files: Handle | null;
}

/** The rows of all tables are numbered consecutively. A row is done unless it is listed as uncertain or begun. */
export interface AbsentRows {
  readonly tables: readonly RowTable[];
  readonly outputs: readonly Output[];
  readonly uncertain: readonly Uncertain[];
  readonly begun: readonly Range[];
  readonly keys: readonly KeptKeys[];
  /** The lowest stamp of the copies of its blobs. */
  readonly stamp: LogIndex;
}

/** Points that were claimed under this lease and not acknowledged: they ran once or not at all. */
export interface Uncertain extends Range {
  readonly epoch: Epoch;
  readonly worker: NodeId;
  readonly at: number;
}

/** The job of a schedule: each run gets its own id. */
export type ScheduledSpec = Omit<
  JobSpec,
  | 'id'
  | 'traceparent'
  | 'points'
  | 'stream'
  | 'columnChangeCount'
  | 'submittedMetadata'
  | 'submittedSettings'
  | 'setAtEpoch'
  | 'isUndeclared'
  | 'submittedVersion'
  | 'placedPause'
  | 'reuses'
  | 'files'
  | 'continuedBy'
  | 'named'
  | 'restored'
>;

/** What a Master has planned at the start of its job. */
export interface StartPlan extends Pick<JobSpec, 'start' | 'end' | 'input' | 'inputName'> {
  /** Lowest stamp of the copies of its input; null without an input, or for the blob of a dataset. */
  readonly stamp: LogIndex | null;
  /** Fields to merge into the metadata, as JSON text of an object. */
  readonly metadata: string;
}

/** Only the leader interprets `cron`; the state machine compares timestamps. */
export interface ScheduleSpec {
  readonly key: string;
  readonly cron: string;
  readonly timeZone: string;
  readonly spec: ScheduledSpec;
  /** Each job that the schedule submits gets these annotations. Absent: none. */
  readonly annotations?: Annotations;
}

/** What job code emitted for the points of a range, in order: one blob of Arrow batches. */
export interface Output extends Range {
  readonly handle: Handle;
}

/** An output that is not committed yet. `stamp` is the lowest stamp of its copies (see blob-references.ts). */
export interface StampedOutput extends Output {
  readonly stamp: LogIndex;
  /** The bytes of an inline output (inline-outputs.ts), which has no copies yet, and the stamp 0. */
  readonly content?: Uint8Array;
}

/** Intermediate result of a pipeline for the complete range of a task, after stage `stage` (from 0), by code with this fingerprint. */
export interface StageCheckpoint {
  readonly stage: number;
  readonly fingerprint: string;
  readonly handle: Handle;
}

export interface StampedCheckpoint extends StageCheckpoint {
  readonly stamp: LogIndex;
}

export type JobState = 'pending' | 'running' | 'paused' | 'done' | 'failed' | 'cancelled';

/** A job type that a worker can run, with the hash of its code. */
export interface Offer {
  readonly name: string;
  readonly hash: string;
  /** The runner works each task as a unit, with checkpoints. Absent: no. */
  readonly pipeline?: boolean;
}

/** The end of one run of a job. */
export interface RunEnd {
  readonly run: number;
  readonly state: Extract<JobState, 'done' | 'failed' | 'cancelled'>;
}

/** Schema of a job's outputs, and the points whose output set it. */
export interface OutputSchema extends Range {
  readonly schema: SchemaHash;
}
