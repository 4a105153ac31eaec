/**
 * Configuration changes: derives the next configuration from the current one.
 *
 * A change of one voter may be made in one step, because any majority of the old voters overlaps with any majority of
 * the new ones. Other changes go through a joint configuration, in which both halves must agree (Raft §6, thesis §4).
 *
 * All functions are pure. The leader calls them before it proposes a change, and every node when it applies the change,
 * with the same result.
 *
 * Invariants:
 * - there is always at least one voter;
 * - a joint configuration is left before the next change;
 * - a simple change adds or removes at most one voter.
 */
import { unreachable } from '../../base/assert.ts';
import { PolarisError } from '../../base/errors.ts';
import { MEMBERS_MAX } from '../../base/limits.ts';
import type { NodeId } from '../../base/types.ts';
import { checked, isJoint, sorted } from './configuration.ts';
import type { ConfChange, Configuration } from './types.ts';

type Changes = ConfChange['changes'];

/** The change that leaves a joint configuration. */
export const LEAVE_JOINT: ConfChange = { transition: 'auto', changes: [] };

/** Applies a change. @throws PolarisError BAD_MEMBERSHIP. */
export function changed(configuration: Configuration, change: ConfChange): Configuration {
  const { transition, changes } = change;
  if (changes.length === 0) return leaveJoint(configuration);
  if (transition === 'auto' && changes.length === 1) return simple(configuration, changes);
  return enterJoint(configuration, changes, transition !== 'joint-explicit');
}

/** Applies a change of at most one voter in one step. @throws PolarisError BAD_MEMBERSHIP. */
export function simple(configuration: Configuration, changes: Changes): Configuration {
  if (isJoint(configuration)) refuse('an earlier change is not finished: the joint configuration must be left first');
  const next = apply(configuration, changes);
  const before = configuration.voters;
  const differing =
    before.filter((id) => !next.voters.includes(id)).length + next.voters.filter((id) => !before.includes(id)).length;
  if (differing > 1) refuse(`${differing} voters change, which needs a joint configuration`);
  return next;
}

/**
 * The current voters become the outgoing half; the changes define the incoming one. @throws PolarisError
 * BAD_MEMBERSHIP.
 */
export function enterJoint(configuration: Configuration, changes: Changes, autoLeave: boolean): Configuration {
  if (isJoint(configuration)) refuse('the joint configuration must be left first');
  if (configuration.voters.length === 0) refuse('there are no voters');
  return apply({ ...configuration, votersOutgoing: configuration.voters, autoLeave }, changes);
}

/** Leaves the joint configuration: only the incoming half remains. @throws PolarisError BAD_MEMBERSHIP. */
export function leaveJoint(configuration: Configuration): Configuration {
  if (!isJoint(configuration)) refuse('there are no changes, and no joint configuration to leave');
  const { voters, learners, learnersNext } = configuration;
  return checked({
    voters,
    votersOutgoing: [],
    learners: sorted([...learners, ...learnersNext]),
    learnersNext: [],
    autoLeave: false,
  });
}

/** A configuration being edited. All operations are idempotent. */
class Draft {
  readonly voters: Set<NodeId>;
  readonly votersOutgoing: Set<NodeId>;
  readonly learners: Set<NodeId>;
  readonly learnersNext: Set<NodeId>;

  constructor(configuration: Configuration) {
    this.voters = new Set(configuration.voters);
    this.votersOutgoing = new Set(configuration.votersOutgoing);
    this.learners = new Set(configuration.learners);
    this.learnersNext = new Set(configuration.learnersNext);
  }

  addVoter(id: NodeId): void {
    this.remove(id);
    this.voters.add(id);
  }

  /** A voter of the outgoing half becomes a learner only when the joint configuration is left. */
  addLearner(id: NodeId): void {
    this.remove(id);
    if (this.votersOutgoing.has(id)) this.learnersNext.add(id);
    else this.learners.add(id);
  }

  remove(id: NodeId): void {
    this.voters.delete(id);
    this.learners.delete(id);
    this.learnersNext.delete(id);
  }
}

function apply(configuration: Configuration, changes: Changes): Configuration {
  const draft = new Draft(configuration);
  for (const { kind, id } of changes) {
    if (id === '') refuse('the id of a member is empty');
    switch (kind) {
      case 'add-voter':
        draft.addVoter(id);
        break;
      case 'add-learner':
        draft.addLearner(id);
        break;
      case 'remove':
        draft.remove(id);
        break;
      default:
        unreachable(kind);
    }
  }
  if (draft.voters.size === 0) refuse('the cluster would have no voters');
  const memberCount = draft.voters.size + draft.learners.size;
  if (memberCount > MEMBERS_MAX) {
    refuse(`the cluster would have ${memberCount} members, and the limit is ${MEMBERS_MAX}`);
  }
  return checked({
    voters: sorted(draft.voters),
    votersOutgoing: configuration.votersOutgoing,
    learners: sorted(draft.learners),
    learnersNext: sorted(draft.learnersNext),
    autoLeave: configuration.autoLeave,
  });
}

function refuse(why: string): never {
  throw new PolarisError('BAD_MEMBERSHIP', why);
}
