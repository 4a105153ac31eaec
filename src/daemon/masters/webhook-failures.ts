/**
 * WebhookFailures: the webhooks whose last request has failed, by URL.
 *
 * Many jobs post to one channel. When it asks one of them to wait, all wait; and while it fails, the first notices of further jobs
 * must not take the places of those for receivers that work.
 */

/** After this time without a request, which is longer than any delay between attempts, a URL has no notices left. */
const FORGET_MS = 5 * 60_000;

export interface WebhookFailure {
  readonly error: string;
  /** Monotonic ms before which it wants no request. */
  readonly notBefore: number;
}

export class WebhookFailures {
  readonly #byUrl = new Map<string, WebhookFailure>();

  get(url: string): WebhookFailure | undefined {
    return this.#byUrl.get(url);
  }

  /** Answers to requests that were under way together do not shorten each other's wait. */
  failed(url: string, error: string, notBefore: number): void {
    if (notBefore >= (this.#byUrl.get(url)?.notBefore ?? notBefore)) this.#byUrl.set(url, { error, notBefore });
  }

  accepted(url: string, now: number): void {
    if ((this.#byUrl.get(url)?.notBefore ?? now) <= now) this.#byUrl.delete(url);
  }

  prune(now: number): void {
    for (const [url, { notBefore }] of this.#byUrl) if (now > notBefore + FORGET_MS) this.#byUrl.delete(url);
  }
}
