/**
 * Access tokens as values of the replicated state. The secret of a token is never part of it, only its SHA-256.
 */

/** The log stores the index of a role, so add new roles at the end. */
export const ROLES = ['read', 'submit', 'operate', 'admin', 'worker'] as const;
export type Role = (typeof ROLES)[number];

/** This wildcard allows all job types except those that a token must list explicitly (model/named-types.ts). */
export const ANY_JOB_TYPE = '*';
/**
 * A token lists this among its job types to allow throttles that run a command on the leader. The colon keeps it
 * distinct from real job types.
 */
export const THROTTLE_COMMAND = 'throttle:command';

/** The largest rate limit that a token can have. It is more than a node can serve. */
export const REQUESTS_PER_SECOND_MAX = 1_000_000;

/** A token's id consists of the first 16 hexadecimal digits of its hash. 64 bits make collisions negligible. */
const ID_LENGTH = 16;

/** A token as an administrator describes it. */
export interface TokenSpec {
  /** SHA-256 of the secret, as 64 hexadecimal digits. */
  readonly hash: string;
  readonly name: string;
  readonly role: Role;
  /** The job types that the token may submit or, with the role `worker`, run. For a worker, an empty list means `*`. */
  readonly jobTypes: readonly string[];
  /** The namespace in which the token is valid. For an administrator it is only the default. */
  readonly namespace: string;
  /** The expiry time in epoch milliseconds, or null if the token never expires. */
  readonly expiresAt: number | null;
  /** The rate limit, which each node enforces separately, or null for no limit. */
  readonly requestsPerSecond: number | null;
}

export interface Token extends TokenSpec {
  readonly createdAt: number;
  /** When the token was revoked, or null if it was not. */
  readonly revokedAt: number | null;
}

/** Ids are public: a token is found by its id, and its hash is then compared in constant time. */
export function tokenId({ hash }: Pick<TokenSpec, 'hash'>): string {
  return hash.slice(0, ID_LENGTH);
}
