/**
 * One HTTP request from a node to another. It names the sender's cluster, and proves that the sender is a node.
 *
 * Each caller sets its own timeouts (peer-waits.ts): a transfer may take hours while it makes progress, and a forwarded
 * write may not.
 */

import { type Agent, type ClientRequest, type IncomingMessage, request as sendRequest } from 'node:http';
import { readAll } from '../base/async/read-all.ts';
import { ERRORS, errorText, PolarisError } from '../base/errors.ts';
import { orNull } from '../base/failures/or-null.ts';
import { accountHeaders } from '../base/secrets/account-token.ts';
import { splitAddress } from '../base/text/address.ts';
import type { PeerTransport } from '../base/tls/peer-tls.ts';
import type { Address, ClusterId } from '../base/types.ts';
import { sendChunks } from './send-chunks.ts';

export const CLUSTER_HEADER = 'polaris-cluster';

export interface PeerSender {
  readonly agent: Agent;
  readonly clusterId: ClusterId | null;
  readonly tls: PeerTransport | null;
}

export interface PeerRequest {
  readonly method: string;
  readonly path: string;
  readonly headers?: Readonly<Record<string, string>>;
  /** A string is sent as JSON text, and any other body as bytes. */
  readonly body?: string | Uint8Array | AsyncIterable<Uint8Array> | undefined;
  readonly signal?: AbortSignal | undefined;
}

/**
 * Resolves with the response as soon as its head has arrived.
 * @param watch sets the timeouts of the request before it is sent
 * @throws PolarisError UNREACHABLE, or that of the body's source
 */
export async function sendToPeer(
  { agent, clusterId, tls }: PeerSender,
  peer: Address,
  { body, ...options }: PeerRequest,
  watch: (request: ClientRequest) => void,
): Promise<IncomingMessage> {
  const target = splitAddress(peer);
  if (target === null) throw peerFailure(peer, 'not an address');
  const request = sendRequest({
    ...target,
    ...options,
    headers: { ...options.headers, ...accountHeaders(peer) },
    agent,
  });
  const isWhole = typeof body === 'string' || body instanceof Uint8Array;
  if (clusterId !== null) request.setHeader(CLUSTER_HEADER, clusterId);
  if (body)
    request.setHeader('content-type', typeof body === 'string' ? 'application/json' : 'application/octet-stream');
  if (isWhole) request.setHeader('content-length', Buffer.byteLength(body));
  // The error listener stays, because a socket may emit another error while it closes.
  const answered = new Promise<IncomingMessage>((resolve, reject) =>
    request.once('response', resolve).on('error', reject),
  );
  watch(request);
  try {
    const proving = tls?.prove(request);
    if (proving) await Promise.race([proving, answered]);
    if (isWhole || body === undefined) request.end(body);
    else await Promise.race([sendBody(request, body), answered]);
    const answer = await answered;
    // A peer that answers before the body is complete has refused it, and does not read the rest.
    if (!request.writableEnded) answer.once('close', () => request.destroy());
    return answer;
  } catch (cause) {
    request.destroy();
    throw cause instanceof PolarisError ? cause : peerFailure(peer, errorText(cause), cause);
  }
}

/** Rethrows errors of the source. A closed connection is reported by the response promise instead. */
async function sendBody(request: ClientRequest, body: AsyncIterable<Uint8Array>): Promise<void> {
  await sendChunks(request, body).catch((cause: unknown) => {
    if (cause instanceof PolarisError) throw cause;
  });
}

/** Reads the body of a successful answer. @throws PolarisError that the peer reported, UNREACHABLE, BAD_FRAME */
export async function peerBytes(peer: Address, answer: IncomingMessage, bytesMax: number): Promise<Buffer> {
  const tooLong = () => new PolarisError('BAD_FRAME', `a peer answered with more than ${bytesMax} bytes`);
  const bytes = await readAll(peerChunks(peer, answer), bytesMax, tooLong);
  if (isSuccess(answer)) return bytes;
  const { code, detail = `answered ${answer.statusCode}` } = orNull(() => JSON.parse(bytes.toString())) ?? {};
  throw new PolarisError(code in ERRORS ? code : 'UNREACHABLE', `${peer}: ${detail}`);
}

/** The body of an answer. @throws PolarisError UNREACHABLE when it breaks off */
export async function* peerChunks(peer: Address, answer: IncomingMessage): AsyncGenerator<Buffer> {
  try {
    yield* answer;
  } catch (cause) {
    throw peerFailure(peer, `its answer broke off: ${errorText(cause)}`, cause);
  }
}

export function isSuccess({ statusCode = 500 }: IncomingMessage): boolean {
  return statusCode < 300;
}

export function peerFailure(peer: Address, detail: string, cause?: unknown): PolarisError {
  return new PolarisError('UNREACHABLE', `${peer}: ${detail}`, { cause });
}
