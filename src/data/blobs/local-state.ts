/**
 * Reads and changes the state machine of this node through promises. A read does not wait, and may be stale.
 */

import type { LogIndex } from '../../base/types.ts';
import type { NodeApi } from '../../protocol/interfaces/node-api.ts';
import type { Change } from '../../state/commands/table.ts';
import type { Outcome } from '../../state/model/outcomes.ts';
import type { StateView } from '../../state/model/views.ts';

/**
 * @throws PolarisError NO_LEADER on a node with the role worker, and before the cluster is formed: they have no state.
 */
export function readLocalState<T>(api: Pick<NodeApi, 'read'>, look: (table: StateView) => T): Promise<T> {
  return new Promise((resolve, reject) => {
    api.read('local', look, (result) => (result.ok ? resolve(result.value) : reject(result.error)));
  });
}

export function appliedIndexOf(api: Pick<NodeApi, 'read'>): Promise<LogIndex> {
  return readLocalState(api, ({ appliedIndex }) => appliedIndex);
}

export function propose(api: Pick<NodeApi, 'change'>, change: Change): Promise<Outcome> {
  return new Promise((resolve, reject) => {
    api.change(change, (result) => (result.ok ? resolve(result.value) : reject(result.error)));
  });
}
