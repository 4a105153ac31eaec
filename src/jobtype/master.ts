/**
 * Master: the class of a job type that plans a job, follows its progress and collects its outputs into one result.
 *
 * It runs on the leader (at a submit, `preflight` and `plan` run on the node that received it), in a worker thread of
 * the job host like all job code. The thread or the leader can be lost between any two calls. A new instance then
 * collects all outputs again. If the Master has `state` and `restore`, the job drops the outputs that a saved state
 * contains, and the new instance continues from that state.
 *
 * Invariants:
 * - Calls for one job never overlap.
 * - Each committed output is in the state exactly once, although `collect` may get it again after a failure.
 * - `finish` is called when all points are covered and all outputs are in the state, or after `endJob`.
 * - `onComplete` is called at least once per run, always with the same key, and no call about a run follows its
 *   acknowledged completion.
 */
import type { RecordBatch, Table } from 'apache-arrow';
import type { JobId, JsonFields, Point, Range } from '../base/types.ts';
import type { Rows } from '../data/rows/plain-rows.ts';
import type { JobReport } from '../state/model/job-type.ts';
import type { Delivery, PlacedPause, Tolerance } from '../state/model/job-types.ts';
import type { SinkDetails } from '../state/model/sink-types.ts';

export type { PlacedPause };

/** A Master with this static field gets Arrow batches, even if its Client gets plain values. */
export const TAKES_BATCHES = Symbol.for('polaris.takesBatches');

interface MasterContext {
  /** Like `task.secret`, but reads the rules file of the node that runs the Master. */
  secret(name: string): string;
  /** Writes one line to the log of the node, at most 100 per second. */
  log(line: string): void;
}

/** State and progress of a job, as `onProgress` and `onComplete` get it. */
export interface OverseenJob<M = JsonFields> extends Omit<JobReport, 'job'>, MasterContext {
  /** Id of the job. */
  readonly id: JobId;
  /** The metadata of the job, with planned and changed fields. */
  readonly metadata: M;
  /**
   * The text `<job>/<run>`, which is the same in every call about one run. Use it as the idempotency key for external
   * effects.
   */
  readonly key: string;
  /**
   * True in `onComplete` if this instance may lack rows of the run: their data is lost, the Master fails on them, or
   * a retry or a skip has started the next run. Do not publish its totals then.
   */
  readonly lacksRows?: boolean;
}

/** The job that `plan` receives. It has no range yet, and is either being submitted or about to start after a delay. */
export interface PlannedJob<M = JsonFields> extends MasterContext {
  /** Id that the job will have. */
  readonly id: JobId;
  /** The metadata of the submit. */
  readonly metadata: M;
  readonly datasets: {
    /**
     * Returns the present number of rows of a dataset, a stream or `ID.result`. If the plan names a dataset as input,
     * the job gets exactly the counted version. Rejects with NOT_FOUND for an unknown name.
     */
    rows(name: string): Promise<number>;
  };
}

/** The job that `preflight` receives. None of its points has run yet. */
export interface StartingJob<M = JsonFields> extends MasterContext {
  /** Id that the job has, or will have. */
  readonly id: JobId;
  /** The metadata of the submit. */
  readonly metadata: M;
  readonly delivery: Delivery;
  /** The range of the submit, or null if it has none, or if the job has an input. */
  readonly range: Range | null;
  /** True if the job waits for another job or for its start time. `preflight` is called again when it starts. */
  readonly startsLater?: boolean;
  /**
   * Reports a problem that does not stop the job. The warning goes to the submitter, or to the leader's log if the job
   * starts later.
   */
  warn(text: string): void;
}

/** The points of a job: all rows of a dataset, some of them, or a range without input. */
export interface Plan {
  /** Name of a dataset or a stream, or `ID.result`. Row p becomes point p. */
  readonly input?: string;
  /** The input rows themselves, as an alternative to `input`. They are stored for this job. */
  readonly inputRows?: Batches;
  /** First point. Required without `input`; default: the first row. */
  readonly start?: Point;
  /** The job ends before this point. Required without `input`; default: after the last row. */
  readonly end?: Point;
  /** Fields to add to the submitted metadata. Tasks and later calls of the Master see them. */
  readonly metadata?: JsonFields;
}

/** The job that `broadcastTables` receives. None of its points has run yet. */
export interface BroadcastingJob<M = JsonFields> extends MasterContext {
  /** Id of the job. */
  readonly id: JobId;
  /** The metadata of the job, with planned fields. */
  readonly metadata: M;
}

/** Tables by name. Each is an iterable of rows, an Arrow table, the name of a dataset or a stream, or `ID.result`. */
export type BroadcastTables = Readonly<Record<string, Iterable<Emitted> | AsyncIterable<Emitted> | string>>;

/** A job that is to pause after a part of its work. */
export interface JobInTrial<M = JsonFields> extends MasterContext {
  /** Id that the job has, or will have. */
  readonly id: JobId;
  /** The metadata of the job, with planned fields. */
  readonly metadata: M;
  /** The range of the job, which is not empty. */
  readonly start: Point;
  readonly end: Point;
  /** An amount such as 1000, or a share such as "1%". */
  readonly pauseAfter: Tolerance;
}

/** A job whose metadata is about to change. */
export interface ChangedJob<M = JsonFields> extends MasterContext {
  /** Id of the job. */
  readonly id: JobId;
  /** The job's metadata before the change, including planned fields. */
  readonly before: M;
  readonly delivery: Delivery;
  /** The range of the job; empty while it awaits its plan. */
  readonly start: Point;
  readonly end: Point;
}

/** The exactly-once job whose sink `inspectSink` must read. */
export interface InspectedJob<M = JsonFields> extends MasterContext {
  /** Id of the job. */
  readonly id: JobId;
  /** The metadata of the job. */
  readonly metadata: M;
  /** The range of the job. */
  readonly start: Point;
  readonly end: Point;
  /**
   * True if the result will confirm the job. No task is running then, and the sink must report only durable points. If
   * false, only `changed` is used, for display.
   */
  readonly isFinal: boolean;
}

/** What a sink holds of one job. */
export interface SinkContents {
  /** The points that have taken effect, in any order. */
  readonly held: readonly Range[];
  /** The number of rows that the job has changed, if the sink counts them. */
  readonly changed?: number | null;
  /** The number of rows that the job has read but not written, for example because they changed in the meantime. */
  readonly unwritten?: number | null;
  /** Keys, further counts and findings of a backfill. */
  readonly details?: SinkDetails;
}

/** The job whose outputs are being collected. */
export interface CollectingJob<M = JsonFields> extends MasterContext {
  /** Id of the job. */
  readonly job: JobId;
  /** The metadata of the job, with planned fields. */
  readonly metadata: M;
}

/** Where a collected batch comes from. */
export interface CollectedTask<M = JsonFields> extends CollectingJob<M> {
  /** The batch was emitted by points of `[start, end)`; some of these may have emitted nothing. */
  readonly start: Point;
  readonly end: Point;
  /**
   * Ends the job with this batch: `collect` gets no further one, running tasks stop as at a pause, and `finish` makes
   * the result. The call returns, so leave your loop over the rows yourself.
   *
   * The Master needs `finish` or `onComplete`, since the job would otherwise lose its hits.
   *
   * @throws Error in an exactly-once job, and in a job over a stream.
   */
  endJob(): void;
}

/**
 * Rows in any form that `emit` accepts (plain rows, a batch or a table), or an iterable of those. Large batches are
 * split automatically.
 */
export type Batches = Emitted | Iterable<Emitted> | AsyncIterable<Emitted>;
type Emitted = Rows | RecordBatch | Table;

/**
 * Base class of the Master of a job type. All methods are optional; a class with at least one of `preflight`, `plan`,
 * `broadcastTables`, `placePause`, `collect`, `inspectSink`, `onProgress` and `onComplete` counts as a Master, whether
 * it extends this one or not. An `index.js` exports at most one, next to its `Client`.
 *
 * ```ts
 * // Adds up the column "bytes" of everything that the points emitted.
 * export class TotalBytes extends Master<{ dataset: string }> {
 *   #total = 0;
 *
 *   override plan({ metadata }: PlannedJob<{ dataset: string }>) {
 *     return { input: metadata.dataset };
 *   }
 *
 *   override collect(rows: { bytes: number }[]) {
 *     for (const { bytes } of rows) this.#total += bytes;
 *   }
 *
 *   override finish() {
 *     return { bytes: this.#total };
 *   }
 * }
 * ```
 *
 * Each call may take 30 seconds; `collect` and `finish` have that for each batch. `static timeoutMs = 600_000` raises
 * the limit, up to an hour, for `collect`, `state`, `restore`, `finish`, `broadcastTables`, `onComplete`, and the `plan`
 * of a job that starts later. Calls can be repeated after a crash, so effects outside belong in `onComplete`, under its
 * key.
 *
 * `Collected` and `Saved` are the arguments of `collect` and `restore`, as in `Master<Metadata, Sale[], { sum: number }>`.
 * If the Client has `arrowValues`, they are `RecordBatch` and `readonly RecordBatch[]`.
 */
export abstract class Master<M = JsonFields, Collected = unknown, Saved = unknown> {
  /**
   * Whether `collect` gets outputs in the order of their points. Otherwise it gets them in commit order, so that slow and
   * failed points delay nothing. Default: true, unless the job reads a stream.
   */
  readonly ordered?: boolean;

  /**
   * Checks a job before its first effect, and before `plan`. Throwing rejects the submit, or pauses a job that starts
   * later.
   */
  preflight?(job: StartingJob<M>): Promise<void> | void;

  /**
   * Chooses the points of a job that was submitted without a range and without an input. Throwing rejects the submit. A
   * job that starts later is planned at its start, where an unavailable service makes it wait, and any other error
   * pauses it.
   */
  plan?(job: PlannedJob<M>): Promise<Plan> | Plan;

  /**
   * Returns the tables that every task can read with `task.table` or `task.lookup`: at most 16, with 512 MiB in all. It
   * is called when the job starts, after `plan`, and the tables never change afterwards. An unavailable service makes
   * the job wait, and any other error pauses it.
   */
  broadcastTables?(job: BroadcastingJob<M>): Promise<BroadcastTables> | BroadcastTables;

  /**
   * Translates `pauseAfter` into a point, so that it can count something other than points, such as rows with sparse
   * keys. Throwing rejects the option.
   */
  placePause?(job: JobInTrial<M>): Promise<PlacedPause> | PlacedPause;

  /** Checks the metadata that a job would have after `job set`, beyond its schema. Throwing refuses the change. */
  validate?(metadata: M, job?: ChangedJob<M>): Promise<void> | void;

  /**
   * Adds one batch of outputs to the state. May change nothing but this instance: after a crash, batches that are not
   * in the restored state come again. Throwing pauses the job. The batch is an array of the emitted objects, or with
   * `arrowValues` an Arrow batch.
   */
  collect?(batch: Collected, task: CollectedTask<M>): Promise<void> | void;

  /**
   * Returns everything collected so far, at most 256 MiB. The method is optional unless the job reads a stream. The
   * state is stored about once per second while outputs arrive, so keep it small. An empty list means an empty state.
   * `restore` gets the returned value as it was, which may also have Maps and Sets. With `arrowValues`, it gets the
   * rows as Arrow batches.
   */
  state?(): Promise<Batches> | Batches;

  /**
   * Sets the fields of a new instance from what `state` has returned, before any other call. Not called when there is no
   * state yet. `state` is called afterwards, and the job pauses if it then returns other values than were saved.
   */
  restore?(saved: Saved): Promise<void> | void;

  /**
   * Returns the result of the job, after all outputs have been collected. If it returns nothing or an empty list, the
   * job has no result.
   */
  finish?(job: CollectingJob<M>): Promise<Batches | null | undefined> | Batches | null | undefined;

  /**
   * Returns the points that the sink of an exactly-once job holds. The job ends only after this check, and acknowledged
   * points that the sink lacks run again. If the sink cannot be read, this must therefore throw instead of returning
   * fewer points. An unavailable sink makes the job wait, and any other error pauses it.
   */
  inspectSink?(job: InspectedJob<M>): Promise<SinkContents> | SinkContents;

  /**
   * Called when the progress or state of the job has changed, at most once per second. Calls are skipped while the
   * previous one runs or the leader changes. Errors are logged.
   */
  onProgress?(job: OverseenJob<M>): Promise<void> | void;

  /**
   * Called when a run of the job has ended, on an instance that has collected its rows and, if the job is done, has
   * finished. It is retried with increasing delays until it returns without throwing.
   */
  onComplete?(job: OverseenJob<M>): Promise<void> | void;
}
