/**
 * The idle timeout of a connection closes it when the client is silent, never because a response takes long. A
 * connection gets a short timeout once its request has arrived, and the tests wait for its `timeout` events.
 */
import { once } from 'node:events';
import type { IncomingMessage } from 'node:http';
import { connect, type Socket } from 'node:net';
import type { FastifyInstance } from 'fastify';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { REQUEST_TIMEOUT_MS } from '../../src/http/request/client-timeouts.ts';
import type { Done } from '../../src/protocol/interfaces/node-api.ts';
import type { StateView } from '../../src/state/model/views.ts';
import { FakeNode, listen, serverOf } from './fake-node.ts';

/** Answers linearizable reads when the test says so. */
class SlowNode extends FakeNode {
  #asked: (answer: () => void) => void = () => {};
  readonly asked = new Promise<() => void>((resolve) => {
    this.#asked = resolve;
  });

  override read<T>(consistency: 'linearizable' | 'local', look: (table: StateView) => T, done: Done<T>): void {
    const answer = (): void => super.read(consistency, look, done);
    if (consistency === 'linearizable') this.#asked(answer);
    else answer();
  }
}

let node: SlowNode;
let app: FastifyInstance;
let port: number;
/** The server's side of the connection, once it has a request. */
let accepted: Promise<Socket>;
const IDLE_MS = 20;

beforeEach(async () => {
  node = new SlowNode();
  app = serverOf(node);
  port = Number((await listen(app)).split(':')[1]);
  accepted = once(app.server, 'request').then(([request]) => (request as IncomingMessage).socket);
});
afterEach(() => app.close());

async function open(text: string): Promise<Socket> {
  const socket = connect(port, '127.0.0.1');
  await once(socket, 'connect');
  socket.write(text);
  return socket;
}

test('a response that takes longer than the idle timeout arrives', async () => {
  const client = await open('GET /v1/jobs HTTP/1.1\r\nHost: x\r\nConnection: close\r\n\r\n');
  const socket = await accepted;
  const answer = await node.asked;
  socket.setTimeout(IDLE_MS);
  await once(socket, 'timeout');
  await once(socket, 'timeout');
  answer();
  const [bytes] = await once(client, 'data');
  expect(String(bytes)).toMatch(/^HTTP\/1\.1 200 /);
});

test('a client that stops within its request is disconnected', async () => {
  const head = 'POST /v1/jobs HTTP/1.1\r\nHost: x\r\nContent-Type: application/json\r\nContent-Length: 9\r\n\r\n';
  const client = await open(`${head}{`);
  client.resume();
  (await accepted).setTimeout(IDLE_MS);
  await once(client, 'close');
});

test('a client that does not read its response is disconnected', async () => {
  // More than the buffers of both sockets.
  app.server.on('request', (_request, response) => response.write(Buffer.alloc(32 * 1024 * 1024)));
  await open('GET /v1/jobs HTTP/1.1\r\nHost: x\r\n\r\n');
  const socket = await accepted;
  socket.setTimeout(IDLE_MS);
  await once(socket, 'close');
});

test('a request that is injected into the server leaves no timer behind', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  try {
    const headers = { 'content-type': 'application/vnd.apache.arrow.stream' };
    await app.inject({ method: 'POST', url: '/v1/jobs', headers, payload: 'x' });
    await app.inject({ url: '/livez' });
    vi.advanceTimersByTime(2 * REQUEST_TIMEOUT_MS);
    expect(vi.getTimerCount()).toBe(0);
  } finally {
    vi.useRealTimers();
  }
});
