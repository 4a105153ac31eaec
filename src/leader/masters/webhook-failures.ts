/**
 * WebhookFailures: remembers the webhooks whose last request has failed.
 *
 * Many jobs may post to one webhook. If it asks one of them to wait, all of them wait. While it fails, even first
 * attempts count as retries, so that they cannot crowd out receivers that work.
 *
 * The key includes the namespace, because each namespace has its own outbound rules and secrets.
 */

/**
 * A failure is forgotten after this time. It exceeds the longest back-off, so by then the webhook has no notices left.
 */
const FORGET_MS = 5 * 60_000;

/** Why a receiver has not accepted a notice. */
export interface Refusal {
  readonly error: string;
  /**
   * Whether the error comes from a real request, in which case only users with the right to send HTTP requests may see
   * it.
   */
  readonly wasCalled: boolean;
}

export interface WebhookFailure extends Refusal {
  /** The monotonic time before which the webhook must not be called. */
  readonly notBefore: number;
}

/** Builds a key that is unambiguous, because a namespace cannot contain a space. */
export function webhookKey(namespace: string, url: string): string {
  return `${namespace} ${url}`;
}

export class WebhookFailures {
  readonly #byKey = new Map<string, WebhookFailure>();

  get(key: string): WebhookFailure | undefined {
    return this.#byKey.get(key);
  }

  /** Records a failure. If concurrent requests were told different waits, the longest one applies. */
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
