/**
 * AccountGate: keeps the other accounts of a machine from a node on loopback, whose port they can all reach.
 *
 * Linux tells the account at the other end of a connection, as in PostgreSQL's peer authentication. On other systems, a
 * request proves its account by the token in a private file.
 *
 * Invariant: a connection whose account is unknown is refused.
 */
import { randomBytes } from 'node:crypto';
import { existsSync, linkSync, mkdirSync, rmSync, statSync, writeFileSync } from 'node:fs';
import type { IncomingMessage } from 'node:http';
import type { Socket } from 'node:net';
import { dirname } from 'node:path';
import { errorText, PolarisError } from '../../base/errors.ts';
import { orNull } from '../../base/failures/or-null.ts';
import {
  ACCOUNT_HEADER,
  ACCOUNT_TOKEN_FILE,
  accountTokenPath,
  readAccountToken,
} from '../../base/secrets/account-token.ts';
import { SocketOwners } from '../../base/system/socket-owners.ts';
import type { AccountGate } from '../request/context.ts';
import { isSameSecret } from './secret.ts';

const ROOT_UID = 0;

const UNKNOWN = 'a connection that is closing or comes from another machine';
const CLIENT_WAYS =
  'to admit another account, a proxy or Prometheus, start the node with POLARIS_AUTH_TOKEN and give each client an access token, or admit all accounts with --insecure';
const NODE_WAYS = 'run all nodes under one account, or start them all with TLS or --insecure';

type Arrival = Pick<IncomingMessage, 'headers' | 'socket'>;

/**
 * Returns the gate that this system allows, for the node that listens on `port`.
 *
 * @throws PolarisError USAGE
 */
export function openAccountGate(port: number): AccountGate {
  const uid = process.geteuid?.() ?? ROOT_UID;
  const owners = new SocketOwners();
  return owners.canTell(uid, port) ? new SocketGate(uid, owners) : new TokenGate();
}

export class SocketGate implements AccountGate {
  readonly needsToken = false;
  readonly #uid: number;
  readonly #owners: Pick<SocketOwners, 'ownerOf'>;
  readonly #found = new WeakMap<Socket, Promise<number | null>>();

  constructor(uid: number, owners: Pick<SocketOwners, 'ownerOf'>) {
    this.#uid = uid;
    this.#owners = owners;
  }

  async clientRefusal({ socket }: Arrival): Promise<PolarisError | null> {
    const uid = await this.#ownerOf(socket);
    if (this.#trusts(uid)) return null;
    const stranger = uid === null ? UNKNOWN : `uid ${uid}`;
    const rule = `without access tokens, this node serves only its own account (uid ${this.#uid}) and root`;
    return new PolarisError('FOREIGN_ACCOUNT', `${rule}, not ${stranger}; ${CLIENT_WAYS}`);
  }

  nodeRefusal({ socket }: Arrival): Promise<PolarisError | null> {
    return this.listenerRefusal(socket);
  }

  async listenerRefusal(socket: Socket): Promise<PolarisError | null> {
    const uid = await this.#ownerOf(socket);
    if (this.#trusts(uid)) return null;
    if (uid === null) return new PolarisError('UNREACHABLE', `this node does not trust ${UNKNOWN}`);
    const rule = `without TLS, a node of uid ${this.#uid} trusts only nodes of that account and of root`;
    return new PolarisError('NOT_A_PEER', `${rule}, not uid ${uid}; ${NODE_WAYS}`);
  }

  #trusts(uid: number | null): boolean {
    return uid === this.#uid || uid === ROOT_UID;
  }

  /** Each connection is looked up once, when it first needs an account. */
  #ownerOf(socket: Socket): Promise<number | null> {
    const known = this.#found.get(socket);
    if (known !== undefined) return known;
    // After a reset, the same addresses may belong to a new connection of another account.
    const found = this.#owners.ownerOf(socket).then((uid) => (socket.destroyed ? null : uid));
    this.#found.set(socket, found);
    return found;
  }
}

export class TokenGate implements AccountGate {
  readonly needsToken = true;

  /** @throws PolarisError USAGE */
  constructor() {
    ensureToken();
  }

  async clientRefusal({ headers }: Arrival): Promise<PolarisError | null> {
    const token = currentToken();
    if (hasToken(headers, token) || isSameSecret(headers.authorization ?? '', `Bearer ${token}`)) return null;
    const rule = `without access tokens, this node serves only its own account, which has a token in ~/${ACCOUNT_TOKEN_FILE}`;
    return new PolarisError('UNAUTHORIZED', `${rule}: send that as "Authorization: Bearer TOKEN"; ${CLIENT_WAYS}`);
  }

  async nodeRefusal({ headers }: Arrival): Promise<PolarisError | null> {
    // Without a usable file no node is trusted. Clients are told what is wrong with it.
    const token = orNull(currentToken);
    if (token !== null && hasToken(headers, token)) return null;
    const rule = `without TLS, a node trusts only nodes that send the token in its ~/${ACCOUNT_TOKEN_FILE}`;
    return new PolarisError('NOT_A_PEER', `${rule}, which those of 0.7.0 do not; ${NODE_WAYS}`);
  }

  /** The token proves only the account of the side that connects. */
  async listenerRefusal(): Promise<null> {
    return null;
  }
}

function hasToken(headers: Arrival['headers'], token: string): boolean {
  return isSameSecret(String(headers[ACCOUNT_HEADER] ?? ''), token);
}

/** A deleted file is replaced, so that the nodes of a running cluster still agree on a token. */
function currentToken(): string {
  return readAccountToken() ?? ensureToken();
}

/** Returns the token of this account, and creates its file if there is none. @throws PolarisError USAGE */
function ensureToken(): string {
  try {
    const path = accountTokenPath();
    if (!existsSync(path)) createToken(path);
    const { uid, mode } = statSync(path);
    if (uid !== process.geteuid?.() || (mode & 0o077) !== 0)
      throw new Error('other accounts have access, so delete it');
    const token = readAccountToken();
    if (token === null) throw new Error('it is damaged, so delete it');
    return token;
  } catch (cause) {
    const need = `this system cannot tell the account of a connection, so a node without --insecure needs a private token in ~/${ACCOUNT_TOKEN_FILE}`;
    throw new PolarisError('USAGE', `${need}: ${errorText(cause)}`, { cause });
  }
}

/** Creates the token file by a hard link, so concurrent nodes share one token and never read a partial file. */
function createToken(path: string): void {
  mkdirSync(dirname(path), { recursive: true, mode: 0o700 });
  const draft = `${path}.${randomBytes(8).toString('hex')}`;
  try {
    writeFileSync(draft, `${randomBytes(32).toString('hex')}\n`, { mode: 0o600, flag: 'wx', flush: true });
    linkSync(draft, path);
  } catch (thrown) {
    if ((thrown as NodeJS.ErrnoException).code !== 'EEXIST') throw thrown;
  } finally {
    rmSync(draft, { force: true });
  }
}
