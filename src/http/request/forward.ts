/**
 * Forwards requests to the leader: clients may send any request to any node.
 *
 * A node that does not lead sends the request to the leader and streams the response back. A header marks forwarded
 * requests, so that two nodes that each take the other for the leader do not forward forever: the second one responds
 * NO_LEADER.
 *
 * Invariants: a request is forwarded at most once. It is retried only if it cannot have taken effect (no connection was
 * made, or the response was NO_LEADER) or if it changes nothing. If the connection breaks during a write, the outcome is
 * unknown, and the response says so.
 */
import { type IncomingMessage, request as sendRequest } from 'node:http';
import { setTimeout as sleep } from 'node:timers/promises';
import type { FastifyReply, FastifyRequest } from 'fastify';
import { splitAddress } from '../../base/address.ts';
import { ERRORS, type ErrorCode, errorText, PolarisError } from '../../base/errors.ts';
import { FORWARD_WAIT_MS } from '../../base/limits.ts';
import { whenConnected } from '../../base/tls/connected.ts';
import type { Address, Json } from '../../base/types.ts';
import { CLUSTER_HEADER } from '../../data/blobs/blob-peers.ts';
import { DEFAULT_NAMESPACE, pathIn } from '../../state/namespaces/namespace.ts';
import type { HttpContext } from './context.ts';
import { type LeaderAgents, leaderAgents } from './leader-agents.ts';
import { CODE_HEADER } from './problem.ts';
import { addressOf, CLIENT_HEADER } from './requester.ts';
import { arrivedBytes, sendFollowed } from './send-bytes.ts';

/** A request waits this long for a leader, then gets 503. */
export const LEADER_WAIT_MS = 500;
/** Time between two attempts to reach a leader: 20 attempts in LEADER_WAIT_MS. */
const FORWARD_RETRY_MS = 25;

const HOP_HEADER = 'polaris-forwarded-by';

const REQUEST_HEADERS = [
  'accept',
  'authorization',
  'idempotency-key',
  'if-match',
  'if-none-match',
  'last-event-id',
  'polaris-start',
  'polaris-stream',
  'traceparent',
] as const;
const RESPONSE_HEADERS = [
  'content-type',
  'content-length',
  'location',
  'retry-after',
  'allow',
  'etag',
  'vary',
  'polaris-job',
  'polaris-state',
  'polaris-complete',
  'polaris-rows',
  'polaris-ranges',
  'polaris-position',
  'polaris-start',
  'polaris-stream',
  'x-accel-buffering',
  'polaris-from',
  'polaris-next',
  'polaris-lacks',
  'polaris-last',
  CODE_HEADER,
] as const;

const PLAIN_AGENTS = leaderAgents();

type Attempt =
  | { readonly kind: 'answered'; readonly response: IncomingMessage }
  /** No connection was made. */
  | { readonly kind: 'unsent' }
  | { readonly kind: 'broken'; readonly error: Error };

export interface ForwardOptions {
  readonly request: FastifyRequest;
  readonly reply: FastifyReply;
  /** Whether the request changes anything, which decides what a broken connection means. */
  readonly write: boolean;
  /** Replaces the JSON body of the original request. */
  readonly body?: Json;
  /** Whether the client will ask the leader at this address itself, after the error NO_LEADER. Absent: it will not. */
  readonly redirects?: (leader: Address) => boolean;
  /** For long requests: additional time for the response, and a signal that aborts once the client has disconnected. */
  readonly patient?: {
    readonly kind: Exclude<keyof LeaderAgents, 'usual'>;
    readonly waitMs: number;
    readonly gone: AbortSignal;
  };
}

/** The client's request; without `raw`, the node asks for itself. */
type Requesting = Pick<FastifyRequest, 'headers'> & Partial<Pick<FastifyRequest, 'raw'>>;

/** A request to the leader. */
interface LeaderRequest {
  readonly method: string;
  readonly path: string;
  readonly headers: Readonly<Record<string, string>>;
  readonly write: boolean;
  readonly body?: Json;
  readonly patient?: ForwardOptions['patient'];
  readonly redirects?: ForwardOptions['redirects'];
}

/** Whether a header says that a node forwarded the request. Any client can set it, so it proves nothing. */
export function isForwarded({ headers }: Pick<FastifyRequest, 'headers'>): boolean {
  return headers[HOP_HEADER] !== undefined;
}

/** Runs `handle` if this node leads; otherwise forwards the request. @throws PolarisError NO_LEADER, OUTCOME_UNKNOWN */
export async function onLeader(
  context: HttpContext,
  { request, reply, write, patient, redirects, body = jsonOf(request) }: ForwardOptions,
  handle: () => Promise<FastifyReply>,
): Promise<FastifyReply> {
  const { method, url: path } = request;
  const forwarded = {
    method,
    path,
    headers: carriedHeaders(request),
    write,
    redirects,
    ...(patient === undefined ? {} : { patient }),
    ...(body === undefined ? {} : { body }),
  };
  const response = await requestLeader(context, forwarded, isForwarded(request));
  if (response === null) return handle();
  takeHead(reply, response);
  const mayBeFollowed = patient?.kind === 'result' && response.headers['transfer-encoding'] === 'chunked';
  return mayBeFollowed ? sendFollowed(reply, async () => arrivedBytes(response)) : reply.send(response);
}

/**
 * Sends a request of this node's own to the leader, for the part of a client's request that only the leader can do.
 * Resolves with the JSON of the response, or with the result of `handle` if this node leads.
 *
 * @throws PolarisError with the leader's code, NO_LEADER, OUTCOME_UNKNOWN
 */
export async function atLeader<T>(
  context: HttpContext,
  {
    request,
    headers = {},
    ...own
  }: Omit<LeaderRequest, 'headers'> & Partial<LeaderRequest> & { readonly request: Requesting },
  handle: () => Promise<T>,
): Promise<T> {
  const { namespace = DEFAULT_NAMESPACE } = context;
  // An older leader knows only `default`, and no such parameter.
  const path = namespace === DEFAULT_NAMESPACE ? own.path : pathIn(namespace, own.path);
  const leaderRequest = { ...own, path, headers: { ...clientOf(request), ...headers } };
  const response = await requestLeader(context, leaderRequest, isForwarded(request));
  return response === null ? handle() : ((await answerIn(response)) as T);
}

/** A successful response in JSON. */
export interface JsonAnswer<T> {
  readonly status: number;
  readonly body: T;
}

/**
 * As `onLeader`, for a node that has done part of the request itself, tells the leader so in `headers`, and adds to the answer.
 *
 * @throws PolarisError with the leader's code, NO_LEADER, OUTCOME_UNKNOWN
 */
export async function answerOfLeader<T>(
  context: HttpContext,
  { request, headers, ...forward }: Omit<ForwardOptions, 'reply'> & Pick<LeaderRequest, 'path' | 'headers'>,
  handle: () => Promise<JsonAnswer<T>>,
): Promise<JsonAnswer<T>> {
  const forwarded = { ...forward, method: request.method, headers: { ...carriedHeaders(request), ...headers } };
  const response = await requestLeader(context, forwarded, isForwarded(request));
  return response === null ? handle() : { status: response.statusCode ?? 500, body: (await answerIn(response)) as T };
}

/** @throws PolarisError with the code of the response */
async function answerIn(response: IncomingMessage): Promise<unknown> {
  const body = await readJson(response);
  if ((response.statusCode ?? 500) < 300) return body;
  const { code = '', detail = 'the leader gave no reason' } = body as {
    readonly code?: string;
    readonly detail?: string;
  };
  throw new PolarisError(code in ERRORS ? (code as ErrorCode) : 'INTERNAL', detail);
}

/** Null if this node leads. */
async function requestLeader(
  context: HttpContext,
  request: LeaderRequest,
  hopped: boolean,
): Promise<IncomingMessage | null> {
  const { api } = context;
  const deadline = performance.now() + LEADER_WAIT_MS;
  while (!api.leads()) {
    const leftMs = deadline - performance.now();
    if (hopped) throw new PolarisError('NO_LEADER', `the request was forwarded to ${api.id}, which does not lead`);
    if (leftMs <= 0 || !(await leaderFound(context, leftMs))) throw new PolarisError('NO_LEADER');
    if (api.leads()) break;
    const address = api.leaderAddress();
    if (address !== null && request.redirects?.(address))
      throw new PolarisError('NO_LEADER', `the leader is at ${address}`);
    const response = address === null ? null : await askLeader(context, request, address, deadline);
    if (response !== null) return response;
    // Each further attempt would only open a connection and close it.
    if (request.patient?.gone.aborted === true) throw new PolarisError('NO_LEADER', 'the request was withdrawn');
    await sleep(FORWARD_RETRY_MS);
  }
  return null;
}

function leaderFound(context: HttpContext, waitMs: number): Promise<boolean> {
  return new Promise((resolve) => context.api.awaitLeader(waitMs, resolve));
}

/** The leader's response; null if the request may be sent again. */
async function askLeader(
  context: HttpContext,
  request: LeaderRequest,
  address: Address,
  deadline: number,
): Promise<IncomingMessage | null> {
  const attempt = await send(context, request, address, deadline);
  switch (attempt.kind) {
    case 'answered': {
      if (attempt.response.headers[CODE_HEADER] !== 'NO_LEADER') return attempt.response;
      attempt.response.resume();
      return null;
    }
    case 'unsent':
      return null;
    case 'broken': {
      context.log.warn({ leader: address, error: errorText(attempt.error) }, 'forward-broken');
      if (!request.write) return null;
      throw new PolarisError('OUTCOME_UNKNOWN', `the connection to the leader at ${address} broke`, {
        cause: attempt.error,
      });
    }
  }
}

function send(context: HttpContext, request: LeaderRequest, address: Address, deadline: number): Promise<Attempt> {
  const target = splitAddress(address);
  if (target === null) return Promise.resolve({ kind: 'unsent' });
  const body = request.body === undefined ? '' : JSON.stringify(request.body);
  const { method, path, patient } = request;
  return new Promise((resolve) => {
    let connected = false;
    const outgoing = sendRequest({
      ...target,
      method,
      path,
      agent: (context.agents ?? PLAIN_AGENTS)[patient?.kind ?? 'usual'],
      headers: headersFor(context, request, body),
    });
    if (patient?.gone.aborted === true) outgoing.destroy();
    else patient?.gone.addEventListener('abort', () => outgoing.destroy(), { once: true });
    const finish = (attempt: Attempt): void => {
      clearTimeout(connectTimer);
      clearTimeout(responseTimer);
      resolve(attempt);
    };
    const connectTimer = setTimeout(
      () => {
        if (!connected) outgoing.destroy(new Error('no connection in time'));
      },
      Math.max(0, deadline - performance.now()),
    );
    const responseMs = FORWARD_WAIT_MS + (patient?.waitMs ?? 0);
    const responseTimer = setTimeout(() => outgoing.destroy(new Error('no response in time')), responseMs);
    outgoing.once('socket', (socket) => {
      whenConnected(socket, () => {
        connected = true;
      });
    });
    outgoing.once('response', (response) => finish({ kind: 'answered', response }));
    // `on`, not `once`: a socket may emit another error while it closes.
    outgoing.on('error', (error) => finish(connected ? { kind: 'broken', error } : { kind: 'unsent' }));
    const proving = context.tls?.prove(outgoing) ?? null;
    if (proving === null) outgoing.end(body);
    else void proving.then(() => outgoing.end(body));
  });
}

/** Undefined for a request without a body, or with one that is streamed. */
function jsonOf({ headers, body }: FastifyRequest): Json | undefined {
  const isJson = headers['content-type']?.startsWith('application/json') === true;
  return isJson && body !== null ? (body as Json | undefined) : undefined;
}

function carriedHeaders(request: FastifyRequest): Record<string, string> {
  const headers: Record<string, string> = {};
  for (const name of REQUEST_HEADERS) {
    const value = request.headers[name];
    if (typeof value === 'string') headers[name] = value;
  }
  return { ...headers, [CLIENT_HEADER]: addressOf(request) };
}

/** The leader checks the client's token again, and records where it is. */
function clientOf(request: Requesting): Record<string, string> {
  const { authorization } = request.headers;
  return {
    ...(authorization !== undefined && { authorization }),
    ...(request.raw !== undefined && { [CLIENT_HEADER]: addressOf({ raw: request.raw }) }),
  };
}

async function readJson(response: IncomingMessage): Promise<unknown> {
  const chunks: Buffer[] = [];
  for await (const chunk of response) chunks.push(chunk);
  try {
    return JSON.parse(Buffer.concat(chunks).toString());
  } catch {
    return {};
  }
}

function headersFor(context: HttpContext, request: LeaderRequest, body: string): Record<string, string> {
  const headers: Record<string, string> = { ...request.headers, [HOP_HEADER]: context.api.id };
  const { id } = context.api.status();
  if (id !== null) headers[CLUSTER_HEADER] = id;
  if (body !== '') {
    headers['content-type'] = 'application/json';
    headers['content-length'] = String(Buffer.byteLength(body));
  } else if (request.method === 'POST') {
    headers['content-length'] = '0';
  }
  return headers;
}

function takeHead(reply: FastifyReply, response: IncomingMessage): void {
  for (const name of RESPONSE_HEADERS) {
    const value = response.headers[name];
    if (typeof value === 'string') reply.header(name, value);
  }
  reply.code(response.statusCode ?? 500);
}
