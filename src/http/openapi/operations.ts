/**
 * The operations of the HTTP API, for `/openapi.json`. A test compares them with the routes.
 *
 * A new route needs its row here, and a type in `src/api/` for its JSON answer; `npm run openapi` then makes the schema of
 * that type. Roles come from `route-roles.ts`, path parameters from the route.
 */

import { z } from 'zod';
import { MEDIA_TYPES, SQL_TYPE, TABLES_TYPE } from '../../api/media-types.ts';
import type { ErrorCode } from '../../base/errors.ts';
import { bodySchema as cookieSchema } from '../access/cookie.ts';
import { tokenSchema } from '../access/tokens.ts';
import { auditSchema } from '../audit/audit.ts';
import { querySchema as blobSchema } from '../cluster/backup-blobs.ts';
import { changesSchema as limitsSchema } from '../cluster/limits.ts';
import { commitSchema, pinSchema, putQuerySchema } from '../datasets/dataset-schema.ts';
import { lookSchema, querySchema as sqlSchema } from '../datasets/query.ts';
import { querySchema as eventsSchema } from '../events/events.ts';
import { changesSchema, drainSchema, scheduleSchema } from '../jobs/control-schema.ts';
import { searchSchema } from '../jobs/job-search.ts';
import { logsSchema } from '../jobs/logs.ts';
import { mapSchema } from '../jobs/map.ts';
import { quotasSchema } from '../namespaces/namespaces.ts';
import { failuresSchema, pageSchema, readSchema } from '../request/query-parameters.ts';
import {
  forceSchema,
  jobSchema,
  manySchema,
  memberSchema,
  retrySchema,
  skipSchema,
  submissionSchema,
  transferSchema,
} from '../request/request-schema.ts';
import { keysSchema } from '../results/keys.ts';
import { infoSchema, resultSchema } from '../results/results.ts';
import {
  appendQuerySchema,
  positionSchema,
  readQuerySchema as rowsSchema,
  streamChangesSchema,
} from '../streams/stream-schema.ts';
import { logsSchema as taskLogsSchema } from '../tasks/task-logs.ts';
import {
  aloneSchemas,
  claimSchema,
  inputQuery,
  joinSchema,
  outputQuery,
  manySchema as reportsSchema,
} from '../tasks/task-schema.ts';
import type { Header } from './parameters.ts';
import { accepted, listOf, objectOf, ref, type Schema, type SchemaName } from './schema.ts';

export const TAGS = {
  Jobs: 'Submit, watch and control jobs',
  Schedules: 'Jobs that are submitted at the times of a cron expression',
  Datasets: 'Named tables',
  Streams: 'Rows that grow until the stream is sealed',
  Queries: 'SQL over datasets',
  Workers: 'Processes that run tasks',
  Tasks: 'The protocol of runners: external workers in any language',
  Access: 'Tokens, namespaces and the audit log',
  Cluster: 'Nodes, members and limits',
} as const;

/** Schemas by media type. */
export type Media = { readonly [type: string]: Schema };

export interface Operation {
  /** Name of the method in a generated client. */
  readonly id: string;
  readonly tag: keyof typeof TAGS;
  readonly summary: string;
  readonly query?: z.ZodObject;
  readonly headers?: readonly Header[];
  readonly body?: Media;
  /** Whether the request may be sent without a body. */
  readonly isBodyOptional?: true;
  readonly answers: { readonly [status: number]: Media };
  /** Those that a client should expect. Any request may also get others. */
  readonly errors?: readonly ErrorCode[];
}

function json(schema: Schema): Media {
  return { 'application/json': schema };
}

function answer(name: SchemaName): Operation['answers'] {
  return { 200: json(ref(name)) };
}

function page(field: string, name: SchemaName): Operation['answers'] {
  const next = { type: ['string', 'null'], description: '`after` of the next page; null on the last one.' };
  return { 200: json(objectOf({ [field]: listOf(ref(name)), next })) };
}

/** Bytes. */
const BINARY: Schema = {};
const TEXT: Schema = { type: 'string' };
const NOTHING = json({ type: 'object' });

/** A text that contains JSON values. */
function textOf(name: SchemaName, description: string): Schema {
  return { type: 'string', description, contentMediaType: 'application/json', contentSchema: ref(name) };
}

const { text: plainText, csv, jsonl, ...tables } = MEDIA_TYPES;
const BINARY_TABLES = Object.fromEntries(Object.values(tables).map((type) => [type, BINARY]));
const TABLE: Media = { ...BINARY_TABLES, [csv]: TEXT, [jsonl]: TEXT };

const METADATA: Schema = { type: 'object', description: 'For the job type.' };
const POINT: Schema = { type: 'integer', minimum: Number.MIN_SAFE_INTEGER, maximum: Number.MAX_SAFE_INTEGER };
const JOB_FIELDS = { start: POINT, end: POINT, metadata: METADATA, options: ref('SubmitOptions') };
const SUBMISSION = accepted(submissionSchema.omit({ planned: true }), JOB_FIELDS);
const RANGE = { type: 'array', prefixItems: [POINT, POINT], minItems: 2, maxItems: 2 };

const JOB_ERRORS = ['JOB_NOT_FOUND', 'AMBIGUOUS_ID'] as const;
const SUBMIT_ERRORS = ['UNKNOWN_JOB_TYPE', 'BAD_METADATA', 'BAD_OPTION', 'TOO_MANY_JOBS'] as const;
const REPORT_ERRORS = ['STALE_EPOCH', 'SESSION_ENDED'] as const;

const ACTIONS = {
  pause: 'Pauses a job, and returns it after the commit',
  resume: 'Resumes a paused job, and returns it after the commit',
  cancel: 'Cancels a job, and returns it after the commit',
  approve: 'Approves a job that was submitted with another access token, and returns it after the commit',
} as const;
const REPORTS = {
  progress: 'Reports how far a task is, and extends its window',
  complete: 'Reports that a task is done',
  release: 'Returns the rest of a task, which costs no attempt',
  fail: 'Reports that a point of a task has failed',
} as const;

const JOBS: { readonly [route: string]: Operation } = {
  'POST /v1/jobs': {
    id: 'submitJob',
    tag: 'Jobs',
    summary: 'Submits a job. With an id or an Idempotency-Key, the request may be repeated',
    headers: ['Idempotency-Key', 'traceparent'],
    body: json(SUBMISSION),
    answers: { 200: json(ref('JobJson')), 201: json(ref('JobJson')) },
    errors: [...SUBMIT_ERRORS, 'BAD_RANGE', 'BAD_PLAN', 'SPEC_CONFLICT'],
  },
  'POST /v1/jobs/batch': {
    id: 'submitJobs',
    tag: 'Jobs',
    summary: 'Submits many jobs, which are committed together',
    headers: ['traceparent'],
    body: json(accepted(manySchema, { jobs: listOf(SUBMISSION) })),
    answers: { 200: json(objectOf({ results: listOf(ref('SubmitResultJson')) })) },
    errors: ['BAD_RANGE', 'BAD_OPTION', 'TOO_MANY_JOBS'],
  },
  'GET /v1/jobs': {
    id: 'listJobs',
    tag: 'Jobs',
    summary: 'Lists jobs, the newest first',
    query: searchSchema,
    answers: page('jobs', 'JobJson'),
  },
  'GET /v1/jobs/:id': {
    id: 'getJob',
    tag: 'Jobs',
    summary: 'Returns a job with its progress',
    query: readSchema,
    answers: answer('JobJson'),
    errors: JOB_ERRORS,
  },
  'PATCH /v1/jobs/:id': {
    id: 'changeJob',
    tag: 'Jobs',
    summary: 'Changes the controls, settable fields of the metadata, the title or the labels of a job',
    body: json(accepted(changesSchema, { options: ref('ChangedOptions'), metadata: METADATA })),
    answers: answer('JobJson'),
    errors: [...JOB_ERRORS, 'BAD_OPTION', 'BAD_METADATA', 'BAD_LABEL', 'WRONG_STATE'],
  },
  'GET /v1/jobs/:id/ranges': {
    id: 'getRanges',
    tag: 'Jobs',
    summary: 'Returns which ranges are done, pending, failed, or held by a worker',
    query: readSchema,
    answers: answer('RangesJson'),
    errors: JOB_ERRORS,
  },
  'GET /v1/jobs/:id/map': {
    id: 'getMap',
    tag: 'Jobs',
    summary: 'Returns the points of each part of the range by state, with worker and cost',
    query: mapSchema,
    answers: answer('JobMapJson'),
    errors: [...JOB_ERRORS, 'BAD_RANGE'],
  },
  'GET /v1/jobs/:id/verify': {
    id: 'verifyJob',
    tag: 'Jobs',
    summary: 'Proves whether every point was worked',
    query: readSchema,
    answers: answer('VerifyJson'),
    errors: JOB_ERRORS,
  },
  'POST /v1/jobs/:id/verify': {
    id: 'verifyJobWithSink',
    tag: 'Jobs',
    summary: 'Asks the sink of a finished job again; points that it has lost become failed ones',
    answers: answer('VerifyJson'),
    errors: [...JOB_ERRORS, 'WRONG_STATE', 'SINK_UNREADABLE'],
  },
  'GET /v1/jobs/:id/failures': {
    id: 'listFailures',
    tag: 'Jobs',
    summary: 'Lists failed and uncertain ranges',
    query: failuresSchema,
    answers: { 200: { ...json(ref('FailuresJson')), 'text/csv': TEXT } },
    errors: JOB_ERRORS,
  },
  'GET /v1/jobs/:id/logs': {
    id: 'readLogs',
    tag: 'Jobs',
    summary: 'Streams what the tasks of a job printed',
    query: logsSchema,
    answers: { 200: { [plainText]: TEXT, [jsonl]: textOf('OutputLineJson', 'One value per line.') } },
    errors: JOB_ERRORS,
  },
  ...Object.fromEntries(
    Object.entries(ACTIONS).map(([action, summary]): [string, Operation] => [
      `POST /v1/jobs/:id/${action}`,
      {
        id: `${action}Job`,
        tag: 'Jobs',
        summary,
        answers: answer('JobJson'),
        errors: [...JOB_ERRORS, 'WRONG_STATE'],
      },
    ]),
  ),
  'POST /v1/jobs/:id/retry': {
    id: 'retryJob',
    tag: 'Jobs',
    summary: 'Runs failed points again',
    body: json(accepted(retrySchema, { range: RANGE })),
    isBodyOptional: true,
    answers: answer('JobJson'),
    errors: [...JOB_ERRORS, 'BAD_RANGE', 'WRONG_STATE'],
  },
  'POST /v1/jobs/:id/skip': {
    id: 'skipRows',
    tag: 'Jobs',
    summary: 'Gives up the failed rows of a job over a stream or with partitions',
    body: json(accepted(skipSchema, { range: RANGE })),
    isBodyOptional: true,
    answers: answer('JobJson'),
    errors: [...JOB_ERRORS, 'BAD_RANGE', 'WRONG_STATE'],
  },
  'GET /v1/jobs/:id/partitions': {
    id: 'listPartitions',
    tag: 'Jobs',
    summary: 'Lists owner, position, lag and number of keys of each partition',
    query: readSchema,
    answers: answer('PartitionsJson'),
    errors: JOB_ERRORS,
  },
  'GET /v1/jobs/:id/keys': {
    id: 'readKeys',
    tag: 'Jobs',
    summary: 'Streams the keyed state of a job at one row of its input, in the accepted format',
    query: keysSchema,
    answers: { 200: TABLE },
    errors: [...JOB_ERRORS, 'NOT_FOUND', 'NOT_ACCEPTABLE'],
  },
  'GET /v1/jobs/:id/result': {
    id: 'readResult',
    tag: 'Jobs',
    summary: 'Streams the rows that a job has made, in the accepted format',
    query: resultSchema,
    headers: ['polaris-start'],
    answers: { 200: TABLE },
    errors: [...JOB_ERRORS, 'NO_RESULT', 'NOT_ACCEPTABLE', 'ROWS_DROPPED'],
  },
  'GET /v1/jobs/:id/result/info': {
    id: 'getResultInfo',
    tag: 'Jobs',
    summary: 'Returns the size and completeness of a result',
    query: infoSchema,
    answers: answer('ResultInfoJson'),
    errors: JOB_ERRORS,
  },
  'GET /v1/schedules': {
    id: 'listSchedules',
    tag: 'Schedules',
    summary: 'Lists schedules by key',
    query: pageSchema,
    answers: page('schedules', 'ScheduleJson'),
  },
  'GET /v1/schedules/:key': {
    id: 'getSchedule',
    tag: 'Schedules',
    summary: 'Returns a schedule',
    query: readSchema,
    answers: answer('ScheduleJson'),
    errors: ['NOT_FOUND'],
  },
  'PUT /v1/schedules/:key': {
    id: 'putSchedule',
    tag: 'Schedules',
    summary: 'Creates or replaces a schedule',
    body: json(accepted(scheduleSchema, { job: accepted(jobSchema, JOB_FIELDS) })),
    answers: { 200: json(ref('ScheduleJson')), 201: json(ref('ScheduleJson')) },
    errors: [...SUBMIT_ERRORS, 'BAD_RANGE', 'BAD_PLAN'],
  },
  'DELETE /v1/schedules/:key': {
    id: 'deleteSchedule',
    tag: 'Schedules',
    summary: 'Deletes a schedule, and returns it. Its jobs stay',
    answers: answer('ScheduleJson'),
    errors: ['NOT_FOUND'],
  },
};

const DATA: { readonly [route: string]: Operation } = {
  'GET /v1/datasets': {
    id: 'listDatasets',
    tag: 'Datasets',
    summary: 'Lists datasets by name',
    query: pageSchema,
    answers: page('datasets', 'DatasetJson'),
  },
  'POST /v1/datasets': {
    id: 'putDatasets',
    tag: 'Datasets',
    summary: 'Stores many tables, each with a result of its own; 207 if some were refused',
    body: { [TABLES_TYPE]: BINARY },
    answers: { 200: json(ref('TableResults')), 207: json(ref('TableResults')) },
  },
  'GET /v1/datasets/:name': {
    id: 'readDataset',
    tag: 'Datasets',
    summary: 'Streams the rows of a dataset, in the accepted format',
    query: readSchema,
    headers: ['If-None-Match'],
    answers: { 200: TABLE, 304: {} },
    errors: ['NOT_FOUND', 'NOT_ACCEPTABLE'],
  },
  'PUT /v1/datasets/:name': {
    id: 'putDataset',
    tag: 'Datasets',
    summary: 'Creates or replaces a dataset from a table, a query, or the handle of stored data',
    query: putQuerySchema,
    headers: ['If-Match', 'If-None-Match'],
    body: { ...TABLE, [plainText]: TEXT, [SQL_TYPE]: TEXT, ...json(accepted(commitSchema.omit({ stamp: true }))) },
    answers: answer('DatasetJson'),
    errors: ['BAD_DATA', 'BAD_SCHEMA', 'DATASET_CONFLICT', 'UNSUPPORTED_MEDIA_TYPE', 'QUOTA_EXCEEDED'],
  },
  'DELETE /v1/datasets/:name': {
    id: 'deleteDataset',
    tag: 'Datasets',
    summary: 'Deletes a dataset, and returns what it was',
    headers: ['If-Match'],
    answers: answer('DatasetJson'),
    errors: ['NOT_FOUND', 'DATASET_CONFLICT'],
  },
  'GET /v1/datasets/:name/info': {
    id: 'getDataset',
    tag: 'Datasets',
    summary: 'Returns a dataset without its rows',
    query: readSchema,
    answers: answer('DatasetJson'),
    errors: ['NOT_FOUND'],
  },
  'POST /v1/datasets/:name/pin': {
    id: 'pinDataset',
    tag: 'Datasets',
    summary: 'Pins a dataset, so that it does not expire, or unpins it',
    body: json(accepted(pinSchema)),
    isBodyOptional: true,
    answers: answer('DatasetJson'),
    errors: ['NOT_FOUND'],
  },
  'POST /v1/query': {
    id: 'query',
    tag: 'Queries',
    summary: 'Streams the answer to a query, in the accepted format',
    body: json(accepted(sqlSchema)),
    answers: { 200: TABLE },
    errors: ['BAD_QUERY', 'NOT_FOUND', 'QUERY_TOO_LARGE', 'NO_QUERY_ENGINE'],
  },
  'POST /v1/query/plan': {
    id: 'planQuery',
    tag: 'Queries',
    summary: 'Returns what a query would read, and how it could run as a job',
    body: json(accepted(sqlSchema)),
    answers: answer('PlanJson'),
    errors: ['BAD_QUERY', 'NOT_FOUND'],
  },
  'POST /v1/query/look': {
    id: 'lookUpDatasets',
    tag: 'Queries',
    summary: 'Returns the versions of datasets, all at one point of the log',
    body: json(accepted(lookSchema)),
    answers: answer('LookJson'),
    errors: ['NOT_FOUND'],
  },
};

const STREAMS: { readonly [route: string]: Operation } = {
  'GET /v1/streams': {
    id: 'listStreams',
    tag: 'Streams',
    summary: 'Lists streams by name',
    query: pageSchema,
    answers: page('streams', 'StreamJson'),
  },
  'POST /v1/streams/:name': {
    id: 'appendRows',
    tag: 'Streams',
    summary: 'Appends rows, and returns their numbers. The first append creates the stream',
    query: appendQuerySchema,
    headers: ['polaris-producer', 'polaris-sequence'],
    body: { ...TABLE, [plainText]: TEXT, ...json({}) },
    answers: answer('AppendJson'),
    errors: ['BAD_DATA', 'BAD_SCHEMA', 'BAD_SEQUENCE', 'STREAM_SEALED', 'STREAM_FULL', 'NAME_TAKEN', 'QUOTA_EXCEEDED'],
  },
  'GET /v1/streams/:name': {
    id: 'readStream',
    tag: 'Streams',
    summary: 'Streams the rows from any row on, in the accepted format',
    query: rowsSchema,
    headers: ['polaris-stream'],
    answers: { 200: TABLE },
    errors: ['NOT_FOUND', 'ROWS_DROPPED', 'NOT_ACCEPTABLE'],
  },
  'GET /v1/streams/:name/info': {
    id: 'getStream',
    tag: 'Streams',
    summary: 'Returns a stream without its rows',
    query: readSchema,
    headers: ['polaris-stream'],
    answers: answer('StreamJson'),
    errors: ['NOT_FOUND'],
  },
  'PATCH /v1/streams/:name': {
    id: 'changeStream',
    tag: 'Streams',
    summary: 'Changes how long rows are kept, and adds or widens columns. Creates the stream if there is none',
    body: json(accepted(streamChangesSchema)),
    isBodyOptional: true,
    answers: answer('StreamJson'),
    errors: ['NAME_TAKEN', 'BAD_SCHEMA', 'STREAM_SEALED', 'WRONG_STATE'],
  },
  'POST /v1/streams/:name/seal': {
    id: 'sealStream',
    tag: 'Streams',
    summary: 'Seals a stream: it gets no more rows, and its jobs can end',
    answers: answer('StreamJson'),
    errors: ['NOT_FOUND'],
  },
  'DELETE /v1/streams/:name': {
    id: 'deleteStream',
    tag: 'Streams',
    summary: 'Deletes a stream that no open job works, and returns what it was',
    answers: answer('StreamJson'),
    errors: ['NOT_FOUND', 'WRONG_STATE'],
  },
  'PUT /v1/streams/:name/readers/:reader': {
    id: 'setReader',
    tag: 'Streams',
    summary: 'Commits how far a named reader has read. The stream keeps the rows from there on',
    headers: ['polaris-stream'],
    body: json(accepted(positionSchema)),
    answers: answer('StreamJson'),
    errors: ['NOT_FOUND', 'ROWS_DROPPED'],
  },
  'DELETE /v1/streams/:name/readers/:reader': {
    id: 'deleteReader',
    tag: 'Streams',
    summary: 'Forgets a named reader, which then keeps no rows',
    answers: answer('StreamJson'),
    errors: ['NOT_FOUND'],
  },
};

const WORK: { readonly [route: string]: Operation } = {
  'GET /v1/workers': {
    id: 'listWorkers',
    tag: 'Workers',
    summary: 'Lists workers by id',
    query: pageSchema,
    answers: page('workers', 'WorkerJson'),
  },
  'POST /v1/workers/:id/drain': {
    id: 'drainWorker',
    tag: 'Workers',
    summary: 'Drains a worker, so that it gets no new tasks, or ends the drain',
    body: json(accepted(drainSchema)),
    isBodyOptional: true,
    answers: answer('WorkerJson'),
    errors: ['NOT_FOUND'],
  },
  'POST /v1/tasks/claim': {
    id: 'claimTasks',
    tag: 'Tasks',
    summary: 'Begins a session, or claims tasks in one',
    body: json({ anyOf: [accepted(joinSchema, { labels: listOf(TEXT) }), accepted(claimSchema)] }),
    answers: answer('RunnerJson'),
    errors: ['SESSION_ENDED', 'INSTANCE_MISMATCH'],
  },
  ...Object.fromEntries(
    (['progress', 'complete', 'release', 'fail'] as const).map((kind): [string, Operation] => [
      `POST /v1/tasks/:epoch/${kind}`,
      {
        id: `${kind}Task`,
        tag: 'Tasks',
        summary: REPORTS[kind],
        body: json(accepted(aloneSchemas[kind])),
        answers: answer('RunnerJson'),
        errors: REPORT_ERRORS,
      },
    ]),
  ),
  'POST /v1/tasks/reports': {
    id: 'reportTasks',
    tag: 'Tasks',
    summary: 'Reports about many tasks, which are committed together',
    body: json(accepted(reportsSchema)),
    answers: answer('ReportsJson'),
    errors: ['SESSION_ENDED', 'INSTANCE_MISMATCH'],
  },
  'GET /v1/tasks/:epoch': {
    id: 'getTask',
    tag: 'Tasks',
    summary: 'Returns a live lease',
    answers: answer('LeaseJson'),
    errors: ['STALE_EPOCH'],
  },
  'GET /v1/tasks/:epoch/input': {
    id: 'readInput',
    tag: 'Tasks',
    summary: 'Streams the input of a task, one row per point, in the accepted format',
    query: inputQuery,
    answers: { 200: TABLE },
    errors: ['STALE_EPOCH', 'NOT_FOUND', 'BAD_RANGE'],
  },
  'POST /v1/tasks/:epoch/output': {
    id: 'storeOutput',
    tag: 'Tasks',
    summary: 'Stores the output of some points. It counts once a report has the returned ticket',
    query: outputQuery,
    body: { ...TABLE, [plainText]: TEXT },
    answers: { 201: json(ref('OutputTicket')) },
    errors: ['STALE_EPOCH', 'BAD_RANGE', 'BAD_DATA'],
  },
  'POST /v1/tasks/:epoch/logs': {
    id: 'storeLogs',
    tag: 'Tasks',
    summary: 'Stores lines that a task printed',
    body: json(accepted(taskLogsSchema)),
    answers: { 200: NOTHING },
    errors: ['STALE_EPOCH'],
  },
};

const ACCESS: { readonly [route: string]: Operation } = {
  'GET /v1/access': {
    id: 'getAccess',
    tag: 'Access',
    summary: 'Returns the access token of the request, with its role',
    answers: answer('AccessJson'),
    errors: ['UNAUTHORIZED'],
  },
  'POST /v1/access/cookie': {
    id: 'setCookie',
    tag: 'Access',
    summary: 'Sets an access token as the cookie of the web page',
    body: json(accepted(cookieSchema)),
    answers: answer('AccessJson'),
    errors: ['UNAUTHORIZED'],
  },
  'DELETE /v1/access/cookie': {
    id: 'deleteCookie',
    tag: 'Access',
    summary: 'Deletes this cookie',
    answers: { 200: NOTHING },
  },
  'GET /v1/audit': {
    id: 'listChanges',
    tag: 'Access',
    summary: 'Lists who changed what, the newest change first',
    query: auditSchema,
    answers: page('audit', 'AuditJson'),
  },
  'GET /v1/tokens': {
    id: 'listTokens',
    tag: 'Access',
    summary: 'Lists access tokens by id, without their secrets',
    query: pageSchema,
    answers: page('tokens', 'TokenJson'),
  },
  'POST /v1/tokens': {
    id: 'putToken',
    tag: 'Access',
    summary: 'Creates an access token from the hash of its secret, or changes the one with this hash',
    body: json(accepted(tokenSchema)),
    answers: { 201: json(ref('TokenJson')) },
    errors: ['TOKEN_CONFLICT'],
  },
  'DELETE /v1/tokens/:id': {
    id: 'revokeToken',
    tag: 'Access',
    summary: 'Revokes an access token',
    answers: answer('TokenJson'),
    errors: ['NOT_FOUND', 'TOKEN_CONFLICT'],
  },
  'GET /v1/namespaces': {
    id: 'listNamespaces',
    tag: 'Access',
    summary: 'Lists namespaces that have quotas or use something, by name',
    query: pageSchema,
    answers: page('namespaces', 'NamespaceJson'),
  },
  'GET /v1/namespaces/:name': {
    id: 'getNamespace',
    tag: 'Access',
    summary: 'Returns the quotas of a namespace, and what it uses of them',
    query: readSchema,
    answers: answer('NamespaceJson'),
  },
  'PUT /v1/namespaces/:name': {
    id: 'putQuotas',
    tag: 'Access',
    summary: 'Replaces the quotas of a namespace',
    body: json(accepted(quotasSchema)),
    isBodyOptional: true,
    answers: answer('NamespaceJson'),
  },
  'DELETE /v1/namespaces/:name': {
    id: 'deleteQuotas',
    tag: 'Access',
    summary: 'Removes the quotas of a namespace. What is in it stays',
    answers: answer('NamespaceJson'),
    errors: ['NOT_FOUND'],
  },
};

const fromLeader = z.literal('leader').describe('`leader`: as the leader sees the cluster.').optional();

const CLUSTER: { readonly [route: string]: Operation } = {
  'GET /v1/events': {
    id: 'readEvents',
    tag: 'Cluster',
    summary: 'Streams events of the cluster, as server-sent events',
    query: eventsSchema,
    headers: ['Last-Event-ID'],
    answers: { 200: { 'text/event-stream': textOf('LiveEvent', 'One value in the `data` of each event.') } },
    errors: JOB_ERRORS,
  },
  'GET /v1/overview': {
    id: 'getOverview',
    tag: 'Cluster',
    summary: 'Returns the number of jobs per state, and problems that need an operator',
    query: readSchema,
    answers: answer('OverviewJson'),
  },
  'GET /v1/cluster': {
    id: 'getCluster',
    tag: 'Cluster',
    summary: 'Returns the cluster as this node sees it; never waits',
    query: readSchema.extend({ from: fromLeader }),
    answers: answer('ClusterStatus'),
  },
  'GET /v1/node': {
    id: 'getNode',
    tag: 'Cluster',
    summary: 'Returns the identity of this node',
    answers: answer('NodeJson'),
  },
  'GET /v1/cache': {
    id: 'getCache',
    tag: 'Cluster',
    summary: "Returns the counters of this node's cache of remote data",
    answers: answer('CacheJson'),
  },
  'GET /v1/cluster/disks': {
    id: 'listDisks',
    tag: 'Cluster',
    summary: 'Returns how full the disks of the nodes are',
    answers: answer('DisksJson'),
  },
  'GET /v1/cluster/limits': {
    id: 'getLimits',
    tag: 'Cluster',
    summary: 'Returns how many jobs the cluster accepts and keeps',
    query: readSchema,
    answers: answer('LimitsJson'),
  },
  'PATCH /v1/cluster/limits': {
    id: 'changeLimits',
    tag: 'Cluster',
    summary: 'Changes how many jobs the cluster accepts and keeps',
    body: json(accepted(limitsSchema)),
    answers: answer('LimitsJson'),
  },
  'POST /v1/cluster/members': {
    id: 'addMember',
    tag: 'Cluster',
    summary: 'Adds a node with the identity that its /v1/node returns',
    body: json(accepted(memberSchema)),
    answers: answer('ClusterStatus'),
    errors: ['BAD_MEMBERSHIP', 'MEMBERSHIP_BUSY'],
  },
  'DELETE /v1/cluster/members/:id': {
    id: 'removeMember',
    tag: 'Cluster',
    summary: 'Removes a member permanently',
    query: forceSchema,
    answers: answer('ClusterStatus'),
    errors: ['BAD_MEMBERSHIP', 'MEMBERSHIP_BUSY', 'BLOBS_MOVING'],
  },
  'POST /v1/cluster/members/:id/promote': {
    id: 'promoteMember',
    tag: 'Cluster',
    summary: 'Promotes a learner that has caught up to a voter',
    answers: answer('ClusterStatus'),
    errors: ['BAD_MEMBERSHIP', 'MEMBERSHIP_BUSY'],
  },
  'POST /v1/cluster/transfer': {
    id: 'transferLeadership',
    tag: 'Cluster',
    summary: 'Transfers leadership to another voter',
    body: json(accepted(transferSchema)),
    answers: answer('ClusterStatus'),
    errors: ['BAD_MEMBERSHIP'],
  },
  'GET /v1/cluster/backup': {
    id: 'readBackup',
    tag: 'Cluster',
    summary: 'Streams the cluster as one file',
    answers: { 200: { 'application/octet-stream': BINARY } },
  },
  'GET /v1/cluster/backup/blobs/:hash': {
    id: 'readBackupBlob',
    tag: 'Cluster',
    summary: 'Streams a blob that a backup names, as it is stored',
    query: blobSchema,
    answers: { 200: { 'application/octet-stream': BINARY } },
    errors: ['BLOB_MISSING'],
  },
  'GET /livez': {
    id: 'isAlive',
    tag: 'Cluster',
    summary: 'Answers while the process runs',
    answers: { 200: { [plainText]: TEXT } },
  },
  'GET /readyz': {
    id: 'isReady',
    tag: 'Cluster',
    summary: 'Answers 503 with the checks that failed until the node is ready',
    query: z.object({ verbose: z.string().optional() }),
    answers: { 200: { [plainText]: TEXT }, 503: { [plainText]: TEXT } },
  },
  'GET /metrics': {
    id: 'getMetrics',
    tag: 'Cluster',
    summary: 'Returns the metrics of this node, for Prometheus',
    answers: { 200: { [plainText]: TEXT } },
  },
  'GET /openapi.json': {
    id: 'getOpenapi',
    tag: 'Cluster',
    summary: 'Returns this document',
    answers: { 200: json({ type: 'object' }) },
  },
};

/** By route, as `METHOD /path`. */
export const OPERATIONS: { readonly [route: string]: Operation } = {
  ...JOBS,
  ...DATA,
  ...STREAMS,
  ...WORK,
  ...ACCESS,
  ...CLUSTER,
};
