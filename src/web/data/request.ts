/**
 * Requests to the node that served the page. A saved report has the answers inside it and sends none.
 */

import type { Problem } from '../../protocol/api/problem.ts';
import { checkRun, hasRunEnded, RUN_BASE } from './local-run.ts';
import { parsePlace } from './location.ts';
import { REPORT_ELEMENT, type Report } from './report.ts';

export class RequestError extends Error {
  readonly code: string;
  readonly status: number;
  readonly retryable: boolean;

  constructor({
    code,
    status,
    detail,
    retryable,
  }: Pick<Problem, 'status' | 'detail' | 'retryable'> & { code: string }) {
    super(detail);
    this.code = code;
    this.status = status;
    this.retryable = retryable;
  }
}

const saved = document.getElementById(REPORT_ELEMENT)?.textContent ?? null;
/** The saved report; null on the live page of a node. */
export const REPORT: Report | null = saved === null ? null : (JSON.parse(saved) as Report);

export interface RequestOptions {
  readonly method?: string;
  /** A `Blob` is sent as it is, with its type, and all else as JSON. */
  readonly body?: unknown;
  readonly accept?: string;
  readonly signal?: AbortSignal;
}

/** `path` is relative to the page, such as `v1/jobs`. @throws RequestError */
export async function send(path: string, options: RequestOptions = {}): Promise<Response> {
  const { method = 'GET', body, accept = 'application/json', signal = null } = options;
  if (hasRunEnded()) throw unreachable();
  const type = body instanceof Blob ? body.type : 'application/json';
  const headers = { accept, ...(body === undefined ? {} : { 'content-type': type }) };
  let response: Response;
  try {
    response = await fetch(addressOf(path), {
      method,
      headers,
      ...(body === undefined ? {} : { body: body instanceof Blob ? body : JSON.stringify(body) }),
      signal,
      // The browser's cache outlasts a sign-out, and the back button reads from it.
      cache: 'no-store',
    });
  } catch (thrown) {
    if (signal?.aborted === true) throw thrown;
    await checkRun();
    throw unreachable();
  }
  if (response.ok) return response;
  throw new RequestError(await problemOf(response));
}

function unreachable(): RequestError {
  return new RequestError({ code: 'UNREACHABLE', status: 0, detail: 'This node does not answer.', retryable: true });
}

/** Throws the error for a response that ends early, as when its node stops. */
export function cutOff(): never {
  throw unreachable();
}

/** @throws RequestError */
export async function read<T>(path: string): Promise<T> {
  if (REPORT !== null) return answerIn(REPORT, path) as T;
  const response = await send(path);
  return (await response.json().catch(cutOff)) as T;
}

function answerIn({ answers }: Report, path: string): unknown {
  if (Object.hasOwn(answers, path)) return answers[path];
  throw new RequestError({ code: 'NOT_FOUND', status: 404, detail: 'This is not in the report.', retryable: false });
}

/** Returns the namespace that the user chose, which is part of the page's address. */
export function chosenNamespace(): string | null {
  return parsePlace(location.hash).query['namespace'] ?? null;
}

/** Returns the URL of an API path in the chosen namespace. */
export function addressOf(path: string): string {
  const namespace = chosenNamespace();
  const query = namespace === null ? '' : `${path.includes('?') ? '&' : '?'}namespace=${encodeURIComponent(namespace)}`;
  return `${RUN_BASE ?? ''}${path}${query}`;
}

async function problemOf(response: Response): Promise<Problem> {
  const { status } = response;
  try {
    return (await response.json()) as Problem;
  } catch {
    // An error that is not JSON comes from a proxy.
    const detail = `The answer was ${status} ${response.statusText}.`;
    return { type: '', title: detail, status, code: 'INTERNAL', detail, retryable: status >= 500 };
  }
}
