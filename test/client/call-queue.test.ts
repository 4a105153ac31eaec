/** Thousands of calls at once, against a scripted node. */
import { once } from 'node:events';
import { createServer, type IncomingMessage, type ServerResponse } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { PolarisError } from '../../src/base/errors.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { UnsureSubmitError } from '../../src/client/submit/submitter.ts';
import { Stopwatch } from '../../src/client/transport/awake-time.ts';
import { CallQueue } from '../../src/client/transport/call-queue.ts';
import { WINDOW_STEP } from '../../src/client/transport/call-window.ts';
import { Retries } from '../../src/client/transport/retries.ts';

const JOB = { name: 'mail', start: 0, end: 1 };

type Handler = (request: IncomingMessage, response: ServerResponse) => void;

async function nodeWith(handle: Handler, timeoutMs = 15_000) {
  const server = createServer(handle).listen(0, '127.0.0.1');
  // On a busy machine a try can time out, and its connection is then replaced.
  const seen = { connections: 0, open: 0 };
  server.on('connection', (socket) => {
    seen.connections++;
    seen.open++;
    socket.once('close', () => seen.open--);
  });
  await once(server, 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  const urls = [`http://127.0.0.1:${(server.address() as AddressInfo).port}`];
  return { client: new PolarisClient({ urls, timeoutMs }), seen, server };
}

function refuse(response: ServerResponse, status: number, code: string): void {
  response.writeHead(status).end(JSON.stringify({ type: `urn:polaris:error:${code}`, code, detail: 'scripted' }));
}

const times = <T>(length: number, call: (at: number) => T): T[] => Array.from({ length }, (_, at) => call(at));
const errorOf = (call: Promise<unknown>): Promise<PolarisError> =>
  call.then(
    () => expect.unreachable(),
    (error) => error,
  );

test('a thousand submits share 64 connections', async () => {
  const { client, seen } = await nodeWith(async (request, response) =>
    response.end(JSON.stringify(await json(request))),
  );
  const jobs = await Promise.all(times(1_000, () => client.submit(JOB)));
  expect(new Set(jobs.map(({ id }) => id)).size).toBe(1_000);
  expect(seen.open).toBeLessThanOrEqual(64);
  expect(seen.connections).toBeLessThan(500);
});

test('the time of a call starts when it is sent', async () => {
  let nowMs = 0;
  const clock = vi.spyOn(process, 'uptime').mockImplementation(() => nowMs / 1_000);
  onTestFinished(() => clock.mockRestore());
  const [retries, queue] = [new Retries(['http://node'], 800), new CallQueue(1)];
  const call = () =>
    retries.run({ queue }, async (_node, _tryMs, leftMs) => {
      await Promise.resolve();
      nowMs += 500;
      return { ok: true, value: leftMs };
    });
  expect(await Promise.all(times(4, call))).toEqual([800, 800, 800, 800]);
});

test('if no node answers, the queued submits fail together, and only the sent ones may have created a job', async () => {
  const sent = new Set<string>();
  const { client } = await nodeWith(async (request) => sent.add(((await json(request)) as { id: string }).id), 1_000);
  const errors = await Promise.all(times(1_000, () => errorOf(client.submit(JOB))));
  expect(new Set(errors.map(({ code }) => code))).toEqual(new Set(['TIMED_OUT']));
  const unsure = errors.flatMap((error) => (error instanceof UnsureSubmitError ? error.ids : []));
  expect(unsure).toHaveLength(WINDOW_STEP);
  expect(unsure).toEqual(expect.arrayContaining([...sent]));
  expect(errors[0]?.message).toContain(`Job ${unsure[0]} may have been created`);
  expect(errors.at(-1)?.detail).toContain('was not sent');
});

test('a submit that has reached no node, or that a node has refused, has created no job', async () => {
  const { client, server } = await nodeWith((_, response) => refuse(response, 503, 'OVERLOADED'), 200);
  const closed = await nodeWith(() => {}, 200);
  await once(closed.server.close(), 'close');
  // An attempt may not run out of time.
  const clock = vi.spyOn(Stopwatch.prototype, 'elapsedMs');
  onTestFinished(() => clock.mockRestore());
  server.on('request', () => clock.mockReturnValue(1_000));
  const refused = await errorOf(client.submit(JOB));
  clock.mockReturnValueOnce(0).mockReturnValueOnce(-10_000);
  const errors = [refused, await errorOf(closed.client.submit(JOB))];
  expect(errors.map((error) => [error.code, error instanceof UnsureSubmitError])).toEqual([
    ['OVERLOADED', false],
    ['UNREACHABLE', false],
  ]);
});

test('a batch that fails halfway names the jobs of its earlier requests', async () => {
  const created: string[] = [];
  const { client } = await nodeWith(async (request, response) => {
    const { jobs } = (await json(request)) as { jobs: { id: string }[] };
    if (created.length > 0) return refuse(response, 503, 'NO_LEADER');
    created.push(...jobs.map(({ id }) => id));
    response.end(JSON.stringify({ results: jobs.map(({ id }) => ({ id, created: true, problem: null })) }));
  }, 1_000);
  const { ids } = (await errorOf(client.submitBatch(times(2_500, () => JOB)))) as UnsureSubmitError;
  expect(created.length).toBeGreaterThan(0);
  expect(ids.slice(0, created.length)).toEqual(created);
});

test.each([
  ['while others get answers', {}, true],
  ['with less time than usual', { isHasty: true }, false],
])('a call that times out %s fails alone', async (_, options, isAnswered) => {
  const queue = new CallQueue(2);
  const rejects: ((error: Error) => void)[] = [];
  const resolves: ((value: string) => void)[] = [];
  const late = errorOf(queue.run(() => new Promise((_resolve, reject) => rejects.push(reject)), options));
  if (isAnswered) await queue.run(async () => 'answer');
  const held = queue.run(() => new Promise<string>((resolve) => resolves.push(resolve)));
  const queued = queue.run(async () => 'sent');
  rejects[0]?.(new PolarisError('TIMED_OUT'));
  expect([(await late).code, await queued]).toEqual(['TIMED_OUT', 'sent']);
  resolves[0]?.('held');
  await held;
});

test('a queued call ends at its abort or its deadline, and is never sent', async () => {
  const queue = new CallQueue(1);
  const controller = new AbortController();
  const call = vi.fn(async () => {});
  const first = queue.run(() => once(controller.signal, 'abort'));
  const aborted = queue.run(call, { signal: controller.signal }).catch((reason) => reason);
  expect((await errorOf(queue.run(call, { queuedMsMax: 1 }))).code).toBe('TIMED_OUT');
  controller.abort('stop');
  await first;
  expect([await aborted, call.mock.calls.length]).toEqual(['stop', 0]);
});

test('calls that check their outcome with a further request do not block the queue', async () => {
  const tried = new Set<string | undefined>();
  const { client } = await nodeWith(({ method, url, socket }, response) => {
    if (method === 'GET') return response.end('{"state": "paused"}');
    if (tried.has(url)) return refuse(response, 409, 'WRONG_STATE');
    tried.add(url);
    socket.destroy();
  });
  const jobs = await Promise.all(times(100, (at) => client.pause(`job-${at}`)));
  expect(jobs.filter(({ state }) => state === 'paused')).toHaveLength(100);
});

test('a thousand waits share few connections, and a submit passes them', async () => {
  const held: ServerResponse[] = [];
  let isSubmitted = false;
  const { client, seen } = await nodeWith(({ method }, response) => {
    isSubmitted ||= method === 'POST';
    held.push(response);
    if (isSubmitted) for (const one of held.splice(0)) one.end('{"state": "done"}');
  });
  const waits = Promise.all(times(1_000, (at) => client.wait(`job-${at}`)));
  await client.submit(JOB);
  expect(await waits).toHaveLength(1_000);
  expect(seen.open).toBeLessThanOrEqual(33);
  expect(seen.connections).toBeLessThan(500);
});
