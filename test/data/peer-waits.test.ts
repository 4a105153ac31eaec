/** Requests to a node that accepts no connection, or stops answering. The tests advance the timers themselves. */
import { once } from 'node:events';
import { Agent, createServer, type IncomingMessage, request, type ServerResponse } from 'node:http';
import { type AddressInfo, Socket } from 'node:net';
import { setImmediate } from 'node:timers/promises';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { CONNECT_MS } from '../../src/base/limits.ts';
import { BLOB_SOCKETS_MAX, createBlobPeers } from '../../src/data/blobs/blob-peers.ts';
import { sendToPeer } from '../../src/data/peer-request.ts';
import { limitWaiting, PROGRESS_CHECK_MS, withConnectLimit } from '../../src/data/peer-waits.ts';

const HASH = 'a'.repeat(64);
const LONG_MS = 20 * PROGRESS_CHECK_MS;

afterEach(() => vi.useRealTimers());

/** A server that answers nothing by itself. */
async function openPeer() {
  const server = createServer().listen(0, '127.0.0.1');
  await once(server, 'listening');
  onTestFinished(() => server.close().closeAllConnections());
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const nextRequest = async () => ((await once(server, 'request')) as [IncomingMessage, ServerResponse])[1];
  return { address: `127.0.0.1:${(server.address() as AddressInfo).port}`, nextRequest };
}

function peersOf(isDisconnected: () => boolean) {
  const peers = createBlobPeers(() => null, { isDisconnected });
  onTestFinished(() => peers.close());
  return peers;
}

test('a connection that is not accepted fails in time, with the requests that are queued behind it', async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
  const unanswered = new Agent({ maxSockets: 1 });
  unanswered.createConnection = () => Object.assign(new Socket(), { connecting: true });
  const sender = { agent: withConnectLimit(unanswered), clusterId: null, tls: null };
  const failures: string[] = [];
  const requests = [1, 2, 3].map(() =>
    sendToPeer(sender, '127.0.0.1:1', { method: 'GET', path: '/' }, () => {}).catch((error: Error) =>
      failures.push(error.message),
    ),
  );
  vi.advanceTimersByTime(CONNECT_MS);
  // The limit ends the socket in the next turn of the event loop, and its requests fail before the turn after that.
  await setImmediate();
  await setImmediate();
  expect(failures).toEqual(requests.map(() => expect.stringContaining('127.0.0.1:1: connect ETIMEDOUT')));
});

test('requests end once their silent peer is disconnected, whether they are sent or queued', async () => {
  const { address, nextRequest } = await openPeer();
  let isDisconnected = false;
  const peers = peersOf(() => isDisconnected);
  const first = peers.stat(address, HASH);
  (await nextRequest()).writeHead(404, { 'content-length': 0 }).end();
  await first;
  const failures: string[] = [];
  const requests = Array.from({ length: 3 * BLOB_SOCKETS_MAX }, () =>
    peers.stat(address, HASH).catch((error: Error) => failures.push(error.message)),
  );
  await nextRequest();
  await vi.advanceTimersByTimeAsync(LONG_MS);
  expect(failures).toEqual([]);
  isDisconnected = true;
  vi.advanceTimersByTime(PROGRESS_CHECK_MS);
  await Promise.all(requests);
  expect(failures).toEqual(requests.map(() => expect.stringContaining(`${address}: it is disconnected`)));
});

test('a download from a peer that is gone ends with the peer and the cause', async () => {
  const { address, nextRequest } = await openPeer();
  const chunks = peersOf(() => true)
    .read(address, HASH, { start: 0, end: 2 })
    [Symbol.asyncIterator]();
  const first = chunks.next();
  (await nextRequest()).write('x');
  await first;
  const second = chunks.next();
  vi.advanceTimersByTime(LONG_MS);
  await expect(second).rejects.toMatchObject({
    code: 'UNREACHABLE',
    detail: expect.stringContaining(`${address}: its answer broke off: it is disconnected`),
  });
});

test('a request continues while its disconnected peer reports progress', async () => {
  const { address, nextRequest } = await openPeer();
  const sent = request(`http://${address}`, { agent: false }).end();
  limitWaiting(sent, { isDisconnected: () => true });
  const response = await nextRequest();
  for (let ms = 0; ms < LONG_MS; ms += PROGRESS_CHECK_MS) {
    response.writeProcessing();
    await once(sent, 'information');
    vi.advanceTimersByTime(PROGRESS_CHECK_MS);
  }
  response.end();
  expect((await once(sent, 'response'))[0].statusCode).toBe(200);
});
