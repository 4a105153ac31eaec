/**
 * Job types that workers have and cannot load, as a text for submits and waiting jobs.
 */
import { BROKEN_REASON_MAX, CANDIDATES_MAX } from '../../base/limits.ts';
import type { NodeId } from '../../base/types.ts';
import type { NodeApi } from '../../protocol/interfaces/node-api.ts';
import type { BrokenType } from '../../state/model/job-type.ts';
import { clipText } from '../../state/model/text.ts';

/** Which nodes cannot load the job type, and why. Null when there are none, or this node does not lead. */
export function loadFailures(api: NodeApi, name: string): string | null {
  const broken = new Map<NodeId, readonly BrokenType[]>(
    (api.workers() ?? []).map(({ id, types }) => [id, types?.broken ?? []]),
  );
  // A leader without slots is no worker.
  if (api.leads()) broken.set(api.id, api.brokenTypes);
  // Usually all nodes have the same reason.
  const nodesOf = new Map<string, NodeId[]>();
  for (const [id, types] of broken) {
    const reason = types.find((type) => type.name === name)?.reason;
    if (reason === undefined) continue;
    const text = clipText(reason, BROKEN_REASON_MAX);
    nodesOf.set(text, [...(nodesOf.get(text) ?? []), id]);
  }
  if (nodesOf.size === 0) return null;
  const texts = [...nodesOf]
    .slice(0, CANDIDATES_MAX)
    .map(([reason, ids]) => `${listed(ids)} cannot load it: ${reason}`);
  return texts.join('; ');
}

function listed(ids: readonly NodeId[]): string {
  const more = ids.length - CANDIDATES_MAX;
  return ids.slice(0, CANDIDATES_MAX).join(', ') + (more > 0 ? ` and ${more} more` : '');
}
