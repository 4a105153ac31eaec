/**
 * PendingReads: linearizable reads without a log entry (ReadIndex, Raft thesis §6.4).
 *
 * Each read is bound to the next heartbeat round and to the commit index at that moment. Once a quorum has answered
 * that round, or a later one of the same term, no other leader can have committed anything before the round was sent,
 * and the read may be served as soon as its index is applied. One round serves all waiting reads. Replies are matched
 * by round number, so late or duplicate ones are harmless.
 *
 * Invariant: each read is either confirmed or failed, exactly once.
 */
import type { LogIndex } from '../../base/types.ts';
import type { ReadyRead } from './types.ts';

interface BoundReads {
  readonly round: number;
  readonly index: LogIndex;
  readonly ids: readonly number[];
}

export class PendingReads {
  #waiting: number[] = [];
  /** The reads that wait for a quorum, grouped by heartbeat round, oldest first. */
  #bound: BoundReads[] = [];

  get hasWaiting(): boolean {
    return this.#waiting.length > 0;
  }

  add(id: number): void {
    this.#waiting.push(id);
  }

  /** Binds all waiting reads to the round that is about to be sent. */
  bind(round: number, index: LogIndex): void {
    if (this.#waiting.length === 0) return;
    this.#bound.push({ round, index, ids: this.#waiting });
    this.#waiting = [];
  }

  /** Appends the reads confirmed by `quorumRound`, the highest round that a quorum has answered, to `reads`. */
  confirm(quorumRound: number, reads: ReadyRead[]): void {
    let count = 0;
    for (const { round, index, ids } of this.#bound) {
      if (round > quorumRound) break;
      for (const id of ids) reads.push({ id, index });
      count++;
    }
    if (count > 0) this.#bound.splice(0, count);
  }

  /** Abandons all unconfirmed reads after a loss of leadership, and returns their ids. */
  fail(): number[] {
    const ids = [...this.#bound.flatMap((bound) => bound.ids), ...this.#waiting];
    this.#bound = [];
    this.#waiting = [];
    return ids;
  }
}
