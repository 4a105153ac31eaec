/**
 * Mutants of terms, votes and campaigns.
 */
import { type Mutant, SEEDS, test } from './mutant.ts';

export const ELECTIONS: readonly Mutant[] = [
  {
    row: 1,
    name: 'a vote is sent before it is on disk',
    why: 'After a crash the voter votes again in the same term, which may then have two leaders.',
    edits: [
      { file: 'src/raft/core/durable-state.ts', find: 'if (!this.holdsVote(term, vote)) return false;', replace: '' },
    ],
    catchers: [
      test('test/raft/core/classic.test.ts', 'row 1: a vote is sent only after it is on disk, and survives a crash'),
      SEEDS,
    ],
  },
  {
    row: 1,
    name: 'a candidate becomes leader before its own vote is on disk',
    why: 'After a crash it votes for another candidate in the term in which it was leader.',
    edits: [
      {
        file: 'src/raft/core/raft.ts',
        find: 'else if (this.#votes.has(this.#options.id)) this.#becomeLeader();',
        replace: 'else this.#becomeLeader();',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 1: a candidate requests votes, and counts its own, only after its own vote is on disk',
      ),
    ],
  },
  {
    row: 4,
    name: 'a leader that steps down within its term loses its vote',
    why: 'It votes for another candidate in the term in which it was leader: two leaders.',
    edits: [
      {
        file: 'src/raft/core/raft.ts',
        find: 'if (term > this.#term) this.#enterTerm(term, null);',
        replace:
          "if (term > this.#term) this.#enterTerm(term, null); else if (this.#role === 'leader') this.#vote = null;",
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 4: a leader that steps down within its term keeps its vote, and so does a rejected candidate',
      ),
    ],
  },
  {
    row: 5,
    name: 'a vote of an earlier term counts in the current one',
    why: 'A late reply makes a candidate leader without a majority.',
    edits: [
      {
        file: 'src/raft/core/raft.ts',
        find: "case 'pre-vote-reply':\n      case 'vote-reply':\n",
        replace:
          "case 'vote-reply':\n        if (this.#role === 'candidate') this.#recordVote(message.from, message.granted);\n        return;\n      case 'pre-vote-reply':\n",
      },
    ],
    catchers: [test('test/raft/core/classic.test.ts', 'row 5: duplicate votes and votes of an old term do not count')],
  },
  {
    row: 6,
    name: 'the longer log is more up-to-date, regardless of its last term',
    why: 'A leader is elected that lacks entries committed in a later term, and overwrites them.',
    edits: [
      {
        file: 'src/raft/core/election.ts',
        find: 'if (candidate.lastTerm !== own.lastTerm) return candidate.lastTerm > own.lastTerm;',
        replace: '',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 6: a longer log with an older last term loses against a shorter one with a newer last term',
      ),
    ],
  },
  {
    row: 7,
    name: 'the reply to a request of an old term has that old term',
    why: 'The sender never learns the current term, and repeats its request forever.',
    edits: [
      {
        file: 'src/raft/core/raft.ts',
        find: 'to: message.from, term: this.#term };',
        replace: 'to: message.from, term: message.term };',
      },
    ],
    catchers: [
      test('test/raft/core/classic.test.ts', 'row 7: a vote request of an old term is answered with the current term'),
    ],
  },
  {
    row: 24,
    name: 'requests of an old term are not answered',
    why: 'A node whose term is too high can neither follow nor win an election, and never recovers.',
    edits: [
      {
        file: 'src/raft/core/raft.ts',
        find: 'if (term < this.#term) this.#rejectOldTerm(message);',
        replace: 'if (term < this.#term) return;',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 24: a node with a higher term can rejoin, although it ignores the old term and the others are sticky',
      ),
    ],
  },
  {
    row: 24,
    name: 'a vote request with a higher term is processed while a leader is active',
    why: 'A removed or partitioned node deposes a healthy leader with each campaign.',
    edits: [
      {
        file: 'src/raft/core/raft.ts',
        find: "if (message.type === 'vote' && !message.transfer && this.#isSticky()) return false;",
        replace: '',
      },
    ],
    catchers: [
      test('test/raft/core/paper.test.ts', 'a vote request with a higher term is ignored while a leader is active'),
    ],
  },
  {
    row: 25,
    name: 'votes are granted while a leader is active',
    why: 'A node that reaches some of the others, but not the leader, deposes one leader after the other.',
    edits: [
      {
        file: 'src/raft/core/raft.ts',
        find: 'return this.#leadership !== null || (this.#leader !== null && this.#timer.isFresh);',
        replace: 'return false;',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 25: a node that reaches only one follower does not depose the leader repeatedly',
      ),
    ],
  },
  {
    row: 26,
    name: 'a leader stays leader while its disk hangs',
    why: 'Its heartbeats need no disk, so no other node campaigns, and commits are delayed.',
    edits: [
      {
        file: 'src/raft/core/raft.ts',
        find: 'if (!leadership.tick() || isStalled)',
        replace: 'if (!leadership.tick())',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 26: a leader whose disk hangs steps down, does not campaign again, and is replaced',
      ),
    ],
  },
];
