/**
 * When a socket is connected: with TLS after the handshake, which shows whether the other side can be trusted.
 */
import type { Socket } from 'node:net';

/** Calls back once bytes can reach the other side; at once if they can already. */
export function whenConnected(socket: Socket, done: () => void): void {
  // Node's own http2 reads this property too. It is missing in its types.
  const { secureConnecting = false } = socket as { readonly secureConnecting?: boolean };
  if (secureConnecting) socket.once('secureConnect', done);
  else if (socket.connecting) socket.once('connect', done);
  else done();
}
