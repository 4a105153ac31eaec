/**
 * Remembers the nodes of other clusters that this node has refused, so that `polaris doctor` can name them. After a restore, the
 * nodes of the old cluster keep dialling the addresses of the new one.
 */

import { setBounded } from '../../../base/maps.ts';
import type { NodeId } from '../../../base/types.ts';
import type { ForeignNode } from '../../../protocol/api/cluster.ts';
import type { Hello } from '../../../protocol/wire/messages.ts';

/** A refused node dials again well within this time, so one that stays silent for longer was stopped. */
const REMEMBERED_MS = 10_000;
/** The newest nodes are kept. So many show the mistake, and the log names all. */
const REMEMBERED_NODES = 16;

export class ForeignNodes {
  readonly #refused = new Map<NodeId, { readonly node: ForeignNode; readonly at: number }>();

  refused({ nodeId: id, address, role, clusterId: cluster }: Hello, at: number): void {
    if (cluster === null) return;
    setBounded(this.#refused, id, { node: { id, address, role, cluster }, at }, REMEMBERED_NODES);
  }

  connected({ nodeId }: Hello): void {
    this.#refused.delete(nodeId);
  }

  list(now: number): readonly ForeignNode[] {
    return [...this.#refused.values()].filter(({ at }) => now - at < REMEMBERED_MS).map(({ node }) => node);
  }
}
