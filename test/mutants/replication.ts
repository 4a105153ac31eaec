/**
 * Mutants of appending, truncating and committing entries.
 */
import { type Mutant, SEEDS, test } from './mutant.ts';

export const REPLICATION: readonly Mutant[] = [
  {
    row: 8,
    name: 'entries of earlier terms are committed by counting replicas',
    why: 'An entry on a majority may still be overwritten by a leader of a later term (Raft, Figure 8).',
    edits: [
      {
        file: 'src/raft/core/leadership.ts',
        find: '|| !this.#log.matches(index, this.term)) return;',
        replace: ') return;',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 8: a new leader does not commit replicated entries of earlier terms before its own no-op',
      ),
      test('test/sim/bounds.test.ts', 'a leader commits large entries of an earlier term only with one of its own'),
    ],
  },
  {
    row: 9,
    name: 'the match indexes are not sorted before the majority is determined',
    why: 'The position of a voter in the list decides, so entries are committed without a quorum.',
    edits: [
      {
        file: 'src/raft/core/quorum.ts',
        find: 'voters.map(reached).sort((a, b) => b - a)',
        replace: 'voters.map(reached)',
      },
    ],
    catchers: [
      test(
        'test/raft/core/properties.test.ts',
        'the index of a majority is the largest that all members of some quorum have reached',
      ),
      SEEDS,
    ],
  },
  {
    row: 9,
    name: 'in a joint configuration, a majority of one half commits',
    why: 'Old and new voters decide independently.',
    edits: [{ file: 'src/raft/core/quorum.ts', find: '? Math.min(incoming,', replace: '? Math.max(incoming,' }],
    catchers: [
      test(
        'test/raft/core/classic-membership.test.ts',
        'row 9: a majority of all voters of a joint configuration is not a quorum',
      ),
    ],
  },
  {
    row: 10,
    name: 'learners count towards a commit',
    why: 'A majority of the voters may then elect a leader that lacks a committed entry.',
    edits: [
      {
        file: 'src/raft/core/progress-tracker.ts',
        find: 'return quorumReached(this.#configuration, (id) => {',
        replace:
          'const voters = membersOf(this.#configuration);\n    return quorumReached({ ...this.#configuration, voters }, (id) => {',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic-membership.test.ts',
        'row 10: entries on learners, and on a leader that is not a voter, do not count towards a commit',
      ),
    ],
  },
  {
    row: 10,
    name: 'the leader counts itself before the entry is on its own disk',
    why: 'After a crash of the leader, a committed entry is on less than a majority.',
    edits: [
      {
        file: 'src/raft/core/leadership.ts',
        find: 'quorum(this.#log.persisted,',
        replace: 'quorum(this.#log.lastIndex,',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 10: replies of non-members commit nothing, and the leader counts only what is on its own disk',
      ),
    ],
  },
  {
    row: 11,
    name: 'an append truncates everything after it, even if it matches',
    why: 'A late append removes entries that the leader has already counted.',
    edits: [
      { file: 'src/raft/core/log.ts', find: 'if (this.matches(entry.index, entry.term)) continue;', replace: '' },
    ],
    catchers: [
      test('test/raft/core/classic.test.ts', 'row 11: a late, shorter or empty append removes no matching entry'),
      SEEDS,
    ],
  },
  {
    row: 12,
    name: 'a follower commits up to the end of its own log',
    why: 'Entries after the append may stem from an earlier leader.',
    edits: [
      {
        file: 'src/raft/core/follower.ts',
        find: 'Math.min(message.commit, proven)',
        replace: 'Math.min(message.commit, log.lastIndex)',
      },
    ],
    catchers: [
      test('test/raft/core/classic.test.ts', 'row 12: a follower commits only entries that the append proved to match'),
    ],
  },
  {
    row: 12,
    name: "a heartbeat carries the leader's commit index, regardless of the match index",
    why: 'A heartbeat has no consistency check, so the receiver may commit entries of an earlier leader.',
    edits: [
      {
        file: 'src/raft/core/leadership.ts',
        find: 'const commit = Math.min(match, this.#log.commit);',
        replace: 'const { commit } = this.#log;',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 12: a heartbeat carries no commit index above the match index of its receiver',
      ),
    ],
  },
  {
    row: 13,
    name: 'an append that begins before the snapshot is a conflict',
    why: 'A follower rejects or truncates committed entries.',
    edits: [
      {
        file: 'src/raft/core/follower.ts',
        find: 'if (prevIndex > log.commit && !log.matches(prevIndex, prevTerm))',
        replace: 'if (!log.matches(prevIndex, prevTerm))',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 13: an append that begins before the snapshot is not a conflict, and its new entries are appended',
      ),
    ],
  },
  {
    row: 30,
    name: 'truncating the log does not affect the write in flight',
    why: 'If an equal entry replaces the truncated one, it is acknowledged before it is written.',
    edits: [
      {
        file: 'src/raft/core/log.ts',
        find: 'if (this.#writing !== null) this.#writing.through = Math.min(this.#writing.through, from - 1);',
        replace: '',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 30: an entry that was truncated and replaced by an equal one does not count as written',
      ),
    ],
  },
];
