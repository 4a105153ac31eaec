/**
 * Mutants of snapshots and compaction.
 */
import { type Mutant, test } from './mutant.ts';

export const SNAPSHOTS: readonly Mutant[] = [
  {
    row: 14,
    name: 'an entry at the index of a snapshot is kept, regardless of its term',
    why: 'The follower rejects all entries after the snapshot, and gets the same snapshot forever.',
    edits: [
      {
        file: 'src/raft/core/follower.ts',
        find: 'if (log.matches(index, term)) log.commitTo(index);',
        replace: 'if (log.termAt(index) !== null) log.commitTo(index);',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 14: a conflicting entry at the index of a snapshot is replaced with the whole log, and replication continues',
      ),
    ],
  },
  {
    row: 15,
    name: 'a write that was in flight when a snapshot arrived counts for the new log',
    why: 'Entries are acknowledged that are not on disk.',
    edits: [
      {
        file: 'src/raft/core/log.ts',
        find: 'if (this.#writing !== null) this.#writing = { through: 0, snapshot: null };',
        replace: 'if (this.#writing !== null) this.#writing = { through: index, snapshot };',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 15: a write that was in flight when a snapshot arrived makes nothing durable',
      ),
    ],
  },
  {
    row: 16,
    name: 'the log is compacted while a snapshot is being sent',
    why: 'The snapshot is outdated when it arrives; under load the follower never catches up.',
    edits: [
      {
        file: 'src/raft/core/leadership.ts',
        find: 'if (snapshotIndex !== null) keepFrom = Math.min(keepFrom, snapshotIndex + 1);',
        replace: 'if (snapshotIndex === 0) keepFrom = 0;',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic.test.ts',
        'row 16: compaction keeps the entries after a snapshot that is being sent',
      ),
    ],
  },
  {
    row: 17,
    name: 'a member without acknowledged entries gets no snapshot',
    why: 'A learner that was unreachable when it was added needs compacted entries, and waits forever.',
    edits: [
      {
        file: 'src/raft/core/leadership.ts',
        find: 'const { snapshot } = this.#log;',
        replace: 'if (member.match === 0) return member.sent(0, 0, 0);\n      const { snapshot } = this.#log;',
      },
    ],
    catchers: [
      test(
        'test/raft/core/classic-membership.test.ts',
        'row 17: a learner that was unreachable when it was added catches up after the log was compacted',
      ),
    ],
  },
  {
    row: 34,
    name: 'a lost snapshot is never detected',
    why: 'One failure stops the replication to this follower forever.',
    edits: [
      {
        file: 'src/raft/core/progress.ts',
        find: "if (this.state === 'snapshot' && this.#snapshotTicks >= SNAPSHOT_LOST_TICKS)",
        replace: 'if (this.#snapshotTicks === Number.POSITIVE_INFINITY)',
      },
    ],
    catchers: [
      test('test/raft/core/paper.test.ts', 'a lost snapshot is detected within a bounded time and sent again'),
    ],
  },
  {
    row: 34,
    name: 'a lost probe is never sent again',
    why: 'One lost message stops the replication to this follower forever.',
    edits: [
      { file: 'src/raft/core/progress.ts', find: "if (this.state === 'probe') this.#probeSent = false;", replace: '' },
    ],
    catchers: [
      test(
        'test/raft/core/classic-membership.test.ts',
        'row 17: a learner that was unreachable when it was added catches up after the log was compacted',
      ),
    ],
  },
];
