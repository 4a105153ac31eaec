/**
 * Time limits that count only while this process runs. A process that is suspended, by Ctrl-Z or system sleep, cannot
 * receive a response, so that time says nothing about the other side.
 *
 * No system tells a process how long it was stopped. So time is counted in steps, and a step that comes late counts as
 * a short one.
 */

/** A suspension counts as at most two steps, which is well below the time of one attempt. */
const STEP_MS = 500;

/** A monotonic clock. It avoids `performance`, which takes longer to load than most requests run. */
export const now = (): number => 1_000 * process.uptime();

export class Stopwatch {
  #elapsedMs = 0;
  #readAt = now();
  readonly #timer = setInterval(() => this.elapsedMs(), STEP_MS).unref();

  elapsedMs(): number {
    const at = now();
    this.#elapsedMs += Math.min(at - this.#readAt, 2 * STEP_MS);
    this.#readAt = at;
    return this.#elapsedMs;
  }

  stop(): void {
    clearInterval(this.#timer);
  }
}

export class Countdown {
  readonly #onEnd: () => void;
  #timer: NodeJS.Timeout | undefined;

  constructor(ms: number, onEnd: () => void) {
    this.#onEnd = onEnd;
    this.start(ms);
  }

  start(ms: number): void {
    this.stop();
    const next = ms > STEP_MS ? () => this.start(ms - STEP_MS) : this.#onEnd;
    this.#timer = setTimeout(next, Math.min(Math.ceil(ms), STEP_MS));
  }

  stop(): void {
    clearTimeout(this.#timer);
  }
}
