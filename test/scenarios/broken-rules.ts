/**
 * Known bugs of Raft cores, each with a scenario whose transcript must change when the bug is present. `install`
 * replaces a method of the core and returns a function that restores it.
 */
import { DurableState } from '../../src/raft/core/durable-state.ts';
import { ElectionTimer, VoteTally } from '../../src/raft/core/election.ts';
import { Leadership } from '../../src/raft/core/leadership.ts';
import { RaftLog } from '../../src/raft/core/log.ts';
import { Progress } from '../../src/raft/core/progress.ts';
import { PendingReads } from '../../src/raft/core/read-index.ts';
import { LeaderDeparture, LeadershipTransfer } from '../../src/raft/core/transfer.ts';

export interface BrokenRule {
  readonly name: string;
  /** The file in data/, without its extension. */
  readonly scenario: string;
  readonly install: () => () => void;
}

/** Replaces a method until the returned function is called. */
function patch<T extends object, K extends keyof T>(target: T, name: K, make: (original: T[K]) => T[K]): () => void {
  const original = target[name];
  target[name] = make(original);
  return () => {
    target[name] = original;
  };
}

/** Ignores the term of entries while commits are counted. */
function countOldTerms(): () => void {
  let isCounting = false;
  const restoreCommit = patch(Leadership.prototype, 'advanceCommit', (original) => {
    return function patched(this: Leadership) {
      isCounting = true;
      original.call(this);
      isCounting = false;
    };
  });
  const restoreMatches = patch(RaftLog.prototype, 'matches', (original) => {
    return function patched(this: RaftLog, index, term) {
      return isCounting || original.call(this, index, term);
    };
  });
  return () => {
    restoreCommit();
    restoreMatches();
  };
}

/** A getter cannot be assigned, so it is redefined. */
function neverFresh(): () => void {
  const original = Object.getOwnPropertyDescriptor(ElectionTimer.prototype, 'isFresh') ?? {};
  Object.defineProperty(ElectionTimer.prototype, 'isFresh', { configurable: true, get: () => false });
  return () => {
    Object.defineProperty(ElectionTimer.prototype, 'isFresh', original);
  };
}

/** Counts the second vote of a voter as that of another one. */
function countTwice(): () => void {
  return patch(VoteTally.prototype, 'record', (original) => {
    return function patched(this: VoteTally, id, granted) {
      original.call(this, this.has(id) ? String(Number(id) + 1) : id, granted);
    };
  });
}

/** Confirms all reads at once. */
function confirmAtOnce(): () => void {
  return patch(PendingReads.prototype, 'confirm', (original) => {
    return function patched(this: PendingReads, _quorumRound, reads) {
      original.call(this, Number.POSITIVE_INFINITY, reads);
    };
  });
}

export const BROKEN_RULES: readonly BrokenRule[] = [
  {
    name: 'entries of earlier terms are committed by counting replicas',
    scenario: 'figure_8_overwritten',
    install: countOldTerms,
  },
  { name: 'stickiness is missing', scenario: 'stickiness_one_broken_link', install: neverFresh },
  { name: 'a removed node gets votes', scenario: 'change_removed_node_disturbs_nobody', install: neverFresh },
  { name: 'a vote counts twice', scenario: 'votes_doubled', install: countTwice },
  { name: 'a read needs no quorum', scenario: 'reads_ignore_late_answers', install: confirmAtOnce },
  { name: 'a deposed leader serves reads', scenario: 'reads_of_a_deposed_leader', install: confirmAtOnce },
  {
    name: "votes are requested before the candidate's own vote is on disk",
    scenario: 'election_own_vote_on_slow_disk',
    install: () => patch(DurableState.prototype, 'holdsVote', () => () => true),
  },
  {
    name: 'check-quorum is missing',
    scenario: 'check_quorum_leader_cut_off',
    install: () =>
      patch(Leadership.prototype, 'tick', (original) => {
        return function patched(this: Leadership) {
          original.call(this);
          return true;
        };
      }),
  },
  {
    name: 'the follower does not skip terms',
    scenario: 'backtracking_follower_side',
    install: () =>
      patch(RaftLog.prototype, 'findConflictByTerm', () => {
        return function patched(this: RaftLog, index) {
          return Math.min(index - 1, this.lastIndex);
        };
      }),
  },
  {
    name: 'a heartbeat triggers no retry',
    scenario: 'append_lost_last',
    install: () => patch(Progress.prototype, 'heartbeat', () => () => undefined),
  },
  {
    name: 'entries after a snapshot in flight are compacted',
    scenario: 'snapshot_while_entries_flow',
    install: () => patch(Leadership.prototype, 'keepFromMax', () => () => Number.MAX_SAFE_INTEGER),
  },
  {
    name: 'a transfer has no timeout',
    scenario: 'transfer_given_up',
    install: () => patch(LeadershipTransfer.prototype, 'tick', () => () => false),
  },
  {
    name: 'a removed leader steps down before the others know of the change',
    scenario: 'change_remove_leader',
    install: () => patch(LeaderDeparture.prototype, 'isInformed', () => () => true),
  },
];
