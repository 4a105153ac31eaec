/**
 * GET /metrics: this node for Prometheus. The answer is local, so it also tells of a cluster without a leader.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import type { NodeMetrics } from '../../metrics/node-metrics.ts';
import { readTable } from '../request/node-calls.ts';
import { expectNothing } from '../request/request-schema.ts';
import type { DataContext, HttpRoute } from '../request/route.ts';

export interface MetricsContext extends DataContext {
  readonly metrics: NodeMetrics;
}

export function metricsRoutes({ api, data, metrics }: MetricsContext): readonly HttpRoute[] {
  return [{ method: 'GET', url: '/metrics', handle: scrape }];

  async function scrape(request: FastifyRequest, reply: FastifyReply): Promise<FastifyReply> {
    expectNothing(request.query, 'the query');
    const status = api.status();
    const node = { status, api, cache: data.cache.counts, disk: data.disk?.space };
    const hasReplica = status.protocol !== null;
    const text = await (hasReplica
      ? readTable(api, 'local', (table) => metrics.text({ ...node, table }))
      : metrics.text({ ...node, table: null }));
    return reply.type(metrics.contentType).send(text);
  }
}
