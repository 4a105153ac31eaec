/**
 * SinkFaults: makes sinks lose commits, and asks those of finished jobs again, as `job verify --sink` does.
 */
import { must } from '../../src/base/assert.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { JobId } from '../../src/base/types.ts';
import type { Client } from './clients.ts';
import type { World } from './world.ts';

/** Mean virtual time between two losses. */
const LOSS_EVERY_MS = 1_500;

export class SinkFaults {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #client: Client;
  readonly #jobs: readonly JobId[];

  constructor(world: World, prng: Prng, client: Client, jobs: readonly JobId[]) {
    this.#world = world;
    this.#prng = prng;
    this.#client = client;
    this.#jobs = jobs;
  }

  start(): void {
    if (this.#jobs.length === 0) return;
    this.#world.sinks.isFaulty = true;
    this.#next();
  }

  stop(): void {
    this.#world.sinks.isFaulty = false;
  }

  #next(): void {
    const { scheduler, sinks, auditor } = this.#world;
    scheduler.after(-Math.log(1 - this.#prng.next()) * LOSS_EVERY_MS, () => {
      if (!sinks.isFaulty) return;
      const id = must(this.#jobs[this.#prng.integer(0, this.#jobs.length)], 'a job');
      sinks.lose(id);
      if ((auditor.table.job(id)?.finishedAt ?? null) !== null) this.#client.inspectSink(id);
      this.#next();
    });
  }
}
