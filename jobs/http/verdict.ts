/**
 * What an answer means for its point: done, failed, to be sent again, or a service that asks to wait.
 */

import { type AnswerHeaders, askedWaitMs, mayAskToWait } from '../../src/base/retry-after.ts';

/** `wait`: the service has refused the request because it is busy or away, so it had no effect. */
export type Action = 'done' | 'fail' | 'retry' | 'wait';
export const ACTIONS = ['done', 'fail', 'retry', 'wait'] as const satisfies readonly Action[];

/** By status, such as `409`, or by class, such as `4xx`. */
export type StatusActions = Readonly<Record<string, Action>>;

const DEFAULTS: StatusActions = {
  '2xx': 'done',
  // Also 409: by the draft of the header Idempotency-Key, the first request with the key is still being processed.
  '408': 'retry',
  '409': 'retry',
  '425': 'retry',
  '429': 'wait',
  '503': 'wait',
  '5xx': 'retry',
};

/** Actions of the metadata come before the defaults. Any other answer is a failure. */
export function actionFor(status: number, actions: StatusActions = {}): Action {
  return chosenAction(status, actions) ?? chosenAction(status, DEFAULTS) ?? 'fail';
}

/** How long an answer asks to wait before the next request; null if it does not. */
export function waitMsOf(status: number, headers: AnswerHeaders, action: Action): number | null {
  if (!mayAskToWait(headers)) return null;
  // With these, `Retry-After` is about fetching the outcome of the call.
  const isQuotaOnly = action === 'done' && (status === 202 || headers.location !== undefined);
  // The last request of a quota may be a bad one. Besides 429, services refuse for a quota with 403.
  const isQuotaIgnored = action === 'fail' && status !== 403;
  const counts = (name: string) => (name.includes('retry-after') ? !isQuotaOnly : name === 'date' || !isQuotaIgnored);
  return askedWaitMs(status, Object.fromEntries(Object.entries(headers).filter(([name]) => counts(name))), Date.now());
}

/** A status comes before its class. */
export function chosenAction(status: number, actions: StatusActions = {}): Action | undefined {
  return actions[status] ?? actions[`${Math.floor(status / 100)}xx`];
}
