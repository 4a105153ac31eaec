/**
 * WebhookFailures: the webhooks whose last request has failed, by namespace and URL. Each namespace has its own rules and secrets.
 *
 * Many jobs post to one channel. When it asks one of them to wait, all wait; and while it fails, the first notices of further jobs
 * must not take the places of those for receivers that work.
 */

/** After this time without a request, which is longer than any delay between attempts, a URL has no notices left. */
const FORGET_MS = 5 * 60_000;

/** Why a receiver has not accepted a notice. */
export interface Refusal {
  readonly error: string;
  /** The error is the result of a request to a webhook, and not for every reader. */
  readonly wasCalled: boolean;
}

export interface WebhookFailure extends Refusal {
  /** Monotonic ms before which it wants no request. */
  readonly notBefore: number;
}

/** A namespace has no spaces. */
export function webhookKey(namespace: string, url: string): string {
  return `${namespace} ${url}`;
}

export class WebhookFailures {
  readonly #byKey = new Map<string, WebhookFailure>();

  get(key: string): WebhookFailure | undefined {
    return this.#byKey.get(key);
  }

  /** Answers to requests that were under way together do not shorten each other's wait. */
  failed(key: string, refusal: Refusal, notBefore: number): void {
    if (notBefore >= (this.#byKey.get(key)?.notBefore ?? notBefore)) this.#byKey.set(key, { ...refusal, notBefore });
  }

  accepted(key: string, now: number): void {
    if ((this.#byKey.get(key)?.notBefore ?? now) <= now) this.#byKey.delete(key);
  }

  prune(now: number): void {
    for (const [key, { notBefore }] of this.#byKey) if (now > notBefore + FORGET_MS) this.#byKey.delete(key);
  }
}
