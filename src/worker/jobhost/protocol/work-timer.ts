/**
 * Time limits of job code. The time in which one of its calls waits for its turn at a limit does not count.
 */
import { isWaiting } from '../../../jobtype/meter.ts';
import type { Demand } from '../../../protocol/wire/messages.ts';

export class WorkTimer {
  readonly #expired: () => void;
  #leftMs: number;
  #running: { readonly timer: NodeJS.Timeout; readonly since: number } | null = null;
  #isOver = false;

  constructor(limitMs: number, expired: () => void) {
    this.#leftMs = limitMs;
    this.#expired = expired;
    this.isPaused = false;
  }

  set isPaused(isPaused: boolean) {
    if (this.#running !== null && isPaused) {
      clearTimeout(this.#running.timer);
      this.#leftMs -= performance.now() - this.#running.since;
      this.#running = null;
    } else if (this.#running === null && !isPaused && !this.#isOver) {
      const timer = setTimeout(() => this.#expire(), Math.max(0, this.#leftMs));
      this.#running = { timer, since: performance.now() };
    }
  }

  cancel(): void {
    this.#isOver = true;
    this.isPaused = true;
  }

  #expire(): void {
    this.cancel();
    this.#expired();
  }
}

/** For a whole task, where its demands and admissions pass. */
export class TaskTimer extends WorkTimer {
  #demand: Demand | null = null;
  #admitted = 0;

  demanded(demand: Demand): void {
    this.#demand = demand;
    this.isPaused = isWaiting(demand, this.#admitted);
  }

  admitted(calls: number): void {
    this.#admitted = Math.max(this.#admitted, calls);
    if (this.#demand !== null) this.demanded(this.#demand);
  }
}
