/**
 * StreamRetention: trims streams that exceed their maximum age or size.
 *
 * The leader only proposes a cut-off. When the state machine applies it, it keeps the rows that jobs and readers still
 * need.
 */

import type { LeaderContext } from '../protocol/interfaces/leader-context.ts';

/** How often streams are checked. Only whole chunks are dropped, so checking more often would rarely find more. */
const CHECK_EVERY_MS = 1_000;

export type StreamRetentionOptions = LeaderContext<'table' | 'stamp' | 'propose'>;

export class StreamRetention {
  readonly #options: StreamRetentionOptions;
  /** The streams for which a trim is proposed and not yet applied. */
  readonly #trimming = new Set<string>();
  #nextCheckAt = 0;

  constructor(options: StreamRetentionOptions) {
    this.#options = options;
  }

  tick(now: number): void {
    if (now < this.#nextCheckAt) return;
    this.#nextCheckAt = now + CHECK_EVERY_MS;
    const { table, stamp, propose } = this.#options;
    for (const stream of table.streams()) {
      const { name, maxAgeMs, maxBytes } = stream;
      if ((maxAgeMs === null && maxBytes === null) || this.#trimming.has(name)) continue;
      const at = stamp();
      const before = stream.excess(at - table.clock.shiftMs);
      if (before === null) continue;
      this.#trimming.add(name);
      propose({ kind: 'trim-stream', at, name, before }, () => this.#trimming.delete(name));
    }
  }
}
