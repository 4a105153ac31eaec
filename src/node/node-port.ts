/**
 * The port of a node, opened before the node exists, because the node must know its own address.
 *
 * Until the HTTP server takes the port over, each connection is answered with NO_LEADER, which clients retry.
 */

import { lookup } from 'node:dns/promises';
import { type AddressInfo, createServer, type Server, type Socket } from 'node:net';
import { performance } from 'node:perf_hooks';
import { must } from '../base/assert.ts';
import { errorText, PolarisError } from '../base/errors.ts';
import { availableCores } from '../base/system/available-cores.ts';
import { isCpuShort } from '../base/system/cpu-shortage.ts';
import { splitAddress } from '../base/text/address.ts';
import type { Address, NodeId } from '../base/types.ts';
import { endWith } from '../http/request/problem.ts';
import type { Load } from '../protocol/interfaces/env.ts';

/** The same socket options that Node's own HTTP server uses. */
const SOCKET_OPTIONS = { allowHalfOpen: true, noDelay: true };

/** The listen backlog is Linux's default maximum, because all runners connect to a new leader at once. */
const BACKLOG = 4_096;

export interface NodePort {
  /** The bound address. If port 0 was requested, it has the port that the system chose. */
  readonly address: Address;
  readonly number: number;
  readonly load: Load;
  /** Hands the listening socket over to the HTTP server, which must not be listening yet. */
  serve(server: Server): void;
}

/**
 * Binds the port. With `hasTls`, early connections are just closed, since clients could not read a plain-text answer.
 *
 * @throws PolarisError CANNOT_LISTEN
 */
export async function openPort(listen: Address, id: NodeId, hasTls = false): Promise<NodePort> {
  const { host, port } = must(splitAddress(listen), 'the configuration is checked');
  const refuse = (socket: Socket): void => {
    if (hasTls) socket.destroy();
    else endWith(socket, new PolarisError('NO_LEADER', `${id} is starting`));
  };
  const first = await bind(host, port, refuse).catch((cause: unknown) => {
    throw new PolarisError('CANNOT_LISTEN', `${listen}: ${errorText(cause)}`, { cause });
  });
  const bound = first.address() as AddressInfo;
  const others = host === 'localhost' ? await bindOthers(bound, refuse) : [];
  let acceptedCount = 0;
  return {
    address: host.includes(':') ? `[${host}]:${bound.port}` : `${host}:${bound.port}`,
    number: bound.port,
    load: {
      idleMs: () => performance.nodeTiming.idleTime,
      acceptedCount: () => acceptedCount,
      isCpuShort,
      cores: availableCores(),
    },
    serve(server) {
      server.on('connection', () => (acceptedCount += 1));
      server.listen(first, BACKLOG);
      for (const other of others) {
        other.off('connection', refuse);
        other.on('connection', (socket) => server.emit('connection', socket));
        server.once('close', () => other.close());
      }
    },
  };
}

/**
 * Binds the remaining addresses of `localhost`, since clients may try 127.0.0.1 or ::1. Failures are ignored, as a host
 * may lack one.
 */
async function bindOthers({ address, port }: AddressInfo, accept: (socket: Socket) => void): Promise<Server[]> {
  const hosts = (await lookup('localhost', { all: true })).map((found) => found.address);
  const results = await Promise.allSettled(
    hosts.filter((host) => host !== address).map((host) => bind(host, port, accept)),
  );
  return results.flatMap((result) => (result.status === 'fulfilled' ? [result.value] : []));
}

function bind(host: string, port: number, accept: (socket: Socket) => void): Promise<Server> {
  return new Promise((resolve, reject) => {
    const server = createServer(SOCKET_OPTIONS, accept);
    server.once('error', reject);
    server.listen({ host, port, backlog: BACKLOG }, () => resolve(server));
  });
}
