/**
 * StartClient: submits jobs that are planned or checked at their start, and during the faults pauses, resumes and
 * cancels them, changes their metadata and settings, and submits them again.
 */
import { v4 as uuidv4 } from 'uuid';
import { must } from '../../src/base/assert.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { Change } from '../../src/state/commands/table.ts';
import type { JobSpec } from '../../src/state/model/job-types.ts';
import { fillOptions } from '../../src/state/model/options.ts';
import { UNPLANNED } from '../../src/state/model/spec-changes.ts';
import type { Client } from './clients.ts';
import { WALL_EPOCH_MS } from './process.ts';
import type { World } from './world.ts';

/** The part of all seeds that has such jobs. */
export const START_CHANCE = 0.3;
/** Mean virtual time between two requests. */
const ACT_EVERY_MS = 500;
const JOBS_MAX = 8;
const AT_MS_MAX = 5_000;
const POISON = [-40, -20, 0, 20, 40, 60];

export class StartClient {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #client: Client;
  readonly #jobs: JobSpec[] = [];

  constructor(world: World, prng: Prng, client: Client) {
    this.#world = world;
    this.#prng = prng;
    this.#client = client;
  }

  start(): void {
    this.#world.starts.isFaulty = true;
    this.#next();
  }

  /** Jobs that an error of their Master has paused get another attempt. */
  stop(): void {
    this.#world.starts.isFaulty = false;
    for (const { id } of this.#jobs) this.#client.control(id, 'resume');
  }

  #next(): void {
    this.#world.scheduler.after(-Math.log(1 - this.#prng.next()) * ACT_EVERY_MS, () => {
      if (!this.#world.starts.isFaulty) return;
      this.#act(this.#prng.next());
      this.#next();
    });
  }

  #act(random: number): void {
    if (this.#jobs.length === 0 || (random < 0.25 && this.#jobs.length < JOBS_MAX)) return this.#submit();
    // Mostly the newest jobs, which may still be starting.
    const spec = must(this.#jobs.at(-1 - this.#prng.integer(0, Math.min(3, this.#jobs.length))), 'a job');
    if (random < 0.4) return this.#client.submit(spec, () => {}, 1);
    if (random < 0.55) return this.#client.control(spec.id, 'pause');
    if (random < 0.8) return this.#client.control(spec.id, 'resume');
    if (random < 0.85) return this.#client.control(spec.id, 'cancel');
    const size = this.#prng.integer(0, 100);
    const failed = this.#jobs.find(({ id }) => this.#world.auditor.table.job(id)?.state === 'failed');
    const { id } = (random > 0.92 && failed) || spec;
    const changes = { maxAttempts: 1 + (size % 2), taskSize: 1 + size, commitEvery: 1 + (size % 30) };
    const metadata = { fields: JSON.stringify({ size }), workerProtocol: null };
    const kinds: readonly Change[] = [
      { kind: 'set-settings', id, changes },
      { kind: 'set-metadata', id, ...metadata },
      { kind: 'change-job', id, metadata, settings: { changes }, controls: { changes: { weight: 1 + (size % 5) } } },
    ];
    const change = must(kinds[size % 3], 'there are three');
    this.#client.call<unknown>(
      (node, answer) => node.api.change(change, answer),
      () => {},
    );
  }

  #submit(): void {
    const [world, prng] = [this.#world, this.#prng];
    const before = this.#jobs.findLast(({ id }) => world.auditor.table.job(id) !== undefined);
    const options = fillOptions({
      commitEvery: prng.integer(1, 30),
      maxAttempts: 1,
      after: prng.chance(0.4) ? (before?.id ?? null) : null,
      at: prng.chance(0.3) ? WALL_EPOCH_MS + Math.floor(world.now + prng.next() * AT_MS_MAX) : null,
    });
    const awaits = prng.chance(0.7) ? 'plan' : 'preflight';
    // In the order of the fields in the log, since the oracle compares texts.
    const spec: JobSpec = {
      ...{ id: uuidv4({ random: prng.bytes(16) }), name: 'points', start: UNPLANNED.start },
      ...{ end: awaits === 'plan' ? UNPLANNED.end : prng.integer(0, 60), metadata: '{"size":1}', options },
      ...{ exposure: 'window', overseen: true, input: null, inputName: null, collects: false },
      ...{ namespace: 'default', awaits },
      ...(this.#jobs.length % 2 === 0 && { keepsKeyOrder: true }),
    };
    // Half of the jobs may end with failed points, after which their metadata can still change.
    const poison = new Set(spec.id < '8' ? POISON : []);
    world.models.set(spec.id, { pointMs: prng.integer(1, 200), poison, exposure: 'window' });
    this.#jobs.push(spec);
    this.#client.submit(spec, () => {}, 3);
  }
}
