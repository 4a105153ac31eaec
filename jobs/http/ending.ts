/**
 * Ending: ends the calls of a task some time after it has to stop, or after one of them met a busy service.
 */
import { setMaxListeners } from 'node:events';
import { LAST_CALL_MS } from '../../src/base/limits.ts';

export class Ending {
  readonly #controller = new AbortController();
  readonly #stop: AbortSignal;
  readonly #begin = () => this.begin(LAST_CALL_MS);
  #timer: NodeJS.Timeout | null = null;

  constructor(stop: AbortSignal) {
    this.#stop = stop;
    // Each call in progress listens.
    setMaxListeners(0, this.#controller.signal);
    stop.addEventListener('abort', this.#begin);
    if (stop.aborted) this.#begin();
  }

  get signal(): AbortSignal {
    return this.#controller.signal;
  }

  begin(delayMs: number): void {
    this.#timer ??= setTimeout(() => this.#controller.abort(), delayMs);
  }

  close(): void {
    this.#stop.removeEventListener('abort', this.#begin);
    if (this.#timer !== null) clearTimeout(this.#timer);
  }
}
