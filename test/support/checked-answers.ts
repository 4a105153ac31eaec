/**
 * Set-up of every test file: a test fails if a node answered something that `/openapi.json` does not describe. That
 * holds for servers in the process of the test, and for what it asks a LocalCluster.
 */
import { subscribe } from 'node:diagnostics_channel';
import { IncomingMessage } from 'node:http';
import { Readable } from 'node:stream';
import type { FastifyInstance, FastifyReply, FastifyRequest } from 'fastify';
import { afterEach } from 'vitest';
import { LocalCluster } from '../../chaos/cluster.ts';
import type { AnswerCheck } from './answer-check.ts';

interface Checked {
  /** Loaded with the first answer, since most tests have none. */
  check: Promise<AnswerCheck> | null;
  complaints: string[];
  /** Looks that have not ended. */
  pending: Set<Promise<void>>;
}

const NAME = Symbol.for('polaris: checked answers');
const shared = globalThis as { [NAME]?: Checked };

if (shared[NAME] === undefined) {
  shared[NAME] = { check: null, complaints: [], pending: new Set() };
  watchServers();
  watchClusters();
}

// Vitest runs this file for every test file, also in one process.
afterEach(async () => {
  // Otherwise the next test would fail for this one.
  await Promise.all(shared[NAME]?.pending ?? []);
  const complaints = shared[NAME]?.complaints.splice(0) ?? [];
  if (complaints.length > 0) throw new Error(complaints[0]);
});

/** Does not hold up the answer: on a busy machine, the check takes longer to load than a follower waits for its leader. */
function look(answer: Parameters<AnswerCheck['complaint']>[0]): void {
  const checked = shared[NAME];
  if (checked === undefined) return;
  const looking = compare(checked, answer)
    .catch((thrown) => void checked.complaints.push(String(thrown)))
    .finally(() => checked.pending.delete(looking));
  checked.pending.add(looking);
}

async function compare(checked: Checked, answer: Parameters<AnswerCheck['complaint']>[0]): Promise<void> {
  checked.check ??= import('./answer-check.ts').then((module) => new module.AnswerCheck());
  const complaint = (await checked.check).complaint(answer);
  if (complaint !== null) checked.complaints.push(complaint);
}

function watchServers(): void {
  subscribe('fastify.initialization', (message) => {
    const { fastify } = message as { readonly fastify: FastifyInstance };
    fastify.addHook('onRoute', (route) => {
      // Hooks of a route run after those of the server, so this one sees what is sent.
      route.onSend = [route.onSend ?? [], lookAtPayload].flat();
    });
  });
}

async function lookAtPayload(request: FastifyRequest, reply: FastifyReply, payload: unknown): Promise<unknown> {
  const { method, routeOptions } = request;
  const contentType = String(reply.getHeader('content-type') ?? '');
  const answer = { method, path: routeOptions.url ?? '', status: reply.statusCode, contentType };
  // The leader's answer, which this server passes on.
  if (payload instanceof IncomingMessage) return payload;
  // A test has begun the response itself.
  if (reply.raw.headersSent) return payload;
  if (method === 'HEAD' || !/^\/(v1|openapi)/.test(answer.path)) return payload;
  if (payload instanceof Readable && contentType.includes('json') && !contentType.includes('ndjson')) {
    return Readable.from(lookedAt(payload, answer), { objectMode: false });
  }
  const isText = typeof payload === 'string' || Buffer.isBuffer(payload);
  look({ ...answer, body: isText ? String(payload) : undefined });
  return payload;
}

async function* lookedAt(source: Readable, answer: Omit<Parameters<typeof look>[0], 'body'>): AsyncIterable<Buffer> {
  const chunks: Buffer[] = [];
  for await (const chunk of source) {
    chunks.push(Buffer.from(chunk));
    yield chunk;
  }
  look({ ...answer, body: String(Buffer.concat(chunks)) });
}

function watchClusters(): void {
  const { request } = LocalCluster.prototype;
  LocalCluster.prototype.request = async function (this: LocalCluster, ...given) {
    const answer = await request.apply(this, given);
    const [, method, path] = given;
    const contentType = answer.headers.get('content-type') ?? '';
    look({ method, path, status: answer.status, contentType, body: answer.body });
    return answer;
  };
}
