/**
 * POST /v1/jobs: the Master of the job type checks and plans the job, and the leader submits it.
 *
 * The node that receives the request does the Master's part if it has the job type, and the leader what is left of it.
 * Sent code is known to the leader alone. A job that exists is neither checked nor planned again.
 */

import type { FastifyReply } from 'fastify';
import { PolarisError } from '../../base/errors.ts';
import { MASTER_CALL_MS } from '../../base/limits.ts';
import type { JobJson } from '../../protocol/api/jobs.ts';
import { REUSE_WAIT_MS } from '../../protocol/api/reuse.ts';
import { readsPlainInput, typeOf } from '../../state/model/job-type.ts';
import { CODE_ERRORS, typeOfJob, withCode } from '../code/sent-code.ts';
import type { OpenResults } from '../datasets/dataset-context.ts';
import { JOB_FIELDS, json } from '../openapi/operation.ts';
import { accepted, ref, type Schema } from '../openapi/schema.ts';
import type { HttpContext } from '../request/context.ts';
import { answerOfLeader, type ForwardOptions, type JsonAnswer, onLeader } from '../request/forward.ts';
import { goneWith, type LongPollLimiter } from '../request/long-poll-limiter.ts';
import { readTable } from '../request/node-calls.ts';
import { type CheckedSubmission, parseSubmission, submissionSchema } from '../request/request-schema.ts';
import { tokenOf } from '../request/requester.ts';
import type { ReadContext } from '../request/state-reads.ts';
import { type CheckedCall, checkedRoute, type Route } from '../route/route.ts';
import { isKnown, needsPlan, startsLater, withPlan } from './job-plan.ts';
import { preflightHeaders, withForwardedPreflight, withPreflight } from './job-preflight.ts';
import { readSubmission, submitOnLeader } from './job-submission.ts';
import { untilEnded, waitSchema } from './job-wait.ts';
import { showJob } from './jobs.ts';
import { untilGone } from './reuse.ts';
import { inputWarnings, parallelWarnings, submitWarnings } from './submit-warnings.ts';

const PLANNED_EARLY = 'the job is planned now and not when it starts, because the leader does not have its Master';

type WaitingContext = ReadContext & { readonly longPolls: LongPollLimiter; readonly open: OpenResults };

type Submit = CheckedCall<WaitingContext, unknown, { readonly waitMs?: number | undefined }, unknown>;

/** The errors of every route that checks a job as a submit does. */
export const SUBMIT_ERRORS = [
  'UNKNOWN_JOB_TYPE',
  'BAD_METADATA',
  'BAD_OPTION',
  'NOT_FOUND',
  'TOO_MANY_JOBS',
  ...CODE_ERRORS,
] as const;

export const SUBMIT_ROUTES: readonly Route<WaitingContext>[] = [
  checkedRoute('POST /v1/jobs', {
    id: 'submitJob',
    summary: 'Submits a job, and optionally waits for it to end',
    access: { role: 'submit', namespace: 'request', showsMetadata: true, submits: true },
    headers: ['Idempotency-Key', 'traceparent'],
    query: waitSchema,
    body: { media: () => json(describeSubmission()), read: (given) => given },
    answer: { 200: json(ref('JobJson')), 201: json(ref('JobJson')), 202: json(ref('JobJson')) },
    errors: [...SUBMIT_ERRORS, 'BAD_RANGE', 'BAD_PLAN', 'SPEC_CONFLICT', 'JOB_NOT_FOUND', 'WRONG_STATE', 'BAD_SCHEMA'],
    handle,
  }),
];

/** A job as clients send it. */
export function describeSubmission(): Schema {
  return accepted(submissionSchema.omit({ planned: true }), JOB_FIELDS);
}

async function handle(submit: Submit): Promise<FastifyReply> {
  const { context, request, reply } = submit;
  const { waitMs } = submit.query;
  const read = readSubmission(context, request.body, request.headers['idempotency-key'], tokenOf(request)?.role);
  if (waitMs !== undefined) return submitAndWait(submit, read, waitMs);
  const send = ({ status, body }: JsonAnswer<JobJson>): FastifyReply => {
    if (status === 201) reply.code(201).header('location', `/v1/jobs/${read.id}`);
    return reply.send(body);
  };
  if (runsMasterHere(context, read)) return send(await submitWithMaster(submit, read));
  return onLeader(submit, forwardOf(submit, read), async () => send(await submitHere(submit, read)));
}

/** @throws PolarisError BAD_REQUEST, OVERLOADED; as any submit */
async function submitAndWait(submit: Submit, read: CheckedSubmission, waitMs: number): Promise<FastifyReply> {
  const { context, request, reply } = submit;
  // Proxies cut long requests off. Without an id or key, the client's retry could not find the same job.
  if (request.headers['idempotency-key'] === undefined && parseSubmission(request.body).id == null) {
    const why = 'so that a repeated request waits for the same job';
    throw new PolarisError('BAD_REQUEST', `waitMs needs the header Idempotency-Key or an id, ${why}`);
  }
  context.open.waiting.enter(context, reply);
  // The limiter is used only to learn when the node stops. This takes none of the runners' long-poll slots.
  const { gone, leave } = context.longPolls.enter(context, reply, 0);
  try {
    const { status, body } = runsMasterHere(context, read)
      ? await submitWithMaster(submit, read)
      : await answerOf(submit, read, {}, () => submitHere(submit, read));
    const job = await untilEnded(context, request, body, { waitMs, gone });
    reply.code(job.finishedAt === null ? 202 : status).header('location', `/v1/jobs/${read.id}`);
    return reply.send({ ...job, ...(body.warnings && { warnings: body.warnings }) });
  } finally {
    leave();
  }
}

function runsMasterHere(context: HttpContext, read: CheckedSubmission): boolean {
  return read.job.code === undefined && hasMaster(context, read);
}

async function submitWithMaster(submit: Submit, read: CheckedSubmission): Promise<JsonAnswer<JobJson>> {
  const submission = await prepared(submit, { ...read, job: withForwardedPreflight(read.job, submit.request) });
  return withWarnings(submit.context, await commitAtLeader(submit, submission), submission);
}

/** Submits the job on the leader, which is the only node that has the Master of sent code. */
async function submitHere(submit: Submit, read: CheckedSubmission): Promise<JsonAnswer<JobJson>> {
  const { context } = submit;
  if (read.job.code === undefined) return withWarnings(submit.context, await commit(submit, read), read);
  const found = { ...read, job: await withCode(context, read.job, read.id) };
  const submission = hasMaster(context, found) ? await prepared(submit, found) : found;
  return withWarnings(submit.context, await commit(submit, submission), submission);
}

function withWarnings(
  context: HttpContext,
  { status, body }: JsonAnswer<JobJson>,
  { job }: CheckedSubmission,
): JsonAnswer<JobJson> {
  return { status, body: { ...body, ...submitWarnings(context, job, body.warnings) } };
}

/** The leader gets the request without `waitMs`, since this node waits. */
function answerOf(
  submit: Submit,
  submission: CheckedSubmission,
  headers: Readonly<Record<string, string>>,
  handle: () => Promise<JsonAnswer<JobJson>>,
): Promise<JsonAnswer<JobJson>> {
  const url = new URL(submit.request.url, 'http://node');
  url.searchParams.delete('waitMs');
  const forward = { ...forwardOf(submit, submission), path: url.pathname + url.search, headers };
  return answerOfLeader(submit, forward, handle);
}

/** Whether this node has a Master that checks or plans the job. */
function hasMaster({ api, planner }: HttpContext, { job }: CheckedSubmission): boolean {
  const type = typeOfJob(api, job);
  return planner !== undefined && (type?.preflights === true || (type?.plans === true && needsPlan({ job })));
}

/** Adds the outcome of the preflight to a new job, and its plan unless the job starts later. */
async function prepared({ context, request }: Submit, submission: CheckedSubmission): Promise<CheckedSubmission> {
  if (await isKnown(context, request, submission.id)) return submission;
  const plansNow = needsPlan(submission) && !(await startsLater(context, submission.job));
  const checked = { ...submission, job: await withPreflight(context, submission, !plansNow) };
  return plansNow ? withPlan(context, request, checked) : checked;
}

/** Returns the forwarding options, with a longer wait if the leader must plan the job or compare rows. */
function forwardOf({ reply }: Submit, submission: CheckedSubmission): ForwardOptions {
  const forward = { write: true, body: submission.body };
  if (!needsPlan(submission) && submission.reuse === undefined) return forward;
  const waitMs = submission.reuse === undefined ? MASTER_CALL_MS : REUSE_WAIT_MS;
  return { ...forward, patient: { kind: 'plan', waitMs, gone: goneWith(reply) } };
}

async function commitAtLeader(submit: Submit, submission: CheckedSubmission): Promise<JsonAnswer<JobJson>> {
  const { context, request } = submit;
  const send = (sent: CheckedSubmission): Promise<JsonAnswer<JobJson>> =>
    answerOf(submit, sent, preflightHeaders(sent.job), () => commit(submit, sent));
  try {
    return await send(submission);
  } catch (thrown) {
    const lacksPlan = needsPlan(submission) && thrown instanceof PolarisError && thrown.code === 'BAD_RANGE';
    const planned = lacksPlan ? await withPlan(context, request, submission) : submission;
    if (planned === submission) throw thrown;
    const { status, body } = await send(planned);
    return { status, body: { ...body, warnings: [PLANNED_EARLY, ...(body.warnings ?? [])] } };
  }
}

/** Commits the submit and builds the response. Runs on the leader. */
async function commit(submit: Submit, submission: CheckedSubmission): Promise<JsonAnswer<JobJson>> {
  const { context, request } = submit;
  const { api } = context;
  // An evicted job is not checked again, since its type and its input may be gone as well.
  const isEvicted = await readTable(api, 'local', (table) => table.endOfEvicted(submission.id) !== null);
  const signal = submission.reuse === undefined ? undefined : untilGone(submit.reply);
  const outcome = isEvicted ? null : await submitOnLeader(context, request, submission, signal);
  // The leader has applied the submit, so a local read includes it.
  const { body, ofParallel, spec } = await readTable(api, 'local', (table) => ({
    body: showJob(context, request, submission.id, table),
    ofParallel: parallelWarnings(table, submission.id),
    spec: table.job(submission.id)?.spec,
  }));
  const ofInput = await inputWarnings(context, spec);
  const warnings = [...(outcome?.warnings ?? []), ...ofParallel, ...ofInput];
  const isPlain = spec?.input != null && readsPlainInput(typeOf(spec, api.types), spec);
  return {
    status: outcome?.kind === 'created' ? 201 : 200,
    body: { ...body, ...(warnings.length > 0 && { warnings }), ...(isPlain && { plainValues: true }) },
  };
}
