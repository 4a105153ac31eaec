/**
 * Client: the class of a job type that works points, and the `TaskContext` that it gets for each call of `work`.
 *
 * Points are done when `work` returns. When a commit is due, the loop ends, and `work` is called again for the next
 * points. Points at or beyond the committed cursor + `commitEvery` are not passed to job code yet, so a crash repeats at
 * most `commitEvery` points. With `at-most-once`, points are claimed in the log before job code gets them, and a claimed
 * point is never run again automatically.
 *
 * Invariants:
 * - A point that job code did not get is never acknowledged.
 * - A task has one position: every `points()`, `chunks()`, `rows()` and `batches()` continues where the last one
 *   stopped.
 */

import type { RecordBatch, StructRowProxy, Table } from 'apache-arrow';
import type { Units } from '../base/services/spending.ts';
import type { Epoch, JobId, JsonFields, NodeId, Point, Range } from '../base/types.ts';
import type { Lookup } from '../data/lookups/lookup.ts';
import type { Rows } from '../data/rows/plain-rows.ts';
import type { Delivery } from '../state/model/job-types.ts';
import type { Taken } from './meter.ts';

/** Rows of the job's input for the points `[start, end)`: row 0 of `batch` belongs to point `start`. */
export interface BatchPiece extends Range {
  readonly batch: RecordBatch;
}

/** One point with its row of the job's input. */
export interface PointRow<R = Record<string, unknown>> {
  readonly point: Point;
  /** The row, with one property per column, as in `row.email`. */
  readonly row: R;
}

/** The argument of a call of `task.each`. */
export interface PointCall<R = Record<string, unknown>> {
  readonly point: Point;
  /** The point's row of the job's input. It is undefined if the job has no input. */
  readonly row: R;
  /**
   * Aborts when the task must stop or the call has timed out. A call that has used the signal and ends after that does
   * not count: it runs again, or with `at-most-once` is uncertain.
   */
  readonly signal: AbortSignal;
}

/**
 * One call of `work`: which points to work, and how to acknowledge, read and emit. `M` is the job's metadata, and
 * `R` a row of its input.
 *
 * ```ts
 * async work(task: TaskContext<{ url: string }>) {
 *   for await (const user of task.points()) {
 *     const response = await fetch(`${task.metadata.url}/${user}`, {
 *       method: 'POST',
 *       headers: task.headers(user), // the same idempotency key in every attempt
 *       signal: task.signal,
 *     });
 *     if (!response.ok) throw new Error(`user ${user}: status ${response.status}`);
 *   }
 * }
 * ```
 */
export interface TaskContext<M = JsonFields, R = Record<string, unknown>> {
  /** Id of the job. */
  readonly job: JobId;
  /** First point of this call. */
  readonly start: Point;
  /**
   * This call ends before this point. Code that reads it gets exactly these points, unless the task must stop. Inside
   * a loop that uses `skipTo`, and with `static each`, it is the end of the whole task.
   */
  readonly end: Point;
  /**
   * Fencing token of the lease. It is larger in every later lease of the same points, so a sink that rejects epochs
   * lower than the highest it has seen cannot be written by a worker that lost its lease.
   *
   * A call that reads it is the last one with this epoch, unless its loop reads it for each point. If it reads it
   * before its loop, it gets the rest of its task.
   */
  readonly epoch: Epoch;
  /** How many attempts at this range failed before this one. */
  readonly attempts: number;
  /**
   * The delivery that the job was submitted with. With `at-most-once`, the points of a call that throws become uncertain
   * and are not retried automatically.
   */
  readonly delivery: Delivery;
  /**
   * The job's option `commitEvery`: the maximum number of points that the code can hold unacknowledged. It also limits
   * the size of `chunks`.
   */
  readonly commitEvery: number;
  /**
   * The job's cluster-wide rate limit when this task was granted, or null without one. Polaris enforces it. Code needs
   * it only to spread its requests evenly within a second.
   */
  readonly pointsPerSecond: number | null;
  /**
   * True in a dry run. The code should then describe with `log` what it would do, and return without any effect. The
   * task has the job's whole range, and need not iterate over it. Only job types that declare `static dryRun = true`
   * get dry runs.
   */
  readonly dryRun: boolean;
  /** Name of the node or runner that runs the task. */
  readonly worker: NodeId;
  /** The metadata of the job, with planned and changed fields. */
  readonly metadata: M;
  /**
   * The header `traceparent` of the submit (W3C Trace Context), for requests and spans that belong to its trace, or
   * null if it had none.
   */
  readonly traceparent: string | null;
  /**
   * Aborts when the task must stop, for example because the job was paused or the worker drains. Code that still runs
   * one second later is terminated.
   *
   * Code that uses it may leave its work at any moment, so the points of a call during which it aborts run again. Call
   * `acknowledge()` if they were all finished.
   */
  readonly signal: AbortSignal;
  /**
   * Headers for an HTTP request that has an effect: `polaris-job` and `polaris-epoch` (the fencing token).
   *
   * @param point adds `idempotency-key: <job>/<point>`, which is the same in every attempt at the point.
   */
  headers(point?: Point): Record<string, string>;
  /**
   * Waits until the limits and the budget of the job allow a call with this estimated cost. If the job has neither, it
   * only counts the cost.
   *
   * ```ts
   * const taken = await task.take({ requests: 1, tokens: text.length / 4 });
   * const answer = await classify(text);
   * taken.settle({ tokens: answer.usage.total_tokens });
   * ```
   *
   * Calls get their turns in order, and the wait does not count for `taskTimeoutMs`. If the task must stop first, as at
   * its budget, it rejects with `signal.reason`, and the point is not acknowledged.
   *
   * @param estimate by unit. Default: one of `requests`.
   * @throws PolarisError BAD_OPTION for an amount that is not a number of at least 0, or for more than 8 units in a
   *   task.
   */
  take(estimate?: Units): Promise<Taken>;
  /**
   * An error to throw when a service asks to wait, as HTTP does with status 429 and `Retry-After`:
   *
   * ```ts
   * if (response.status === 429)
   *   throw task.retryAfter(Number(response.headers.get('retry-after')) || 10, 'the CRM is busy');
   * ```
   *
   * The job gets no task on any worker for that many seconds, then continues at its former rate, and loses no attempt.
   * The points of the call run again; with `at-most-once` they become uncertain. The longest time is a day. After a
   * `take`, it also counts as `refused(seconds)`.
   *
   * @param reason is shown with the job.
   */
  retryAfter(seconds: number, reason?: string): Error;
  /**
   * An error to throw when no point of the job should run before an operator has looked at it:
   *
   * ```ts
   * if (response.status === 401) throw task.pauseJob('the CRM refuses the API key');
   * ```
   *
   * The job is paused with this reason until `job resume`, and loses no attempt. The points of the call run again;
   * with `at-most-once` they become uncertain.
   */
  pauseJob(reason: string): Error;
  /**
   * An error to throw when no further attempt at the current point can succeed:
   *
   * ```ts
   * if (response.status === 404) throw task.nonRetryable(`there is no customer ${point}`);
   * ```
   *
   * The point fails at once, whatever `maxAttempts` says. A range of several points, such as a chunk or a call of
   * `work`, is halved and retried until the point that throws is isolated.
   */
  nonRetryable(reason: string): Error;
  /**
   * Writes one line to the log of the node. Lines are cut after 4,096 characters; beyond 100 per second they are
   * dropped and counted.
   */
  log(line: string): void;
  /**
   * The value of a secret in the rules file of this worker (`POLARIS_HTTP_RULES`), whose entry has `"code"` in `for`
   * and allows the namespace of the job. Each call rereads it. From then on it is `***` in output and errors, but
   * not in emitted rows.
   *
   * @throws Error when the worker has no such secret for this job.
   */
  secret(name: string): string;
  /**
   * The points of this call in ascending order. The iteration ends when a commit is due: after 20 ms if the points wait,
   * and after about 500 ms if they only compute. It also ends, without an error, when the task must stop.
   *
   * In an exactly-once job it has the whole task, and asking for the next point acknowledges the last one.
   */
  points(): AsyncIterableIterator<Point>;
  /**
   * Calls a function for each point of the task: one at a time, or with `static each` for several points at once.
   *
   * ```ts
   * await task.each(async ({ point, row }) => ({ id: point, status: await sendMail(row.email) }));
   * ```
   *
   * What a call returns is emitted for its point. The point is done when its call has ended, and a call that throws
   * fails only its own point. Such an error does not reject the promise of `each`.
   *
   * `each` takes all points of the task, so it excludes loops over them, `emit`, `skipTo` and `commit`.
   */
  each(call: (call: PointCall<R>) => unknown): Promise<void>;
  /**
   * Like `points()`, but yields ranges `[start, end)` of `min(size, commitEvery)` points. The last range of a task may
   * be shorter. If `size` is at most half of `commitEvery`, the next range runs while the previous one is being
   * committed.
   * @throws PolarisError BAD_OPTION when the size is not a positive integer.
   */
  chunks(size: number): AsyncIterableIterator<Range>;
  /**
   * Skips all points between the current one and `point`: the next one that the code gets is `point`, or the task is at
   * its end. The points between cost no time, however many there are, and do not count for `pointsPerSecond`. For
   * ranges of ids with large gaps:
   *
   * ```ts
   * for await (const { start, end } of task.chunks(100)) {
   *   await sendMails(await idsBetween(start, end));
   *   task.skipTo((await firstIdFrom(end)) ?? task.end);
   * }
   * ```
   *
   * A runner skips at most `commitEvery` points per report, and they count for `pointsPerSecond`.
   *
   * @throws PolarisError BAD_OPTION for a point that the code got already, in a pipeline, and while it takes points
   *   with `rows()` or `batches()`.
   */
  skipTo(point: Point): void;
  /**
   * Acknowledges all points that the code got so far, including the current one. A later error of this call then
   * does not repeat them. A loop that acknowledges each point is not ended for a commit.
   *
   * Avoid it with `at-most-once`: the following points are then claimed early, and a crash during the wait leaves them
   * uncertain.
   *
   * It does nothing after `take` has rejected.
   *
   * @throws PolarisError BAD_OPTION while an `emit` is pending.
   */
  acknowledge(): void;
  /**
   * Like `acknowledge()`, but resolves once the acknowledgement is committed. Rejects with `signal.reason` if the task
   * must stop first.
   */
  commit(): Promise<void>;
  /**
   * Like `points()`, but yields each point with its row of the job's input, as a new object: row p belongs to point p.
   *
   * @throws PolarisError BAD_OPTION when the job has no input.
   */
  rows(): AsyncIterableIterator<PointRow<R>>;
  /**
   * Like `chunks()`, but yields each range with its rows as one record batch of at most `commitEvery` rows.
   *
   * @throws PolarisError BAD_OPTION when the job has no input.
   */
  batches(): AsyncIterableIterator<BatchPiece>;
  /**
   * The rows of the points from `start` to `end`, without acknowledging any. For code that
   * works its range as a whole; it still has to take the points, with `points()` or `chunks()`. Every attempt at the
   * same points reads the same rows.
   *
   * @throws PolarisError BAD_OPTION when the job has no input.
   */
  input(): AsyncIterable<RecordBatch>;
  /**
   * The rows of a table that the job's Master has returned from `broadcastTables`. They are a copy, which the code may
   * change.
   *
   * @throws PolarisError NOT_FOUND when the job has no table of this name.
   */
  table<T = Record<string, unknown>>(name: string): Promise<T[]>;
  /**
   * An index of such a table by one column. A thread builds it once per job, so call this in each `work`.
   *
   * ```ts
   * const prices = await task.lookup('prices', 'product');
   * for await (const { row } of task.rows()) await task.emit({ ...row, cents: prices.get(row.product)?.cents });
   * ```
   *
   * @throws PolarisError NOT_FOUND when the job has no table of this name; BAD_OPTION when that lacks the column;
   *   BAD_DATA when the column has objects or lists.
   */
  lookup<T = Record<string, unknown>>(table: string, column: string): Promise<Lookup<T>>;
  /**
   * Adds rows to the result of the job, for the current point or range, or after the loop for all points of the call.
   * They become part of the result exactly once, when these points are committed; if the call throws later, they are
   * discarded. Resolves when the next batch can be accepted.
   *
   * Takes a plain object, a list of them, or a batch or table of apache-arrow. Objects are copied at once, and their
   * keys and types may differ from row to row.
   *
   * After a rejected `emit` nothing of it was accepted, and the point is not acknowledged unless a later `emit` for it
   * succeeds.
   *
   * Rows are refused if their points are acknowledged already, since those do not run again. The job is then
   * cancelled, unless the code catches the error and goes on.
   *
   * @throws PolarisError BAD_OPTION when no point is being worked; BAD_DATA for a value that cannot be stored;
   *   BAD_SCHEMA when the columns of a batch differ from those of the task's first; BATCH_TOO_LARGE above 272 MiB per
   *   batch; BLOB_TOO_LARGE above 4 GiB per call.
   */
  emit(rows: Rows | RecordBatch | Table): Promise<void>;
}

/** Another name of `TaskContext`. */
export type PlainTaskContext<M = JsonFields, R = Record<string, unknown>> = TaskContext<M, R>;

/** A task for code that reads no broadcast table, and therefore runs with either kind of values. */
export type CommonTask<M = JsonFields> = Omit<TaskContext<M>, 'table'>;

/** The task of a Client with `static arrowValues = true`. Its rows are views into Arrow batches. */
export interface ArrowTaskContext<M = JsonFields, R = StructRowProxy> extends Omit<TaskContext<M, R>, 'table'> {
  /**
   * A table that the job's Master has returned from `broadcastTables`. Tasks of one thread share the object, so do not
   * modify it.
   *
   * @throws PolarisError NOT_FOUND when the job has no table of this name.
   */
  table(name: string): Promise<Table>;
}

/**
 * Base class of a job type.
 *
 * A job type is a folder: its name is the name of the job type, and its `index.js` exports exactly one class with a
 * `work` method. Extending `Client` only adds types, so plain JavaScript may leave it out. The same file may export one
 * `Master`.
 *
 * ```ts
 * // jobs/mail/index.ts, run with: polaris job submit mail --start 0 --end 1000 --metadata '{"template":"welcome"}'
 * export class Mail extends Client<{ template: string }> {
 *   static override readonly metadata = {
 *     type: 'object',
 *     required: ['template'],
 *     properties: { template: { type: 'string' } },
 *   };
 *
 *   override async work(task: TaskContext<{ template: string }>) {
 *     for await (const user of task.points()) await sendMail(user, task.metadata.template);
 *   }
 * }
 * ```
 *
 * Each call of `work` gets its own instance. Connections and caches that several calls share belong in variables of the
 * module, which is loaded once per worker thread.
 */
export abstract class Client<M = JsonFields, Task = TaskContext<M>> {
  /**
   * Whether `task.rows()`, `task.each`, `task.table()`, and the Master's `collect` and `restore` give Arrow's views
   * instead of ordinary objects and arrays. The type of the task is then `ArrowTaskContext`. Default: no.
   */
  declare static readonly arrowValues?: boolean;

  /** @deprecated Values are plain by default. Only a job that 0.7.0 has stored reads this field. */
  declare static readonly plainValues?: boolean;

  /**
   * Declares that `work` uses `task.each`, with this many calls at once in each slot. The options of its jobs then mean
   * what they mean for a function: `parallel` counts calls, and `taskTimeoutMs` limits each call.
   */
  declare static readonly each?: { readonly concurrency: number };

  /** JSON Schema of the metadata; a submit that does not match it is rejected. Default: any object. */
  declare static readonly metadata?: Readonly<Record<string, unknown>>;

  /**
   * Deliveries that jobs of this type may use. Default: `['at-least-once', 'at-most-once']`, which Polaris guarantees
   * for any code. Add `'exactly-once'` only if every effect goes through a sink that checks the epoch, such as those of
   * `polarisd/sinks`.
   */
  declare static readonly deliveries?: readonly Delivery[];

  /**
   * Deliveries that are available only with some metadata, each with the JSON Schema that the metadata must match in
   * addition. For types that write to several kinds of sinks, of which only some support `'exactly-once'`.
   */
  declare static readonly deliveriesWhen?: { readonly [delivery in Delivery]?: Readonly<Record<string, unknown>> };

  /**
   * This type's default for the option `commitEvery`, the most points that a crash repeats per slot. Without it, only
   * the time of a call bounds that, and at-most-once and exactly-once jobs have 100. A submit can override it.
   */
  declare static readonly commitEvery?: number;

  /** Whether the code honours `task.dryRun`. Default: no, and a dry run is refused. */
  declare static readonly dryRun?: boolean;

  /**
   * Whether another person must approve each job before it starts, where the cluster has access tokens. Default: no.
   */
  declare static readonly approval?: boolean;

  /**
   * Fields of the metadata that `job set` may change while a job is open. Live tasks are then released, and the next
   * ones have the new `task.metadata`. Default: none.
   */
  declare static readonly settable?: readonly string[];

  /**
   * Works the next points of a task. It is called again when a commit has ended its loop.
   *
   * Returning acknowledges every point that the code got, unless it has used `task.signal` and that has aborted. Points
   * that it did not take are returned to the job and do not count as failed, but returning without taking any point
   * fails the task. Rows that it returns instead of emitting them are lost, and the job does not succeed.
   *
   * Throwing fails the task, and leaves all unacknowledged points of the call undone. What is thrown after `task.signal` aborted does not
   * count as a failure.
   */
  abstract work(task: Task): Promise<void>;
}
