/**
 * One HTTP exchange: sends a request and reads its answer, within limits of time and bytes.
 *
 * The caller needs to know whether a request without an answer can have had an effect. It cannot while no connection
 * was made; after that it may have, so only the receiver's idempotency log makes another try safe.
 *
 * Servers close idle connections, and a request that meets this moment fails although nothing is wrong. It is sent
 * again at once on a new connection, as browsers do. A request that must not be repeated avoids that moment instead: it
 * takes a connection that was just used, or with at-most-once a new one.
 */

import { type LookupAddress, lookup } from 'node:dns';
import * as http from 'node:http';
import * as https from 'node:https';
import { isIP, type LookupFunction } from 'node:net';
import type { Duplex } from 'node:stream';
import type { SecureContext } from 'node:tls';
import { errorText } from '../errors.ts';
import { whenConnected } from '../tls/connected.ts';
import { MIB } from '../units.ts';
import { type AddressRules, refusalOf } from './addresses.ts';
import { bare, type Environment, type HttpProxy, portOf, proxyFor, proxyVariable } from './proxy.ts';
import type { RequestTimeout } from './request-timeout.ts';
import { widenTrust, widerTrust } from './trust.ts';

/** Bytes of an answer that are read: some hundred answers at a time fit into the heap of a job thread. */
export const ANSWER_BYTES_MAX = 1 * MIB;
/**
 * The size limit of response headers, as in Chromium. Node's 16 KiB are meant for requests, and responses with cookies
 * and policies have more.
 */
const HEADER_BYTES_MAX = 256 * 1_024;
/** Connect timeout, after which the service counts as unavailable. */
const CONNECT_MS_MAX = 10_000;
/**
 * Idle connections are closed after this time. Firewalls drop them silently, some after a minute, and a request on a
 * dropped one would wait for its timeout.
 */
const IDLE_MS_MAX = 30_000;
/** The same limit for requests that are not sent again. Common servers keep an idle connection for at least 2 s. */
const BRIEF_IDLE_MS_MAX = 1_000;
/**
 * Matches the rejection of a client certificate, which means that the request had no effect. In TLS 1.3 the server
 * checks it after the client has begun to send, but before it reads the request.
 */
const CERTIFICATE_REFUSED = /^ERR_SSL_.*ALERT_(.*CERTIFICATE|UNKNOWN_CA)/;
/** Error codes for an unknown authority. An expired certificate is not among them, since its service will renew it. */
const UNTRUSTED = /^UNABLE_TO_(?:GET_ISSUER_CERT|VERIFY_LEAF)|SELF_SIGNED_CERT|^CERT_(?:UNTRUSTED|REJECTED)/;
const PROXY_LOGIN = 407;

export interface Outgoing {
  readonly method: string;
  readonly url: URL;
  readonly headers: Readonly<Record<string, string>>;
  readonly body: Buffer | null;
}

export interface Answer {
  readonly status: number;
  readonly statusText: string;
  readonly headers: http.IncomingHttpHeaders;
  /** The body has the first `bytesMax` bytes of the answer, as they were sent. */
  readonly body: Buffer;
  /** Why the body is incomplete; null when it is not. */
  readonly broken: string | null;
}

/** There was no answer. */
export class NoAnswer extends Error {
  /** The service may have got the request. */
  readonly isSent: boolean;
  /** How often it was tried. */
  readonly sends: number;

  constructor(message: string, isSent: boolean, sends = 1) {
    super(message);
    this.sends = sends;
    this.isSent = isSent;
  }
}

/** The request has not reached the service, and none will until the user changes the setting that the message names. */
export class Blocked extends NoAnswer {
  /** The requests to other hosts are blocked too. */
  readonly isOfAllHosts: boolean;

  constructor(message: string, isOfAllHosts: boolean) {
    super(message, false);
    this.isOfAllHosts = isOfAllHosts;
  }
}

/** No known authority has signed the certificate of the service. */
class Untrusted extends Blocked {}

/** Jobs may not call this address. */
export class RefusedAddress extends Error {}

export type ClientTls = Pick<https.RequestOptions, 'ca' | 'cert' | 'key' | 'passphrase'>;

export interface ExchangeOptions {
  readonly environment: Environment;
  /** With null, any address may be called. */
  readonly addresses: AddressRules | null;
  readonly timeoutMs: number;
  /** Replaces `timeoutMs` during the request. The new time counts from the change. */
  readonly changedTimeout?: RequestTimeout | undefined;
  /** Bytes of the answer that are read. Default: ANSWER_BYTES_MAX. */
  readonly bytesMax?: number;
  /** An https URL uses these settings. By default it has no client certificate, and the authorities of trust.ts. */
  readonly tls?: ClientTls;
  /** Whether a connection may serve several requests. With `briefly`, the request is never sent a second time. */
  readonly keepAlive: boolean | 'briefly';
  readonly signal?: AbortSignal;
  /** Is called before the request is sent again on a new connection. The first one may have reached the service. */
  readonly resent?: () => void;
}

/** @throws NoAnswer, RefusedAddress */
export async function exchange(outgoing: Outgoing, options: ExchangeOptions): Promise<Answer> {
  const { environment, tls } = options;
  const trusted = widerTrust(environment, tls);
  try {
    return await send(outgoing, options);
  } catch (thrown) {
    if (!(thrown instanceof Untrusted) || tls?.ca !== undefined || widenTrust(environment, tls) === trusted)
      throw thrown;
    return send(outgoing, options);
  }
}

async function send(outgoing: Outgoing, options: ExchangeOptions): Promise<Answer> {
  const proxy = usableProxy(outgoing.url, options.environment);
  const deadline = performance.now() + options.timeoutMs;
  const first = new Exchange(outgoing, proxy, options, deadline);
  try {
    return await first.answer;
  } catch (thrown) {
    if (!first.wasStale || options.keepAlive === 'briefly') throw thrown;
  }
  options.resent?.();
  try {
    return await new Exchange(outgoing, proxy, { ...options, keepAlive: false }, deadline).answer;
  } catch (thrown) {
    if (thrown instanceof Blocked || !(thrown instanceof NoAnswer)) throw thrown;
    throw new NoAnswer(thrown.message, thrown.isSent, 2);
  }
}

/** @throws Blocked */
function usableProxy(url: URL, environment: Environment): HttpProxy | null {
  try {
    return proxyFor(url, environment);
  } catch (thrown) {
    throw new Blocked(errorText(thrown), true);
  }
}

/** A proxy has answered in place of the service. */
class ProxyRefusal extends Error {
  readonly status: number;

  constructor({ host, port }: HttpProxy, status: number, request: string) {
    super(`the proxy ${host}:${port} answered ${status} to ${request}`);
    this.status = status;
  }
}

/** Returns null if waiting may cure the error. @param variable names the proxy */
function blockedBy(error: NodeJS.ErrnoException, variable: string | null): Blocked | null {
  // Newer versions of Node.js append advice about their own flags.
  const [cause] = error.message.split(';');
  const blocked = (advice: string, isOfAllHosts = false) => new Blocked(`${cause}; ${advice}`, isOfAllHosts);
  if (UNTRUSTED.test(error.code ?? ''))
    return new Untrusted(`${cause}; set SSL_CERT_FILE, or "ca" in the rules, to a file with its authority`, false);
  if (error.code === 'ERR_TLS_CERT_ALTNAME_INVALID') return blocked('use a name of its certificate in the URL');
  if (!(error instanceof ProxyRefusal) || error.status >= 500 || [408, 429].includes(error.status)) return null;
  if (error.status === PROXY_LOGIN) return blocked(`set ${variable} to http://USER:PASSWORD@HOST:PORT`, true);
  return blocked(`check ${variable}, or add the host to NO_PROXY`);
}

class Exchange {
  readonly answer: Promise<Answer>;
  readonly #options: ExchangeOptions;
  readonly #request: http.ClientRequest;
  /** The environment variable that names the proxy; null without a proxy. */
  readonly #proxyVariable: string | null;
  #resolve: (answer: Answer) => void = () => {};
  #reject: (error: Error) => void = () => {};
  #isSent = false;
  #isReset = false;
  #isSettled = false;
  #response: http.IncomingMessage | null = null;
  readonly #parts: Buffer[] = [];
  #bytes = 0;
  #timeoutMs = 0;
  #answerTimer: NodeJS.Timeout | undefined;
  readonly #connectTimer: NodeJS.Timeout | undefined;
  readonly #stopRetiming: (() => void) | undefined;
  readonly #stopListening: (() => void) | undefined;

  constructor(outgoing: Outgoing, proxy: HttpProxy | null, options: ExchangeOptions, deadline: number) {
    this.#options = options;
    this.#proxyVariable = proxy && proxyVariable(outgoing.url, options.environment);
    this.answer = new Promise((resolve, reject) => {
      this.#resolve = resolve;
      this.#reject = reject;
    });
    this.#request = startRequest(outgoing, proxy, options);
    this.#limitTime(options.timeoutMs, Math.max(1, deadline - performance.now()));
    this.#stopRetiming = options.changedTimeout?.listen((ms) => {
      if (ms !== this.#timeoutMs) this.#limitTime(ms, ms);
    });
    if (!this.#request.reusedSocket) this.#connectTimer = setTimeout(() => this.#requireConnection(), CONNECT_MS_MAX);
    const abort = () => this.#stop('the task was stopped');
    this.#stopListening = options.signal && onAbort(options.signal, abort);
    if (options.signal?.aborted) abort();
    this.#listen(outgoing, proxy);
    // With the body as the argument of `end`, Node.js changes the bytes beyond ASCII in Content-Disposition.
    if (outgoing.body) this.#request.write(outgoing.body);
    this.#request.end();
  }

  /** The server had closed the connection before it could get the request. */
  get wasStale(): boolean {
    return this.#request.reusedSocket && this.#response === null && !this.#options.signal?.aborted && this.#isReset;
  }

  #listen({ url, method }: Outgoing, proxy: HttpProxy | null): void {
    const isSecure = url.protocol === 'https:';
    const request = this.#request;
    // Each of these events comes at most once, and `once` would cost a wrapper and its removal.
    request.on('socket', (socket) =>
      whenConnected(socket, () => {
        this.#isSent = true;
      }),
    );
    request.on('error', (error) => this.#fail(error));
    // After a 101, and after any answer to CONNECT, Node.js hands the connection over and emits no `response`.
    for (const event of ['upgrade', 'connect']) {
      request.on(event, (response: http.IncomingMessage, socket: Duplex) => {
        this.#response = response;
        socket.destroy();
        this.#end(null);
      });
    }
    request.on('response', (response) => {
      if (response.statusCode === PROXY_LOGIN && proxy !== null && !isSecure) {
        this.#fail(new ProxyRefusal(proxy, PROXY_LOGIN, method));
        request.destroy();
        return;
      }
      this.#response = response;
      response.on('data', (part: Buffer) => this.#add(part));
      response.on('end', () => this.#end(null));
      response.on('error', (error) => this.#end(errorText(error)));
      response.on('close', () => this.#end('the connection was closed'));
    });
  }

  #limitTime(timeoutMs: number, leftMs: number): void {
    clearTimeout(this.#answerTimer);
    this.#timeoutMs = timeoutMs;
    this.#answerTimer = setTimeout(() => this.#stop(`no answer within ${timeoutMs} ms`), leftMs);
  }

  #requireConnection(): void {
    if (!this.#isSent) this.#stop(`no connection within ${CONNECT_MS_MAX} ms`);
  }

  #stop(why: string): void {
    const error = new Error(why);
    this.#request.destroy(error);
    // There is no event `error` while a proxy has not answered, or if the socket is gone.
    this.#fail(error);
  }

  #fail(error: NodeJS.ErrnoException): void {
    this.#isReset = error.code === 'ECONNRESET' || error.code === 'EPIPE';
    if (this.#response !== null) return this.#end(errorText(error));
    const isRefused = CERTIFICATE_REFUSED.test(error.code ?? '');
    const why = isRefused ? `it needs a valid client certificate (${error.code})` : errorText(error);
    const variable = this.#proxyVariable;
    const via = variable !== null && error.syscall !== undefined && !this.#isSent ? ` (the proxy of ${variable})` : '';
    const known = error instanceof RefusedAddress ? error : blockedBy(error, variable);
    this.#settle();
    this.#reject(known ?? new NoAnswer(why + via, this.#isSent && !isRefused));
  }

  #add(part: Buffer): void {
    const { bytesMax = ANSWER_BYTES_MAX } = this.#options;
    const room = bytesMax - this.#bytes;
    this.#bytes += part.length;
    this.#parts.push(part.subarray(0, room));
    if (part.length <= room) return;
    this.#end(`it has more than ${bytesMax} bytes`);
    this.#request.destroy();
  }

  #end(broken: string | null): void {
    const response = this.#response;
    if (response === null || this.#isSettled) return;
    this.#settle();
    const { statusCode: status = 0, statusMessage: statusText = '', headers } = response;
    // Node.js gives each byte as a character, which a URL would take for Latin-1 and encode again.
    if (headers.location !== undefined) headers.location = headers.location.replace(/[\x80-\xff]/g, escapedByte);
    this.#resolve({ status, statusText, headers, body: Buffer.concat(this.#parts), broken });
  }

  #settle(): void {
    this.#isSettled = true;
    clearTimeout(this.#answerTimer);
    clearTimeout(this.#connectTimer);
    this.#stopRetiming?.();
    this.#stopListening?.();
  }
}

/** All exchanges of a signal share one listener, since a signal searches all its listeners to add or remove one. */
const abortsOfSignals = new WeakMap<AbortSignal, Set<() => void>>();

function abortAll(this: AbortSignal): void {
  for (const abort of abortsOfSignals.get(this)!) abort();
}

/** Returns the function that stops listening. */
function onAbort(signal: AbortSignal, abort: () => void): () => void {
  const aborts = abortsOfSignals.get(signal) ?? new Set();
  abortsOfSignals.set(signal, aborts);
  if (aborts.add(abort).size === 1) signal.addEventListener('abort', abortAll);
  return () => {
    if (aborts.delete(abort) && aborts.size === 0) signal.removeEventListener('abort', abortAll);
  };
}

function escapedByte(byte: string): string {
  return `%${byte.charCodeAt(0).toString(16).toUpperCase()}`;
}

/** @throws RefusedAddress */
function startRequest(outgoing: Outgoing, proxy: HttpProxy | null, options: ExchangeOptions): http.ClientRequest {
  const { method, url, headers } = outgoing;
  const { addresses, keepAlive } = options;
  const isSecure = url.protocol === 'https:';
  const tls = isSecure ? tlsOf(options) : undefined;
  const host = bare(url.hostname);
  const port = portOf(url);
  if (isIP(host) !== 0) checkAddress(host, port, addresses);
  const path = `${url.pathname}${url.search}`;
  const length = outgoing.body?.length ?? (method === 'GET' || method === 'HEAD' ? null : 0);
  const sent: Record<string, string> = { host: url.host, ...headers };
  if (length !== null) sent['content-length'] = String(length);
  const common = { method, headers: sent, host, port, path, maxHeaderSize: HEADER_BYTES_MAX };
  if (proxy === null) {
    const lookup = lookupFor(port, addresses);
    // Spreads come last: V8 of Node.js 20 takes 1 µs for each property after a leading one.
    return isSecure
      ? https.request({ lookup, agent: keepAlive ? poolOf(keepAlive).secure : new https.Agent(), ...common, ...tls })
      : http.request({ lookup, agent: keepAlive ? poolOf(keepAlive).plain : new http.Agent(), ...common });
  }
  // Only the proxy resolves the name, so its operator decides what it may reach.
  if (isSecure) {
    const agent = keepAlive ? poolOf(keepAlive).tunnelThrough(proxy) : new Tunnel(proxy, {});
    return https.request({ ...common, ...tls, agent });
  }
  return http.request({
    ...common,
    ...toProxy(proxy, sent),
    path: `${url.origin}${path}`,
    agent: keepAlive ? poolOf(keepAlive).plain : new http.Agent(),
  });
}

function toProxy({ host, port, authorization }: HttpProxy, headers: Outgoing['headers']): http.RequestOptions {
  return {
    host,
    port,
    headers: authorization === null ? headers : { ...headers, 'proxy-authorization': authorization },
  };
}

/**
 * The agents keep the connections of different client certificates apart by `cert`, so that is passed beside its
 * context.
 */
function tlsOf({
  tls,
  environment,
}: ExchangeOptions): ClientTls & { readonly secureContext?: SecureContext | undefined } {
  return tls?.ca === undefined ? { secureContext: widerTrust(environment, tls), ...tls } : tls;
}

/**
 * Caches the last allowed target, since most tasks call one address and a check takes a twentieth of a request's time.
 */
const lastAllowed = new WeakMap<AddressRules, string>();

/** @throws RefusedAddress */
export function checkAddress(address: string, port: number, addresses: AddressRules | null): void {
  const target = `${address} ${port}`;
  if (addresses === null || lastAllowed.get(addresses) === target) return;
  const refusal = refusalOf(address, port, addresses);
  if (refusal !== null) throw new RefusedAddress(`${refusal}, which jobs may not call`);
  lastAllowed.set(addresses, target);
}

/** Returns a DNS lookup function for a connection, which fails if the name resolves to a refused address. */
export function lookupFor(
  port: number,
  addresses: AddressRules | null,
  resolve: typeof lookup = lookup,
): LookupFunction {
  return (hostname, options, callback) => {
    resolve(hostname, { ...options, all: true }, (error, found: LookupAddress[]) => {
      try {
        if (error === null) for (const { address } of found) checkAddress(address, port, addresses);
      } catch (thrown) {
        return callback(thrown as Error, []);
      }
      const [first] = found ?? [];
      if (error !== null || options.all === true || first === undefined) return callback(error, found ?? []);
      callback(null, first.address, first.family);
    });
  };
}

// ---- connections ----------------------------------------------------------------------------------------------------

/** Each thread has its own agents. They keep no process alive while they are idle. */
class Pool {
  readonly plain: http.Agent;
  readonly secure: https.Agent;
  readonly #options: http.AgentOptions;
  readonly #tunnels = new Map<string, Tunnel>();

  constructor(idleMsMax: number) {
    this.#options = { keepAlive: true, timeout: idleMsMax };
    this.plain = new http.Agent(this.#options);
    this.secure = new https.Agent(this.#options);
  }

  tunnelThrough(proxy: HttpProxy): Tunnel {
    const key = JSON.stringify(proxy);
    const tunnel = this.#tunnels.get(key) ?? new Tunnel(proxy, this.#options);
    this.#tunnels.set(key, tunnel);
    return tunnel;
  }
}

const USUAL_POOL = new Pool(IDLE_MS_MAX);
const BRIEF_POOL = new Pool(BRIEF_IDLE_MS_MAX);

function poolOf(keepAlive: true | 'briefly'): Pool {
  return keepAlive === true ? USUAL_POOL : BRIEF_POOL;
}

/** Connections to HTTPS services through a proxy, which passes on bytes that it cannot read. */
class Tunnel extends https.Agent {
  readonly #proxy: HttpProxy;

  constructor(proxy: HttpProxy, options: http.AgentOptions) {
    super(options);
    this.#proxy = proxy;
  }

  override createConnection(
    options: https.RequestOptions,
    callback?: (error: Error | null, stream: Duplex) => void,
  ): Duplex | null | undefined {
    const target = `${options.host?.includes(':') ? `[${options.host}]` : options.host}:${options.port}`;
    const failed = (error: Error) => callback?.(error, undefined as unknown as Duplex);
    const request = http.request({
      ...toProxy(this.#proxy, { host: target }),
      method: 'CONNECT',
      path: target,
      agent: false,
      timeout: CONNECT_MS_MAX,
    });
    // The CONNECT request needs its own timeout, since it does not end with the request that needs the tunnel.
    request.once('timeout', () => request.destroy(new Error(`no tunnel within ${CONNECT_MS_MAX} ms`)));
    request.once('error', failed);
    request.once('connect', ({ statusCode = 0 }, socket) => {
      socket.setTimeout(0);
      if (statusCode === 200) {
        callback?.(null, super.createConnection({ ...options, socket } as https.RequestOptions) as Duplex);
        return;
      }
      socket.destroy();
      failed(new ProxyRefusal(this.#proxy, statusCode, `CONNECT ${target}`));
    });
    request.end();
    return undefined;
  }
}
