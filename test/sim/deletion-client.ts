/**
 * DeletionClient: submits pairs of jobs, of which the second runs after the first, and tries to delete both during the
 * faults.
 *
 * Checked: a deleted job had ended, and no open job waited for it · its record is gone, and its id and its mark are
 * remembered · it does not run again when it is submitted again. The checkers of outputs and code see that no other job
 * loses a blob.
 */
import { v4 as uuidv4 } from 'uuid';
import type { Prng } from '../../src/base/prng.ts';
import type { JobId } from '../../src/base/types.ts';
import { isFinished } from '../../src/state/job/job-lifecycle.ts';
import type { JobSpec } from '../../src/state/model/job-types.ts';
import type { AppliedCommand } from './auditor.ts';
import type { Client } from './clients.ts';
import { blocksOf } from './keyed/keyed-plan.ts';
import { drawSmallJob } from './plan.ts';
import { expectThat } from './violation.ts';
import type { World } from './world.ts';

/** Probability that a seed has this client. */
export const DELETION_CHANCE = 0.15;
const ACT_EVERY_MS = 400;
const PAIRS_MAX = 6;

export class DeletionClient {
  readonly #world: World;
  readonly #prng: Prng;
  readonly #client: Client;
  /** Both jobs of each pair were acknowledged. */
  readonly #jobs: JobSpec[] = [];
  readonly #finished = new Set<JobId>();
  readonly #deleted = new Set<JobId>();
  #pairs = 0;
  #on = true;

  constructor(world: World, prng: Prng, client: Client) {
    this.#world = world;
    this.#prng = prng;
    this.#client = client;
    world.auditor.onApplied((applied) => this.#applied(applied));
  }

  start(): void {
    this.#world.scheduler.after(this.#prng.next() * 2 * ACT_EVERY_MS, () => {
      if (!this.#on) return;
      this.#act();
      this.start();
    });
  }

  stop(): void {
    this.#on = false;
  }

  #act(): void {
    const [prng, { trace }] = [this.#prng, this.#world];
    const left = this.#jobs.filter(({ id }) => !this.#deleted.has(id));
    if (this.#pairs < PAIRS_MAX && prng.chance(0.2)) return this.#submitPair();
    const spec = left.length === 0 ? undefined : left[prng.integer(0, left.length)];
    if (spec === undefined) return;
    if (prng.chance(0.15)) return this.#client.cancelForDeletion(spec.id);
    this.#client.deleteJob(spec, [uuidv4({ random: prng.bytes(16) })], (code) => {
      trace.count(`delete: ${code}`);
      if (code === 'ok' && this.#on) this.#client.submit(spec);
    });
  }

  #submitPair(): void {
    this.#pairs++;
    const first = this.#draw(null);
    const second = this.#draw(first.id);
    this.#client.submit(first, (hasFirst) => {
      if (!hasFirst || !this.#on) return;
      if (this.#prng.chance(0.4)) this.#client.cancelForDeletion(first.id);
      this.#client.submit(second, (hasSecond) => hasSecond && this.#jobs.push(first, second));
    });
  }

  #draw(after: JobId | null): JobSpec {
    const { spec, model } = drawSmallJob(this.#prng);
    this.#world.models.set(spec.id, { ...model, data: blocksOf(this.#prng.integer(2, 10)) });
    return { ...spec, options: { ...spec.options, after } };
  }

  #applied({ command, outcome, events }: AppliedCommand): void {
    for (const event of events) {
      if (event.kind === 'job-state' && isFinished(event.state)) this.#finished.add(event.job);
      if (event.kind !== 'job-submitted') continue;
      expectThat(!this.#deleted.has(event.job), () => `job ${event.job} runs again after it was deleted`);
    }
    if (command?.kind !== 'delete-job' || outcome.kind !== 'ok') return;
    const { id, marks } = command;
    const { table } = this.#world.auditor;
    this.#deleted.add(id);
    expectThat(this.#finished.has(id) && table.job(id) === undefined, () => `job ${id} is deleted, and still open`);
    const isRemembered = [id, ...marks].every((one) => table.endOfEvicted(one) !== null);
    expectThat(isRemembered, () => `the deletion of job ${id} is forgotten`);
    for (const { spec, state, waitsFor } of table.jobs()) {
      expectThat(waitsFor !== id || isFinished(state), () => `job ${id} is deleted while ${spec.id} waits for it`);
    }
  }
}
