/**
 * Faults: crashes, pauses, partitions and broken disks, each kind at its own rate. Every fault has a duration, and
 * `stop` ends them all.
 */
import { must } from '../../src/base/assert.ts';
import { createPrng, type Prng } from '../../src/base/prng.ts';
import type { NodeId } from '../../src/base/types.ts';
import { Churn } from './churn.ts';
import { DiskFaults } from './disk-faults.ts';
import { FAIR_LINK } from './links.ts';
import type { FaultRates, SeedPlan } from './plan.ts';
import type { SimNode, World } from './world.ts';

/** Longer than any session, so that leases are lost, and shorter than the timeouts of clients. */
const DOWN_MS_MAX = 8_000;
const PAUSE_MS_MAX = 14_000;
const PARTITION_MS_MAX = 12_000;
const WALL_JUMP_MS_MAX = 200_000;
/** Shorter than the silence after which a connection is closed, so a clogged connection stays open. */
const CLOG_MS_MAX = 3_900;

export class Faults {
  readonly #world: World;
  readonly #plan: SeedPlan;
  readonly #prng: Prng;
  /** Decides which pauses suspend a machine. */
  readonly #machines: Prng;
  readonly #disks: DiskFaults;
  readonly #churn: Churn;
  #on = false;

  constructor(world: World, plan: SeedPlan) {
    this.#world = world;
    this.#plan = plan;
    this.#prng = world.prng.fork();
    this.#machines = createPrng(plan.seed ^ 0x51ee);
    const tools = {
      world,
      duration: (msMax: number) => this.#duration(msMax),
      bootAfter: (id: NodeId, delayMs: number) => this.#bootAfter(id, delayMs),
    };
    this.#disks = new DiskFaults({ ...tools, prng: this.#prng.fork() });
    this.#churn = new Churn({ ...tools, prng: this.#prng.fork() });
  }

  start(): void {
    this.#on = true;
    // Until the end, since most tasks are split when their jobs are almost finished.
    this.#world.hostsDie = Number.isFinite(this.#plan.faults.hostCrash);
    for (const kind of Object.keys(this.#plan.faults) as (keyof FaultRates)[]) this.#arm(kind);
  }

  /** Ends all faults: heals the network, resumes and starts all nodes. */
  stop(): void {
    this.#on = false;
    const { links, network, nodes, trace, now } = this.#world;
    trace.line(now, '*', 'all faults end');
    links.heal();
    links.options = FAIR_LINK;
    network.silenced();
    for (const [id, sim] of nodes) {
      sim.disk.repair();
      this.#world.resume(id);
      this.#world.boot(id);
    }
  }

  #arm(kind: keyof FaultRates): void {
    const mean = this.#plan.faults[kind];
    if (mean === Number.POSITIVE_INFINITY) return;
    const delay = -Math.log(1 - this.#prng.next()) * mean;
    this.#world.scheduler.after(delay, () => {
      if (!this.#on) return;
      if (this.#fire(kind)) this.#world.trace.count(`fault ${kind}`);
      this.#arm(kind);
    });
  }

  /** False when it could not be applied. */
  #fire(kind: keyof FaultRates): boolean {
    switch (kind) {
      case 'crash':
        return this.#crash(this.#victim());
      case 'crashLeader':
        return this.#crash(this.#leader());
      case 'crashWriting':
        return this.#crashWriting(this.#victim());
      case 'powerCut':
        return this.#powerCut();
      case 'drain':
        return this.#drain(this.#victim());
      case 'pause':
        return this.#pause(this.#prng.chance(0.4) ? (this.#leader() ?? this.#victim()) : this.#victim());
      case 'partition':
        return this.#partition();
      case 'cut':
        return this.#cut();
      case 'diskFailure':
      case 'diskFull':
      case 'diskSlow':
      case 'diskStall':
      case 'damage':
      case 'diskLoss':
        return this.#disks.fire(kind, this.#prng.chance(0.3) ? (this.#leader() ?? this.#victim()) : this.#victim());
      case 'join':
      case 'remove':
      case 'removeLeader':
      case 'replace':
      case 'transfer':
        return this.#churn.fire(kind);
      case 'clog':
        return this.#clog();
      case 'hostCrash':
        return this.#victim()?.executor?.crashHost() ?? false;
      case 'wallJump': {
        const hosts = [...this.#world.hosts];
        const host = must(hosts[this.#prng.integer(0, hosts.length)], 'a host');
        host.wallOffsetMs += this.#prng.integer(-WALL_JUMP_MS_MAX, WALL_JUMP_MS_MAX);
        this.#world.time.sample();
        return true;
      }
    }
  }

  /** A random duration, mostly a short one, sometimes nearly as long as a session. */
  #duration(msMax: number): number {
    return this.#prng.chance(0.5) ? 1 + this.#prng.next() * 500 : this.#prng.next() * msMax;
  }

  #victim(): SimNode | null {
    const living = [...this.#world.nodes.values()].filter((sim) => sim.process !== null);
    return living[this.#prng.integer(0, Math.max(1, living.length))] ?? null;
  }

  #leader(): SimNode | null {
    return [...this.#world.nodes.values()].find((sim) => sim.node?.api.leads() === true) ?? null;
  }

  #crash(sim: SimNode | null): boolean {
    if (sim === null) return false;
    const { id } = sim.plan.config;
    this.#world.crash(id);
    this.#bootAfter(id, this.#duration(DOWN_MS_MAX));
    return true;
  }

  /** Crashes a node while its next write, or the write of its next vote, is in flight. */
  #crashWriting(sim: SimNode | null): boolean {
    if (sim === null) return false;
    const { process, disk } = sim;
    const { scheduler } = this.#world;
    const waitsForVote = this.#prng.chance(0.5);
    disk.watch((batch) => {
      const isVote = batch.hardState?.vote !== undefined && batch.hardState.vote !== disk.log.hardState?.vote;
      if (waitsForVote && !isVote) return;
      disk.watch(null);
      scheduler.after(0, () => {
        if (this.#on && sim.process === process) this.#crash(sim);
      });
    });
    return true;
  }

  #bootAfter(id: NodeId, delayMs: number): void {
    this.#world.scheduler.after(delayMs, () => this.#world.boot(id));
  }

  #powerCut(): boolean {
    for (const id of this.#world.nodes.keys()) {
      this.#world.crash(id);
      this.#bootAfter(id, this.#duration(DOWN_MS_MAX / 4));
    }
    const { faultBudget, raft } = this.#world;
    this.#world.check(() => raft.checkDurability((id) => faultBudget.isLost(id)));
    return true;
  }

  #drain(sim: SimNode | null): boolean {
    if (sim === null || sim.process?.paused !== false) return false;
    const { id } = sim.plan.config;
    const downMs = this.#duration(DOWN_MS_MAX);
    // A paused process ends when it resumes, which may be after all faults.
    this.#world.drain(id, () => this.#bootAfter(id, downMs));
    return true;
  }

  #pause(sim: SimNode | null): boolean {
    if (sim === null || sim.process === null || sim.process.paused) return false;
    const { id } = sim.plan.config;
    // The whole machine, or only this process.
    if (this.#machines.chance(0.5)) this.#world.suspend(id);
    else this.#world.pause(id);
    this.#world.scheduler.after(this.#duration(PAUSE_MS_MAX), () => this.#world.resume(id));
    return true;
  }

  /** A random split, one isolated node, or one direction of its links. */
  #partition(): boolean {
    const { links, network, nodes, scheduler, trace, now } = this.#world;
    const ids = [...nodes.keys()];
    if (ids.length === 1) return false;
    const kind = (['split', 'isolate', 'one-way'] as const)[this.#prng.integer(0, 3)];
    const alone = ids[this.#prng.integer(0, ids.length)];
    const side = new Set(ids.filter((id) => (kind === 'split' ? this.#prng.chance(0.5) : id === alone)));
    const inward = this.#prng.chance(0.5);
    // Some firewalls reset cut connections, so that both sides notice at once; most drop the packets.
    const resets = this.#prng.chance(0.4);
    for (const one of side) {
      for (const other of ids) {
        if (side.has(other)) continue;
        if (kind !== 'one-way' || inward) links.block(other, one);
        if (kind !== 'one-way' || !inward) links.block(one, other);
        if (resets) network.cut(one, other);
      }
    }
    trace.line(now, '*', `partition ${kind}: ${[...side].join(' ')}`);
    trace.count(`partition ${kind}`);
    network.silenced();
    scheduler.after(this.#duration(PARTITION_MS_MAX), () => {
      links.heal();
      network.silenced();
    });
    return true;
  }

  #cut(): boolean {
    const ids = [...this.#world.nodes.keys()];
    if (ids.length === 1) return false;
    const one = must(ids[this.#prng.integer(0, ids.length)], 'a node');
    const other = must(ids[this.#prng.integer(0, ids.length)], 'a node');
    if (one === other) return false;
    this.#world.network.cut(one, other);
    return true;
  }

  /** One link in one direction, or all links to one node, deliver nothing for a while, and then everything. */
  #clog(): boolean {
    const { nodes, links, now } = this.#world;
    const ids = [...nodes.keys()];
    if (ids.length === 1) return false;
    const target = must(ids[this.#prng.integer(0, ids.length)], 'a node');
    const others = ids.filter((id) => id !== target);
    const one = must(others[this.#prng.integer(0, others.length)], 'another node');
    const until = now + this.#duration(CLOG_MS_MAX);
    for (const source of this.#prng.chance(0.5) ? others : [one]) links.clog(source, target, until);
    return true;
  }
}
