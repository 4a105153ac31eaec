/**
 * Submitter: submits jobs with their code, alone or in batches, and passes on the warnings of the cluster.
 *
 * Invariants:
 * - a job has its id before the first attempt, so a repeated request creates no second job;
 * - if the cluster becomes unavailable during a submit, the error names each job that may exist.
 */

import { PolarisError } from '../../base/errors.ts';
import { MASTER_CALL_MS } from '../../base/limits.ts';
import { readTraceparent } from '../../base/services/traceparent.ts';
import { JOBS_PER_REQUEST_MAX, type JobJson, type SubmitResultJson } from '../../protocol/api/jobs.ts';
import { REUSE_WAIT_MS } from '../../protocol/api/reuse.ts';
import {
  jobsWithArchives,
  jobWithArchive,
  type NamingCode,
  newJobCode,
  sendBatchWithCode,
  sendWithCode,
} from '../code/code-sender.ts';
import { errorIn } from '../transport/answers.ts';
import type { Api } from '../transport/api.ts';
import { CallQueue } from '../transport/call-queue.ts';
import { bodiesOf } from '../transport/exchange.ts';
import { checkExact } from './exact-metadata.ts';
import type { ReportOptions, SubmitRequest, SubmitResult, TraceOptions, WithCode } from './submit-options.ts';

/**
 * Retry options for comparing rows. The long timeout applies to an overloaded node, but not to a leaderless cluster.
 */
export const COMPARING = { isLong: true, timeoutMs: REUSE_WAIT_MS, lasting: ['OVERLOADED'] } as const;

/** Submits that archive and upload their code at once. The later ones then find that code in the cluster. */
const CODE_SUBMITS_MAX = 16;

/** A submit has failed, but some of its jobs may have been created. Submitting them again with their ids is safe. */
export class UnsureSubmitError extends PolarisError {
  /** The ids of the jobs that may exist. For a batch, they are those of its first requests, in their order. */
  readonly ids: readonly string[];

  constructor(failure: PolarisError, ids: readonly string[]) {
    const jobs = ids.length === 1 ? `Job ${ids[0]}` : `The first ${ids.length} jobs`;
    super(failure.code, `${failure.detail}. ${jobs} may have been created`, { cause: failure });
    this.ids = ids;
  }
}

export class Submitter {
  readonly #withCode = new CallQueue(CODE_SUBMITS_MAX);
  readonly #api: Api;
  readonly #onWarning: (warning: string) => void;

  constructor(api: Api, onWarning: (warning: string) => void) {
    this.#api = api;
    this.#onWarning = onWarning;
  }

  async submit(
    request: SubmitRequest | WithCode<SubmitRequest>,
    options: TraceOptions & ReportOptions,
  ): Promise<JobJson> {
    checkExact(request);
    // The caller may change its object while the call is queued.
    const copy = { ...request };
    const submit = () => this.#submit(copy, options);
    return request.code === undefined ? submit() : this.#withCode.run(submit);
  }

  async #submit(
    request: SubmitRequest | WithCode<SubmitRequest>,
    options: TraceOptions & ReportOptions,
  ): Promise<JobJson> {
    const id = request.id ?? crypto.randomUUID();
    const { code, ...job } = await jobWithArchive(request);
    const isPlanned = job.start === undefined && job.points === undefined && job.input === undefined;
    // The leader sets up the Master of a sent type before it answers.
    const isLong = isPlanned || code?.manifest.description?.overseen === true;
    const long =
      job.reuse !== undefined ? COMPARING : isLong ? { isLong, timeoutMs: this.#api.timeoutMs + MASTER_CALL_MS } : {};
    let unsureIds: readonly string[] = [];
    const onUnknownOutcome = (): void => {
      unsureIds = [id];
    };
    const call = { headers: headersOf(options), onUnknownOutcome, ...long };
    return sendWithCode(this.#api, code, options, (named) =>
      this.warned<JobJson>(
        this.#api.send('POST', '/v1/jobs', { ...call, body: { ...job, id, ...newJobCode(job, code, named) } }),
      ),
    ).catch((thrown: unknown) => failSubmit(thrown, unsureIds));
  }

  async submitBatch(
    requests: readonly (SubmitRequest | WithCode<SubmitRequest>)[],
    trace: TraceOptions,
  ): Promise<readonly SubmitResult[]> {
    for (const [at, request] of requests.entries()) checkExact(request, `jobs.${at}.metadata`);
    const archived = await jobsWithArchives(requests);
    const jobs = archived.map((job) => ({ ...job, id: job.id ?? crypto.randomUUID() }));
    const results: SubmitResult[] = [];
    for (const body of bodiesOf(jobs, JOBS_PER_REQUEST_MAX, (job) => ({ ...job, code: job.code?.version }))) {
      let sentCount = results.length;
      const onUnknownOutcome = (): void => {
        sentCount = results.length + body.length;
      };
      const submit = async (named: readonly NamingCode<SubmitRequest>[]) => {
        const answers = await this.#submitMany(named, trace, onUnknownOutcome);
        // An upload of missing code may follow, and fail.
        sentCount = results.length + body.length;
        return answers;
      };
      const sentIds = () => jobs.slice(0, sentCount).map(({ id }) => id);
      results.push(
        ...(await sendBatchWithCode(this.#api, body, submit).catch((thrown) => failSubmit(thrown, sentIds()))),
      );
    }
    this.#warn(results);
    return results;
  }

  /** Resolves with the answer, after passing on its warnings. */
  async warned<T extends Pick<JobJson, 'warnings'>>(request: Promise<T>): Promise<T> {
    const answer = await request;
    this.#warn([answer]);
    return answer;
  }

  /** Emits each warning once, since the jobs of a batch often have the same one. */
  #warn(answers: readonly Pick<JobJson, 'warnings'>[]): void {
    for (const warning of new Set(answers.flatMap(({ warnings = [] }) => warnings))) this.#onWarning(warning);
  }

  async #submitMany(
    jobs: readonly NamingCode<SubmitRequest>[],
    trace: TraceOptions,
    onUnknownOutcome: () => void,
  ): Promise<readonly SubmitResult[]> {
    const answer = await this.#api.send<{ readonly results: readonly SubmitResultJson[] }>('POST', '/v1/jobs/batch', {
      body: { jobs },
      headers: headersOf(trace),
      onUnknownOutcome,
    });
    return answer.results.map(({ problem, ...result }) => ({
      ...result,
      error: problem === null ? null : errorIn(problem, problem.status, 'the leader'),
    }));
  }
}

/** An error that is not retryable refuses the request itself, and has refused any earlier attempt too. */
function failSubmit(thrown: unknown, unsureIds: readonly string[]): never {
  const isUnsure = thrown instanceof PolarisError && thrown.row.retry && unsureIds.length > 0;
  throw isUnsure ? new UnsureSubmitError(thrown, unsureIds) : thrown;
}

function headersOf({ traceparent }: TraceOptions): Readonly<Record<string, string>> {
  const valid = readTraceparent(traceparent);
  return valid === undefined ? {} : { traceparent: valid };
}
