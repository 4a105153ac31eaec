/**
 * The HTTP server of a node: the routes of `routes.ts`, and what all of them share. It uses only NodeApi and knows
 * nothing of Raft.
 *
 * Invariants: every error response is a problem document with a code of the error table; invalid input changes nothing
 * and never ends the process; everything that is read has a size limit.
 */

import type { IncomingMessage } from 'node:http';
import { Socket } from 'node:net';
import { TLSSocket } from 'node:tls';
import { type FastifyInstance, type FastifyReply, type FastifyRequest, fastify, type RouteOptions } from 'fastify';
import { InvariantError } from '../base/assert.ts';
import { PolarisError } from '../base/errors.ts';
import { BLOB_BYTES_MAX, BODY_BYTES_MAX, CONNECTION_SILENCE_MS } from '../base/limits.ts';
import { KIB } from '../base/units.ts';
import { preferredType } from '../data/accept.ts';
import { DEFAULT_NAMESPACE } from '../state/namespaces/namespace.ts';
import { AccessGuard } from './access/access-guard.ts';
import { acceptCookie } from './access/cookie.ts';
import { announceFirstToken } from './access/first-token.ts';
import { OwnerGate } from './access/owner-gate.ts';
import { TokenFinder } from './access/token-finder.ts';
import { watchDisks } from './cluster/disk-eviction.ts';
import { EventStreams } from './events/event-streams.ts';
import { LiveState } from './live/live-state.ts';
import type { NodeMetrics } from './metrics/node-metrics.ts';
import { sweepOutput } from './output/node-output.ts';
import { limitClient, REQUEST_TIMEOUT_MS } from './request/client-timeouts.ts';
import { ConnectionLimiter } from './request/connection-limiter.ts';
import type { HttpContext } from './request/context.ts';
import { isForwarded } from './request/forward.ts';
import { parseJsonBody } from './request/json-body.ts';
import { leaderAgents } from './request/leader-agents.ts';
import { claimsMaxOf, LongPollLimiter, processLimits } from './request/long-poll-limiter.ts';
import { requireProtocol } from './request/node-calls.ts';
import { checkOrigin } from './request/origin.ts';
import { disconnected, endWith, isAbandoned, sendProblem, toPolarisError } from './request/problem.ts';
import { ReadQueue } from './request/read-queue.ts';
import { SharedAnswers } from './request/shared-answers.ts';
import { SubmitGate } from './request/submit-gate.ts';
import { serveTls } from './request/tls-connections.ts';
import { chunksOf, discardUnread } from './request/unread-body.ts';
import { requestPools } from './request-pools.ts';
import { namespaceContexts } from './route/per-namespace.ts';
import { type NodeRoute, ROUTES, type RouteContext } from './routes.ts';

/** The longest useful URL has a UUID and two parameters. */
export const URL_LENGTH_MAX = 2 * KIB;

/** Idle time before TCP checks whether a client is still there: it may wait for minutes without a byte. */
const TCP_PROBE_MS = 10_000;

/** Paths that name a view of the web page, whose real URL has them after a `#`. */
const VIEW = /^\/(jobs(\/[\w-]+)?|workers|cluster|data|events)$/;

const METHODS = ['GET', 'HEAD', 'POST', 'PUT', 'PATCH', 'DELETE', 'OPTIONS'] as const;
/** The `Allow` header for methods that no route supports, such as TRACE. */
const ALLOW_AT_MOST = 'GET, HEAD, POST, PUT, PATCH, DELETE';

/** Requests are validated by `request-schema.ts`. With these, Fastify does not load Ajv. */
const NO_SCHEMAS = { compilersFactory: { buildValidator: noSchema, buildSerializer: noSchema } };

/** Tests leave out parts, and the server then lacks the routes that need them. */
export type ServerContext = Omit<HttpContext, 'namespace'> &
  Pick<RouteContext, 'queries' | 'metrics' | 'output' | 'firstTokenHash'> & {
    /** These connections come from the workers that the owner has started, and need no secret. */
    readonly ownWorkers?: WeakSet<object> | undefined;
    /** Maximum waiting claims per namespace. By default, as many as the limit of open files allows. */
    readonly claimsMax?: number;
  };

/** A server that does not listen yet. Its `server` is that of Node, which peers use for their upgrades. */
export function createHttpServer(options: ServerContext): FastifyInstance {
  const { tls = null } = options;
  const secured = tls && { agents: leaderAgents((agent) => tls.agent(agent)) };
  const context = { ...options, ...secured, namespace: DEFAULT_NAMESPACE };
  const gate = options.ownerSecret === undefined ? null : new OwnerGate(options.ownerSecret);
  const app = fastify({
    logger: false,
    ...(gate !== null && { rewriteUrl: (request: IncomingMessage) => gate.withoutPrefix(request) }),
    bodyLimit: BODY_BYTES_MAX,
    // Streamed bodies may take hours. `limitClient` limits the others, and `headersTimeout` the headers.
    requestTimeout: 0,
    connectionTimeout: CONNECTION_SILENCE_MS,
    // A stopping node responds through NodeApi, with a code of the error table.
    return503OnClosing: false,
    // `checkRequest` rejects a missing Host, so that the response is a problem document.
    http: { requireHostHeader: false, keepAlive: true, keepAliveInitialDelay: TCP_PROBE_MS },
    schemaController: NO_SCHEMAS,
    routerOptions: { maxParamLength: URL_LENGTH_MAX },
    frameworkErrors: (error, request, reply) => {
      sendProblem(reply, request.url.length > URL_LENGTH_MAX ? overlongUrl() : toPolarisError(error, context.log));
    },
    clientErrorHandler: rejectInvalid,
  });
  app.removeAllContentTypeParsers();
  app.addContentTypeParser('application/json', { parseAs: 'buffer' }, async (_request: FastifyRequest, body: Buffer) =>
    parseJsonBody(body),
  );
  app.server.headersTimeout = REQUEST_TIMEOUT_MS;
  const longPolls = new LongPollLimiter(options.claimsMax ?? claimsMaxOf(processLimits()));
  const connections = new ConnectionLimiter(longPolls);
  if (tls === null) app.server.on('connection', (socket) => connections.opened(socket));
  else serveTls(app.server, tls.credentials, connections);
  releaseUpgraded(app, connections);
  handleSpecialRequests(app);
  app.addHook('onRequest', async (request, reply) => {
    // Do not await here: if a packet has many requests, each must be counted and checked before the next.
    connections.request(request.raw.socket, reply.raw, isForwarded(request));
    if (options.ownWorkers?.has(request.raw.socket) !== true) gate?.check(request.raw);
    checkRequest(context, request);
    acceptCookie(request);
    limitClient(request, reply);
  });
  app.addHook('onSend', (request, reply, payload, done) => {
    discardUnread(request, reply);
    done(null, payload);
  });
  const { firstTokenHash = null } = context;
  if (firstTokenHash !== null) announceFirstToken(app, context, firstTokenHash);
  if (options.output !== undefined) sweepOutput(app, { ...context, output: options.output });
  if (context.data?.disk !== undefined) watchDisks(app, context);
  const finder = new TokenFinder(context, firstTokenHash);
  const guard = new AccessGuard(context, finder);
  guardRequests(app, guard);
  if (context.metrics !== undefined) measureRequests(app, context.metrics);
  app.setErrorHandler((error, _request, reply) =>
    sendProblem(reply, isAbandoned(reply, error) ? disconnected() : toPolarisError(error, context.log)),
  );
  app.setNotFoundHandler(rejectUnknown);
  const { live = new LiveState() } = context;
  const events = new EventStreams(context.api, live);
  app.addHook('preClose', async () => {
    longPolls.close();
    events.close();
    connections.close();
  });
  const limits = { longPolls, readQueue: new ReadQueue(), answers: new SharedAnswers(), ...requestPools() };
  const shared = { ...context, ...limits, live, events, finder };
  addRoutes(app, shared, guard, gate !== null && options.ownWorkers === undefined);
  return app;
}

function measureRequests(app: FastifyInstance, metrics: NodeMetrics): void {
  app.addHook('onResponse', async ({ method, routeOptions }, reply) =>
    metrics.answered({
      method,
      route: routeOptions.url ?? 'none',
      status: reply.statusCode,
      seconds: reply.elapsedTime / 1_000,
    }),
  );
}

function guardRequests(app: FastifyInstance, guard: AccessGuard): void {
  app.addHook('onRequest', (request, reply) => guard.admit(request, reply));
  app.addHook('preHandler', async (request) => guard.checkBody(request));
  app.addHook('onSend', (request, _reply, payload, done) => done(null, guard.visible(request, payload)));
}

function addRoutes(app: FastifyInstance, shared: RouteContext, guard: AccessGuard, isPrivate: boolean): void {
  const served = ROUTES.filter(({ isServed }) => isServed?.(shared) ?? true);
  // Skip the routes for peers and workers on a private node without other workers, since each route adds 0.2 ms to its
  // start.
  const routes = served.filter(({ access: { role } }) => !isPrivate || (role !== 'node' && role !== 'worker'));
  const contextOf = namespaceContexts(shared);
  const submits = new SubmitGate();
  app.server.on('connection', () => submits.accepted());
  const optionsOf = ({ method, url, access, streams, since, handle }: NodeRoute): RouteOptions => ({
    method,
    url,
    config: { access, streams },
    ...(access.submits && { preHandler: () => submits.enter() }),
    handler: (request, reply) => {
      requireProtocol(shared.api, since);
      // Fastify calls no parser for a request with neither a body nor a Content-Type.
      if (streams && request.body === undefined) throw new PolarisError('BAD_REQUEST', 'the request has no body');
      return handle({ context: contextOf(guard.namespaceOf(request)), request, reply });
    },
  });
  for (const route of routes.filter(({ streams }) => !streams)) app.route(optionsOf(route));
  app.register(async (streaming) => {
    // The handler reads the body itself, whatever its type.
    streaming.removeAllContentTypeParsers();
    streaming.addContentTypeParser('*', (_request, payload, done) => done(null, chunksOf(payload)));
    for (const route of routes.filter(({ streams }) => streams)) {
      streaming.route({ ...optionsOf(route), bodyLimit: BLOB_BYTES_MAX });
    }
  });
  rejectOtherMethods(app, routes);
}

/**
 * Responds with 405 and `Allow` to the methods that a path lacks. A hook does this, because routes for them would
 * outnumber the real ones and take a tenth of a node's start. Only a path that also matches another path's parameter
 * needs such routes.
 */
function rejectOtherMethods(app: FastifyInstance, routes: readonly NodeRoute[]): void {
  const paths = [...new Set(routes.map(({ url }) => url))].map((url) => {
    // Fastify supports HEAD for each GET.
    const methods = routes
      .filter((route) => route.url === url)
      .flatMap(({ method }): readonly string[] => (method === 'GET' ? ['GET', 'HEAD'] : [method]));
    return { url, methods, segments: url.split('/') };
  });
  const reject = (request: FastifyRequest, reply: FastifyReply, { url, methods }: (typeof paths)[number]): never => {
    const allow = methods.join(', ');
    reply.header('allow', allow);
    throw new PolarisError('METHOD_NOT_ALLOWED', `${url} supports ${allow}, not ${request.method}`);
  };
  // In onRequest, so that it precedes errors about the body.
  app.addHook('onRequest', (request, reply, done) => {
    const requested = request.is404 ? pathOf(request).split('/') : null;
    const path = requested === null ? undefined : paths.find(({ segments }) => matches(segments, requested));
    if (path === undefined) done();
    else reject(request, reply, path);
  });
  for (const path of paths) {
    const { url, methods, segments } = path;
    if (!paths.some((other) => other !== path && matches(other.segments, segments))) continue;
    const handler = async (request: FastifyRequest, reply: FastifyReply) => reject(request, reply, path);
    app.route({ method: METHODS.filter((method) => !methods.includes(method)), url, onRequest: handler, handler });
  }
}

function matches(pattern: readonly string[], path: readonly string[]): boolean {
  return pattern.length === path.length && pattern.every((segment, at) => segment === path[at] || segment[0] === ':');
}

/** Returns the path without the query, decoded as the router does. */
function pathOf({ url }: FastifyRequest): string {
  const [path = ''] = url.split('?', 1);
  try {
    return decodeURI(path);
  } catch {
    return path;
  }
}

function rejectUnknown(request: FastifyRequest, reply: FastifyReply): FastifyReply {
  if (!METHODS.some((method) => method === request.method)) {
    reply.header('allow', ALLOW_AT_MOST);
    return sendProblem(reply, new PolarisError('METHOD_NOT_ALLOWED', `no route supports ${request.method}`));
  }
  // Someone typed the name of a view. Programs accept other types.
  const isBrowser = preferredType(request.headers.accept, ['application/json', 'text/html']) === 'text/html';
  if (request.method === 'GET' && VIEW.test(request.url) && isBrowser) {
    return reply.redirect(`/#${request.url}`);
  }
  const [path = ''] = request.url.split('?', 1);
  const versioned = `/v1${path}`;
  const lacksVersion = request.server.findRoute({ method: request.method, url: versioned }) !== null;
  const suggestion = lacksVersion ? `; did you mean ${versioned}?` : '';
  return sendProblem(reply, new PolarisError('NOT_FOUND', `there is no route ${path}${suggestion}`));
}

function noSchema(): never {
  throw new InvariantError('no route has a schema of Fastify');
}

function checkRequest(context: HttpContext, request: FastifyRequest): void {
  const { raw, headers, url } = request;
  if (context.tls?.isOptional === false && raw.socket instanceof Socket && !(raw.socket instanceof TLSSocket)) {
    throw new PolarisError('TLS_REQUIRED');
  }
  if (url.length > URL_LENGTH_MAX) throw overlongUrl();
  // RFC 9112 §3.2: one Host in every request of HTTP/1.1.
  if (headers.host === undefined && raw.httpVersion === '1.1') {
    throw new PolarisError('BAD_REQUEST', 'the Host header is missing');
  }
  if (raw.rawHeaders.filter((text, at) => at % 2 === 0 && text.toLowerCase() === 'host').length > 1) {
    throw new PolarisError('BAD_REQUEST', 'there are several Host headers');
  }
  checkOrigin(headers, context);
}

function overlongUrl(): PolarisError {
  return new PolarisError('BAD_REQUEST', `the URL is longer than ${URL_LENGTH_MAX} characters`);
}

function releaseUpgraded(app: FastifyInstance, connections: ConnectionLimiter): void {
  app.server.on('upgrade', (request, socket) => {
    connections.left(request.socket);
    // The peers' listener is added after this server is created.
    if (app.server.listenerCount('upgrade') > 1) return;
    endWith(socket, new PolarisError('NOT_FOUND', 'this node does not accept upgrades yet'));
  });
}

/** Requests that Node does not pass on to Fastify. */
function handleSpecialRequests(app: FastifyInstance): void {
  // RFC 9110 §10.1.1 allows to ignore an unknown expectation. Node would respond 417 without a problem document.
  app.server.on('checkExpectation', (request, response) => app.server.emit('request', request, response));
  app.server.on('connect', (_request, socket) => {
    endWith(socket, new PolarisError('METHOD_NOT_ALLOWED', 'this server is not a proxy'));
  });
}

/** Responds to what Node's parser rejects. */
function rejectInvalid(error: Error & { code?: string }, socket: Socket): void {
  if (error.code === 'ECONNRESET' || !socket.writable) {
    socket.destroy();
    return;
  }
  endWith(socket, new PolarisError('BAD_REQUEST', rawDetail(error.code)));
}

function rawDetail(code: string | undefined): string {
  switch (code) {
    case 'HPE_HEADER_OVERFLOW':
      return 'the URL and headers are too long';
    case 'ERR_HTTP_REQUEST_TIMEOUT':
      return `the request did not arrive within ${REQUEST_TIMEOUT_MS} ms`;
    default:
      return 'this is not an HTTP/1.1 request';
  }
}
