/**
 * One address for whichever server is the primary, as a virtual IP gives it.
 */
import { once } from 'node:events';
import { type AddressInfo, connect, createServer, type Socket } from 'node:net';

export interface Front {
  readonly port: number;
  /** Nothing passes until `release`, so the job stays where it is, in the middle of its transactions. */
  hold(): void;
  release(): void;
  /** Ends all connections. New ones go to this port. @returns how many there were */
  switchTo(port: number): number;
  stop(): void;
}

export async function startFront(first: number): Promise<Front> {
  const sockets = new Set<Socket>();
  let target = first;
  let isHeld = false;
  const pass = (from: Socket, to: Socket): void => {
    sockets.add(from);
    // Messages are small, and each waits for its answer, so nothing piles up.
    from.setNoDelay().on('data', (bytes) => to.write(bytes));
    from.on('error', () => {});
    from.on('close', () => {
      sockets.delete(from);
      to.destroy();
    });
    if (isHeld) from.pause();
  };
  const server = createServer((near) => {
    const far = connect(target, '127.0.0.1');
    pass(near, far);
    pass(far, near);
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  const switchTo = (port: number): number => {
    const count = sockets.size / 2;
    target = port;
    for (const socket of sockets) socket.destroy();
    return count;
  };
  return {
    port: (server.address() as AddressInfo).port,
    hold() {
      isHeld = true;
      for (const socket of sockets) socket.pause();
    },
    release() {
      isHeld = false;
      for (const socket of sockets) socket.resume();
    },
    switchTo,
    stop() {
      server.close();
      switchTo(target);
    },
  };
}
