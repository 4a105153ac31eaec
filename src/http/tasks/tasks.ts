/**
 * /v1/tasks: the HTTP API of runners, which are workers outside the cluster, in any language.
 *
 * `claim` begins a session or asks for tasks; the other routes report about one task, and `reports` about many. Each request is passed to the
 * leader (daemon/leader/runner-gateway.ts), which has the rules. This part protects the node: it bounds the number of
 * waiting claims and the bytes of unread answers, and withdraws a request whose client has disconnected, before a task
 * is granted for it.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { RunnerAnswer, RunnerReport } from '../../api/runner-api.ts';
import type { Json } from '../../base/types.ts';
import type { ReplicatedBlobStore } from '../../blobs/replicated-blob-store.ts';
import { onLeader } from '../request/forward.ts';
import { type LongPollLimiter, whenGone } from '../request/long-poll-limiter.ts';
import { askRunner } from '../request/node-calls.ts';
import { expectNothing } from '../request/request-schema.ts';
import type { HttpContext, HttpRoute } from '../request/route.ts';
import { JSON_TYPE } from '../request/state-reads.ts';
import { takeReports } from './many-reports.ts';
import { answerText, parseClaim, parseReport, type ReportKind } from './task-schema.ts';

const REPORT_KINDS: readonly ReportKind[] = ['progress', 'complete', 'release', 'fail'];

type Bytes = Pick<ReplicatedBlobStore, 'isStamped' | 'open'>;

/** @param blobStore holds the outputs behind tickets; null where reports have none */
export function taskRoutes(
  context: HttpContext,
  limiter: LongPollLimiter,
  blobStore: Bytes | null,
): readonly HttpRoute[] {
  return [
    { method: 'POST', url: '/v1/tasks/claim', handle: (request, reply) => claim(context, limiter, request, reply) },
    {
      method: 'POST',
      url: '/v1/tasks/reports',
      handle: (request, reply) => takeReports(context, (one) => checkTickets(blobStore, one), request, reply),
    },
    ...REPORT_KINDS.map((kind): HttpRoute => {
      const url = `/v1/tasks/:epoch/${kind}`;
      return {
        method: 'POST',
        url,
        handle: (request, reply) => report(context, { kind, limiter, blobStore }, request, reply),
      };
    }),
  ];
}

async function claim(
  context: HttpContext,
  limiter: LongPollLimiter,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  expectNothing(request.query, 'the query');
  const question = parseClaim(request.body);
  const waitMs = question.kind === 'claim' ? question.waitMs : 0;
  const { gone, leave } = limiter.enter(reply);
  const watch = (left: () => void) => {
    gone.addEventListener('abort', left);
    return () => gone.removeEventListener('abort', left);
  };
  try {
    // Repeating either is harmless: the answer is the same session, or the same tasks.
    const write = false;
    const longPoll = { kind: 'claim', waitMs, gone } as const;
    return await onLeader(
      context,
      { request, reply, write, patient: longPoll, body: request.body as Json },
      async () => {
        return answer(reply, limiter, await askRunner(context.api, question, { waitMs, watch }));
      },
    );
  } finally {
    leave();
  }
}

interface Reporting {
  readonly kind: ReportKind;
  readonly limiter: LongPollLimiter;
  readonly blobStore: Bytes | null;
}

async function report(
  context: HttpContext,
  { kind, limiter, blobStore }: Reporting,
  request: FastifyRequest,
  reply: FastifyReply,
): Promise<FastifyReply> {
  expectNothing(request.query, 'the query');
  const question = parseReport(kind, (request.params as { readonly epoch: unknown }).epoch, request.body);
  return onLeader(context, { request, reply, write: true, body: request.body as Json }, async () => {
    await checkTickets(blobStore, question);
    const watch = (leave: () => void) => whenGone(reply, leave);
    return answer(reply, limiter, await askRunner(context.api, question, { waitMs: 0, watch }));
  });
}

/** Checks that the blobs behind the tickets exist. @throws PolarisError as `checkStored` */
async function checkTickets(blobStore: Bytes | null, { outputs, checkpoint }: RunnerReport): Promise<void> {
  const tickets = checkpoint === undefined ? outputs : [...outputs, checkpoint];
  if (blobStore === null || tickets.length === 0) return;
  const { checkStored } = await import('../datasets/stored-handles.ts');
  for (const ticket of tickets) await checkStored(blobStore, ticket);
}

function answer(reply: FastifyReply, limiter: LongPollLimiter, result: RunnerAnswer): FastifyReply {
  const text = answerText(result);
  limiter.answered(reply, text.length);
  return reply.type(JSON_TYPE).send(text);
}
