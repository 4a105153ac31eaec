/**
 * Operator: changes the controls of jobs while they run, puts and drops schedules, drains workers and ends that.
 *
 * Invariant: after `stop`, once nothing is `pending`, no schedule exists and no worker is drained.
 */
import { must } from '../../src/base/assert.ts';
import type { Prng } from '../../src/base/prng.ts';
import type { NodeId } from '../../src/base/types.ts';
import { FOUNDING_LIMITS } from '../../src/state/model/cluster-limits.ts';
import type { Client } from './clients.ts';
import type { SeedPlan } from './plan.ts';
import type { SchedulePlan } from './workload.ts';
import { drawChange } from './workload.ts';
import type { World } from './world.ts';

export interface OperatorOptions {
  readonly world: World;
  readonly plan: SeedPlan;
  readonly prng: Prng;
  readonly client: Client;
}

/** The part of all changes that concerns the cluster, not a job. */
const LIMITS_CHANCE = 0.1;
const RETRY_MS = 500;
const DRAIN_MS_MAX = 6_000;
/** After this time all earlier requests have arrived, and the last ones take effect last. */
const SETTLE_MS = 1_000;

export class Operator {
  readonly #options: OperatorOptions;
  /** Workers that were drained. */
  readonly #drained = new Set<NodeId>();
  /** Requests to end a drain that are in flight, or may still be, by worker. */
  readonly #undraining = new Map<NodeId, number>();
  /** How often the end of each drain was requested. */
  readonly #undrainCounts = new Map<NodeId, number>();
  #on = false;
  #pending = 0;

  constructor(options: OperatorOptions) {
    this.#options = options;
    const models = new Map(options.plan.workload.schedules.map(({ schedule, model }) => [schedule.key, model]));
    const { auditor, models: known } = options.world;
    auditor.onApplied(({ command, outcome }) => {
      if (command?.kind !== 'fire-schedule' || outcome.kind !== 'created') return;
      known.set(outcome.id, must(models.get(command.key), 'a schedule of the plan'));
    });
  }

  /** Whether a request that must succeed is still pending. */
  get isBusy(): boolean {
    return this.#pending > 0;
  }

  start(): void {
    this.#on = true;
    const { world, plan } = this.#options;
    const { schedules, setEveryMs, drainEveryMs } = plan.workload;
    for (const one of schedules) world.scheduler.after(one.putAt, () => this.#put(one));
    this.#arm(setEveryMs, () => this.#set());
    this.#arm(drainEveryMs, () => this.#drain());
  }

  stop(): void {
    this.#on = false;
    this.#pending += 1;
    this.#options.world.scheduler.after(SETTLE_MS, () => {
      this.#pending -= 1;
      this.#undo();
    });
  }

  #undo(): void {
    const { client, plan } = this.#options;
    for (const { schedule } of plan.workload.schedules) {
      this.#persist((done) => client.dropSchedule(schedule.key, done), ['NOT_FOUND']);
    }
    for (const id of this.#drained) this.#undrain(id);
    this.#persist((done) => client.setLimits(FOUNDING_LIMITS, done), ['NOT_UNDERSTOOD']);
  }

  #arm(meanMs: number, act: () => void): void {
    if (meanMs === Number.POSITIVE_INFINITY) return;
    const { world, prng } = this.#options;
    world.scheduler.after(-Math.log(1 - prng.next()) * meanMs, () => {
      if (!this.#on) return;
      act();
      this.#arm(meanMs, act);
    });
  }

  #set(): void {
    const { plan, prng, client } = this.#options;
    if (prng.chance(LIMITS_CHANCE)) return this.#limit();
    const job = must(plan.jobs[prng.integer(0, plan.jobs.length)], 'a job');
    client.set(job.spec.id, drawChange(prng, job));
  }

  /** So few jobs that some submits are refused. */
  #limit(): void {
    const { world, prng, client } = this.#options;
    const changes = prng.chance(0.7) ? { openJobs: prng.integer(1, 10) } : { finishedDays: prng.integer(1, 60) };
    client.setLimits(changes, (code) => world.trace.count(`limits: ${code}`));
  }

  /** Puts a schedule, and sometimes puts it again later. */
  #put(one: SchedulePlan): void {
    const { world, prng, client } = this.#options;
    if (!this.#on) return;
    client.putSchedule(one.schedule, (code) => {
      if (code !== 'ok') return void world.scheduler.after(RETRY_MS, () => this.#put(one));
      if (prng.chance(0.3)) world.scheduler.after(prng.next() * 10_000, () => this.#put(one));
    });
  }

  #drain(): void {
    const { world, prng, client } = this.#options;
    const workers = [...world.nodes.values()].filter(({ plan }) => {
      return plan.config.slots > 0 && (this.#undraining.get(plan.config.id) ?? 0) === 0;
    });
    if (workers.length === 0) return;
    const sim = must(workers[prng.integer(0, workers.length)], 'a worker');
    const { id } = sim.plan.config;
    const life = sim.lives;
    this.#drained.add(id);
    const undrains = this.#undrainCounts.get(id) ?? 0;
    // While a node restarts, the session of its last process may confirm.
    const isOfThisLife = (world.auditor.table.worker(id)?.incarnation ?? 0) > sim.bootIndex;
    client.drainWorker(id, true, (code) => {
      world.trace.count(`drain request ${code}`);
      // A later request to end the drain has priority.
      const isUndrained = undrains !== (this.#undrainCounts.get(id) ?? 0);
      const isAlive = sim.lives === life && sim.process !== null;
      if (code === 'ok' && !isUndrained && isAlive && isOfThisLife) world.grants.drained(id, life);
    });
    world.scheduler.after(prng.next() * DRAIN_MS_MAX, () => this.#undrain(id));
  }

  #undrain(id: NodeId): void {
    const { client, world } = this.#options;
    const count = (by: 1 | -1) => this.#undraining.set(id, (this.#undraining.get(id) ?? 0) + by);
    count(1);
    this.#noteUndrain(id);
    let isUnsure = false;
    this.#persist((done) => {
      // A node that was removed or is down has no drain to end, and a restarted one is not drained.
      const isRemoved = world.auditor.membership.wasRemoved(id);
      // A worker keeps its session, and so its drain, when the members that it joined through are removed.
      const isLost = world.isUnreachable(id) && world.auditor.table.worker(id) === undefined;
      if (world.node(id).process === null || isRemoved || isLost) return done('ok');
      // Each attempt may take effect late, even after another drain.
      this.#noteUndrain(id);
      client.drainWorker(id, false, (code) => {
        isUnsure ||= code === 'TIMED_OUT';
        if (code === 'ok' && !isUnsure) count(-1);
        done(code);
      });
    }, []);
  }

  #noteUndrain(id: NodeId): void {
    this.#options.world.grants.undrained(id);
    this.#undrainCounts.set(id, (this.#undrainCounts.get(id) ?? 0) + 1);
  }

  /** Repeats a request until it succeeds or is not needed. */
  #persist(ask: (done: (code: string) => void) => void, enough: readonly string[]): void {
    this.#pending += 1;
    const again = (): void => {
      ask((code) => {
        if (code === 'ok' || enough.includes(code)) this.#pending -= 1;
        else this.#options.world.scheduler.after(RETRY_MS, again);
      });
    };
    again();
  }
}
