/** Many exchanges at a time. */
import { getEventListeners, once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { expect, onTestFinished, test } from 'vitest';
import { exchange } from '../../../src/base/outbound/exchange.ts';

test('the exchanges of a signal share one listener, which stops those that are left and is then removed', async () => {
  const server = createServer((request, response) => request.url === '/0' && response.end()).listen(0, '127.0.0.1');
  onTestFinished(() => void server.close().closeAllConnections());
  await once(server, 'listening');
  const { port } = server.address() as AddressInfo;
  const stop = new AbortController();
  const options = { environment: {}, addresses: null, timeoutMs: 600_000, keepAlive: false, signal: stop.signal };
  const answers = [0, 1, 2].map((at) =>
    exchange({ method: 'GET', url: new URL(`http://127.0.0.1:${port}/${at}`), headers: {}, body: null }, options).then(
      ({ status }) => status,
      ({ message }) => message,
    ),
  );
  await answers[0];
  expect(getEventListeners(stop.signal, 'abort')).toHaveLength(1);
  stop.abort();
  expect(await Promise.all(answers)).toEqual([200, 'the task was stopped', 'the task was stopped']);
  expect(getEventListeners(stop.signal, 'abort')).toEqual([]);
});
