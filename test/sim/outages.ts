/**
 * Outages: a fault in which the service that job code needs, such as a database, is away for a while, for all workers.
 *
 * The code then gives its task back with the reason, and what it did since its last report does not count. Half of the
 * tasks are asked to wait for some time. The code of half of the jobs names its service, so that its points are
 * deferred.
 */

import type { Prng } from '../../src/base/prng.ts';
import { readRetryAfter, retryAfterText } from '../../src/base/services/retry-after.ts';
import type { ServiceRefusal } from '../../src/base/services/services.ts';
import type { Epoch } from '../../src/base/types.ts';
import type { TaskOrder } from '../../src/protocol/wire/messages.ts';
import type { World } from './world.ts';

/** The reason that job code gives. */
export const SERVICE_AWAY = 'the service is away';
/** How long job code takes to notice, at the start of a task. */
export const CONNECT_MS = 20;
/** An ordinary failover of a database. */
const OUTAGE_MS_MAX = 20_000;

/** From a moment to longer than most outages. */
const WAIT_MS_STEP = 700;
const WAITS = 16;

/** Why the code of a task gives it back. It does not draw, so that it changes no other event. */
export function outageError(epoch: Epoch): string {
  return epoch % 2 === 0 ? SERVICE_AWAY : retryAfterText((epoch % WAITS) * WAIT_MS_STEP, SERVICE_AWAY);
}

/** As the job type `http` does, with one host or with several. */
export function outageRefusal({ job, start, end, services }: TaskOrder, error: string): ServiceRefusal | null {
  const kind = Number.parseInt(job.slice(-1), 16) % 4;
  if (services === undefined || kind > 1) return null;
  const waitMs = readRetryAfter(error)?.ms ?? null;
  const isOnly = kind === 0 || waitMs !== null;
  // All points count as sent: the bucket of grant-checker.ts sees grants only, and would miss a refund.
  return { service: 1, isOnly, waitMs: waitMs && Math.ceil(waitMs), outcome: 'unknown', sentPoints: end - start };
}

export class Outages {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #everyMs: number;
  #isOn = true;

  /** @param everyMs mean virtual time between two outages; infinite for none */
  constructor(world: World, prng: Prng, everyMs: number) {
    this.#world = world;
    this.#prng = prng;
    this.#everyMs = everyMs;
  }

  start(): void {
    if (!Number.isFinite(this.#everyMs)) return;
    const { scheduler, trace } = this.#world;
    scheduler.after(-Math.log(1 - this.#prng.next()) * this.#everyMs, () => {
      if (!this.#isOn) return;
      trace.count('fault outage');
      this.#world.isServiceAway = true;
      scheduler.after(this.#prng.next() * OUTAGE_MS_MAX, () => {
        this.#world.isServiceAway = false;
        if (this.#isOn) this.start();
      });
    });
  }

  stop(): void {
    this.#isOn = false;
    this.#world.isServiceAway = false;
  }
}
