/**
 * Scenario: a small cluster without random faults, for tests that cause their own. The functions below return the
 * violation found, or null.
 */

import { v4 as uuidv4 } from 'uuid';
import { must } from '../../src/base/assert.ts';
import { runnerId } from '../../src/base/ids/runner-id.ts';
import { APPEND_BYTES_MAX, METADATA_BYTES_MAX } from '../../src/base/limits.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import type { JobId, NodeId, Point } from '../../src/base/types.ts';
import { SESSION_TTL_MS_MIN } from '../../src/node/config.ts';
import type { NodeConfig } from '../../src/protocol/interfaces/env.ts';
import { decodeCommand, encodeCommand } from '../../src/state/commands/table.ts';
import type { StateEvent } from '../../src/state/model/events.ts';
import type { Delivery, JobSpec } from '../../src/state/model/job-types.ts';
import { COMMIT_EVERY_DEFAULT, fillOptions } from '../../src/state/model/options.ts';
import { encodeRuns } from '../../src/state/model/selection.ts';
import { FIXED_WINDOW } from '../support/fixed-window.ts';
import { FINISHED_JOBS } from '../support/kept-jobs.ts';
import type { LeaseRecord } from './auditor.ts';
import { type CalleeModel, STEADY } from './callee.ts';
import { Client } from './clients.ts';
import type { Damage } from './damage.ts';
import { FAIR_DISK } from './disk.ts';
import type { DataModel } from './emission.ts';
import { FAIR_LINK, type LinkOptions } from './links.ts';
import { drawSmallJob } from './plan.ts';
import { SimRunner } from './runner.ts';
import type { CallModel } from './task-calls.ts';
import { WIDE_TYPE } from './widths.ts';
import { type ModelBugs, World } from './world.ts';

export interface ScenarioOptions {
  readonly seed: number;
  readonly link?: LinkOptions;
  readonly voterCount?: number;
  readonly voterSlots?: number;
  /** Slots of each worker-role node. */
  readonly workerSlots?: readonly number[];
  /** The labels that every node has. */
  readonly labels?: readonly string[];
  readonly oneHost?: boolean;
  readonly sessionTtlMs?: number;
  readonly otherSessionTtlMs?: number;
  readonly bugs?: ModelBugs;
  /** Smaller values than the defaults, so that a short run reaches them. */
  readonly rhythm?: Rhythm;
  /** The first lives of each node run the oldest build that may join. */
  readonly oldLives?: number;
  readonly hasKeyedType?: boolean;
  readonly hasReviews?: boolean;
  /** With thousands of workers, `events` stays empty, and the whole state is checked less often. */
  readonly isLarge?: boolean;
}

type Rhythm = Pick<
  NodeConfig,
  | 'snapshotEveryEntries'
  | 'logTailEntries'
  | 'snapshotChunkBytes'
  | 'stateHashEveryEntries'
  | 'warmUpPieceRows'
  | 'stateBytesMax'
  | 'workersPerTtl'
>;

export const TTL_MS = 5_000;
/** A worker sends its first keep-alive at the first tick after it joined. */
const INTRODUCED_MS = 200;
const TIMEOUT_MS = 20_000;
/** Long enough that nodes must act on it. */
const STALL_MS = 10_000;

export class Scenario {
  readonly world: World;
  readonly client: Client;
  readonly events: { readonly at: number; readonly event: StateEvent }[] = [];

  constructor(options: ScenarioOptions) {
    const { seed, voterCount = 3, voterSlots = 0, workerSlots = [], oneHost = false, oldLives = 0 } = options;
    const ids = [...Array(voterCount).keys()].map((at) => `n${at + 1}`);
    const workers = workerSlots.map((_, at) => `w${at + 1}`);
    const hostOf = (id: NodeId): string => (oneHost ? 'host' : `host-${id}`);
    const addressOf = (id: NodeId): string => `${hostOf(id)}:${7_000 + [...ids, ...workers].indexOf(id)}`;
    const peers = ids.map((id) => ({ id, address: addressOf(id) }));
    const config = (id: NodeId, slots: number): NodeConfig => ({
      id,
      address: addressOf(id),
      role: ids.includes(id) ? 'voter' : 'worker',
      peers: ids.includes(id) ? peers : [],
      join: ids.includes(id) ? [] : peers.map((peer) => peer.address),
      slots,
      sessionTtlMs: options.sessionTtlMs ?? TTL_MS,
      ...(options.otherSessionTtlMs && { otherSessionTtlMs: options.otherSessionTtlMs }),
      ...(options.labels && { labels: options.labels }),
      ...options.rhythm,
    });
    const hosts = [...new Set([...ids, ...workers].map(hostOf))];
    this.world = new World({
      seed,
      hosts: hosts.map((name, at) => ({ name, offsetMs: 1_000 * (at + 1), rate: 1, wallOffsetMs: 0 })),
      nodes: [
        ...ids.map((id) => ({ config: config(id, voterSlots), host: hostOf(id), oldLives })),
        ...workers.map((id, at) => ({ config: config(id, workerSlots[at] ?? 1), host: hostOf(id), oldLives })),
      ],
      link: options.link ?? FAIR_LINK,
      disk: FAIR_DISK,
      releaseMsMax: 5,
      hasKeyedType: options.hasKeyedType === true,
      hasReviews: options.hasReviews === true,
      ...(options.bugs === undefined ? {} : { bugs: options.bugs }),
    });
    this.client = new Client({ world: this.world, prng: this.world.prng.fork(), latencyMsMax: 1 });
    if (options.isLarge === true) this.world.auditor.sparseness = 100;
    this.world.auditor.onApplied(({ at, events }) => {
      if (options.isLarge === true) return;
      for (const event of events) this.events.push({ at, event });
    });
    for (const id of this.world.nodes.keys()) this.world.boot(id);
  }

  /** Runs until `reached` is true. @throws Error when a check fails, or after `withinMs` */
  until(what: string, reached: () => boolean, withinMs = TIMEOUT_MS): void {
    const done = this.world.runUntil(reached, this.world.now + withinMs);
    if (this.world.failure !== null) throw new Error(this.world.failure);
    if (!done) throw new Error(`not within ${withinMs} virtual ms: ${what}`);
  }

  run(ms: number): void {
    this.world.runTo(this.world.now + ms);
    if (this.world.failure !== null) throw new Error(this.world.failure);
  }

  untilLeader(): NodeId {
    this.until('a leader', () => this.world.leader !== null);
    return must(this.world.leader, 'a leader').id;
  }

  /** All nodes with slots have a session, and have sent a keep-alive. */
  untilJoined(): void {
    const { nodes, auditor } = this.world;
    const workers = [...nodes.values()].filter(({ plan }) => plan.config.slots > 0);
    this.until('all workers joined', () =>
      workers.every(({ plan }) => auditor.table.worker(plan.config.id) !== undefined),
    );
    this.run(INTRODUCED_MS);
  }

  untilState(job: JobId, state: string, withinMs = 120_000): void {
    this.until(`job ${job} is ${state}`, () => this.world.auditor.table.job(job)?.state === state, withinMs);
  }

  /** Submits a job and waits for the acknowledgement. With `tasksMax` tasks, none is split though slots are idle. */
  submit(job: {
    points: number;
    pointMs: number;
    taskSize?: number;
    tasksMax?: number;
    commitEvery?: number;
    /** Its tasks then get widths. */
    parallel?: number;
    name?: string;
    namespace?: string;
    metadata?: string;
    callee?: Partial<CalleeModel>;
    data?: DataModel;
    calls?: CallModel;
    poison?: Point[];
    poisonError?: string;
    pointsWithPath?: Point[];
    delivery?: Delivery;
    /** Its sink confirms it. */
    confirms?: boolean;
    /** Only every so many points of the range. */
    step?: number;
    options?: Partial<JobSpec['options']>;
  }): JobId {
    const { step = 1 } = job;
    let spec: JobSpec = {
      id: uuidv4({ random: this.world.prng.bytes(16) }),
      name: job.name ?? (job.parallel === undefined ? 'points' : WIDE_TYPE),
      start: 0,
      end: job.points - ((job.points - 1) % step),
      metadata: job.metadata ?? '{}',
      options: fillOptions({
        commitEvery: job.commitEvery ?? COMMIT_EVERY_DEFAULT,
        taskSize: job.taskSize ?? null,
        maxConcurrency: job.tasksMax ?? null,
        parallel: job.parallel ?? null,
        delivery: job.delivery ?? 'at-least-once',
        ...job.options,
      }),
      exposure: 'window',
      overseen: job.confirms === true,
      input: null,
      inputName: null,
      collects: false,
      namespace: job.namespace ?? 'default',
      ...(job.confirms && { confirms: true }),
    };
    if (step > 1) spec = { ...spec, points: encodeRuns([{ start: 0, end: spec.end, step }]) };
    const { pointMs, callee, calls, data, poisonError } = job;
    const more = {
      ...(callee && { callee: { ...STEADY, ...callee } }),
      ...(calls && { calls }),
      ...(data && { data }),
      ...(poisonError && { poisonError }),
      ...(job.pointsWithPath && { pointsWithPath: job.pointsWithPath }),
    };
    this.world.models.set(spec.id, { pointMs, poison: new Set(job.poison), exposure: 'window', ...more });
    let acknowledged = false;
    this.client.submit(spec, (done) => {
      acknowledged = done;
    });
    this.until('a submit is acknowledged', () => acknowledged);
    return spec.id;
  }

  /** The live leases of a node. */
  leasesOf(id: NodeId): LeaseRecord[] {
    return [...this.world.auditor.leases.values()].filter((lease) => lease.worker === id && lease.endedAt === null);
  }

  /** The first later lease that covers some of its remaining points. */
  successorOf(lease: LeaseRecord): LeaseRecord | null {
    for (const other of this.world.auditor.leases.values()) {
      if (other.epoch > lease.epoch && other.job === lease.job && other.start < lease.end && lease.cursor < other.end) {
        return other;
      }
    }
    return null;
  }

  /** Cuts all links of a node, both ways. */
  isolate(id: NodeId): void {
    const { links, network, nodes } = this.world;
    for (const other of nodes.keys()) {
      if (other === id) continue;
      links.block(id, other);
      links.block(other, id);
    }
    network.silenced();
  }

  heal(): void {
    this.world.links.heal();
    this.world.network.silenced();
  }
}

/**
 * A leader that is also a worker is isolated and paused together, and resumes while its tasks run. It still believes
 * that it leads. If it renewed its own session now, its tasks would run on after the next leader has expired it.
 */
export function cutOffLeader(seed: number): string | null {
  const scenario = new Scenario({ seed, voterSlots: 2, sessionTtlMs: SESSION_TTL_MS_MIN });
  const { world } = scenario;
  const leader = scenario.untilLeader();
  scenario.untilJoined();
  scenario.submit({
    points: 10_000,
    pointMs: 20,
    taskSize: 2_000,
    tasksMax: 5,
    commitEvery: 1_000,
    options: FIXED_WINDOW,
  });
  scenario.until('the leader works', () => scenario.leasesOf(leader).length > 0);
  scenario.run(1_000);
  scenario.isolate(leader);
  world.pause(leader);
  // Just before ⅔ of the TTL, counted from the last answer, which may be a tenth of the TTL old.
  world.runTo(world.now + SESSION_TTL_MS_MIN / 2);
  world.resume(leader);
  world.runTo(world.now + 2 * SESSION_TTL_MS_MIN);
  return world.failure;
}

/**
 * A worker with a wide window is paused, suspended or isolated in the middle of a long task, while another one has a
 * free slot.
 */
export function silentWorker(
  seed: number,
  how: 'paused' | 'suspended' | 'cut off',
  bugs: ModelBugs = {},
): string | null {
  const scenario = new Scenario({ seed, workerSlots: [1, 2], bugs });
  const { world } = scenario;
  const leader = scenario.untilLeader();
  scenario.untilJoined();
  scenario.submit({
    points: 2_000,
    pointMs: 20,
    taskSize: 1_000,
    tasksMax: 2,
    commitEvery: 1_000,
    options: FIXED_WINDOW,
  });
  scenario.until('w1 works', () => scenario.leasesOf('w1').length > 0);
  scenario.run(1_000);
  if (how === 'paused') {
    world.pause('w1');
  } else if (how === 'suspended') {
    world.suspend('w1');
  } else {
    scenario.isolate('w1');
    world.network.cut(leader, 'w1');
  }
  world.runTo(world.now + 2 * TTL_MS);
  world.resume('w1');
  scenario.heal();
  world.runTo(world.now + TTL_MS);
  return world.failure;
}

/**
 * All requests of a runner are delivered a second time, seconds later, while it works with a wide window and another
 * runner waits for its task.
 */
export function echoedRunner(seed: number): string | null {
  const scenario = new Scenario({ seed });
  const { world } = scenario;
  scenario.untilLeader();
  const fair = { slots: 1, loss: 0, latencyMsMax: 5, troubleEveryMs: Number.POSITIVE_INFINITY, releaseMsMax: 5 };
  const start = (name: string, echo: number) => {
    new SimRunner({ world, prng: world.prng.fork(), plan: { ...fair, name, echo } }).start();
    scenario.until(`${name} has a session`, () => world.auditor.table.worker(runnerId(name)) !== undefined);
  };
  start('r1', 1);
  scenario.submit({
    points: 1_000,
    pointMs: 20,
    taskSize: 1_000,
    tasksMax: 1,
    commitEvery: 1_000,
    options: FIXED_WINDOW,
  });
  scenario.until('it works', () => scenario.leasesOf(runnerId('r1')).length > 0);
  start('r2', 0);
  world.runTo(world.now + TIMEOUT_MS);
  return world.failure;
}

/** The disk of a leader hangs while it writes entries or a snapshot. Another node must lead, and work must continue. */
export function stalledLeader(seed: number, during: 'entries' | 'snapshot'): string | null {
  const rhythm = during === 'snapshot' ? { snapshotEveryEntries: 20 } : {};
  const scenario = new Scenario({ seed, workerSlots: [2], rhythm });
  const { world } = scenario;
  const leader = scenario.untilLeader();
  scenario.untilJoined();
  scenario.submit({ points: 100_000, pointMs: 1, commitEvery: 100, taskSize: 1_000 });
  let stalledAt = Number.POSITIVE_INFINITY;
  const { disk } = world.node(leader);
  disk.watch((batch) => {
    if (during === 'snapshot' && !batch.snapshot) return;
    disk.watch(null);
    disk.stall(STALL_MS);
    stalledAt = world.now;
  });
  world.runUntil(() => world.now > stalledAt + STALL_MS / 2, world.now + TIMEOUT_MS);
  const applied = world.auditor.table.appliedIndex;
  world.runTo(stalledAt + STALL_MS);
  if (world.failure !== null) return world.failure;
  return world.auditor.table.appliedIndex > applied ? null : 'nothing is committed while the disk of one node hangs';
}

/** The disk of a follower is damaged while it is down. It must refuse to start, and the others continue without it. */
export function damagedDisk(seed: number, kind: Damage, bugs: ModelBugs = {}): string | null {
  const scenario = new Scenario({ seed, workerSlots: [1], bugs });
  const { world } = scenario;
  const leader = scenario.untilLeader();
  scenario.untilJoined();
  scenario.submit({ points: 2_000, pointMs: 1, commitEvery: 100 });
  const follower = must(
    ['n1', 'n2', 'n3'].find((id) => id !== leader),
    'a follower',
  );
  scenario.until('the follower was formed', () => world.faultBudget.mayDamage(follower));
  scenario.run(500 + seed);
  const { disk } = world.node(follower);
  // After a kill the sync mark is there; after a power cut it may not be, and then no cut would be detected.
  do {
    world.boot(follower);
    scenario.run(200);
    world.crash(follower);
  } while (!disk.damage(kind));
  world.boot(follower);
  if (world.failure === null && world.node(follower).process !== null) return 'a damaged disk was not detected';
  if (world.failure === null) scenario.run(TIMEOUT_MS / 2);
  return world.failure;
}

/**
 * A leader that can send but not receive accepts a submit, and the next leader commits the entry. The client must not
 * have been told that it was refused.
 */
export function deafLeader(seed: number): string | null {
  const scenario = new Scenario({ seed });
  const { world } = scenario;
  const leader = scenario.untilLeader();
  scenario.run(100);
  for (const other of world.nodes.keys()) if (other !== leader) world.links.block(other, leader);
  let answered = false;
  const { spec, model } = drawSmallJob(world.prng);
  world.models.set(spec.id, model);
  scenario.client.submit(
    spec,
    () => {
      answered = true;
    },
    1,
  );
  world.runUntil(() => answered, world.now + TIMEOUT_MS);
  scenario.heal();
  world.runTo(world.now + TIMEOUT_MS / 2);
  const committed = world.auditor.table.job(spec.id) !== undefined;
  return world.failure ?? (committed ? null : 'the next leader does not have the entry: the scenario shows nothing');
}

/** A job is submitted again after its record was evicted, and after a change of the leader. It must not run again. */
export function lateRepetition(seed: number): string | null {
  const scenario = new Scenario({ seed });
  const { world, client } = scenario;
  const { table } = world.auditor;
  scenario.untilLeader();
  scenario.until('the version is in effect', () => table.protocol === PROTOCOL);
  client.call<unknown>(
    (node, done) => node.api.change({ kind: 'set-limits', changes: { finishedJobs: FINISHED_JOBS } }, done),
    () => {},
  );
  scenario.until('the limit is set', () => table.limits.finishedJobs === FINISHED_JOBS);
  const submitEmpty = (): JobSpec => {
    const { spec, model } = drawSmallJob(world.prng);
    const empty = { ...spec, end: spec.start };
    world.models.set(spec.id, model);
    client.submit(empty);
    return empty;
  };
  const first = submitEmpty();
  scenario.untilState(first.id, 'done');
  for (let count = 0; count <= FINISHED_JOBS; count++) {
    submitEmpty();
    scenario.run(1);
  }
  scenario.until('the record is evicted', () => table.job(first.id) === undefined);
  world.crash(scenario.untilLeader());
  scenario.untilLeader();
  let answered = false;
  client.submit(first, () => {
    answered = true;
  });
  world.runUntil(() => answered, world.now + TIMEOUT_MS);
  return world.failure ?? (answered ? null : 'the submit is not answered');
}

/**
 * A leader replicates entries to one follower and commits none. That follower leads next, and sends them to the third
 * voter in two messages: after the first one they are on a majority, but its own first entry is not (Raft, figure 8).
 */
export function largeUncommittedLog(seed: number): string | null {
  const scenario = new Scenario({ seed });
  const { world } = scenario;
  const leader = scenario.untilLeader();
  scenario.run(1_000);
  const [next, third] = [...world.nodes.keys()].filter((id) => id !== leader);
  if (next === undefined || third === undefined) return 'three voters are needed';
  world.links.block(leader, third);
  world.links.block(next, leader);
  const metadata = JSON.stringify({ text: 'x'.repeat(METADATA_BYTES_MAX / 2) });
  const count = Math.ceil((3 * APPEND_BYTES_MAX) / METADATA_BYTES_MAX);
  const { process, node } = world.node(leader);
  const { disk } = world.node(next);
  const before = disk.log.lastIndex;
  for (let at = 0; at < count; at++) {
    const { spec, model } = drawSmallJob(world.prng);
    world.models.set(spec.id, model);
    world.oracle.submits(spec);
    must(process, 'the leader runs').turn('input', () => node?.api.submit({ ...spec, metadata }, () => {}));
    // Messages do not overtake each other then.
    scenario.run(2);
  }
  scenario.until('the follower has the entries', () => disk.log.lastIndex >= before + count);
  world.crash(leader);
  scenario.heal();
  world.runUntil(() => world.leader !== null, world.now + TIMEOUT_MS);
  world.runTo(world.now + 1_000);
  return world.failure ?? (world.leader?.id === next ? null : 'the follower with the entries does not lead');
}

/** One follower applies a submit with other metadata, and acknowledges every entry like the others. */
export function divergedTable(seed: number): { readonly scenario: Scenario; readonly victim: NodeId } {
  // The nodes compare their hashes more often than the auditor does, and detect it first.
  const scenario = new Scenario({ seed, workerSlots: [2], rhythm: { stateHashEveryEntries: 20 } });
  const { world } = scenario;
  const leader = scenario.untilLeader();
  scenario.untilJoined();
  const victim = must(
    ['n1', 'n2', 'n3'].find((id) => id !== leader),
    'a follower',
  );
  const { table } = must(world.node(victim).node?.replica, 'a formed node has a replica');
  const original = table.apply.bind(table);
  table.apply = (index, payload) => {
    const command = payload.length === 0 ? null : decodeCommand(payload);
    if (command?.kind !== 'submit-job') return original(index, payload);
    const spec = { ...command.spec, metadata: '{"mutant":true}' };
    return original(index, encodeCommand({ ...command, spec }));
  };
  scenario.submit({ points: 2_000, pointMs: 5, taskSize: 50 });
  world.runTo(world.now + TIMEOUT_MS);
  return { scenario, victim };
}
