/**
 * CallWindow: the number of calls that a queue may have in progress. It starts small, and follows the node's speed.
 *
 * Each further call needs a new connection, and Node.js accepts only one in each turn of its event loop. A node that is
 * short of CPU would take longer than an attempt to accept all connections of a burst, and each retry opens another.
 *
 * The window changes once per round. A round starts when the window is full, and ends with the last of those calls.
 * Single answers would mislead, since a node answers quickly on its open connections while new ones still wait.
 */
import { CLIENT_TRY_MS } from '../../base/limits.ts';
import { now } from './awake-time.ts';
import { IDLE_CONNECTION_MS } from './exchange.ts';

/** The growth per round. A node whose turns take 300 ms accepts this many connections well within an attempt. */
export const WINDOW_STEP = 8;
/** After a round that is shorter, twice as many calls still end well within an attempt. */
export const QUICK_ROUND_MS = CLIENT_TRY_MS / 4;

export class CallWindow {
  readonly #sizeMin: number;
  readonly #sizeMax: number;
  #size: number;
  readonly #running = new Set<object>();
  /** The calls that the round still waits for. */
  #round = new Set<object>();
  #roundAt = 0;

  constructor(sizeMin: number, sizeMax: number) {
    this.#sizeMin = sizeMin;
    this.#sizeMax = sizeMax;
    this.#size = sizeMin;
  }

  get hasRoom(): boolean {
    return this.#running.size < this.#size;
  }

  enter(call: object): void {
    // The connections of the last round may have been closed.
    if (this.#running.size === 0 && now() - this.#roundAt >= IDLE_CONNECTION_MS) this.#size = this.#sizeMin;
    this.#running.add(call);
    if (this.hasRoom || this.#round.size > 0) return;
    this.#round = new Set(this.#running);
    this.#roundAt = now();
  }

  leave(call: object): void {
    this.#running.delete(call);
    if (!this.#round.delete(call) || this.#round.size > 0) return;
    const isQuick = now() - this.#roundAt < QUICK_ROUND_MS;
    this.#size = isQuick ? Math.min(this.#size + WINDOW_STEP, this.#sizeMax) : this.#sizeMin;
  }
}
