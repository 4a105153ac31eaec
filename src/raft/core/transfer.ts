/**
 * How a leader gives up leadership: LeadershipTransfer on request (thesis §3.10), LeaderDeparture after its removal.
 *
 * A transfer brings its target up to date and then sends it a timeout-now, which lets it campaign despite the others'
 * stickiness. From then on heartbeat replies no longer prove that there is no other leader. The timeout-now is void for
 * a target that has seen a later heartbeat round, so a reply to such a round shows that the message was lost or
 * ignored.
 *
 * Invariants:
 * - the timeout-now is sent only to a target with the complete log;
 * - at most one is in effect;
 * - a transfer ends after one election timeout.
 */
import type { LogIndex, NodeId } from '../../base/types.ts';

export class LeadershipTransfer {
  readonly to: NodeId;
  readonly #ticksMax: number;
  #ticks = 0;
  /** The last round sent before the timeout-now, or null while none is in effect. */
  #timeoutNowRound: number | null = null;

  constructor(to: NodeId, ticksMax: number) {
    this.to = to;
    this.#ticksMax = ticksMax;
  }

  /** Whether the target may campaign at any moment. */
  get timeoutNowSent(): boolean {
    return this.#timeoutNowRound !== null;
  }

  /** Advances the timer. Returns true if the transfer has timed out. */
  tick(): boolean {
    return ++this.#ticks >= this.#ticksMax;
  }

  sentTimeoutNow(round: number): void {
    this.#timeoutNowRound = round;
  }

  /**
   * Records a heartbeat reply from the target. A reply to a later round shows that it is still a follower, which voids
   * the timeout-now.
   */
  targetAnswered(round: number): void {
    if (this.#timeoutNowRound !== null && round > this.#timeoutNowRound) this.#timeoutNowRound = null;
  }
}

/**
 * A leader that was removed or demoted stays leader, without counting itself, until a quorum of the new voters is known
 * to have committed the change. If it stepped down earlier, they might still need the vote of a removed member.
 */
export class LeaderDeparture {
  /** Index of the configuration change. */
  readonly #index: LogIndex;
  /** For each member, the first heartbeat round that told it that the change is committed. */
  readonly #commitRounds = new Map<NodeId, number>();
  readonly #informed = new Set<NodeId>();

  constructor(index: LogIndex) {
    this.#index = index;
  }

  roundSent(to: NodeId, round: number, commit: LogIndex): void {
    if (commit >= this.#index && !this.#commitRounds.has(to)) this.#commitRounds.set(to, round);
  }

  roundAnswered(from: NodeId, round: number): void {
    const commitRound = this.#commitRounds.get(from);
    if (commitRound !== undefined && round >= commitRound) this.#informed.add(from);
  }

  isInformed(id: NodeId): boolean {
    return this.#informed.has(id);
  }
}
