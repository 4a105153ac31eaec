/**
 * ApprovalClient: approves jobs that wait for it, with one of two access tokens, which may be that of their submit. Now
 * and then it has the cluster forget the job type whose code differs between nodes.
 */
import type { Prng } from '../../src/base/prng.ts';
import { MIXED_TYPES } from './admission.ts';
import { Client } from './clients.ts';
import type { World } from './world.ts';

const APPROVE_EVERY_MS = 1_500;

/** Clients use these in turn. */
export const TOKENS = [
  { id: 't1', name: 'first' },
  { id: 't2', name: 'second' },
] as const;

export class ApprovalClient {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #clients: readonly Client[];

  constructor(world: World, prng: Prng) {
    this.#world = world;
    this.#prng = prng;
    this.#clients = TOKENS.map((token) => new Client({ world, prng: prng.fork(), latencyMsMax: 2, token }));
  }

  get #isMixed(): boolean {
    return [...this.#world.nodes.values()].some(({ plan }) => plan.isStrict === true);
  }

  /** Approves jobs at random intervals and never stops, so all jobs are approved eventually. */
  start(): void {
    this.#world.scheduler.after(this.#prng.next() * 2 * APPROVE_EVERY_MS, () => {
      const waiting = [...this.#world.auditor.table.jobs()].filter(({ submitter }) => submitter !== null);
      const job = waiting[this.#prng.integer(0, Math.max(1, waiting.length))];
      const client = this.#clients[this.#prng.integer(0, this.#clients.length)];
      if (job !== undefined) client?.control(job.spec.id, 'approve');
      else if (this.#isMixed && this.#prng.chance(0.3)) {
        client?.forgetType(MIXED_TYPES.approval, (code) => this.#world.trace.count(`forget a type: ${code}`));
      }
      this.start();
    });
  }
}
