/**
 * polaris stream listen NAME --tcp HOST:PORT: appends the lines of all connections, until Ctrl-C.
 *
 * TCP acknowledges bytes, not rows: what a sender has written may be lost with this process. With --ack, each
 * connection is told how many of its rows are stored, so that its sender can send the others again.
 */

import { once } from 'node:events';
import { createServer, type Socket } from 'node:net';
import { errorText, PolarisError } from '../../base/errors.ts';
import { hasCode } from '../../base/failures/expected-errors.ts';
import { KIB } from '../../base/units.ts';
import { MEDIA_TYPES } from '../../protocol/api/media-types.ts';
import { plainText } from '../../protocol/api/message-text.ts';
import {
  CLIENT_OPTIONS,
  type CliCommand,
  clientOf,
  positionalOf,
  requiredArgument,
  switchOption,
  textOf,
  valueOption,
} from '../terminal/command.ts';
import { READING_OPTIONS, readingFrom } from '../terminal/dataset-formats.ts';
import type { CliIo } from '../terminal/io.ts';
import { quantity } from '../terminal/render.ts';
import { INSECURE_OPTION, type TcpAddress, tcpAddressOf } from '../terminal/tcp.ts';
import { IN_GROUPS, untilAborted } from './stream-append.ts';

/** Each connection holds a few hundred kilobytes, and sends one request at a time. */
const CONNECTIONS_MAX = 1_024;
/** A sender is disconnected if it leaves this much unread: the acknowledgements of a few thousand groups. */
const UNREAD_BYTES_MAX = 64 * KIB;
/** After these errors no connection can add rows. */
const FINAL = ['STREAM_SEALED', 'NAME_TAKEN', 'UNAUTHORIZED', 'FORBIDDEN', 'FOREIGN_ACCOUNT'] as const;

const { sheet: _, ...ROW_OPTIONS } = READING_OPTIONS;

export const streamListen: CliCommand = {
  command: 'listen <name>',
  describe: 'Append the lines that programs send over TCP, until Ctrl-C',
  operands: { name: requiredArgument('Name of the stream') },
  options: {
    tcp: { ...valueOption('HOST:PORT to listen on'), demandOption: true },
    ack: switchOption('Tell each sender how many of its rows are stored'),
    type: { choices: IN_GROUPS, default: 'text', describe: 'Format of the rows' },
    ...ROW_OPTIONS,
    ...INSECURE_OPTION,
    ...CLIENT_OPTIONS,
  },
  examples: [['$0 stream listen log --tcp 127.0.0.1:5140', 'then: echo hello | nc -N 127.0.0.1 5140']],
  async run(io, args) {
    const name = positionalOf(args, 'name');
    const address = tcpAddressOf(args);
    if (address === null) throw new PolarisError('USAGE', '--tcp is missing');
    const format = IN_GROUPS.find((one) => one === textOf(args, 'type')) ?? 'text';
    const client = await clientOf(io, args);
    const { signal, release } = io.interruptible();
    const how = { contentType: MEDIA_TYPES[format], ...readingFrom(args) };
    const failed = new AbortController();
    const ending = AbortSignal.any([signal, failed.signal]);
    let totalRows = 0;

    /** This function never rejects, since a wrong row ends only its connection. */
    const take = async (socket: Socket): Promise<void> => {
      const sender = `${socket.remoteAddress}:${socket.remotePort}`;
      socket.on('error', () => {});
      let stored = 0;
      try {
        // The socket stays open at the end of the rows, for the last acknowledgement.
        const pieces = socket.iterator({ destroyOnReturn: false });
        const source = untilAborted(pieces, ending);
        for await (const { start, end } of client.streams.appendPipe(name, source, how)) {
          const rows = Number(end) - Number(start);
          stored += rows;
          totalRows += rows;
          if (args['ack'] === true) socket.write(`${stored}\n`);
          if (socket.writableLength > UNREAD_BYTES_MAX)
            throw new PolarisError('TRANSFER_BROKEN', 'it reads no answers');
        }
        socket.end();
      } catch (thrown) {
        if (thrown === ending.reason) return void socket.end();
        socket.destroy();
        io.stderr.write(`${sender} after ${quantity(stored, 'row')}: ${plainText(errorText(thrown))}\n`);
        if (hasCode(thrown, ...FINAL)) failed.abort(thrown);
      }
    };

    try {
      await listen(io, address, take, ending);
      failed.signal.throwIfAborted();
      return 0;
    } finally {
      release();
      io.stdout.write(`${quantity(totalRows, 'row')} appended\n`);
    }
  },
};

/** Accepts connections until `ending`, and resolves when all have been served. @throws PolarisError CANNOT_LISTEN */
async function listen(
  io: CliIo,
  address: TcpAddress,
  take: (socket: Socket) => Promise<void>,
  ending: AbortSignal,
): Promise<void> {
  const connections = new Set<Promise<void>>();
  // A sender may close its side, and still read the last acknowledgement.
  const server = createServer({ allowHalfOpen: true, keepAlive: true }, (socket) => {
    const taken = take(socket);
    connections.add(taken);
    void taken.then(() => connections.delete(taken));
  });
  server.maxConnections = CONNECTIONS_MAX;
  await once(server.listen(address), 'listening').catch((cause: unknown) => {
    throw new PolarisError('CANNOT_LISTEN', `${address.host}:${address.port}: ${errorText(cause)}`, { cause });
  });
  // A connection that cannot be accepted must not end the others.
  server.on('error', () => {});
  const { port } = server.address() as { readonly port: number };
  io.stderr.write(`listening on ${address.host}:${port}\n`);
  if (!ending.aborted) await once(ending, 'abort');
  server.close();
  await Promise.all(connections);
}
