/**
 * FaultBudget: which disks may be damaged permanently, and which intact ones removed, so that a correct cluster
 * survives every seed.
 *
 * A voter with a damaged disk is lost: it refuses to start, and stays a member until it is removed. More voters have
 * intact disks than lost ones, so every acknowledged entry has an intact copy. A requested removal may take place at
 * any later time unless it was certainly refused, so it counts at once. No disk is damaged before all founders are
 * formed, because the founding record has one copy at first.
 *
 * Invariants: lost voters < intact voters that are not being removed · a disk stays lost until its node is a new
 * member.
 */
import type { NodeId } from '../../src/base/types.ts';

export interface FaultBudgetOptions {
  readonly isFormed: (founder: NodeId) => boolean;
  /** As of the last committed entry. */
  readonly voters: () => ReadonlySet<NodeId>;
  readonly isMember: (id: NodeId) => boolean;
}

export class FaultBudget {
  readonly #options: FaultBudgetOptions;
  readonly #founders = new Set<NodeId>();
  readonly #lost = new Set<NodeId>();
  readonly #leaving = new Set<NodeId>();

  constructor(options: FaultBudgetOptions) {
    this.#options = options;
  }

  addFounder(id: NodeId): void {
    this.#founders.add(id);
  }

  isLost(id: NodeId): boolean {
    return this.#lost.has(id);
  }

  /** Whether this disk may be damaged too. If so, it counts as lost from now on. */
  mayDamage(id: NodeId): boolean {
    if (!this.#options.voters().has(id) || this.#lost.has(id)) return false;
    if (![...this.#founders].every(this.#options.isFormed)) return false;
    if (!this.#canLose(id, 1)) return false;
    this.#lost.add(id);
    return true;
  }

  /** Whether this member may be removed. If so, it counts as removed, until `notRemoved`. */
  mayRemove(id: NodeId): boolean {
    const { voters, isMember } = this.#options;
    if (!isMember(id) || this.#leaving.has(id)) return false;
    if (voters().has(id) && !this.#lost.has(id) && !this.#canLose(id, 0)) return false;
    this.#leaving.add(id);
    return true;
  }

  /** The node is a new member, with another disk. */
  replaced(id: NodeId): void {
    this.#lost.delete(id);
    this.#leaving.delete(id);
    this.#founders.delete(id);
  }

  /** The removal was certainly refused. */
  notRemoved(id: NodeId): void {
    this.#leaving.delete(id);
  }

  /** Learners are not counted: they may be lost, or become voters. */
  #canLose(id: NodeId, newlyLost: number): boolean {
    const voters = [...this.#options.voters()];
    const lost = voters.filter((voter) => this.#lost.has(voter)).length + newlyLost;
    const good = voters.filter((voter) => {
      return voter !== id && !this.#lost.has(voter) && !this.#leaving.has(voter);
    });
    return good.length > lost;
  }
}
