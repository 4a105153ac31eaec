/** A client leaves a node whose machine is silent, and waits for one that is only busy or behind a slow link. */
import { subscribe, unsubscribe } from 'node:diagnostics_channel';
import { once } from 'node:events';
import { createServer, type RequestListener, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';
import { text } from 'node:stream/consumers';
import { expect, onTestFinished, test, vi } from 'vitest';
import { type ErrorCode, PolarisError } from '../../src/base/errors.ts';
import { CONNECT_MS } from '../../src/base/limits.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { Stopwatch } from '../../src/client/transport/awake-time.ts';
import { Retries } from '../../src/client/transport/retries.ts';
import { inFakeTime, silentNode } from '../support/silent-node.ts';

const HEADERS = { 'polaris-rows': '0', 'polaris-job': 'job', etag: '"1"' };
const LINE = '{"text":"a"}\n';

async function serve(listener: RequestListener): Promise<{ readonly server: Server; readonly url: string }> {
  const server = createServer(listener).listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => void server.close().closeAllConnections());
  return { server, url: `http://127.0.0.1:${(server.address() as AddressInfo).port}` };
}

const answer = (response: ServerResponse): void => void response.writeHead(200, HEADERS).end(LINE);
const query = async (client: PolarisClient): Promise<string> => text((await client.queries.get('SELECT 1')).body);

/**
 * Resolves with the milliseconds of fake time after which the client dials the second node. The arrival there is no
 * measure, since fake time runs on while the kernel delivers the request.
 */
async function failoverMs(first: string, call: (client: PolarisClient) => Promise<unknown>, before?: typeof call) {
  let waitedMs = 0;
  let dialledMs = Number.NaN;
  const dials: { readonly socket: Socket; readonly atMs: number }[] = [];
  const onDial = (message: unknown): void => void dials.push({ ...(message as { socket: Socket }), atMs: waitedMs });
  subscribe('net.client.socket', onDial);
  onTestFinished(() => void unsubscribe('net.client.socket', onDial));
  const { url } = await serve((request, response) => {
    dialledMs = dials.findLast(({ socket }) => socket.localPort === request.socket.remotePort)?.atMs ?? Number.NaN;
    request.resume().once('end', () => answer(response));
  });
  const client = new PolarisClient({ urls: [first, url] });
  await before?.(client);
  const count = (): void => {
    waitedMs += 100;
    setTimeout(count, 100);
  };
  await inFakeTime(60_000, () => {
    setTimeout(count, 100);
    return call(client);
  });
  return dialledMs;
}

test.each<[string, (client: PolarisClient) => Promise<unknown>, string]>([
  ['a query', query, 'http'],
  ['a query with TLS', query, 'https'],
  ['a log', (client) => client.logs('job').next(), 'http'],
  ['a backup', (client) => client.backup({ stateOnly: true }), 'http'],
  ['a planned submit', (client) => client.submit({ name: 'planned' }), 'http'],
])('%s goes to the next node if the first accepts no connection', async (_name, call, scheme) => {
  const node = await silentNode();
  await node.silence();
  expect(await failoverMs(`${scheme}://${node.address}`, call)).toBeLessThan(CONNECT_MS + 1_000);
});

test('a query on a pooled connection goes to the next node if its node has gone silent', async () => {
  const node = await silentNode();
  const waitedMs = await failoverMs(`http://${node.address}`, query, async (client) => {
    await client.node();
    await node.silence();
  });
  expect(waitedMs).toBeGreaterThan(11_000);
  expect(waitedMs).toBeLessThan(14_000);
});

test('a query is sent once, and waits while its node accepts connections', async () => {
  const held: ServerResponse[] = [];
  const { server, url } = await serve((_request, response) => held.push(response));
  let connections = 0;
  server.on('connection', () => ++connections === 6 && held.forEach(answer));
  expect(await inFakeTime(60_000, () => query(new PolarisClient({ urls: [url] })))).toBe(LINE);
  expect(held).toHaveLength(1);
});

test('a query waits for a node that stops, and refuses new connections', async () => {
  const { server, url } = await serve((_request, response) => {
    server.close();
    setTimeout(answer, 30_000, response);
  });
  expect(await inFakeTime(60_000, () => query(new PolarisClient({ urls: [url] })))).toBe(LINE);
});

test.each<[string, number, (client: PolarisClient) => Promise<unknown>]>([
  ['a response that keeps arriving may take longer than one attempt', 10, (client) => client.node()],
  ['a backup that keeps arriving may take longer than its timeout', 80, (client) => client.backup({ stateOnly: true })],
])('%s', async (_name, seconds, call) => {
  let requests = 0;
  const { url } = await serve((_request, response) => {
    requests += 1;
    const trickle = (left: number): void => {
      if (left === 0) return void response.end('{}');
      response.write(' ');
      setTimeout(trickle, 1_000, left - 1);
    };
    trickle(seconds);
  });
  await inFakeTime(100_000, () => call(new PolarisClient({ urls: [url] })));
  expect(requests).toBe(1);
});

test('a node whose body broke off is tried last', async () => {
  const broken = await serve((_, response) => response.writeHead(200, HEADERS).write(' ', () => response.destroy()));
  const { url } = await serve((_request, response) => response.writeHead(200, HEADERS).end(' a'));
  const client = new PolarisClient({ urls: [broken.url, url] });
  expect(await text((await client.datasets.get('a')).body)).toBe(' a');
});

/** Returns the hosts that one call asks. Its attempts fail with these codes, and the next one succeeds. */
async function askedBy(retries: Retries, codes: readonly ErrorCode[], onTry = (): void => {}): Promise<string> {
  let asked = '';
  return retries.run({}, async ({ url }) => {
    onTry();
    const code = codes[asked.length];
    asked += new URL(url).hostname;
    return code === undefined ? { ok: true, value: asked } : { ok: false, error: new PolarisError(code) };
  });
}

const URLS = ['http://a', 'http://b', 'http://c'];

test('a node that gave no answer is tried after those that have refused since', async () => {
  const retries = new Retries(URLS, 15_000);
  expect(await askedBy(retries, ['TIMED_OUT', 'NO_LEADER'])).toBe('abc');
  expect(await askedBy(retries, ['NO_LEADER'])).toBe('cb');
  expect(await askedBy(retries, ['NO_LEADER', 'NO_LEADER'])).toBe('bca');
  expect(await askedBy(retries, [])).toBe('a');
});

test('each node is tried, even if the others took long to be unreachable', async () => {
  let elapsedMs = 0;
  const clock = vi.spyOn(Stopwatch.prototype, 'elapsedMs').mockImplementation(() => elapsedMs);
  onTestFinished(() => clock.mockRestore());
  const waitForRouter = (): void => {
    elapsedMs += 3_100;
  };
  expect(await askedBy(new Retries(URLS, 15_000), ['UNREACHABLE', 'UNREACHABLE'], waitForRouter)).toBe('abc');
});
