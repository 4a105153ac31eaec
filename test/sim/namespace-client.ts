/**
 * NamespaceClient: uses the names and ids of one namespace in another, and changes quotas, during the faults.
 *
 * Checked: a job, a schedule or a dataset of another namespace is never found, neither to read nor to change it. That
 * the other one is not affected, the histories of jobs and datasets show. No entry uses more than a quota that is in
 * force. In some seeds a third namespace finishes more jobs than are kept: a job is evicted only while its namespace
 * has more than its share, and none has more after a submit.
 *
 * Invariant: after `stop`, once it is not busy, there are no quotas, and the limits are those of a new cluster, which every version can store.
 */

import { must } from '../../src/base/assert.ts';
import { PolarisError } from '../../src/base/errors.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { JobId } from '../../src/base/types.ts';
import { NamespaceApi } from '../../src/protocol/interfaces/namespace-api.ts';
import type { Done, NodeApi, Result } from '../../src/protocol/interfaces/node-api.ts';
import { isFinished } from '../../src/state/job/job-lifecycle.ts';
import { FOUNDING_LIMITS } from '../../src/state/model/cluster-limits.ts';
import type { StateEvent } from '../../src/state/model/events.ts';
import type { StateView } from '../../src/state/model/views.ts';
import { partsOf } from '../../src/state/namespaces/namespace.ts';
import type { Client } from './clients.ts';
import { drawSmallJob, type SeedPlan } from './plan.ts';
import { expectThat } from './violation.ts';
import type { World } from './world.ts';

const ACT_EVERY_MS = 500;
const RETRY_MS = 500;
/** After this time all earlier requests have arrived. */
const SETTLE_MS = 1_000;
const NAMESPACES = ['default', 'team-a'];
/** The state machine was not asked, or its answer was lost. */
const OPEN = ['NO_LEADER', 'OUTCOME_UNKNOWN', 'STOPPING'];
export const FLOOD_CHANCE = 0.1;
/** Enough that the jobs of the plan, whose records other checkers read, stay within their shares. */
const FLOOD_KEPT = 80;
const FLOOD_JOBS = 100;

export interface NamespaceClientOptions {
  readonly world: World;
  readonly plan: SeedPlan;
  readonly prng: Prng;
  readonly client: Client;
  readonly floods: boolean;
}

export class NamespaceClient {
  readonly #options: NamespaceClientOptions;
  #on = true;
  #pending = 0;
  #hasFlooded = false;
  /** An entry that raises the limit first evicts what exceeds the former one. */
  #keptBefore = FOUNDING_LIMITS.finishedJobs;
  /** The namespaces of the finished jobs that have a record. */
  readonly #finished = new Map<JobId, string>();
  readonly #namespaces = new Map<JobId, string>();

  constructor(options: NamespaceClientOptions) {
    this.#options = options;
    const { auditor } = options.world;
    auditor.onApplied(({ command, events }) => {
      if (command?.kind === 'submit-job') this.#namespaces.set(command.spec.id, command.spec.namespace);
      for (const event of events) {
        this.#expectWithin(event);
        const isDeleted = event.kind === 'job-evicted' && command?.kind === 'delete-job' && command.id === event.job;
        if (isDeleted) this.#finished.delete(event.job);
        else this.#retain(event);
      }
      this.#keptBefore = auditor.table.limits.finishedJobs;
      if (command?.kind === 'submit-job' && events.length > 0) this.#expectRetained(command.spec.namespace);
      if (command?.kind === 'put-dataset' && events.length > 0) this.#countUse(partsOf(command.name).namespace);
    });
  }

  /** Whether quotas may be left. */
  get isBusy(): boolean {
    return this.#pending > 0;
  }

  start(): void {
    const { world, prng } = this.#options;
    world.scheduler.after(-Math.log(1 - prng.next()) * ACT_EVERY_MS, () => {
      if (!this.#on) return;
      this.#act();
      if (this.#mayFlood) this.#flood();
      this.start();
    });
  }

  stop(): void {
    this.#on = false;
    this.#pending += NAMESPACES.length;
    for (const name of NAMESPACES) this.#options.world.scheduler.after(SETTLE_MS, () => this.#dropQuotas(name));
  }

  #dropQuotas(name: string): void {
    const { client, world } = this.#options;
    client.call<unknown>(
      (node, done) => node.api.change({ kind: 'drop-namespace', name }, done),
      (result) => {
        const code = result === null || result.ok ? null : result.error.code;
        if (result?.ok || code === 'NOT_FOUND' || code === 'NOT_UNDERSTOOD') this.#pending--;
        else world.scheduler.after(RETRY_MS, () => this.#dropQuotas(name));
      },
    );
  }

  /** Once, when other namespaces have jobs to lose. */
  get #mayFlood(): boolean {
    const { floods } = this.#options;
    return floods && !this.#hasFlooded && this.#finished.size >= 2;
  }

  #flood(): void {
    const { client, prng, world } = this.#options;
    this.#hasFlooded = true;
    this.#pending++;
    const submit = (left: number): void => {
      if (left === 0) return this.#keep(FOUNDING_LIMITS.finishedJobs, () => this.#pending--);
      const { spec, model } = drawSmallJob(prng);
      world.models.set(spec.id, model);
      client.submit({ ...spec, end: spec.start, namespace: 'team-b' });
      world.scheduler.after(prng.next() * 20, () => submit(left - 1));
    };
    this.#keep(FLOOD_KEPT, () => submit(FLOOD_JOBS));
  }

  #keep(finishedJobs: number, then: () => void): void {
    const { client, world } = this.#options;
    client.call<unknown>(
      (node, done) => node.api.change({ kind: 'set-limits', changes: { finishedJobs } }, done),
      (result) => (result?.ok ? then() : world.scheduler.after(RETRY_MS, () => this.#keep(finishedJobs, then))),
    );
  }

  #retain(event: StateEvent): void {
    const { auditor, trace } = this.#options.world;
    if (event.kind === 'job-state') {
      const namespace = auditor.table.job(event.job)?.spec.namespace ?? this.#namespaces.get(event.job) ?? 'default';
      if (isFinished(event.state)) this.#finished.set(event.job, namespace);
      else this.#finished.delete(event.job);
    }
    if (event.kind !== 'job-evicted') return;
    const namespace = must(this.#finished.get(event.job), 'an evicted job has finished');
    const isFair = this.#excessOf(namespace) > 0;
    expectThat(isFair, () => `job ${event.job} is evicted, though ${namespace} is within its share`);
    trace.count('namespace: evicted beyond its share');
    this.#finished.delete(event.job);
  }

  #expectRetained(namespace: string): void {
    expectThat(this.#excessOf(namespace) <= 0, () => `${namespace} keeps more finished jobs than its share`);
  }

  #excessOf(namespace: string): number {
    const own = [...this.#finished.values()].filter((one) => one === namespace).length;
    const others = this.#finished.size - own;
    const kept = Math.min(this.#keptBefore, this.#options.world.auditor.table.limits.finishedJobs);
    return own === 0 ? 0 : own + Math.floor(others / 2) - kept;
  }

  #setQuotas(): void {
    const { client, prng, world } = this.#options;
    const name = NAMESPACES[prng.integer(0, NAMESPACES.length)] ?? '';
    const quotas = {
      // The schedules of a seed are in `default`.
      openJobs: name === 'team-a' && prng.chance(0.3) ? prng.integer(1, 4) : null,
      slots: prng.chance(0.5) ? prng.integer(0, 4) : null,
      datasetBytes: prng.chance(0.3) ? prng.integer(500, 3_000) : null,
    };
    client.call<unknown>(
      (node, done) => node.api.change({ kind: 'put-namespace', name, quotas }, done),
      (result) => world.trace.count(`namespace: set quotas ${result?.ok ? 'ok' : 'refused'}`),
    );
  }

  #expectWithin(event: StateEvent): void {
    if (event.kind !== 'task-granted' && event.kind !== 'job-submitted') return;
    const { auditor, trace } = this.#options.world;
    const job = auditor.table.job(event.job);
    if (job === undefined) return;
    const { namespace } = job.spec;
    const { quotas, used } = auditor.table.namespace(namespace);
    const resource = event.kind === 'task-granted' ? 'slots' : 'openJobs';
    const quota = quotas[resource];
    if (quota === null) return;
    expectThat(
      used[resource] <= quota,
      () => `${namespace} uses ${used[resource]} ${resource}, and its quota is ${quota}`,
    );
    if (used[resource] === quota) trace.count(`namespace: ${resource} up to the quota`);
  }

  #countUse(namespace: string): void {
    const { auditor, trace } = this.#options.world;
    if (auditor.table.namespace(namespace).quotas.datasetBytes !== null) trace.count('namespace: a put within a quota');
  }

  #act(): void {
    const { prng, plan } = this.#options;
    if (prng.chance(0.2)) return this.#setQuotas();
    const { spec } = must(plan.jobs[prng.integer(0, plan.jobs.length)], 'a job');
    const other = spec.namespace === 'default' ? 'team-a' : 'default';
    switch (prng.integer(0, 4)) {
      case 0:
        return this.#expectAbsent('read a job', other, (api, done) => {
          const isFound = (table: StateView): boolean => table.job(spec.id) !== undefined;
          api.read('linearizable', isFound, (result) => done(result.ok && !result.value ? NOTHING : result));
        });
      case 1:
        return this.#expectAbsent('cancel a job', other, (api, done) =>
          api.change({ kind: 'control-job', id: spec.id, action: 'cancel' }, done),
        );
      case 2:
        return this.#expectAbsent('drop a schedule', 'team-a', (api, done) =>
          api.change({ kind: 'drop-schedule', key: 'schedule-0' }, done),
        );
      default:
        return this.#expectAbsent('drop a dataset', 'team-a', (api, done) => {
          api.change({ kind: 'drop-dataset', name: 'dataset-0', expected: null }, done);
        });
    }
  }

  #expectAbsent(what: string, namespace: string, ask: (api: NodeApi, done: Done<unknown>) => void): void {
    const { client, world } = this.#options;
    client.call<unknown>(
      (node, done) => ask(new NamespaceApi(node.api, namespace), done),
      (result: Result<unknown> | null) => {
        if (result === null) return;
        expectThat(!result.ok, () => `namespace: ${what} of another one has an effect`);
        const { code } = result.error;
        const isAbsent = code === 'JOB_NOT_FOUND' || code === 'NOT_FOUND' || code === 'NOT_UNDERSTOOD';
        expectThat(isAbsent || OPEN.includes(code), () => `namespace: ${what} of another one is refused with ${code}`);
        world.trace.count(`namespace: ${what}: ${isAbsent ? 'absent' : 'open'}`);
      },
    );
  }
}

const NOTHING: Result<unknown> = { ok: false, error: new PolarisError('JOB_NOT_FOUND') };
