/**
 * Elections: the election timer, the vote tally and the comparison of logs.
 *
 * Three mechanisms work together. Pre-vote checks whether a campaign could win before the term is increased (thesis
 * §9.6). Stickiness ignores vote requests while a leader is active (§4.2.3). Check-quorum makes a leader step down
 * without contact to a majority (leadership.ts); without it, the other two could keep a leader in office that reaches
 * only a minority.
 *
 * Invariant: one vote per term, cleared only when the term changes.
 */
import { assert } from '../../base/assert.ts';
import type { Prng } from '../../base/prng.ts';
import type { LogIndex, NodeId, Term } from '../../base/types.ts';
import { type VoteResult, voteResult } from './quorum.ts';
import type { Configuration } from './types.ts';

/**
 * Counts ticks since the last contact with a leader. Each reset picks a new random timeout, which resolves split votes.
 */
export class ElectionTimer {
  readonly #prng: Prng;
  readonly #ticksMin: number;
  readonly #ticksMax: number;
  #elapsed = 0;
  #timeout: number;

  constructor(options: { prng: Prng; electionTicksMin: number; electionTicksMax: number }) {
    assert(options.electionTicksMin < options.electionTicksMax, 'the election timeout is a range');
    this.#prng = options.prng;
    this.#ticksMin = options.electionTicksMin;
    this.#ticksMax = options.electionTicksMax;
    this.#timeout = this.#prng.integer(this.#ticksMin, this.#ticksMax);
  }

  /** Advances the timer. Returns true if the election timeout has elapsed. */
  tick(): boolean {
    this.#elapsed++;
    return this.#elapsed >= this.#timeout;
  }

  reset(): void {
    this.#elapsed = 0;
    this.#timeout = this.#prng.integer(this.#ticksMin, this.#ticksMax);
  }

  /** True if less than the minimum election timeout has passed, so that no node has a reason to campaign yet. */
  get isFresh(): boolean {
    return this.#elapsed < this.#ticksMin;
  }
}

/** The votes of one campaign. Only the first reply of each voter counts. */
export class VoteTally {
  readonly #votes = new Map<NodeId, boolean>();

  record(id: NodeId, granted: boolean): void {
    if (!this.#votes.has(id)) this.#votes.set(id, granted);
  }

  has(id: NodeId): boolean {
    return this.#votes.has(id);
  }

  clear(): void {
    this.#votes.clear();
  }

  result(configuration: Configuration): VoteResult {
    return voteResult(configuration, this.#votes);
  }
}

export interface LogEnd {
  readonly lastTerm: Term;
  readonly lastIndex: LogIndex;
}

/** Raft §5.4.1: the log with the higher last term is more up-to-date; with equal last terms, the longer one. */
export function isUpToDate(candidate: LogEnd, own: LogEnd): boolean {
  if (candidate.lastTerm !== own.lastTerm) return candidate.lastTerm > own.lastTerm;
  return candidate.lastIndex >= own.lastIndex;
}
