/** Many runners on three voters without faults, first idle and then with one job: what does the leader have to do? */
import { SimRunner } from './runner.ts';
import { Scenario, TTL_MS } from './scenario.ts';

const POINT_MS = 500;
const RUNNER = { slots: 1, loss: 0, echo: 0, latencyMsMax: 1, troubleEveryMs: Infinity, releaseMsMax: 5 };
/** Runners start within this time. */
const START_MS = 1_000;

/** The leader's load per virtual second. */
export interface Load {
  /** Requests from runners. Each is one message to the leader, and one back. */
  readonly requests: number;
  /** To the other voters. */
  readonly messages: number;
  readonly entries: number;
}

export interface FleetResult {
  readonly idle: Load;
  readonly busy: Load;
  /** The job's duration, as a multiple of the time that its points alone take. */
  readonly slowdown: number;
  readonly endedSessions: number;
}

/** @throws Error when a check of the simulator fails */
export function runFleet(seed: number, runnerCount: number, pointsPerRunner: number): FleetResult {
  const scenario = new Scenario({ seed });
  const { world } = scenario;
  const leader = scenario.untilLeader();
  const count = (kind: string): number => world.trace.counts.get(kind) ?? 0;
  const totals = (): Load => ({
    requests: count('runner: request'),
    messages: world.sentCounts.get(leader) ?? 0,
    entries: world.auditor.table.appliedIndex,
  });
  const loadDuring = (run: () => void): Load => {
    const [before, begunAt] = [totals(), world.now];
    run();
    const rate = (kind: keyof Load): number => (1_000 * (totals()[kind] - before[kind])) / (world.now - begunAt);
    return { requests: rate('requests'), messages: rate('messages'), entries: rate('entries') };
  };

  for (let at = 0; at < runnerCount; at++) {
    const runner = new SimRunner({ world, prng: world.prng.fork(), plan: { ...RUNNER, name: `r${at}` } });
    // Healed, its requests are never answered with a false end of its session.
    world.scheduler.after(world.prng.next() * START_MS, () => runner.heal());
  }
  scenario.until('a session for each runner', () => count('worker-joined') === runnerCount);
  const idle = loadDuring(() => scenario.run(TTL_MS));
  const submittedAt = world.now;
  const busy = loadDuring(() => {
    scenario.untilState(scenario.submit({ points: runnerCount * pointsPerRunner, pointMs: POINT_MS }), 'done');
  });
  const slowdown = (world.now - submittedAt) / (pointsPerRunner * POINT_MS);
  return { idle, busy, slowdown, endedSessions: count('worker-ended') };
}
