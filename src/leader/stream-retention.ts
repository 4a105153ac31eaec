/**
 * StreamRetention: drops the rows of streams that are older than their stream keeps them, or too many.
 *
 * The leader only proposes how far; what jobs and readers need is decided when the entry is applied.
 */

import type { LeaderContext } from '../protocol/interfaces/leader-context.ts';

/** Chunks are dropped as a whole, so an earlier look would seldom find more. */
const CHECK_EVERY_MS = 1_000;

export type StreamRetentionOptions = LeaderContext<'table' | 'stamp' | 'propose'>;

export class StreamRetention {
  readonly #options: StreamRetentionOptions;
  /** Streams whose entry is in flight. */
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
