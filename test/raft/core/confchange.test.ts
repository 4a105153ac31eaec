/**
 * Configuration changes: the resulting configurations, and the overlap of adjacent quorums.
 */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import { PolarisError } from '../../../src/base/errors.ts';
import { MEMBERS_MAX } from '../../../src/base/limits.ts';
import type { NodeId } from '../../../src/base/types.ts';
import { changed, enterJoint, LEAVE_JOINT, leaveJoint, simple } from '../../../src/raft/core/confchange.ts';
import {
  checked,
  configurationOf,
  isJoint,
  membersOf,
  NO_MEMBERS,
  votersOf,
} from '../../../src/raft/core/configuration.ts';
import { quorumReached, voteResult } from '../../../src/raft/core/quorum.ts';
import type { ConfChange, Configuration } from '../../../src/raft/core/types.ts';
import { changeOf } from './network.ts';

const POOL: readonly NodeId[] = ['a', 'b', 'c', 'd', 'e'];
const ABC = configurationOf(['a', 'b', 'c']);

/** 'a b c && a b | learners | learners next', with '!' if it is left automatically. */
function show(configuration: Configuration): string {
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = configuration;
  const halves = votersOutgoing.length === 0 ? voters.join(' ') : `${voters.join(' ')} && ${votersOutgoing.join(' ')}`;
  const rest = [learners, learnersNext].map((ids) => ids.join(' ')).join(' | ');
  return `${halves} | ${rest}${autoLeave ? ' !' : ''}`.replace(/[ |]+(?=!?$)/, autoLeave ? ' ' : '').trim();
}

function refusal(act: () => unknown): string {
  try {
    act();
  } catch (error) {
    if (error instanceof PolarisError && error.code === 'BAD_MEMBERSHIP') return error.detail;
    throw error;
  }
  return 'accepted';
}

describe('a change of one voter is made in one step', () => {
  test.each<[string[], string]>([
    [['add-voter d'], 'a b c d'],
    [['remove c'], 'a b'],
    [['remove z'], 'a b c'],
    [['add-voter a'], 'a b c'],
    [['add-learner d'], 'a b c | d'],
    [['add-learner c'], 'a b | c'],
  ])('%j makes %s', (changes, expected) => {
    expect(show(changed(ABC, changeOf(changes)))).toBe(expected);
  });

  test('a promoted learner is removed from the learners', () => {
    expect(show(changed(configurationOf(['a'], ['b']), changeOf(['add-voter b'])))).toBe('a b');
  });

  test('any number of learners may change with it', () => {
    const { changes } = changeOf(['add-learner d', 'add-learner e', 'remove c']);
    expect(show(simple(ABC, changes))).toBe('a b | d e');
  });

  test('a second voter is rejected', () => {
    const { changes } = changeOf(['add-voter d', 'remove a']);
    expect(refusal(() => simple(ABC, changes))).toContain('2 voters change');
  });
});

describe('several changes go through a joint configuration', () => {
  test.each<[string[], ConfChange['transition'], string]>([
    [['add-voter d', 'remove a'], 'auto', 'b c d && a b c !'],
    [['add-voter d'], 'joint-implicit', 'a b c d && a b c !'],
    [['add-voter d'], 'joint-explicit', 'a b c d && a b c'],
    [['remove a', 'remove b', 'remove c', 'add-voter d'], 'auto', 'd && a b c !'],
    [['add-learner c', 'add-learner d'], 'joint-explicit', 'a b && a b c | d | c'],
  ])('%j with %s makes %s', (changes, transition, expected) => {
    expect(show(changed(ABC, changeOf(changes, transition)))).toBe(expected);
  });

  test('voters that were demoted become learners when it is left', () => {
    const joint = changed(ABC, changeOf(['add-learner c', 'add-learner d'], 'joint-explicit'));
    expect(show(leaveJoint(joint))).toBe('a b | c d');
  });

  test('a voter that is to become a learner can be made a voter again, or removed', () => {
    const { changes } = changeOf(['add-learner c', 'add-voter c']);
    expect(show(enterJoint(ABC, changes, false))).toBe('a b c && a b c');
    const removed = changeOf(['add-learner c', 'remove c']);
    expect(show(leaveJoint(enterJoint(ABC, removed.changes, false)))).toBe('a b');
  });
});

test('an invalid change is rejected with a reason', () => {
  const joint = enterJoint(ABC, changeOf(['add-voter d']).changes, true);
  const crowd = Array.from({ length: MEMBERS_MAX }, (_, position) => `add-learner n${position}`);
  expect([
    refusal(() => changed(configurationOf(['a']), changeOf(['remove a']))),
    refusal(() => changed(configurationOf(['a']), changeOf(['add-learner a']))),
    refusal(() => changed(ABC, LEAVE_JOINT)),
    refusal(() => changed(joint, changeOf(['add-voter e']))),
    refusal(() => changed(joint, changeOf(['add-voter e'], 'joint-implicit'))),
    refusal(() => changed(NO_MEMBERS, changeOf(['add-voter a', 'add-voter b']))),
    refusal(() => changed(ABC, { transition: 'auto', changes: [{ kind: 'remove', id: '' }] })),
    refusal(() => changed(ABC, changeOf(crowd))),
  ]).toEqual([
    'the cluster would have no voters',
    'the cluster would have no voters',
    'there are no changes, and no joint configuration to leave',
    'an earlier change is not finished: the joint configuration must be left first',
    'the joint configuration must be left first',
    'there are no voters',
    'the id of a member is empty',
    `the cluster would have ${MEMBERS_MAX + 3} members, and the limit is ${MEMBERS_MAX}`,
  ]);
});

test('an inconsistent configuration fails an assertion', () => {
  const broken: Partial<Configuration>[] = [
    { voters: ['b', 'a'] },
    { voters: ['a', 'a'] },
    { learners: ['a'] },
    { learnersNext: ['b'] },
    { autoLeave: true },
    { voters: [], votersOutgoing: ['a'] },
  ];
  for (const part of broken) expect(() => checked({ ...ABC, ...part }), JSON.stringify(part)).toThrow();
});

function subsetsOf<T>(items: readonly T[]): T[][] {
  const [first, ...rest] = items;
  if (first === undefined) return [[]];
  return subsetsOf(rest).flatMap((subset) => [subset, [first, ...subset]]);
}

/** The definition: a majority of both halves. */
function isQuorum(configuration: Configuration, ids: readonly NodeId[]): boolean {
  const halves = [configuration.voters, configuration.votersOutgoing].filter((half) => half.length > 0);
  return halves.every((half) => 2 * half.filter((id) => ids.includes(id)).length > half.length);
}

const id = fc.constantFrom(...POOL);
const kind = fc.constantFrom('add-voter' as const, 'add-learner' as const, 'remove' as const);
const transition = fc.constantFrom('auto' as const, 'joint-implicit' as const, 'joint-explicit' as const);
const change: fc.Arbitrary<ConfChange> = fc.record({
  transition,
  changes: fc.array(fc.record({ kind, id }), { maxLength: 6 }),
});
const voters = fc.uniqueArray(id, { minLength: 1 });

/** The sequence of configurations that results from the changes. Rejected changes are skipped. */
function configurationsFrom(start: readonly NodeId[], changes: readonly ConfChange[]): Configuration[] {
  const way = [configurationOf(start)];
  for (const one of changes) {
    const last = way.at(-1)!;
    if (refusal(() => changed(last, one)) === 'accepted') way.push(changed(last, one));
  }
  return way;
}

test('any two quorums of adjacent configurations share a voter, and every configuration keeps its invariants', () => {
  let joint = 0;
  fc.assert(
    fc.property(voters, fc.array(change, { maxLength: 6 }), (start, changes) => {
      const way = configurationsFrom(start, changes);
      for (const [position, next] of way.entries()) {
        checked(next);
        expect(next.voters.length).toBeGreaterThan(0);
        if (isJoint(next)) joint++;
        const before = way[Math.max(0, position - 1)]!;
        const quorums = subsetsOf(membersOf(before)).filter((ids) => isQuorum(before, ids));
        for (const quorum of quorums) {
          const others = votersOf(next).filter((one) => !quorum.includes(one));
          // If the remaining voters were a quorum of the adjacent configuration, both could decide independently.
          expect(isQuorum(next, others)).toBe(false);
        }
      }
    }),
    { numRuns: 100 },
  );
  expect(joint).toBeGreaterThan(50);
});

test('in a joint configuration, commit index and vote result need a quorum of both halves', () => {
  const reached = fc.array(fc.nat(9), { minLength: POOL.length, maxLength: POOL.length });
  const vote = fc.constantFrom(true, false, undefined);
  const votes = fc.array(vote, { minLength: POOL.length, maxLength: POOL.length });
  fc.assert(
    fc.property(voters, fc.uniqueArray(id), reached, votes, (incoming, outgoing, numbers, answers) => {
      const halves = { voters: [...incoming].sort(), votersOutgoing: [...outgoing].sort() };
      const configuration = checked({ ...NO_MEMBERS, ...halves });
      const quorums = subsetsOf(POOL).filter((ids) => isQuorum(configuration, ids));
      const of = (one: NodeId): number => numbers[POOL.indexOf(one)]!;
      const expected = Math.max(...quorums.map((ids) => Math.min(...ids.map(of))));
      expect(quorumReached(configuration, of)).toBe(expected);
      const voteOf = (one: NodeId): boolean | undefined => answers[POOL.indexOf(one)];
      const map = new Map(
        POOL.flatMap((one) => (voteOf(one) === undefined ? [] : [[one, voteOf(one) === true] as const])),
      );
      const won = quorums.some((ids) => ids.every((one) => voteOf(one) === true));
      const open = quorums.some((ids) => ids.every((one) => voteOf(one) !== false));
      expect(voteResult(configuration, map)).toBe(won ? 'won' : open ? 'pending' : 'lost');
    }),
  );
});
