/**
 * MasterClient: submits jobs whose Master ends them early or sends them tables. During the faults it pauses, resumes,
 * retries and cancels them, and skips their failed points.
 */
import { v4 as uuidv4 } from 'uuid';
import { must } from '../../src/base/assert.ts';
import { createPrng, type Prng } from '../../src/base/prng.ts';
import { EDITION } from '../../src/state/model/edition.ts';
import type { JobSpec } from '../../src/state/model/job-types.ts';
import { fillOptions } from '../../src/state/model/options.ts';
import type { CalleeModel } from './callee.ts';
import { Client } from './clients.ts';
import type { World } from './world.ts';

/** The part of the seeds that has such jobs. */
const MASTER_CHANCE = 0.3;
/** Tests and mutants rely on the traces of the seeds up to this one, so those have such jobs only on request. */
const PINNED_SEEDS = 100;
/** Mean virtual time between two requests. */
const ACT_EVERY_MS = 600;
const JOBS_MAX = 6;
const ACTIONS = ['pause', 'pause', 'resume', 'resume', 'resume', 'resume', 'retry', 'retry'] as const;
const EACH_CALLEE: CalleeModel = {
  slowChance: 0.1,
  slowMs: 2_000,
  troubleChance: 0.02,
  isSeries: true,
  narrows: false,
};
export const COLLECTING_TYPES = ['roll', 'heap', 'stateless-roll', 'stateless-heap'];

export interface MasterJobPlan {
  readonly name: string;
  readonly points: number;
  /** The Master ends the job at the first output that has this point or a later one. */
  readonly hit?: number;
  readonly broadcasts?: boolean;
  /** The Client uses `task.each`, and some of its calls are slow or fail. */
  readonly concurrency?: number | undefined;
  /** The job has an edition, so that even a heap collects in order. */
  readonly hasEdition?: boolean;
  readonly poison?: readonly number[];
  readonly options?: Partial<JobSpec['options']>;
}

/** Returns the specification of a job, and gives the world its model. */
export function masterJobOf(world: World, prng: Prng, plan: MasterJobPlan): JobSpec {
  const id = uuidv4({ random: prng.bytes(16) });
  const data = { blockPoints: prng.integer(3, 12), oddFrom: Number.POSITIVE_INFINITY, stageCount: 0, stageMs: 0 };
  const { concurrency } = plan;
  const calls = concurrency !== undefined && { callee: EACH_CALLEE };
  const pointMs = prng.integer(20, 200);
  world.models.set(id, { pointMs, poison: new Set(plan.poison), exposure: 'window', data, ...calls });
  // In the order of the fields in the log, since the oracle compares texts.
  return {
    id,
    name: plan.name,
    start: 0,
    end: plan.points,
    metadata: JSON.stringify({ hit: plan.hit }),
    options: fillOptions({ commitEvery: prng.integer(1, 30), ...plan.options }),
    exposure: 'window',
    overseen: true,
    input: null,
    inputName: null,
    collects: true,
    namespace: 'default',
    ...(plan.broadcasts && { awaits: 'tables', broadcasts: true }),
    ...(concurrency !== undefined && { concurrency }),
    ...(plan.hasEdition && { edition: EDITION, keepsKeyOrder: true }),
  };
}

export function masterClientOf(
  world: World,
  seed: number,
  chance = seed > PINNED_SEEDS ? MASTER_CHANCE : 0,
): MasterClient | null {
  const prng = createPrng(seed ^ 0x3a57);
  if (!prng.chance(chance)) return null;
  return new MasterClient(world, prng, new Client({ world, prng: createPrng(seed ^ 0x3a58), latencyMsMax: 2 }));
}

class MasterClient {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #client: Client;
  readonly #jobs: JobSpec[] = [];
  #isStopped = false;

  constructor(world: World, prng: Prng, client: Client) {
    this.#world = world;
    this.#prng = prng;
    this.#client = client;
  }

  start(): void {
    this.#world.scheduler.after(-Math.log(1 - this.#prng.next()) * ACT_EVERY_MS, () => {
      if (this.#isStopped) return;
      this.#act();
      this.start();
    });
  }

  stop(): void {
    this.#isStopped = true;
    for (const { id } of this.#jobs) this.#client.control(id, 'resume');
  }

  #act(): void {
    const { length } = this.#jobs;
    if (length === 0 || (length < JOBS_MAX && this.#prng.chance(0.3))) return this.#submit();
    const failed = this.#jobs.filter(({ id }) => this.#world.auditor.table.job(id)?.firstFailed !== undefined);
    if (failed.length > 0 && this.#prng.chance(0.4)) return this.#skip(this.#pick(failed));
    this.#client.control(this.#pick(this.#jobs).id, this.#prng.chance(0.03) ? 'cancel' : this.#pick(ACTIONS));
  }

  #skip({ id, end }: JobSpec): void {
    this.#client.skip(id, this.#prng.chance(0.3) ? { start: 0, end: this.#prng.integer(1, end) } : null);
  }

  #submit(): void {
    const prng = this.#prng;
    // A job without a hit is short, so that it reaches its failed points and its end during the faults.
    const hasHit = prng.chance(0.7);
    const points = prng.integer(20, hasHit ? 400 : 40);
    const spec = masterJobOf(this.#world, prng, {
      name: this.#pick(COLLECTING_TYPES),
      points,
      ...(hasHit && { hit: prng.integer(0, 100) }),
      broadcasts: prng.chance(0.5),
      // The number of points decides, so that the client draws the same random numbers.
      concurrency: points % 3 === 0 ? 2 + (points % 7) : undefined,
      hasEdition: points % 2 === 0,
      poison: !hasHit || prng.chance(0.4) ? [prng.integer(0, points), prng.integer(0, points)] : [],
      options: { maxAttempts: prng.integer(1, 4), delivery: prng.chance(0.2) ? 'at-most-once' : 'at-least-once' },
    });
    this.#jobs.push(spec);
    this.#client.submit(spec, () => {}, 3);
  }

  #pick<T>(choices: readonly T[]): T {
    return must(choices[this.#prng.integer(0, choices.length)], 'one of them');
  }
}
