/**
 * Types that describe a job: its specification, options, schedule and outputs.
 *
 * Every job thread loads this module, so it imports only types.
 */

import type { KeptKeys } from '../../base/services/kept-keys.ts';
import type { Units } from '../../base/services/spending.ts';
import type { ColumnType } from '../../base/tables/column-types.ts';
import type { Handle } from '../../base/tables/handle.ts';
import type { Epoch, JobId, LogIndex, NodeId, Point, Range } from '../../base/types.ts';
import type { Annotations } from './annotations.ts';
import type { BroadcastTable } from './broadcast-tables.ts';
import type { JobCode } from './job-code.ts';
import type { JoinedSchema } from './joined-schema.ts';

/**
 * How often a point may take effect.
 *
 * - at-least-once: the effect, then the commit.
 * - at-most-once: a committed claim, then the effect. Points that were claimed and not acknowledged are uncertain, and
 *   run again only on request.
 * - exactly-once: a fenced sink stores effect and cursor together. Leases are those of at-least-once.
 */
export type Delivery = (typeof DELIVERIES)[number];

export const DELIVERIES = ['at-least-once', 'at-most-once', 'exactly-once'] as const;

/** A number of points, or a share of all points. */
export type Tolerance = number | `${number}%`;

/** Where a pipeline writes checkpoints. A number n means after every n-th stage. */
export type Checkpoints = 'every-stage' | 'none' | number;

/** The options that can be changed while a job is open. `JobSpec.options` keeps their initial values. */
export interface Controls {
  /** Jobs with a higher priority get all free slots first. */
  readonly priority: number;
  /** Share of the slots among jobs of the same priority. */
  readonly weight: number;
  /** Maximum of live tasks, or null for no limit. */
  readonly maxConcurrency: number | null;
  /** Maximum number of concurrent calls in the whole job. If it is null, only the workers' slots limit them. */
  readonly parallel: number | null;
  /** Maximum number of points per second across the whole cluster, or null for no limit. */
  readonly pointsPerSecond: number | null;
  /** Points per period, such as `20/min`, for the whole cluster, or null for no limit. */
  readonly rate: string | null;
  /** The names of the shared limits that apply to the job, sorted (named-limits.ts). */
  readonly limits: readonly string[];
  /** The job pauses before a call would take its spending beyond one of these amounts. */
  readonly budget: Units | null;
  /** The job pauses when its failed and uncertain points exceed this amount. */
  readonly tolerate: Tolerance;
  /** The job pauses after this many of its first points (trial.ts). If it is null, the job runs to its end. */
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

/**
 * The options that affect how a task runs but not its result. They can be changed as long as the job has points to run.
 */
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
 * The body of the request to `onDone`: a report as JSON, a message for a chat, or plain text for services such as ntfy.
 * The log stores the index, so add new formats at the end.
 */
export const NOTICE_FORMATS = ['json', 'slack', 'mattermost', 'discord', 'teams', 'text'] as const;
export type NoticeFormat = (typeof NOTICE_FORMATS)[number];

/** All options of a job, with defaults filled in. */
export interface JobOptions extends Controls {
  readonly delivery: Delivery;
  /**
   * Maximum number of points that a task may run beyond its committed cursor. A crash repeats at most this many per
   * task.
   */
  readonly commitEvery: number;
  readonly commitIntervalMs: number;
  /** Points per task, or null to let the leader choose. */
  readonly taskSize: number | null;
  /** An attempt fails if it takes longer than this. Null means no limit. */
  readonly taskTimeoutMs: number | null;
  /** The heap limit of a job thread. If it is null, THREAD_HEAP_MB applies. */
  readonly memoryMb: number | null;
  /** Attempts at a point before it counts as failed. */
  readonly maxAttempts: number;
  readonly throttle: Throttle | null;
  /** URL that is called at the end of each run. */
  readonly onDone: string | null;
  /** The format of the request body that is sent to `onDone`. */
  readonly onDoneFormat: NoticeFormat;
  /**
   * Whether `onDone` is also called when the job pauses itself. If null, it is called for every format except `json`.
   */
  readonly notifyPauses: boolean | null;
  /** The id of a job that must be done before this job starts. */
  readonly after: JobId | null;
  /** The time in epoch milliseconds before which no task is granted. */
  readonly at: number | null;
  /** A dry run: one task with the whole range logs what the job would do, without effects. */
  readonly dryRun: boolean;
  /** The labels that a worker must have to get tasks of this job. */
  readonly requires: readonly string[];
  /**
   * With partitions, rows that fail are left out and listed, up to `tolerate`. Otherwise they stop their partitions.
   */
  readonly skipFailed: boolean;
  /** In a job with partitions, result rows are kept at least this long. Null keeps them as long as the job. */
  readonly resultMaxAgeMs: number | null;
  /** In a job with partitions, at least this many bytes of the newest result rows are kept. Null keeps all rows. */
  readonly resultMaxBytes: number | null;
  /** Overrides the checkpoint policy that a pipeline's class declares, unless it is null. */
  readonly checkpoints: Checkpoints | null;
  /** The delay before the first retry of a point. It doubles with each further retry. Null means 500 ms. */
  readonly backoffMs: number | null;
  /** The longest delay before a retry. Null means 60 times the first delay, but at most a day. */
  readonly backoffMaxMs: number | null;
}

/**
 * The point at which a job pauses if its `pauseAfter` counts something other than points, such as the rows of a table.
 */
export interface PlacedPause {
  /** The first point that is not worked before the pause. */
  readonly point: Point;
  /** The approximate size of the whole job, in the unit that `pauseAfter` counts. */
  readonly total: number;
}

/**
 * What the Master of a job must do when the job starts: `preflight` alone, or also `plan`. A job with broadcast tables
 * gets them after either, and with `tables` it needs nothing else.
 */
export type StartStep = 'preflight' | 'plan' | 'tables';

/**
 * A job as it was submitted. A second submit with the same id must have an equal spec. A plan at the start of the job
 * and a change of its metadata, its settings or its code replace the spec (spec-changes.ts).
 */
export interface JobSpec {
  readonly id: JobId;
  /** The name of the job type. */
  readonly name: string;
  readonly start: Point;
  readonly end: Point;
  /** JSON text of an object (job-spec.ts). */
  readonly metadata: string;
  /** True if the keys of `metadata` are in the order in which they were given. Formats up to 13 sort them. */
  readonly keepsKeyOrder?: true;
  readonly options: JobOptions;
  /**
   * How many points beyond its cursor a lost task may have run. With 'window' it is at most `commitEvery`. With 'task'
   * it is all of them, because the job type starts its whole range at once.
   */
  readonly exposure: 'window' | 'task';
  /** True if the job's type has a Master, which is notified at the end of each run. */
  readonly overseen: boolean;
  /**
   * The input table, or null without one. Point p processes row p. The blob is referenced as long as the job exists.
   */
  readonly input: Handle | null;
  /**
   * The dataset of the input, if the submit named one. Submits with the same name are equal even if the dataset has
   * changed.
   */
  readonly inputName: string | null;
  /** Whether its Master collects the outputs; the job then ends with the Master's `finish`. */
  readonly collects: boolean;
  /** The namespace of the job. Requests in other namespaces cannot see it. */
  readonly namespace: string;
  /**
   * If the job processes the stream `inputName`, this is the id of that stream. `input` is then null, and `end` is
   * OPEN_END (stream-types.ts).
   */
  readonly stream?: LogIndex;
  /** The number of column changes that the stream had when the job was submitted (streams/column-rules.ts). */
  readonly columnChangeCount?: number;
  /** The encoded list of the job's points (selection.ts). It is absent if the job has every point of its range. */
  readonly points?: Uint8Array;
  /** The W3C trace context of the submit, if any. It is ignored when submits are compared. */
  readonly traceparent?: string;
  /** The number of partitions of the job's keyed state, if it has any (partition-types.ts). */
  readonly partitions?: number;
  /** The fingerprint of `partitionOf` at the submit, if known. It is ignored when submits are compared. */
  readonly routing?: string;
  /**
   * The step that the Master must complete before any task is granted. A job that awaits its plan has the range [0, 0).
   */
  readonly awaits?: StartStep;
  /** True if the Master sends tables to the tasks (broadcast-tables.ts). */
  readonly broadcasts?: true;
  /** The calls per slot, if the job's type declares `static each`. It is ignored when submits are compared. */
  readonly concurrency?: number;
  /** The tables, once the job has started. Their blobs are referenced as long as the job exists. */
  readonly tables?: readonly BroadcastTable[];
  /** The fields that its Master has changed before the start (prepared-fields.ts). It is ignored when submits are compared. */
  readonly preparedFields?: readonly string[];
  /** The defaults that the job's code gets (edition.ts). It is ignored when submits are compared. */
  readonly edition?: number;
  /** Minimum protocol version of a worker that may run its tasks. If absent, any worker may. */
  readonly workerProtocol?: number;
  /**
   * True if the job was submitted for the user's own type named `sql` or `http`. It must never run on the bundled type,
   * which needs more permissions.
   */
  readonly isOwnType?: boolean;
  /**
   * True if no node had declared the job's type at the submit. The job must then never run on code that requires an
   * approval.
   */
  readonly isUndeclared?: boolean;
  /** The original metadata, kept to recognize a repeated submit. It is absent until `metadata` changes. */
  readonly submittedMetadata?: string;
  /** The original settings, kept to recognize a repeated submit. They are absent until `options` changes. */
  readonly submittedSettings?: Settings;
  /** Leases up to this epoch were granted before the last change of the job's metadata, settings or code. */
  readonly setAtEpoch?: Epoch;
  /** True if the job ends only when its sink has confirmed its points (sink-types.ts). */
  readonly confirms?: boolean;
  /**
   * The sent code that new leases run. It is absent for an installed job type. The blob is referenced as long as the
   * job exists.
   */
  readonly code?: JobCode;
  /** The original code version, kept to recognize a repeated submit. It is absent until `code` changes. */
  readonly submittedVersion?: string;
  /**
   * The point into which the Master has translated `pauseAfter`, if that does not count points. It is ignored when
   * submits are compared.
   */
  readonly placedPause?: PlacedPause;
  /**
   * Set if the job started with the finished rows of a previous job (reuse.ts). It is ignored when submits are
   * compared.
   */
  readonly reuses?: Reuse;
  /**
   * A table whose row p identifies the contents of the files that input row p names. The blob is referenced as long as
   * the job exists.
   */
  readonly files?: Handle;
  /** The job that has taken over the unfinished rows of this one, if any. */
  readonly continuedBy?: JobId;
  /** The named run to which the job belongs, if any (named-run.ts). */
  readonly named?: NamedRun;
  /** Set if a restore from a backup has affected this job, or the job whose rows it reuses. */
  readonly restored?: RestoreMark;
}

/**
 * Records how a restore from a backup has affected a job. A label would not do, because users can remove labels or use
 * them all up.
 */
export interface RestoreMark {
  /** Up to this many points may have run in the former cluster without a record in the backup. */
  readonly points: number;
  /** The restore did not find all the code, input and outputs that the job refers to. */
  readonly lacksData: boolean;
  /** True if the mark comes from a job whose rows this job reuses. */
  readonly isInherited: boolean;
}

/** What a job records about the previous job whose rows it reuses. */
export interface Reuse {
  readonly job: JobId;
  /** The number of points that were already done at the submit. */
  readonly points: number;
  /**
   * The number of repetitions in previous jobs, plus the rows that will be repeated because the previous job had
   * started them.
   */
  readonly reexecuted: number;
  readonly keys: readonly KeptKeys[];
}

export interface NamedRun {
  readonly name: string;
  /**
   * A UUID that stands for the name in its namespace. It is recorded among the ended jobs if the newest job is evicted.
   */
  readonly key: string;
  /** The client's digest of the input or range. */
  readonly rows: string;
  readonly previous: JobId | null;
  /** True if the job may restart the run from scratch after the run's record was evicted. */
  readonly isAgain: boolean;
  readonly isNewest: boolean;
  readonly absent: AbsentRows | null;
}

export interface RowTable {
  readonly input: Handle;
  /** Identifies the contents of the files that the rows name, like `JobSpec.files`. */
  readonly files: Handle | null;
}

/**
 * Rows that a named run has processed, but that are not in the input of its newest job. The rows of all tables are
 * numbered consecutively. A row is done unless it is listed as uncertain or begun.
 */
export interface AbsentRows {
  readonly tables: readonly RowTable[];
  readonly outputs: readonly Output[];
  readonly uncertain: readonly Uncertain[];
  readonly begun: readonly Range[];
  readonly keys: readonly KeptKeys[];
  /** The lowest stamp of the copies of these blobs (blob-references.ts). */
  readonly stamp: LogIndex;
}

/** Points that were claimed under this lease and not acknowledged: they ran once or not at all. */
export interface Uncertain extends Range {
  readonly epoch: Epoch;
  readonly worker: NodeId;
  readonly at: number;
}

/**
 * The template of the jobs that a schedule submits. It lacks the id and the other fields that belong to a single job.
 */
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
  | 'tables'
  | 'preparedFields'
>;

/** What a Master has planned at the start of its job. */
export interface StartPlan extends Pick<JobSpec, 'start' | 'end' | 'input' | 'inputName'> {
  /**
   * The lowest stamp of the copies of the input (blob-references.ts). It is null if there is no input, or if the input
   * is a dataset.
   */
  readonly stamp: LogIndex | null;
  /** Fields to merge into the metadata, as JSON text of an object. */
  readonly metadata: string;
}

/** A recurring job. Only the leader interprets `cron`; the state machine just compares timestamps. */
export interface ScheduleSpec {
  readonly key: string;
  readonly cron: string;
  readonly timeZone: string;
  readonly spec: ScheduledSpec;
  /** Each job that the schedule submits gets these annotations. */
  readonly annotations?: Annotations;
}

/** What job code emitted for the points of a range, in order: one blob of Arrow batches. */
export interface Output extends Range {
  readonly handle: Handle;
}

/** An output that is not committed yet. `stamp` is the lowest stamp of its copies (see blob-references.ts). */
export interface StampedOutput extends Output {
  readonly stamp: LogIndex;
  /**
   * The bytes of an inline output (inline-outputs.ts). Such an output is not stored as a blob yet, and its stamp is 0.
   */
  readonly content?: Uint8Array;
  /** The columns that have a value, if the output is made of Arrow batches (joined-schema.ts). */
  readonly columns?: readonly ColumnType[];
}

/**
 * The intermediate result of a pipeline for a task's whole range, after the zero-based `stage`. `fingerprint`
 * identifies the code that wrote it.
 */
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
  /** True if a runner implements this type as a pipeline, which processes a whole task in stages with checkpoints. */
  readonly pipeline?: boolean;
}

/** The end of one run of a job. */
export interface RunEnd {
  readonly run: number;
  readonly state: Extract<JobState, 'done' | 'failed' | 'cancelled'>;
}

/** Schema of a job's outputs, and the points of its first output. */
export interface OutputSchema extends Range, JoinedSchema {}
