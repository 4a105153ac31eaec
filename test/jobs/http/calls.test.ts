/**
 * The job type http against a service on loopback that misbehaves: what reaches the service, and how the task ends.
 */
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer, type Server } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { tableFromArrays } from 'apache-arrow';
import { afterAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { Caller, type CallerOptions, SENDS_MAX, ServiceBusy } from '../../../jobs/http/caller.ts';
import type { Call } from '../../../jobs/http/calls.ts';
import { Http } from '../../../jobs/http/index.ts';
import { Pace } from '../../../jobs/http/pace.ts';
import { work } from '../../../jobs/http/work.ts';
import { blockList, NODE_PORT_VARIABLE } from '../../../src/base/outbound/addresses.ts';
import { ANSWER_BYTES_MAX, exchange } from '../../../src/base/outbound/exchange.ts';
import { RULES_VARIABLE } from '../../../src/base/secrets/rules.ts';
import { emittedBy, rowsIn } from '../memory-task.ts';
import { type Behaviour, FlakyService, OK, type ServedCall } from './flaky-service.ts';

const ADDRESSES = { allowed: blockList([]), nodePort: null, own: [] };
const SIGNAL = new AbortController().signal;

async function serve(behave?: Parameters<typeof FlakyService.start>[0]): Promise<FlakyService> {
  const service = await FlakyService.start(behave);
  onTestFinished(() => service.stop());
  return service;
}

/** Makes a call without pauses, and returns them. */
async function callWith(service: FlakyService, options: Partial<CallerOptions> = {}, more: Partial<Call> = {}) {
  const pauses: number[] = [];
  const caller = new Caller({
    ...{ environment: {}, addresses: ADDRESSES, metadata: {}, delivery: 'at-least-once', mask: String, log: () => {} },
    pace: null,
    pause: async (ms) => void pauses.push(ms),
    ...options,
  });
  const call: Call = {
    ...{ start: 1, end: 2, method: 'POST', url: new URL(`${service.url}/customers/1`) },
    ...{ headers: { 'idempotency-key': 'job/point/1' }, body: Buffer.from('{}'), secretHeaders: [] },
    ...more,
  };
  const ended = await caller.call(call, SIGNAL).then(
    (answer) => ({ answer, error: null }),
    (error: Error) => ({ answer: null, error }),
  );
  return { ...ended, pauses };
}

const once = (behaviour: ReturnType<NonNullable<Parameters<typeof FlakyService.start>[0]>>) => {
  return (_call: ServedCall, count: number) => (count === 0 ? behaviour : OK);
};

const TIMEOUT_MS = 100;

/** Misbehaves at the first request. Time passes only if that request hangs, so no other one can time out. */
function serveInFakeTime(first: Behaviour): Promise<FlakyService> {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  onTestFinished(() => void vi.useRealTimers());
  return serve((_call, count) => {
    if (count > 0) return OK;
    if (first.kind === 'hang') vi.advanceTimersByTime(TIMEOUT_MS);
    return first;
  });
}

test('each point is one request, with its key, on one connection', async () => {
  const service = await serve();
  const metadata = { method: 'POST', url: `${service.url}/customers/{point}`, body: { id: '{point}' } };
  await emittedBy(Http, { start: 5, end: 8, metadata });
  const seen = service.calls.map(({ method, path, body, key }) => ({ method, path, body, key }));
  expect(seen).toEqual(
    [5, 6, 7].map((id) => ({ method: 'POST', path: `/customers/${id}`, body: `{"id":${id}}`, key: `job/point/${id}` })),
  );
  expect(service.calls[0]?.headers).toMatchObject({
    'polaris-job': 'job',
    'polaris-epoch': '1',
    'content-type': 'application/json',
  });
  expect(service.connections).toBe(1);
});

test('rows of a dataset fill the request, also in chunks, and answers become the result', async () => {
  const service = await serve(({ body }) => ({ kind: 'answer', body: `{"got":${body}}` }));
  const { batches: input } = tableFromArrays({ age: Int32Array.of(7, 8, 9, 10, 11) });
  const metadata = { url: service.url, chunk: 2, concurrency: 2, body: '{rows.age}', result: { got: 'got' } };
  const emitted = await emittedBy(Http, { start: 0, end: 5, metadata, input });
  expect(rowsIn(emitted)).toEqual([
    { start: 0n, end: 2n, status: 200, got: '[7,8]' },
    { start: 2n, end: 4n, status: 200, got: '[9,10]' },
    { start: 4n, end: 5n, status: 200, got: '[11]' },
  ]);
});

test('as many requests are under way as the metadata allows', async () => {
  let [now, most] = [0, 0];
  const waiting: (() => void)[] = [];
  const server = createServer((_request, response) => {
    most = Math.max(most, ++now);
    waiting.push(() => {
      now--;
      response.end();
    });
    // Answers only when all three are there: with fewer at a time the test would hang.
    if (waiting.length === 3) for (const answer of waiting.splice(0)) answer();
  });
  const metadata = { url: await listen(server), concurrency: 3 };
  await emittedBy(Http, { start: 0, end: 9, metadata });
  expect(most).toBe(3);
});

const RETRIES = { '5xx': 'retry' } as const;
const MAY_HAVE_WORKED = [
  ['a status that may be temporary', { kind: 'answer', status: 500 }],
  ['a connection that was reset', { kind: 'reset', hasEffect: false }],
  ['a connection that was reset after the effect', { kind: 'reset', hasEffect: true }],
  ['no answer in time', { kind: 'hang', hasEffect: true }],
] as const;

describe.each(['POST', 'PATCH'])('a %s fails for good, and its chunk is not halved, after', (method) => {
  test.each([
    ...MAY_HAVE_WORKED,
    ['a 408', { kind: 'answer', status: 408 }],
    ['a 504 that names a time', { kind: 'answer', status: 504, headers: { 'retry-after': '1' } }],
  ] as const)('%s', async (_what, behaviour) => {
    const service = await serveInFakeTime(behaviour);
    const { error } = await callWith(service, { metadata: { timeoutMs: TIMEOUT_MS } }, { method });
    expect(error).toMatchObject({ isFinal: true, effect: 'accepted' });
    expect(error?.message).toContain('status.5xx=retry');
    expect(service.calls).toHaveLength(1);
  });
});

test('a POST is not sent again if a connection that it reuses is reset', async () => {
  const service = await serve((_call, count) => (count === 1 ? { kind: 'reset', hasEffect: true } : OK));
  await callWith(service);
  expect((await callWith(service)).error).toMatchObject({ isFinal: true });
  expect([service.calls.length, service.connections]).toEqual([2, 1]);
});

test('a POST that a 303 has confirmed is not given back if the target stays busy', async () => {
  const service = await serve(({ method }) =>
    method === 'POST'
      ? { kind: 'answer', status: 303, headers: { location: '/done' } }
      : { kind: 'answer', status: 503 },
  );
  expect((await callWith(service)).error).toMatchObject({ isFinal: true, effect: 'accepted' });
});

test.each([429, 503, 529])('a POST waits after a %i, with or without retries', async (status) => {
  const service = await serve(() => ({ kind: 'answer', status }));
  for (const metadata of [{}, { status: RETRIES }])
    expect((await callWith(service, { metadata })).error).toBeInstanceOf(ServiceBusy);
});

test.each([
  [409, {}],
  [502, { status: { 502: 'retry' } }],
  [500, { when: { status: 500, then: 'retry' } }],
] as const)('a POST is sent again after a %i with %j', async (status, metadata) => {
  const service = await serve(once({ kind: 'answer', status }));
  expect((await callWith(service, { metadata })).answer?.status).toBe(200);
});

describe.each([
  ['a PUT', 'PUT', {}],
  ['a POST that asks for retries', 'POST', RETRIES],
])('%s is sent again with the same key after', (_name, method, status) => {
  test.each(MAY_HAVE_WORKED)('%s', async (_what, behaviour) => {
    const service = await serveInFakeTime(behaviour);
    const { answer, pauses } = await callWith(service, { metadata: { timeoutMs: TIMEOUT_MS, status } }, { method });
    expect(answer?.status).toBe(200);
    expect(service.calls.map(({ key }) => key)).toEqual(['job/point/1', 'job/point/1']);
    expect(pauses.length).toBe(1);
  });
});

test('a 403 whose time to wait is over is sent again', async () => {
  const service = await serve(once({ kind: 'answer', status: 403, headers: { 'retry-after': '0' } }));
  expect((await callWith(service)).answer?.status).toBe(200);
});

test.each([
  [500, 1],
  [307, 1],
  [303, 2],
])('in a task that must stop, a call that is answered with %i has %i requests', async (status, requests) => {
  const service = await serve(
    once({ kind: 'answer', status, headers: { location: '/there', 'retry-after': status === 500 ? '0' : '8' } }),
  );
  await callWith(service, { stop: AbortSignal.abort() });
  expect(service.calls).toHaveLength(requests);
});

test('a switch of protocols fails the call, and long headers do not', async () => {
  const headers = { connection: 'upgrade', upgrade: 'websocket' };
  const switching = await serve(() => ({ kind: 'answer', status: 101, headers }));
  expect((await callWith(switching)).error?.message).toMatch(/answered 101/);
  const service = await serve(() => ({ kind: 'answer', headers: { policy: 'a'.repeat(17_000) } }));
  expect((await callWith(service)).answer?.status).toBe(200);
});

test('a call that keeps failing ends the attempt with the answer', async () => {
  const service = await serve(() => ({
    kind: 'answer',
    status: 500,
    body: `<html><title>Out of  order</title>${' '.repeat(9_000)}`,
    headers: { 'content-type': 'text/html' },
  }));
  const { error, pauses } = await callWith(service, { metadata: { status: RETRIES } });
  expect(error).toMatchObject({
    message: `127.0.0.1:${service.port} answered 500 Internal Server Error: Out of order`,
    isFinal: false,
  });
  expect(service.calls.length).toBe(SENDS_MAX);
  expect(pauses[1]).toBeGreaterThan(pauses[0]! / 2);
});

test('an answer that no repetition changes fails at once, and one from the list counts as done', async () => {
  const service = await serve(() => ({ kind: 'answer', status: 404, body: '{"error":"no such customer"}' }));
  const { error } = await callWith(service);
  expect(error).toMatchObject({
    message: expect.stringMatching(/404 Not Found: \{"error":"no such customer"\}$/),
    isFinal: true,
  });
  expect(service.calls.length).toBe(1);
  expect((await callWith(service, { metadata: { status: { '404': 'done' } } })).answer?.status).toBe(404);
});

test('a point fails for good only if all failed calls of its task do', async () => {
  const service = await serve(({ path }) => {
    return path === '/0' ? OK : { kind: 'answer', status: path === '/1' ? 404 : 410 };
  });
  const metadata = { url: `${service.url}/{point}`, concurrency: 3 };
  const work = (status: Record<string, 'retry'>) =>
    emittedBy(Http, { start: 0, end: 3, metadata: { ...metadata, status } }).catch((thrown) => thrown);
  expect(await work({})).toMatchObject({ nonRetryable: true, message: expect.stringMatching(/answered 404/) });
  expect(await work({ '410': 'retry' })).not.toHaveProperty('nonRetryable');
});

describe('with a rate limit', () => {
  test('requests are spread evenly, also when several are under way', async () => {
    let now = 0;
    const sleeps: number[] = [];
    const sleep = async (delayMs: number) => void sleeps.push(delayMs);
    const pace = new Pace({ pointsPerSecond: 100, points: 5, now: () => now, sleep });
    await Promise.all([1, 2, 3].map(() => pace.turn(1, SIGNAL)));
    now = 100;
    await pace.turn(2, SIGNAL);
    expect(pace.allows(1)).toBe(false);
    await pace.turn(1, SIGNAL);
    expect(sleeps).toEqual([10, 20, 20]);
  });

  test('a request that is sent again takes the place of another point, which goes back to the job', async () => {
    const service = await serve(({ path }, count) =>
      path === '/0' && count === 0 ? { kind: 'answer', status: 500 } : OK,
    );
    const options = { start: 0, end: 4, pointsPerSecond: 1_000, metadata: { url: `${service.url}/{point}` } };
    await expect(emittedBy(Http, options)).rejects.toThrow('worked up to 3 of 4');
    expect(service.calls.map(({ path }) => path)).toEqual(['/0', '/0', '/1', '/2']);
  });
});

describe('the whole job waits', () => {
  const ended = (service: FlakyService, more = {}) =>
    emittedBy(Http, { start: 0, end: 5, metadata: { url: `${service.url}/{point}`, ...more } });

  test('as long as a service asks to', async () => {
    const service = await serve(() => ({ kind: 'answer', status: 429, headers: { 'retry-after': '30' } }));
    await expect(ended(service)).rejects.toThrow(/retry after 30 s: 127\.0\.0\.1:\d+ answered 429/);
    expect(service.calls.length).toBe(1);
  });

  test('for the longest time of several, and other calls end first', async () => {
    const service = await serve(({ path }) => {
      return path === '/0' ? OK : { kind: 'answer', status: 503, headers: { 'retry-after': path.slice(1) } };
    });
    await expect(ended(service, { concurrency: 5 })).rejects.toThrow(/retry after 4 s/);
  });

  test.each([
    ['that is busy and names no time', async () => serve(() => ({ kind: 'answer', status: 429 })), /answered 429/],
    ['that refuses connections', stopped, /cannot be reached: connect ECONNREFUSED/],
  ])('for a service %s, which the leader asks again now and then', async (_what, start, message) => {
    const error = await ended(await start()).catch((thrown) => thrown);
    expect(error).toMatchObject({ code: 'SERVICE_UNAVAILABLE', message: expect.stringMatching(message) });
  });
});

/** Its port was free a moment ago. */
async function stopped(): Promise<FlakyService> {
  const service = await FlakyService.start();
  const { url } = service;
  await service.stop();
  return Object.create(service, { url: { value: url } });
}

test('a request that loses its connection is sent three times, however many connections are idle', async () => {
  const service = await serve(({ key }) => (key === 'bad' ? { kind: 'reset', hasEffect: false } : OK));
  await Promise.all([1, 2, 3, 4, 5].map(() => callWith(service, {}, { method: 'PUT' })));
  await callWith(service, {}, { method: 'PUT', headers: { 'idempotency-key': 'bad' } });
  expect(service.calls.filter(({ key }) => key === 'bad')).toHaveLength(3);
});

test('the target of a 303 is asked until it stops failing, with its own host and the bytes of its address', async () => {
  const target = await serve((_call, count) => ({ kind: 'answer', status: count < 4 ? 500 : 200 }));
  const location = Buffer.from(`${target.url}/café`).toString('latin1');
  const service = await serve(() => ({ kind: 'answer', status: 303, headers: { location }, body: Buffer.of() }));
  expect((await callWith(service, {}, { headers: { host: 'first.test' } })).error).toBeNull();
  expect(service.calls).toHaveLength(1);
  expect(target.calls[4]).toMatchObject({ path: '/caf%C3%A9', headers: { host: `127.0.0.1:${target.port}` } });
});

describe('with at-most-once', () => {
  const delivery = 'at-most-once';

  test.each(['reset', 'hang'] as const)('a request that may have had an effect is not repeated: %s', async (kind) => {
    const service = await serveInFakeTime({ kind, hasEffect: true });
    const { error } = await callWith(service, { delivery, metadata: { timeoutMs: TIMEOUT_MS } });
    expect(error).toMatchObject({ isFinal: false });
    expect(service.calls.length).toBe(1);
  });

  test('a call waits by itself for a service that refuses it, since its point would become uncertain', async () => {
    const service = await serve(once({ kind: 'answer', status: 429, headers: { 'retry-after': '30' } }));
    const { answer, pauses } = await callWith(service, { delivery });
    expect(answer?.status).toBe(200);
    expect(pauses).toEqual([30_000]);
  });
});

describe('a redirect', () => {
  const redirect = (status: number) =>
    serve(({ path }) => {
      return path === '/there' ? OK : { kind: 'answer', status, headers: { location: '/there' } };
    });

  test.each([
    ['GET', 302, 'GET'],
    ['POST', 307, 'POST'],
    ['POST', 303, 'GET'],
  ])('of a %s with %i is followed as %s', async (method, status, next) => {
    const service = await redirect(status);
    expect((await callWith(service, {}, { method })).answer?.status).toBe(200);
    expect(service.calls.map((call) => `${call.method} ${call.path}`)).toEqual([
      `${method} /customers/1`,
      `${next} /there`,
    ]);
  });

  test('that would turn a POST into a GET is an error with the right URL', async () => {
    const service = await redirect(301);
    const { error } = await callWith(service);
    expect(error?.message).toMatch(new RegExp(`answered 301 to POST: use the URL ${service.url}/there`));
  });

  test('in a circle ends', async () => {
    const service = await serve(() => ({ kind: 'answer', status: 302, headers: { location: '/' } }));
    expect((await callWith(service, {}, { method: 'GET' })).error?.message).toMatch(/redirects more than 10 times/);
  });
});

describe('an answer', () => {
  const collect = (service: FlakyService) =>
    emittedBy(Http, { start: 0, end: 1, metadata: { url: service.url, result: 'body' } });

  test('is decompressed', async () => {
    const service = await serve(() => ({
      kind: 'answer',
      headers: { 'content-encoding': 'gzip' },
      body: gzipSync('héllo'),
    }));
    expect(rowsIn(await collect(service))).toEqual([{ point: 0n, status: 200, body: 'héllo' }]);
  });

  test('that is too large counts unless its body is collected, and is not asked for again', async () => {
    const body = 'x'.repeat(ANSWER_BYTES_MAX + 1);
    const service = await serve(() => ({ kind: 'answer', body }));
    expect((await callWith(service)).answer?.status).toBe(200);
    const { error } = await callWith(service, { metadata: { result: 'body' } });
    expect(error?.message).toMatch(/the answer is incomplete: it has more than 1048576 bytes/);
    expect(service.calls).toHaveLength(2);
  });
});

test('a connection that the server had closed costs no attempt', async () => {
  const seen = new Set<unknown>();
  let resets = 0;
  const server = createServer((request, response) => {
    if (seen.has(request.socket)) {
      resets++;
      request.socket.destroy();
      return;
    }
    seen.add(request.socket);
    response.end();
  });
  const url = new URL(await listen(server));
  const options = { environment: {}, addresses: ADDRESSES, timeoutMs: 10_000, signal: SIGNAL };
  const send = (keepAlive: boolean) =>
    exchange({ method: 'POST', url, headers: {}, body: null }, { ...options, keepAlive });
  for (let count = 0; count < 4; count++) expect((await send(true)).status).toBe(200);
  expect(resets).toBe(2);
  expect((await send(false)).status).toBe(200);
  expect(resets).toBe(2);
});

test('the port of the node is refused before a connection is made', async () => {
  const service = await serve();
  class Guarded extends Http {
    override work(task: Parameters<Http['work']>[0]) {
      return work(task, { [NODE_PORT_VARIABLE]: String(service.port) });
    }
  }
  for (const host of ['127.0.0.1', 'localhost', '[::ffff:127.0.0.1]', '0.0.0.0']) {
    const metadata = { url: `http://${host}:${service.port}/v1/jobs` };
    await expect(emittedBy(Guarded, { start: 0, end: 1, metadata })).rejects.toThrow(/is the Polaris node itself/);
  }
  expect(service.connections).toBe(0);
});

test('a dry run sends nothing and shows the first requests, without the secret', async () => {
  const service = await serve();
  const rules = join(mkdtempSync(join(tmpdir(), 'polaris-http-')), 'rules.json');
  writeFileSync(rules, JSON.stringify({ secrets: { crm: { env: 'TOKEN', for: [service.url] } } }));
  class WithSecret extends Http {
    override work(task: Parameters<Http['work']>[0]) {
      return work(task, { [RULES_VARIABLE]: rules, TOKEN: 's3cret' });
    }
  }
  const lines: string[] = [];
  const metadata = {
    url: `${service.url}/customers/{start}`,
    ...{ chunk: 10, body: { to: '{end}' }, headers: { Authorization: 'Bearer {secret.crm}' } },
  };
  const options = { start: 5, end: 1_000, metadata };
  await emittedBy(WithSecret, { ...options, dryRun: true, log: (line) => lines.push(line) });
  expect(service.calls).toEqual([]);
  expect(lines.slice(0, 2)).toEqual(['100 requests, for up to 10 points each:', `POST ${service.url}/customers/5`]);
  expect(lines).toEqual(
    expect.arrayContaining(['authorization: Bearer ***', '{"to":10}', 'idempotency-key: job/points/10-20', '…']),
  );
  await emittedBy(WithSecret, { ...options, end: 10 });
  expect(service.calls[0]?.headers.authorization).toBe('Bearer s3cret');
  rmSync(dirname(rules), { recursive: true });
});

describe('through a proxy', () => {
  test('a request names its whole URL, and its host is not looked up here', async () => {
    const paths: string[] = [];
    const proxy = createServer(({ url = '', headers }, response) => {
      paths.push(`${headers.host} ${url} ${headers['proxy-authorization']}`);
      response.end();
    });
    const HTTP_PROXY = (await listen(proxy)).replace('//', '//me:secret@');
    const service = await serve();
    const url = new URL('http://crm.invalid/x?y=1');
    expect((await callWith(service, { environment: { HTTP_PROXY } }, { url })).answer?.status).toBe(200);
    expect(paths).toEqual([
      `crm.invalid http://crm.invalid/x?y=1 Basic ${Buffer.from('me:secret').toString('base64')}`,
    ]);
  });

  test('a secure connection is a tunnel, and a proxy that refuses it is named', async () => {
    const targets: string[] = [];
    const proxy = createServer();
    proxy.on('connect', ({ url = '' }, socket) => {
      targets.push(url);
      socket.end('HTTP/1.1 403 Forbidden\r\n\r\n');
    });
    const https_proxy = await listen(proxy);
    const service = await serve();
    const { error } = await callWith(
      service,
      { environment: { https_proxy } },
      { url: new URL('https://crm.invalid/') },
    );
    expect(error?.message).toMatch(
      /crm\.invalid cannot be reached: the proxy 127\.0\.0\.1:\d+ answered 403 to CONNECT crm\.invalid:443/,
    );
    expect(targets).toEqual(['crm.invalid:443']);
  });

  test('a tunnel that the proxy never opens ends with the time of the request', async () => {
    const proxy = createServer();
    proxy.on('connect', (_request, socket) => void onTestFinished(() => void socket.destroy()));
    const https_proxy = await listen(proxy);
    const options = {
      environment: { https_proxy },
      addresses: ADDRESSES,
      timeoutMs: 50,
      keepAlive: true,
      signal: SIGNAL,
    };
    const outgoing = { method: 'GET', url: new URL('https://crm.invalid/'), headers: {}, body: null };
    await expect(exchange(outgoing, options)).rejects.toMatchObject({
      message: 'no answer within 50 ms',
      isSent: false,
    });
  });
});

const servers: Server[] = [];
afterAll(() => {
  for (const server of servers) {
    server.closeAllConnections();
    server.close();
  }
});

async function listen(server: Server): Promise<string> {
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  servers.push(server);
  return `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
}
