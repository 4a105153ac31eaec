/**
 * Run: one seed, from the first start to the last check.
 *
 * After the faults everything is healed and started. Then, within a bounded virtual time, there must be a leader, every
 * job that is not paused must finish, and all replicas must agree. This finds clusters that are safe only because they
 * make no progress.
 */

import { must } from '../../src/base/assert.ts';
import { runnerId } from '../../src/base/ids/runner-id.ts';
import { TICK_MS } from '../../src/base/limits.ts';
import { createPrng, type Prng } from '../../src/base/prng.ts';
import type { JobId } from '../../src/base/types.ts';
import { SNAPSHOT_LOST_TICKS } from '../../src/raft/core/progress.ts';
import { exclusionOf } from '../../src/state/model/requirements.ts';
import { AnnotationClient } from './annotation-client.ts';
import { ApprovalClient, TOKENS } from './approval-client.ts';
import { BLOB_DAMAGE_CHANCE, BlobDamage } from './blob-damage.ts';
import { drawCalls } from './callee.ts';
import { Client } from './clients.ts';
import { CodeClient, drawCode } from './code-client.ts';
import { DatasetClient } from './dataset-client.ts';
import { DELETION_CHANCE, DeletionClient } from './deletion-client.ts';
import { Faults } from './faults.ts';
import { KeyedClient } from './keyed/keyed-client.ts';
import { limitClientOf } from './limit-client.ts';
import { LOCKOUT_CHANCE, Lockouts } from './lockouts.ts';
import { masterClientOf } from './master-client.ts';
import { FLOOD_CHANCE, NamespaceClient } from './namespace-client.ts';
import { Operator } from './operator.ts';
import type { Action } from './oracle.ts';
import { Outages } from './outages.ts';
import { drawPlan, drawSmallJob, type JobPlan, type SeedPlan } from './plan.ts';
import { drawPrefixes, Prefixes } from './prefixes.ts';
import { REUSE_CHANCE, ReuseClient } from './reuse-client.ts';
import { SimRunner } from './runner.ts';
import { checkExcuses, drawSickness, SICKNESS_CHANCE } from './sickness.ts';
import { SinkFaults } from './sink-faults.ts';
import { drawSinks } from './sinks.ts';
import { START_CHANCE, StartClient } from './start-client.ts';
import { StreamClient } from './stream-client.ts';
import { TokenClient } from './token-client.ts';
import { drawTrials } from './trials.ts';
import { drawWidths } from './widths.ts';
import { World, type WorldOptions } from './world.ts';

/** After the last fault: sessions expire, a leader is elected, retries are due, and the remaining points are worked. */
const LIVENESS_MS_MAX = 600_000;
/** Jobs that start later than this after their submit are not waited for. */
const FAR_MS = 60_000;
/** Between two checks whether everything is finished, which cost more than an event. */
const LOOK_MS = 20;
/** For the last answers to clients. */
const LAST_ANSWERS_MS = 1_500;
/** Twice the time after which a lost snapshot is sent again. */
const CONVERGENCE_MS_MAX = 2 * SNAPSHOT_LOST_TICKS * TICK_MS;

/** Small jobs in addition to those of the plan. */
const SMALL_JOBS_MAX = 30;

export interface RunOptions {
  readonly trace?: (line: string) => void;
  readonly bugs?: WorldOptions['bugs'];
  /** Virtual time after the last fault within which everything must be finished. */
  readonly livenessMs?: number;
  /** Probability that the seed has jobs with keyed state, in place of the usual one. */
  readonly keyedChance?: number;
  /** Probability that the seed has exactly-once jobs, whose sinks lose commits. */
  readonly sinkChance?: number;
  /** Probability that the seed has jobs that are planned at their start. */
  readonly startChance?: number;
  /** Probability that the seed has a namespace that finishes more jobs than are kept. */
  readonly floodChance?: number;
  /** Probability that the seed has jobs with sent code. */
  readonly codeChance?: number;
  /** Probability that the seed has jobs that share a named limit. */
  readonly limitChance?: number;
  /** Probability that the seed has jobs whose Master ends them early or sends them tables. */
  readonly masterChance?: number;
  /** In place of REUSE_CHANCE. */
  readonly reuseChance?: number;
  /** In place of DELETION_CHANCE. */
  readonly deletionChance?: number;
  /** In place of LOCKOUT_CHANCE. */
  readonly lockoutChance?: number;
  /** In place of SICKNESS_CHANCE. */
  readonly sicknessChance?: number;
  /** In place of PREFIX_CHANCE. */
  readonly prefixChance?: number;
  /** In place of BLOB_DAMAGE_CHANCE. */
  readonly blobDamageChance?: number;
  /** Changes what the seed has drawn. */
  readonly adapt?: (plan: SeedPlan) => SeedPlan;
}

export interface RunResult {
  readonly seed: number;
  readonly ok: boolean;
  readonly failure: string | null;
  readonly traceHash: string;
  readonly virtualMs: number;
  readonly eventCount: number;
  readonly counts: ReadonlyMap<string, number>;
}

export function replayLine(seed: number): string {
  return `npm run sim -- --seed ${seed} --trace`;
}

export function runSeed(seed: number, options: RunOptions = {}): RunResult {
  const drawn = drawCalls(drawTrials(drawWidths(drawSinks(drawPlan(seed, options.keyedChance), options.sinkChance))));
  const plan = drawPrefixes(drawCode(options.adapt?.(drawn) ?? drawn, options.codeChance), options.prefixChance);
  const world = new World({
    seed,
    hosts: plan.hosts,
    nodes: plan.nodes,
    link: plan.link,
    disk: plan.disk,
    releaseMsMax: plan.releaseMsMax,
    tearsWrites: plan.tearsWrites,
    hasReviews: plan.hasReviews === true,
    hasKeyedType: plan.workload.keyed !== null,
    ...(options.trace === undefined ? {} : { print: options.trace }),
    ...(options.bugs === undefined ? {} : { bugs: options.bugs }),
  });
  world.check(() => play(world, plan, options));
  return {
    seed,
    ok: world.failure === null,
    failure: world.failure === null ? null : `seed ${seed} ${world.failure}\n  replay: ${replayLine(seed)}`,
    traceHash: world.trace.hash,
    virtualMs: world.now,
    eventCount: world.scheduler.eventCount,
    counts: world.trace.counts,
  };
}

function play(world: World, plan: SeedPlan, options: RunOptions): void {
  const { bugs, livenessMs = LIVENESS_MS_MAX + copyingMs(plan), startChance, floodChance = FLOOD_CHANCE } = options;
  for (const { spec, model } of plan.jobs) world.models.set(spec.id, model);
  const codeClient = plan.sendsCode === true ? new CodeClient(world, createPrng(plan.seed ^ 0xc0d2)) : null;
  codeClient?.start();
  const prng = world.prng.fork();
  for (const id of world.nodes.keys()) world.scheduler.after(prng.next() * 500, () => world.boot(id));
  const traffic = new Traffic(world, plan, prng.fork());
  traffic.start();
  const operator = new Operator({
    world,
    plan,
    prng: createPrng(plan.seed ^ 0x09e7),
    client: new Client({ world, prng: createPrng(plan.seed ^ 0xc1e7), latencyMsMax: 2 }),
  });
  operator.start();
  const runners = plan.runners.map((one, at) => {
    return new SimRunner({ world, prng: createPrng(plan.seed ^ (0x9e40 + at)), plan: one });
  });
  for (const one of runners) one.start();
  const datasetClient = datasetClientOf(world, plan, bugs);
  datasetClient?.start();
  const tokenClient = new TokenClient(
    world,
    createPrng(plan.seed ^ 0x70ce),
    new Client({ world, prng: createPrng(plan.seed ^ 0x70cf), latencyMsMax: 2 }),
  );
  tokenClient.start();
  const keyedClient = keyedClientOf(world, plan);
  keyedClient?.start();
  const streamClient = streamClientOf(world, plan, () => keyedClient?.wasBalanced !== false);
  streamClient?.start();
  const namespaceClient = new NamespaceClient({
    world,
    plan,
    prng: createPrng(plan.seed ^ 0x5acd),
    client: new Client({ world, prng: createPrng(plan.seed ^ 0x5acc), latencyMsMax: 2 }),
    floods: createPrng(plan.seed ^ 0x5ace).chance(floodChance),
  });
  namespaceClient.start();
  const annotationClient = new AnnotationClient({
    world,
    plan,
    prng: createPrng(plan.seed ^ 0x1abe),
    client: new Client({ world, prng: createPrng(plan.seed ^ 0x1abf), latencyMsMax: 2 }),
  });
  annotationClient.start();
  if (plan.hasReviews === true) new ApprovalClient(world, createPrng(plan.seed ^ 0xa44e)).start();
  const outages = new Outages(world, createPrng(plan.seed ^ 0xd0c6), plan.outageEveryMs);
  outages.start();
  const lockouts = lockoutsOf(world, plan, options.lockoutChance);
  lockouts?.start();
  sicken(world, plan, options.sicknessChance);
  const sinkFaults = sinkFaultsOf(world, plan);
  sinkFaults.start();
  const startClient = startClientOf(world, plan, startChance);
  startClient?.start();
  const masterClient = masterClientOf(world, plan.seed, options.masterChance);
  masterClient?.start();
  const limitClient = limitClientOf(world, plan, options.limitChance);
  limitClient?.start();
  const reuseClient = reuseClientOf(world, plan, options.reuseChance);
  reuseClient?.start();
  const deletionClient = deletionClientOf(world, plan, options.deletionChance);
  deletionClient?.start();
  const prefixes = new Prefixes(world, createPrng(plan.seed ^ 0x0b1f));
  prefixes.start();
  const blobDamage = blobDamageOf(world, plan, options.blobDamageChance);
  blobDamage?.start();
  const faults = new Faults(world, plan);
  world.scheduler.after(plan.faultsFromMs, () => faults.start());
  world.runTo(plan.faultsToMs);
  for (const part of [
    faults,
    blobDamage,
    prefixes,
    outages,
    lockouts,
    sinkFaults,
    startClient,
    masterClient,
    limitClient,
    reuseClient,
    deletionClient,
    codeClient,
    traffic,
  ])
    part?.stop();
  for (const one of runners) one.heal();
  world.sickness = null;
  world.hookServices.heal();
  operator.stop();
  datasetClient?.stop();
  tokenClient.stop();
  streamClient?.stop();
  keyedClient?.stop();
  namespaceClient.stop();
  annotationClient.stop();
  settle(world, { operator, namespaceClient, datasetClient, streamClient, keyedClient, blobDamage, livenessMs });
}

/**
 * Every other block of points is an output of less than a KiB, and on a slow link their copies take longer than the
 * work.
 */
function copyingMs({ jobs, link }: SeedPlan): number {
  const outputsOf = ({ spec, model: { data } }: SeedPlan['jobs'][number]) =>
    data === undefined ? 0 : (spec.end - spec.start) / (2 * data.blockPoints);
  return link.bulkMsPerKib * jobs.reduce((sum, job) => sum + outputsOf(job), 0);
}

/** With a PRNG of its own, so that other random numbers of the seed do not change. */
function datasetClientOf(
  world: World,
  { seed, workload: { datasets } }: SeedPlan,
  bugs: WorldOptions['bugs'],
): DatasetClient | null {
  if (datasets === null) return null;
  const readsLocally = bugs?.readsLocally === true;
  const client = new Client({ world, prng: createPrng(seed ^ 0xca11), latencyMsMax: 2, readsLocally });
  return new DatasetClient({ world, plan: datasets, prng: createPrng(seed ^ 0x11b7), client });
}

function blobDamageOf(
  world: World,
  { seed, faults, workload }: SeedPlan,
  chance = BLOB_DAMAGE_CHANCE,
): BlobDamage | null {
  const prng = createPrng(seed ^ 0xb1f1);
  const hasChurn = [faults.join, faults.remove, faults.removeLeader, faults.replace].some(Number.isFinite);
  return workload.datasets !== null && hasChurn && prng.chance(chance) ? new BlobDamage(world, prng) : null;
}

function lockoutsOf(world: World, { seed, jobs }: SeedPlan, chance = LOCKOUT_CHANCE): Lockouts | null {
  const prng = createPrng(seed ^ 0x10c4);
  if (!prng.chance(chance) || jobs.every(({ model }) => model.callee === undefined)) return null;
  return new Lockouts(world, prng, new Client({ world, prng: createPrng(seed ^ 0x10c5), latencyMsMax: 2 }));
}

function sicken(world: World, { seed, nodes, runners, jobs }: SeedPlan, chance = SICKNESS_CHANCE): void {
  const withSlots = nodes.filter(({ config }) => config.slots > 0).map(({ config }) => config.id);
  const workers = [...withSlots, ...runners.map(({ name }) => runnerId(name))];
  world.sickness = drawSickness(
    createPrng(seed ^ 0x51c4),
    workers,
    jobs.map(({ spec }) => spec.id),
    chance,
  );
  if (world.sickness !== null) world.trace.count(`fault: a worker ${world.sickness.kind}`);
  checkExcuses(world.auditor);
}

function sinkFaultsOf(world: World, { seed, jobs }: SeedPlan): SinkFaults {
  const client = new Client({ world, prng: createPrng(seed ^ 0x51c7), latencyMsMax: 2 });
  const confirmed = jobs.filter(({ spec }) => spec.confirms === true).map(({ spec }) => spec.id);
  return new SinkFaults(world, createPrng(seed ^ 0x51c8), client, confirmed);
}

function startClientOf(world: World, { seed }: SeedPlan, chance = START_CHANCE): StartClient | null {
  const prng = createPrng(seed ^ 0x57a8);
  if (!prng.chance(chance)) return null;
  return new StartClient(world, prng, new Client({ world, prng: createPrng(seed ^ 0x57a9), latencyMsMax: 2 }));
}

function reuseClientOf(world: World, { seed }: SeedPlan, chance = REUSE_CHANCE): ReuseClient | null {
  const prng = createPrng(seed ^ 0x4e05);
  if (!prng.chance(chance)) return null;
  return new ReuseClient(world, prng, new Client({ world, prng: createPrng(seed ^ 0x4e06), latencyMsMax: 2 }));
}

function deletionClientOf(world: World, { seed }: SeedPlan, chance = DELETION_CHANCE): DeletionClient | null {
  const prng = createPrng(seed ^ 0xde1e);
  if (!prng.chance(chance)) return null;
  return new DeletionClient(world, prng, new Client({ world, prng: createPrng(seed ^ 0xde1f), latencyMsMax: 2 }));
}

function streamClientOf(
  world: World,
  { seed, workload: { stream } }: SeedPlan,
  maySeal: () => boolean,
): StreamClient | null {
  if (stream === null) return null;
  const client = new Client({ world, prng: createPrng(seed ^ 0x57e5), latencyMsMax: 2 });
  return new StreamClient({ world, plan: stream, prng: createPrng(seed ^ 0x57e6), client, maySeal });
}

function keyedClientOf(world: World, { seed, workload: { keyed, stream } }: SeedPlan): KeyedClient | null {
  if (keyed === null) return null;
  const client = new Client({ world, prng: createPrng(seed ^ 0x6e7e), latencyMsMax: 2 });
  return new KeyedClient({ world, plan: keyed, hasStream: stream !== null, prng: createPrng(seed ^ 0x6e7f), client });
}

interface SettleOptions {
  readonly operator: Operator;
  readonly namespaceClient: NamespaceClient;
  readonly datasetClient: DatasetClient | null;
  readonly streamClient: StreamClient | null;
  readonly keyedClient: KeyedClient | null;
  readonly blobDamage: BlobDamage | null;
  readonly livenessMs: number;
}

function settle(world: World, options: SettleOptions): void {
  const { operator, namespaceClient, datasetClient, streamClient, keyedClient, blobDamage, livenessMs } = options;
  const damaged = (): readonly string[] => blobDamage?.unresolved ?? [];
  const until = world.now + livenessMs;
  const isFinished = (): boolean =>
    world.leader !== null &&
    !operator.isBusy &&
    !namespaceClient.isBusy &&
    streamClient?.isBusy !== true &&
    !keyedClient?.awaited &&
    damaged().length === 0 &&
    isSettled(world);
  const settled = world.runUntil(isFinished, until, LOOK_MS);
  if (world.failure !== null) return;
  if (!settled)
    return world.fail(
      `liveness: ${[...damaged(), diagnosis(world)].join('; ')}${operator.isBusy ? '; the operator is not done' : ''}${streamClient?.isBusy ? '; the stream is not sealed' : ''}${keyedClient?.awaited ? `; ${keyedClient.awaited}` : ''}`,
    );
  datasetClient?.readAll();
  // The last answers reach the clients; then the last commit must reach every replica.
  world.runTo(world.now + LAST_ANSWERS_MS);
  const agreed = world.runUntil(() => behind(world).length === 0, world.now + CONVERGENCE_MS_MAX);
  if (world.failure !== null) return;
  if (!agreed)
    return world.fail(`convergence: ${behind(world).join(', ')}, committed is ${world.auditor.table.appliedIndex}`);
  world.raft.checkDurability((id) => world.faultBudget.isLost(id));
  world.auditor.checkAll();
  world.oracle.checkAll();
  world.control.checkAll();
  world.copies.checkAll();
  world.outputs.checkAll();
  world.code.checkAll();
  world.trace.count(
    'operations in histories',
    world.histories.checkAll(world.auditor.pausedThemselves, world.admission.reviewed, world.auditor.lost),
  );
  world.trace.count('operations in histories of datasets', world.registers.checkAll());
  for (const [id, { node }] of world.nodes) {
    const replica = node?.replica ?? null;
    if (replica !== null) world.auditor.compare(id, replica);
  }
}

function isSettled(world: World): boolean {
  return unfinished(world).length === 0 && misplaced(world).length === 0 && untoldJobs(world).length === 0;
}

/** Replicas that are behind the first one. */
function behind(world: World): string[] {
  const { appliedIndex } = world.auditor.table;
  return [...world.nodes].flatMap(([id, { node }]) => {
    if (!world.auditor.membership.members.has(id)) return [];
    const applied = node?.replica?.table.appliedIndex;
    return applied === undefined || applied === appliedIndex ? [] : [`${id} is at index ${applied}`];
  });
}

/**
 * Running nodes with the wrong membership: neither members, nor voters if they should be, nor stopped after a removal.
 */
function misplaced(world: World): string[] {
  const { voters, members } = world.auditor.membership;
  return [...world.nodes.values()].flatMap(({ plan, process, node }) => {
    const { id, role, promote, join } = plan.config;
    if (process === null || node === null || role !== 'voter') return [];
    const known = [...join, ...node.api.status().members.map(({ address }) => address)];
    // A node that knows no running member cannot learn of the change.
    const canHear = [...members.values()].some((one) => {
      return one.id !== id && known.includes(one.address) && world.nodes.get(one.id)?.process !== null;
    });
    // The members refuse an outdated build before they say anything else, and tell it to upgrade.
    const isRefused = world.protocolOf(id) < world.auditor.table.protocol;
    if (!canHear || isRefused || voters.has(id)) return [];
    if (world.auditor.membership.wasRemoved(id)) return [`${id} was removed and still runs`];
    if (!members.has(id)) return [`${id} was not added`];
    return promote === false ? [] : [`${id} stays a learner`];
  });
}

/** Unfinished jobs that neither are paused, wait for a paused one, nor require labels that no worker has. */
function unfinished(world: World): JobId[] {
  const { control, admission, auditor } = world;
  return [...auditor.table.jobs()].flatMap((job) => {
    // In the end each job is approved.
    const isOpen = job.state === 'pending' || job.state === 'running' || job.submitter !== null;
    return isOpen && !control.isExcused(job, FAR_MS) && !admission.isExcused(job) ? [job.spec.id] : [];
  });
}

/** A leader may not call a Master whose code is excluded from its job, so that Master never gets a notice. */
function untoldJobs({ control, auditor, leader }: World): readonly JobId[] {
  return control.untold.filter((id) => {
    const { spec } = must(auditor.table.job(id), 'a job with a notice');
    const type = leader?.api.types.find(({ name }) => name === spec.name);
    return !spec.overseen || type === undefined || exclusionOf(spec, type) === null;
  });
}

function diagnosis(world: World): string {
  const leader = world.leader;
  if (leader === null) {
    const roles = [...world.nodes].map(
      ([id, { node }]) => `${id} ${node?.replica?.raft.status().role ?? 'not formed'}`,
    );
    return `no leader a long time after the last fault: ${roles.join(', ')}`;
  }
  const others = misplaced(world);
  if (others.length > 0) return others.join(', ');
  const untold = untoldJobs(world);
  if (untold.length > 0) return `the end or the pause of these jobs was not announced: ${untold.join(', ')}`;
  const jobs = unfinished(world).map((id) => {
    const job = must(world.auditor.table.job(id), 'an acknowledged job');
    const tasks = job.tasks.map((task) => `${task.epoch} of ${task.worker} at ${task.cursor} of ${task.end}`);
    return `${id} is ${job.state}, ${job.coveredPoints} points covered, frontier ${job.frontier} of ${job.end}, ${job.returned.length} returned, tasks: ${tasks.join('; ')}`;
  });
  return `jobs that do not end, with ${leader.id} leading: ${jobs.join(' | ')}`;
}

/** The requests of clients during the faults. */
class Traffic {
  readonly #world: World;
  readonly #plan: SeedPlan;
  readonly #prng: Prng;
  readonly #clients: Client[];
  #on = true;
  #smallJobCount = 0;

  constructor(world: World, plan: SeedPlan, prng: Prng) {
    this.#world = world;
    this.#plan = plan;
    this.#prng = prng;
    this.#clients = Array.from(
      { length: plan.clientCount },
      (_, at) =>
        new Client({ world, prng: prng.fork(), latencyMsMax: 2, token: plan.hasReviews ? (TOKENS[at] ?? null) : null }),
    );
  }

  start(): void {
    for (const job of this.#plan.jobs) {
      this.#world.scheduler.after(job.submitAt, () => this.#client().submit(job.spec));
    }
    for (const client of this.#clients) this.#next(client);
  }

  stop(): void {
    this.#on = false;
    const predecessors = new Set(this.#plan.jobs.map(({ spec }) => spec.options.after));
    for (const { spec } of this.#plan.jobs) {
      if (this.#prng.chance(0.8)) this.#client().control(spec.id, 'resume');
      // Few jobs have both failed and others that wait for them.
      if (this.#prng.chance(predecessors.has(spec.id) ? 0.9 : 0.3)) this.#client().control(spec.id, 'retry');
    }
  }

  #client(): Client {
    return must(this.#clients[this.#prng.integer(0, this.#clients.length)], 'a client');
  }

  #next(client: Client): void {
    const delay = -Math.log(1 - this.#prng.next()) * this.#plan.requestEveryMs;
    this.#world.scheduler.after(delay, () => {
      if (!this.#on) return;
      const job = must(this.#plan.jobs[this.#prng.integer(0, this.#plan.jobs.length)], 'a job');
      this.#request(client, job);
      this.#next(client);
    });
  }

  #submitSmallJob(client: Client): void {
    if (this.#smallJobCount >= SMALL_JOBS_MAX) return;
    this.#smallJobCount += 1;
    const { spec, model } = drawSmallJob(this.#prng);
    this.#world.models.set(spec.id, model);
    client.submit(spec, () => {}, 1);
  }

  #request(client: Client, { spec, submitAt }: JobPlan): void {
    const random = this.#prng.next();
    if (random < 0.6) return client.read(spec.id);
    if (random < 0.75) {
      if (this.#world.now >= submitAt) client.submit(spec, () => {}, 1);
      return;
    }
    if (random < 0.85) return this.#submitSmallJob(client);
    client.control(spec.id, controlOf(random));
  }
}

function controlOf(random: number): Exclude<Action, 'set'> {
  if (random < 0.9) return 'pause';
  if (random < 0.95) return 'resume';
  return random < 0.98 ? 'retry' : 'cancel';
}
