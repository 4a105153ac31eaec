/**
 * POST /v1/jobs/batch: submits many jobs, which the leader commits together.
 *
 * One malformed job fails the whole request, and nothing is submitted. An error that only the leader can detect becomes
 * the result of its job. Each job gets its id before the request is forwarded, so the whole request can be retried.
 */
import type { FastifyRequest } from 'fastify';
import { PolarisError } from '../../base/errors.ts';
import type { SubmitResultJson } from '../../protocol/api/jobs.ts';
import { withCode } from '../code/sent-code.ts';
import { json } from '../openapi/operation.ts';
import { accepted, listOf, objectOf, ref } from '../openapi/schema.ts';
import type { HttpContext } from '../request/context.ts';
import { onLeader } from '../request/forward.ts';
import { readTable } from '../request/node-calls.ts';
import { problemOf } from '../request/problem.ts';
import { type CheckedSubmission, manySchema, parseSubmissions } from '../request/request-schema.ts';
import { checkedRoute, type Route } from '../route/route.ts';
import { isKnown, needsPlan } from './job-plan.ts';
import { withPreflight } from './job-preflight.ts';
import { readSubmission, submitOnLeader } from './job-submission.ts';
import { describeSubmission } from './submit-route.ts';
import { submitWarnings } from './submit-warnings.ts';

export const MANY_JOBS_ROUTES: readonly Route<HttpContext>[] = [
  checkedRoute('POST /v1/jobs/batch', {
    id: 'submitJobs',
    summary: 'Submits many jobs in one request',
    access: { role: 'submit', namespace: 'request', showsMetadata: false, submits: true },
    headers: ['traceparent'],
    body: { media: () => json(accepted(manySchema, { jobs: listOf(describeSubmission()) })), read: parseSubmissions },
    answer: { 200: json(objectOf({ results: listOf(ref('SubmitResultJson')) })) },
    errors: ['BAD_RANGE', 'BAD_OPTION', 'TOO_MANY_JOBS'],
    async handle({ body: jobs, ...call }) {
      const submissions = jobs.map((job, at) => checked(call.context, job, at));
      const body = { jobs: submissions.map((one) => one.body) };
      return onLeader(call, { write: true, body }, async () => {
        const results = await Promise.all(submissions.map((one) => submitOne(call.context, call.request, one)));
        return call.reply.send({ results });
      });
    },
  }),
];

/** @throws PolarisError that names the job's index in the request */
function checked(context: HttpContext, job: unknown, at: number): CheckedSubmission {
  try {
    const submission = readSubmission(context, job, undefined);
    if (submission.reuse !== undefined)
      throw new PolarisError('BAD_REQUEST', 'a job that reuses rows is submitted alone');
    if (submission.named !== undefined)
      throw new PolarisError('BAD_REQUEST', 'a job of a named run is submitted alone');
    if (!needsPlan(submission)) return submission;
    throw new PolarisError('BAD_RANGE', 'start and end are missing; a job that its Master plans is submitted alone');
  } catch (thrown) {
    if (!(thrown instanceof PolarisError)) throw thrown;
    throw new PolarisError(thrown.code, `jobs[${at}]: ${thrown.detail}`, { cause: thrown });
  }
}

/**
 * Submits one job, and returns a permanent error as its result.
 *
 * @throws PolarisError if the error is retryable, since it then concerns the whole request
 */
async function submitOne(
  context: HttpContext,
  request: FastifyRequest,
  submission: CheckedSubmission,
): Promise<SubmitResultJson> {
  const { id } = submission;
  try {
    const isEvicted = await readTable(context.api, 'local', (table) => table.endOfEvicted(id) !== null);
    if (isEvicted) return { id, created: false, problem: null };
    const found = await withCode(context, submission.job, id);
    const job = (await isKnown(context, request, id)) ? found : await withPreflight(context, { id, job: found }, true);
    const { kind } = await submitOnLeader(context, request, { ...submission, job });
    return { id, created: kind === 'created', problem: null, ...submitWarnings(context, job) };
  } catch (thrown) {
    if (thrown instanceof PolarisError && !thrown.row.retry) return { id, created: false, problem: problemOf(thrown) };
    throw thrown;
  }
}
