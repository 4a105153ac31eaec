/**
 * SingleOrders: the order of an at-most-once task is in one answer to a runner, and never in a second one.
 *
 * A request that does not list a lease looks the same whether an answer was lost, or comes from a copy of the process that shares
 * the session. So the order is not repeated. The lease is revoked instead, once no request has named it for a while: points that it
 * had claimed become uncertain, and the others are granted again under a new epoch.
 *
 * Time is an argument, in monotonic milliseconds.
 */
import type { Epoch } from '../base/types.ts';
import type { Task } from '../state/model/views.ts';

/** A runner claims the first points of a task at once, so this part of the TTL tells a lost answer from one under way. */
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

  /** A request lists the lease, or reports on it. */
  named(epoch: Epoch, now: number): void {
    if (this.#namedAt.has(epoch)) this.#namedAt.set(epoch, now);
  }

  /** The leases that a request does not list and that no process seems to hold. Forgets those that have ended. */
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
