/**
 * ProgressTracker: the current configuration of a leader, with the replication progress of each other member.
 *
 * Voters and learners are replicated to in the same way and differ only in quorums. A promoted learner therefore keeps
 * its progress, and so does a demoted voter.
 *
 * Invariants:
 * - every member except the leader has exactly one Progress;
 * - only voters count towards a quorum, and of them only those that have not lost acknowledged entries.
 */
import { must } from '../../base/assert.ts';
import type { LogIndex, NodeId } from '../../base/types.ts';
import { isVoter, membersOf, votersOf } from './configuration.ts';
import { Progress } from './progress.ts';
import { quorumReached } from './quorum.ts';
import type { Configuration, RaftOptions } from './types.ts';

export class ProgressTracker {
  readonly #options: RaftOptions;
  #configuration: Configuration;
  /** The progress of the other members, sorted by id. */
  #others: readonly Progress[];

  constructor(options: RaftOptions, configuration: Configuration, next: LogIndex) {
    this.#options = options;
    this.#configuration = configuration;
    this.#others = this.#ids().map((id) => this.#progressOf(id, next, 0));
  }

  get configuration(): Configuration {
    return this.#configuration;
  }

  /** All members except the leader, including learners. */
  get others(): readonly Progress[] {
    return this.#others;
  }

  /** Whether the leader is the only voter. */
  get isAlone(): boolean {
    const voters = votersOf(this.#configuration);
    return voters.length === 1 && voters[0] === this.#options.id;
  }

  get leaderVotes(): boolean {
    return isVoter(this.#configuration, this.#options.id);
  }

  find(id: NodeId): Progress | null {
    return this.#others.find((member) => member.id === id) ?? null;
  }

  /**
   * Returns the highest value that a quorum has reached. `own` is the leader's value, which counts only if it is a
   * voter.
   */
  quorum(own: number, reached: (member: Progress) => number): number {
    return quorumReached(this.#configuration, (id) => {
      if (id === this.#options.id) return own;
      const member = must(this.find(id), 'every other voter has a progress');
      return member.isRegressed ? 0 : reached(member);
    });
  }

  /** Switches to a new configuration and returns the removed members. `round` is the last heartbeat round sent. */
  reconfigure(configuration: Configuration, next: LogIndex, round: number): readonly Progress[] {
    const before = this.#others;
    this.#configuration = configuration;
    this.#others = this.#ids().map((id) => {
      const known = before.find((member) => member.id === id);
      if (known !== undefined) return known;
      const added = this.#progressOf(id, next, round);
      // Start the new member as active, because it may have no time to reply before the next check-quorum.
      added.markActive();
      return added;
    });
    return before.filter((member) => !this.#others.includes(member));
  }

  #ids(): readonly NodeId[] {
    return membersOf(this.#configuration).filter((id) => id !== this.#options.id);
  }

  #progressOf(id: NodeId, next: LogIndex, sinceRound: number): Progress {
    const { inflightMessagesMax, inflightBytesMax, lazyCommits = false } = this.#options;
    return new Progress({ id, next, sinceRound, inflightMessagesMax, inflightBytesMax, lazyCommits });
  }
}
