/**
 * Finds nodes of another cluster behind the addresses that should be those of this one, as when old voters start again after a restore.
 */
import { PolarisError } from '../../base/errors.ts';
import type { Address } from '../../base/types.ts';
import type { Settings } from '../../node/config.ts';
import type { ClusterStatus, ForeignNode } from '../../protocol/api/cluster.ts';
import { connect } from '../terminal/command.ts';
import type { CliIo } from '../terminal/io.ts';

/** Most of these addresses have no node, and one that drops packets must not delay the diagnosis. */
const ANSWER_MS = 1_500;

/** Asks each of several `--url`, and the address of each member without a connection. */
export async function withForeignNodes(io: CliIo, settings: Settings, status: ClusterStatus): Promise<ClusterStatus> {
  if (status.id === null) return status;
  const urls = settings.url ?? [];
  const addresses = new Set([
    ...(urls.length > 1 ? urls.map((url) => url.replace(/^\w+:\/\/|\/+$/g, '')) : []),
    ...status.members.flatMap(({ address, unreachableSince }) => (unreachableSince === undefined ? [] : address)),
  ]);
  const found = await Promise.all([...addresses].map((address) => foreignNodeAt(io, settings, address, status.id)));
  const all = [...found.filter((node) => node !== null), ...(status.foreignNodes ?? [])];
  return { ...status, foreignNodes: [...new Map(all.map((node) => [node.id, node])).values()] };
}

async function foreignNodeAt(
  io: CliIo,
  settings: Settings,
  at: Address,
  own: ClusterStatus['id'],
): Promise<ForeignNode | null> {
  const signal = AbortSignal.timeout(ANSWER_MS);
  try {
    const client = await connect(io, settings, at);
    const { id: cluster, protocol } = await client.cluster({ signal });
    if (cluster === null || cluster === own) return null;
    const { id, address } = await client.node();
    return { id, address, role: protocol === null ? 'worker' : 'voter', cluster };
  } catch (thrown) {
    if (signal.aborted || thrown instanceof PolarisError) return null;
    throw thrown;
  }
}
