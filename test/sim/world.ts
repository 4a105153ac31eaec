/**
 * World: a whole cluster in one process, in virtual time, from one seed.
 *
 * The nodes are the real daemon (src/node/core/node.ts) with a simulated Env. The world provides machines, disks,
 * network and job hosts, and runs the checkers after each turn. Faults are decided by faults.ts or by a test.
 *
 * Invariant: everything that happens is a function of the options. The first violation stops the world.
 */

import { must } from '../../src/base/assert.ts';
import { type ErrorCode, errorText, PolarisError } from '../../src/base/errors.ts';
import type { Logger } from '../../src/base/logging/logger.ts';
import { createPrng, type Prng } from '../../src/base/prng.ts';
import { PROTOCOL, PROTOCOL_MIN } from '../../src/base/protocol.ts';
import type { BlobHash } from '../../src/base/tables/handle.ts';
import type { JobId, LogIndex, NodeId } from '../../src/base/types.ts';
import type { Failed } from '../../src/jobtype/calls/outcome.ts';
import { Node } from '../../src/node/core/node.ts';
import type { Env, NodeConfig } from '../../src/protocol/interfaces/env.ts';
import type { WireMessage } from '../../src/protocol/wire/messages.ts';
import { AdmissionChecker } from './admission-checker.ts';
import type { JobModel } from './attempt.ts';
import { AuditChecker } from './audit-checker.ts';
import { Auditor } from './auditor.ts';
import { SimBlobStores, type Stored } from './blob-stores.ts';
import { Branches } from './branches.ts';
import { SimCode } from './code.ts';
import { ControlChecker } from './control-checker.ts';
import { CopyChecker } from './copy-checker.ts';
import { type DiskSpeed, SimDisk } from './disk.ts';
import { checkDoubts } from './doubts.ts';
import { checkEarlyEnds } from './early-ends.ts';
import type { Blobs, Entrance } from './emission.ts';
import { SimExecutor } from './executor.ts';
import { FaultBudget } from './fault-budget.ts';
import { checkGivenUpPoints } from './given-up-points.ts';
import { GrantChecker } from './grant-checker.ts';
import { Histories } from './history.ts';
import { HookServices } from './hook-services.ts';
import { SimInlineBlobs } from './inline-blobs.ts';
import { PartitionChecker } from './keyed/partition-checker.ts';
import { FAIR_HOSTS, SimPartitionHosts } from './keyed/partition-hosts.ts';
import { LimitChecker } from './limit-checker.ts';
import { type LinkOptions, Links } from './links.ts';
import { MasterStates } from './masters.ts';
import { MembershipModel } from './membership-model.ts';
import { MinorityChecker } from './minority-checker.ts';
import { PIPE_ADDRESS, SimNetwork } from './network.ts';
import { Oracle } from './oracle.ts';
import { outageError } from './outages.ts';
import { OutputChecker } from './output-checker.ts';
import { Host, Process, type TurnKind } from './process.ts';
import { RaftChecker } from './raft-checker.ts';
import { RegisterHistories } from './register-history.ts';
import { checkRetention } from './retention.ts';
import { Scheduler } from './scheduler.ts';
import type { Sickness } from './sickness.ts';
import { SimSinks } from './sinks.ts';
import { SimStarts } from './starts.ts';
import { StreamChecker } from './stream-checker.ts';
import { TimeChecker } from './time-checker.ts';
import { Trace } from './trace.ts';
import { expectThat, Violation } from './violation.ts';

export interface NodePlan {
  readonly config: NodeConfig;
  /** Its machine; nodes of one machine share its clocks. */
  readonly host: string;
  /** The number of the node's first lives that run the oldest build that may join, which knows PROTOCOL_MIN. */
  readonly oldLives?: number;
  /** Every other life of it, from the first, has the strict code of MIXED_TYPES (admission.ts). Absent: none does. */
  readonly isStrict?: boolean;
  /** The node runs no sent code. By default it does. */
  readonly refusesCode?: boolean;
}

export interface HostPlan {
  readonly name: string;
  readonly offsetMs: number;
  readonly rate: number;
  readonly wallOffsetMs: number;
}

export interface WorldOptions {
  readonly seed: number;
  readonly hosts: readonly HostPlan[];
  readonly nodes: readonly NodePlan[];
  readonly link: LinkOptions;
  readonly disk: DiskSpeed;
  /** Job code notices a release within this time. */
  readonly releaseMsMax: number;
  /** Power cuts may tear a write, which damages the disk permanently. */
  readonly tearsWrites?: boolean;
  /** Whether there is a job type whose jobs must be approved. */
  readonly hasReviews?: boolean;
  /** Whether there is a job type with keyed state. */
  readonly hasKeyedType?: boolean;
  readonly print?: (line: string) => void;
  readonly bugs?: ModelBugs;
}

/** Known bugs in the model around the daemon, put back to test the checkers. */
export interface ModelBugs {
  /** Job hosts do not enforce the deadline. */
  readonly ignoresDeadline?: boolean;
  /** Monotonic clocks stop while their machine is suspended. */
  readonly stopsClocks?: boolean;
  /** Disks acknowledge writes long before they are durable. */
  readonly acknowledgesEarly?: boolean;
  /** Stores open without checking checksums. */
  readonly ignoresChecksums?: boolean;
  /** Stores do not compare the log with its sync mark. */
  readonly ignoresMark?: boolean;
  /** Every address counts as local, and every probe is refused: a broken connection counts as a crash. */
  readonly refusesProbes?: boolean;
  /** Reconcilers delete by hash, whatever the stamp. */
  readonly deletesByHash?: boolean;
  /** A damaged copy still counts as present after a reader has found it. */
  readonly keepsDamagedCopies?: boolean;
  /** Masters that need outputs in order get them as committed. */
  readonly foldsInAnyOrder?: boolean;
  /** Datasets are read from the state of any node. */
  readonly readsLocally?: boolean;
  /** A confirmation reads commits that are not on disk. */
  readonly confirmsUnsynced?: boolean;
}

/** In one of so many seeds the machines have idle CPU, so tasks report often. Those seeds take longer to simulate. */
const IDLE_SEEDS_EVERY = 5;
/** Job hosts notice a closed pipe within this time, and end. */
const PIPE_CLOSES_MS_MAX = 5;
/** Few, so that some leases wait in the node as well. */
const TASKS_AHEAD = 2;
/** A leader steps down when a write takes 2 s by its own clock, which may be 5 % slow, and it checks at every tick. */
const STALLED_LEADER_MS_MAX = 2_500;
/** Replicas at the same index are compared every so many entries. */
const HASH_EVERY_ENTRIES = 100;

/** A node and its processes, one after the other. */
export interface SimNode {
  plan: NodePlan;
  readonly disk: SimDisk;
  lives: number;
  /** The last committed entry when it was started. */
  bootIndex: LogIndex;
  process: Process | null;
  node: Node | null;
  executor: SimExecutor | null;
  comparedIndex: number;
  /** Applied at the end of the last turn that was examined. */
  turnedIndex: number;
  /** The node has refused to start on a damaged disk, and must keep refusing. */
  refused: boolean;
}

/** Returns the configuration of the node's current process. */
function configOf({ plan: { config, oldLives = 0 }, lives }: SimNode): NodeConfig {
  return lives > oldLives ? config : { ...config, protocolMax: PROTOCOL_MIN };
}

export class World {
  readonly scheduler = new Scheduler();
  readonly prng: Prng;
  readonly trace: Trace;
  readonly links: Links;
  readonly network: SimNetwork;
  readonly raft: RaftChecker;
  readonly auditor: Auditor;
  readonly oracle: Oracle;
  readonly histories = new Histories();
  readonly registers = new RegisterHistories();
  readonly branches: Branches;
  readonly faultBudget: FaultBudget;
  readonly hookServices: HookServices;
  readonly grants: GrantChecker;
  readonly admission: AdmissionChecker;
  readonly limits: LimitChecker;
  readonly control: ControlChecker;
  readonly audit: AuditChecker;
  readonly time: TimeChecker;
  readonly blobStores: SimBlobStores;
  readonly inlineBlobs: SimInlineBlobs;
  readonly copies: CopyChecker;
  readonly minorities: MinorityChecker;
  readonly streams: StreamChecker;
  readonly outputs: OutputChecker;
  readonly partitions: PartitionChecker;
  readonly sinks: SimSinks;
  readonly starts: SimStarts;
  readonly code: SimCode;
  readonly masterStates = new MasterStates();
  /** A fault: some job hosts die soon after a split of their task, or after they took the next job. */
  hostsDie = false;
  /** A fault: the service that job code needs is away (outages.ts). */
  isServiceAway = false;
  /** Why the code of a task then gives it back. */
  outageError = outageError;
  /** A fault: every call ends like this (lockouts.ts). */
  lockout: Failed | null = null;
  /** A fault: one worker fails or is slow (sickness.ts). */
  sickness: Sickness | null = null;
  partitionHosts = FAIR_HOSTS;
  /** So many prefixes are about to start a worker. */
  startingCount = 0;
  readonly nodes = new Map<NodeId, SimNode>();
  /** The nodes with the role of a voter, members or not. */
  readonly voters: SimNode[] = [];
  readonly models = new Map<JobId, JobModel>();
  /** Messages to other nodes, by sender. */
  readonly sentCounts = new Map<NodeId, number>();
  readonly #options: WorldOptions;
  /** Partition hosts have their own PRNG, so that they do not affect the seed's other random numbers. */
  readonly #partitionPrng: Prng;
  readonly #hosts = new Map<string, Host>();
  readonly #wiped = new Set<NodeId>();
  /** Nodes that ended themselves, with the reason. */
  readonly endings: { readonly id: NodeId; readonly code: ErrorCode }[] = [];
  /** Checks that run after the current turn. */
  #afterTurn: (() => void)[] = [];
  #failure: string | null = null;

  constructor(options: WorldOptions) {
    this.#options = options;
    this.prng = createPrng(options.seed);
    this.#partitionPrng = createPrng(options.seed ^ 0x9a47);
    this.trace = new Trace(options.print ?? null);
    this.links = new Links(options.link, this.prng.fork());
    this.network = new SimNetwork({
      scheduler: this.scheduler,
      prng: this.prng.fork(),
      links: this.links,
      trace: this.trace,
      refusesProbes: options.bugs?.refusesProbes === true,
      sent: (from, to, message) => this.#sent(from, to, message),
    });
    const founders = options.nodes.filter(({ config }) => config.role === 'voter').map(({ config }) => config);
    const membership = new MembershipModel(founders.map(({ id, address }) => ({ id, address })));
    this.auditor = new Auditor(this.scheduler, this.trace, membership);
    this.oracle = new Oracle(this.auditor);
    this.limits = new LimitChecker(this.auditor, this.trace, this);
    this.branches = new Branches(this.trace);
    this.faultBudget = new FaultBudget({
      isFormed: (id) => this.node(id).disk.log.snapshot !== null,
      voters: () => membership.voters,
      isMember: (id) => membership.members.has(id),
    });
    for (const { id } of founders) this.faultBudget.addFounder(id);
    membership.onReplaced((id) => this.faultBudget.replaced(id));
    this.raft = new RaftChecker(membership, (entry) => this.auditor.apply(entry));
    this.hookServices = this.#makeOutside();
    this.time = new TimeChecker({
      now: () => this.now,
      walls: () => [...membership.voters].map((id) => this.host(this.node(id).plan.host).wall(this.now)),
      isWhole: () => this.#areConnected([...membership.voters]),
    });
    this.audit = new AuditChecker(this.auditor, this.trace, () => {
      const replicas = [...this.nodes.values()].flatMap(({ node }) => node?.replica ?? []);
      return replicas.every(({ table }) => table.protocol === PROTOCOL);
    });
    this.control = new ControlChecker(this.auditor, this.trace, this.hookServices);
    this.partitions = new PartitionChecker(this.auditor, this.trace, (job) => this.#model(job));
    this.outputs = new OutputChecker({
      ...{
        auditor: this.auditor,
        trace: this.trace,
        masterStates: this.masterStates,
        blobStores: () => this.blobStores,
      },
      model: (job) => this.models.get(job),
    });
    checkDoubts(this.auditor, this.trace);
    checkEarlyEnds(this.auditor, this.trace, this.masterStates);
    checkGivenUpPoints(this.auditor, this.trace);
    checkRetention(this.auditor);
    this.starts = new SimStarts(this.auditor, this.trace, createPrng(options.seed ^ 0x57a7));
    this.sinks = new SimSinks({
      ...{ auditor: this.auditor, scheduler: this.scheduler, trace: this.trace },
      prng: createPrng(options.seed ^ 0x51c6),
      syncs: options.bugs?.confirmsUnsynced !== true,
    });
    this.code = new SimCode(this, createPrng(options.seed ^ 0xc0d0));
    this.streams = new StreamChecker(this.auditor, this.trace);
    const isHeldByJobs = (hash: BlobHash): boolean => this.outputs.holds(hash) || this.streams.holds(hash);
    this.copies = new CopyChecker(this.auditor, this.trace, () => this.blobStores, isHeldByJobs);
    this.inlineBlobs = new SimInlineBlobs(this, createPrng(options.seed));
    this.blobStores = new SimBlobStores({
      world: this,
      prng: createPrng(options.seed ^ 0x5e1f),
      deletesByHash: options.bugs?.deletesByHash === true,
      keepsDamagedCopies: options.bugs?.keepsDamagedCopies === true,
      deleted: (id, hash, stamp) => {
        this.check(() => this.copies.deleted(id, hash, stamp));
        this.check(() => this.outputs.deleted(id, hash));
      },
    });
    this.minorities = new MinorityChecker(this);
    this.admission = new AdmissionChecker({
      auditor: this.auditor,
      trace: this.trace,
      workers: () => this.#labelledWorkers(),
    });
    this.grants = new GrantChecker({
      proposes: (node, { table }, command) => this.admission.proposes(node.api, table, command),
      auditor: this.auditor,
      trace: this.trace,
      hookServices: this.hookServices,
      now: () => this.now,
      check: (run) => this.check(run),
      hasHole: (job) => this.models.get(job)?.hole !== undefined,
      // Runners are not in `nodes`, and are never drained here.
      life: (id) => this.nodes.get(id)?.lives ?? 0,
      protocolOf: (id) => this.protocolOf(id),
    });
    for (const host of options.hosts) this.addHost(host);
    for (const plan of options.nodes) this.addNode(plan);
  }

  /** With a PRNG of its own, so that other random numbers of the seed do not change. */
  #makeOutside(): HookServices {
    return new HookServices({
      scheduler: this.scheduler,
      trace: this.trace,
      prng: createPrng(this.#options.seed ^ 0x0575),
      check: (run) => this.check(run),
      noticed: (notice) => this.control.noticed(notice),
    });
  }

  get now(): number {
    return this.scheduler.now;
  }

  /** The first violation, or null. */
  get failure(): string | null {
    return this.#failure;
  }

  fail(finding: string): void {
    if (this.#failure !== null) return;
    this.#failure = `at ${this.now.toFixed(3)} ms: ${finding}`;
    this.trace.line(this.now, '!', finding);
  }

  /** Runs a check; a violation stops the world. */
  check(run: () => void): void {
    try {
      run();
    } catch (error) {
      this.fail(error instanceof Error ? (error.stack ?? error.message) : String(error));
    }
  }

  host(name: string): Host {
    return must(this.#hosts.get(name), `host ${name} is in the plan`);
  }

  addHost(plan: HostPlan): void {
    this.#hosts.set(plan.name, new Host(plan));
  }

  get hosts(): Iterable<Host> {
    return this.#hosts.values();
  }

  node(id: NodeId): SimNode {
    return must(this.nodes.get(id), `node ${id} is in the plan`);
  }

  // ---- processes of nodes -------------------------------------------------------------------------------------------

  /** Leaves out the workers of prefixes, which prefixes.ts starts once each. */
  boot(id: NodeId): void {
    if (this.node(id).plan.config.address !== PIPE_ADDRESS) this.#boot(id);
  }

  bootPiped(id: NodeId, command: Process): void {
    this.network.openPipe(id, command);
    this.#boot(id);
  }

  #boot(id: NodeId): void {
    const sim = this.node(id);
    if (sim.process !== null) return;
    const { host } = sim.plan;
    sim.lives += 1;
    sim.bootIndex = this.raft.lastCommitted;
    const config = configOf(sim);
    const process = new Process({
      id,
      life: sim.lives,
      host: this.host(host),
      scheduler: this.scheduler,
      prng: this.prng.fork(),
      stopsClock: this.#options.bugs?.stopsClocks === true,
      hooks: { turned: (one, kind) => this.#turned(one, kind, sim), threw: (one, error) => this.#threw(one, error) },
    });
    this.trace.line(this.now, id, `boot, life ${sim.lives}`);
    // A starting node first ends the job hosts that the last process left.
    sim.executor?.end();
    const executor = this.#executor(sim, process);
    sim.process = process;
    sim.executor = executor;
    sim.comparedIndex = 0;
    sim.turnedIndex = 0;
    this.check(() => {
      const opened = this.#openDisk(sim, process);
      if (opened === null) return this.#end(sim, process);
      const { store, contents } = opened;
      const env: Env = {
        clock: process.clock,
        timers: process.timers,
        load: {
          idleMs: () => process.cpu?.idleMs ?? this.now,
          acceptedCount: () => process.cpu?.acceptedCount ?? 0,
          isCpuShort: () => this.#options.seed % IDLE_SEEDS_EVERY !== 0,
        },
        prng: this.prng.fork(),
        network: this.network.open(process, config.address),
        store: {
          write: (batch, done) => {
            this.check(() => this.inlineBlobs.check(id, batch));
            store.write(batch, done);
          },
          close: () => store.close(),
        },
        inlineBlobs: this.inlineBlobs.open(process),
        ownBlobs: this.blobStores.open(process),
        executor,
        hooks: this.hookServices.hooks(process, () => sim.node?.replica?.basicStatus().term ?? null),
        expectsWorkers: () => this.startingCount > 0,
        log: this.#logger(id),
        fatal: (error: Error) => this.#fatal(process, error),
      };
      const node = new Node(env, config, contents);
      sim.node = node;
      process.turn('input', () => node.start());
    });
  }

  /** Null when the store refuses to open, which it may only with a damaged disk. */
  #openDisk(sim: SimNode, process: Process): ReturnType<SimDisk['open']> | null {
    const { id, role } = sim.plan.config;
    if (sim.disk.volume.space.freeBytes === 0) this.trace.count('space: start on a full disk');
    try {
      const opened = sim.disk.open(process);
      expectThat(!sim.refused, () => `${id} starts on a disk that was found damaged before`);
      if (role === 'voter') {
        this.raft.opened(process, sim.disk.log);
        this.branches.opened(id, sim.disk.log);
      }
      return opened;
    } catch (error) {
      if (!(error instanceof PolarisError)) throw error;
      this.trace.line(this.now, id, `start refused: ${errorText(error)}`);
      const isDamaged = error.code === 'LOG_DAMAGED' && this.faultBudget.isLost(id);
      expectThat(isDamaged, () => `${id} refuses to start on a good disk: ${errorText(error)}`);
      this.trace.count(`start refused ${error.code}`);
      sim.refused = true;
      return null;
    }
  }

  #end(sim: SimNode, process: Process): void {
    process.end();
    sim.process = null;
    sim.executor?.end();
  }

  /** kill -9, or a power cut: writes in flight are lost, or completed unnoticed. */
  crash(id: NodeId): void {
    const sim = this.node(id);
    const { process, executor } = sim;
    if (process === null) return;
    this.trace.line(this.now, id, 'crash');
    const status = sim.node?.replica?.raft.basicStatus() ?? null;
    process.end();
    sim.process = null;
    sim.node = null;
    const write = sim.disk.crash(() => this.#options.tearsWrites === true && this.faultBudget.mayDamage(id));
    if (sim.plan.config.role === 'voter') this.branches.crashed(status, write, sim.disk.log);
    this.network.died(process);
    const delay = this.prng.next() * PIPE_CLOSES_MS_MAX;
    this.scheduler.after(delay, () => this.check(() => executor?.end()));
  }

  /** Puts an empty disk into a node that is down. */
  wipe(id: NodeId): void {
    this.#wiped.add(id);
    this.raft.wiped(id);
    this.trace.line(this.now, id, 'its disk is replaced');
    this.#joinOthers(this.node(id));
    this.node(id).disk.wipe();
    this.node(id).refused = false;
    this.blobStores.wipe(id);
    this.copies.wiped(id);
    this.outputs.wiped(id);
  }

  /** With its old flags and an empty disk, a node that founded the cluster alone would found another one. */
  #joinOthers(sim: SimNode): void {
    const { config } = sim.plan;
    if (config.peers.length !== 1) return;
    const others = [...this.auditor.membership.members.values()].filter((member) => member.id !== config.id);
    sim.plan = { ...sim.plan, config: { ...config, peers: [], join: others.map(({ address }) => address) } };
  }

  /** SIGTERM: the node drains and ends. `ended` is called if nothing else ends it first. */
  drain(id: NodeId, ended: () => void): void {
    const sim = this.node(id);
    const { process, node } = sim;
    if (process === null || node === null) return;
    this.trace.line(this.now, id, 'drain');
    process.turn('input', () => {
      node.stop(() => {
        this.scheduler.after(0, () => {
          if (sim.process !== process) return;
          this.crash(id);
          ended();
        });
      });
    });
  }

  pause(id: NodeId): void {
    const { process } = this.node(id);
    if (process === null || process.paused) return;
    this.trace.line(this.now, id, 'pause');
    process.pause();
    this.network.silenced();
  }

  /** Like `pause`, but timers and job hosts stand still as well, as when the machine is suspended. */
  suspend(id: NodeId): void {
    const { process, executor } = this.node(id);
    if (process === null || process.paused) return;
    this.trace.line(this.now, id, 'suspend');
    this.trace.count('machine suspended');
    executor?.recordBegun();
    process.suspend();
    this.network.silenced();
  }

  resume(id: NodeId): void {
    const { process, executor } = this.node(id);
    if (process === null || !process.paused) return;
    this.trace.line(this.now, id, 'resume');
    // A blob store may have answered during the suspension, and a waiting task have begun before its deadline.
    this.check(() => executor?.recordBegun());
    process.resume();
    executor?.wake();
  }

  /**
   * A node outside the cluster finds no leader if it knows only addresses of members that are removed or never start
   * again.
   */
  isUnreachable(id: NodeId): boolean {
    const { join } = this.node(id).plan.config;
    const { members } = this.auditor.membership;
    const usable = [...members].filter(([member]) => this.nodes.get(member)?.refused !== true);
    const addresses = new Set(usable.map(([, { address }]) => address));
    return join.length > 0 && !members.has(id) && !join.some((address) => addresses.has(address));
  }

  #labelledWorkers(): ReadonlyMap<NodeId, readonly string[]> {
    const running = [...this.nodes].filter(([id, { plan, process }]) => {
      const isLost = this.auditor.membership.wasRemoved(id) || this.isUnreachable(id);
      return process !== null && plan.config.slots > 0 && !isLost;
    });
    return new Map(running.map(([id, sim]) => [id, sim.plan.config.labels ?? []]));
  }

  /** The nodes that run tasks, and whose build knows this protocol version. */
  workersSince(protocol: number): NodeId[] {
    const reaching = this.#labelledWorkers();
    return [...this.nodes.keys()].filter((id) => {
      const sim = this.node(id);
      // A worker keeps its session when the members that it joined through are removed.
      const isWorking = reaching.has(id) || (sim.process !== null && this.auditor.table.worker(id) !== undefined);
      return isWorking && this.protocolOf(id) >= protocol;
    });
  }

  /** The highest protocol version that the node's present build knows. */
  protocolOf(id: NodeId): number {
    return configOf(this.node(id)).protocolMax ?? PROTOCOL;
  }

  #areConnected(ids: readonly NodeId[]): boolean {
    return ids.every((id) => {
      const { process } = this.node(id);
      return process?.paused === false && ids.every((other) => !this.links.blocked(id, other));
    });
  }

  // ---- time ---------------------------------------------------------------------------------------------------------

  /** Runs until the virtual time `time`, or until the first violation. */
  runTo(time: number): void {
    this.runUntil(() => false, time);
  }

  /**
   * Runs until `reached` is true (true) or the time is over (false). It is checked after every event, or every
   * `everyMs`.
   */
  runUntil(reached: () => boolean, time: number, everyMs = 0): boolean {
    let lookAt = this.now;
    for (;;) {
      if (this.#failure !== null) return false;
      if (this.now >= lookAt) {
        if (reached()) return true;
        lookAt = this.now + everyMs;
      }
      const next = this.scheduler.nextTime;
      if (next === null || next > time) break;
      this.check(() => this.scheduler.step());
    }
    this.scheduler.advance(time);
    return false;
  }

  /** The leader, if exactly one running node leads. */
  get leader(): Node | null {
    const leaders = this.voters.filter(
      ({ process, node }) => process !== null && !process.paused && node?.api.leads() === true,
    );
    return leaders.length === 1 ? must(leaders[0], 'one leader').node : null;
  }

  // ---- turns --------------------------------------------------------------------------------------------------------

  /** Adds a node with an empty disk, without starting it. */
  addNode(plan: NodePlan): void {
    const { id, role } = plan.config;
    const disk = new SimDisk({
      scheduler: this.scheduler,
      prng: this.prng.fork(),
      speed: this.#options.disk,
      acknowledgesEarly: this.#options.bugs?.acknowledgesEarly === true,
      ignoresChecksums: this.#options.bugs?.ignoresChecksums === true,
      ignoresMark: this.#options.bugs?.ignoresMark === true,
      failed: (batch) => this.trace.count(`write ${batch} by a write error`),
      durable: (process, batch, log) => {
        if (plan.config.role !== 'voter') return;
        this.check(() => this.raft.durable(process, batch, log));
        this.branches.durable(id, batch, log);
      },
    });
    const unborn = {
      lives: 0,
      bootIndex: 0,
      process: null,
      node: null,
      executor: null,
      comparedIndex: 0,
      turnedIndex: 0,
      refused: false,
    };
    this.nodes.set(id, { plan, disk, ...unborn });
    if (role !== 'voter') return;
    this.voters.push(this.node(id));
    this.raft.addVoter(id, () => disk.log);
  }

  #executor(sim: SimNode, process: Process): SimExecutor {
    return new SimExecutor({
      process,
      scheduler: process.awakeTime,
      prng: this.prng.fork(),
      executionLog: this.auditor.executionLog,
      calls: this.auditor.calls,
      limits: this.limits,
      trace: this.trace,
      slots: sim.plan.config.slots,
      ahead: TASKS_AHEAD,
      model: (job) => this.#model(job),
      releaseMsMax: this.#options.releaseMsMax,
      obeysDeadline: this.#options.bugs?.ignoresDeadline !== true,
      blobs: this.blobs(() => sim.plan.config.id),
      masterStates: this.masterStates,
      sinks: this.sinks,
      starts: this.starts,
      foldsInAnyOrder: this.#options.bugs?.foldsInAnyOrder === true,
      hostsDie: () => this.hostsDie,
      isServiceAway: () => this.isServiceAway,
      lockout: () => this.lockout,
      sickness: () => (this.sickness?.worker === process.id ? this.sickness : null),
      outageError: (epoch) => this.outageError(epoch),
      hasReviews: this.#options.hasReviews === true,
      isStrict: sim.plan.isStrict === true && sim.lives % 2 === 1,
      hasKeyedType: this.#options.hasKeyedType === true,
      partitions: this.partitionHostsOf(process),
      code: this.code,
      takesCode: sim.plan.refusesCode !== true,
      // Neighbours differ, and a restart changes the code.
      version: `h${([...this.nodes.keys()].indexOf(process.id) + sim.lives) % 3}`,
    });
  }

  partitionHostsOf(process: Process): SimPartitionHosts {
    return new SimPartitionHosts({
      process,
      prng: this.#partitionPrng,
      trace: this.trace,
      blobs: this.blobs(() => process.id),
      rowBlobs: this.partitions.rowBlobs,
      model: (job) => must(this.#model(job).keyed, `job ${job} has keyed state`),
      behaviour: () => this.partitionHosts,
      counted: (...blob) => this.outputs.restamped(...blob),
      stepBegins: (call) => this.check(() => this.partitions.stepBegins(process.id, call)),
    });
  }

  #model(job: JobId): JobModel {
    return must(this.models.get(job), `job ${job} has a model`);
  }

  /** The blob storage of job hosts, through this node. */
  blobs(entrance: Entrance): Blobs {
    return {
      store: (handle, done) => {
        const told = (stored: Stored | null): void => {
          if (stored !== null) this.outputs.stored(handle, stored);
          done(stored);
        };
        // Otherwise every other window would wait for a lost voter to time out.
        this.blobStores.store(entrance(), handle.hash, told, 0);
      },
      mayInline: () => this.node(entrance()).node?.mayInline === true,
      isReadable: (hash) => this.blobStores.isReadable(entrance(), hash),
      stageBegins: (order, stage) => this.check(() => this.outputs.stageBegins(order, stage)),
    };
  }

  #sent(from: Process, to: NodeId, message: WireMessage): void {
    this.check(() => this.raft.sent(from, message));
    this.branches.sent(message);
    this.sentCounts.set(from.id, (this.sentCounts.get(from.id) ?? 0) + 1);
    if (message.type === 'snapshot-chunk') this.trace.count('snapshot chunk');
    if (message.type === 'leases') for (const order of message.orders) this.check(() => this.streams.ordered(order));
    if (message.type !== 'reported') return;
    // The leader applied these in the current turn; the auditor applies them after it.
    this.#afterTurn.push(() => this.auditor.reported(message.results));
    this.trace.note(this.now, from.id, () => `reported to ${to}: ${JSON.stringify(message.results)}`);
  }

  #turned(process: Process, kind: TurnKind, sim: SimNode): void {
    const replica = sim.node?.replica ?? null;
    // Most turns only take in an event. Entries are applied in the 'soon' turn after them, or at once.
    if (kind !== 'soon' && (replica?.table.appliedIndex ?? 0) === sim.turnedIndex) return;
    sim.turnedIndex = replica?.table.appliedIndex ?? 0;
    const waiting = this.#afterTurn;
    if (waiting.length > 0) this.#afterTurn = [];
    if (replica === null) return;
    this.check(() => {
      if (sim.node !== null) {
        this.grants.turned(process, sim.node, replica);
        this.time.turned(process, sim.node, replica);
      }
      const status = replica.raft.basicStatus();
      this.raft.turned(process, status);
      this.branches.turned(process, status, sim.disk, this.now);
      if (status.role === 'leader' && status.voters.length > 1) this.#leadsWithDisk(process, sim.disk);
      for (const run of waiting) run();
      const { appliedIndex } = replica.table;
      if (appliedIndex < sim.comparedIndex + HASH_EVERY_ENTRIES * this.auditor.sparseness) return;
      sim.comparedIndex = appliedIndex;
      this.auditor.compare(process.id, replica);
    });
  }

  /** Heartbeats need no disk, but a leader whose disk hangs must step down. */
  #leadsWithDisk(process: Process, disk: SimDisk): void {
    const since = Math.max(disk.writingSince ?? this.now, process.awakeSince);
    const waited = this.now - since;
    expectThat(
      waited <= STALLED_LEADER_MS_MAX,
      () => `${process.id} leads though its disk has hung for ${waited.toFixed(0)} ms`,
    );
  }

  #threw(process: Process, error: unknown): void {
    this.fail(`${process.id} threw: ${error instanceof Error ? error.stack : String(error)}`);
  }

  /** A node ends itself only because of a disk fault or its removal; anything else is a bug. */
  #fatal(process: Process, error: Error): void {
    this.trace.line(this.now, process.id, `fatal: ${errorText(error)}`);
    const code = error instanceof PolarisError ? error.code : null;
    const isRemoved = this.auditor.membership.wasEverRemoved(process.id);
    const isExpected =
      code === 'DISK_FAILED' ||
      (code === 'INSTANCE_MISMATCH' && this.#wiped.has(process.id)) ||
      // A learner may be removed before it knows that it was added, and then asks again.
      ((code === 'REMOVED' || code === 'BAD_MEMBERSHIP') && isRemoved);
    if (code !== null) {
      this.endings.push({ id: process.id, code });
      this.trace.count(`ended ${code}`);
    }
    if (error instanceof Violation) return this.fail(error.stack ?? error.message);
    if (!isExpected) this.fail(`${process.id} ended itself: ${error.stack ?? error.message}`);
    this.trace.count('fatal');
    const sim = this.node(process.id);
    this.scheduler.after(0, () => {
      if (sim.process === process) this.crash(process.id);
    });
  }

  #logger(id: NodeId): Logger {
    const say = (fields: object, event: string): void => {
      this.trace.count(`log ${event}`);
      // Snapshot transfers show only in the log: 'snapshot sent', 'resumed', 'replaced', 'gave up' and others.
      if (event.startsWith('snapshot-')) this.trace.count(event.replaceAll('-', ' '));
      this.trace.note(this.now, id, () => `${event} ${JSON.stringify(fields)}`);
    };
    return { debug: say, info: say, warn: say, error: say };
  }
}
