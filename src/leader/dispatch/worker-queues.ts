/**
 * WorkerQueues: which leases of a worker run and which wait for a slot, as far as the leader can tell.
 *
 * A slot that gets its next task only after the last one has ended is idle for two commits. A worker may therefore hold
 * more leases than slots, and starts the queued ones by itself, in epoch order. Queued points are unavailable to other
 * workers, so a queue holds only a few commits' worth of work, and long tasks are not queued. The worker releases a
 * task that has waited for half a second (worker/core/lease-holder.ts).
 *
 * The caller passes in the time, in monotonic milliseconds.
 */
import { SLOTS_MAX } from '../../base/limits.ts';
import type { Epoch, NodeId } from '../../base/types.ts';
import type { WorkerView } from '../../state/model/views.ts';

/**
 * The work queued per slot, as a multiple of the commit latency. Replacing a finished task takes two commits and four
 * messages, and the queue must outlast that.
 */
const WAITING_COMMITS = 10;
/**
 * The bounds of the work queued per slot. The upper one is below the wait after which a worker releases a queued task.
 */
export const QUEUE_MS_MIN = 50;
export const QUEUE_MS_MAX = 400;
/** Weight of the latest commit in the average. */
const NEWEST = 0.1;

/** The limit on queued leases per worker. At 0.1 ms per task, they last for one round trip to a busy log. */
export const WAITING_MAX = 256;

interface Queue {
  readonly running: Map<Epoch, { readonly since: number; readonly expectedMs: number }>;
  /** The queued leases with their expected durations, oldest first. */
  readonly waiting: Map<Epoch, number>;
  waitingMs: number;
}

export class WorkerQueues {
  readonly #queues = new Map<NodeId, Queue>();
  #commitMs = 0;

  /** Adds a sample to the moving average of the commit latency. */
  committed(ms: number): void {
    this.#commitMs += NEWEST * (ms - this.#commitMs);
  }

  /** How many milliseconds of work may be queued per slot. */
  get waitingMs(): number {
    return Math.min(QUEUE_MS_MAX, Math.max(QUEUE_MS_MIN, WAITING_COMMITS * this.#commitMs));
  }

  /** Records a new lease. Returns true if it starts now, and false if it is queued. */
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

  /** Removes a lease that has ended. Returns the queued lease that starts in its slot, or null. */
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
    // Running tasks count too, so that nothing is queued behind a long task.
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

/**
 * Clamps a task's expected duration. The lower bound is needed because tasks whose ends arrive together appear to take
 * no time.
 */
export function boundedMs(expectedMs: number): number {
  return Math.min(QUEUE_MS_MAX, Math.max(0.25, expectedMs));
}
