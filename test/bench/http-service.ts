/** `http-service.ts DELAY_MS`: answers each request with a score after that time, and sends its port to its parent. */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';

const delayMs = Number(process.argv[2]);
const server = createServer((request, response) => {
  const id = Number(request.url?.split('/').at(-1));
  setTimeout(() => {
    response.setHeader('content-type', 'application/json').end(JSON.stringify({ id, score: id % 100 }));
  }, delayMs);
});
server.listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port));
process.once('disconnect', () => process.exit());
