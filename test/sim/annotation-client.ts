/**
 * AnnotationClient: changes titles and labels of jobs and acknowledges them during the faults, and keeps its own list
 * of them from the log.
 *
 * Checked: a job has the title and the labels of its first submit with all later changes, and nothing else changes them
 * · while an old member is left, they are refused and never lost · a job has its last acknowledgement until it is
 * retried, fails or pauses itself, and then none.
 */

import { must } from '../../src/base/assert.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { JobId } from '../../src/base/types.ts';
import type { AnnotationChanges } from '../../src/state/model/annotations.ts';
import type { JobState } from '../../src/state/model/job-types.ts';
import { REASONS } from '../../src/state/model/reasons.ts';
import type { Client } from './clients.ts';
import type { SeedPlan } from './plan.ts';
import { expectThat } from './violation.ts';
import type { World } from './world.ts';

const CHANGE_EVERY_MS = 1_000;
const KEYS = ['team', 'tier', 'ticket'];

export interface AnnotationClientOptions {
  readonly world: World;
  readonly plan: SeedPlan;
  readonly prng: Prng;
  readonly client: Client;
}

export class AnnotationClient {
  readonly #options: AnnotationClientOptions;
  /** As `key=value`, with the title as `=title`. */
  readonly #known = new Map<JobId, Map<string, string>>();
  readonly #acknowledged = new Map<JobId, { readonly troubles: string; state: JobState }>();
  #changes = 0;
  #on = true;

  constructor(options: AnnotationClientOptions) {
    this.#options = options;
    const { auditor } = options.world;
    auditor.onApplied(({ command, outcome, events }) => {
      if (command?.kind === 'submit-job' && outcome.kind === 'created') {
        this.#known.set(outcome.id, new Map());
        this.#note(outcome.id, command.annotations ?? {});
      } else if (command?.kind === 'annotate-job' && outcome.kind === 'ok') {
        this.#note(command.id, command.changes);
      } else if (command?.kind === 'submit-job' && outcome.kind === 'exists') this.#check(outcome.id);
      for (const event of events) if (event.kind === 'job-evicted') this.#known.delete(event.job);
      if (command?.kind === 'acknowledge-job' && outcome.kind === 'ok') {
        const { state } = must(auditor.table.job(command.id), 'a job that was acknowledged');
        this.#acknowledged.set(command.id, { troubles: command.troubles.join(), state });
      }
      for (const event of events) if (event.kind === 'job-state') this.#entered(event.job, event.state, event.reason);
      if (command?.kind === 'retry-job' && outcome.kind === 'ok') this.#acknowledged.delete(command.id);
      this.#checkAcknowledgements();
    });
  }

  start(): void {
    const { world, prng } = this.#options;
    world.scheduler.after(-Math.log(1 - prng.next()) * CHANGE_EVERY_MS, () => {
      if (!this.#on) return;
      this.#change();
      this.start();
    });
  }

  stop(): void {
    this.#on = false;
    for (const id of this.#known.keys()) this.#check(id);
  }

  #change(): void {
    const { world, plan, prng, client } = this.#options;
    const { spec } = must(plan.jobs[prng.integer(0, plan.jobs.length)], 'a job');
    const key = must(KEYS[prng.integer(0, KEYS.length)], 'a key');
    const value = prng.chance(0.3) ? null : `change ${++this.#changes}`;
    const changes = prng.chance(0.3) ? { title: value } : { labels: { [key]: value } };
    client.annotate(spec.id, changes, (code) => world.trace.count(`annotate: ${code}`));
    if (prng.chance(0.3))
      client.acknowledge(spec.id, [++this.#changes], (code) => world.trace.count(`acknowledge: ${code}`));
  }

  #entered(id: JobId, state: JobState, reason: string | null): void {
    const known = this.#acknowledged.get(id);
    if (known === undefined || known.state === state) return;
    known.state = state;
    if (state === 'failed' || (state === 'paused' && reason !== REASONS.request)) this.#acknowledged.delete(id);
  }

  #checkAcknowledgements(): void {
    const { table } = this.#options.world.auditor;
    for (const id of this.#acknowledged.keys()) if (table.job(id) === undefined) this.#acknowledged.delete(id);
    for (const id of this.#known.keys()) {
      const [found, wanted] = [table.job(id)?.acknowledgement?.troubles.join(), this.#acknowledged.get(id)?.troubles];
      expectThat(found === wanted, () => `job ${id} has the acknowledgement ${found}, and was given ${wanted}`);
    }
  }

  #note(id: JobId, { title, labels = {} }: AnnotationChanges): void {
    const known = must(this.#known.get(id), 'a job that was submitted');
    const changes = [...Object.entries(labels), ...(title === undefined ? [] : [['', title] as const])];
    for (const [key, value] of changes) {
      if (value === null) known.delete(key);
      else known.set(key, value);
    }
    this.#check(id);
  }

  #check(id: JobId): void {
    const job = this.#options.world.auditor.table.job(id);
    const known = this.#known.get(id);
    if (job === undefined || known === undefined) return;
    const { title, labels } = job.annotations;
    const found = [...Object.entries(labels), ...(title === null ? [] : [['', title]])].map((pair) => pair.join('='));
    const wanted = [...known].map((pair) => pair.join('='));
    const isSame = found.sort().join() === wanted.sort().join();
    expectThat(isSame, () => `job ${id} has the labels ${found.join()}, and was given ${wanted.join()}`);
  }
}
