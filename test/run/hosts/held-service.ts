/** An HTTP service that holds each call until the test answers it, and knows from which machine it came. */
import { once } from 'node:events';
import { createServer } from 'node:http';
import type { AddressInfo, Server } from 'node:net';
import { onTestFinished } from 'vitest';
import type { SshHost } from './ssh-hosts.ts';

export interface ServiceCall {
  /** Null for this machine. */
  readonly host: SshHost | null;
  readonly row: number;
  readonly atMs: number;
  readonly answer: () => void;
}

export class HeldService {
  readonly calls: ServiceCall[] = [];
  readonly #held = new Set<ServiceCall>();
  #passes = (_: ServiceCall): boolean => false;
  port = 0;

  /** The service has the same address on each host and on this machine, so all run the same command. */
  static async start(hosts: readonly SshHost[]): Promise<HeldService> {
    const service = new HeldService();
    service.port = await service.#serve(null, { host: '127.0.0.1', port: 0 });
    for (const host of hosts) await service.#serve(host, await host.listen(service.port));
    return service;
  }

  /** Returns the calls that wait for their answer. */
  heldOf(host: SshHost): ServiceCall[] {
    return [...this.#held].filter((call) => call.host === host);
  }

  /** Answers the calls that fit, now and when they arrive. */
  pass(fits: (call: ServiceCall) => boolean): void {
    this.#passes = fits;
    for (const call of this.#held) if (fits(call)) call.answer();
  }

  async #serve(host: SshHost | null, place: Server | { host: string; port: number }): Promise<number> {
    const server = createServer((request, response) => {
      const row = Number(request.url?.slice(1));
      const answer = (): void => {
        this.#held.delete(call);
        response.setHeader('content-type', 'application/json').end(`{"square":${row * row}}\n`);
      };
      const call = { host, row, atMs: performance.now(), answer };
      this.calls.push(call);
      this.#held.add(call);
      response.once('close', () => this.#held.delete(call));
      if (this.#passes(call)) answer();
    });
    onTestFinished(() => server.close().closeAllConnections());
    await once(server.listen(place), 'listening');
    return (server.address() as AddressInfo).port;
  }
}
