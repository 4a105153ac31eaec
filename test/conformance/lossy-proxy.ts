/** An HTTP proxy on loopback that passes every request on, and lets the test decide what becomes of its answer. */
import { once } from 'node:events';
import { createServer, request } from 'node:http';
import type { AddressInfo } from 'node:net';
import { buffer } from 'node:stream/consumers';

export interface Exchange {
  readonly path: string;
  readonly body: string;
  readonly answer: string;
}

/** 'garbled' has the status of the answer, and half of its body. */
export type Fate = 'passed' | 'lost' | 'garbled';

export interface LossyProxy {
  readonly url: string;
  close(): void;
}

export async function lossyProxy(
  target: string,
  fateOf: (exchange: Exchange) => Fate | Promise<Fate>,
): Promise<LossyProxy> {
  const server = createServer(async (incoming, outgoing) => {
    try {
      const { method, headers, url: path = '/' } = incoming;
      const body = await buffer(incoming);
      const passed = request(`${target}${path}`, { method, headers }).end(body);
      const [response] = await once(passed, 'response');
      const answer = await buffer(response);
      const fate = await fateOf({ path, body: body.toString('latin1'), answer: answer.toString() });
      if (fate === 'lost') return void outgoing.destroy();
      outgoing.writeHead(response.statusCode, { 'content-type': response.headers['content-type'] });
      outgoing.end(fate === 'garbled' ? answer.subarray(0, answer.length >> 1) : answer);
    } catch {
      outgoing.destroy();
    }
  });
  await once(server.listen(0, '127.0.0.1'), 'listening');
  return {
    url: `http://127.0.0.1:${(server.address() as AddressInfo).port}`,
    close: () => server.close().closeAllConnections(),
  };
}
