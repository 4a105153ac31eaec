/**
 * PolarisClient: the HTTP API as methods, with retries over several nodes.
 *
 * Retries are safe because each write carries its own identity: a submit has its id before the first attempt, and pausing a
 * paused job changes nothing.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import type { RecordBatch, Table } from 'apache-arrow';
import { PolarisError } from '../base/errors.ts';
import { hasCode, unless } from '../base/expected-errors.ts';
import { CLIENT_TIMEOUT_MS, MASTER_CALL_MS, PAGE_ITEMS_DEFAULT, SNAPSHOT_TRANSFER_MS_MAX } from '../base/limits.ts';
import { readTraceparent } from '../base/traceparent.ts';
import type { Json } from '../base/types.ts';
import type { AuditJson } from '../protocol/api/audit.ts';
import type { CacheJson, ClusterStatus, DiskJson, DisksJson, NodeJson, WorkerJson } from '../protocol/api/cluster.ts';
import type { DatasetJson } from '../protocol/api/datasets.ts';
import type { LiveEvent } from '../protocol/api/events.ts';
import type { BulkAction } from '../protocol/api/job-actions.ts';
import type { JobMapJson } from '../protocol/api/job-map.ts';
import type { JobTypeJson } from '../protocol/api/job-types.ts';
import type {
  AnswersJson,
  FailuresJson,
  JobJson,
  NamedRequest,
  RangeJson,
  RangesJson,
  ScheduleJson,
  VerifyJson,
} from '../protocol/api/jobs.ts';
import { JOBS_PER_REQUEST_MAX, type SubmitResultJson } from '../protocol/api/jobs.ts';
import { MEDIA_TYPES } from '../protocol/api/media-types.ts';
import type { OutputLineJson } from '../protocol/api/output-lines.ts';
import type { PartitionJson, PartitionsJson } from '../protocol/api/partitions.ts';
import { type CompareRequest, type ComparisonJson, REUSE_WAIT_MS } from '../protocol/api/reuse.ts';
import type { ClusterLimits } from '../state/model/cluster-limits.ts';
import type { Controls, JobState, Settings } from '../state/model/job-types.ts';
import { hasCause } from '../state/model/reasons.ts';
import { AccessTokens } from './access-tokens.ts';
import { type ActionResult, actOnEach, type JobSelection } from './bulk-actions.ts';
import { CodeSender, type NamingCode, packedFor, packedJob, packedJobs } from './code/code-sender.ts';
import type { CodeOptions, CodeSource } from './code/code-source.ts';
import { Datasets, type KeepOptions, type ReadOptions } from './datasets.ts';
import { type EventsOptions, followEvents } from './events.ts';
import { type Health, healthOf } from './health.ts';
import { jobLogs, type LogOptions } from './job-logs.ts';
import { Keys } from './keys.ts';
import type { MapItemsOptions } from './map/map-call.ts';
import { type Items, isItems, mapItems } from './map/map-items.ts';
import { NamedLimits } from './named-limits.ts';
import { Namespaces } from './namespaces.ts';
import { Queries, type QueryOptions } from './query.ts';
import { Results } from './results.ts';
import { isRowDone } from './row-wait.ts';
import { Streams } from './streams.ts';
import { checkExact } from './submit/exact-metadata.ts';
import type { SubmitOptions } from './submit/submit-options.ts';
import type { TableLike } from './table-like.ts';
import { type StoreOptions, storeTable, storeTables } from './tables.ts';
import { errorIn, queryText } from './transport/answers.ts';
import { Api, jobPath, UNSUPPORTED } from './transport/api.ts';
import { type Content, withHeader } from './transport/download.ts';
import type { Relocate, TlsOptions } from './transport/endpoint.ts';
import { bodiesOf } from './transport/exchange.ts';
import { resumedBlob } from './transport/resumed.ts';
import { arrayOf, countedBatches, loadTable } from './whole-reads.ts';

export type { SubmitOptions };

/** Time for a backup over HTTP: the largest snapshot over the slowest connection that is supported. */
const BACKUP_WAIT_MS = SNAPSHOT_TRANSFER_MS_MAX;
/** Poll interval of `wait`. */
const WATCH_INTERVAL_MS = 250;
/** The tasks of a job that has paused itself still report their last points. `wait` gives them so long, since a call may hang. */
const LAST_REPORTS_MS = 5_000;

export interface ClientOptions {
  /** Base URLs of nodes, such as `http://127.0.0.1:7070`. Any node answers all requests; several URLs survive its loss. */
  readonly urls: readonly string[];
  /** Time limit of one call with all its retries, in milliseconds; 15,000 by default. A plan of a Master may take 30 s more. */
  readonly timeoutMs?: number;
  /** Certificates for `https://` URLs. */
  readonly tls?: TlsOptions | undefined;
  /** Secret of an access token, for a cluster that requires one. */
  readonly token?: string | undefined;
  /** Administrators, and clients of a cluster without tokens, may name the namespace of jobs, schedules and datasets; `default` by default. */
  readonly namespace?: string | undefined;
  /** Gets the `warnings` of submits, schedules and `set`; by default `process.emitWarning`, which prints them. */
  readonly onWarning?: (warning: string) => void;
}

/** A job over an explicit range. */
export interface JobRequest {
  /** Name of the job type, such as `exec`. */
  readonly name: string;
  /** With `exec`, this folder is sent with the job, and its programs run in it. */
  readonly code?: CodeOptions['code'];
  /** First point. */
  readonly start: number;
  /** End of the range, exclusive. */
  readonly end: number;
  /** Input for the job type; `{}` by default. */
  readonly metadata?: { readonly [key: string]: Json };
  /** Job options such as `{ commitEvery: 10 }`; the others keep their defaults. */
  readonly options?: SubmitOptions;
  /** What the job is for, in a few words. Title and labels can change later, and are no part of the specification. */
  readonly title?: string | null;
  /** Labels to find the job by, such as `{ team: 'growth' }`. */
  readonly labels?: { readonly [key: string]: string };
}

/** What is left out stays as it is. */
export interface JobChanges {
  /** Null removes the title. */
  readonly title?: string | null;
  /** Null removes a label. */
  readonly labels?: { readonly [key: string]: string | null };
}

/** A job to submit. */
export interface SubmitRequest extends Omit<JobRequest, 'start' | 'end'> {
  /** First point. With `input`, or if the Master of the job type plans, `start` and `end` may both be omitted. */
  readonly start?: number;
  /** End of the range, exclusive. */
  readonly end?: number;
  /** Up to 100,000 points, half-open ranges and steps, such as `1,5,9:100:10`, take the place of `start` and `end`. */
  readonly points?: string;
  /**
   * Name of the input, a dataset or a stream: point p is its row p. The job keeps this version even if the dataset is replaced. Over a
   * stream it works further rows as they come, until the stream is sealed.
   */
  readonly input?: string;
  /** Where a job over a stream begins: at a row, at the first that is left (the default), or at the next one that is appended. */
  readonly from?: number | 'first' | 'end';
  /** UUIDv4 of the job; random by default. Submitting the same job with the same id again returns the existing job. */
  readonly id?: string;
  /**
   * Id of an earlier job of the same type. Rows of the input that it has done start as done, with its answers. If it has rows left, it is
   * cancelled, and this job works them. Neither code nor metadata are compared.
   */
  readonly reuse?: string;
  /** Name of a dataset with one text for each row of the input, such as a digest of the files that it names. Rows with other texts differ. */
  readonly files?: string;
  /** With `reuse`, the spelling of numbers and dates does not count, nor do columns and files that only one of the jobs has. */
  readonly loose?: boolean;
  /** Makes the job the newest one of a named run. */
  readonly named?: NamedRequest;
}

/** A request whose code names the job: a file with a default export, `FILE:NAME`, or the folder of a job type. */
export type WithCode<Request> = Omit<Request, 'name' | 'code'> & {
  readonly name?: undefined;
  readonly code: NonNullable<CodeOptions['code']>;
};

/** A call that compares rows waits for its turn, but not for a cluster without a leader. */
const COMPARING = { isLong: true, timeoutMs: REUSE_WAIT_MS, lasting: ['OVERLOADED'] } as const;

export interface TraceOptions {
  /** W3C Trace Context, such as `00-4bf92f3577b34da6a3ce929d0e0e4736-00f067aa0ba902b7-01`. Job code gets it; an invalid one is ignored. */
  readonly traceparent?: string | undefined;
}

/** What became of one of many submits. */
export interface SubmitResult {
  readonly id: string;
  /** This is false if the job exists already, or was refused. */
  readonly created: boolean;
  /** Why it was refused; null if it was not. */
  readonly error: PolarisError | null;
  /** These are the warnings that `submit` would give. Absent: none. */
  readonly warnings?: readonly string[];
}

/** A job that is submitted on a cron schedule. */
export interface ScheduleRequest {
  /** Minute, hour, day, month and weekday, such as `0 3 * * *` for every night at 3; a sixth field in front is seconds. */
  readonly cron: string;
  /** IANA time zone of `cron`, such as `Europe/Berlin`; `UTC` by default. */
  readonly timeZone?: string;
  /** The job to submit each time. Without `start` and `end`, the Master of its job type plans each run. */
  readonly job: Omit<JobRequest, 'start' | 'end'> & Partial<Pick<JobRequest, 'start' | 'end'>>;
}

type CodeSchedule = Omit<ScheduleRequest, 'job'> & { readonly job: WithCode<ScheduleRequest['job']> };
type ReportOptions = Pick<CodeOptions, 'onCode'>;

export interface ListOptions {
  /** Maximum number of jobs; 100 by default. */
  readonly limit?: number;
  /** The list has only jobs in this state, or in one of these. */
  readonly state?: JobState | readonly JobState[];
  /** The list has only jobs of this job type. */
  readonly name?: string;
  /** The list has only jobs with all of these labels. */
  readonly labels?: { readonly [key: string]: string };
  /** ISO 8601: only jobs that were submitted since then. */
  readonly since?: string;
  /** ISO 8601: only jobs that were submitted before. */
  readonly until?: string;
  /** The list has only jobs whose id begins with each of these words, or whose job type, title or labels have it; in any case. */
  readonly search?: string;
  /** The list has only jobs whose Master or `onDone` has yet to accept a notice. */
  readonly notices?: 'undelivered';
}

export interface MapOptions {
  /** The answer covers only `[start, end)`; the whole job by default. */
  readonly start?: number | undefined;
  readonly end?: number | undefined;
  /** 500 by default, and 2,000 at most. */
  readonly buckets?: number | undefined;
  /** `local` may be a second old, and costs least; `linearizable` by default. */
  readonly consistency?: 'linearizable' | 'local' | undefined;
  readonly signal?: AbortSignal | undefined;
}

export interface AuditOptions {
  /** The newest ones; 100 by default. */
  readonly limit?: number | undefined;
  /** ISO 8601: only changes since then. */
  readonly since?: string | undefined;
  /** Name or id of an access token. */
  readonly token?: string | undefined;
  /** The action is one such as `job cancel`, or `job` for all changes of jobs. */
  readonly action?: string | undefined;
  /** Id or name of what was changed. */
  readonly object?: string | undefined;
}

export interface RetryOptions extends CodeOptions {
  /** Only points in `[start, end)` are retried; the whole job by default. */
  readonly range?: RangeJson;
  /** Uncertain points are retried too, and may then take effect twice; false by default. */
  readonly uncertain?: boolean;
}

export interface WaitOptions {
  /** Returns the job as soon as this row is done; with partitions, when all have applied it. */
  readonly row?: number;
  /** Time limit in milliseconds; none by default. */
  readonly timeoutMs?: number;
  /** This is called with the job at each look, including the last. A promise is awaited. */
  readonly onLook?: (job: JobJson) => void | Promise<void>;
  /** Resolves when to look again, after `waitMs` at most. By default the job is looked at every 250 ms. */
  readonly changed?: ((waitMs: number) => Promise<void>) | undefined;
  /**
   * Also returns a job that only a user can let continue: one that paused itself, with the cause in `reason`, because too
   * many points failed or the job that it follows did not succeed; and a pending one that follows a job which paused
   * itself. A job that a user paused is waited for. False by default.
   */
  readonly untilStalled?: boolean;
  /** Aborts the wait; the call rejects with the signal's reason. The job continues. */
  readonly signal?: AbortSignal;
}

export interface FailuresOptions {
  /** Add the input row of each point, or with `first` of the first point of each range; false by default. */
  readonly input?: boolean | 'first';
  /** Only so many ranges of each list get their input; all by default. */
  readonly limit?: number;
  /** Only the ranges with some of these points are listed. */
  readonly range?: RangeJson;
  /** At most so many failed ranges are listed, up to 9,999; all by default. Older nodes send all, which are few. */
  readonly count?: number;
  /** `next` of the previous page. */
  readonly from?: number;
  /** Only the first failed range of each kind of error is listed, with its `group`; false by default. Older nodes send all. */
  readonly groups?: boolean;
  /** Only the ranges that may have run twice are listed; false by default. Older nodes refuse it. */
  readonly reexecuted?: boolean;
}

type JobAction = 'pause' | 'resume' | 'cancel' | 'approve' | 'retry' | 'skip';

/** Jobs of a chain that each look at a waiting job follows, one request each. */
const FOLLOWED_MAX = 16;
const FINISHED: readonly JobState[] = ['done', 'failed', 'cancelled'];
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
 * Methods retry on another node if one fails, within `timeoutMs`. They reject with a `PolarisError`, whose `code` is one of
 * the documented error codes: `UNREACHABLE`, `NO_LEADER` or `TIMED_OUT` if no node answered, and otherwise the code of the
 * server. Job ids may be shortened to their first characters if those are unique.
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
  readonly #code: CodeSender;
  readonly #onWarning: (warning: string) => void;

  /** @param relocate for the command line, whose node of a run moves between processes */
  constructor(options: ClientOptions, relocate?: Relocate) {
    this.#onWarning = options.onWarning ?? ((warning) => process.emitWarning(warning, 'PolarisWarning'));
    const { tls, token, namespace } = options;
    const api = new Api(options.urls, options.timeoutMs ?? CLIENT_TIMEOUT_MS, { tls, token, namespace }, relocate);
    this.#api = api;
    this.datasets = new Datasets(api);
    this.streams = new Streams(api);
    this.namedLimits = new NamedLimits(api);
    this.keys = new Keys(api);
    this.queries = new Queries(api);
    this.results = new Results(api);
    this.tokens = new AccessTokens(api);
    this.namespaces = new Namespaces(api);
    this.#code = new CodeSender(api);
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
   * Submits a job and returns it. If a job with this id exists and is the same, returns that one. `warnings` of the answer are
   * those of the job type's preflight, and one about a password in the metadata.
   *
   * ```ts
   * const { id } = await client.submit({ name: 'mail', start: 0, end: 1000, metadata: { template: 'welcome' } });
   * await client.submit({ code: './score.ts', input: 'customers' });
   * ```
   *
   * @throws PolarisError SPEC_CONFLICT if the id belongs to a different job; UNKNOWN_JOB_TYPE, BAD_METADATA, BAD_OPTION or
   * BAD_RANGE if the request is invalid; BAD_CODE with file and line, CODE_TOO_LARGE
   */
  async submit(
    request: SubmitRequest | WithCode<SubmitRequest>,
    options: TraceOptions & ReportOptions = {},
  ): Promise<JobJson> {
    checkExact(request.metadata);
    const id = request.id ?? crypto.randomUUID();
    const { code, ...job } = await packedJob(request);
    const isPlanned = job.start === undefined && job.points === undefined && job.input === undefined;
    // The leader sets up the Master of a sent type before it answers.
    const isLong = isPlanned || code?.manifest.description?.overseen === true;
    const long =
      job.reuse !== undefined ? COMPARING : isLong ? { isLong, timeoutMs: this.#api.timeoutMs + MASTER_CALL_MS } : {};
    const call = { headers: headersOf(options), ...long };
    return this.#code.send(code, options, (named) =>
      this.#warned<JobJson>(this.#api.send('POST', '/v1/jobs', { ...call, body: { ...job, id, ...named } })),
    );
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
   * Submits many jobs with few requests, and returns one result for each, in their order. Each needs a range, points or an input:
   * a job that its Master plans is submitted with `submit`.
   *
   * ```ts
   * const results = await client.submitBatch([{ name: 'mail', input: 'spain' }, { name: 'mail', input: 'italy' }]);
   * ```
   *
   * @throws PolarisError if a job is malformed, in which case jobs behind it are not submitted
   */
  async submitBatch(
    requests: readonly (SubmitRequest | WithCode<SubmitRequest>)[],
    trace: TraceOptions = {},
  ): Promise<readonly SubmitResult[]> {
    for (const [at, { metadata }] of requests.entries()) checkExact(metadata, [`jobs.${at}.metadata`]);
    const packed = await packedJobs(requests);
    const jobs = packed.map((job) => ({ ...job, id: job.id ?? crypto.randomUUID() }));
    const results: SubmitResult[] = [];
    for (const body of bodiesOf(jobs, JOBS_PER_REQUEST_MAX, (job) => ({ ...job, code: job.code?.version }))) {
      results.push(...(await this.#code.sendBatch(body, (named) => this.#submitMany(named, trace))));
    }
    this.#warn(results);
    return results;
  }

  async #warned<T extends Pick<JobJson, 'warnings'>>(request: Promise<T>): Promise<T> {
    const answer = await request;
    this.#warn([answer]);
    return answer;
  }

  /** The jobs of a batch often have the same warning. */
  #warn(answers: readonly Pick<JobJson, 'warnings'>[]): void {
    for (const warning of new Set(answers.flatMap(({ warnings = [] }) => warnings))) this.#onWarning(warning);
  }

  async #submitMany(jobs: readonly NamingCode<SubmitRequest>[], trace: TraceOptions): Promise<readonly SubmitResult[]> {
    const answer = await this.#api
      .send<{ readonly results: readonly SubmitResultJson[] }>('POST', '/v1/jobs/batch', {
        body: { jobs },
        headers: headersOf(trace),
      })
      .catch(unless('METHOD_NOT_ALLOWED'));
    // An older node takes one job at a time.
    if (answer === null) return Promise.all(jobs.map((job) => this.#submitAlone(job, trace)));
    return answer.results.map(({ problem, ...result }) => ({
      ...result,
      error: problem === null ? null : errorIn(problem, problem.status, 'the leader'),
    }));
  }

  async #submitAlone(job: NamingCode<SubmitRequest>, trace: TraceOptions): Promise<SubmitResult> {
    try {
      const request = this.#api.send<JobJson>('POST', '/v1/jobs', { body: job, headers: headersOf(trace) });
      return { id: (await this.#warned(request)).id, created: true, error: null };
    } catch (thrown) {
      if (!(thrown instanceof PolarisError) || thrown.row.retry) throw thrown;
      return { id: job.id ?? '', created: false, error: thrown };
    }
  }

  /**
   * Lists the jobs that fit, newest first.
   *
   * ```ts
   * const running = await client.list({ state: 'running', labels: { team: 'billing' } });
   * ```
   */
  list({ limit = PAGE_ITEMS_DEFAULT, state, labels = {}, ...filter }: ListOptions = {}): Promise<readonly JobJson[]> {
    const label = Object.entries(labels).map(([key, value]) => `${key}=${value}`);
    return this.#api.list('jobs', { limit, filter: { ...filter, state: state?.toString() || undefined, label } });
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
   * Calls a function for each item on the cluster, and yields exactly one answer for each, in their order and as they arrive:
   * `undefined` if it returns nothing, and a list as one answer. The same call continues its job after a crash, and retries
   * the items that failed.
   *
   * ```ts
   * for await (const answer of client.map('./score.ts', [{ id: 1 }, { id: 2 }])) console.log(answer);
   * ```
   *
   * @throws RowFailedError in the place of the answer; PolarisError as `submit`, WRONG_STATE if the job is cancelled or pauses itself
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
   * Yields what happens in the cluster, without an end. It goes on at another node when one is lost, and may then repeat the events of
   * one log entry; if any are missing, an event `gap` says so.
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
   * With `sink`, the sink of a finished exactly-once job is asked again. Points that it has lost become failed ones, for `retry`.
   *
   * @throws PolarisError with `sink`: WRONG_STATE if the job is open or no sink confirms it, SINK_UNREADABLE
   */
  verify(id: string, { sink = false }: { readonly sink?: boolean } = {}): Promise<VerifyJson> {
    const path = `${jobPath(id)}/verify`;
    if (!sink) return this.#api.get(path);
    return this.#api.send('POST', path, { isLong: true, timeoutMs: this.#api.timeoutMs + 2 * MASTER_CALL_MS });
  }

  /**
   * Counts the done points of a job that have no answer, and the empty fields of its answers. The node reads the whole result for that.
   *
   * ```ts
   * const { unanswered, emptyFields } = await client.answers(id);
   * ```
   *
   * @throws PolarisError JOB_NOT_FOUND
   */
  answers(id: string, { signal }: { readonly signal?: AbortSignal } = {}): Promise<AnswersJson> {
    // A large result takes minutes to read. Errors are repeated only as long as for any other call.
    const patience = { isLong: true, timeoutMs: this.#api.timeoutMs + 600_000, lasting: [] };
    return this.#api.get(`${jobPath(id)}/answers`, { ...patience, finals: UNSUPPORTED, signal });
  }

  /**
   * Reads every input row of a job with its answer and a column `error`, by default as an Arrow stream.
   *
   * ```ts
   * const { body } = await client.rows(id, { accept: 'text/csv' });
   * ```
   *
   * @throws PolarisError JOB_NOT_FOUND, NO_RESULT, NOT_ACCEPTABLE, ROWS_DROPPED, BAD_REQUEST for an input that cannot be shown
   */
  async rows(id: string, options: { readonly accept?: string; readonly signal?: AbortSignal } = {}): Promise<Content> {
    const { accept = MEDIA_TYPES.arrow, signal } = options;
    const wanted = { path: `${jobPath(id)}/rows`, headers: { accept }, signal, isLong: true, finals: UNSUPPORTED };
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
   * @throws PolarisError FORBIDDEN with the token that submitted it, WRONG_STATE if the job waits for none
   */
  approve(id: string): Promise<JobJson> {
    return this.#control(id, 'approve');
  }

  /**
   * Acknowledges what is wrong with a job. `polaris doctor` and the web page leave it out until something new goes wrong.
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
    const code = await packedFor(options.code, () => this.show(id));
    return this.#code.send(code, options, async (named) => {
      const job = await change(named);
      if (job.code?.version === code.version) return job;
      // Another client was first, or the answer is that of a node which does not know the field.
      throw new PolarisError('WRONG_STATE', `job ${job.id} is ${job.state}, and its code was not changed`);
    });
  }

  /**
   * Gives up the failed rows of a job over a stream or with partitions, permanently. `verify` lists them.
   *
   * ```ts
   * await client.skip(id, { range: [100, 200] });
   * ```
   *
   * @throws PolarisError WRONG_STATE if there are none, or the job has neither a stream nor partitions
   */
  skip(id: string, { range }: Pick<RetryOptions, 'range'> = {}): Promise<JobJson> {
    return this.#control(id, 'skip', { range });
  }

  /**
   * Changes options of an unfinished job, such as `{ parallel: 4 }`, and fields of its metadata that its job type declares
   * as settable. Null removes a field. Fields, and settings such as `taskTimeoutMs`, can also change before the retry of a failed job.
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
    checkExact(metadata);
    const hasOptions = metadata === undefined || Object.keys(options).length > 0;
    const body = { ...(hasOptions && { options }), ...(metadata && { metadata }) };
    return this.#warned(this.#api.send<JobJson>('PATCH', jobPath(id), { body }));
  }

  /**
   * Changes title and labels of a job, also of a finished one.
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
  async failures(id: string, options: FailuresOptions = {}): Promise<FailuresJson> {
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
    const ask = (text: string) => this.#api.get<FailuresJson>(`${jobPath(id)}/failures${text}`);
    try {
      return await ask(query);
    } catch (thrown) {
      // Nodes before protocol version 7 have no such parameters, and their list has the errors at least.
      const isOptional =
        input === 'first' || (input === false && range === undefined && (groups || count !== undefined));
      if (!isOptional || from !== undefined || !hasCode(thrown, 'BAD_REQUEST')) throw thrown;
      return ask('');
    }
  }

  /**
   * Yields what the tasks of a job printed: in the order of time, one attempt after the other with `failed`, and by their points
   * with `range`. Lines with the stream `notice` say what is missing.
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
    // Only the complete id finds a deleted job, as a repeated request must.
    const job = await this.show(id);
    return this.#api.send('DELETE', jobPath(job.id), { finals: UNSUPPORTED });
  }

  /**
   * Pauses, resumes, cancels, retries or deletes many jobs, and returns one result for each. A refused job does not stop the others.
   *
   * ```ts
   * const results = await client.actOnJobs('cancel', { labels: { batch: '42' } });
   * ```
   *
   * @throws PolarisError NOT_FOUND if no job has the labels; UNREACHABLE or FORBIDDEN, in which case some jobs may have been changed
   */
  async actOnJobs(action: BulkAction, selection: JobSelection): Promise<readonly ActionResult[]> {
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
   * Drains a worker: it returns its tasks and gets no new ones. With `draining: false` it gets tasks again. Resolves once
   * the worker knows.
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
    checkExact(schedule.job?.metadata);
    const put = (body: object) => this.#warned(this.#api.send<ScheduleJson>('PUT', schedulePath(key), { body }));
    if (schedule.job?.code === undefined) return put(schedule);
    const { code, ...job } = await packedJob(schedule.job);
    return this.#code.send(code, options, (named) => put({ ...schedule, job: { ...job, ...named } }));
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
   * Has the cluster forget that a job type has asked for approvals.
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
   * Returns a backup of the replicated state, for `polaris cluster restore`.
   *
   * ```ts
   * await writeFile('polaris.backup', await client.backup());
   * ```
   */
  backup(): Promise<Uint8Array> {
    return this.#api.bytes('/v1/cluster/backup', BACKUP_WAIT_MS);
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
  async backupBlob(hash: string, start = 0): Promise<Content> {
    return resumedBlob((received) =>
      this.#api.download(
        { path: `/v1/cluster/backup/blobs/${hash}?start=${start + received}` },
        withHeader('polaris-bytes'),
      ),
    );
  }

  // The methods below use apache-arrow, which is loaded by their first call.

  /**
   * Stores an Arrow table, or columns such as `{ id: [1, 2] }`, as the dataset `name`.
   *
   * ```ts
   * await client.store('users', { id: [1, 2], email: ['a@example.com', 'b@example.com'] });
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
   * Returns how full the disks of the nodes are, as far as these answer.
   *
   * ```ts
   * for (const { node, roomBytes } of await client.disks()) console.log(node, roomBytes);
   * ```
   */
  async disks(): Promise<readonly DiskJson[]> {
    return (await this.#api.get<DisksJson>('/v1/cluster/disks')).disks;
  }

  /**
   * Polls a job until it is done, failed or cancelled, and returns it.
   *
   * ```ts
   * const { state } = await client.wait(id, { timeoutMs: 60_000 });
   * ```
   *
   * @throws PolarisError TIMED_OUT after `timeoutMs`; with `row`, BAD_RANGE if the job will never have it, and FAILED_RANGES if
   * it has failed, or a partition has failed before it
   */
  async wait(id: string, options: WaitOptions = {}): Promise<JobJson> {
    const deadline = options.timeoutMs === undefined ? Number.POSITIVE_INFINITY : performance.now() + options.timeoutMs;
    const aim = options.row === undefined ? 'end' : `finish row ${options.row}`;
    let settledAt: number | undefined;
    for (;;) {
      const leftMs = deadline - performance.now();
      if (leftMs <= 0) throw new PolarisError('TIMED_OUT', `job ${id} did not ${aim} in time`);
      const timeoutMs = Math.min(this.#api.timeoutMs, leftMs);
      const job = await this.#api.get<JobJson>(jobPath(id), {
        timeoutMs,
        signal: options.signal,
        retriesUnreachable: true,
      });
      await options.onLook?.(job);
      if (options.row !== undefined && (await isRowDone(this, job, options.row))) return job;
      if (FINISHED.includes(job.state)) return job;
      if (options.untilStalled === true && (await this.#isStalled(job))) {
        settledAt ??= Math.min(performance.now() + LAST_REPORTS_MS, deadline - 2 * WATCH_INTERVAL_MS);
        if (job.progress.leased === 0 || performance.now() >= settledAt) return job;
      }
      const restMs = Math.max(0, deadline - performance.now());
      if (options.changed !== undefined) {
        await options.changed(restMs);
        continue;
      }
      const pauseMs = Math.min(WATCH_INTERVAL_MS, restMs);
      await sleep(pauseMs, undefined, { signal: options.signal });
    }
  }

  /** Whether it, or a job that it waits for, paused itself. */
  async #isStalled(job: JobJson): Promise<boolean> {
    let one = job;
    for (let followed = 0; followed < FOLLOWED_MAX; followed++) {
      if (one.state === 'paused') return !hasCause(one.reason, 'request', 'merge');
      const { after } = one.options;
      if (one.state !== 'pending' || typeof after !== 'string') return false;
      one = await this.show(after);
    }
    return false;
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

function headersOf({ traceparent }: TraceOptions): Readonly<Record<string, string>> {
  const valid = readTraceparent(traceparent);
  return valid === undefined ? {} : { traceparent: valid };
}

function schedulePath(key: string): string {
  return `/v1/schedules/${encodeURIComponent(key)}`;
}
