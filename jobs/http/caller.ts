/**
 * Makes a call: sends its request until the service has answered for good.
 *
 * - An answer that may be temporary, and a request without an answer, are sent again, at most SENDS_MAX times. The
 *   Idempotency-Key tells the service that it is the same call.
 * - A service that is busy or away is no fault of the call: the whole job has to wait.
 * - With at-most-once, only what certainly had no effect is sent again: a refused connection, and an answer that asks to
 *   wait. Since a task that ends would leave its point uncertain, the call then waits by itself.
 */
import { setTimeout as sleep } from 'node:timers/promises';
import {
  ANSWER_BYTES_MAX,
  type Answer,
  exchange,
  NoAnswer,
  type Outgoing,
  RefusedAddress,
} from '../../src/outbound/exchange.ts';
import type { Delivery } from '../../src/state/model/job-types.ts';
import { excerptOf } from './answer-text.ts';
import type { Call } from './calls.ts';
import type { HttpMetadata } from './metadata.ts';
import { TIMEOUT_MS_DEFAULT } from './metadata.ts';
import type { Pace } from './pace.ts';
import { BadRequest } from './template.ts';
import { actionFor, retryAfterMs } from './verdict.ts';

/** How often one attempt sends a request. After that the point is tried again like any other, after a longer pause. */
export const SENDS_MAX = 3;
/** Before the second request; doubled before each further one. */
const PAUSE_MS = 500;
const PAUSE_MS_MAX = 30_000;
/** How long a call waits by itself for a service, with at-most-once. */
const WAITING_MS_MAX = 3_600_000;
/** As in browsers and curl, a chain that is longer is a loop. */
const REDIRECTS_MAX = 10;

/** The call has failed. */
export class CallFailed extends Error {
  /** Another attempt would get the same answer. */
  readonly isFinal: boolean;

  constructor(message: string, isFinal: boolean) {
    super(message);
    this.isFinal = isFinal;
  }
}

/** The service cannot take calls at the moment. */
export class ServiceBusy extends Error {
  /** How long it asks to wait; null when it does not say. */
  readonly waitMs: number | null;

  constructor(message: string, waitMs: number | null) {
    super(message);
    this.waitMs = waitMs;
  }
}

export interface CallerOptions extends Omit<Parameters<typeof exchange>[1], 'timeoutMs' | 'keepAlive' | 'signal'> {
  readonly metadata: Pick<HttpMetadata, 'status' | 'timeoutMs' | 'result'>;
  readonly delivery: Delivery;
  /** Hides secrets in a text. */
  readonly mask: (text: string) => string;
  readonly log: (line: string) => void;
  /** Null: there is no limit. */
  readonly pace: Pick<Pace, 'allows' | 'turn'> | null;
  readonly pause?: (delayMs: number, signal: AbortSignal) => Promise<unknown>;
}

/** What one request led to. */
type Outcome =
  | { readonly kind: 'done'; readonly answer: Answer }
  | { readonly kind: 'fail' | 'retry'; readonly why: string }
  | { readonly kind: 'wait'; readonly why: string; readonly waitMs: number | null };

export class Caller {
  readonly #options: CallerOptions;
  readonly #isRepeatable: boolean;
  readonly #wantsBody: boolean;

  constructor(options: CallerOptions) {
    const { result } = options.metadata;
    this.#options = options;
    this.#isRepeatable = options.delivery !== 'at-most-once';
    this.#wantsBody = result !== undefined && result !== 'status';
  }

  /**
   * @param signal ends it at once
   * @returns the answer, when the call is done
   * @throws CallFailed, ServiceBusy; the reason of `signal`
   */
  async call(call: Call, signal: AbortSignal): Promise<Answer> {
    const { pause = wait, pace } = this.#options;
    const points = call.end - call.start;
    let waitedMs = 0;
    for (let sends = 1, waits = 0; ; ) {
      await pace?.turn(points, signal);
      const outcome = await this.#send(call, signal);
      signal.throwIfAborted();
      switch (outcome.kind) {
        case 'done':
          return outcome.answer;
        case 'fail':
          throw new CallFailed(outcome.why, true);
        case 'retry':
          if (!this.#isRepeatable || sends === SENDS_MAX || pace?.allows(points) === false) {
            throw new CallFailed(outcome.why, false);
          }
          await pause(pauseMs(sends), signal);
          sends++;
          break;
        default: {
          const { why, waitMs } = outcome;
          if (this.#isRepeatable) throw new ServiceBusy(why, waitMs);
          waits++;
          const ms = waitMs ?? pauseMs(waits);
          waitedMs += ms;
          if (waitedMs > WAITING_MS_MAX) throw new CallFailed(why, false);
          if (waits === 1) this.#options.log(`waits for the service: ${why}`);
          await pause(ms, signal);
        }
      }
    }
  }

  async #send(call: Call, signal: AbortSignal): Promise<Outcome> {
    const { host } = call.url;
    try {
      return this.#judge(await this.#follow(call, signal));
    } catch (thrown) {
      if (thrown instanceof CallFailed) return { kind: 'fail', why: thrown.message };
      // Another worker may allow the address.
      if (thrown instanceof RefusedAddress) throw new CallFailed(`${host}: ${thrown.message}`, false);
      if (!(thrown instanceof NoAnswer)) throw thrown;
      if (!thrown.isSent) return { kind: 'wait', why: `${host} cannot be reached: ${thrown.message}`, waitMs: null };
      return { kind: 'retry', why: `${host}: ${thrown.message}` };
    }
  }

  #judge({ answer, host }: { readonly answer: Answer; readonly host: string }): Outcome {
    const { status, statusText, headers, body, broken } = answer;
    const excerpt = excerptOf(answer);
    const text = [`${host} answered ${status} ${statusText}`.trimEnd(), excerpt]
      .filter((part) => part !== '')
      .join(': ');
    const why = this.#options.mask(text);
    const kind = actionFor(status, this.#options.metadata.status);
    // The status alone says that it took effect.
    if (kind === 'done' && (broken === null || !this.#wantsBody)) return { kind, answer };
    if (kind === 'done') {
      // The next answer would be too large as well.
      const next = body.length === ANSWER_BYTES_MAX ? 'fail' : 'retry';
      return { kind: next, why: `${host} answered ${status}, and the answer is incomplete: ${broken}` };
    }
    if (kind !== 'wait') return { kind, why };
    return { kind, why, waitMs: retryAfterMs(headers['retry-after'], headers.date, Date.now()) };
  }

  /** @throws CallFailed for a redirect that would change the request */
  async #follow(call: Call, signal: AbortSignal): Promise<{ readonly answer: Answer; readonly host: string }> {
    const { environment, addresses, metadata } = this.#options;
    const { timeoutMs = TIMEOUT_MS_DEFAULT } = metadata;
    const options = { environment, addresses, timeoutMs, keepAlive: this.#isRepeatable, signal };
    let outgoing: Outgoing = call;
    for (let redirects = 0; ; redirects++) {
      const answer = await exchange(outgoing, options);
      const { host } = outgoing.url;
      const isChosen = metadata.status?.[answer.status] ?? metadata.status?.['3xx'];
      const next = isChosen === undefined ? redirected(call, outgoing, answer) : null;
      if (next === null) return { answer, host };
      if (redirects === REDIRECTS_MAX) throw new CallFailed(`${host} redirects more than ${REDIRECTS_MAX} times`, true);
      outgoing = next;
    }
  }
}

const REDIRECTS = [301, 302, 303, 307, 308];
/** Other services must not get them. */
const CREDENTIALS = ['authorization', 'cookie', 'proxy-authorization'];

/** The request that an answer redirects to; null when it does not. @throws CallFailed */
export function redirected(call: Pick<Call, 'secretHeaders'>, outgoing: Outgoing, answer: Answer): Outgoing | null {
  const { location } = answer.headers;
  const { method, url, headers, body } = outgoing;
  if (!REDIRECTS.includes(answer.status) || location === undefined) return null;
  if (!URL.canParse(location, url.href))
    throw new CallFailed(`${url.host} redirects to ${location}, which is not a URL`, true);
  const target = new URL(location, url);
  if (target.protocol !== 'http:' && target.protocol !== 'https:') {
    throw new CallFailed(`${url.host} redirects to ${target.protocol}, which is not HTTP`, true);
  }
  const isRead = method === 'GET' || method === 'HEAD';
  const keepsRequest = isRead || answer.status === 307 || answer.status === 308;
  // Browsers would go on with GET, and the call would be lost without an error.
  if (!keepsRequest && answer.status !== 303) {
    throw new CallFailed(`${url.host} answered ${answer.status} to ${method}: use the URL ${target.href}`, true);
  }
  const dropped = [
    ...(target.origin === url.origin ? [] : [...CREDENTIALS, ...call.secretHeaders]),
    ...(keepsRequest ? [] : ['content-type']),
  ];
  const kept = Object.entries(headers).filter(([name]) => !dropped.includes(name));
  return {
    method: keepsRequest ? method : 'GET',
    url: target,
    headers: Object.fromEntries(kept),
    body: keepsRequest ? body : null,
  };
}

/** Doubles, and differs from call to call, so that many do not come back at the same moment. */
function pauseMs(count: number): number {
  return Math.min(PAUSE_MS * 2 ** (count - 1), PAUSE_MS_MAX) * (0.5 + Math.random());
}

function wait(delayMs: number, signal: AbortSignal): Promise<unknown> {
  return sleep(delayMs, undefined, { signal });
}

/** Whether an error says that no request of the point can succeed. */
export function isFinalFailure(thrown: unknown): boolean {
  return thrown instanceof BadRequest || (thrown instanceof CallFailed && thrown.isFinal);
}
