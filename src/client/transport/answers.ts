/**
 * Turns responses, and failures to get one, into values or PolarisErrors.
 */

import { ERRORS, type ErrorCode, errorText, PolarisError } from '../../base/errors.ts';
import { type AnswerHeaders, askedWaitMs } from '../../base/services/retry-after.ts';
import { isSilence } from '../../base/tls/silent-peer.ts';
import { tlsFailure } from '../../base/tls/tls-failure.ts';

/** The outcome of one attempt at one node. */
export type Tried<T> =
  | { readonly ok: true; readonly value: T }
  /** `final` prevents a retry even if the error code is retryable. */
  | { readonly ok: false; readonly error: PolarisError; readonly final?: boolean };

export function baseUrl(text: string): string {
  const url = URL.canParse(text) ? new URL(text) : null;
  if (url === null || (url.protocol !== 'http:' && url.protocol !== 'https:')) {
    throw new PolarisError('USAGE', `"${text}" is not the URL of a node, such as http://127.0.0.1:7070`);
  }
  return url.href.replace(/\/+$/, '');
}

export function parseAnswer(text: string, url: string): unknown {
  try {
    return JSON.parse(text);
  } catch (cause) {
    throw new PolarisError('INTERNAL', `the response of ${url} is not JSON; is it a Polaris node?`, { cause });
  }
}

/** What a proxy answers when it does not reach a node. */
const GATEWAY_STATUSES = [502, 503, 504];

/** Default wait after a 429 whose `Retry-After` a proxy has removed. */
const RATE_WAIT_MS = 1_000;

/** The token has exceeded its request rate. */
export class RateLimitError extends PolarisError {
  readonly retryAfterMs: number;

  constructor(detail: string, retryAfterMs: number) {
    super('RATE_LIMITED', detail);
    this.retryAfterMs = retryAfterMs;
  }
}

export interface AnswerHead {
  readonly status: number;
  readonly headers: AnswerHeaders;
}

/** An error page of a proxy or another server. Despite its code, it is no fault of Polaris. */
export class ForeignAnswerError extends PolarisError {
  constructor(status: number, url: string) {
    const remedy =
      status === 413 ? '. Raise its limit for request bodies (nginx: client_max_body_size)' : '; is it a Polaris node?';
    super('INTERNAL', `status ${status} came from a proxy or another server at ${url}${remedy}`);
  }
}

/**
 * An error with the server's code. A code that this version does not know becomes INTERNAL, with its text.
 *
 * @throws ForeignAnswerError for a response without a code, unless a proxy reports that it reaches no node
 */
export function problemError(text: string, { status, headers }: AnswerHead, url: string): PolarisError {
  if (GATEWAY_STATUSES.includes(status) && !text.includes('"urn:polaris:error:')) {
    return new PolarisError(
      'UNREACHABLE',
      `${url} answered ${status}, but not as a Polaris node: a proxy cannot reach one`,
    );
  }
  const problem = problemIn(text);
  if (problem === null) throw new ForeignAnswerError(status, url);
  const error = errorIn(problem, status, url);
  if (error.code !== 'RATE_LIMITED') return error;
  return new RateLimitError(error.detail, askedWaitMs(status, headers, Date.now()) ?? RATE_WAIT_MS);
}

/** Returns the problem document of a node, or null for any other text. */
function problemIn(text: string): object | null {
  try {
    const value = JSON.parse(text);
    return typeof value?.code === 'string' ? value : null;
  } catch {
    return null;
  }
}

/** Converts a problem document to an error. `value` is parsed as untrusted input. */
export function errorIn(value: unknown, status: number, url: string): PolarisError {
  const problem = value as { readonly code?: unknown; readonly detail?: unknown } | null;
  const detail = typeof problem?.detail === 'string' ? problem.detail : `${url} answered ${status}`;
  const code = problem?.code;
  if (typeof code === 'string' && Object.hasOwn(ERRORS, code)) return new PolarisError(code as ErrorCode, detail);
  return new PolarisError('INTERNAL', `${detail} (${String(code ?? status)})`);
}

/** The node's machine does not answer. Unlike other timeouts, this one says nothing about the request. */
export class SilenceError extends PolarisError {
  constructor(detail: string, cause: unknown) {
    super('TIMED_OUT', detail, { cause });
  }
}

/** The error of an attempt without a response. */
export function noAnswer(thrown: unknown, url: string, inTime: boolean): PolarisError {
  if (!inTime) return new PolarisError('TIMED_OUT', `no response from ${url} in time`);
  if (isSilence(thrown)) return new SilenceError(`no response from ${url} in time: its machine is silent`, thrown);
  return new PolarisError('UNREACHABLE', `cannot reach ${url}: ${causeText(thrown)}`, { cause: thrown });
}

/** Returns true if the attempt has failed before it had a connection, so that no node can have got the request. */
export function wasNotSent({ code, cause }: PolarisError): boolean {
  if (code !== 'UNREACHABLE') return false;
  const first: unknown = cause instanceof AggregateError ? cause.errors[0] : cause;
  const syscall = (first as { readonly syscall?: unknown } | undefined)?.syscall;
  return syscall === 'connect' || syscall === 'getaddrinfo' || (cause !== undefined && tlsFailure(cause) !== null);
}

/**
 * What is wrong with a certificate, or the code of a system error such as ECONNREFUSED, which says more than its text.
 */
export function causeText(thrown: unknown): string {
  const failure = tlsFailure(thrown);
  if (failure !== null) return failure;
  const code = (thrown as { readonly code?: unknown } | null)?.code;
  return typeof code === 'string' ? code : errorText(thrown);
}

/** A query string with its question mark, without undefined fields. A list repeats its parameter. */
export function queryText(fields: {
  readonly [name: string]: string | number | boolean | readonly string[] | undefined;
}): string {
  const query = new URLSearchParams();
  for (const [name, values = []] of Object.entries(fields)) {
    for (const value of [values].flat()) query.append(name, String(value));
  }
  return query.size === 0 ? '' : `?${query}`;
}

/** Wraps an unexpected error as INTERNAL. */
export function asPolarisError(thrown: unknown): PolarisError {
  return thrown instanceof PolarisError ? thrown : new PolarisError('INTERNAL', errorText(thrown), { cause: thrown });
}
