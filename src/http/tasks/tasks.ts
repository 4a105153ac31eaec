/**
 * /v1/tasks: the HTTP API of runners, which are workers outside the cluster, in any language.
 *
 * `claim` begins a session or asks for tasks; the other routes report about one task, and `reports` about many. Each request is passed to the
 * leader (leader/runner-gateway.ts), which has the rules. This part protects the node: it bounds the number of
 * waiting claims and the bytes of unread answers, and withdraws a request whose client has disconnected, before a task
 * is granted for it.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { Address, Json } from '../../base/types.ts';
import type { RunnerAnswer, RunnerReport } from '../../protocol/api/runner-api.ts';
import { KNOWN_NODES_HEADER, LEADER_HEADER } from '../../protocol/api/tasks.ts';
import { json, TEXT } from '../openapi/operation.ts';
import { accepted, listOf } from '../openapi/schema.ts';
import type { HttpContext } from '../request/context.ts';
import { onLeader } from '../request/forward.ts';
import { type LongPollLimiter, whenGone } from '../request/long-poll-limiter.ts';
import { callForRunner } from '../request/node-calls.ts';
import { expectNothing } from '../request/request-schema.ts';
import { tokenOf } from '../request/requester.ts';
import { JSON_TYPE, pathText } from '../request/state-reads.ts';
import { jsonBody } from '../route/body.ts';
import { type Route, rawRoute } from '../route/route.ts';
import { takeReports } from './many-reports.ts';
import {
  aloneSchemas,
  answerText,
  claimSchema,
  demandSchema,
  joinSchema,
  manySchema,
  parseClaim,
  parseDemand,
  parseReport,
  type ReportKind,
} from './task-schema.ts';

interface TaskContext extends HttpContext {
  readonly longPolls: LongPollLimiter;
}

export const TASK_ROUTES: readonly Route<TaskContext>[] = [
  rawRoute('POST /v1/tasks/claim', {
    id: 'claimTasks',
    summary: 'Starts a session for a runner, or asks for tasks',
    access: { role: 'worker', namespace: 'request', showsMetadata: false },
    body: { media: () => json({ anyOf: [accepted(joinSchema, { labels: listOf(TEXT) }), accepted(claimSchema)] }) },
    answer: 'RunnerJson',
    errors: ['SESSION_ENDED', 'INSTANCE_MISMATCH'],
    async handle(context, request, reply) {
      expectNothing(request.query, 'the query');
      const question = { ...parseClaim(request.body), token: tokenOf(request) };
      const waitMs = question.kind === 'claim' ? question.waitMs : 0;
      return longPoll(context, request, reply, waitMs, async (watch) => {
        return answer(
          context,
          reply,
          await callForRunner((done) => context.api.runner(question, done), { waitMs, watch }),
        );
      });
    },
  }),
  rawRoute('POST /v1/tasks/:epoch/demand', {
    id: 'demandCalls',
    summary: 'Waits until rate and spending limits let the task make more calls',
    access: { role: 'worker', namespace: 'request', showsMetadata: false },
    body: jsonBody(demandSchema),
    answer: 'AdmissionJson',
    errors: ['STALE_EPOCH', 'SESSION_ENDED'],
    async handle(context, request, reply) {
      expectNothing(request.query, 'the query');
      const question = { ...parseDemand(pathText(request, 'epoch'), request.body), token: tokenOf(request) };
      const { waitMs } = question;
      return longPoll(context, request, reply, waitMs, async (watch) => {
        return reply.send(await callForRunner((done) => context.api.demand(question, done), { waitMs, watch }));
      });
    },
  }),
  reportRoute('progress', 'Commits the progress of a task, and returns how far the task may continue'),
  reportRoute('complete', 'Reports that a task is done'),
  reportRoute('release', 'Gives unfinished points back without counting a failed attempt'),
  reportRoute('fail', 'Reports that a point of a task has failed'),
  rawRoute('POST /v1/tasks/reports', {
    id: 'reportTasks',
    summary: 'Commits the reports of several tasks together',
    access: { role: 'worker', namespace: 'request', showsMetadata: false },
    body: jsonBody(manySchema),
    answer: 'ReportsJson',
    errors: ['SESSION_ENDED', 'INSTANCE_MISMATCH'],
    handle: (context, request, reply) => takeReports(context, (one) => checkTickets(context, one), request, reply),
  }),
];

/** Handles a request on the leader. Repeating it is harmless: the answer is the same session, tasks or calls. */
async function longPoll(
  context: TaskContext,
  request: FastifyRequest,
  reply: FastifyReply,
  waitMs: number,
  handle: (watch: (left: () => void) => () => void) => Promise<FastifyReply>,
): Promise<FastifyReply> {
  const { gone, leave } = context.longPolls.enter(context, reply, waitMs);
  nameLeader(context, reply);
  const watch = (left: () => void) => {
    gone.addEventListener('abort', left);
    return () => gone.removeEventListener('abort', left);
  };
  try {
    const patient = { kind: 'claim', waitMs, gone } as const;
    return await onLeader(
      context,
      { request, reply, write: false, patient, redirects: redirectsOf(request, reply), body: request.body as Json },
      () => handle(watch),
    );
  } finally {
    leave();
  }
}

function reportRoute(kind: ReportKind, summary: string): Route<TaskContext> {
  return rawRoute(`POST /v1/tasks/:epoch/${kind}`, {
    id: `${kind}Task`,
    summary,
    access: { role: 'worker', namespace: 'request', showsMetadata: false },
    body: jsonBody<unknown>(aloneSchemas[kind]),
    answer: 'RunnerJson',
    errors: ['STALE_EPOCH', 'SESSION_ENDED'],
    async handle(context, request, reply) {
      expectNothing(request.query, 'the query');
      const question = { ...parseReport(kind, pathText(request, 'epoch'), request.body), token: tokenOf(request) };
      nameLeader(context, reply);
      const forward = {
        request,
        reply,
        write: true,
        redirects: redirectsOf(request, reply),
        body: request.body as Json,
      };
      return onLeader(context, forward, async () => {
        const checked = await checkTickets(context, question);
        const watch = (leave: () => void) => whenGone(reply, leave);
        return answer(
          context,
          reply,
          await callForRunner((done) => context.api.runner(checked, done), { waitMs: 0, watch }),
        );
      });
    },
  });
}

/** A runner that knows this address can spare the cluster the forwarding, which costs as much as the request itself. */
function nameLeader({ api }: HttpContext, reply: FastifyReply): void {
  const address = api.leads() ? null : api.leaderAddress();
  if (address !== null) reply.header(LEADER_HEADER, address);
}

/** After a change of the leader, a whole fleet asks the followers. To forward that would double the connections that the leader must accept. */
function redirectsOf({ headers }: FastifyRequest, reply: FastifyReply): (leader: Address) => boolean {
  return (leader) => {
    const known = headers[KNOWN_NODES_HEADER];
    const isKnown = typeof known === 'string' && known.split(',').includes(leader);
    if (isKnown) reply.header(LEADER_HEADER, leader);
    return isKnown;
  };
}

/** Checks that the blobs behind the tickets exist, and returns the report for the leader. @throws PolarisError as `checkStored` */
async function checkTickets({ data }: HttpContext, report: RunnerReport): Promise<RunnerReport> {
  if (data === undefined || (report.outputs.length === 0 && report.checkpoint === undefined)) return report;
  const { checkInline, checkStored } = await import('../datasets/stored-handles.ts');
  const outputs = [];
  for (const { content, ...output } of report.outputs) {
    if (content === undefined) await checkStored(data.blobStore, output);
    outputs.push(content === undefined ? output : await checkInline(data, { ...output, content }));
  }
  if (report.checkpoint !== undefined) await checkStored(data.blobStore, report.checkpoint);
  return { ...report, outputs };
}

function answer(context: TaskContext, reply: FastifyReply, result: RunnerAnswer): FastifyReply {
  const text = answerText(result);
  context.longPolls.answered(context, reply, text.length);
  return reply.type(JSON_TYPE).send(text);
}
