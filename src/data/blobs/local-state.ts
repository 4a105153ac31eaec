/**
 * Reads from the state machine of this node: without waiting, and possibly stale.
 */

import type { NodeApi } from '../../protocol/interfaces/node-api.ts';
import type { StateView } from '../../state/model/views.ts';

/**
 * @throws PolarisError NO_LEADER on a node with the role worker, and before the cluster is formed: they have no state.
 */
export function readLocalState<T>(api: Pick<NodeApi, 'read'>, look: (table: StateView) => T): Promise<T> {
  return new Promise((resolve, reject) => {
    api.read('local', look, (result) => (result.ok ? resolve(result.value) : reject(result.error)));
  });
}
