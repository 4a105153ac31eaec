/**
 * TokenRegistry: the access tokens of the cluster. With the first one, all nodes begin to require tokens.
 *
 * Revoked tokens are remembered, so that their holders learn why they are refused, and so that no repeated request
 * makes one valid again.
 *
 * Invariants:
 * - at most TOKENS_MAX;
 * - if there are tokens, one is a valid administrator without an expiry, so that the cluster neither opens again nor
 *   locks everyone out;
 * - iteration is in id order.
 */
import { assert } from '../../base/assert.ts';
import { TOKENS_MAX } from '../../base/limits.ts';
import { type Token, type TokenSpec, tokenId } from '../access/token.ts';
import { type Refusal, refused } from '../model/outcomes.ts';

export class TokenRegistry {
  readonly #byId = new Map<string, Token>();

  get count(): number {
    return this.#byId.size;
  }

  get(id: string): Token | undefined {
    return this.#byId.get(id);
  }

  inOrder(): Token[] {
    return [...this.#byId].sort(([left], [right]) => (left < right ? -1 : 1)).map(([, token]) => token);
  }

  /** Creates a token, or changes the one with the same secret. */
  put(spec: TokenSpec, at: number): Refusal | null {
    const id = tokenId(spec);
    const former = this.#byId.get(id);
    if (former !== undefined && former.revokedAt !== null) {
      return refused('TOKEN_CONFLICT', `token ${id} was revoked; create another one`);
    }
    const token = { ...spec, createdAt: former?.createdAt ?? at, revokedAt: null };
    if (!isLastingAdmin(token) && !this.#hasOtherAdmin(id)) {
      return refused('TOKEN_CONFLICT', 'an administrator without an expiry must be left; create one first');
    }
    if (former === undefined && this.#byId.size >= TOKENS_MAX && !this.#forgetOne()) {
      return refused('OVERLOADED', `there are ${TOKENS_MAX} tokens; revoke one of them`);
    }
    this.#byId.set(id, token);
    return null;
  }

  revoke(id: string, at: number): Refusal | null {
    const token = this.#byId.get(id);
    if (token === undefined) return refused('NOT_FOUND', `there is no token ${id}`);
    if (token.revokedAt !== null) return null;
    if (!this.#hasOtherAdmin(id)) {
      return refused(
        'TOKEN_CONFLICT',
        `token ${id} is the last administrator without an expiry; create another one first`,
      );
    }
    this.#byId.set(id, { ...token, revokedAt: at });
    return null;
  }

  restore(token: Token): void {
    assert(!this.#byId.has(tokenId(token)), 'an id belongs to one token');
    this.#byId.set(tokenId(token), token);
  }

  #hasOtherAdmin(id: string): boolean {
    for (const [other, token] of this.#byId) if (other !== id && isLastingAdmin(token)) return true;
    return false;
  }

  /** Forgets the token that was revoked first. Returns false if no token is revoked. */
  #forgetOne(): boolean {
    let first: Token | null = null;
    for (const token of this.inOrder()) {
      if (token.revokedAt !== null && token.revokedAt < (first?.revokedAt ?? Number.POSITIVE_INFINITY)) first = token;
    }
    return first !== null && this.#byId.delete(tokenId(first));
  }
}

/** Returns true for an administrator's token that is not revoked and never expires. */
export function isLastingAdmin({ role, expiresAt, revokedAt }: Token): boolean {
  return role === 'admin' && expiresAt === null && revokedAt === null;
}
