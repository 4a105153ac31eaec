/**
 * StreamRetention: drops the rows of streams that are older than their stream keeps them, or too many.
 *
 * The leader only proposes how far; what jobs and readers need is decided when the entry is applied.
 */

import type { Done } from '../protocol/interfaces/node-api.ts';
import type { Command } from '../state/commands/table.ts';
import type { Outcome } from '../state/model/outcomes.ts';
import type { StateView } from '../state/model/views.ts';

/** Chunks are dropped as a whole, so an earlier look would seldom find more. */
const LOOK_EVERY_MS = 1_000;

export interface StreamRetentionOptions {
  readonly table: Pick<StateView, 'clock' | 'streams'>;
  readonly stamp: () => number;
  readonly propose: (command: Command, done: Done<Outcome>) => void;
}

export class StreamRetention {
  readonly #options: StreamRetentionOptions;
  /** Streams whose entry is in flight. */
  readonly #trimming = new Set<string>();
  #nextLookAt = 0;

  constructor(options: StreamRetentionOptions) {
    this.#options = options;
  }

  tick(now: number): void {
    if (now < this.#nextLookAt) return;
    this.#nextLookAt = now + LOOK_EVERY_MS;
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
