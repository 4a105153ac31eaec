/**
 * Makes a call: sends its request until the service has given a final answer.
 *
 * - An answer that may be temporary, and a request without an answer, are sent again, at most SENDS_MAX times. The
 *   Idempotency-Key tells the service that it is the same call.
 * - A POST or PATCH that may have worked fails instead, unless the job asks for retries: most services ignore that key.
 * - A service that is busy or unreachable is no fault of the call: its points are deferred.
 * - A proxy or a certificate that blocks the call pauses the job. If it blocks only one of many hosts, it fails the
 *   call.
 * - With at-most-once, only what certainly had no effect is sent again: a refused connection, and an answer that asks
 *   to wait.
 * - With `newKeys`, a refusal that the service only replays is sent again under the next key (replays.ts).
 * - A redirect may say that the request was processed. Whatever happens after that, the call goes on at the redirect's
 *   target.
 */

import { setTimeout as sleep } from 'node:timers/promises';
import { errorText } from '../../src/base/errors.ts';
import {
  ANSWER_BYTES_MAX,
  type Answer,
  Blocked,
  type ExchangeOptions,
  exchange,
  NoAnswer,
  type Outgoing,
  RefusedAddress,
} from '../../src/base/outbound/exchange.ts';
import { askedWaitMs, BUCKET_EMPTY, hasEmptyBucket } from '../../src/base/services/retry-after.ts';
import { mayNameCredential } from '../../src/base/text/credentials.ts';
import { withoutPasswords } from '../../src/base/text/passwords.ts';
import { type Effect, errorOf } from '../../src/jobtype/calls/outcome.ts';
import type { Delivery } from '../../src/state/model/job-types.ts';
import { TIMEOUT_MS_DEFAULT } from '../../src/state/model/request-timeout.ts';
import {
  ACCEPTED_BY,
  type AnswerRule,
  errorIn,
  errorInStream,
  graphQlAction,
  hasQuery,
  listsRows,
  type Ruling,
  rulesFor,
  rulingOf,
} from './answer-rules.ts';
import { answerText, excerptOf } from './answer-text.ts';
import type { Call } from './calls.ts';
import { KEY_HEADER } from './calls.ts';
import { unmet } from './expectation.ts';
import { type Content, contentOf, pathsOf } from './fields.ts';
import { answerBytesMax, type HttpMetadata, needsBody } from './metadata.ts';
import type { Pace } from './pace.ts';
import { isReplay, KEYS_MAX, withKey } from './replays.ts';
import {
  type Action,
  actionFor,
  chosenAction,
  mayResend,
  STATUSES_NOT_APPLIED,
  STATUSES_OF_ROWS,
  waitMsOf,
} from './verdict.ts';

/** How often one attempt sends a request. After that the point is tried again like any other, after a longer pause. */
export const SENDS_MAX = 3;
/** This pause precedes the second request, and is doubled before each further one. */
const PAUSE_MS = 500;
const PAUSE_MS_MAX = 30_000;
/**
 * Longest wait for a service inside a call. Applies with at-most-once if the point cannot be deferred, and to the waits
 * that redirects ask for.
 */
const WAITING_MS_MAX = 3_600_000;
/** Longest wait for the target of a redirect. The call's slot serves no other host meanwhile. */
const TARGET_WAITING_MS_MAX = 60_000;
/** How long a rate-limited call keeps retrying before the whole job waits. */
const REFUSED_WAITING_MS = 60_000;
/** A longer chain of redirects is treated as a loop, as in browsers and curl. */
const REDIRECTS_MAX = 10;

export class CallFailed extends Error {
  /** Another attempt would get the same answer. */
  readonly isFinal: boolean;
  /** Whether the call had an effect. A request that the service rejected as invalid had none. */
  readonly effect: Effect;
  /** The answer that failed the call had this status; null without an answer. */
  readonly status: number | null;

  constructor(message: string, isFinal: boolean, effect: Effect, status: number | null = null) {
    super(message);
    this.status = status;
    this.effect = effect;
    this.isFinal = isFinal;
  }
}

/** The service has done the work, and its answer is too large or cannot be read. */
export class AnswerLost extends CallFailed {
  /** What the user can change if the next answers would be lost too; null if this one may be the only one. */
  readonly cure: string | null;

  constructor(message: string, cure: string | null) {
    super(message, true, 'accepted');
    this.cure = cure;
  }

  /**
   * Suggests smaller chunks if the call had several rows, since a job's chunks are alike. A single row may be an
   * outlier.
   */
  static of({ start, end, body }: Call, message: string): AnswerLost {
    const smaller = body === null ? 'a smaller "chunk"' : `chunkBytes=${body.length >> 1} or a smaller "chunk"`;
    return new AnswerLost(message, end - start > 1 ? `ask for smaller answers with ${smaller}` : null);
  }
}

/** The service cannot take calls at the moment. */
export class ServiceBusy extends Error {
  /** The wait that the service asked for; null if it named none. */
  readonly waitMs: number | null;
  /** The call may have had an effect nevertheless. */
  readonly mayHaveEffect: boolean;

  constructor(message: string, waitMs: number | null, mayHaveEffect: boolean) {
    super(message);
    this.waitMs = waitMs;
    this.mayHaveEffect = mayHaveEffect;
  }
}

/** No request of the call has had an effect, and its task is to end with the cause. */
export class NotSent extends Error {}

/** Permission to send one request under the job's limits. */
export interface Turn {
  /** Reports that the service rate-limited the request. */
  refused(waitMs: number | null): void;
  /** Reports the outcome of the request. Called once. */
  end(answer: Answer | 'unsent' | 'unanswered'): void;
}

export interface CallerOptions extends Pick<ExchangeOptions, 'environment' | 'addresses' | 'changedTimeout'> {
  readonly metadata: Pick<HttpMetadata, 'when' | 'status' | 'timeoutMs' | 'result' | 'expect' | 'each' | 'newKeys'>;
  readonly delivery: Delivery;
  /** Sends a request of a call with its secrets. If absent, requests are sent as they are. */
  readonly credentials?: {
    exchange(call: Call, outgoing: Outgoing, options: ExchangeOptions, isOwn: boolean): Promise<Answer>;
  };
  /** Parses a body, and keeps it for the results of its call. */
  readonly contentOf?: (answer: Answer) => Content;
  /** Hides secrets in a text. */
  readonly mask: (text: string) => string;
  readonly log: (line: string) => void;
  /** The pace is null if there is no limit. */
  readonly pace: Pick<Pace, 'allows' | 'turn'> | null;
  /**
   * Whether a point that had no effect can be given back without becoming uncertain. Absent if the rows are not points.
   */
  readonly canDefer?: boolean;
  /** How long a call itself waits for a busy or unreachable service. By default it waits only where it must. */
  readonly patienceMs?: number;
  /** Waits for the turn of a request. If absent, requests are not counted. */
  readonly take?: ((call: Call) => Promise<Turn>) | undefined;
  /**
   * True if the job's limits apply to this service. Refusals are then reported to them, and the call waits for another
   * turn.
   */
  readonly isLimited?: boolean;
  /** True if the host depends on the row. */
  readonly hasManyHosts?: boolean;
  /**
   * Classifies a 401: `expired` if the secret has worked before, `unsure` if it may just have worked in another task.
   * Defaults to `wrong`.
   */
  readonly unauthorized?: () => 'expired' | 'unsure' | 'wrong';
  /** Aborts when the task must stop. A request that is under way may end, but it is not sent again. */
  readonly stop?: AbortSignal;
  readonly pause?: typeof wait;
}

/** What one request led to. `mayHaveWorked` is false if the service or the job's rules ask for another request. */
type Outcome =
  | { readonly kind: 'done'; readonly answer: Answer }
  | { readonly kind: 'fail' | 'fail-attempt'; readonly why: string; readonly effect: Effect; readonly status?: number }
  | {
      readonly kind: 'retry';
      readonly why: string;
      readonly effect: Effect;
      readonly sends?: number;
      readonly mayHaveWorked: boolean;
    }
  | { readonly kind: 'pause'; readonly why: string; readonly mayHaveEffect: boolean }
  | { readonly kind: 'lost'; readonly why: string; readonly cure?: string }
  | { readonly kind: 'new-key' }
  | { readonly kind: 'redirect'; readonly why: string; readonly waitMs: number }
  | {
      readonly kind: 'wait';
      readonly why: string;
      readonly waitMs: number | null;
      readonly mayHaveEffect: boolean;
      readonly isOverLimit?: boolean;
      readonly mayHaveWorked?: boolean;
    };

/** What the status and the body of an answer say together. */
interface Reading extends Ruling {
  /** The metadata names the action, which is therefore not a default. */
  readonly isChosen: boolean;
  /** Why the body contradicts the status; null if it does not. */
  readonly complaint: string | null;
  /** The answer is a 2xx about each row of a chunk, so some rows may have been taken whatever it means. */
  readonly isPerRow?: boolean;
}

type Sending = Pick<ExchangeOptions, 'keepAlive' | 'signal' | 'resent'>;

/** Where a call stands in a chain of redirects. */
interface Hop {
  outgoing: Outgoing;
  /** The call fails if it may have worked. False with at-most-once, whose stricter rules apply instead. */
  readonly isSentOnce: boolean;
  redirects: number;
  /** Number of idempotency keys that the call has used. */
  keys: number;
  /** The redirect after which the first request must not be sent again; null without one. */
  processed: string | null;
  /** The request only fetches the answer to an earlier one, so it may be repeated with any delivery. */
  isSafe: boolean;
  /**
   * True while all requests went to the call's origin. Another origin must not choose what the worker's credentials are
   * used for.
   */
  isOwn: boolean;
  /** The last request got this answer. */
  answer: Parameters<Turn['end']>[0];
}

const FIRST_HOP = { redirects: 0, keys: 1, processed: null, isSafe: false, isOwn: true, answer: 'unsent' } as const;

export class Caller {
  readonly #options: CallerOptions;
  readonly #isRepeatable: boolean;
  readonly #answerBytesMax: number;
  readonly #paths: readonly string[];

  constructor(options: CallerOptions) {
    this.#options = options;
    this.#isRepeatable = options.delivery !== 'at-most-once';
    this.#answerBytesMax = answerBytesMax(options.metadata) ?? ANSWER_BYTES_MAX;
    this.#paths = pathsOf(options.metadata.result);
  }

  /**
   * @param signal aborts the call immediately
   * @param repeated is called when a request is sent after one that may have had its effect
   * @returns the answer, when the call is done
   * @throws CallFailed, ServiceBusy, NotSent; the error that pauses the job; the reason of `signal`
   */
  async call(call: Call, signal: AbortSignal, repeated: () => void = () => {}): Promise<Answer> {
    const { pace } = this.#options;
    const points = call.end - call.start;
    const isSentOnce = this.#isRepeatable && !mayResend(call.method, this.#options.metadata.status);
    const hop: Hop = { outgoing: call, isSentOnce, ...FIRST_HOP };
    let waitedMs = 0;
    // Total wait that redirects asked for after the request was processed. It does not count against the wait for the
    // target.
    let namedMs = 0;
    let isUntouched = true;
    let mayHaveRun = false;
    for (let sends = 0, waits = 0; ; ) {
      await pace?.turn(points, signal);
      // Once the request was processed, further requests only fetch its answer and need no turn.
      const turn = hop.processed === null ? await this.#take(call, isUntouched) : undefined;
      // An idle connection that turns out to be closed takes two sends, so only the first send reuses one.
      const keepAlive = this.#isRepeatable && sends === 0 && (isSentOnce ? 'briefly' : true);
      const resent = (): void => void (hop.isSafe || repeated());
      if (mayHaveRun) resent();
      const outcome = await this.#sendInTurn(call, hop, { signal, keepAlive, resent }, turn);
      mayHaveRun ||= mayHaveHadEffect(outcome);
      isUntouched &&= 'mayHaveEffect' in outcome ? !outcome.mayHaveEffect : outcome.kind === 'new-key';
      signal.throwIfAborted();
      if (outcome.kind === 'done') return outcome.answer;
      if (outcome.kind === 'new-key') {
        hop.outgoing = withKey(call, hop.outgoing, ++hop.keys);
        // The stored refusal is the answer to all earlier requests under the last key.
        mayHaveRun = false;
        continue;
      }
      const why = withRedirect(hop, outcome.why);
      const mayRepeat = this.#isRepeatable || hop.isSafe;
      const givenUp = (error: unknown) => (isSentOnce && hop.processed !== null ? notResent(call, why) : error);
      if (isSentOnce && !hop.isSafe && 'mayHaveWorked' in outcome && outcome.mayHaveWorked) throw notResent(call, why);
      switch (outcome.kind) {
        case 'fail':
        case 'fail-attempt':
          throw failureOf(hop, why, outcome.kind === 'fail' || hop.processed !== null, outcome);
        case 'lost':
          throw outcome.cure === undefined ? AnswerLost.of(call, why) : new AnswerLost(why, outcome.cure);
        case 'pause':
          throw givenUp(pauseOf(why, isUntouched && hop.processed === null));
        case 'retry': {
          sends += outcome.sends ?? 1;
          const ms = pauseMs(sends);
          // Another attempt would repeat a request that was processed, so its answer is worth a longer wait.
          if (hop.isSafe) waitedMs += ms;
          const isOver = hop.isSafe
            ? waitedMs > TARGET_WAITING_MS_MAX
            : sends >= SENDS_MAX || pace?.allows(points) === false;
          if (!mayRepeat || isOver) throw givenUp(failureOf(hop, why, false, outcome));
          if (!(await this.#pause(ms, hop, signal))) throw this.#options.stop?.reason;
          break;
        }
        case 'redirect':
        case 'wait': {
          const { mayHaveEffect = false, isOverLimit = false } = outcome.kind === 'wait' ? outcome : {};
          const ms = Math.max(outcome.waitMs ?? pauseMs(waits + 1), hop.processed === null ? 0 : PAUSE_MS);
          waits++;
          if (outcome.kind === 'redirect' && hop.processed !== null && namedMs + ms <= WAITING_MS_MAX) namedMs += ms;
          else waitedMs += ms;
          const busy = new ServiceBusy(why, outcome.waitMs, mayHaveEffect || hop.processed !== null);
          if ((mayHaveEffect && !mayRepeat) || waitedMs > this.#waitingMsMax(hop, outcome)) throw givenUp(busy);
          if (waits === 1 && !isOverLimit) this.#options.log(`waits for the service: ${why}`);
          if (!(await this.#pause(ms, hop, signal))) throw busy;
        }
      }
    }
  }

  #take(call: Call, isUntouched: boolean): Promise<Turn> | undefined {
    return this.#options.take?.(call).catch((cause) => {
      throw isUntouched ? new NotSent(errorText(cause), { cause }) : cause;
    });
  }

  async #sendInTurn(call: Call, hop: Hop, sending: Sending, turn: Turn | undefined): Promise<Outcome> {
    hop.answer = 'unsent';
    try {
      const outcome = await this.#send(call, hop, sending);
      if (outcome.kind === 'wait' && outcome.isOverLimit === true) turn?.refused(outcome.waitMs);
      return outcome;
    } finally {
      turn?.end(hop.answer);
    }
  }

  /** Resolves with false if the task must stop instead. The answer to a request that was processed is still fetched. */
  async #pause(delayMs: number, { processed }: Hop, signal: AbortSignal): Promise<boolean> {
    const { pause = wait, stop } = this.#options;
    const ends = stop === undefined || processed !== null ? signal : AbortSignal.any([signal, stop]);
    await pause(delayMs, ends).catch(() => {});
    signal.throwIfAborted();
    return !ends.aborted;
  }

  /** A call waits by itself only where giving its point back would repeat a request, or leave the point uncertain. */
  #waitingMsMax({ processed }: Hop, outcome: Outcome): number {
    if (!this.#isRepeatable && this.#options.canDefer !== true) return WAITING_MS_MAX;
    if (outcome.kind === 'wait' && outcome.isOverLimit === true) return REFUSED_WAITING_MS;
    return processed !== null || outcome.kind === 'redirect' ? TARGET_WAITING_MS_MAX : (this.#options.patienceMs ?? 0);
  }

  async #send(call: Call, hop: Hop, sending: Sending): Promise<Outcome> {
    try {
      return await this.#follow(call, hop, sending);
    } catch (thrown) {
      const { host } = hop.outgoing.url;
      if (thrown instanceof CallFailed)
        return { kind: 'fail', why: this.#options.mask(thrown.message), effect: thrown.effect };
      // Another worker may allow the address.
      if (thrown instanceof RefusedAddress)
        return { kind: 'fail-attempt', why: `${host}: ${thrown.message}`, effect: 'none' };
      if (!(thrown instanceof NoAnswer)) throw thrown;
      if (thrown.isSent) {
        hop.answer = 'unanswered';
        const kept = this.#options.metadata.newKeys ? ' (the call may have had an effect, so it keeps its key)' : '';
        const why = `${host}: ${thrown.message}${kept}`;
        return { kind: 'retry', why, effect: 'unknown', sends: thrown.sends, mayHaveWorked: true };
      }
      const why = `${host} cannot be reached: ${thrown.message}`;
      if (!(thrown instanceof Blocked)) return { kind: 'wait', why, waitMs: null, mayHaveEffect: false };
      const isOfRow = !thrown.isOfAllHosts && (this.#options.hasManyHosts === true || !hop.isOwn);
      return isOfRow ? { kind: 'fail', why, effect: 'none' } : { kind: 'pause', why, mayHaveEffect: false };
    }
  }

  /** Moves `hop` along the redirects. @throws CallFailed for a redirect that would change the request */
  async #follow(call: Call, hop: Hop, sending: Sending): Promise<Outcome> {
    const { environment, addresses, metadata, credentials, changedTimeout } = this.#options;
    const timeoutMs = changedTimeout?.ms ?? metadata.timeoutMs ?? TIMEOUT_MS_DEFAULT;
    const options = { environment, addresses, timeoutMs, changedTimeout, bytesMax: this.#answerBytesMax, ...sending };
    for (;;) {
      const { outgoing } = hop;
      const answer = await (credentials?.exchange(call, outgoing, options, hop.isOwn) ?? exchange(outgoing, options));
      const { status, headers } = answer;
      hop.answer = answer;
      const { host } = outgoing.url;
      const next = chosenAction(status, metadata.status) === undefined ? redirected(call, outgoing, answer) : null;
      if (next === null) return this.#judge(call, answer, hop);
      if (hop.redirects === REDIRECTS_MAX)
        throw new CallFailed(`${host} redirects more than ${REDIRECTS_MAX} times`, true, effectOf(status));
      const why = `${host} answered ${status} to ${outgoing.method}`;
      // RFC 9110, 15.4.4: a 303 says that the request was processed. Only 307 and 308 say that it was not.
      hop.isSafe ||= next.method !== outgoing.method;
      if (hop.isSafe || (!this.#isRepeatable && status < 307)) hop.processed ??= why;
      hop.isOwn &&= next.url.origin === call.url.origin;
      hop.outgoing = next;
      hop.redirects++;
      const waitMs = headers['retry-after'] === undefined ? null : askedWaitMs(status, headers, Date.now());
      if (waitMs !== null) return { kind: 'redirect', why, waitMs };
    }
  }

  #judge(call: Call, answer: Answer, hop: Hop): Outcome {
    const { metadata, mask, unauthorized } = this.#options;
    const { status, statusText, headers, body, broken } = answer;
    const { host } = hop.outgoing.url;
    const byStatus = actionFor(status, metadata.status);
    const rules = rulesFor(status, metadata.when);
    const isGraphQl = (byStatus === 'done' ? status < 300 : status === 400) && hasQuery(call);
    // An oversized answer is not retried, since the next would be too large as well. GraphQL errors alone are never
    // that large.
    const isTooLarge = body.length === this.#answerBytesMax;
    const wantsBody =
      needsBody(metadata) || metadata.expect !== undefined || rules.length > 0 || (isGraphQl && !isTooLarge);
    if (byStatus === 'done' && broken !== null && wantsBody) {
      const why = `${host} answered ${status}, and the answer is incomplete: ${broken}`;
      return isTooLarge ? { kind: 'lost', why } : { kind: 'retry', why, effect: 'accepted', mayHaveWorked: true };
    }
    const reading = this.#read(call, answer, byStatus, rules, isGraphQl);
    const { action, complaint, isChosen } = reading;
    if (action === 'done' && complaint === null) return { kind: 'done', answer };
    const isRefused = action === 'fail' && status >= 400 && status < 500;
    const hadNoEffect = isRefused || ((action === 'wait' || action === 'pause') && reading.isPerRow !== true);
    // A service stores a 5xx after the work has begun, so it may have had an effect whatever action it maps to.
    const replay = isReplay(headers) ? this.#replayed(call, hop, answer, action, hadNoEffect && status < 500) : '';
    if (replay === null) return { kind: 'new-key' };
    const head =
      `${host} answered ${status} ${statusText}`.trimEnd() + (complaint === null ? '' : `, but ${complaint}`) + replay;
    const why = mask([head, excerptOf(answer, mask)].filter((part) => part !== '').join(': '));
    // Report the refusal as a 429, since the job's limits expect every 2xx answer to state its cost.
    if (hadNoEffect && status < 300) hop.answer = { ...answer, status: 429 };
    if (action === 'pause') return { kind: 'pause', why, mayHaveEffect: !hadNoEffect };
    if (complaint === STREAM) return { kind: 'lost', why, cure: STREAM_CURE };
    if (complaint?.startsWith(UNREADABLE)) return { kind: 'lost', why };
    // A per-row answer counts as accepted: halving its chunk would repeat the rows that the service has taken.
    const effect = isRefused ? 'none' : reading.isPerRow === true ? 'accepted' : 'unknown';
    if (isChosen && action === 'fail') return { kind: 'fail', why, effect, status };
    const waitMs = Math.max(reading.waitMs ?? 0, waitMsOf(status, headers, action, host) ?? 0) || null;
    // After a redirect to another origin, the request had no secrets.
    const secret = status === 401 && action === 'fail' && hop.isOwn ? unauthorized?.() : undefined;
    const mayHaveWorked = action === 'retry' && !isChosen && !STATUSES_NOT_APPLIED.includes(status);
    if (action === 'wait' || waitMs !== null || secret === 'expired') {
      const isThrottled = status === 429 || waitMs !== null || (action === 'wait' && status < 300);
      return {
        kind: 'wait',
        why: hadNoEffect && status < 500 && hasEmptyBucket(headers) ? `${BUCKET_EMPTY}${why}` : why,
        waitMs,
        mayHaveEffect: !hadNoEffect && status !== 401 && status !== 403,
        isOverLimit: this.#options.isLimited === true && isThrottled,
        mayHaveWorked,
      };
    }
    if (secret === 'unsure') return { kind: 'fail-attempt', why, effect };
    // An elapsed `Retry-After` does not hold the job, since some CDNs send `Retry-After: 0` with every 403.
    const isTimeOver = status === 403 && headers['retry-after'] !== undefined;
    return action === 'retry' || isTimeOver
      ? { kind: 'retry', why, effect, mayHaveWorked }
      : { kind: 'fail', why, effect, status };
  }

  /**
   * The rules of `when` decide first, then `status`, then the errors of GraphQL, and then `expect` or an error in the
   * body.
   */
  #read(call: Call, answer: Answer, action: Action, rules: readonly AnswerRule[], isGraphQl: boolean): Reading {
    const { metadata } = this.#options;
    const isChosen = chosenAction(answer.status, metadata.status) !== undefined;
    const reading: Reading = { action, isChosen, waitMs: null, complaint: null };
    // Apply `expect` only to 2xx. Other statuses that count as done, such as 409, have a different body.
    const expect = action === 'done' && answer.status < 300 ? metadata.expect : undefined;
    const isStreamed = STREAMED.test(answer.headers['content-type'] ?? '');
    const mayBeError = action === 'done' && !isChosen && expect === undefined && metadata.each === undefined;
    const rows = call.end - call.start;
    if (rules.length === 0 && !isGraphQl && expect === undefined && !mayBeError) return reading;
    let text = '';
    try {
      text = answerText(answer, answerBytesMax(metadata));
    } catch (thrown) {
      const isNeeded = action === 'done' && (expect !== undefined || rules.length > 0);
      if (isNeeded) return { ...reading, complaint: `${UNREADABLE} (${errorText(thrown)})` };
    }
    const ruling = rulingOf(rules, text, Date.now());
    if (ruling !== null) {
      const complaint = action === 'done' && ruling.action !== 'done' ? `"when" says ${ruling.action}` : null;
      const isPerRow = complaint !== null && rows > 1 && (answer.status === 207 || listsRows(text, rows));
      return { ...ruling, isChosen: true, complaint, isPerRow };
    }
    const ofErrors = isGraphQl && (action === 'done' || !isChosen) ? graphQlAction(text) : null;
    if (ofErrors === 'wait' || ofErrors === 'retry')
      return { ...reading, action: ofErrors, complaint: 'it is throttled' };
    if (action !== 'done') return reading;
    if (expect !== undefined && isStreamed && contentOf(text).json === undefined)
      return { ...reading, complaint: STREAM };
    const complaint =
      (expect === undefined ? null : unmet(expect, text)) ?? (ofErrors === null ? null : 'it has errors and no data');
    if (complaint !== null || !mayBeError) return { ...reading, complaint };
    // No path can be found in a login page, or in JSON that is cut off.
    const needsJson = this.#paths.length > 0 && !isStreamed && /\S/.test(text);
    if (needsJson && (this.#options.contentOf?.(answer) ?? contentOf(text)).json === undefined)
      return { ...reading, complaint: `it is not JSON${ACCEPTED_BY}` };
    if (answer.status === 207) return reading;
    const error = isStreamed ? errorInStream(text) : errorIn(text, this.#paths);
    return error === null ? reading : { ...reading, complaint: error, isPerRow: rows > 1 && listsRows(text, rows) };
  }

  /** What the error says about a replayed answer; null if the call goes on under a new key. */
  #replayed(call: Call, hop: Hop, { status }: Answer, action: Action, hadNoEffect: boolean): string | null {
    const { metadata, canDefer } = this.#options;
    if (!hadNoEffect || hop.processed !== null)
      return ' (a replay; the call may have had an effect, so it keeps its key)';
    if (metadata.newKeys !== true) return ' (a replay of a stored refusal; newKeys=true sends it under a new key)';
    if (hop.keys === KEYS_MAX) return ` (a replay of a stored refusal, as under each of its ${KEYS_MAX} keys)`;
    // The leader halves any failed chunk of points, and a task halves chunks with a bad row. Such a chunk gets no new
    // key, since one of its halves may already have had its effect.
    const isHalved = (canDefer !== undefined && this.#isRepeatable) || STATUSES_OF_ROWS.includes(status);
    if (call.end - call.start === 1 || action !== 'fail' || !isHalved) return null;
    return ' (a replay of a stored refusal; only the single rows of this chunk get new keys)';
  }
}

const UNREADABLE = 'its body cannot be read';
const STREAM = 'it is streamed';
export const STREAM_CURE = 'ask for one document, as with body.stream=false';
export const STREAMED = /event-stream|ndjson|jsonl|json-seq/i;
const REDIRECTS = [301, 302, 303, 307, 308];

/** Whether a header holds a credential, by its name or its value. An idempotency token is none, and must arrive. */
function isCredentialHeader(name: string, value: string): boolean {
  return !KEY_HEADER.test(name) && (mayNameCredential(name) || withoutPasswords(value) !== value);
}

/** The request that an answer redirects to; null when it does not. @throws CallFailed */
export function redirected(call: Pick<Call, 'secretHeaders'>, outgoing: Outgoing, answer: Answer): Outgoing | null {
  const { location } = answer.headers;
  const { method, url, headers, body } = outgoing;
  if (!REDIRECTS.includes(answer.status) || location === undefined) return null;
  const refused = (why: string) => new CallFailed(`${url.host} ${why}`, true, effectOf(answer.status));
  if (!URL.canParse(location, url.href)) throw refused(`redirects to ${location}, which is not a URL`);
  const target = new URL(location, url);
  if (target.protocol !== 'http:' && target.protocol !== 'https:') {
    throw refused(`redirects to ${target.protocol}, which is not HTTP`);
  }
  const isRead = method === 'GET' || method === 'HEAD';
  const keepsRequest = isRead || answer.status === 307 || answer.status === 308;
  // Browsers would go on with GET, and the call would be lost without an error.
  if (!keepsRequest && answer.status !== 303) {
    throw refused(`answered ${answer.status} to ${method}: use the URL ${target.href}`);
  }
  const isOfOrigin = (name: string, value: string): boolean =>
    name === 'host' || call.secretHeaders.includes(name) || isCredentialHeader(name, value);
  const kept = Object.entries(headers)
    .filter(([name, value]) => target.origin === url.origin || !isOfOrigin(name, value))
    .filter(([name]) => keepsRequest || name !== 'content-type');
  return {
    method: keepsRequest ? method : 'GET',
    url: target,
    headers: Object.fromEntries(kept),
    body: keepsRequest ? body : null,
  };
}

/** Whether a request that will be followed by another one may have had its effect. */
function mayHaveHadEffect(outcome: Outcome): boolean {
  return outcome.kind === 'wait' ? outcome.mayHaveEffect : outcome.kind === 'retry' && outcome.effect !== 'none';
}

function withRedirect({ processed }: Hop, why: string): string {
  return processed === null || processed === why ? why : `${processed}, then ${why}`;
}

/** The effect `accepted` keeps a chunk from being halved, which would send its rows again. */
function failureOf(
  { processed, isSentOnce }: Hop,
  why: string,
  isFinal: boolean,
  { effect, status }: { readonly effect: Effect; readonly status?: number },
): CallFailed {
  const isAccepted = processed !== null || (isSentOnce && (status ?? 0) >= 500);
  return new CallFailed(why, isFinal, isAccepted ? 'accepted' : effect, status);
}

function notResent({ method }: Call, why: string): CallFailed {
  const advice = 'if a repetition is harmless, add status.5xx=retry';
  return new CallFailed(`${why} (the ${method} may have worked, so it is not sent again; ${advice})`, true, 'accepted');
}

/** Returns the error that pauses the job. */
function pauseOf(reason: string, isUntouched: boolean): unknown {
  const cause = errorOf({ kind: 'pause', reason, effect: 'none' });
  return isUntouched ? new NotSent(reason, { cause }) : cause;
}

/** Returns the effect of a request whose redirect is not followed. Many services answer 302 where they mean 303. */
function effectOf(status: number): Effect {
  if (status === 303) return 'accepted';
  return status === 302 ? 'unknown' : 'none';
}

/** Exponential backoff with jitter, so that calls do not all retry at the same moment. */
function pauseMs(count: number): number {
  return Math.min(PAUSE_MS * 2 ** (count - 1), PAUSE_MS_MAX) * (0.5 + Math.random());
}

export function wait(delayMs: number, signal: AbortSignal): Promise<unknown> {
  return sleep(delayMs, undefined, { signal });
}
