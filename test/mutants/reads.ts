/**
 * Mutants of reads and of the proof of leadership.
 */
import { type Mutant, test } from './mutant.ts';

export const READS: readonly Mutant[] = [
  {
    row: 21,
    name: 'a new leader serves reads before an entry of its term is committed',
    why: 'It may lack entries that its predecessor acknowledged, so the read is stale.',
    edits: [
      {
        file: 'src/raft/core/leadership.ts',
        find: 'if (this.committedInTerm) this.#reads.bind(',
        replace: 'this.#reads.bind(',
      },
    ],
    catchers: [
      test('test/raft/core/classic.test.ts', 'row 21: a read at a new leader waits for the no-op of its term'),
    ],
  },
  {
    row: 22,
    name: 'a read is bound to a round that was already sent',
    why: 'Replies sent before the read confirm it, although there may be another leader by then.',
    edits: [
      {
        file: 'src/raft/core/leadership.ts',
        find: 'this.#reads.bind(this.#round, this.#log.commit)',
        replace: 'this.#reads.bind(this.#round - 1, this.#log.commit)',
      },
    ],
    catchers: [
      test('test/raft/core/classic.test.ts', 'row 22: replies to rounds sent before a read do not confirm it'),
    ],
  },
  {
    row: 23,
    name: 'an answered round proves leadership forever',
    why: 'After a pause, a deposed leader serves stale reads and answers workers whose sessions have ended.',
    edits: [
      {
        file: 'src/node/core/replica/replica.ts',
        find: 'return sent !== undefined && this.#env.clock.now() - sent.at < ELECTION_TICKS_MIN * TICK_MS;',
        replace: 'return sent !== undefined;',
      },
    ],
    catchers: [
      test(
        'test/node/core/replica/replica.test.ts',
        'ends with a stall, even if answers from before it are read first',
      ),
    ],
  },
  {
    row: 35,
    name: 'a read is confirmed by one reply less than a quorum',
    why: 'A deposed leader that still reaches a minority serves stale reads.',
    edits: [
      {
        file: 'src/raft/core/leadership.ts',
        find: 'return this.#tracker.quorum(this.#round, (member) => member.round);',
        replace:
          'const rounds = [this.#round, ...this.#tracker.others.map((member) => member.round)].sort((a, b) => b - a);\n    return rounds[Math.max(0, Math.floor(rounds.length / 2) - 1)]!;',
      },
    ],
    catchers: [test('test/raft/core/classic.test.ts', 'row 35: a read needs replies of a full quorum')],
  },
];
