/**
 * TokenClient: creates, changes and revokes access tokens during the faults, and keeps its own list of them from the
 * log.
 *
 * Checked: a revoked token never becomes valid again · once there is a token, an administrator without an expiry is
 * left.
 */
import type { Prng } from '../../src/base/prng.ts';
import { type Role, type TokenSpec, tokenId } from '../../src/state/access/token.ts';
import type { Client } from './clients.ts';
import { expectThat } from './violation.ts';
import type { World } from './world.ts';

const CHANGE_EVERY_MS = 1_000;
/** So few that most changes concern a token that exists. */
const TOKENS = 5;

export class TokenClient {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #client: Client;
  /** For each valid token, whether it is an administrator's token that never expires. */
  readonly #valid = new Map<string, boolean>();
  readonly #revoked = new Set<string>();
  #on = true;

  constructor(world: World, prng: Prng, client: Client) {
    this.#world = world;
    this.#prng = prng;
    this.#client = client;
    world.auditor.onApplied(({ command, outcome }) => {
      if (outcome.kind !== 'ok') return;
      if (command?.kind === 'put-token') this.#put(command.token);
      else if (command?.kind === 'revoke-token') this.#revoke(command.id);
    });
  }

  start(): void {
    this.#world.scheduler.after(-Math.log(1 - this.#prng.next()) * CHANGE_EVERY_MS, () => {
      if (!this.#on) return;
      this.#change();
      this.start();
    });
  }

  stop(): void {
    this.#on = false;
  }

  #change(): void {
    const hash = String(this.#prng.integer(0, TOKENS)).repeat(64);
    const role: Role = this.#prng.chance(0.6) ? 'admin' : 'submit';
    const expiresAt = this.#prng.chance(0.2) ? 1 : null;
    const requestsPerSecond = role === 'submit' && expiresAt === null ? 10 : null;
    const token = { hash, name: 'team', role, jobTypes: [], namespace: 'default', expiresAt, requestsPerSecond };
    const change = this.#prng.chance(0.3)
      ? ({ kind: 'revoke-token', id: tokenId(token) } as const)
      : ({ kind: 'put-token', token } as const);
    this.#client.changeTokens(change, (code) => this.#world.trace.count(`token: ${change.kind} ${code}`));
  }

  #put(token: TokenSpec): void {
    const id = tokenId(token);
    expectThat(!this.#revoked.has(id), () => `token ${id} was revoked, and is valid again`);
    this.#valid.set(id, token.role === 'admin' && token.expiresAt === null);
    this.#expectAdmin();
  }

  #revoke(id: string): void {
    this.#valid.delete(id);
    this.#revoked.add(id);
    this.#expectAdmin();
  }

  #expectAdmin(): void {
    expectThat([...this.#valid.values()].includes(true), () => 'no administrator can change the tokens');
  }
}
