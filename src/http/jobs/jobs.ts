/**
 * /v1/jobs: submits and lists jobs, and shows one job, its ranges, its partitions and its coverage.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { JobJson } from '../../api/jobs.ts';
import { lagOf } from '../../metrics/stream-lag.ts';
import type { JobView, StateView } from '../../state/model/views.ts';
import { findJob } from '../request/find-job.ts';
import { parseConsistency } from '../request/query-parameters.ts';
import type { HttpContext, HttpRoute } from '../request/route.ts';
import { answerSteps, answerText, pathId, type ReadContext } from '../request/state-reads.ts';
import { evictedJson, jobJson, rangesJson, verifyJson } from './job-json.ts';
import type { SubmitContext } from './job-plan.ts';
import { jobReasons, undeliveredOf } from './job-reasons.ts';
import { parseSearch, SearchedPage } from './job-search.ts';
import { jobSpeeds, logTime } from './job-speed.ts';
import { partitionsJson } from './partition-json.ts';
import { submitRoute } from './submit-route.ts';

export function jobRoutes(context: SubmitContext): readonly HttpRoute[] {
  return [
    submitRoute(context, (id, table) => showJob(context, id, table)),
    { method: 'GET', url: '/v1/jobs', handle: (request, reply) => list(context, request, reply) },
    view(context, '/v1/jobs/:id', (id, table) => showJob(context, id, table)),
    view(context, '/v1/jobs/:id/ranges', (id, table) => rangesJson(findJob(table, id))),
    view(context, '/v1/jobs/:id/partitions', (id, table) => partitionsJson(findJob(table, id))),
    view(context, '/v1/jobs/:id/verify', (id, table) => verifyJson(findJob(table, id))),
  ];
}

/** The job with its rate and what holds it back, as far as this node knows. */
export function viewJob(context: HttpContext, job: JobView, table: StateView): JobJson {
  return jobViewer(context, table)(job);
}

/** Also a job whose record was evicted. @throws PolarisError JOB_NOT_FOUND, AMBIGUOUS_ID */
function showJob(context: HttpContext, given: string, table: StateView): JobJson {
  const id = given.toLowerCase();
  const end = table.endOfEvicted(id);
  return end === null ? viewJob(context, findJob(table, given), table) : evictedJson(id, end);
}

/** Maps jobs of one read, and reads what they share once. */
function jobViewer({ api, live }: HttpContext, table: StateView): (job: JobView) => JobJson {
  const reasonOf = jobReasons(api, table);
  const speedOf = jobSpeeds(api, table, live?.history ?? null);
  const now = logTime(api, table);
  return (job) =>
    jobJson(job, {
      speed: speedOf(job),
      reason: reasonOf(job),
      undelivered: undeliveredOf(api, job),
      lag: lagOf(job, table, now),
    });
}

async function list(context: ReadContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  const search = parseSearch(request.query);
  const page = new SearchedPage(search);
  const { consistency } = search;
  return answerSteps(context, { request, reply, consistency }, (table) =>
    page.look(table, () => jobViewer(context, table)),
  );
}

function view(context: ReadContext, url: string, look: (id: string, table: StateView) => object): HttpRoute {
  return {
    method: 'GET',
    url,
    handle: async (request, reply) => {
      const id = pathId(request);
      const consistency = parseConsistency(request.query);
      return answerText(context, { request, reply, consistency }, (table) => JSON.stringify(look(id, table)));
    },
  };
}
