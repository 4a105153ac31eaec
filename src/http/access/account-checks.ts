/**
 * Where a request must pass the account gate: access tokens replace it for clients, and TLS replaces it for nodes.
 */
import type { IncomingMessage } from 'node:http';
import type { PolarisError } from '../../base/errors.ts';
import type { HttpContext } from '../request/context.ts';

type Receiver = Pick<HttpContext, 'accounts' | 'tls'>;

/** Checks the sender of a request to a cluster without tokens. @throws PolarisError FOREIGN_ACCOUNT, UNAUTHORIZED */
export async function checkClientAccount({ accounts, tls }: Receiver, request: IncomingMessage): Promise<void> {
  // A node that forwards a request has checked its client.
  if (accounts === undefined || (tls?.isOptional === false && tls.isFromNode(request))) return;
  const refusal = await accounts.clientRefusal(request);
  if (refusal !== null) throw refusal;
}

/** Why the sender's account may not act as a node; null if it may. */
export async function nodeAccountRefusal(
  { accounts, tls }: Receiver,
  request: IncomingMessage,
): Promise<PolarisError | null> {
  return accounts === undefined || tls?.isOptional === false ? null : accounts.nodeRefusal(request);
}
