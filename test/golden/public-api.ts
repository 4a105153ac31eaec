/**
 * One request to each route of the HTTP API, against a cluster of one voter with two slots, and the fields of each
 * answer.
 *
 * Only what programs may rely on is recorded: the status, the content type and, for JSON, the path and type of each
 * field.
 */
import { randomUUID } from 'node:crypto';

/**
 * The status and content type of an answer, and the types of its fields by path: `jobs[].progress.done` is a `number`.
 */
export interface RecordedAnswer {
  readonly status: number;
  readonly type: string;
  readonly fields: { readonly [path: string]: string };
}

export type RecordedApi = { readonly [request: string]: RecordedAnswer };

interface Call {
  /** The request as docs/reference/http.md names it, with a remark in parentheses where a route is called twice. */
  readonly route: string;
  readonly path: string;
  readonly body?: unknown;
  readonly headers?: Readonly<Record<string, string>>;
}

const ALL_OPTIONS = {
  delivery: 'at-least-once',
  commitEvery: 10,
  commitIntervalMs: 100,
  taskSize: 50,
  taskTimeoutMs: 60_000,
  memoryMb: null,
  maxAttempts: 2,
  priority: 1,
  weight: 2,
  maxConcurrency: 1,
  pointsPerSecond: 1_000_000,
  tolerate: '5%',
  throttle: { kind: 'command', command: ['true'], intervalMs: 1_000 },
  onDone: null,
  after: null,
  at: null,
};

const CONTROLS = { priority: 2, weight: 3, maxConcurrency: 2, pointsPerSecond: null, tolerate: 7 };
const CSV = 'word,count\na,1\nb,2\nc,3\n';

/** @param url base address of the only node; the answers are in the order of the calls. */
export async function recordApi(url: string): Promise<RecordedApi> {
  const recorded: Record<string, RecordedAnswer> = {};

  async function call({ route, path, body, headers }: Call): Promise<Answered> {
    const [method = 'GET'] = route.split(' ');
    const isText = typeof body === 'string';
    const response = await fetch(url + path, {
      method,
      headers: { ...(body === undefined || isText ? {} : { 'content-type': 'application/json' }), ...headers },
      ...(body === undefined ? {} : { body: isText ? body : JSON.stringify(body) }),
    });
    const text = await response.text();
    const type = response.headers.get('content-type') ?? '';
    const json: unknown = type.includes('json') ? JSON.parse(text) : null;
    recorded[route] = { status: response.status, type, fields: fieldsOf(json) };
    return json as Answered;
  }

  /** Asks until the job is in this state: the answers in between are those of the route `GET /v1/jobs/:id`. */
  async function reached(id: string, state: string): Promise<void> {
    for (;;) {
      const response = await fetch(`${url}/v1/jobs/${id}`);
      const job = (await response.json()) as { readonly state: string; readonly reason: string | null };
      if (job.state === state) return;
      if (['done', 'failed', 'cancelled', 'paused'].includes(job.state))
        throw new Error(`the job is ${job.state}: ${job.reason}`);
    }
  }

  await cluster(call);
  await datasets(call);
  await jobs(call, reached);
  await schedules(call);
  await runners(call);
  return recorded;
}

type Answered = Readonly<Record<string, never>>;
type Caller = (call: Call) => Promise<Answered>;

async function cluster(call: Caller): Promise<void> {
  await call({ route: 'GET /livez', path: '/livez' });
  await call({ route: 'GET /readyz', path: '/readyz' });
  await call({ route: 'GET /v1/node', path: '/v1/node' });
  await call({ route: 'GET /v1/cluster', path: '/v1/cluster' });
  await call({ route: 'GET /v1/cache', path: '/v1/cache' });
  await call({ route: 'GET /v1/workers', path: '/v1/workers' });
  await call({ route: 'POST /v1/workers/:id/drain', path: '/v1/workers/n1/drain', body: { draining: false } });
  await call({ route: 'GET /v1/cluster/backup', path: '/v1/cluster/backup' });
  const unknown = { id: 'n9', instanceId: randomUUID(), address: 'nowhere' };
  await call({ route: 'POST /v1/cluster/members (bad address)', path: '/v1/cluster/members', body: unknown });
  await call({ route: 'DELETE /v1/cluster/members/:id (unknown)', path: '/v1/cluster/members/n9' });
  await call({ route: 'POST /v1/cluster/members/:id/promote (unknown)', path: '/v1/cluster/members/n9/promote' });
  await call({ route: 'POST /v1/cluster/transfer (itself)', path: '/v1/cluster/transfer', body: { to: 'n1' } });
}

async function datasets(call: Caller): Promise<void> {
  const csv = { 'content-type': 'text/csv' };
  await call({ route: 'PUT /v1/datasets/:name', path: '/v1/datasets/words?ttlMs=3600000', body: CSV, headers: csv });
  const copies = `{"name": "copy", "bytes": ${CSV.length}, "contentType": "text/csv", "pinned": true}\n${CSV}`;
  const tables = { 'content-type': 'application/vnd.polaris.tables' };
  await call({ route: 'POST /v1/datasets', path: '/v1/datasets', body: copies, headers: tables });
  await call({ route: 'GET /v1/datasets', path: '/v1/datasets' });
  await call({ route: 'GET /v1/datasets/:name', path: '/v1/datasets/words', headers: { accept: 'text/csv' } });
  await call({ route: 'GET /v1/datasets/:name/info', path: '/v1/datasets/words/info' });
  await call({ route: 'POST /v1/datasets/:name/pin', path: '/v1/datasets/words/pin', body: { pinned: true } });
  const sql = 'SELECT word FROM words';
  await call({ route: 'POST /v1/query', path: '/v1/query', body: { sql }, headers: { accept: 'text/csv' } });
  await call({ route: 'POST /v1/query/plan', path: '/v1/query/plan', body: { sql } });
  await call({ route: 'POST /v1/query/look', path: '/v1/query/look', body: { names: ['words'] } });
  await call({ route: 'DELETE /v1/datasets/:name', path: '/v1/datasets/copy' });
}

async function jobs(call: Caller, reached: (id: string, state: string) => Promise<void>): Promise<void> {
  const id = randomUUID();
  const metadata = { command: ['sh', '-c', 'test {start} -ne 50'] };
  const job = { id, name: 'exec', start: 0, end: 100, metadata, options: ALL_OPTIONS };
  await call({ route: 'POST /v1/jobs', path: '/v1/jobs', body: job });
  await call({ route: 'POST /v1/jobs (again)', path: '/v1/jobs', body: job });
  await call({ route: 'POST /v1/jobs (other specification)', path: '/v1/jobs', body: { ...job, end: 101 } });
  await call({ route: 'POST /v1/jobs (unknown field)', path: '/v1/jobs', body: { ...job, color: 'red' } });
  await call({ route: 'GET /v1/jobs/:id (unknown)', path: `/v1/jobs/${randomUUID()}` });
  await reached(id, 'failed');
  await call({ route: 'GET /v1/jobs', path: '/v1/jobs?limit=10&state=failed' });
  await call({ route: 'GET /v1/jobs/:id', path: `/v1/jobs/${id}` });
  await call({ route: 'GET /v1/jobs/:id/ranges', path: `/v1/jobs/${id}/ranges` });
  await call({ route: 'GET /v1/jobs/:id/verify', path: `/v1/jobs/${id}/verify` });
  await call({ route: 'GET /v1/jobs/:id/failures', path: `/v1/jobs/${id}/failures` });
  await call({ route: 'GET /v1/jobs/:id/failures (CSV)', path: `/v1/jobs/${id}/failures?format=csv` });
  await call({ route: 'POST /v1/jobs/:id/retry', path: `/v1/jobs/${id}/retry`, body: { range: [50, 51] } });

  const later = { ...job, id: randomUUID(), options: { at: Date.now() + 3_600_000 } };
  await call({ route: 'POST /v1/jobs (later)', path: '/v1/jobs', body: later });
  const open = `/v1/jobs/${later.id}`;
  await call({ route: 'PATCH /v1/jobs/:id', path: open, body: { options: CONTROLS } });
  await call({ route: 'POST /v1/jobs/:id/pause', path: `${open}/pause` });
  await call({ route: 'POST /v1/jobs/:id/resume', path: `${open}/resume` });
  await call({ route: 'POST /v1/jobs/:id/cancel', path: `${open}/cancel` });
  await call({ route: 'POST /v1/jobs/:id/cancel (again)', path: `${open}/cancel` });

  const count = { id: randomUUID(), name: 'wordcount', metadata: { dataset: 'words', column: 'word' } };
  await call({ route: 'POST /v1/jobs (planned)', path: '/v1/jobs', body: count });
  await reached(count.id, 'done');
  const csv = { accept: 'text/csv' };
  await call({ route: 'GET /v1/jobs/:id/result', path: `/v1/jobs/${count.id}/result`, headers: csv });
  await call({ route: 'GET /v1/jobs/:id/result/info', path: `/v1/jobs/${count.id}/result/info` });
}

async function schedules(call: Caller): Promise<void> {
  const job = { name: 'exec', start: 0, end: 10, metadata: { command: ['true'] }, options: { weight: 5 } };
  const nightly = { cron: '0 3 * * *', timeZone: 'Europe/Berlin', job };
  await call({ route: 'PUT /v1/schedules/:key', path: '/v1/schedules/nightly', body: nightly });
  await call({ route: 'GET /v1/schedules', path: '/v1/schedules' });
  await call({ route: 'GET /v1/schedules/:key', path: '/v1/schedules/nightly' });
  await call({ route: 'DELETE /v1/schedules/:key', path: '/v1/schedules/nightly' });
}

async function runners(call: Caller): Promise<void> {
  const sender = { worker: 'resize-1', instance: randomUUID() };
  const offers = [{ name: 'thumbnails', hash: '' }];
  const claim = '/v1/tasks/claim';
  const joined = await call({
    route: 'POST /v1/tasks/claim (join)',
    path: claim,
    body: { ...sender, slots: 4, offers },
  });
  const session = { ...sender, session: joined['session'] };
  const job = { name: 'thumbnails', start: 0, end: 3, input: 'words', options: { taskSize: 1 } };
  await call({ route: 'POST /v1/jobs (for a runner)', path: '/v1/jobs', body: job });
  const wish = { ...session, epochs: [], max: 4, waitMs: 30_000, draining: false };
  const tasks: { readonly epoch: number; readonly start: number }[] = [];
  while (tasks.length < 3) {
    const epochs = tasks.map(({ epoch }) => epoch);
    const answer = await call({ route: 'POST /v1/tasks/claim', path: claim, body: { ...wish, epochs } });
    tasks.push(...(answer['tasks'] as unknown as typeof tasks));
  }
  const [first, second, third] = tasks.map(({ epoch, start }) => ({ path: `/v1/tasks/${epoch}`, start }));
  if (first === undefined || second === undefined || third === undefined) throw new Error('three tasks were claimed');
  await call({ route: 'GET /v1/tasks/:epoch', path: first.path });
  await call({ route: 'GET /v1/tasks/:epoch/input', path: `${first.path}/input`, headers: { accept: 'text/csv' } });
  const output = `${first.path}/output?start=${first.start}&end=${first.start + 1}`;
  const csv = { 'content-type': 'text/csv' };
  const ticket = await call({ route: 'POST /v1/tasks/:epoch/output', path: output, body: CSV, headers: csv });
  const { start } = first;
  await call({
    route: 'POST /v1/tasks/:epoch/progress',
    path: `${first.path}/progress`,
    body: { ...session, cursor: start },
  });
  const done = { ...session, cursor: start + 1, outputs: [ticket] };
  await call({ route: 'POST /v1/tasks/:epoch/complete', path: `${first.path}/complete`, body: done });
  const failure = { ...session, cursor: second.start, begun: second.start + 1, error: 'no such picture' };
  await call({ route: 'POST /v1/tasks/:epoch/fail', path: `${second.path}/fail`, body: failure });
  const release = { ...session, cursor: third.start, begun: third.start };
  await call({ route: 'POST /v1/tasks/:epoch/release', path: `${third.path}/release`, body: release });
  await call({ route: 'POST /v1/tasks/:epoch/release (stale)', path: '/v1/tasks/1/release', body: release });
}

/** The types of all fields below a value; of several items of a list, and of a null and a value, all types count. */
function fieldsOf(json: unknown): Record<string, string> {
  const found = new Map<string, Set<string>>();
  const visit = (value: unknown, path: string): void => {
    const type = value === null ? 'null' : Array.isArray(value) ? 'array' : typeof value;
    if (path !== '') found.set(path, (found.get(path) ?? new Set()).add(type));
    if (Array.isArray(value)) for (const item of value) visit(item, `${path}[]`);
    else if (typeof value === 'object' && value !== null) {
      for (const [key, inner] of Object.entries(value)) visit(inner, path === '' ? key : `${path}.${key}`);
    }
  };
  visit(json, '');
  return Object.fromEntries([...found].map(([path, types]) => [path, [...types].sort().join('|')]));
}
