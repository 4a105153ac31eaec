/**
 * What an answer means for its point: done, failed, to be sent again, or a service that asks to wait or to pause.
 */

import { type AnswerHeaders, askedWaitMs, type Bucket, mayAskToWait } from '../../src/base/services/retry-after.ts';

/**
 * With `wait` and `pause` the request had no effect: the service is busy or away, or refuses all calls until the user
 * acts.
 */
export const ACTIONS = ['done', 'fail', 'retry', 'wait', 'pause'] as const;
export type Action = (typeof ACTIONS)[number];

/** Statuses with which a service rejects the contents or the size of a request. */
export const STATUSES_OF_ROWS = [400, 413, 422];

/** These statuses ask for a retry, and say that this request was not applied. */
export const STATUSES_NOT_APPLIED = [409, 425];

/** Actions by status, such as `409`, or by class, such as `4xx`. */
export type StatusActions = Readonly<Record<string, Action>>;

const DEFAULTS: StatusActions = {
  '2xx': 'done',
  // 409 is retried too: in the Idempotency-Key draft, it means that the first request with the key is still in
  // progress.
  '408': 'retry',
  '409': 'retry',
  '425': 'retry',
  '429': 'wait',
  '503': 'wait',
  // No RFC has these two. Services use them for a used-up allowance and for overload.
  '509': 'wait',
  '529': 'wait',
  '5xx': 'retry',
};

/** Actions of the metadata come before the defaults. Any other answer is a failure. */
export function actionFor(status: number, actions: StatusActions = {}): Action {
  return chosenAction(status, actions) ?? chosenAction(status, DEFAULTS) ?? 'fail';
}

/**
 * How long an answer asks to wait before the next request; null if it does not.
 *
 * @param host the host of a refusal, whose probes become rarer while they are refused
 */
export function waitMsOf(status: number, headers: AnswerHeaders, action: Action, host?: string): number | null {
  if (!mayAskToWait(headers)) return null;
  // With a 202 or a `Location`, `Retry-After` says when to fetch the outcome of the call.
  const isQuotaOnly = action === 'done' && (status === 202 || headers.location !== undefined);
  // Ignore quota headers on a failure: a bad request may happen to use up the quota. The exception is 403, which
  // services use like 429.
  const isQuotaIgnored = action === 'fail' && status !== 403;
  const counts = (name: string) => (name.includes('retry-after') ? !isQuotaOnly : name === 'date' || !isQuotaIgnored);
  const counted = Object.fromEntries(Object.entries(headers).filter(([name]) => counts(name)));
  const now = Date.now();
  return askedWaitMs(status, counted, now, (bucket) => {
    const stalledMs = host === undefined ? 0 : stalledMsOf(host, bucket, now);
    return Math.max(PROBE_MS_MIN, bucket.fullInMs / bucket.size, stalledMs);
  });
}

/**
 * Shortest pause between probes. It costs no throughput, since the bucket refills meanwhile. Reset times that are
 * rounded to seconds also differ by less than this.
 */
const PROBE_MS_MIN = 2_000;
/** A thread forgets the oldest bucket beyond this number, whose probes then begin again with the shortest pause. */
const STALLS_MAX = 1_000;
/** The buckets that have refused calls of this thread, by host and name. The times are epoch ms. */
const stalls = new Map<string, { readonly fullAt: number; readonly since: number }>();

/**
 * How long the bucket has admitted nothing: each call that it admits postpones the time at which it is full. Waiting as
 * long again doubles the pause, so a fixed window of an hour that looks like a bucket is probed a dozen times.
 */
function stalledMsOf(host: string, { name, fullInMs }: Bucket, now: number): number {
  const [key, fullAt] = [`${host} ${name}`, now + fullInMs];
  const known = stalls.get(key);
  if (known !== undefined && Math.abs(fullAt - known.fullAt) < PROBE_MS_MIN) return now - known.since;
  stalls.set(key, { fullAt, since: now });
  if (stalls.size > STALLS_MAX) stalls.delete(stalls.keys().next().value!);
  return 0;
}

/** An exact status takes precedence over its class. */
export function chosenAction(status: number, actions: StatusActions = {}): Action | undefined {
  const ofClass = actions[`${Math.floor(status / 100)}xx`];
  // A job that asks for retries still waits for a busy service.
  const isBusy = status >= 500 && ofClass === 'retry' && DEFAULTS[status] === 'wait';
  return actions[status] ?? (isBusy ? undefined : ofClass);
}

/** Whether a request may be sent again although it may have worked (RFC 9110, 9.2.2). */
export function mayResend(method: string, actions: StatusActions = {}): boolean {
  return (method !== 'POST' && method !== 'PATCH') || actions['5xx'] === 'retry';
}
