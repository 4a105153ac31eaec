/** The port of a node before and after the HTTP server takes it over. */
import { createServer, type Server } from 'node:http';
import { afterEach, expect, test } from 'vitest';
import { openPort } from '../../src/node/node-port.ts';

let server: Server | null = null;

afterEach(async () => {
  await new Promise((resolve) => server?.close(resolve) ?? resolve(null));
  server = null;
});

function serving(): Server {
  server = createServer((_request, response) => response.end('served'));
  return server;
}

test('requests get NO_LEADER until a server takes the port over', async () => {
  const port = await openPort('127.0.0.1:0', 'n1');
  const early = await fetch(`http://${port.address}/v1/cluster`);
  expect(early.status).toBe(503);
  expect(early.headers.get('retry-after')).toBe('1');
  expect(await early.json()).toMatchObject({ code: 'NO_LEADER', detail: 'n1 is starting', retryable: true });
  port.serve(serving());
  expect(await (await fetch(`http://${port.address}/`)).text()).toBe('served');
});

test('localhost stands for every loopback address that it resolves to', async () => {
  const port = await openPort('localhost:0', 'n1');
  expect(port.address).toMatch(/^localhost:\d+$/);
  port.serve(serving());
  expect(await (await fetch(`http://${port.address}/`)).text()).toBe('served');
  expect(await (await fetch(`http://127.0.0.1:${port.address.split(':')[1]}/`)).text()).toBe('served');
});

test('a port that is in use is refused', async () => {
  const port = await openPort('127.0.0.1:0', 'n1');
  await expect(openPort(port.address, 'n2')).rejects.toMatchObject({ code: 'CANNOT_LISTEN' });
  port.serve(serving());
});
