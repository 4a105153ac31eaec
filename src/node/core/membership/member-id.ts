/**
 * Member ids: the names by which the Raft core identifies nodes.
 *
 * A node's first data directory has the node id as its member id. If that member is removed, a node may join again
 * under the same id with an empty disk. It is then a *replacement*, whose member id also names its data directory. So
 * its votes and acknowledgements never count for the former member, even at a voter that has not applied the removal
 * yet.
 */
import type { InstanceId, NodeId } from '../../../base/types.ts';
import type { Hello } from '../../../protocol/wire/messages.ts';

/** Separates the node id from the instance id. A node id cannot contain this character. */
const SEPARATOR = '~';
/**
 * The length of the instance id's random prefix in a member id. It suffices to tell one node's few data directories
 * apart.
 */
const INSTANCE_CHARACTERS = 8;

export function replacementId(id: NodeId, instanceId: InstanceId): NodeId {
  return `${id}${SEPARATOR}${instanceId.slice(0, INSTANCE_CHARACTERS)}`;
}

export function nodeIdOf(memberId: NodeId): NodeId {
  const end = memberId.indexOf(SEPARATOR);
  return end < 0 ? memberId : memberId.slice(0, end);
}

export function isReplacementId(memberId: NodeId): boolean {
  return memberId.includes(SEPARATOR);
}

/**
 * Whether the peer is a replacement. The format of the hello is frozen, so this is encoded as the otherwise unused
 * combination of `joining` and a cluster id.
 */
export function isReplacement({ joining, clusterId }: Hello): boolean {
  return joining && clusterId !== null;
}

export function wantsToJoin({ joining, clusterId }: Hello): boolean {
  return joining && clusterId === null;
}

export function memberIdOf(hello: Hello): NodeId {
  return isReplacement(hello) ? replacementId(hello.nodeId, hello.instanceId) : hello.nodeId;
}
