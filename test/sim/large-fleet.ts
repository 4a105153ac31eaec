/**
 * A fleet of runners and worker nodes on three voters that are charged CPU time. Each minute, the leader and 1 % of the
 * workers are killed, and they restart.
 */
import { must } from '../../src/base/assert.ts';
import { RUNNERS_MAX } from '../../src/leader/runner-gateway.ts';
import { SimRunner } from './runner.ts';
import { Scenario } from './scenario.ts';
import { SlowCpu } from './slow-cpu.ts';

/** A real leader's CPU time with 1,000 or 3,000 busy runners, divided by their requests. */
const REQUEST_MS = 0.6;
/** Any other input, such as a message of a node, is estimated from the share of WebSockets in that leader's profile. */
const MESSAGE_MS = 0.1;
const RUNNER = { slots: 1, loss: 0, echo: 0, latencyMsMax: 1, troubleEveryMs: Infinity, releaseMsMax: 5 };
const VOTERS = ['n1', 'n2', 'n3'];
/** The namespaces share their limit of runners, and it takes nine of them to reach that of the cluster. */
const NAMESPACES = Array.from({ length: 10 }, (_, at) => (at === 0 ? 'default' : `team-${at}`));
const KILLS_EVERY_MS = 60_000;
const KILLED_SHARE = 0.01;
const DOWN_MS = 2_000;
const SLACK_MS = 600_000;
/** The fleet starts at this rate. */
const START_MS_PER_WORKER = 5;

export interface LargeFleet {
  readonly seed: number;
  readonly runnerCount: number;
  readonly nodeCount: number;
  readonly points: number;
  readonly pointMs: number;
  /** Gets a line for each virtual interval of 10 s. */
  readonly print?: (line: string) => void;
}

export interface LargeFleetResult {
  readonly seconds: number;
  readonly repeatedPoints: number;
  /**
   * The share of the workers' time that went into first executions of points, from the submit until the last point is
   * granted.
   */
  readonly usefulShare: number;
  /** Like `usefulShare`, but until the jobs are done, which includes waiting for the tasks of the last dead workers. */
  readonly overallShare: number;
  /** The requests of runners and the messages of nodes, per worker and second. */
  readonly traffic: number;
  readonly killedWorkers: number;
  /** The sessions of live workers that have ended. */
  readonly lostSessions: number;
}

/** @throws Error when a check of the simulator fails, for example because a point is missing */
export function runLargeFleet({ seed, runnerCount, nodeCount, points, pointMs, print }: LargeFleet): LargeFleetResult {
  const scenario = new Scenario({ seed, workerSlots: Array(nodeCount).fill(1), isLarge: true });
  const { world } = scenario;
  const { table, executionLog } = world.auditor;
  const workerCount = runnerCount + nodeCount;
  const fleet = new Fleet(scenario, runnerCount, nodeCount);
  while (fleet.joinedCount < workerCount) {
    if (world.now > SLACK_MS) throw new Error('the workers do not join');
    scenario.run(2_000);
    print?.(`${fleet.joinedCount} sessions: ${fleet.text}`);
  }

  const [begunAt, trafficBefore] = [world.now, fleet.traffic];
  const jobs = fleet.shares.map(([namespace, share]) => {
    const size = Math.round(points * share);
    return scenario.submit({ points: size, pointMs, namespace, commitEvery: Math.ceil(60_000 / pointMs) });
  });
  const views = () => jobs.map((id) => must(table.job(id), 'it was submitted'));
  const share = (): number => {
    const firstExecutions = executionLog.executions - executionLog.repetitions;
    return (firstExecutions * pointMs) / (workerCount * (world.now - begunAt));
  };
  let usefulShare: number | null = null;
  for (let second = 1; views().some(({ state }) => state !== 'done'); second++) {
    scenario.run(1_000);
    if (views().some(({ frontier, end }) => frontier === end)) usefulShare ??= fleet.busyShare(begunAt, pointMs);
    if (second % (KILLS_EVERY_MS / 1_000) === 0) fleet.kill();
    if (second % 10 === 0) print?.(`${second} s: ${fleet.text}, ${(100 * share()).toFixed(1)} % useful`);
    if (second * 1_000 > SLACK_MS + (2 * points * pointMs) / workerCount) throw new Error('the jobs do not end');
  }
  const seconds = (world.now - begunAt) / 1_000;
  return {
    ...{ seconds, repeatedPoints: executionLog.repetitions, usefulShare: usefulShare ?? 0, overallShare: share() },
    traffic: (fleet.traffic - trafficBefore) / workerCount / seconds,
    killedWorkers: fleet.killed.size,
    lostSessions: fleet.lostSessions,
  };
}

class Fleet {
  readonly killed = new Set<string>();
  joinedCount = 0;
  lostSessions = 0;
  readonly #scenario: Scenario;
  readonly #runners: readonly SimRunner[];
  readonly #nodes: readonly string[];
  readonly #cpus = new Map<string, SlowCpu>();

  constructor(scenario: Scenario, runnerCount: number, nodeCount: number) {
    const { world } = scenario;
    this.#scenario = scenario;
    this.#nodes = Array.from({ length: nodeCount }, (_, at) => `w${at + 1}`);
    world.auditor.onApplied(({ events }) => {
      for (const event of events) {
        if (event.kind === 'worker-joined') this.joinedCount++;
        if (event.kind === 'worker-ended' && !this.killed.has(event.worker)) this.lostSessions++;
      }
    });
    scenario.untilLeader();
    for (const id of VOTERS) this.#charge(id);
    this.#runners = Array.from({ length: runnerCount }, (_, at) => {
      const namespace = must(NAMESPACES[runnerCount > RUNNERS_MAX ? at % NAMESPACES.length : 0], 'a namespace');
      const runner = new SimRunner({ world, prng: world.prng.fork(), plan: { ...RUNNER, name: `r${at}`, namespace } });
      world.scheduler.after(at * START_MS_PER_WORKER, () => runner.heal());
      return runner;
    });
  }

  /** Each namespace has a job, with this share of the points. */
  get shares(): readonly (readonly [string, number])[] {
    return this.#runners.length > RUNNERS_MAX
      ? NAMESPACES.map((name) => [name, 1 / NAMESPACES.length])
      : [['default', 1]];
  }

  get traffic(): number {
    const { trace, sentCounts } = this.#scenario.world;
    const messages = this.#nodes.reduce((sum, id) => sum + (sentCounts.get(id) ?? 0), 0);
    return messages + (trace.counts.get('runner: request') ?? 0);
  }

  get text(): string {
    const { auditor, trace } = this.#scenario.world;
    const idleMs = VOTERS.map((id) => this.#cpus.get(id)?.idleMs.toFixed(0));
    const tasks = [...auditor.table.jobs()].reduce((sum, job) => sum + job.taskCount, 0);
    return `${tasks} tasks, ${auditor.leases.size} granted, ${this.traffic} messages, ${trace.counts.get('task released') ?? 0} released, idle ${idleMs}`;
  }

  /**
   * Returns the share of the workers' time since then that went into first executions, those not yet reported included.
   */
  busyShare(since: number, pointMs: number): number {
    const { world } = this.#scenario;
    for (const runner of this.#runners) runner.recordBegun();
    for (const id of this.#nodes) world.node(id).executor?.recordBegun();
    const { executions, repetitions } = world.auditor.executionLog;
    return ((executions - repetitions) * pointMs) / ((this.#runners.length + this.#nodes.length) * (world.now - since));
  }

  kill(): void {
    const { world } = this.#scenario;
    const leader = this.#scenario.untilLeader();
    world.crash(leader);
    this.#cpus.get(leader)?.resetConnections();
    world.scheduler.after(DOWN_MS, () => {
      world.boot(leader);
      this.#charge(leader);
    });
    const workerCount = this.#runners.length + this.#nodes.length;
    for (let left = Math.ceil(KILLED_SHARE * workerCount); left > 0; left--) {
      const at = world.prng.integer(0, workerCount);
      const runner = this.#runners[at];
      const id = runner?.id ?? must(this.#nodes[at - this.#runners.length], 'a node');
      this.killed.add(id);
      if (runner !== undefined) runner.crash();
      else {
        world.crash(id);
        world.scheduler.after(DOWN_MS, () => world.boot(id));
      }
    }
  }

  #charge(id: string): void {
    this.#cpus.set(id, new SlowCpu(this.#scenario.world, id, REQUEST_MS, MESSAGE_MS));
  }
}
