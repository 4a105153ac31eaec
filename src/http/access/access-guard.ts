/**
 * AccessGuard: decides whether the sender of a request may use its route. The check runs before the handler, and is
 * repeated for as long as the request is open.
 */
import type { FastifyReply, FastifyRequest } from 'fastify';
import { PolarisError } from '../../base/errors.ts';
import { withoutPasswordsInJson } from '../../base/text/passwords.ts';
import { CLUSTER_HEADER } from '../../data/peer-request.ts';
import type { TokenJson } from '../../protocol/api/tokens.ts';
import type { Role } from '../../state/access/token.ts';
import { ALL_NAMESPACES, DEFAULT_NAMESPACE } from '../../state/namespaces/namespace.ts';
import { takeNamespace } from '../namespaces/choice.ts';
import type { HttpContext } from '../request/context.ts';
import { checkHost } from '../request/origin.ts';
import { checkPeer, isFromPeer } from '../request/peers.ts';
import { CLIENT_HEADER, noteToken, tokenOf } from '../request/requester.ts';
import type { Access } from '../route/route.ts';
import { checkClientAccount, nodeAccountRefusal } from './account-checks.ts';
import { checkJobTypes } from './job-types.ts';
import { OpenRequests } from './open-requests.ts';
import { RequestRates } from './request-rates.ts';
import type { TokenFinder } from './token-finder.ts';

const ASCENDING: readonly Role[] = ['read', 'submit', 'operate', 'admin'];

/** Each role includes the rights of the roles before it. The exception is `worker`, which only runs tasks. */
export function mayUse(role: Role, need: Role): boolean {
  return role === 'admin' || role === need || (need !== 'worker' && ASCENDING.indexOf(role) > ASCENDING.indexOf(need));
}

/** What a request needs of its token. */
interface Need {
  readonly role: Role;
  readonly namespace: string;
  /** The answer is about all namespaces. */
  readonly isOfCluster: boolean;
}

function refusalOf({ id, name, role, namespace }: TokenJson, need: Need): PolarisError | null {
  const refusal = (why: string) => new PolarisError('FORBIDDEN', `access token ${id} ("${name}") ${why}`);
  if (!mayUse(role, need.role)) return refusal(`has the role ${role}; this needs ${need.role}`);
  if (need.isOfCluster && namespace !== DEFAULT_NAMESPACE) {
    return refusal(`is for the namespace ${namespace}; this answer is about all of them`);
  }
  // This happens if the token moves to another namespace while the request is open.
  if (role !== 'admin' && namespace !== need.namespace) return refusal(`is now for the namespace ${namespace}`);
  return null;
}

export class AccessGuard {
  readonly #context: HttpContext;
  readonly #finder: TokenFinder;
  readonly #open: OpenRequests;
  readonly #rates = new RequestRates();
  readonly #namespaces = new WeakMap<FastifyRequest, string>();

  constructor(context: HttpContext, finder: TokenFinder) {
    this.#context = context;
    this.#finder = finder;
    this.#open = new OpenRequests(context, finder);
  }

  /**
   * Authorizes a request before its body is read.
   *
   * @throws PolarisError UNAUTHORIZED, FORBIDDEN, RATE_LIMITED, FOREIGN_HOST, FOREIGN_ACCOUNT, NO_LEADER; as `checkPeer`
   */
  async admit(request: FastifyRequest, reply: FastifyReply): Promise<void> {
    const access = accessOf(request);
    if (access === undefined || access.role === 'none') return;
    if (access.role === 'node') return this.#admitNode(request);
    const { required, token } = await this.#finder.find(request);
    if (required) await this.#dropNodeClaims(request);
    else await checkClientAccount(this.#context, request.raw);
    if (!required && this.#context.isLocal === true) checkHost(request.headers, this.#context);
    const need = {
      role: access.role,
      namespace: takeNamespace(request, token),
      isOfCluster: access.namespace === 'all',
    };
    if (!need.isOfCluster) this.#namespaces.set(request, need.namespace);
    if (token !== null) {
      const refusal = refusalOf(token, need);
      if (refusal !== null) throw refusal;
      this.#count(request, token, need);
      noteToken(request, token);
    }
    this.#open.add(reply, token, (present) => refusalOf(present, need));
  }

  async #admitNode(request: FastifyRequest): Promise<void> {
    const refusal = await nodeAccountRefusal(this.#context, request.raw);
    if (refusal !== null) throw refusal;
    checkPeer(this.#context, request);
  }

  /** A client of another account could pose as a forwarding node, to evade its rate or to fake its audited address. */
  async #dropNodeClaims({ raw }: FastifyRequest): Promise<void> {
    const claims = [CLUSTER_HEADER, CLIENT_HEADER].filter((name) => raw.headers[name] !== undefined);
    if (claims.length === 0 || (await nodeAccountRefusal(this.#context, raw)) === null) return;
    for (const name of claims) delete raw.headers[name];
  }

  /** The namespace that the handler sees. */
  namespaceOf(request: FastifyRequest): string {
    return this.#namespaces.get(request) ?? ALL_NAMESPACES;
  }

  /** @throws PolarisError RATE_LIMITED */
  #count(request: FastifyRequest, token: TokenJson, { role }: Need): void {
    // Each request of a runner renews its leases, so a refused one could cost them.
    if (token.requestsPerSecond === undefined || role === 'worker') return;
    // A forwarded request was already counted by the node that first received it.
    if (!isFromPeer(this.#context, request)) this.#rates.count(token, performance.now());
  }

  /** Checks that the token may submit the jobs in the parsed body. @throws PolarisError FORBIDDEN */
  checkBody(request: FastifyRequest): void {
    const token = tokenOf(request);
    if (token === undefined || accessOf(request)?.submits !== true) return;
    checkJobTypes(token, request.body, this.#context.api);
  }

  /** Returns the response as the token may see it. Roles below `operate` get job metadata without passwords. */
  visible(request: FastifyRequest, payload: unknown): unknown {
    const token = tokenOf(request);
    if (token === undefined || typeof payload !== 'string' || accessOf(request)?.showsMetadata !== true) return payload;
    return mayUse(token.role, 'operate') ? payload : withoutPasswordsInJson(payload);
  }
}

/** Undefined for paths and methods without a route. */
function accessOf({ routeOptions }: FastifyRequest): Access | undefined {
  // The server stores each route's access rule in its config.
  return (routeOptions.config as { readonly access?: Access }).access;
}
