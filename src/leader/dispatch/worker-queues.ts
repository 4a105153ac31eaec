/**
 * WorkerQueues: which leases of a worker run and which wait for a slot, as far as the leader can tell.
 *
 * A slot that asks for its next task only after the last one has ended is idle for two commits. So a worker may hold
 * leases beyond its slots, and starts them by itself, in the order of their epochs. Points that wait are withheld from
 * other workers, so a worker gets only as much work ahead as takes the time of some commits, and none while its tasks
 * take longer. It gives back what has waited for half a second (worker/lease-holder.ts).
 *
 * Time is an argument, in monotonic milliseconds.
 */
import { SLOTS_MAX } from '../../base/limits.ts';
import type { Epoch, NodeId } from '../../base/types.ts';
import type { WorkerView } from '../../state/model/views.ts';

/**
 * Work that waits for a slot, in commits. From the end of a task to the start of one that is granted for it, there are two
 * commits and four messages. The leader sees the ends of tasks at that pace, so with less the queue would not grow.
 */
const WAITING_COMMITS = 10;
/** Bounds of that time. A worker gives back what has waited for longer than the second. */
export const QUEUE_MS_MIN = 50;
export const QUEUE_MS_MAX = 400;
/** Weight of the latest commit in the average. */
const NEWEST = 0.1;

/** Leases that wait on one worker. At one per 0.1 ms they last for a round trip to a busy log. */
export const WAITING_MAX = 256;

interface Queue {
  readonly running: Map<Epoch, { readonly since: number; readonly expectedMs: number }>;
  /** With the expected duration of each, the oldest first. */
  readonly waiting: Map<Epoch, number>;
  waitingMs: number;
}

export class WorkerQueues {
  readonly #queues = new Map<NodeId, Queue>();
  #commitMs = 0;

  /** The log took this long to commit an entry. */
  committed(ms: number): void {
    this.#commitMs += NEWEST * (ms - this.#commitMs);
  }

  /** How much work may wait for each slot. */
  get waitingMs(): number {
    return Math.min(QUEUE_MS_MAX, Math.max(QUEUE_MS_MIN, WAITING_COMMITS * this.#commitMs));
  }

  /** A lease was granted. True if it starts now, false if it waits. */
  granted({ id, slots }: Pick<WorkerView, 'id' | 'slots'>, epoch: Epoch, expectedMs: number, now: number): boolean {
    const queue = this.#queues.get(id) ?? { running: new Map(), waiting: new Map(), waitingMs: 0 };
    this.#queues.set(id, queue);
    if (queue.running.size < slots) {
      queue.running.set(epoch, { since: now, expectedMs });
      return true;
    }
    const ms = boundedMs(expectedMs);
    queue.waiting.set(epoch, ms);
    queue.waitingMs += ms;
    return false;
  }

  /** A lease has ended. Returns the one that starts in its slot, or null. */
  ended(worker: NodeId, epoch: Epoch, now: number): Epoch | null {
    const queue = this.#queues.get(worker);
    if (queue === undefined) return null;
    this.#dequeue(queue, epoch);
    if (!queue.running.delete(epoch)) return null;
    const [oldest] = queue.waiting;
    if (oldest === undefined) return null;
    const [next, expectedMs] = oldest;
    this.#dequeue(queue, next);
    queue.running.set(next, { since: now, expectedMs });
    return next;
  }

  isWaiting(worker: NodeId, epoch: Epoch): boolean {
    return this.#queues.get(worker)?.waiting.has(epoch) === true;
  }

  /** Whether the worker may get a lease beyond its slots. `planned` are grants that are not applied yet. */
  hasRoom(
    { id, slots, leaseCount }: WorkerView,
    planned: { readonly count: number; readonly ms: number },
    now: number,
  ): boolean {
    const queue = this.#queues.get(id);
    if (queue === undefined) return false;
    const count = queue.waiting.size + planned.count;
    if (count >= WAITING_MAX || leaseCount + planned.count >= SLOTS_MAX) return false;
    let ms = queue.waitingMs + planned.ms;
    // A slot whose task takes long has no room for others.
    for (const { since, expectedMs } of queue.running.values()) {
      ms += Math.min(this.waitingMs, boundedMs(Math.max(expectedMs, now - since)));
    }
    return ms < slots * this.waitingMs;
  }

  forget(worker: NodeId): void {
    this.#queues.delete(worker);
  }

  #dequeue(queue: Queue, epoch: Epoch): void {
    queue.waitingMs -= queue.waiting.get(epoch) ?? 0;
    queue.waiting.delete(epoch);
  }
}

/** Even the shortest task counts, since the leader sees the ends of several at once. */
export function boundedMs(expectedMs: number): number {
  return Math.min(QUEUE_MS_MAX, Math.max(0.25, expectedMs));
}
