/**
 * Every way in which a token can make a node run, call or read something, and the right that it needs. This is written
 * independently of the declarations, and rights.test.ts compares the two with requests.
 */

import type { ErrorCode } from '../../../src/base/errors.ts';
import type { RouteName } from '../../../src/http/route/route.ts';
import { TABLES_TYPE } from '../../../src/protocol/api/media-types.ts';
import type { Role } from '../../../src/state/access/token.ts';
import { MAIL } from '../../state/fixtures.ts';
import { ID_1 } from '../fake-node.ts';
import { CODE, CODE_JOB, NAMES, type Question, TEAM_JOB, type Team, UPLOAD } from './team.ts';

/** The id of a worker that joins last, so that its event follows all others. */
export const LAST_EVENT = 'last-worker';

/** What a route gives access to. */
export type Reach =
  /** Nothing of the cluster, or only the token of the request. */
  | 'public'
  /** Anything, for nodes only. */
  | 'nodes'
  /** The cluster with all its namespaces. */
  | 'cluster'
  /** Facts of the cluster that every namespace may know. */
  | 'facts'
  /** The objects of the token's namespace, which it lists. */
  | 'list'
  /** One object of the namespace, which is absent for others. */
  | 'object'
  /** A name that each namespace has for itself, and that the request creates. */
  | 'name'
  /** The session of a runner, whose id has the namespace of the token. */
  | 'session';

export interface Way extends Pick<Question, 'body' | 'type' | 'until'> {
  readonly reach: Reach;
  /** The least one. */
  readonly role: Role | null;
  /** What a token must name besides `*`. */
  readonly needs?: string;
  readonly query?: string;
  /** The request addresses the job with partitions. */
  readonly isKeyed?: true;
  /** What the owner gets where the object is in no state for the request. */
  readonly owner?: ErrorCode;
}

type Details = Omit<Way, 'reach' | 'role'>;
const way =
  (reach: Reach) =>
  (role: Role, details: Details = {}): Way => ({ reach, role, ...details });
const [cluster, facts, list, object, name] = [way('cluster'), way('facts'), way('list'), way('object'), way('name')];

const PUBLIC: Way = { reach: 'public', role: null };
const NODES: Way = { reach: 'nodes', role: null };
const ADMIN = cluster('admin');

export const JOB = { name: MAIL, start: 0, end: 10 };
export const FIRST_MAP = {
  language: 'python',
  call: {
    ...{ again: false, amend: false, reuse: false, runName: null, delivery: null, chunk: null, limits: {} },
    ...{ itemCount: 1, itemsKey: 'items', callKey: 'call', isRemoved: false, isLocal: false },
    ...{ newest: null, sameItems: [], sameCall: [], sameWork: [] },
  },
  changes: {},
  comparisons: {},
  digests: [],
};
const ROWS = { body: 'n\nother\n', type: 'text/csv' };
const SQL = { body: { sql: `SELECT * FROM ${NAMES.dataset}` } };
export const RUNNER = { worker: NAMES.runner, instance: ID_1 };
const session = (fields: object): Way => way('session')('worker', { body: { ...RUNNER, session: 1, ...fields } });

export const ROUTE_WAYS: Readonly<Record<RouteName, Way>> = {
  'POST /v1/jobs': name('submit', { body: JOB }),
  'POST /v1/jobs/batch': name('submit', { body: { jobs: [JOB] } }),
  'GET /v1/jobs': list('read'),
  'GET /v1/jobs/:id': object('read'),
  'GET /v1/jobs/:id/ranges': object('read'),
  'GET /v1/jobs/:id/map': object('read'),
  'GET /v1/jobs/:id/verify': object('read'),
  'GET /v1/jobs/:id/failures': object('read'),
  'GET /v1/jobs/:id/logs': object('read'),
  'GET /v1/jobs/:id/answers': object('read'),
  'GET /v1/jobs/:id/rows': object('read'),
  'GET /v1/jobs/:id/result': object('read', { query: 'partial' }),
  'GET /v1/jobs/:id/result/info': object('read'),
  'GET /v1/jobs/:id/result/page': object('read'),
  'GET /v1/jobs/:id/partitions': object('read', { isKeyed: true }),
  'GET /v1/jobs/:id/keys': object('read', { isKeyed: true }),
  // These run the code of a job as it was submitted, so they need no job type, unless they change that code.
  'POST /v1/jobs/:id/pause': object('operate'),
  'POST /v1/jobs/:id/resume': object('operate'),
  'POST /v1/jobs/:id/cancel': object('operate'),
  'POST /v1/jobs/:id/approve': object('operate', { owner: 'WRONG_STATE' }),
  'POST /v1/jobs/:id/compare': object('submit', { body: { input: NAMES.dataset } }),
  'POST /v1/maps/plan': facts('submit', { body: FIRST_MAP }),
  'POST /v1/jobs/:id/compare-tables': object('submit', { body: {} }),
  'POST /v1/jobs/:id/acknowledge': object('operate'),
  'POST /v1/jobs/:id/retry': object('operate', { owner: 'WRONG_STATE' }),
  'POST /v1/jobs/:id/skip': object('operate', { owner: 'WRONG_STATE' }),
  'POST /v1/jobs/:id/verify': object('operate', { owner: 'WRONG_STATE' }),
  'DELETE /v1/jobs/:id': object('operate', { owner: 'WRONG_STATE' }),
  'POST /v1/jobs/actions': object('operate', {
    body: { action: 'pause', labels: { team: 'any' } },
    owner: 'NOT_FOUND',
  }),
  'PATCH /v1/jobs/:id': object('operate', { body: { options: { weight: 2 } } }),

  'PUT /v1/code/:version': name('submit', { ...UPLOAD, needs: 'code' }),
  'GET /v1/code/:version': object('read'),

  'GET /v1/schedules': list('read'),
  'GET /v1/schedules/:key': object('read'),
  'PUT /v1/schedules/:key': name('operate', { body: { cron: '0 4 * * *', job: JOB } }),
  'DELETE /v1/schedules/:key': object('operate'),

  'GET /v1/limits': list('read'),
  'GET /v1/limits/:name': object('read'),
  'PUT /v1/limits/:name': name('operate', { body: { requests: '1/s' } }),
  'DELETE /v1/limits/:name': object('operate'),

  'GET /v1/datasets': list('read'),
  'GET /v1/datasets/:name': object('read'),
  'GET /v1/datasets/:name/info': object('read'),
  'PUT /v1/datasets/:name': name('submit', ROWS),
  'POST /v1/datasets': name('submit', {
    body: `${JSON.stringify({ name: NAMES.dataset, bytes: ROWS.body.length, contentType: ROWS.type })}\n${ROWS.body}`,
    type: TABLES_TYPE,
  }),
  'POST /v1/datasets/:name/pin': object('submit'),
  'DELETE /v1/datasets/:name': object('operate'),
  'POST /v1/query': object('read', SQL),
  'POST /v1/query/plan': object('read', SQL),
  'POST /v1/query/look': object('read', { body: { names: [NAMES.dataset] } }),

  'GET /v1/streams': list('read'),
  'GET /v1/streams/:name': object('read'),
  'GET /v1/streams/:name/info': object('read'),
  'POST /v1/streams/:name': name('submit', ROWS),
  'POST /v1/streams/:name/seal': object('submit'),
  'PUT /v1/streams/:name/readers/:reader': object('submit', { body: { row: 1 } }),
  'DELETE /v1/streams/:name/readers/:reader': object('submit'),
  'PATCH /v1/streams/:name': name('operate', { body: { maxAgeMs: 60_000 } }),
  'DELETE /v1/streams/:name': object('operate'),

  'GET /v1/workers': list('read'),
  'POST /v1/workers/:id/drain': object('operate', { body: { draining: true } }),
  'POST /v1/tasks/claim': session({}),
  'POST /v1/tasks/:epoch/progress': session({ cursor: 2 }),
  'POST /v1/tasks/:epoch/complete': session({ cursor: 4 }),
  'POST /v1/tasks/:epoch/release': session({ cursor: 2 }),
  'POST /v1/tasks/:epoch/demand': session({ sequence: 1, calls: 0 }),
  'POST /v1/tasks/:epoch/fail': session({ cursor: 2, error: 'no' }),
  'POST /v1/tasks/reports': session({ reports: [{ kind: 'progress', epoch: 1, cursor: 2 }] }),
  'GET /v1/tasks/:epoch': object('worker'),
  'GET /v1/tasks/:epoch/input': object('worker'),
  'POST /v1/tasks/:epoch/output': object('worker', { ...ROWS, query: 'start=1&end=2' }),
  'POST /v1/tasks/:epoch/logs': object('worker', { body: { lines: [{ text: 'hello' }] } }),

  'GET /v1/events': list('read', { query: 'since=0', until: LAST_EVENT }),
  'GET /v1/overview': facts('read'),
  'GET /v1/cluster': list('read'),
  'GET /v1/node': facts('read'),
  'GET /v1/cache': facts('read'),
  'GET /v1/cluster/disks': facts('read'),
  'GET /v1/cluster/limits': facts('read'),
  'GET /metrics': cluster('read'),

  'GET /v1/audit': ADMIN,
  'GET /v1/tokens': ADMIN,
  'POST /v1/tokens': ADMIN,
  'DELETE /v1/tokens/:id': ADMIN,
  'GET /v1/namespaces': ADMIN,
  'GET /v1/namespaces/:name': ADMIN,
  'PUT /v1/namespaces/:name': ADMIN,
  'DELETE /v1/namespaces/:name': ADMIN,
  'PATCH /v1/cluster/limits': ADMIN,
  'GET /v1/job-types': facts('read'),
  'DELETE /v1/job-types/:name': ADMIN,
  'POST /v1/cluster/members': ADMIN,
  'POST /v1/cluster/members/:id/promote': ADMIN,
  'DELETE /v1/cluster/members/:id': ADMIN,
  'POST /v1/cluster/transfer': ADMIN,
  'GET /v1/cluster/backup': ADMIN,
  'GET /v1/cluster/backup/blobs/:hash': ADMIN,

  'GET /': PUBLIC,
  'GET /web/:file': PUBLIC,
  'GET /openapi.json': PUBLIC,
  'GET /python.tar.gz': PUBLIC,
  'GET /livez': PUBLIC,
  'GET /readyz': PUBLIC,
  'GET /v1/access': PUBLIC,
  'POST /v1/access/cookie': PUBLIC,
  'DELETE /v1/access/cookie': PUBLIC,

  'POST /data/first-token': NODES,
  'GET /data/blobs/:hash': NODES,
  'PUT /data/blobs/:hash': NODES,
  'GET /data/blobs/:hash/digests': NODES,
  'GET /data/blobs/:hash/rows': NODES,
  'POST /data/blobs/:hash/stamp': NODES,
  'POST /data/blobs': NODES,
  'POST /data/copies': NODES,
  'POST /data/packs': NODES,
  'POST /data/packs/fetch': NODES,
  'POST /data/condemn': NODES,
  'POST /data/lacking': NODES,
  'GET /data/disk': NODES,
  'POST /data/rows': NODES,
  'POST /data/streams': NODES,
  'GET /data/output/:job': NODES,
  'POST /data/output/known': NODES,
};

/** The request of a route about the objects of a team. */
export function questionOf(route: RouteName, { query, isKeyed, body, type, until }: Way, team: Team): Question {
  const [method = '', url = ''] = route.split(' ');
  const path = url
    .replace('jobs/:id', `jobs/${isKeyed ? team.keyedJob : team.job}`)
    .replace('workers/:id', `workers/${encodeURIComponent(`@${team.namespace}/${NAMES.runner}`)}`)
    .replace('datasets/:name', `datasets/${NAMES.dataset}`)
    .replace('streams/:name', `streams/${NAMES.stream}`)
    .replace('limits/:name', `limits/${NAMES.limit}`)
    .replace(':reader', NAMES.reader)
    .replace(':version', CODE.version)
    .replace(':key', NAMES.schedule)
    .replace(':epoch', String(team.epoch))
    .replace(/:\w+/, 'unknown');
  return { method, path: query === undefined ? path : `${path}?${query}`, body, type, until };
}

/** The routes whose body has a job, with that body. */
export const SUBMITS: Readonly<Record<RouteName, (job: object) => object>> = {
  'POST /v1/jobs': (job) => job,
  'POST /v1/jobs/batch': (job) => ({ jobs: [job] }),
  'PUT /v1/schedules/:key': (job) => ({ cron: '0 4 * * *', job }),
};

/** Whether `*` may submit a bundled job type. The others use the programs, files, passwords or network of a node. */
export const BUNDLED_WAYS: Readonly<Record<string, 'any' | 'named'>> = {
  append: 'named',
  'csv-clean': 'any',
  exec: 'named',
  fulfilment: 'any',
  'hash-files': 'named',
  http: 'named',
  query: 'any',
  'running-totals': 'any',
  sql: 'named',
  trades: 'any',
  'window-sums': 'any',
  wordcount: 'any',
};

/** What a field of a job makes a node do. */
export type Effect =
  /** Only how the code of the job's type runs, which the token must allow. */
  | 'none'
  /** The leader runs a program, which needs `throttle:command`. */
  | 'runs'
  /**
   * The leader calls a URL within the operator's rules (test/base/secrets/hook-rules.test.ts); to read the answer needs
   * `http`.
   */
  | 'calls'
  /** Workers and the leader run it, which needs `code`. It must be of the namespace. */
  | 'sends'
  /** The field names an object, which must belong to the namespace. */
  | 'refers';

export interface FieldWay {
  readonly effect: Effect;
  /** A job that uses it. */
  readonly job: (team: Team) => object;
}

const field = (fields: object): FieldWay => ({ effect: 'none', job: () => ({ ...JOB, ...fields }) });
const option = (options: object, effect: Effect = 'none'): FieldWay => ({ effect, job: () => ({ ...JOB, options }) });
const refers = (job: FieldWay['job']): FieldWay => ({ effect: 'refers', job });

const HOOK = 'https://hook.invalid/';
const headers = { Authorization: '{secret.a}' };
const COMMAND = option({ throttle: { kind: 'command', command: ['true'], intervalMs: 500, env: { A: 'b' } } }, 'runs');
const URL_THROTTLE = option({ throttle: { kind: 'url', url: HOOK, intervalMs: 500, headers } }, 'calls');
const PROMETHEUS = option(
  { throttle: { kind: 'prometheus', url: HOOK, query: 'up', holdAbove: 1, intervalMs: 500, headers } },
  'calls',
);

/** A throttle is named with its kind and all its fields, so that a new field needs a new look. */
export const FIELD_WAYS: Readonly<Record<string, FieldWay>> = {
  name: field({}),
  start: field({ start: 1 }),
  end: field({ end: 2 }),
  points: { effect: 'none', job: () => ({ name: MAIL, points: '1,5' }) },
  metadata: field({ metadata: { size: 1 } }),
  title: field({ title: 'a title' }),
  labels: field({ labels: { a: 'b' } }),
  named: field({ named: { name: 'a run', rows: 'a digest', previous: null } }),
  code: { effect: 'sends', job: () => CODE_JOB },
  id: refers(({ job }) => ({ ...TEAM_JOB, id: job, input: NAMES.dataset })),
  input: refers(() => ({ name: MAIL, input: NAMES.dataset })),
  reuse: refers(({ endedJob }) => ({ name: MAIL, input: NAMES.dataset, reuse: endedJob })),
  loose: refers(({ endedJob }) => ({ name: MAIL, input: NAMES.dataset, reuse: endedJob, loose: true })),
  rerunAt: refers(({ endedJob }) => ({ name: MAIL, input: NAMES.dataset, reuse: endedJob, rerunAt: [[0, 1]] })),
  files: refers(() => ({ name: MAIL, input: NAMES.dataset, files: NAMES.dataset })),
  from: refers(() => ({ name: MAIL, input: NAMES.stream, from: 'first' })),
  planned: refers(({ version }) => ({
    name: MAIL,
    planned: { input: { name: NAMES.dataset, version }, start: null, end: null },
  })),

  'options.after': refers(({ job }) => ({ ...JOB, options: { after: job } })),
  'options.onDone': option({ onDone: HOOK }, 'calls'),
  'options.throttle command: command, env, intervalMs': COMMAND,
  'options.throttle url: headers, intervalMs, url': URL_THROTTLE,
  'options.throttle prometheus: headers, holdAbove, intervalMs, query, url': PROMETHEUS,
  'options.onDoneFormat': option({ onDone: HOOK, onDoneFormat: 'text' }, 'calls'),
  'options.notifyPauses': option({ onDone: HOOK, notifyPauses: true }, 'calls'),
  'options.at': option({ at: 1 }),
  'options.backoffMs': option({ backoffMs: 10 }),
  'options.backoffMaxMs': option({ backoffMaxMs: 10 }),
  'options.commitEvery': option({ commitEvery: 1 }),
  'options.commitIntervalMs': option({ commitIntervalMs: 10 }),
  'options.delivery': option({ delivery: 'at-most-once' }),
  'options.maxAttempts': option({ maxAttempts: 1 }),
  'options.parallel': option({ parallel: 1 }),
  'options.pauseAfter': option({ pauseAfter: 1 }),
  'options.rate': option({ rate: '1/s' }),
  'options.budget': option({ budget: { tokens: 1 } }),
  'options.limits': refers(() => ({ ...JOB, options: { limits: [NAMES.limit] } })),
  'options.maxConcurrency': option({ maxConcurrency: 1 }),
  'options.memoryMb': option({ memoryMb: 16 }),
  'options.pointsPerSecond': option({ pointsPerSecond: 1 }),
  'options.priority': option({ priority: 1 }),
  'options.requires': option({ requires: ['gpu'] }),
  'options.taskSize': option({ taskSize: 1 }),
  'options.taskTimeoutMs': option({ taskTimeoutMs: 100 }),
  'options.tolerate': option({ tolerate: 1 }),
  'options.weight': option({ weight: 2 }),
  // Other values need a job type that supports them.
  'options.checkpoints': option({ checkpoints: null }),
  'options.dryRun': option({ dryRun: false }),
  'options.resultMaxAgeMs': option({ resultMaxAgeMs: null }),
  'options.resultMaxBytes': option({ resultMaxBytes: null }),
  'options.skipFailed': option({ skipFailed: false }),
};
