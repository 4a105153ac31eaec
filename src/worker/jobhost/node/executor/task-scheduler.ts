/**
 * TaskScheduler: assigns the tasks of a node to its slots and job hosts.
 *
 * The scheduler accepts more tasks than it has slots. The extra tasks wait, in their job's host if that is running
 * tasks, because a small task takes less time than the messages that end it and start the next.
 *
 * Invariants:
 * - No more tasks run than there are slots, apart from those that share one.
 * - `ended` is called exactly once for each `run`, and never from within `run`.
 */

import type { Epoch, Point } from '../../../../base/types.ts';
import type { ExecutorEnding } from '../../../../protocol/interfaces/env.ts';
import type { TaskOrder } from '../../../../protocol/wire/messages.ts';
import { withTimeout } from '../../process/attempt.ts';
import type { HostReport } from '../../protocol/host-messages.ts';
import type { HostProcess } from '../host/host-process.ts';
import type { TaskServices, TaskTable } from '../host/task-table.ts';
import type { HostedType } from '../hosted-type.ts';
import type { OutputSink } from '../job-lines.ts';
import type { HostPool } from './host-pool.ts';

/** Number of tasks that are accepted beyond one per slot: enough to fill the queues of two threads with small tasks. */
export const TASKS_AHEAD = 64;

interface TaskSchedulerOptions extends Pick<TaskServices, 'handler'> {
  readonly slots: number;
  readonly output: OutputSink | undefined;
}

export class TaskScheduler {
  readonly #pool: HostPool;
  readonly #options: TaskSchedulerOptions;
  readonly #hostOf = new Map<Epoch, HostProcess>();
  /** The slots held by each task that runs programs. */
  readonly #slotsOf = new Map<Epoch, readonly number[]>();
  /** Tasks that share a slot and have a host. */
  readonly #sharing = new Set<Epoch>();
  /** Tasks without a host, in the order in which they came. */
  readonly #waiting = new Map<Epoch, TaskOrder>();
  /** Each of these is called once, when no host has a task any more. */
  readonly #drained: (() => void)[] = [];

  constructor(pool: HostPool, options: TaskSchedulerOptions) {
    this.#pool = pool;
    this.#options = options;
  }

  has(epoch: Epoch): boolean {
    return this.#hostOf.has(epoch) || this.#waiting.has(epoch);
  }

  /** Returns the table that has the task, unless the task waits for a host or has ended. */
  tableOf(epoch: Epoch): TaskTable | undefined {
    return this.#hostOf.get(epoch)?.tasks;
  }

  run(order: TaskOrder): void {
    this.#waiting.set(order.epoch, order);
    this.#startWaiting();
  }

  keep(epoch: Epoch, answer: (end: Point) => void, atBegun?: true): void {
    const waiting = this.#waiting.get(epoch);
    if (waiting === undefined) this.tableOf(epoch)?.keep(epoch, answer, atBegun);
    else if (atBegun) this.#releaseWaiting(epoch);
    else setImmediate(() => answer(waiting.end));
  }

  retime(epoch: Epoch, taskTimeoutMs: number | null): void {
    const waiting = this.#waiting.get(epoch);
    if (waiting === undefined) this.tableOf(epoch)?.retime(epoch, taskTimeoutMs);
    else this.#waiting.set(epoch, withTimeout(waiting, taskTimeoutMs));
  }

  release(epoch: Epoch): void {
    this.tableOf(epoch)?.release(epoch);
    this.#releaseWaiting(epoch);
  }

  abort(epoch: Epoch): void {
    this.tableOf(epoch)?.abort(epoch);
    this.#releaseWaiting(epoch);
  }

  cutOff(done: () => void): boolean {
    if (this.#hostOf.size === 0) return false;
    for (const host of this.#pool.hosts) host.tasks.cutOff();
    void new Promise<void>((resolve) => this.#drained.push(resolve)).then(done);
    return true;
  }

  /** A task of programs has given up some of its slots. */
  narrowed({ epoch, end, slots: kept }: Extract<HostReport, { type: 'narrowed' }>): void {
    this.#slotsOf.set(epoch, kept);
    this.#options.handler()?.narrowed?.(epoch, end, kept.length);
  }

  ended(ending: ExecutorEnding): void {
    const host = this.#hostOf.get(ending.epoch);
    const { isStopped } = this.#pool;
    if (host !== undefined) this.#options.output?.ended(host.job, ending.epoch, isStopped ? 'release' : ending.ending);
    this.#hostOf.delete(ending.epoch);
    this.#slotsOf.delete(ending.epoch);
    this.#sharing.delete(ending.epoch);
    if (this.#hostOf.size === 0) for (const resolve of this.#drained.splice(0)) resolve();
    if (isStopped) return;
    this.#options.handler()?.ended(ending);
    if (this.#waiting.size > 0 || this.#hostOf.size > 0) this.#startWaiting();
  }

  /** Ends a task that no host has. */
  endLater(
    { epoch, cursor }: TaskOrder,
    ending: ExecutorEnding['ending'],
    why: Pick<ExecutorEnding, 'error' | 'setUp'>,
  ): void {
    setImmediate(() => this.ended({ epoch, cursor, begun: cursor, ending, ...why, outputs: [] }));
  }

  #releaseWaiting(epoch: Epoch): void {
    const order = this.#waiting.get(epoch);
    if (order === undefined) return;
    this.#waiting.delete(epoch);
    this.endLater(order, 'release', { error: '' });
  }

  /** Assigns waiting tasks to hosts, while slots are free or the tasks can queue in their job's busy host. */
  #startWaiting(): void {
    let free = this.#options.slots + this.#sharing.size;
    for (const host of this.#pool.hosts) free -= host.tasks.runningCount;
    const waiting = [...this.#waiting.values()];
    for (const order of waiting.sort((one, other) => Number(!one.sharesSlot) - Number(!other.sharesSlot))) {
      const job = { ...order, memoryMb: order.options.memoryMb };
      const type = this.#pool.typeOf(order);
      const atWork = this.#pool.hostOfJob(job, type);
      const waitsInHost = atWork !== null && atWork.tasks.runningCount > 0 && canWaitInHost(order, type);
      // Do not let later tasks overtake this one, or a job that always has more tasks would starve the others.
      if (free <= 0 && !waitsInHost && !order.sharesSlot) break;
      const host = atWork ?? this.#pool.hostFor(job, type);
      this.#waiting.delete(order.epoch);
      this.#pool.use(host);
      this.#hostOf.set(order.epoch, host);
      const begins = free > 0 || order.sharesSlot ? 1 : 0;
      // Set the lanes even if the task only waits, since the host may have had more slots before.
      host.tasks.lanes = host.tasks.runningCount + begins;
      if (order.sharesSlot) this.#sharing.add(order.epoch);
      else free -= begins;
      host.tasks.run(order, type.kind === 'program' ? this.#takeSlots(order) : undefined);
    }
    for (const host of this.#pool.hosts) {
      const more = Math.min(free, host.tasks.count - host.tasks.runningCount);
      if (more <= 0) continue;
      host.tasks.lanes = host.tasks.runningCount + more;
      free -= more;
    }
  }

  /** The smallest values of `{slot}` that no other task of this node has. */
  #takeSlots({ epoch, width = 1 }: TaskOrder): readonly number[] {
    const taken = new Set([...this.#slotsOf.values()].flat());
    const slots: number[] = [];
    for (let slot = 0; slots.length < width; slot++) if (!taken.has(slot)) slots.push(slot);
    this.#slotsOf.set(epoch, slots);
    return slots;
  }
}

/** Whether a task may queue in its host. It may not if the host must know when it begins, or must start it first. */
function canWaitInHost({ options, input, checkpoint }: TaskOrder, type: HostedType): boolean {
  const isPlain = input === null && checkpoint === null && options.taskTimeoutMs === null;
  return type.kind === 'client' && isPlain && options.delivery === 'at-least-once';
}
