/**
 * DirectAgent: connections that read up to a megabyte at once, into one buffer.
 *
 * A socket of Node.js allocates 64 KiB for each read. For a download from this machine, handling so many chunks and
 * collecting their buffers takes longer than the node needs to write the table.
 *
 * Invariant: only the HTTP parser gets the buffer, and it has copied what it needs when it returns.
 */
import { Agent, type ClientRequestArgs } from 'node:http';
import { connect, type Socket, type TcpNetConnectOpts } from 'node:net';
import { MIB } from '../../base/units.ts';

let memory: Buffer | undefined;

export class DirectAgent extends Agent {
  override createConnection(options: ClientRequestArgs): Socket {
    memory ??= Buffer.allocUnsafeSlow(1 * MIB);
    const buffer = memory;
    const callback = (length: number): boolean => {
      socket.emit('data', buffer.subarray(0, length));
      return true;
    };
    const socket = connect({ ...(options as TcpNetConnectOpts), onread: { buffer, callback } });
    return socket;
  }
}
