/**
 * All routes of a node, as constants that need no running node. A new resource adds its list here.
 *
 * `/openapi.json` has this order, and the header `Allow` names the methods of a path in it.
 */

import { assert } from '../base/assert.ts';
import { OWN_TOKEN_ROUTES } from './access/cookie.ts';
import { FIRST_TOKEN_ROUTES } from './access/first-token.ts';
import type { TokenFinder } from './access/token-finder.ts';
import { TOKEN_ROUTES } from './access/tokens.ts';
import { AUDIT_ROUTES } from './audit/audit.ts';
import { BACKUP_BLOB_ROUTES, BACKUP_ROUTES } from './cluster/backup.ts';
import { BLOB_ROUTES, type CopiesContext } from './cluster/blobs.ts';
import { CACHE_ROUTES, HEALTH_ROUTES, STATUS_ROUTES } from './cluster/cluster.ts';
import { DISK_ROUTES } from './cluster/disks.ts';
import { JOB_TYPE_ROUTES } from './cluster/job-types.ts';
import { LIMIT_ROUTES } from './cluster/limits.ts';
import { MEMBER_ROUTES } from './cluster/members.ts';
import { METRICS_ROUTES, type MetricsContext } from './cluster/metrics.ts';
import { OVERVIEW_ROUTES } from './cluster/overview.ts';
import { WORKER_ROUTES } from './cluster/workers.ts';
import { CODE_ROUTES } from './code/code-routes.ts';
import { DATASET_BATCH_ROUTES } from './datasets/dataset-batch.ts';
import type { DatasetContext } from './datasets/dataset-context.ts';
import { DATASET_ROUTES } from './datasets/datasets.ts';
import { QUERY_ROUTES, type QueryContext } from './datasets/query.ts';
import type { EventStreams } from './events/event-streams.ts';
import { EVENTS_ROUTES } from './events/events.ts';
import { BULK_ACTION_ROUTES } from './jobs/bulk-actions.ts';
import { FAILURES_ROUTES } from './jobs/failures.ts';
import { JOB_ACTION_ROUTES } from './jobs/job-actions.ts';
import { JOB_ROUTES } from './jobs/jobs.ts';
import { LOGS_ROUTES } from './jobs/logs.ts';
import { MANY_JOBS_ROUTES } from './jobs/many-jobs.ts';
import { MAP_ROUTES } from './jobs/map.ts';
import { PARTITIONS_ROUTES } from './jobs/partitions.ts';
import { REUSE_ROUTES } from './jobs/reuse.ts';
import { SCHEDULE_ROUTES } from './jobs/schedules.ts';
import { SUBMIT_ROUTES } from './jobs/submit-route.ts';
import { TABLE_COMPARISON_ROUTES } from './jobs/table-comparison.ts';
import { VERIFY_ROUTES } from './jobs/verify.ts';
import { NAMED_LIMIT_ROUTES } from './limits/named-limits.ts';
import { MAP_PLAN_ROUTES } from './maps/map-plan.ts';
import type { NodeMetrics } from './metrics/node-metrics.ts';
import { NAMESPACE_ROUTES } from './namespaces/namespaces.ts';
import type { Tag } from './openapi/document.ts';
import { ANY_OBJECT } from './openapi/operation.ts';
import { NODE_OUTPUT_ROUTES } from './output/node-output.ts';
import type { OutputContext } from './output/output-sources.ts';
import type { HttpContext } from './request/context.ts';
import type { LongPollLimiter } from './request/long-poll-limiter.ts';
import type { SharedAnswers } from './request/shared-answers.ts';
import { JSON_TYPE } from './request/state-reads.ts';
import { KEYS_ROUTES } from './results/keys.ts';
import { RESULT_PAGE_ROUTES } from './results/result-pages.ts';
import { RESULT_ROUTES } from './results/results.ts';
import { checkedRoute, PUBLIC, type Route } from './route/route.ts';
import { STREAM_ROUTES } from './streams/streams.ts';
import { TASK_LOGS_ROUTES } from './tasks/task-logs.ts';
import { TASK_DATA_ROUTES } from './tasks/task-tables.ts';
import { TASK_ROUTES } from './tasks/tasks.ts';
import { PYTHON_ROUTES } from './web/python-package.ts';
import { WEB_ROUTES } from './web/web-files.ts';

/** What a handler gets. All but `api` and `namespace` is shared by the namespaces. */
export interface RouteContext extends HttpContext, Pick<DatasetContext, 'readQueue' | 'streams' | 'open'> {
  readonly queries?: QueryContext['queries'];
  readonly metrics?: NodeMetrics;
  readonly output?: OutputContext['output'];
  /** Hash of POLARIS_AUTH_TOKEN, if this node was started with one. */
  readonly firstTokenHash?: string | null;
  readonly longPolls: LongPollLimiter;
  readonly finder: TokenFinder;
  readonly answers: SharedAnswers;
  readonly events: EventStreams;
}

export interface NodeRoute extends Route<RouteContext> {
  /** The route's section in `/openapi.json`. */
  readonly tag?: Tag;
  /** Returns true if this node serves the route. By default, every node does. */
  readonly isServed?: (context: RouteContext) => boolean;
}

/** Until the first request, a node has neither the document nor the code that makes it in memory. */
let document: string | null = null;

const OPENAPI_ROUTE: NodeRoute = checkedRoute('GET /openapi.json', {
  id: 'getOpenapi',
  summary: 'Returns the OpenAPI document',
  access: PUBLIC,
  answer: { 200: ANY_OBJECT },
  async handle({ reply }) {
    const { openapiDocument } = await import('./openapi/document.ts');
    document ??= JSON.stringify(openapiDocument(ROUTES));
    return reply.type(JSON_TYPE).send(document);
  },
});

export const ROUTES: readonly NodeRoute[] = [
  ...tagged('Jobs', [
    ...SUBMIT_ROUTES,
    ...MANY_JOBS_ROUTES,
    ...JOB_ROUTES,
    ...MAP_ROUTES,
    ...VERIFY_ROUTES,
    ...TABLE_COMPARISON_ROUTES,
    ...REUSE_ROUTES,
    ...MAP_PLAN_ROUTES,
    ...FAILURES_ROUTES,
    ...where(hasOutput, LOGS_ROUTES),
    ...JOB_ACTION_ROUTES,
    ...BULK_ACTION_ROUTES,
    ...PARTITIONS_ROUTES,
    ...where(hasData, [...KEYS_ROUTES, ...RESULT_ROUTES, ...RESULT_PAGE_ROUTES]),
    ...where(hasData, CODE_ROUTES),
  ]),
  ...tagged('Schedules', SCHEDULE_ROUTES),
  ...tagged('Limits', NAMED_LIMIT_ROUTES),
  ...tagged('Datasets', where(hasData, [...DATASET_ROUTES, ...DATASET_BATCH_ROUTES])),
  ...tagged('Queries', where(hasQueries, QUERY_ROUTES)),
  ...tagged('Streams', where(hasData, STREAM_ROUTES)),
  ...tagged('Workers', WORKER_ROUTES),
  ...tagged('Tasks', [...TASK_ROUTES, ...where(hasData, TASK_DATA_ROUTES), ...where(hasOutput, TASK_LOGS_ROUTES)]),
  ...tagged('Access', [...OWN_TOKEN_ROUTES, ...AUDIT_ROUTES, ...TOKEN_ROUTES, ...NAMESPACE_ROUTES]),
  ...tagged('Cluster', [
    ...EVENTS_ROUTES,
    ...OVERVIEW_ROUTES,
    ...STATUS_ROUTES,
    ...where(hasData, CACHE_ROUTES),
    ...DISK_ROUTES,
    ...LIMIT_ROUTES,
    ...JOB_TYPE_ROUTES,
    ...MEMBER_ROUTES,
    ...BACKUP_ROUTES,
    ...where(hasData, BACKUP_BLOB_ROUTES),
    ...HEALTH_ROUTES,
    ...where(hasMetrics, METRICS_ROUTES),
    OPENAPI_ROUTE,
  ]),
  ...WEB_ROUTES,
  ...PYTHON_ROUTES,
  ...FIRST_TOKEN_ROUTES,
  ...where(keepsCopies, BLOB_ROUTES),
  ...where(hasOutput, NODE_OUTPUT_ROUTES),
];

function tagged(tag: Tag, routes: readonly NodeRoute[]): readonly NodeRoute[] {
  return routes.map((route) => ({ ...route, tag }));
}

/** Restricts routes to the nodes that have the component which they need. */
function where<C extends RouteContext>(
  isServed: (context: RouteContext) => context is C,
  routes: readonly Route<NoInfer<C>>[],
): readonly NodeRoute[] {
  return routes.map((route) => ({
    ...route,
    isServed,
    handle: ({ context, ...call }) => {
      assert(isServed(context), 'a server adds only the routes that it serves');
      return route.handle({ ...call, context });
    },
  }));
}

function hasData(context: RouteContext): context is RouteContext & DatasetContext {
  return context.data !== undefined;
}

/** False on a node with the worker role. */
function keepsCopies(context: RouteContext): context is RouteContext & CopiesContext {
  return hasData(context) && context.data.copies !== null;
}

function hasQueries(context: RouteContext): context is RouteContext & QueryContext {
  return hasData(context) && context.queries !== undefined;
}

function hasMetrics(context: RouteContext): context is RouteContext & MetricsContext {
  return hasData(context) && context.metrics !== undefined;
}

function hasOutput(context: RouteContext): context is RouteContext & OutputContext {
  return context.output !== undefined;
}
