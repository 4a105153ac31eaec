/**
 * Configuration: the members of the cluster, as an immutable value.
 *
 * `confchange.ts` derives the next configuration. Snapshots contain it, so its lists are sorted: equal memberships have
 * equal bytes on all nodes.
 *
 * Invariants:
 * - a learner is not a voter in either half;
 * - `learnersNext` are voters of the outgoing half only;
 * - `learnersNext` and `autoLeave` are set only in a joint configuration.
 */
import { assert } from '../../base/assert.ts';
import type { NodeId } from '../../base/types.ts';
import type { Configuration } from './types.ts';

/** The configuration of a node before its first snapshot. It cannot vote or campaign. */
export const NO_MEMBERS: Configuration = {
  voters: [],
  votersOutgoing: [],
  learners: [],
  learnersNext: [],
  autoLeave: false,
};

/** Returns a configuration that is not joint. */
export function configurationOf(voters: readonly NodeId[], learners: readonly NodeId[] = []): Configuration {
  return checked({ ...NO_MEMBERS, voters: sorted(voters), learners: sorted(learners) });
}

export function sorted(ids: Iterable<NodeId>): readonly NodeId[] {
  return [...ids].sort();
}

/** Asserts the invariants and returns the configuration. */
export function checked(configuration: Configuration): Configuration {
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = configuration;
  for (const ids of [voters, votersOutgoing, learners, learnersNext]) {
    assert(
      ids.every((id, position) => position === 0 || ids[position - 1]! < id),
      'the ids of a configuration are sorted and unique',
    );
  }
  assert(voters.length > 0 || votersOutgoing.length === 0, 'a joint configuration has voters in both halves');
  assert(!learners.some((id) => voters.includes(id) || votersOutgoing.includes(id)), 'a learner is not a voter');
  const isStaged = learnersNext.every((id) => votersOutgoing.includes(id) && !voters.includes(id));
  assert(isStaged, 'learnersNext are voters of the outgoing half only');
  assert(isJoint(configuration) || !autoLeave, 'only a joint configuration can be left');
  return configuration;
}

export function isJoint(configuration: Configuration): boolean {
  return configuration.votersOutgoing.length > 0;
}

/** Returns true if the node votes in the incoming or the outgoing half of the configuration. */
export function isVoter(configuration: Configuration, id: NodeId): boolean {
  return configuration.voters.includes(id) || configuration.votersOutgoing.includes(id);
}

export function isMember(configuration: Configuration, id: NodeId): boolean {
  return isVoter(configuration, id) || configuration.learners.includes(id);
}

/** Returns the voters of both halves. They are sorted, so that all nodes iterate in the same order. */
export function votersOf(configuration: Configuration): readonly NodeId[] {
  if (!isJoint(configuration)) return configuration.voters;
  return sorted(new Set([...configuration.voters, ...configuration.votersOutgoing]));
}

export function membersOf(configuration: Configuration): readonly NodeId[] {
  return sorted([...votersOf(configuration), ...configuration.learners]);
}
