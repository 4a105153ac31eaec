/**
 * Requests over `node:http`. `fetch` would load undici first, which takes longer than most commands run.
 */

import {
  type Agent,
  type ClientRequest,
  type IncomingMessage,
  type OutgoingHttpHeaders,
  type RequestOptions,
  request,
} from 'node:http';
import { WORKERS_MAX } from '../../base/limits.ts';
import { accountHeaders } from '../../base/secrets/account-token.ts';
import { isLoopback } from '../../base/text/address.ts';
import { limitConnecting } from '../../base/tls/connected.ts';
import { endWithPeer } from '../../base/tls/silent-peer.ts';
import { KIB } from '../../base/units.ts';
import { pathIn } from '../../state/namespaces/namespace.ts';
import { type AnswerHead, noAnswer, parseAnswer, problemError, type Tried } from './answers.ts';
import { Countdown } from './awake-time.ts';
import { DirectAgent } from './direct-agent.ts';
import type { Endpoint } from './endpoint.ts';

/**
 * The items of one request. With what surrounds them they stay far below the 1 MiB that proxies such as nginx accept by
 * default, and below the limit of a node, which adds defaults when it forwards them.
 */
const ITEMS_BYTES_MAX = 504 * KIB;

/** An idle connection is closed after this time, as by Node's global agents. */
export const IDLE_CONNECTION_MS = 5_000;
/** The pool lets every runner of a process keep an idle connection. */
const KEEP_ALIVE = { keepAlive: true, timeout: IDLE_CONNECTION_MS, maxFreeSockets: WORKERS_MAX };
/**
 * The agent for loopback addresses. With NODE_USE_ENV_PROXY the global agents use a proxy, whose loopback is not ours
 * and which must not see the token.
 */
const DIRECT = new DirectAgent(KEEP_ALIVE);
let directSecure: Agent | undefined;

export interface Question {
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>> | undefined;
  /** Sent as JSON. */
  readonly body?: object | undefined;
}

/** Timeout and cancellation of a whole exchange. */
export interface Patience {
  readonly timeoutMs: number;
  readonly signal?: AbortSignal | undefined;
  /** Idle timeout of the connection after this request. It overrides the agent's timeout. */
  readonly idleMs?: number;
  /** Limit for a response whose bytes keep arriving; `timeoutMs` then limits each pause. By default it is `timeoutMs`. */
  readonly movingMs?: number;
  /** False if the timeout alone ends the wait for a silent node. */
  readonly probes?: boolean;
}

/** A response that has arrived whole. */
export interface Answer extends AnswerHead {
  readonly body: Buffer;
}

/** @throws the reason of an aborted signal, and nothing else */
export async function ask(node: Endpoint, question: Question, patience: Patience): Promise<Tried<Answer>> {
  const { timeoutMs, signal, idleMs, movingMs = timeoutMs, probes = true } = patience;
  signal?.throwIfAborted();
  const outgoing = sendQuestion(node, question);
  if (probes) endWithPeer(outgoing);
  // The agent sets its timeout when the socket is freed, in a listener that runs before this one.
  if (idleMs !== undefined) outgoing.once('socket', (socket) => socket.once('free', () => socket.setTimeout(idleMs)));
  let isLate = false;
  const expire = (): void => {
    isLate = true;
    outgoing.destroy();
  };
  const timer = new Countdown(timeoutMs, expire);
  const movingTimer = movingMs > timeoutMs ? new Countdown(movingMs, expire) : null;
  const abort = (): void => void outgoing.destroy();
  signal?.addEventListener('abort', abort);
  try {
    const response = await headOf(outgoing);
    if (movingTimer !== null) response.on('data', () => timer.start(timeoutMs));
    return { ok: true, value: await answerOf(response) };
  } catch (thrown) {
    signal?.throwIfAborted();
    return { ok: false, error: noAnswer(thrown, node.url, !isLate) };
  } finally {
    timer.stop();
    movingTimer?.stop();
    signal?.removeEventListener('abort', abort);
  }
}

/**
 * The JSON of a response, or the error that it describes.
 *
 * @throws as `ask`; PolarisError INTERNAL if the response is not JSON
 */
export async function askJson<T>(node: Endpoint, question: Question, patience: Patience): Promise<Tried<T>> {
  const tried = await ask(node, question, patience);
  return tried.ok ? jsonIn(tried.value, node) : tried;
}

/** Like `askJson`, but for a response that has already arrived. */
export function jsonIn<T>(answer: Answer, { url }: Endpoint): Tried<T> {
  return isGood(answer.status)
    ? { ok: true, value: parseAnswer(answer.body.toString(), url) as T }
    : refusalIn(answer, url);
}

/** Returns the error that a response describes. */
export function refusalIn(answer: Answer, url: string): Tried<never> {
  return { ok: false, error: problemError(answer.body.toString(), answer, url) };
}

/** Splits items into requests that a node accepts. `contentOf` returns the part of an item that is sent. */
export function* bodiesOf<T>(
  items: readonly T[],
  countMax: number,
  contentOf: (item: T) => object,
): Iterable<readonly T[]> {
  let body: T[] = [];
  let bytes = 0;
  for (const item of items) {
    const length = Buffer.byteLength(JSON.stringify(contentOf(item))) + 1;
    if (body.length === countMax || (body.length > 0 && bytes + length > ITEMS_BYTES_MAX)) {
      yield body;
      body = [];
      bytes = 0;
    }
    body.push(item);
    bytes += length;
  }
  if (body.length > 0) yield body;
}

export function isGood(status: number | undefined): boolean {
  return status !== undefined && status >= 200 && status < 300;
}

/** Opens a request whose body is still to be written. */
export function openRequest(node: Endpoint, path: string, wanted: RequestOptions): ClientRequest {
  const { tls, token, namespace } = node;
  const url = `${node.url}${namespace === undefined ? path : pathIn(namespace, path)}`;
  const authorization = token === undefined ? {} : { authorization: `Bearer ${token}` };
  const { hostname } = new URL(node.url);
  const address = `${hostname}:1`;
  const headers = { ...(wanted.headers as OutgoingHttpHeaders), ...authorization, ...accountHeaders(address) };
  const outgoing = requestTo(url, { ...wanted, headers, ...(url.startsWith('https:') && tls) }, isLoopback(address));
  return outgoing.once('socket', (socket) => limitConnecting(socket, hostname));
}

function requestTo(url: string, options: RequestOptions, isDirect: boolean): ClientRequest {
  if (!url.startsWith('https:')) return request(url, { agent: isDirect ? DIRECT : undefined, ...options });
  // TLS is loaded only for nodes that use it.
  const https = process.getBuiltinModule('node:https');
  directSecure ??= new https.Agent(KEEP_ALIVE);
  return https.request(url, { agent: isDirect ? directSecure : undefined, ...options });
}

/** Sends a whole request. */
export function sendQuestion(node: Endpoint, question: Question, signal?: AbortSignal): ClientRequest {
  const { method, path, headers, body } = question;
  const text = body === undefined ? undefined : JSON.stringify(body);
  const described =
    text === undefined ? {} : { 'content-type': 'application/json', 'content-length': Buffer.byteLength(text) };
  const outgoing = openRequest(node, path, {
    method,
    headers: { ...headers, ...described },
    signal,
  });
  outgoing.end(text);
  return outgoing;
}

/** Resolves when the headers have arrived. */
export function headOf(outgoing: ClientRequest): Promise<IncomingMessage> {
  return new Promise((resolve, reject) => {
    outgoing.on('error', reject);
    outgoing.once('response', (response) => {
      const status = response.statusCode ?? 0;
      // No node redirects, so this is another server.
      if (status < 300 || status === 304 || status >= 400) resolve(response);
      else outgoing.destroy(new Error('unexpected redirect'));
    });
  });
}

/** Reads a response to its end. */
export function answerOf(response: IncomingMessage): Promise<Answer> {
  const { statusCode: status = 0, headers } = response;
  return new Promise((resolve, reject) => {
    const chunks: Buffer[] = [];
    response.on('data', (chunk: Buffer) => chunks.push(chunk));
    response.once('end', () => resolve({ status, headers, body: Buffer.concat(chunks) }));
    response.once('error', reject);
  });
}
