/**
 * `embedding-service.ts DELAY_MS`: answers each list of texts with a vector for each after that time, and sends its
 * port to its parent.
 */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';

const DIMENSIONS = 16;

const delayMs = Number(process.argv[2]);
const vector = JSON.stringify(Array.from({ length: DIMENSIONS }, (_, at) => Number(Math.sin(at + 1).toFixed(8))));
const server = createServer(async (request, response) => {
  const { input } = (await json(request)) as { readonly input: readonly string[] };
  const items = input.map((_, index) => `{"index":${index},"embedding":${vector}}`);
  setTimeout(() => response.setHeader('content-type', 'application/json').end(`{"data":[${items.join()}]}`), delayMs);
});
server.listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port));
process.once('disconnect', () => process.exit());
