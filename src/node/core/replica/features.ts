/**
 * Features: the protocol version that all members of the cluster know.
 *
 * Each node announces its version in its hello. The leader puts a newer version into effect only once every member, voter or
 * learner, has announced at least that version (`replica.ts`). A member that has not connected since this node started
 * counts as the oldest version, so a version can take effect late but not too early. Workers are not counted: they do not
 * read the log.
 */

import { PolarisError } from '../../../base/errors.ts';
import { MEMBERS_MAX } from '../../../base/limits.ts';
import { setBounded } from '../../../base/maps.ts';
import { PROTOCOL, PROTOCOL_MIN } from '../../../base/protocol.ts';
import type { NodeId } from '../../../base/types.ts';
import type { Hello } from '../../../protocol/wire/messages.ts';

/** Nodes whose version is remembered: all members, and as many that were removed or never joined. */
export const ANNOUNCED_MAX = 2 * MEMBERS_MAX;

export class Features {
  readonly #id: NodeId;
  readonly #own: number;
  /** The version that each node announced last, the latest last. It stays when the node disconnects. */
  readonly #announced = new Map<NodeId, number>();

  constructor(id: NodeId, own = PROTOCOL) {
    this.#id = id;
    this.#own = own;
  }

  announced({ nodeId, protocol, role }: Pick<Hello, 'nodeId' | 'protocol' | 'role'>): void {
    if (role !== 'voter') return;
    setBounded(this.#announced, nodeId, protocol, ANNOUNCED_MAX);
  }

  /** The lowest version of these members and of this node. */
  level(members: readonly NodeId[]): number {
    return Math.min(this.#own, ...members.map((id) => this.versionOf(id) ?? PROTOCOL_MIN));
  }

  /**
   * Why a version is not in effect on this node. Only a member that has announced an older one needs an upgrade. Otherwise the
   * node or its cluster is starting, and the answer is a 503, which clients and proxies repeat.
   */
  refusal(members: readonly NodeId[], version: number): PolarisError {
    for (const id of [this.#id, ...members]) {
      const known = this.versionOf(id);
      if (known === undefined || known >= version) continue;
      return new PolarisError('NOT_UNDERSTOOD', `member ${id} knows only protocol version ${known}: upgrade it first`);
    }
    const silent = members.find((id) => this.versionOf(id) === undefined);
    const why = silent === undefined ? `${this.#id} is starting` : `member ${silent} has not connected to ${this.#id}`;
    return new PolarisError('OVERLOADED', `${why}, and protocol version ${version} is not in effect yet; try again`);
  }

  /** Undefined for a node that has not connected since this one started. */
  versionOf(id: NodeId): number | undefined {
    return id === this.#id ? this.#own : this.#announced.get(id);
  }
}
