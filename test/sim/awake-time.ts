/**
 * AwakeTime: the time of a machine without that in which it was suspended. Timers and job code stand still meanwhile,
 * and afterwards take as long as they still had to.
 */
import type { Scheduler, SimEvent } from './scheduler.ts';

/** Sums of many small times differ in the last bits. */
const ROUNDING_MS = 1e-6;

export class AwakeTime implements Pick<Scheduler, 'now' | 'at' | 'after'> {
  readonly #scheduler: Scheduler;
  #suspendedMs = 0;
  #suspendedAt: number | null = null;
  #waiting: (() => void)[] = [];

  constructor(scheduler: Scheduler) {
    this.#scheduler = scheduler;
  }

  /** How long the machine was suspended, in virtual milliseconds. */
  get suspendedMs(): number {
    return this.#suspendedMs;
  }

  get now(): number {
    return (this.#suspendedAt ?? this.#scheduler.now) - this.#suspendedMs;
  }

  at(time: number, run: () => void): SimEvent {
    let event: SimEvent | null = null;
    let isCancelled = false;
    const fire = (): void => {
      if (isCancelled) return;
      if (this.#suspendedAt !== null) this.#waiting.push(fire);
      else if (time > this.now + ROUNDING_MS) arm();
      else run();
    };
    const arm = (): void => {
      event = this.#scheduler.at(time + this.#suspendedMs, fire);
    };
    arm();
    return {
      cancel() {
        isCancelled = true;
        event?.cancel();
      },
    };
  }

  after(delayMs: number, run: () => void): SimEvent {
    return this.at(this.now + delayMs, run);
  }

  suspend(): void {
    this.#suspendedAt ??= this.#scheduler.now;
  }

  wake(): void {
    if (this.#suspendedAt === null) return;
    this.#suspendedMs += this.#scheduler.now - this.#suspendedAt;
    this.#suspendedAt = null;
    const waiting = this.#waiting;
    this.#waiting = [];
    for (const fire of waiting) fire();
  }
}
