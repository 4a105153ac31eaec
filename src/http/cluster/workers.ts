/**
 * /v1/workers: lists workers; POST /v1/workers/:id/drain drains one or ends its drain.
 *
 * The leader responds, because it has the sessions, once the worker has learned of the drain. A drain lasts until it is
 * undone or the worker's process ends; the worker keeps its session and returns its tasks.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { WorkerJson } from '../../api/cluster.ts';
import { PolarisError } from '../../base/errors.ts';
import type { WorkerStatus } from '../../daemon/interfaces/node-api.ts';
import type { StateView, WorkerView } from '../../state/model/views.ts';
import { parseDraining } from '../jobs/control-schema.ts';
import { logTime } from '../jobs/job-speed.ts';
import { onLeader } from '../request/forward.ts';
import { drainWorker, readTable } from '../request/node-calls.ts';
import { pageText } from '../request/page.ts';
import { parsePageQuery } from '../request/query-parameters.ts';
import { expectNothing, parseWorkerId } from '../request/request-schema.ts';
import { requesterOf } from '../request/requester.ts';
import type { HttpContext, HttpRoute } from '../request/route.ts';
import { answerText, type ReadContext } from '../request/state-reads.ts';

export function workerRoutes(context: ReadContext): readonly HttpRoute[] {
  return [
    { method: 'GET', url: '/v1/workers', handle: (request, reply) => list(context, request, reply) },
    { method: 'POST', url: '/v1/workers/:id/drain', handle: (request, reply) => drain(context, request, reply) },
  ];
}

async function list(context: ReadContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  const { limit, after, consistency } = parsePageQuery(request.query);
  return answerText(context, { request, reply, consistency }, (table) => {
    const items = [...table.workers()].filter(({ id }) => after === undefined || id > after);
    return pageText({ name: 'workers', items, limit, look: workerLook(context, table), cursorOf: ({ id }) => id });
  });
}

async function drain(context: ReadContext, request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
  expectNothing(request.query, 'the query');
  const id = parseWorkerId((request.params as { readonly id: string }).id);
  const draining = parseDraining(request.body);
  return onLeader(context, { request, reply, write: true, body: { draining } }, async () => {
    await drainWorker(context.api, id, draining, requesterOf(context, request));
    return reply.send(
      await readTable(context.api, 'local', (table) => workerLook(context, table)(workerOf(table, id))),
    );
  });
}

function workerOf(table: StateView, id: string): WorkerView {
  const worker = table.worker(id);
  if (worker === undefined) throw new PolarisError('NOT_FOUND', `there is no worker "${id}"`);
  return worker;
}

/** Maps workers with the leader's status of each, which is read once. */
export function workerLook({ api, live }: HttpContext, table: StateView): (worker: WorkerView) => WorkerJson {
  const statuses = new Map<string, WorkerStatus>(api.workers()?.map((status) => [status.id, status]));
  const now = logTime(api, table);
  return ({ id, address, slots, epochs, offers, labels }) => ({
    id,
    address,
    slots,
    busy: epochs.length,
    ...ownedBy(statuses.get(id)),
    draining: statuses.get(id)?.draining ?? null,
    jobTypes: offers.map(({ name }) => name),
    labels,
    brokenTypes: statuses.get(id)?.types?.broken ?? null,
    pointsPerSecond: live?.history.worker(id, now)?.pointsPerSecond ?? null,
    failedAttempts: live?.history.worker(id, now)?.failedAttempts ?? null,
  });
}

function ownedBy(status: WorkerStatus | undefined): Pick<WorkerJson, 'partitions'> {
  const partitions = status?.partitions ?? 0;
  return partitions > 0 ? { partitions } : {};
}
