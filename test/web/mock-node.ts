/**
 * A server on loopback that has the files of the web page and answers its requests from a function.
 */
import type { AddressInfo } from 'node:net';
import { fastify } from 'fastify';
import { WEB_ROUTES } from '../../src/http/web/web-files.ts';

export interface MockNode {
  readonly url: string;
  readonly close: () => Promise<void>;
}

/** The answer to a request for `/v1/PATH`. An array is sent as JSON lines, and null as 404. `step` counts the answers. */
export type Answers = (path: string, query: URLSearchParams, step: number) => object | null;

export async function startMockNode(answers: Answers): Promise<MockNode> {
  const app = fastify({ forceCloseConnections: true });
  let step = 0;
  for (const { method, url, handle } of WEB_ROUTES) {
    app.route({ method, url, handler: (request, reply) => handle({ context: null, request, reply }) });
  }
  app.all('/v1/*', async (request, reply) => {
    const { pathname, searchParams } = new URL(request.url, 'http://mock');
    const body = answers(pathname.slice('/v1/'.length), searchParams, step++);
    if (Array.isArray(body)) return reply.send(body.map((row) => `${JSON.stringify(row)}\n`).join(''));
    if (body !== null) return reply.send(body);
    return reply.code(404).send({ code: 'NOT_FOUND', status: 404, detail: 'not mocked', retryable: false });
  });
  await app.listen({ host: '127.0.0.1', port: 0 });
  const { port } = app.server.address() as AddressInfo;
  return { url: `http://127.0.0.1:${port}`, close: () => app.close() };
}
