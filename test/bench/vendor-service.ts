/**
 * A service with the limits of one account. It sends its port to its parent, and answers each message with the usage so
 * far.
 */
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { json } from 'node:stream/consumers';
import { Account, tokensOf } from './vendor-limits.ts';

const ANSWER_MS = 50;

const account = new Account();
const server = createServer(async (request, response) => {
  const body = (await json(request).catch(() => null)) as { readonly input: string } | null;
  if (body === null) return;
  const tokens = tokensOf(body.input);
  const waitMs = account.charge(tokens, performance.now());
  if (waitMs > 0) response.writeHead(429, { 'retry-after-ms': waitMs }).end();
  else setTimeout(() => response.end(JSON.stringify({ usage: { total_tokens: tokens } })), ANSWER_MS);
});
server.listen(0, '127.0.0.1', () => process.send?.((server.address() as AddressInfo).port));
process.on('message', () => process.send?.(account.usage));
process.once('disconnect', () => process.exit());
