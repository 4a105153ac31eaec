/**
 * The role that each route needs, in one table. A server does not start with a route that is missing here.
 */
import { must } from '../../base/assert.ts';
import type { Role } from '../../state/access/token.ts';
import type { HttpRoute } from '../request/route.ts';

/**
 * `none`: needs no token. `node`: a request between nodes, which has no token of a client; docs/guides/access.md says what
 * protects those.
 */
export type Need = Role | 'none' | 'node';

export const NEEDS: { readonly [route: string]: Need } = {
  'GET /livez': 'none',
  'GET /readyz': 'none',
  'GET /metrics': 'read',
  'GET /': 'none',
  'GET /web/:file': 'none',
  'GET /openapi.json': 'none',
  'GET /python.tar.gz': 'none',

  'GET /v1/jobs': 'read',
  'POST /v1/jobs': 'submit',
  'POST /v1/jobs/batch': 'submit',
  'GET /v1/jobs/:id': 'read',
  'PATCH /v1/jobs/:id': 'operate',
  'GET /v1/jobs/:id/ranges': 'read',
  'GET /v1/jobs/:id/verify': 'read',
  'GET /v1/jobs/:id/failures': 'read',
  'GET /v1/jobs/:id/map': 'read',
  'GET /v1/jobs/:id/logs': 'read',
  'GET /v1/jobs/:id/result': 'read',
  'GET /v1/jobs/:id/result/info': 'read',
  'GET /v1/jobs/:id/partitions': 'read',
  'GET /v1/jobs/:id/keys': 'read',
  'POST /v1/jobs/:id/pause': 'operate',
  'POST /v1/jobs/:id/resume': 'operate',
  'POST /v1/jobs/:id/cancel': 'operate',
  'POST /v1/jobs/:id/approve': 'operate',
  'POST /v1/jobs/:id/retry': 'operate',
  'POST /v1/jobs/:id/verify': 'operate',
  'POST /v1/jobs/:id/skip': 'operate',

  'GET /v1/schedules': 'read',
  'GET /v1/schedules/:key': 'read',
  // It submits jobs even after its token was revoked.
  'PUT /v1/schedules/:key': 'operate',
  'DELETE /v1/schedules/:key': 'operate',

  'GET /v1/datasets': 'read',
  'POST /v1/datasets': 'submit',
  'GET /v1/datasets/:name': 'read',
  'PUT /v1/datasets/:name': 'submit',
  'DELETE /v1/datasets/:name': 'operate',
  'GET /v1/datasets/:name/info': 'read',
  'POST /v1/datasets/:name/pin': 'submit',
  'GET /v1/streams': 'read',
  'GET /v1/streams/:name': 'read',
  'POST /v1/streams/:name': 'submit',
  'GET /v1/streams/:name/info': 'read',
  'PATCH /v1/streams/:name': 'operate',
  'POST /v1/streams/:name/seal': 'submit',
  'DELETE /v1/streams/:name': 'operate',
  // A reader keeps rows from being dropped.
  'PUT /v1/streams/:name/readers/:reader': 'submit',
  'DELETE /v1/streams/:name/readers/:reader': 'submit',
  'POST /v1/query': 'read',
  'POST /v1/query/plan': 'read',
  'POST /v1/query/look': 'read',

  'POST /v1/tasks/claim': 'worker',
  'POST /v1/tasks/reports': 'worker',
  'POST /v1/tasks/:epoch/progress': 'worker',
  'POST /v1/tasks/:epoch/complete': 'worker',
  'POST /v1/tasks/:epoch/release': 'worker',
  'POST /v1/tasks/:epoch/fail': 'worker',
  'GET /v1/tasks/:epoch': 'worker',
  'GET /v1/tasks/:epoch/input': 'worker',
  'POST /v1/tasks/:epoch/output': 'worker',
  'POST /v1/tasks/:epoch/logs': 'worker',

  'GET /v1/overview': 'read',
  'GET /v1/events': 'read',
  'GET /v1/workers': 'read',
  'POST /v1/workers/:id/drain': 'operate',
  'GET /v1/node': 'read',
  'GET /v1/cache': 'read',
  'GET /v1/cluster': 'read',
  'GET /v1/cluster/disks': 'read',
  'GET /v1/cluster/limits': 'read',
  'PATCH /v1/cluster/limits': 'admin',
  'GET /v1/cluster/backup': 'admin',
  'GET /v1/cluster/backup/blobs/:hash': 'admin',
  'POST /v1/cluster/members': 'admin',
  'DELETE /v1/cluster/members/:id': 'admin',
  'POST /v1/cluster/members/:id/promote': 'admin',
  'POST /v1/cluster/transfer': 'admin',

  'GET /v1/audit': 'admin',
  'GET /v1/tokens': 'admin',
  'POST /v1/tokens': 'admin',
  'DELETE /v1/tokens/:id': 'admin',
  'GET /v1/namespaces': 'admin',
  'GET /v1/namespaces/:name': 'admin',
  'PUT /v1/namespaces/:name': 'admin',
  'DELETE /v1/namespaces/:name': 'admin',
  // Answers with what the token of the request may do, or why it is refused.
  'GET /v1/access': 'none',
  // Checks the token in its body.
  'POST /v1/access/cookie': 'none',
  'DELETE /v1/access/cookie': 'none',

  'POST /data/first-token': 'node',
  'GET /data/blobs/:hash': 'node',
  'PUT /data/blobs/:hash': 'node',
  'GET /data/blobs/:hash/digests': 'node',
  'POST /data/blobs/:hash/stamp': 'node',
  'POST /data/blobs': 'node',
  'POST /data/copies': 'node',
  'POST /data/packs': 'node',
  'POST /data/condemn': 'node',
  'POST /data/rows': 'node',
  'GET /data/disk': 'node',
  'GET /data/standing': 'node',
  'POST /data/lacking': 'node',
  'GET /data/output/:job': 'node',
  'POST /data/output/known': 'node',
};

/** Their bodies have jobs, whose types a token may or may not allow. */
const SUBMITTING: readonly string[] = ['POST /v1/jobs', 'POST /v1/jobs/batch', 'PUT /v1/schedules/:key'];

/** Their answers have the metadata of jobs, which may have passwords. */
const WITH_METADATA = /^\/v1\/(jobs|schedules)(\/:\w+(\/(pause|resume|cancel|approve|retry|skip))?)?$/;

/** Their answers do not tell the namespaces apart. */
const OF_CLUSTER: readonly string[] = ['GET /metrics'];

/** What the guard must know of a route. */
export interface RouteAccess {
  readonly need: Need;
  readonly submits: boolean;
  readonly showsMetadata: boolean;
  /** Only for tokens of the namespace `default`, and administrators. */
  readonly isOfCluster: boolean;
}

export function accessTo({ method, url }: Pick<HttpRoute, 'method' | 'url'>): RouteAccess {
  const route = `${method} ${url}`;
  return {
    need: must(NEEDS[route], `the table of roles has ${route}`),
    submits: SUBMITTING.includes(route),
    showsMetadata: WITH_METADATA.test(url),
    isOfCluster: OF_CLUSTER.includes(route),
  };
}

const ASCENDING: readonly Role[] = ['read', 'submit', 'operate', 'admin'];

/** Each role may do what those before it may, but for `worker`, which only runs tasks. */
export function mayUse(role: Role, need: Role): boolean {
  return role === 'admin' || role === need || (need !== 'worker' && ASCENDING.indexOf(role) > ASCENDING.indexOf(need));
}
