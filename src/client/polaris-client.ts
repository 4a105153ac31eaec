/**
 * PolarisClient: the HTTP API as methods, with retries over several nodes.
 *
 * Retries are safe because each write carries its own identity: a submit has its id before the first attempt, and
 * pausing a paused job changes nothing.
 *
 * This file is the public surface. transport/api.ts sends the requests, submit/submitter.ts submits, and job-wait.ts
 * polls.
 */

import type { RecordBatch, Table } from 'apache-arrow';
import { PolarisError } from '../base/errors.ts';
import { CLIENT_TIMEOUT_MS, MASTER_CALL_MS, PAGE_ITEMS_DEFAULT, SNAPSHOT_TRANSFER_MS_MAX } from '../base/limits.ts';
import type { Json } from '../base/types.ts';
import type { AuditJson } from '../protocol/api/audit.ts';
import type { CacheJson, ClusterStatus, DiskJson, DisksJson, NodeJson, WorkerJson } from '../protocol/api/cluster.ts';
import type { DatasetJson } from '../protocol/api/datasets.ts';
import type { LiveEvent } from '../protocol/api/events.ts';
import type { SubmitOptions } from '../protocol/api/given-options.ts';
import type { BulkAction } from '../protocol/api/job-actions.ts';
import type { JobMapJson } from '../protocol/api/job-map.ts';
import type { JobTypeJson } from '../protocol/api/job-types.ts';
import type { AnswersJson, FailuresJson, JobJson, RangesJson, ScheduleJson, VerifyJson } from '../protocol/api/jobs.ts';
import { MEDIA_TYPES } from '../protocol/api/media-types.ts';
import type { OutputLineJson } from '../protocol/api/output-lines.ts';
import type { PartitionJson, PartitionsJson } from '../protocol/api/partitions.ts';
import type { CompareRequest, ComparisonJson, TableComparisonJson } from '../protocol/api/reuse.ts';
import type { ClusterLimits } from '../state/model/cluster-limits.ts';
import type { Controls, JobState, Settings } from '../state/model/job-types.ts';
import { AccessTokens } from './access-tokens.ts';
import { type ActionResult, actOnEach, type JobSelection } from './bulk-actions.ts';
import type {
  AuditOptions,
  ClientOptions,
  FailuresOptions,
  JobChanges,
  ListOptions,
  MapOptions,
  RetryOptions,
} from './client-options.ts';
import { archiveFor, jobWithArchive, newJobCode, sendWithCode } from './code/code-sender.ts';
import type { CodeOptions, CodeSource } from './code/code-source.ts';
import { Datasets, type KeepOptions, type ReadOptions } from './datasets.ts';
import { type EventsOptions, followEvents } from './events.ts';
import { type Health, healthOf } from './health.ts';
import { jobLogs, type LogOptions } from './job-logs.ts';
import { type WaitOptions, waitForJob } from './job-wait.ts';
import { Keys } from './keys.ts';
import type { MapItemsOptions } from './map/map-call.ts';
import { type Items, isItems, mapItems } from './map/map-items.ts';
import { NamedLimits } from './named-limits.ts';
import { Namespaces } from './namespaces.ts';
import { Queries, type QueryOptions } from './query.ts';
import { Results } from './results.ts';
import { Streams } from './streams.ts';
import { checkExact } from './submit/exact-metadata.ts';
import type {
  CodeSchedule,
  JobRequest,
  ReportOptions,
  ScheduleRequest,
  SubmitRequest,
  SubmitResult,
  TraceOptions,
  WithCode,
} from './submit/submit-options.ts';
import { COMPARING, Submitter } from './submit/submitter.ts';
import type { TableLike } from './table-like.ts';
import { type StoreOptions, storeTable, storeTables } from './tables.ts';
import { queryText } from './transport/answers.ts';
import { Api, jobPath } from './transport/api.ts';
import { type Content, withHeader } from './transport/download.ts';
import type { Relocate } from './transport/endpoint.ts';
import { resumedBlob } from './transport/resumed.ts';
import { arrayOf, countedBatches, loadTable } from './whole-reads.ts';

export type {
  JobChanges,
  JobRequest,
  ListOptions,
  MapOptions,
  ScheduleRequest,
  SubmitOptions,
  SubmitRequest,
  WaitOptions,
  WithCode,
};

/** Time until a backup begins to arrive, and for each pause after that: as long as a node has to send a snapshot. */
const BACKUP_WAIT_MS = SNAPSHOT_TRANSFER_MS_MAX;

type JobAction = 'pause' | 'resume' | 'cancel' | 'approve' | 'retry' | 'skip';

/**
 * States that an action leads to: if a repeated request is refused and the job is in one, an earlier attempt succeeded.
 * `retry` and `skip` are refused once no failure is left, whatever the state.
 */
const AIM: { readonly [action in JobAction]?: readonly JobState[] } = {
  pause: ['paused'],
  resume: ['pending', 'running'],
  cancel: ['cancelled'],
  approve: ['pending', 'running', 'done'],
};

/**
 * Client of a Polaris cluster.
 *
 * ```ts
 * const client = new PolarisClient({ urls: ['http://127.0.0.1:7070'] });
 * const { id } = await client.submit({ name: 'mail', start: 0, end: 1000 });
 * const job = await client.wait(id);
 * ```
 *
 * Methods retry on another node if one fails, within `timeoutMs`. They reject with a `PolarisError`, whose `code` is
 * one of the documented error codes: `UNREACHABLE`, `NO_LEADER` or `TIMED_OUT` if no node answered, and otherwise the
 * code of the server. Job ids may be shortened to their first characters if those are unique.
 */
export class PolarisClient {
  /** Datasets as bytes in any format. For Arrow tables see `store` and `load`. */
  readonly datasets: Datasets;
  /** SQL queries with their rows as bytes in any format. For Arrow tables see `query`. */
  readonly queries: Queries;
  /** Results of jobs. */
  readonly results: Results;
  /** Keyed state of jobs with partitions. */
  readonly keys: Keys;
  /** Streams: rows that grow until the stream is sealed. */
  readonly streams: Streams;
  /** Rates and numbers of tasks that jobs share. */
  readonly namedLimits: NamedLimits;
  /** Access tokens, for administrators. */
  readonly tokens: AccessTokens;
  /** Quotas of namespaces, for administrators. */
  readonly namespaces: Namespaces;
  readonly #api: Api;
  readonly #submitter: Submitter;
  readonly #onWarning: (warning: string) => void;

  /** @param relocate finds the node's new address. The CLI needs it, since a run's node moves between processes. */
  constructor(options: ClientOptions, relocate?: Relocate) {
    this.#onWarning = options.onWarning ?? ((warning) => process.emitWarning(warning, 'PolarisWarning'));
    const api = new Api(options.urls, options.timeoutMs ?? CLIENT_TIMEOUT_MS, options, relocate);
    this.#api = api;
    this.datasets = new Datasets(api);
    this.streams = new Streams(api);
    this.namedLimits = new NamedLimits(api);
    this.keys = new Keys(api);
    this.queries = new Queries(api);
    this.results = new Results(api);
    this.tokens = new AccessTokens(api);
    this.namespaces = new Namespaces(api);
    this.#submitter = new Submitter(api, this.#onWarning);
  }

  /**
   * Returns the URL of the node that gets the next request. That is the one which has answered last.
   *
   * ```ts
   * console.log(`${client.currentUrl()}/#/jobs`);
   * ```
   */
  currentUrl(): string {
    return this.#api.preferredUrl;
  }

  /**
   * Submits a job and returns it. If a job with this id exists and is the same, returns that one. `warnings` of the
   * answer are those of the job type's preflight, and one about a password in the metadata.
   *
   * ```ts
   * const { id } = await client.submit({ name: 'mail', start: 0, end: 1000, metadata: { template: 'welcome' } });
   * await client.submit({ code: './score.ts', input: 'customers' });
   * ```
   *
   * @throws PolarisError SPEC_CONFLICT if the id belongs to a different job; UNKNOWN_JOB_TYPE, BAD_METADATA, BAD_OPTION
   *   or BAD_RANGE if the request is invalid; BAD_CODE with file and line, CODE_TOO_LARGE. UnsureSubmitError if the job
   *   may have been created
   */
  submit(
    request: SubmitRequest | WithCode<SubmitRequest>,
    options: TraceOptions & ReportOptions = {},
  ): Promise<JobJson> {
    return this.#submitter.submit(request, options);
  }

  /**
   * Compares the rows of a dataset with the input of a job, as a submit with `reuse` would. It changes nothing.
   *
   * ```ts
   * const comparison = await client.compare(id, { input: 'customers-today' });
   * ```
   */
  compare(
    id: string,
    rows: CompareRequest,
    { signal }: { readonly signal?: AbortSignal } = {},
  ): Promise<ComparisonJson> {
    return this.#api.send('POST', `${jobPath(id)}/compare`, { body: rows, ...COMPARING, signal });
  }

  /**
   * Has the Master of a job, or that of `code`, make the broadcast tables again, and names those that differ from the
   * job's. It changes nothing.
   *
   * ```ts
   * const { changed } = await client.compareTables(id);
   * ```
   */
  async compareTables(
    id: string,
    { signal, ...options }: CodeOptions & { readonly signal?: AbortSignal } = {},
  ): Promise<TableComparisonJson> {
    const code = options.code === undefined ? undefined : await archiveFor(options.code, () => this.show(id));
    return sendWithCode(this.#api, code, options, (body) =>
      this.#api.send('POST', `${jobPath(id)}/compare-tables`, { body, ...COMPARING, signal }),
    );
  }

  /**
   * Submits many jobs with few requests, and returns one result for each, in their order. Each needs a range, points or
   * an input: a job that its Master plans is submitted with `submit`.
   *
   * ```ts
   * const results = await client.submitBatch([{ name: 'mail', input: 'spain' }, { name: 'mail', input: 'italy' }]);
   * ```
   *
   * @throws PolarisError if a job is malformed, in which case later jobs are not submitted; UnsureSubmitError
   */
  submitBatch(
    requests: readonly (SubmitRequest | WithCode<SubmitRequest>)[],
    trace: TraceOptions = {},
  ): Promise<readonly SubmitResult[]> {
    return this.#submitter.submitBatch(requests, trace);
  }

  /**
   * Lists the matching jobs, newest first.
   *
   * ```ts
   * const running = await client.list({ state: 'running', labels: { team: 'billing' } });
   * ```
   */
  list({ limit = PAGE_ITEMS_DEFAULT, state, labels = {}, ...filter }: ListOptions = {}): Promise<readonly JobJson[]> {
    const label = Object.entries(labels).map(([key, value]) => `${key}=${value}`);
    return this.#api.list('jobs', {
      limit,
      filter: { ...filter, state: state?.toString() || undefined, ...(label.length > 0 && { label }) },
    });
  }

  /**
   * Returns one job with its progress.
   *
   * ```ts
   * const { state, progress } = await client.show(id);
   * ```
   *
   * @throws PolarisError JOB_NOT_FOUND, AMBIGUOUS_ID, as do all methods with a job id
   */
  show(id: string): Promise<JobJson> {
    return this.#api.get(jobPath(id));
  }

  /**
   * Returns the ranges of a job that are done, pending, leased to workers, and failed.
   *
   * ```ts
   * const { failed, tasks } = await client.ranges(id);
   * ```
   */
  ranges(id: string, { range }: Pick<FailuresOptions, 'range'> = {}): Promise<RangesJson> {
    return this.#api.get(`${jobPath(id)}/ranges${queryText({ range: range?.join(':') })}`);
  }

  /**
   * Lists the partitions of a job with owner, position, lag and number of keys; none for a job without keyed state.
   *
   * ```ts
   * const behind = (await client.partitions(id)).filter(({ lagRows }) => lagRows > 0);
   * ```
   */
  async partitions(id: string): Promise<readonly PartitionJson[]> {
    return (await this.#api.get<PartitionsJson>(`${jobPath(id)}/partitions`)).partitions;
  }

  /**
   * Calls a function for each item on the cluster, and yields exactly one answer for each, in their order and as they
   * arrive: `undefined` if it returns nothing, and a list as one answer. The same call continues its job after a crash,
   * and retries the items that failed. Once all answers are read, the same call runs all items again.
   *
   * ```ts
   * for await (const answer of client.map('./score.ts', [{ id: 1 }, { id: 2 }])) console.log(answer);
   * ```
   *
   * @throws RowFailedError in the place of the answer; PolarisError as `submit`, WRONG_STATE if the job is cancelled or
   *   pauses itself
   */
  map<Answer = unknown>(code: CodeSource, items: Items, options?: MapItemsOptions): AsyncGenerator<Answer, void, void>;
  /**
   * Returns the range of a job for a screen: at most one bucket per pixel, with state, worker and cost of each.
   *
   * ```ts
   * const map = await client.map(id, { buckets: 120 });
   * ```
   */
  map(id: string, options?: MapOptions): Promise<JobMapJson>;
  map(first: CodeSource, second: Items | MapOptions = {}, options: MapItemsOptions = {}): unknown {
    if (isItems(second)) return mapItems(this, first, second, options, this.#onWarning);
    const { signal, ...query } = second;
    return this.#api.get(`${jobPath(first as string)}/map${queryText({ ...query })}`, { signal });
  }

  /**
   * Yields the cluster's events indefinitely. It fails over to another node when one is lost, and may then repeat the
   * events of one log entry; if any are missing, an event `gap` says so.
   *
   * ```ts
   * for await (const event of client.events({ topics: ['jobs'] })) console.log(event);
   * ```
   */
  events(options: EventsOptions = {}): AsyncGenerator<LiveEvent, void, void> {
    return followEvents(this.#api, options);
  }

  /**
   * Checks whether the acknowledged ranges of a job cover its whole range.
   *
   * ```ts
   * const { covered, missing } = await client.verify(id);
   * ```
   *
   * With `sink`, the sink of a finished exactly-once job is asked again. Points that it has lost become failed ones,
   * for `retry`.
   *
   * @throws PolarisError with `sink`: WRONG_STATE if the job is open or no sink confirms it, SINK_UNREADABLE
   */
  verify(id: string, { sink = false }: { readonly sink?: boolean } = {}): Promise<VerifyJson> {
    const path = `${jobPath(id)}/verify`;
    if (!sink) return this.#api.get(path);
    return this.#api.send('POST', path, { isLong: true, timeoutMs: this.#api.timeoutMs + 2 * MASTER_CALL_MS });
  }

  /**
   * Counts the done points of a job that have no answer, and the empty fields of its answers. The node reads the whole
   * result for that.
   *
   * ```ts
   * const { unanswered, emptyFields } = await client.answers(id);
   * ```
   *
   * @throws PolarisError JOB_NOT_FOUND
   */
  answers(id: string, { signal }: { readonly signal?: AbortSignal } = {}): Promise<AnswersJson> {
    // A large result takes minutes to read. Errors are retried only as long as for any other call.
    const patience = { isLong: true, timeoutMs: this.#api.timeoutMs + 600_000, lasting: [] };
    return this.#api.get(`${jobPath(id)}/answers`, { ...patience, signal });
  }

  /**
   * Reads every input row of a job with its answer and a column `error`, by default as an Arrow stream.
   *
   * ```ts
   * const { body } = await client.rows(id, { accept: 'text/csv' });
   * ```
   *
   * @throws PolarisError JOB_NOT_FOUND, NO_RESULT, NOT_ACCEPTABLE, ROWS_DROPPED, BAD_REQUEST for an input that cannot
   *   be shown
   */
  async rows(id: string, options: { readonly accept?: string; readonly signal?: AbortSignal } = {}): Promise<Content> {
    const { accept = MEDIA_TYPES.arrow, signal } = options;
    const wanted = { path: `${jobPath(id)}/rows`, headers: { accept }, signal, isLong: true };
    return this.#api.resumedDownload(wanted, withHeader('polaris-job'));
  }

  /**
   * Pauses a job: its tasks commit after their current point and stop.
   *
   * ```ts
   * await client.pause(id);
   * ```
   *
   * @throws PolarisError WRONG_STATE if it has ended
   */
  pause(id: string): Promise<JobJson> {
    return this.#control(id, 'pause');
  }

  /**
   * Resumes a paused job. With `code`, its remaining points run that code.
   *
   * ```ts
   * await client.resume(id);
   * ```
   *
   * @throws PolarisError WRONG_STATE if it has ended
   */
  resume(id: string, options: CodeOptions = {}): Promise<JobJson> {
    return this.#changingCode(id, options, (named) => this.#control(id, 'resume', named));
  }

  /**
   * Approves a job whose job type requires it, so that the job starts.
   *
   * ```ts
   * await client.approve(id);
   * ```
   *
   * @throws PolarisError FORBIDDEN with the token that submitted it, WRONG_STATE if the job awaits no approval
   */
  approve(id: string): Promise<JobJson> {
    return this.#control(id, 'approve');
  }

  /**
   * Acknowledges what is wrong with a job. `polaris doctor` and the web page leave it out until something new goes
   * wrong.
   *
   * ```ts
   * await client.acknowledge(id);
   * ```
   *
   * @throws PolarisError JOB_NOT_FOUND
   */
  acknowledge(id: string): Promise<JobJson> {
    return this.#api.send('POST', `${jobPath(id)}/acknowledge`);
  }

  /**
   * Runs failed points again. With `code`, they and all remaining points run that code.
   *
   * ```ts
   * await client.retry(id, { range: [100, 200] });
   * ```
   *
   * @throws PolarisError WRONG_STATE if there are none
   */
  retry(id: string, options: RetryOptions = {}): Promise<JobJson> {
    const { range, uncertain = false } = options;
    return this.#changingCode(id, options, (named) => this.#control(id, 'retry', { uncertain, range, ...named }));
  }

  async #changingCode(
    id: string,
    options: CodeOptions,
    change: (named?: object) => Promise<JobJson>,
  ): Promise<JobJson> {
    if (options.code === undefined) return change();
    const code = await archiveFor(options.code, () => this.show(id));
    return sendWithCode(this.#api, code, options, async (named) => {
      const job = await change(named);
      if (job.code?.version === code.version) return job;
      // Another client got there first.
      throw new PolarisError('WRONG_STATE', `job ${job.id} is ${job.state}, and its code was not changed`);
    });
  }

  /**
   * Gives up the failed rows of a job permanently, so that its stream, its partitions or its Master can continue
   * without them. `verify` lists them.
   *
   * ```ts
   * await client.skip(id, { range: [100, 200] });
   * ```
   *
   * @throws PolarisError WRONG_STATE if there are none, or the job has no stream, no partitions and no Master that
   * collects
   */
  skip(id: string, { range }: Pick<RetryOptions, 'range'> = {}): Promise<JobJson> {
    return this.#control(id, 'skip', { range });
  }

  /**
   * Changes options of an unfinished job, such as `{ parallel: 4 }`, and fields of its metadata that its job type
   * declares as settable. Null removes a field. Fields, and settings such as `taskTimeoutMs`, can also change before
   * the retry of a failed job.
   *
   * ```ts
   * await client.set(id, { priority: 5, pointsPerSecond: 50 });
   * await client.set(id, {}, { batchRows: 500, lagMax: null });
   * ```
   *
   * @throws PolarisError WRONG_STATE, BAD_OPTION, BAD_METADATA
   */
  async set(
    id: string,
    options: Partial<Controls & Settings>,
    metadata?: { readonly [field: string]: Json },
  ): Promise<JobJson> {
    checkExact({ metadata });
    const hasOptions = metadata === undefined || Object.keys(options).length > 0;
    const body = { ...(hasOptions && { options }), ...(metadata && { metadata }) };
    return this.#submitter.warned(this.#api.send<JobJson>('PATCH', jobPath(id), { body }));
  }

  /**
   * Changes the title and labels of a job, even a finished one.
   *
   * ```ts
   * await client.label(id, { title: 'March invoices', labels: { team: 'billing', draft: null } });
   * ```
   *
   * @throws PolarisError BAD_LABEL
   */
  label(id: string, changes: JobChanges): Promise<JobJson> {
    return this.#api.send('PATCH', jobPath(id), { body: { ...changes } });
  }

  /**
   * Returns the failed and uncertain ranges of a job with worker, time and error, and those that have attempts left.
   *
   * ```ts
   * for (const { start, end, error } of (await client.failures(id)).failed) console.log(start, end, error);
   * ```
   */
  failures(id: string, options: FailuresOptions = {}): Promise<FailuresJson> {
    const { input = false, limit, range, count, from, groups = false, reexecuted = false } = options;
    const query = queryText({
      input: input || undefined,
      limit,
      range: range?.join(':'),
      count,
      from,
      groups: groups || undefined,
      reexecuted: reexecuted || undefined,
    });
    return this.#api.get(`${jobPath(id)}/failures${query}`);
  }

  /**
   * Yields what the tasks of a job printed: in the order of time, one attempt after the other with `failed`, and by
   * their points with `range`. Lines with the stream `notice` say what is missing.
   *
   * ```ts
   * for await (const { text } of client.logs(id, { follow: true })) console.log(text);
   * ```
   */
  logs(id: string, options: LogOptions = {}): AsyncGenerator<OutputLineJson, void, void> {
    return jobLogs(this.#api, id, options);
  }

  /**
   * Cancels a job permanently; completed points stay acknowledged.
   *
   * ```ts
   * await client.cancel(id);
   * ```
   *
   * @throws PolarisError WRONG_STATE if it has ended
   */
  cancel(id: string): Promise<JobJson> {
    return this.#control(id, 'cancel');
  }

  /**
   * Deletes a finished job with the data that only it holds. Its `map` or `polaris run` then needs `again`.
   *
   * ```ts
   * await client.deleteJob(id);
   * ```
   *
   * @throws PolarisError WRONG_STATE if it has not ended, or an open job waits for it or reads its result
   */
  async deleteJob(id: string): Promise<JobJson> {
    // Resolve the full id first. A retry must find the already deleted job, which a prefix does not.
    const job = await this.show(id);
    return this.#api.send('DELETE', jobPath(job.id));
  }

  /**
   * Pauses, resumes, cancels, retries or deletes many jobs, and returns one result for each. A refused job does not
   * stop the others.
   *
   * ```ts
   * const results = await client.actOnJobs('cancel', { labels: { batch: '42' } });
   * ```
   *
   * @throws PolarisError NOT_FOUND if no job has the labels; UNREACHABLE or FORBIDDEN, in which case some jobs may have
   *   been changed
   */
  actOnJobs(action: BulkAction, selection: JobSelection): Promise<readonly ActionResult[]> {
    return arrayOf(actOnEach(this, action, selection));
  }

  /**
   * Lists all workers by id.
   *
   * ```ts
   * const busy = (await client.workers()).filter(({ busy }) => busy > 0);
   * ```
   */
  workers(): Promise<readonly WorkerJson[]> {
    return this.#api.list('workers');
  }

  /**
   * Drains a worker: it returns its tasks and gets no new ones. With `draining: false` it gets tasks again. Resolves
   * once the worker knows.
   *
   * ```ts
   * await client.drainWorker('n2');
   * ```
   */
  drainWorker(id: string, draining = true): Promise<WorkerJson> {
    return this.#api.send('POST', `/v1/workers/${encodeURIComponent(id)}/drain`, { body: { draining } });
  }

  /**
   * Lists all schedules by key.
   *
   * ```ts
   * const keys = (await client.schedules()).map(({ key }) => key);
   * ```
   */
  schedules(): Promise<readonly ScheduleJson[]> {
    return this.#api.list('schedules');
  }

  /**
   * Returns one schedule.
   *
   * ```ts
   * const schedule = await client.schedule('nightly');
   * ```
   *
   * @throws PolarisError NOT_FOUND
   */
  schedule(key: string): Promise<ScheduleJson> {
    return this.#api.get(schedulePath(key));
  }

  /**
   * Creates or replaces the schedule with this key.
   *
   * ```ts
   * await client.putSchedule('nightly', { cron: '0 3 * * *', job: { name: 'mail', start: 0, end: 1000 } });
   * ```
   *
   * @throws PolarisError as `submit`
   */
  async putSchedule(
    key: string,
    schedule: ScheduleRequest | CodeSchedule,
    options: ReportOptions = {},
  ): Promise<ScheduleJson> {
    checkExact(schedule.job ?? {});
    const put = (body: object) =>
      this.#submitter.warned(this.#api.send<ScheduleJson>('PUT', schedulePath(key), { body }));
    if (schedule.job?.code === undefined) return put(schedule);
    const { code, ...job } = await jobWithArchive(schedule.job);
    return sendWithCode(this.#api, code, options, (named) =>
      put({ ...schedule, job: { ...job, ...newJobCode(job, code, named) } }),
    );
  }

  /**
   * Removes a schedule; the jobs that it submitted stay.
   *
   * ```ts
   * await client.dropSchedule('nightly');
   * ```
   *
   * @throws PolarisError NOT_FOUND
   */
  async dropSchedule(key: string): Promise<void> {
    await this.#api.drop(schedulePath(key));
  }

  /**
   * Lists who changed what, when and from where, newest first; for administrators.
   *
   * ```ts
   * const cancelled = await client.audit({ action: 'job cancel', limit: 10 });
   * ```
   */
  audit({ limit = PAGE_ITEMS_DEFAULT, ...filter }: AuditOptions = {}): Promise<readonly AuditJson[]> {
    return this.#api.list('audit', { limit, filter });
  }

  /**
   * Returns the cluster's leader, members and workers according to one node, or with `from` to the leader.
   *
   * ```ts
   * const { leader, members } = await client.cluster();
   * ```
   */
  cluster({ from, signal }: { readonly from?: 'leader'; readonly signal?: AbortSignal } = {}): Promise<ClusterStatus> {
    return this.#api.get(from === 'leader' ? '/v1/cluster?from=leader' : '/v1/cluster', { signal });
  }

  /**
   * Returns id and address of the node that answers.
   *
   * ```ts
   * const { id: node, address } = await client.node();
   * ```
   */
  node(): Promise<NodeJson> {
    return this.#api.get('/v1/node');
  }

  /**
   * Adds a node as a learner. Unless `promote` is false it becomes a voter once it has caught up.
   *
   * ```ts
   * await client.addMember(await new PolarisClient({ urls: ['http://10.0.0.4:7070'] }).node());
   * ```
   */
  addMember(member: NodeJson & { readonly promote?: boolean }): Promise<ClusterStatus> {
    return this.#api.send('POST', '/v1/cluster/members', { body: member });
  }

  /**
   * Removes a member permanently.
   *
   * ```ts
   * await client.removeMember('n3');
   * ```
   *
   * @param options `force` removes it even if other voters do not yet have copies of all its data.
   * @throws PolarisError BLOBS_MOVING without `force`
   */
  removeMember(id: string, { force = false } = {}): Promise<ClusterStatus> {
    const query = force ? '?force=true' : '';
    return this.#api.send('DELETE', `/v1/cluster/members/${encodeURIComponent(id)}${query}`);
  }

  /**
   * Makes a learner that has caught up a voter.
   *
   * ```ts
   * await client.promoteMember('n4');
   * ```
   */
  promoteMember(id: string): Promise<ClusterStatus> {
    return this.#api.send('POST', `/v1/cluster/members/${encodeURIComponent(id)}/promote`);
  }

  /**
   * Starts a transfer of leadership to the voter `to`. Resolves before it is complete; see `cluster`.
   *
   * ```ts
   * await client.transfer('n2');
   * ```
   */
  transfer(to: string): Promise<ClusterStatus> {
    return this.#api.send('POST', '/v1/cluster/transfer', { body: { to } });
  }

  /**
   * Returns the limits of the cluster that can be changed.
   *
   * ```ts
   * const { openJobs } = await client.limits();
   * ```
   */
  limits(): Promise<ClusterLimits> {
    return this.#api.get('/v1/cluster/limits');
  }

  /**
   * Changes some limits of the cluster, and returns all.
   *
   * ```ts
   * await client.setLimits({ finishedDays: 30 });
   * ```
   */
  setLimits(changes: Partial<ClusterLimits>): Promise<ClusterLimits> {
    return this.#api.send('PATCH', '/v1/cluster/limits', { body: changes });
  }

  /**
   * Lists the job types of the leader and of all workers, by name.
   *
   * ```ts
   * const names = (await client.jobTypes()).map(({ name }) => name);
   * ```
   */
  jobTypes(options: { readonly timeoutMs?: number } = {}): Promise<readonly JobTypeJson[]> {
    return this.#api.list('job-types', { ...options, field: 'jobTypes' });
  }

  /**
   * Makes the cluster forget that a job type has asked for approvals.
   *
   * ```ts
   * await client.forgetType('mail');
   * ```
   *
   * @throws PolarisError WRONG_STATE while a node has code that asks for them, NOT_FOUND
   */
  async forgetType(name: string): Promise<void> {
    await this.#api.send('DELETE', `/v1/job-types/${encodeURIComponent(name)}`);
  }

  /**
   * Returns a backup of the cluster with all its data, for `polaris cluster restore`. With `stateOnly`, it has no data.
   * With `partial`, data that no node has is left out.
   *
   * ```ts
   * await writeFile('polaris.backup', await client.backup());
   * ```
   *
   * @throws PolarisError BLOB_MISSING names what has lost data; BLOB_TOO_LARGE above 1 GiB, which needs the command line
   */
  async backup(options: { readonly stateOnly?: boolean; readonly partial?: boolean } = {}): Promise<Uint8Array> {
    if (options.stateOnly === true) return this.#api.bytes('/v1/cluster/backup', BACKUP_WAIT_MS);
    const { wholeBackup } = await import('./backup/whole-backup.ts');
    return wholeBackup(this, options.partial === true);
  }

  /**
   * Streams a blob that the state in a backup refers to, from byte `start`: a dataset or an output as it is stored.
   *
   * ```ts
   * const { body } = await client.backupBlob(hash);
   * ```
   *
   * @throws PolarisError BLOB_MISSING if it was deleted after the backup, TRANSFER_BROKEN
   */
  backupBlob(hash: string, start = 0): Promise<Content> {
    return resumedBlob((received) =>
      this.#api.download(
        { path: `/v1/cluster/backup/blobs/${hash}?start=${start + received}` },
        withHeader('polaris-bytes'),
      ),
    );
  }

  // The methods below use apache-arrow, which is loaded by their first call.

  /**
   * Stores rows, columns such as `{ id: [1, 2] }`, or an Arrow table as the dataset `name`.
   *
   * ```ts
   * await client.store('users', [{ id: 1, email: 'a@example.com' }, { id: 2, email: 'b@example.com' }]);
   * ```
   *
   * @throws PolarisError BAD_DATA if there are no columns or their lengths differ; DATASET_CONFLICT with `ifVersion`
   */
  store(name: string, table: TableLike, options?: KeepOptions): Promise<DatasetJson>;
  /** Stores a table under `options.name`, or under a random UUID, which is the `name` in the returned value. */
  store(table: TableLike, options?: StoreOptions): Promise<DatasetJson>;
  store(
    first: string | TableLike,
    second: TableLike | StoreOptions = {},
    third: KeepOptions = {},
  ): Promise<DatasetJson> {
    if (typeof first !== 'string') return storeTable(this.datasets, first, second as StoreOptions);
    return storeTable(this.datasets, second as TableLike, { ...third, name: first });
  }

  /**
   * Stores many tables by name, up to 100 per request.
   *
   * ```ts
   * await client.storeBatch({ spain: { id: [1, 2] }, italy: { id: [3] } });
   * ```
   *
   * @throws StoreBatchError if any table could not be stored; it lists the stored and the failed ones
   */
  storeBatch(
    tables: ReadonlyMap<string, TableLike> | { readonly [name: string]: TableLike },
    options: KeepOptions = {},
  ): Promise<ReadonlyMap<string, DatasetJson>> {
    return storeTables(this.#api, tables, options);
  }

  /**
   * Loads a dataset into memory.
   *
   * ```ts
   * const emails = (await client.load('users')).getChild('email');
   * ```
   *
   * @throws PolarisError NOT_FOUND
   */
  load(name: string, options: ReadOptions = {}): Promise<Table> {
    return loadTable(() => this.loadStream(name, options));
  }

  /**
   * Streams the record batches of a dataset that may be larger than memory.
   *
   * ```ts
   * for await (const batch of client.loadStream('users')) console.log(batch.numRows);
   * ```
   *
   * @throws PolarisError NOT_FOUND, TRANSFER_BROKEN
   */
  async *loadStream(name: string, options: ReadOptions = {}): AsyncGenerator<RecordBatch, void, void> {
    yield* countedBatches(`"${name}"`, await this.datasets.get(name, { ...options, accept: MEDIA_TYPES.arrow }));
  }

  /**
   * Runs a SELECT over datasets and returns the rows.
   *
   * ```ts
   * const table = await client.query('SELECT country, count(*) AS users FROM users GROUP BY country');
   * ```
   *
   * @throws PolarisError BAD_QUERY, NOT_FOUND for a dataset, QUERY_TOO_LARGE, TIMED_OUT
   */
  query(sql: string, options: QueryOptions = {}): Promise<Table> {
    return this.queries.table(sql, options);
  }

  /**
   * Like `query`, but streams record batches.
   *
   * ```ts
   * for await (const batch of client.queryStream('SELECT id FROM users')) console.log(batch.numRows);
   * ```
   *
   * @throws PolarisError as `query`, TRANSFER_BROKEN
   */
  queryStream(sql: string, options: QueryOptions = {}): AsyncGenerator<RecordBatch, void, void> {
    return this.queries.batches(sql, options);
  }

  /**
   * Checks all nodes of `urls` at once. Never rejects: a node that cannot be reached is not ready.
   *
   * ```ts
   * const { ready } = await client.healthCheck();
   * ```
   */
  healthCheck(): Promise<Health> {
    return healthOf(this.#api.nodes);
  }

  /**
   * Returns the counters of one node's cache for data that is stored on other nodes or in S3.
   *
   * ```ts
   * const { hits, misses } = await client.cacheStats();
   * ```
   */
  cacheStats(): Promise<CacheJson> {
    return this.#api.get('/v1/cache');
  }

  /**
   * Returns how full the disks are, for each node that responds.
   *
   * ```ts
   * for (const { node, roomBytes } of await client.disks()) console.log(node, roomBytes);
   * ```
   */
  async disks(): Promise<readonly DiskJson[]> {
    return (await this.#api.get<DisksJson>('/v1/cluster/disks')).disks;
  }

  /**
   * Polls a job until it is done, failed or cancelled, and returns it. Its field `succeeded` says whether all is well.
   *
   * ```ts
   * const { succeeded } = await client.wait(id, { timeoutMs: 60_000 });
   * ```
   *
   * @throws PolarisError TIMED_OUT after `timeoutMs`; with `row`, BAD_RANGE if the job will never have it, and
   *   FAILED_RANGES if it has failed, or a partition has failed before it
   */
  wait(id: string, options: WaitOptions = {}): Promise<JobJson> {
    return waitForJob(this, this.#api, id, options);
  }

  async #control(id: string, action: JobAction, body?: object): Promise<JobJson> {
    const checkAim = async (refusal: PolarisError): Promise<JobJson> => {
      const job = await this.show(id);
      if (AIM[action]?.includes(job.state) === false) throw refusal;
      return job;
    };
    return this.#api.send('POST', `${jobPath(id)}/${action}`, { body, ifUnsure: { WRONG_STATE: checkAim } });
  }
}

function schedulePath(key: string): string {
  return `/v1/schedules/${encodeURIComponent(key)}`;
}
