/**
 * SingleOrders: ensures that an at-most-once task is sent to a runner in only one response.
 *
 * If a request does not list a lease, either the response with the task was lost, or the request comes from a copy of
 * the process that shares the session. The leader cannot tell which, so it never resends the task. It revokes the lease
 * instead, once no request has named it for a while. The claimed points become uncertain, and the others are granted
 * again under a new epoch.
 *
 * The caller passes in the time, in monotonic milliseconds.
 */
import type { Epoch } from '../base/types.ts';
import type { Task } from '../state/model/views.ts';

/**
 * A lease without claimed points is revoked after this fraction of the TTL, since a runner that got the task would
 * claim points at once.
 */
const UNCLAIMED_TTLS = 1 / 4;

export class SingleOrders {
  readonly #ttlMs: () => number;
  /** Live leases whose orders may have been sent, and when a request last named them. */
  readonly #namedAt = new Map<Epoch, number>();

  constructor(ttlMs: () => number) {
    this.#ttlMs = ttlMs;
  }

  wasSent(epoch: Epoch): boolean {
    return this.#namedAt.has(epoch);
  }

  sent(epoch: Epoch, now: number): void {
    this.#namedAt.set(epoch, now);
  }

  /** Records that a request has listed the lease or reported on it. */
  named(epoch: Epoch, now: number): void {
    if (this.#namedAt.has(epoch)) this.#namedAt.set(epoch, now);
  }

  /** Returns the leases that no request has named for too long, and forgets those that have ended. */
  abandoned(listed: readonly Epoch[], taskOf: (epoch: Epoch) => Task | undefined, now: number): Task[] {
    for (const epoch of listed) this.named(epoch, now);
    const tasks: Task[] = [];
    for (const [epoch, namedAt] of this.#namedAt) {
      const task = taskOf(epoch);
      const ttls = task !== undefined && task.claimed > task.start ? 1 : UNCLAIMED_TTLS;
      if (task === undefined) this.#namedAt.delete(epoch);
      else if (now - namedAt >= ttls * this.#ttlMs()) tasks.push(task);
    }
    return tasks;
  }
}
