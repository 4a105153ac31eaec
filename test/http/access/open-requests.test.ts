/** Requests that are open when their token is revoked, expires or loses its right to them. */
import { execFile } from 'node:child_process';
import { EventEmitter, once } from 'node:events';
import { type ClientRequest, request } from 'node:http';
import { connect } from 'node:net';
import { resolve } from 'node:path';
import { text } from 'node:stream/consumers';
import { afterAll, afterEach, beforeAll, expect, onTestFinished, test, vi } from 'vitest';
import { PolarisClient } from '../../../src/client/polaris-client.ts';
import { type TokenSpec, tokenId } from '../../../src/state/access/token.ts';
import { ResultJob } from '../../data/results.ts';
import { needs } from '../../support/needs.ts';
import { FakeNode, ID_1, listen, serverOf } from '../fake-node.ts';
import { bearer, putToken, secretOf, tokenOf } from './fixtures.ts';
import { FullCluster, PLACES, type Place } from './full-cluster.ts';

let cluster: FullCluster;
let job: ResultJob;
/** Emits `claim` for each claim that waits at the leader. */
const waiting = new EventEmitter();
beforeAll(async () => {
  cluster = await FullCluster.open();
  job = new ResultJob(cluster.data);
  await job.emit(0, 10);
  const headers = { ...bearer('admin'), 'content-type': 'text/plain' };
  await fetch(`${cluster.url('leader')}/v1/streams/lines`, { method: 'POST', headers, body: 'first\n' });
  const line = { epoch: 1, attempt: 1, worker: 'n1', start: 0, end: 1, kind: 'stdout', text: 'printed' } as const;
  cluster.leader.parts.output?.print(job.id, { ...line, dropped: 0 });
  cluster.leader.answerRunner = () => waiting.emit('claim');
});
afterEach(() => vi.useRealTimers());
afterAll(() => cluster.close());

let tokens = 0;
function newToken(changes: Partial<TokenSpec> = {}): string {
  const name = `holder-${++tokens}-`;
  putToken(cluster.data.pen, name, { role: 'read', ...changes });
  return name;
}

function revoke(name: string): void {
  cluster.data.pen.apply({ kind: 'revoke-token', id: tokenId(tokenOf(name)) });
}

function send(place: Place, name: string, method: string, path: string, type?: string): ClientRequest {
  const headers = { ...bearer(name), accept: 'text/csv', ...(type && { 'content-type': type }) };
  const outgoing = request(`${cluster.url(place)}${path}`, { method, headers, agent: false });
  onTestFinished(() => void outgoing.destroy());
  return outgoing.on('error', () => {});
}

/** Resolves when the answer has begun. `end` is `cut` if it lacks its regular end. */
async function follow(place: Place, name: string, path: string): Promise<{ readonly end: Promise<string> }> {
  const [response] = await once(send(place, name, 'GET', path).end(), 'response');
  expect([path, response.statusCode]).toEqual([path, 200]);
  return { end: text(response).catch(() => 'cut') };
}

async function problemOf(outgoing: ClientRequest): Promise<unknown> {
  const [response] = await once(outgoing, 'response');
  return JSON.parse(await text(response));
}

const followed = () => [
  '/v1/events',
  '/v1/streams/lines?follow',
  `/v1/jobs/${job.id}/result?follow`,
  `/v1/jobs/${job.id}/logs?follow`,
];

test('every follow of a revoked token is cut off on every node, and those of other tokens continue', async () => {
  const [lost, kept] = [newToken(), newToken()];
  const cut = await Promise.all(PLACES.flatMap((place) => followed().map((path) => follow(place, lost, path))));
  const ended = vi.fn();
  for (const place of PLACES) void (await follow(place, kept, '/v1/streams/lines?follow')).end.then(ended);
  revoke(lost);
  expect(await Promise.all(cut.map(({ end }) => end))).toEqual(cut.map(() => 'cut'));
  expect(ended).not.toHaveBeenCalled();
});

test('a claim that waits is answered with the reason and withdrawn, also a forwarded one', async () => {
  const name = newToken({ role: 'worker', jobTypes: [] });
  const claim = JSON.stringify({ worker: 'r1', instance: ID_1, session: 1, waitMs: 20_000 });
  const answers = [];
  for (const place of PLACES) {
    answers.push(problemOf(send(place, name, 'POST', '/v1/tasks/claim', 'application/json').end(claim)));
    await once(waiting, 'claim');
  }
  revoke(name);
  const refusal = { status: 401, detail: expect.stringContaining(`("${name}") was revoked at`) };
  expect(await Promise.all(answers)).toMatchObject(PLACES.map(() => refusal));
  await expect.poll(() => cluster.leader.takenBack).toBe(PLACES.length);
});

test('an upload is answered with the reason when its token expires, and stores nothing', async () => {
  const name = newToken({ role: 'submit', expiresAt: cluster.data.now + 1 });
  const uploads = PLACES.map((place) => send(place, name, 'PUT', '/v1/datasets/late', 'text/csv'));
  for (const upload of uploads) await new Promise((sent) => upload.write('n\n1\n', sent));
  // A later request to the same node is admitted after the upload.
  for (const place of PLACES) await (await fetch(`${cluster.url(place)}/v1/node`, { headers: bearer(name) })).text();
  cluster.data.now += 1;
  const refusal = { status: 401, detail: expect.stringMatching(/expired at .*; the request had begun/) };
  expect(await Promise.all(uploads.map(problemOf))).toMatchObject(PLACES.map(() => refusal));
  expect(cluster.data.pen.table.dataset('late')).toBeUndefined();
});

test('a follow ends when its token gets another role or namespace', async () => {
  const changes = [{ role: 'worker' }, { role: 'read', namespace: 'team-b' }] as const;
  const ends = changes.map(async (change) => {
    const name = newToken();
    const { end } = await follow('follower', name, '/v1/events');
    putToken(cluster.data.pen, name, change);
    return end;
  });
  expect(await Promise.all(ends)).toEqual(['cut', 'cut']);
});

test('a worker node without a leader keeps a request open, until the known expiry of its token', async () => {
  const name = newToken({ expiresAt: cluster.data.now + 1 });
  const { end } = await follow('worker node', name, '/v1/events');
  const ended = vi.fn();
  void end.then(ended);
  const { leader, waits } = cluster.worker;
  cluster.worker.leader = null;
  onTestFinished(() => {
    cluster.worker.leader = leader;
  });
  await expect.poll(() => cluster.worker.waits).toBeGreaterThan(waits + 1);
  expect(ended).not.toHaveBeenCalled();
  cluster.data.now += 1;
  expect(await end).toBe('cut');
});

test('requests without a token end within a second of the first token, by a reset, which also HTTP/1.0 tells from an end', async () => {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const node = new FakeNode();
  const app = serverOf(node);
  onTestFinished(() => app.close());
  const [host = '', port] = (await listen(app)).split(':');
  const socket = connect(Number(port), host);
  socket.write('GET /v1/events HTTP/1.0\r\n\r\n');
  await once(socket, 'data');
  const closed = once(socket.resume(), 'close');
  putToken(node.pen, 'admin');
  void vi.advanceTimersByTimeAsync(500);
  await expect(closed).rejects.toMatchObject({ code: 'ECONNRESET' });
});

test('the SDK fails with the reason, in follows that it resumes and in transfers that it does not', async () => {
  const name = newToken();
  const client = new PolarisClient({ urls: [cluster.url('worker node')], token: secretOf(name) });
  const iterations: AsyncIterable<unknown>[] = [
    client.events(),
    client.logs(job.id, { follow: true }),
    (await client.streams.get('lines', { follow: true })).body,
    (await client.results.get(job.id, { follow: true })).body,
  ];
  const iterators = iterations.map((iteration) => iteration[Symbol.asyncIterator]());
  for (const iterator of iterators) await iterator.next();
  revoke(name);
  const failures = iterators.map(async (iterator) => {
    while ((await iterator.next()).done !== true);
  });
  const reason = { code: 'UNAUTHORIZED', detail: expect.stringContaining('was revoked at') };
  expect(await Promise.allSettled(failures)).toMatchObject(iterators.map(() => ({ reason })));
});

test('Python waits for its rate, and fails with the reason when its token is revoked', needs('python3'), async () => {
  const name = newToken({ requestsPerSecond: 1 });
  const program = `
import sys, polarisd
client = polarisd.PolarisClient(sys.argv[1], token=sys.argv[2])
client.show(sys.argv[3])
try:
    for line in client.logs(sys.argv[3], follow=True): print(line["text"], flush=True)
except polarisd.PolarisError as error:
    print(error)`;
  const env = { ...process.env, PYTHONPATH: resolve(import.meta.dirname ?? '.', '../../../src/client/python') };
  const python = execFile('python3', ['-B', '-c', program, cluster.url('leader'), secretOf(name), job.id], { env });
  let printed = '';
  python.stdout?.on('data', (piece) => {
    printed += piece;
    revoke(name);
  });
  await once(python, 'close');
  expect(printed).toMatch(/^printed\nUNAUTHORIZED: access token \w+ \(".*"\) was revoked at/);
});
