/**
 * Requests between nodes that any node may send and answer: the check of the sender, and a request with a JSON answer.
 */

import { type IncomingMessage, request as sendRequest } from 'node:http';
import type { FastifyRequest } from 'fastify';
import { splitAddress } from '../../base/address.ts';
import { ERRORS, type ErrorCode, errorText, PolarisError } from '../../base/errors.ts';
import { readAll } from '../../base/read-all.ts';
import type { Address } from '../../base/types.ts';
import { MIB } from '../../base/units.ts';
import { CLUSTER_HEADER } from '../../data/blobs/blob-peers.ts';
import type { HttpContext } from './context.ts';
import { isForwarded } from './forward.ts';
import { leaderAgents } from './leader-agents.ts';

/** An answer that is collected in memory: some pages of output. */
const PEER_ANSWER_BYTES_MAX = 8 * MIB;

const PLAIN_AGENTS = leaderAgents();

type Receiver = Pick<HttpContext, 'api' | 'tls'>;

/**
 * @param acceptsOlderNodes the mark of a forwarded request may stand in for the id of the cluster. The proof by TLS is the same.
 * @throws PolarisError CLUSTER_MISMATCH, NOT_A_PEER
 */
export function checkPeer({ api, tls }: Receiver, request: FastifyRequest, acceptsOlderNodes: boolean): void {
  const refusal = tls?.refusal(request.raw) ?? null;
  if (refusal !== null) throw refusal;
  const own = api.status().id;
  const theirs = request.headers[CLUSTER_HEADER];
  if (theirs === undefined ? acceptsOlderNodes && isForwarded(request) : theirs === own) return;
  throw new PolarisError('CLUSTER_MISMATCH', `/data is only for nodes of cluster ${own ?? '(not formed yet)'}`);
}

/** Whether a node of this cluster has sent the request for its client. Nodes before protocol version 7 pass for clients. */
export function isFromPeer({ api, tls }: Receiver, { headers, raw }: FastifyRequest): boolean {
  const theirs = headers[CLUSTER_HEADER];
  return theirs !== undefined && theirs === api.status().id && (tls?.isFromNode(raw) ?? true);
}

/** @throws PolarisError UNREACHABLE, and what the other node answers */
export async function askPeer<T>(
  context: HttpContext,
  peer: Address,
  path: string,
  { timeoutMs, signal }: { readonly timeoutMs: number; readonly signal?: AbortSignal | undefined },
): Promise<T> {
  const target = splitAddress(peer);
  if (target === null) throw new PolarisError('UNREACHABLE', `${peer} is not an address`);
  const { id } = context.api.status();
  const headers = id === null ? {} : { [CLUSTER_HEADER]: id };
  const { peer: agent } = context.agents ?? PLAIN_AGENTS;
  const request = sendRequest({ ...target, agent, method: 'GET', path, headers, ...(signal && { signal }) });
  const timer = setTimeout(() => request.destroy(new Error(`no answer for ${timeoutMs} ms`)), timeoutMs);
  try {
    const answered = new Promise<IncomingMessage>((resolve, reject) => {
      request.once('response', resolve);
      request.on('error', reject);
    });
    const proving = context.tls?.prove(request) ?? null;
    if (proving !== null) await proving;
    request.end();
    const response = await answered;
    const tooLong = () => new PolarisError('BAD_FRAME', 'the answer of a node is too long');
    const text = (await readAll(response, PEER_ANSWER_BYTES_MAX, tooLong)).toString();
    const body = JSON.parse(text) as T & { readonly code?: string; readonly detail?: string };
    if (response.statusCode === 200) return body;
    const { code = '', detail = '' } = body;
    throw new PolarisError(code in ERRORS ? (code as ErrorCode) : 'UNREACHABLE', `${peer}: ${detail}`);
  } catch (cause) {
    signal?.throwIfAborted();
    if (cause instanceof PolarisError) throw cause;
    throw new PolarisError('UNREACHABLE', `${peer}: ${errorText(cause)}`, { cause });
  } finally {
    clearTimeout(timer);
  }
}
