/**
 * Properties that must hold for any input.
 */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { createPrng } from '../../../src/base/prng.ts';
import type { NodeId } from '../../../src/base/types.ts';
import { configurationOf } from '../../../src/raft/core/configuration.ts';
import { acceptAppend } from '../../../src/raft/core/follower.ts';
import { RaftLog } from '../../../src/raft/core/log.ts';
import { SNAPSHOT_LOST_TICKS } from '../../../src/raft/core/progress.ts';
import { quorumReached, voteResult } from '../../../src/raft/core/quorum.ts';
import type { Entry } from '../../../src/raft/core/types.ts';
import { logMatching } from '../../support/raft-invariants.ts';
import { Cluster, ELECTION_TICKS_MAX, entry, randomEvent, snapshotAt } from './network.ts';

const VOTERS: readonly NodeId[] = ['a', 'b', 'c', 'd', 'e', 'f', 'g'];

function subsetsOf<T>(items: readonly T[]): T[][] {
  const [first, ...rest] = items;
  if (first === undefined) return [[]];
  return subsetsOf(rest).flatMap((subset) => [subset, [first, ...subset]]);
}

/** The definition: a quorum is any set of more than half of the voters. */
function quorumsOf(voters: readonly NodeId[]): NodeId[][] {
  return subsetsOf(voters).filter((subset) => subset.length * 2 > voters.length);
}

test('the index of a majority is the largest that all members of some quorum have reached', () => {
  fc.assert(
    fc.property(fc.array(fc.nat(20), { minLength: 1, maxLength: 7 }), (reached) => {
      const voters = VOTERS.slice(0, reached.length);
      const of = (id: NodeId): number => reached[voters.indexOf(id)]!;
      const expected = Math.max(...quorumsOf(voters).map((quorum) => Math.min(...quorum.map(of))));
      expect(quorumReached(configurationOf(voters), of)).toBe(expected);
    }),
  );
});

test('a vote is won when a quorum granted it, and lost when no quorum can grant it any more', () => {
  const answers = fc.array(fc.constantFrom(true, false, undefined), { minLength: 1, maxLength: 7 });
  fc.assert(
    fc.property(answers, (votes) => {
      const voters = VOTERS.slice(0, votes.length);
      const map = new Map(voters.flatMap((id, i) => (votes[i] === undefined ? [] : [[id, votes[i]] as const])));
      map.set('non-member', true);
      const quorums = quorumsOf(voters);
      const won = quorums.some((quorum) => quorum.every((id) => map.get(id) === true));
      const open = quorums.some((quorum) => quorum.every((id) => map.get(id) !== false));
      expect(voteResult(configurationOf(voters), map)).toBe(won ? 'won' : open ? 'pending' : 'lost');
    }),
  );
});

/** Non-decreasing terms, as in a log. */
function logOf(steps: readonly number[]): Entry[] {
  let term = 1;
  return steps.map((step, position) => {
    term += step;
    return entry(term, position + 2);
  });
}

function open(entries: readonly Entry[], commit: number): RaftLog {
  return new RaftLog({ hardState: { term: 99, vote: null, commit }, snapshot: snapshotAt(1, 1, ['a']), entries });
}

test('findConflictByTerm finds the same index as a linear search', () => {
  fc.assert(
    fc.property(fc.array(fc.nat(2), { maxLength: 30 }), fc.nat(35), fc.nat(60), (steps, index, term) => {
      const log = open(logOf(steps), 1);
      let walk = Math.min(index, log.lastIndex);
      while (walk >= 1 && log.termAt(walk)! > term) walk--;
      expect(log.findConflictByTerm(index, term)).toBe(walk);
    }),
  );
});

test("after any sequence of appends from one leader, with late and duplicate ones, the follower's log matches as far as it reports", () => {
  const step = fc.constantFrom(0, 0, 0, 1, 2);
  const append = fc.record({ prev: fc.nat(20), count: fc.nat(6), commit: fc.nat(22) });
  const input = fc.record({
    shared: fc.array(step, { maxLength: 8 }),
    leaders: fc.array(step, { maxLength: 12 }),
    followers: fc.array(step, { maxLength: 12 }),
    appends: fc.array(append, { maxLength: 25 }),
  });
  fc.assert(
    fc.property(input, ({ shared, leaders, followers, appends }) => {
      const leader = logOf([...shared, ...leaders]);
      // The follower's log differs from the leader's after some index, at or after which nothing is committed.
      const own = logOf(shared);
      const partedTerm = (own.at(-1)?.term ?? 1) + 50;
      for (const position of followers.keys()) own.push(entry(partedTerm, shared.length + 2 + position));
      const log = open(own, 1);
      let proven = 1;
      for (const { prev, count, commit } of appends) {
        const prevIndex = 1 + Math.min(prev, leader.length);
        const prevTerm = prevIndex === 1 ? 1 : leader[prevIndex - 2]!.term;
        const entries = leader.slice(prevIndex - 1, prevIndex - 1 + count);
        const before = log.commit;
        const answer = acceptAppend(log, {
          type: 'append',
          from: 'b',
          to: 'a',
          term: 99,
          prevIndex,
          prevTerm,
          entries,
          commit: Math.min(commit, leader.length + 1),
        });
        if (!answer.rejected) proven = Math.max(proven, answer.index);
        expect(log.commit).toBeGreaterThanOrEqual(before);
        expect(log.commit).toBeLessThanOrEqual(proven);
        // The index known to match never decreases.
        for (let index = 2; index <= proven; index++) expect(log.termAt(index)).toBe(leader[index - 2]!.term);
        const mine = { id: 'a', entries: log.slice(2, log.lastIndex, Number.POSITIVE_INFINITY) };
        expect(logMatching(mine, { id: 'b', entries: leader })).toBeNull();
      }
    }),
  );
});

/** Ends all faults and advances time: the cluster must recover and agree. */
function heal(cluster: Cluster): void {
  cluster.isolated.clear();
  for (const id of cluster.voters) if (!cluster.node(id).up) cluster.restart(id);
  // Long enough for a lost snapshot to be detected.
  cluster.run(SNAPSHOT_LOST_TICKS + 4 * ELECTION_TICKS_MAX);
  const leader = cluster.leader();
  expect(leader).not.toBeNull();
  cluster.propose(leader!, 'last');
  const read = cluster.read(leader!);
  cluster.run(20);
  const applied = cluster.node(leader!).applied;
  expect(applied.at(-1)).toBe('last');
  expect(cluster.node(leader!).reads.some(({ id }) => id === read)).toBe(true);
  for (const id of cluster.voters) expect(cluster.node(id).applied).toEqual(applied);
}

test('under any schedule of loss, reordering, duplicates, crashes and compaction the safety properties hold, no read is stale, and a healed cluster agrees', () => {
  let terms = 0;
  let committed = 0;
  let reads = 0;
  for (let seed = 1; seed <= 100; seed++) {
    const prng = createPrng(seed);
    const cluster = new Cluster({ voters: VOTERS.slice(0, 2 * prng.integer(1, 3) + 1), seed });
    try {
      for (let event = 0; event < 2_500; event++) {
        randomEvent(cluster, prng, `${seed}.${event}`);
        if (event % 20 === 0) cluster.checkLogs();
      }
      heal(cluster);
      cluster.checkLogs();
    } catch (error) {
      throw new Error(`seed ${seed}`, { cause: error });
    }
    terms += cluster.leaders.size;
    committed += cluster.history.size;
    reads += cluster.readsServed;
  }
  // The schedules must have committed something, or they prove nothing.
  expect(terms).toBeGreaterThan(150);
  expect(committed).toBeGreaterThan(1_500);
  expect(reads).toBeGreaterThan(250);
});
