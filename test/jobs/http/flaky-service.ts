/**
 * An HTTP service on loopback that keeps an idempotency log, as one that takes payments does: a call with a known key
 * gets the first answer again and has no further effect. It can misbehave in all the ways that clients must expect.
 */
import { createServer, type IncomingMessage, type Server, type ServerResponse } from 'node:http';
import type { AddressInfo, Socket } from 'node:net';

export interface ServedCall {
  readonly key: string;
  readonly method: string;
  readonly path: string;
  readonly headers: IncomingMessage['headers'];
  readonly body: string;
  /** Monotonic ms. */
  readonly at: number;
}

/**
 * What happens to a request:
 * - `answer`: it takes effect and is answered.
 * - `reset`: the connection is closed, before or after the effect.
 * - `hang`: there is no answer, before or after the effect.
 */
export type Behaviour =
  | {
      readonly kind: 'answer';
      readonly status?: number;
      readonly headers?: Record<string, string>;
      readonly body?: string | Buffer;
    }
  | { readonly kind: 'reset' | 'hang'; readonly hasEffect: boolean };

export const OK: Behaviour = { kind: 'answer' };

export class FlakyService {
  /** All requests. */
  readonly calls: ServedCall[] = [];
  /** The keys that took effect, by path: more than one is an effect that happened twice. */
  readonly effects = new Map<string, Set<string>>();
  readonly #server: Server;
  readonly #sockets = new Set<Socket>();
  connections = 0;

  /** @param behave chooses what happens to a request; `count` is the number of earlier ones with its key */
  static async start(behave: (call: ServedCall, count: number) => Behaviour = () => OK): Promise<FlakyService> {
    const service = new FlakyService(behave);
    await new Promise<void>((resolve) => service.#server.listen(0, '127.0.0.1', resolve));
    return service;
  }

  private constructor(behave: (call: ServedCall, count: number) => Behaviour) {
    const seen = new Map<string, number>();
    this.#server = createServer((request, response) => {
      const parts: Buffer[] = [];
      request.on('data', (part: Buffer) => parts.push(part));
      request.on('end', () => {
        const { method = '', url: path = '', headers } = request;
        const key = String(headers['idempotency-key']);
        const call = { key, method, path, headers, body: Buffer.concat(parts).toString(), at: performance.now() };
        this.calls.push(call);
        const count = seen.get(key) ?? 0;
        seen.set(key, count + 1);
        this.#serve(call, behave(call, count), response);
      });
    });
    this.#server.on('connection', (socket) => {
      this.connections++;
      this.#sockets.add(socket);
      socket.once('close', () => this.#sockets.delete(socket));
    });
  }

  get port(): number {
    return (this.#server.address() as AddressInfo).port;
  }

  get url(): string {
    return `http://127.0.0.1:${this.port}`;
  }

  /** Ends all connections, and refuses new ones. */
  async stop(): Promise<void> {
    const closed = new Promise((resolve) => this.#server.close(resolve));
    for (const socket of this.#sockets) socket.destroy();
    await closed;
  }

  #serve(call: ServedCall, behaviour: Behaviour, response: ServerResponse): void {
    if (behaviour.kind !== 'answer') {
      if (behaviour.hasEffect) this.#takeEffect(call);
      if (behaviour.kind === 'reset') response.socket?.destroy();
      return;
    }
    const { status = 200, headers = {}, body = 'ok' } = behaviour;
    if (status < 300) this.#takeEffect(call);
    response.writeHead(status, headers).end(body);
  }

  #takeEffect({ path, key }: ServedCall): void {
    this.effects.set(path, (this.effects.get(path) ?? new Set()).add(key));
  }
}

/** The most calls in any time of `ms`. */
export function mostWithin(ms: number, calls: readonly Pick<ServedCall, 'at'>[]): number {
  let first = 0;
  return calls.reduce((most, { at }, last) => {
    while (at - (calls[first]?.at ?? at) >= ms) first++;
    return Math.max(most, last - first + 1);
  }, 0);
}
