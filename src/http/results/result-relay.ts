/**
 * Relays results through nodes without a replica: the leader sends the complete response, and this node streams it on.
 *
 * Only the replicated state knows the blobs of a result, and a job may have thousands of them. So a worker node, which
 * reads the blobs of datasets and inputs itself, asks the leader for the bytes of a result.
 *
 * Invariants: relays are bounded (request-pools.ts); the client's speed bounds what is read from the leader; if the
 * leader's response breaks off, so does this one.
 */
import type { FastifyReply } from 'fastify';
import { RESULT_WAIT_MS } from '../../base/limits.ts';
import type { OpenResults } from '../datasets/dataset-context.ts';
import type { DataContext, RouteCall } from '../request/context.ts';
import { onLeader } from '../request/forward.ts';
import { whileConnected } from '../request/long-poll-limiter.ts';

interface RelayContext extends DataContext {
  readonly open: Pick<OpenResults, 'relayed'>;
}

/** Runs `handle` on a node with a replica; any other relays the answer. @throws PolarisError OVERLOADED, NO_LEADER */
export async function onReplica(
  call: RouteCall<RelayContext>,
  handle: () => Promise<FastifyReply>,
): Promise<FastifyReply> {
  const { data, open } = call.context;
  // A node without copies has no replica either.
  if (data.copies !== null) return handle();
  open.relayed.enter(call.context, call.reply);
  const gone = whileConnected(call.reply);
  const patient = { kind: 'result', waitMs: RESULT_WAIT_MS, gone } as const;
  return onLeader(call, { write: false, patient }, handle);
}
