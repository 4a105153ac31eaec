/**
 * Too many connections: a new one is always accepted, so that peers can connect; busy ones stay open; the one that has
 * been idle longest is closed.
 */
import { EventEmitter } from 'node:events';
import type { ServerResponse } from 'node:http';
import { connect, type Socket } from 'node:net';
import { describe, expect, test } from 'vitest';
import { PolarisError } from '../../src/base/errors.ts';
import { SILENT } from '../../src/base/logging/logger.ts';
import { createPrng } from '../../src/base/prng.ts';
import { BUSY_CONNECTIONS_MAX, CONNECTIONS_MAX, ConnectionLimiter } from '../../src/http/request/connection-limiter.ts';
import { endWith } from '../../src/http/request/problem.ts';
import { createPeers } from '../../src/protocol/wire/peers.ts';
import { FakeNode, listen, serverOf } from './fake-node.ts';

class FakeSocket extends EventEmitter {
  destroyed = false;
  destroy(): void {
    this.destroyed = true;
    this.emit('close');
  }
}

class FakeResponse extends EventEmitter {
  readonly headers = new Map<string, string>();
  setHeader(name: string, value: string): void {
    this.headers.set(name, value);
  }
}

function open(connections: ConnectionLimiter): FakeSocket {
  const socket = new FakeSocket();
  connections.opened(socket as object as Socket);
  return socket;
}

function request(connections: ConnectionLimiter, socket: FakeSocket, isForwarded = false): FakeResponse {
  const response = new FakeResponse();
  connections.request(socket as object as Socket, response as object as ServerResponse, isForwarded);
  return response;
}

function openMany(connections: ConnectionLimiter, count: number): readonly FakeSocket[] {
  return Array.from({ length: count }, () => open(connections));
}

describe('at the connection limit', () => {
  test('the connection that has been idle longest is closed for a new one', () => {
    const connections = new ConnectionLimiter();
    const sockets = openMany(connections, CONNECTIONS_MAX);
    // After a request, the first connection has been idle for the shortest time.
    request(connections, sockets[0] as FakeSocket).emit('close');
    const newest = open(connections);
    expect(sockets.flatMap((socket, at) => (socket.destroyed ? [at] : []))).toEqual([1]);
    expect(newest.destroyed).toBe(false);
  });

  test('connections of other nodes are closed last, but leave room for new ones', () => {
    const connections = new ConnectionLimiter();
    const room = CONNECTIONS_MAX - BUSY_CONNECTIONS_MAX;
    const nodes = openMany(connections, BUSY_CONNECTIONS_MAX);
    for (const socket of nodes) request(connections, socket, true).emit('close');
    const clients = openMany(connections, room + 10);
    expect(clients.filter((socket) => socket.destroyed)).toHaveLength(10);
    openMany(connections, 1);
    expect(nodes.every((socket) => !socket.destroyed)).toBe(true);
    expect(clients.filter((socket) => socket.destroyed)).toHaveLength(11);
  });

  test('a connection with a request in progress stays open', () => {
    const connections = new ConnectionLimiter();
    const sockets = openMany(connections, CONNECTIONS_MAX);
    for (const socket of sockets.slice(0, 5)) request(connections, socket);
    openMany(connections, 3);
    expect(sockets.flatMap((socket, at) => (socket.destroyed ? [at] : []))).toEqual([5, 6, 7]);
  });

  test('a connection that became a peer is not counted', () => {
    const connections = new ConnectionLimiter();
    const sockets = openMany(connections, CONNECTIONS_MAX);
    connections.left(sockets[0] as object as Socket);
    open(connections);
    expect(sockets.some((socket) => socket.destroyed)).toBe(false);
    open(connections);
    expect(sockets.map((socket) => socket.destroyed).indexOf(true)).toBe(1);
  });

  test('a closed connection is not counted', () => {
    const connections = new ConnectionLimiter();
    const sockets = openMany(connections, CONNECTIONS_MAX);
    sockets[3]?.destroy();
    open(connections);
    expect(sockets.filter((socket) => socket.destroyed)).toEqual([sockets[3]]);
  });
});

test('waiting claims have connections beyond both limits', () => {
  const claims = { waitingMax: 10, waitingCount: 3 };
  const connections = new ConnectionLimiter(claims);
  const sockets = openMany(connections, CONNECTIONS_MAX + claims.waitingMax);
  for (const socket of sockets.slice(0, BUSY_CONNECTIONS_MAX + claims.waitingCount)) request(connections, socket);
  expect(sockets.filter(({ destroyed }) => destroyed)).toHaveLength(0);
  expect(() => request(connections, open(connections))).toThrow(PolarisError);
  expect(sockets.filter(({ destroyed }) => destroyed)).toHaveLength(1);
});

test('above the limit of busy connections, a request on another one is rejected and busy ones may send more', () => {
  const connections = new ConnectionLimiter();
  const busy = openMany(connections, BUSY_CONNECTIONS_MAX);
  const answers = busy.map((socket) => request(connections, socket));
  const late = open(connections);
  const refused = new FakeResponse();
  expect(() => connections.request(late as object as Socket, refused as object as ServerResponse)).toThrow(
    PolarisError,
  );
  expect(refused.headers.get('connection')).toBe('close');
  request(connections, busy[0] as FakeSocket);
  answers[1]?.emit('close');
  request(connections, late);
});

test.each([
  ['to an unknown path, without a peer listener', '/nowhere', '', false, 404, 'NOT_FOUND'],
  ['to an unknown path', '/nowhere', '', true, 404, 'NOT_FOUND'],
  ['from a web page', '/raft', 'Origin: http://x\r\n', true, 403, 'FOREIGN_ORIGIN'],
  ['before the node has started', '/raft', '', true, 503, 'STOPPING'],
] as const)('an upgrade %s gets a problem document', async (_what, path, header, withPeers, status, code) => {
  const app = serverOf(new FakeNode());
  const address = await listen(app);
  const port = Number(address.split(':')[1]);
  const peers = createPeers({ log: SILENT, prng: createPrng(1), address, rejectUpgrade: endWith });
  if (withPeers) peers.attach(app.server);
  const answer = await new Promise<string>((resolve) => {
    let text = '';
    const socket = connect(port, '127.0.0.1', () => {
      socket.write(`GET ${path} HTTP/1.1\r\nHost: x\r\n${header}Connection: Upgrade\r\nUpgrade: websocket\r\n\r\n`);
    });
    socket.setEncoding('utf8').on('data', (chunk) => {
      text += chunk;
    });
    socket.on('close', () => resolve(text));
  });
  expect(answer).toMatch(new RegExp(`^HTTP/1\\.1 ${status} `));
  expect(answer).toMatch(/content-type: application\/problem\+json/);
  expect(answer).toContain(`"code":"${code}"`);
  await peers.close();
  await app.close();
});
