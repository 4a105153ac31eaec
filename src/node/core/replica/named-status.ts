/**
 * Translates the member ids in the Raft core's status to node ids (membership/member-id.ts). The result is unambiguous,
 * because a configuration has at most one member per node id.
 */
import type { NodeId } from '../../../base/types.ts';
import type { BasicStatus, RaftStatus } from '../../../raft/core/types.ts';
import { nodeIdOf } from '../membership/member-id.ts';

/** The part of the status that is cheap enough to read in every turn. */
export type NamedBasicStatus = Pick<BasicStatus, 'role' | 'term' | 'commit' | 'leader' | 'voters'>;

export function namedBasicStatus({ role, term, commit, leader, voters }: BasicStatus): NamedBasicStatus {
  return { role, term, commit, leader: leader && nodeIdOf(leader), voters: voters.map(nodeIdOf) };
}

export function namedStatus(status: RaftStatus): RaftStatus {
  const { id, vote, transferee, configuration, match, progress } = status;
  const { voters, votersOutgoing, learners, learnersNext, autoLeave } = configuration;
  return {
    ...status,
    ...namedBasicStatus(status),
    id: nodeIdOf(id),
    vote: vote && nodeIdOf(vote),
    transferee: transferee && nodeIdOf(transferee),
    configuration: {
      voters: voters.map(nodeIdOf),
      votersOutgoing: votersOutgoing.map(nodeIdOf),
      learners: learners.map(nodeIdOf),
      learnersNext: learnersNext.map(nodeIdOf),
      autoLeave,
    },
    match: byNodeId(match),
    progress: byNodeId(progress),
  };
}

function byNodeId<T>(values: ReadonlyMap<NodeId, T>): ReadonlyMap<NodeId, T> {
  return new Map([...values].map(([memberId, value]) => [nodeIdOf(memberId), value]));
}
