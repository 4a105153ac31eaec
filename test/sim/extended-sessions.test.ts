import { expect, test } from 'vitest';
import { runnerId } from '../../src/base/ids/runner-id.ts';
import { FIXED_WINDOW } from '../support/fixed-window.ts';
import { runLargeFleet } from './large-fleet.ts';
import { SimRunner } from './runner.ts';
import { Scenario, TTL_MS } from './scenario.ts';

const RUNNER = { slots: 1, loss: 0, echo: 0, latencyMsMax: 5, troubleEveryMs: Infinity, releaseMsMax: 5 };

/**
 * Four runners have a TTL of 20 s. The first works with a wide window, and is then cut off while the others wait for
 * its task.
 */
function cutOffRunner({ crashesLeader }: { crashesLeader: boolean }) {
  const scenario = new Scenario({ seed: 1, rhythm: { workersPerTtl: 1 } });
  const { world } = scenario;
  const { table } = world.auditor;
  const leader = scenario.untilLeader();
  const plans = ['r1', 'r2', 'r3', 'r4'].map((name) => ({ ...RUNNER, name }));
  for (const plan of plans) {
    new SimRunner({ world, prng: world.prng.fork(), plan }).start();
    scenario.until('a session', () => table.worker(runnerId(plan.name)) !== undefined);
    if (plan.name !== 'r1') continue;
    scenario.submit({
      points: 10_000,
      pointMs: 20,
      taskSize: 10_000,
      tasksMax: 1,
      commitEvery: 10_000,
      options: FIXED_WINDOW,
    });
    scenario.until('it works', () => scenario.leasesOf(runnerId('r1')).length > 0);
  }
  scenario.run(TTL_MS);
  const cutAt = world.now;
  const covered = [...table.jobs()][0]?.coveredPoints ?? 0;
  Object.assign(plans[0] ?? {}, { loss: 1 });
  if (crashesLeader) world.crash(leader);
  world.runUntil(() => table.worker(runnerId('r1')) === undefined, cutAt + 10 * TTL_MS);
  const silentMs = world.now - cutAt;
  const workedMs = 20 * (world.auditor.executionLog.executions - covered);
  world.runTo(world.now + 4 * TTL_MS);
  return { failure: world.failure, silentMs, workedMs };
}

test('a runner works on for ⅔ of an extended TTL, and the leader waits for all of it', () => {
  const { failure, silentMs, workedMs } = cutOffRunner({ crashesLeader: false });
  expect(failure).toBeNull();
  expect(workedMs).toBeGreaterThan(2 * TTL_MS);
  expect(silentMs).toBeGreaterThan(3 * TTL_MS);
  expect(silentMs).toBeLessThan(5 * TTL_MS);
});

test('an extended TTL binds the next leader', () => {
  const { failure, silentMs } = cutOffRunner({ crashesLeader: true });
  expect(failure).toBeNull();
  expect(silentMs).toBeGreaterThan(4 * TTL_MS);
});

test('a fleet works on while its leader and some of its workers are killed', () => {
  const result = runLargeFleet({ seed: 1, runnerCount: 9, nodeCount: 1, points: 7_000, pointMs: 100 });
  expect([result.killedWorkers, result.lostSessions]).toEqual([1, 0]);
  expect(result.usefulShare).toBeGreaterThan(0.95);
});
