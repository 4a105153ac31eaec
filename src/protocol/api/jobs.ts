/**
 * JSON of jobs, results and schedules, as the HTTP API sends it.
 */

import type { Units } from '../../base/services/spending.ts';
import type { DroppedRows } from '../../base/tables/dropped-rows.ts';
import type { Handle } from '../../base/tables/handle.ts';
import type { Json, NodeId } from '../../base/types.ts';
import type { Labels } from '../../state/model/annotations.ts';
import type { BroadcastTable } from '../../state/model/broadcast-tables.ts';
import type { Doubt } from '../../state/model/doubts.ts';
import type { EarlyEnd } from '../../state/model/early-end.ts';
import type { Controls, JobOptions, JobState, Uncertain } from '../../state/model/job-types.ts';
import type { Skipped } from '../../state/model/partition-types.ts';
import type { SinkDetails } from '../../state/model/sink-types.ts';
import type { FailedRange, Reexecuted } from '../../state/model/views.ts';
import type { AsideWorkerJson } from './avoided-workers.ts';
import type { CodeChangeJson, CodeJson, VersionRangeJson } from './code.ts';
import type { PartitionFailuresJson, PartitionSummaryJson } from './partitions.ts';
import type { Problem } from './problem.ts';

/** `[start, end)` as a pair. */
export type RangeJson = readonly [start: number, end: number];

/** The progress of a job. The fields up to `reexecuted` count points. */
export interface ProgressJson {
  readonly total: number;
  /** Acknowledged points. */
  readonly done: number;
  readonly failed: number;
  /** The failed points that a skip has given up, and that no retry runs again. Absent if 0. */
  readonly skipped?: number;
  /** Points that may have taken effect, and are not repeated because of the job's delivery. */
  readonly uncertain: number;
  /** Points in live tasks that are not yet acknowledged. */
  readonly leased: number;
  readonly pending: number;
  /** Points that may have run more than once. Each counts once, however often it ran. */
  readonly reexecuted: number;
  /** Points per second. Null before the first measurement. */
  readonly ratePerSecond: number | null;
  /** Estimated time to the end of the job; null if the rate is unknown, or the job has a `backlog`. */
  readonly etaSeconds: number | null;
  /**
   * Bounds of the estimate, from the highest and the lowest of the job's rates over the last seconds, the last minute
   * and the last ten minutes.
   */
  readonly etaLowSeconds: number | null;
  readonly etaHighSeconds: number | null;
  /**
   * For a job over a stream: appended rows that are neither done nor failed. With partitions, these are the rows that
   * some partition has not applied.
   */
  readonly lagRows?: number;
  /** For a job over a stream: how long the oldest of the `lagRows` has waited. */
  readonly lagMs?: number;
}

/** The progress of a backfill, in the rows that its table had at the time of its plan. */
export interface TableRowsJson {
  readonly total: number;
  readonly done: number;
  readonly failed: number;
  /** False if `total` is an estimate. */
  readonly isTotalExact: boolean;
  /** False if `done` and `failed` are estimates. */
  readonly isExact: boolean;
  /** Rows per second, and the time to the end at that speed; null if unknown. */
  readonly ratePerSecond: number | null;
  readonly etaSeconds: number | null;
}

export interface JobJson {
  /** UUIDv4. */
  readonly id: string;
  /** Name of the job type. */
  readonly name: string;
  /** Present if the job runs code that was sent: that of its submit, or of the last retry or resume that changed it. */
  readonly code?: CodeJson;
  /** The versions of sent code or of the user's job type that have run its done points. Absent if none is known. */
  readonly versions?: readonly string[];
  /** Present if a Master or partitions may have run other versions than those of the points. */
  readonly codeChange?: CodeChangeJson;
  /** Null if the job has no title. */
  readonly title: string | null;
  readonly labels: Labels;
  /** First point. */
  readonly start: number;
  /** End of the range, exclusive. */
  readonly end: number;
  /**
   * The selected points of the range, such as `1,5,9:100:10`; a long list is truncated. Absent if all points are
   * selected.
   */
  readonly points?: string;
  /** Present until a job that starts later has been planned. Its range is [0, 0) until then. */
  readonly awaitsPlan?: true;
  /** The tables that the Master has sent to the tasks. Absent until the job starts, and without `broadcastTables`. */
  readonly tables?: readonly BroadcastTable[];
  /** The metadata that tasks get, including planned fields and later changes. */
  readonly metadata: Json;
  /** Present if a plan or a change has replaced the metadata of the submit. */
  readonly submittedMetadata?: Json;
  /**
   * Present if a field has an object with several keys, and these are in the order in which they were given. A job that
   * 0.7.0 or earlier has stored has them sorted.
   */
  readonly keepsKeyOrder?: true;
  /**
   * Warnings about a password in the request, or from the preflight, if any. Only in the answer to a submit or a
   * change.
   */
  readonly warnings?: readonly string[];
  /** Present if the job's code gets the rows of an input as plain values. Only in the answer to a submit. */
  readonly plainValues?: true;
  /** The input, of which point p is row p; null if there is none. */
  readonly input: InputJson | null;
  /**
   * Present if the points are the rows of a stream, from `start` on. `end` and the numbers of the progress grow until
   * it is sealed.
   */
  readonly stream?: { readonly name: string; readonly sealed: boolean };
  /** Present if the job has keyed state. */
  readonly partitions?: PartitionSummaryJson;
  /** Present if the job ends only when its sink has confirmed it. */
  readonly sink?: SinkJson;
  /** The options as submitted, except for changed settings. */
  readonly options: JobOptions;
  /** The header `traceparent` of the submit (W3C Trace Context); null if it had none. */
  readonly traceparent: string | null;
  /** The options that can change while the job runs, with their current values. */
  readonly controls: Controls;
  readonly state: JobState;
  /** Present while the job waits for approval, which needs a different access token than the submit used. */
  readonly awaitsApproval?: true;
  /** Why the job is paused, failed or makes no progress; otherwise null. */
  readonly reason: string | null;
  /** Present while `onDone` or the Master fails to accept a notice, and only in answers of the leader. */
  readonly undelivered?: UndeliveredJson;
  /** When the job's problems were acknowledged, as ISO 8601. Present only while all of them are. */
  readonly acknowledgedAt?: string;
  readonly progress: ProgressJson;
  /** Present for a backfill whose plan has counted its table. */
  readonly rows?: TableRowsJson;
  /** Present while the job is paused at its `pauseAfter`. */
  readonly trial?: TrialJson;
  /** Present if the job has started with the rows of an earlier job. They count as done. */
  readonly reused?: ReusedJson;
  /** Present if a restore from a backup has affected the job, or the job whose rows it reuses. */
  readonly restored?: RestoredJson;
  /** Workers that failed where others succeeded, and got only probes. Absent if there are none. */
  readonly asideWorkers?: readonly AsideWorkerJson[];
  /** Present if the content of the files that its rows name is known, so that a later job can compare it. */
  readonly hasFiles?: true;
  /** Present if a later job has taken over the rows that this one has left. */
  readonly continuedBy?: string;
  /** Present if the job belongs to a named run. */
  readonly named?: NamedJson;
  /** What the job's calls have cost in all runs, by unit. Absent if it has spent nothing. */
  readonly spent?: Units;
  /** Estimated cost of the rest of an unfinished job, if there is an estimate. */
  readonly restSpending?: Units;
  /** Present if its code seems to take nothing from its limits or its budget. */
  readonly limitWarning?: string;
  /** Present while commits, cut chunks or the Master limit the job's speed, and only in answers of the leader. */
  readonly bottleneck?: BottleneckJson;
  /** Present while the job's end waits for its partitions or its Master: its points are done, or far ahead. */
  readonly backlog?: BacklogJson;
  /** Present if its Master cannot finish before the failed points are retried or skipped. */
  readonly blocksMaster?: true;
  /** Present if the windows of its Master have dropped rows. */
  readonly dropped?: DroppedRows;
  /** Signs that a mistake in the job's code has changed its result. Absent without any. */
  readonly doubts?: readonly Doubt[];
  /** Present if the job is done because its Master has ended it. The result has the rows collected until then. */
  readonly endedEarly?: EarlyEnd;
  /** Present once the job has ended. True if it is done, and nothing is known to be missing, rejected or in doubt. */
  readonly succeeded?: boolean;
  /** Why a job that is done has not succeeded. */
  readonly flaws?: readonly string[];
  /** 1, plus the number of retries after the job had ended. */
  readonly run: number;
  /** ISO 8601, as are the next two. */
  readonly createdAt: string;
  readonly startedAt: string | null;
  readonly finishedAt: string | null;
  /** Absent for jobs of `default`. */
  readonly namespace?: string;
  /**
   * Present if the record of this job was deleted, as it is some time after the end. Only `id` and `state` are then
   * known, and the other fields are those of a job without points, created in 1970.
   */
  readonly deleted?: true;
}

/** What limits the speed of a running job, other than its own work and the limits that it was given. */
export interface BottleneckJson {
  readonly cause: 'commits' | 'chunks' | 'set-up' | 'master';
  /** The advised value of that option; null if a larger one would not help. */
  readonly commitEvery: number | null;
  /** The cause, the remedy, and what a crash would then cost, in sentences. */
  readonly advice: string;
}

/** The work that the partitions or the Master of a running job have left. */
export interface BacklogJson {
  readonly step: 'apply' | 'finish-partitions' | 'collect' | 'finish-master';
  /**
   * The done points that some partition has yet to apply, the partitions that have yet to finish, or the rows that the
   * Master has yet to collect. Null for `finish-master`, and if only the leader knows the number.
   */
  readonly left: number | null;
}

/** The rows that a job has started with. */
export interface ReusedJson {
  /** The earlier job that had them. It may have been deleted since. */
  readonly job: string;
  readonly points: number;
}

/** What a restore from a backup means for a job. */
export interface RestoredJson {
  /** Up to this many points may have run before the restore without a record. `progress.reexecuted` includes them. */
  readonly points: number;
  /** The restore did not find all the code, input and outputs of the job. */
  readonly lacksData: boolean;
}

/** What the trial of a job has shown. */
export interface TrialJson {
  /** What the numbers count. The rows of a large table are an estimate. */
  readonly unit: 'points' | 'rows';
  /** The number that is done or has failed. */
  readonly worked: number;
  /** The number that remains; null for a stream that is not sealed. */
  readonly rest: number | null;
  /** Time since the job's first task, excluding pauses. */
  readonly seconds: number;
  /** Estimated time for the rest at the same speed; null if unknown. */
  readonly restSeconds: number | null;
}

/** A notice about the end or the pause of a job, whose delivery is being retried. */
export interface UndeliveredJson {
  readonly to: 'master' | 'webhook';
  /** The run and the state that it reports. */
  readonly run: number;
  readonly state: JobState;
  /** Error of the last attempt. */
  readonly error: string;
  /** Failed attempts by the current leader; 0 if the notice waits because of the answer to another job. */
  readonly attempts: number;
  /** ISO 8601. */
  readonly nextAttemptAt: string;
}

/** What the sink of an exactly-once job has reported. */
export interface SinkJson {
  /** When the sink confirmed all acknowledged points, as ISO 8601; null before that. */
  readonly confirmedAt: string | null;
  /**
   * Rows that the job has changed, or null if they are not counted. The count is exact once confirmed, and a few
   * seconds old before that.
   */
  readonly changed: number | null;
  /** Rows that the job has read and not written, counted with `changed`. Absent without a count. */
  readonly unwritten?: number;
  /** Present for a backfill. */
  readonly details?: SinkDetails;
  /** Acknowledged points that the sink lacked at some time. They ran again, or are failed. */
  readonly lostPoints: number;
}

/** The input of a job. */
export interface InputJson {
  /** Name of the dataset at the time of the submit; null if the job has its input from elsewhere. */
  readonly dataset: string | null;
  readonly handle: Handle;
}

/**
 * The limit on each list of ranges in a response that is not streamed. Only a job with thousands of failures has more.
 */
export const LISTED_RANGES_MAX = 32_000;

export interface RangesJson {
  /** Present if a list was cut off: ask for a part with `range`. */
  readonly hasMoreRanges?: true;
  readonly done: readonly RangeJson[];
  readonly pending: readonly RangeJson[];
  /** Ranges that workers hold now. */
  readonly tasks: readonly {
    readonly start: number;
    readonly end: number;
    /** First point that is not yet acknowledged. */
    readonly cursor: number;
    readonly epoch: number;
    readonly worker: NodeId;
    /** The ranges that the task still holds from `cursor` on. Present if later calls have overtaken a slow one. */
    readonly open?: readonly RangeJson[];
  }[];
  readonly failed: readonly {
    readonly start: number;
    readonly end: number;
    /** Error of the last attempt. */
    readonly error: string;
    readonly attempts: number;
  }[];
}

export interface VerifyJson {
  /**
   * Whether the acknowledged ranges cover the job's range exactly, without gaps or overlaps. With partitions, all rows
   * are also applied; with a sink, it has confirmed them.
   */
  readonly covered: boolean;
  /**
   * Ranges that are not acknowledged, failed, or held by a sink that this request has read. With partitions, it
   * includes ranges that some partition has not applied.
   */
  readonly missing: readonly RangeJson[];
  readonly failed: readonly RangeJson[];
  /** Present if `missing` or `failed` has only its first ranges. `covered` is about all points. */
  readonly hasMoreRanges?: true;
  readonly uncertain: readonly RangeJson[];
  readonly reexecuted: readonly Reexecuted[];
  /**
   * Up to this many points may have run before a restore from a backup, although `reexecuted` does not list them.
   * Absent if 0.
   */
  readonly restoredPoints?: number;
  /**
   * With partitions, the rows that are left out of the state. Otherwise the skipped ones of the failed ranges, if any.
   */
  readonly skipped?: readonly Skipped[];
  /** Present if the job reads a stream that is not sealed. The answer then covers only the rows appended so far. */
  readonly isOpenEnded?: true;
  /**
   * Whether the sink has confirmed the covered points, or workers have only acknowledged them, and when (ISO 8601; null
   * while the job is open).
   */
  readonly proof?: { readonly by: 'sink' | 'workers'; readonly at: string | null };
  /** Present if a sink confirms the job. `lost` has the ranges of `lostPoints`. */
  readonly sink?: SinkJson & { readonly lost: readonly RangeJson[] };
  /** Which version of the code has run the done points, in their order. Absent if none is known. */
  readonly versions?: readonly VersionRangeJson[];
  /** Present if a Master or partitions may have run other versions than those of the points. */
  readonly codeChange?: CodeChangeJson;
  /**
   * Present if some of the covered points were done by an earlier job. `reexecuted` counts the repetitions that came
   * with them.
   */
  readonly reused?: ReusedJson & { readonly reexecuted: number };
  /**
   * Present if the work, a token, `expect` or `when` of a bundled job type has changed since the submit, so done points
   * may have had either value.
   */
  readonly fieldChanges?: readonly FieldChangeJson[];
  /** Present if the windows of the job's Master have dropped rows of covered points. */
  readonly dropped?: DroppedRows;
  /** Signs that a mistake in the job's code has changed its result. Absent without any. */
  readonly doubts?: readonly Doubt[];
  /** Present if the job is done because its Master has ended it. The result has the rows collected until then. */
  readonly endedEarly?: EarlyEnd;
  /** Present for a dry run, of which all points are missing. */
  readonly dryRun?: true;
  /** What this proves about the job, as a sentence. */
  readonly claim: string;
}

/**
 * A field of the metadata that has changed. A version is a short hash of the value, `none`, or words that stand for a
 * token.
 */
export interface FieldChangeJson {
  /** Such as `body` or `headers.Authorization`. */
  readonly field: string;
  /** The version of the submit. */
  readonly first: string;
  /** The current version. */
  readonly last: string;
}

export function fieldChangesText({ fieldChanges = [] }: Pick<VerifyJson, 'fieldChanges'>): string {
  return fieldChanges.map(({ field, first, last }) => `${field} from ${first} to ${last}`).join(', ');
}

/** A failed range. `at` is ISO 8601. */
export type FailedJson = Omit<FailedRange, 'at'> & {
  readonly at: string;
  /** Present if `groups` was requested. This entry then stands for all failed ranges with a similar error. */
  readonly group?: {
    readonly points: number;
    readonly ranges: number;
    /** Set if the whole group failed on this worker, and the answering node has seen only other workers succeed. */
    readonly onlyOn?: string;
  };
} & FailureInputJson;

/** An uncertain range. `at` is ISO 8601. */
export type UncertainJson = Omit<Uncertain, 'at'> & { readonly at: string } & FailureInputJson;

/** A range whose last attempt failed, and which has attempts left. */
export interface RetryingJson extends FailureInputJson {
  readonly start: number;
  readonly end: number;
  readonly attempts: number;
  readonly error: string;
}

/** Present if the input was requested, the job has one, and the rows can still be read. */
export interface FailureInputJson {
  /** The rows of the points from `start` on. Values are text, as in a CSV file. */
  readonly input?: readonly { readonly [column: string]: string | null }[];
  /** The first of these rows in one short line. */
  readonly inputText?: string;
}

/** Points that may have run again up to `times` times, on these workers. */
export type ReexecutedJson = VerifyJson['reexecuted'][number] & FailureInputJson;

export interface FailuresJson extends PartitionFailuresJson {
  readonly failed: readonly FailedJson[];
  /** Present if `failed` was cut off by `count`: the `from` of the next page. */
  readonly next?: number;
  readonly uncertain: readonly UncertainJson[];
  /** Absent if no range is being retried. */
  readonly retrying?: readonly RetryingJson[];
  /** Present only on request: the ranges that may have run twice. */
  readonly reexecuted?: readonly ReexecutedJson[];
  /** The columns of `input`, in their order. */
  readonly inputColumns?: readonly string[];
}

export interface ScheduleJson {
  /** Name of the schedule. */
  readonly key: string;
  readonly cron: string;
  /** IANA time zone of `cron`. */
  readonly timeZone: string;
  /** The job that it submits. */
  readonly job: {
    readonly name: string;
    readonly code?: CodeJson;
    readonly start: number;
    readonly end: number;
    readonly metadata: Json;
    readonly options: JobOptions;
    readonly title: string | null;
    readonly labels: Labels;
  };
  /** Present if each of its jobs is planned when it starts. `start` and `end` of `job` are then 0. */
  readonly plansEachRun?: true;
  /** The warnings that a submit of its job would get, if any. Only in the answer to a PUT. */
  readonly warnings?: readonly string[];
  /** ISO 8601; null if there is no next time. */
  readonly nextAt: string | null;
  /** Id of the last job that it submitted. */
  readonly lastJob: string | null;
  /**
   * The number of due times without a job, because the last one was still running, a limit refused it, or there was no
   * leader.
   */
  readonly skipped: number;
  /**
   * Why the submit at the last due time was refused, and when (ISO 8601). Absent if it was not, or the leader has
   * changed since. Only the leader knows it.
   */
  readonly lastError?: { readonly at: string; readonly text: string };
}

/** The result of a job without its rows. */
export interface ResultInfoJson {
  /** Id of the job. */
  readonly job: string;
  readonly state: JobState;
  /** Whether all requested points are done, and nothing is known to be wrong with their rows. */
  readonly complete: boolean;
  readonly rows: number;
  readonly bytes: number;
  /** Number of blobs that contain the rows. */
  readonly outputs: number;
  /** Hash of the columns; null while there are no rows. */
  readonly schema: string | null;
  /** Handle of the blob with all rows; null for a result in several blobs, and for one without rows. */
  readonly handle: Handle | null;
  /** Done ranges whose rows are in the result. */
  readonly ranges: readonly RangeJson[];
  /** Present if `ranges` is truncated. */
  readonly hasMoreRanges?: true;
  /** For a job with partitions: the range of row numbers that each partition still has. */
  readonly partitions?: readonly RangeJson[];
  /** Present if the result is the stdout of programs, which `application/octet-stream` reads as it was written. */
  readonly raw?: true;
  /** Applied log index of the state that this describes. */
  readonly index: number;
}

/**
 * The counts are about functions, programs per point, and `http` with fields in `result`. Any other job has only
 * `done`.
 */
export interface AnswersJson {
  /** The number of done points, reused ones included. */
  readonly done: number;
  /**
   * Done points for which the function has returned nothing, the program has printed nothing, or all fields of `result`
   * are empty.
   */
  readonly unanswered: number;
  /** Unanswered points that got the status `202 Accepted`, so their answers may exist by now. Absent if 0. */
  readonly accepted?: number;
  /** With `each`, the done points that got a status of 400 or more. Absent if there are none. */
  readonly rejected?: readonly { readonly status: number; readonly count: number }[];
  /** The number of answers. Each row that a function returns is one. */
  readonly answers: number;
  /** The fields that are null or an empty text in some answers, except those that the input has. */
  readonly emptyFields: readonly { readonly name: string; readonly empty: number }[];
}

/** Jobs that one request may submit: their checks keep the leader busy for some milliseconds. */
export const JOBS_PER_REQUEST_MAX = 100;

/** The result of one of many submits. */
export interface SubmitResultJson {
  readonly id: string;
  /** False if the job exists already, or was refused. */
  readonly created: boolean;
  /** Why it was refused; else null. */
  readonly problem: Problem | null;
  /** The warnings that a single submit would get, if any. */
  readonly warnings?: readonly string[];
}

/** The place of a job in a named run. */
export interface NamedJson {
  readonly name: string;
  /** The digest of the input or range that the submit gave. */
  readonly rows: string;
  /** Only the newest job of a run can get a successor. */
  readonly isNewest: boolean;
  /** The number of rows of the run that the job keeps although its input lacks them. */
  readonly absentRows: number;
}

/**
 * The field `named` of a submit. With `reuse`, the job takes over all rows of the run. Without it, the run starts over.
 */
export interface NamedRequest extends Pick<NamedJson, 'name' | 'rows'> {
  /** The id of the newest job of the run, or null if it has none. The submit is refused if that is no longer true. */
  readonly previous: string | null;
  /** Starts the run even if the cluster has deleted its record. */
  readonly again?: boolean;
  /** Accepts an input with other columns, or with another spelling of numbers and dates. */
  readonly amend?: boolean;
}

/** The request header with the time for which the leader may hold the read of a job that has not ended. */
export const WAIT_HEADER = 'polaris-wait-ms';
