/**
 * StallTimer: aborts a transfer when the other side makes no progress. A transfer that progresses may take hours, and
 * time that this side needs does not count.
 */
import { Countdown } from './awake-time.ts';

export class StallTimer {
  /** Aborts on a stall, or when the caller's signal does. */
  readonly signal: AbortSignal;
  readonly #controller = new AbortController();
  #hasEnded = false;
  #timer: Countdown | undefined;
  #awaitAgain: (() => void) | undefined;

  constructor(caller?: AbortSignal) {
    const { signal } = this.#controller;
    this.signal = caller === undefined ? signal : AbortSignal.any([signal, caller]);
  }

  get isOver(): boolean {
    return this.#controller.signal.aborted;
  }

  /**
   * Starts to wait for the other side, for up to `timeoutMs`.
   *
   * @param isWorking called at the timeout; true extends the wait by another `timeoutMs`
   */
  await(timeoutMs: number, isWorking?: () => Promise<boolean>): void {
    this.pause();
    if (this.#hasEnded) return;
    const timer = new Countdown(timeoutMs, async () => {
      const waits = isWorking !== undefined && (await isWorking());
      if (this.#timer !== timer) return;
      if (waits) timer.start(timeoutMs);
      else this.#controller.abort();
    });
    this.#timer = timer;
    this.#awaitAgain = () => this.await(timeoutMs, isWorking);
  }

  /** The other side has made progress, so a wait for it starts again. */
  restart(): void {
    if (this.#timer !== undefined) this.#awaitAgain?.();
  }

  /** Stops waiting for good. A node may answer while the next chunk is read, whose wait would keep the process alive. */
  end(): void {
    this.pause();
    this.#hasEnded = true;
  }

  /** Stops waiting: this side is busy. */
  pause(): void {
    this.#timer?.stop();
    this.#timer = undefined;
  }
}
