/** The doubts of tasks reach the log, in virtual time. */
import { expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { createPrng } from '../../src/base/prng.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { TASK_DOUBT } from './doubts.ts';
import { masterJobOf } from './master-client.ts';
import { Scenario, type ScenarioOptions } from './scenario.ts';

function search(options: Partial<ScenarioOptions> = {}) {
  const scenario = new Scenario({ seed: 1, workerSlots: [1], ...options });
  const { world } = scenario;
  scenario.untilLeader();
  scenario.until('the version', () => world.auditor.table.protocol === PROTOCOL);
  scenario.untilJoined();
  const spec = masterJobOf(world, createPrng(1), {
    name: 'roll',
    points: 1_000,
    hit: 20,
    options: { taskSize: 1_000 },
  });
  scenario.client.submit(spec, () => {}, 5);
  scenario.until('the job', () => world.auditor.table.job(spec.id) !== undefined);
  return { scenario, id: spec.id, view: () => must(world.auditor.table.job(spec.id), 'the job') };
}

test('a job has the doubt of its tasks when it is done, once', () => {
  const { scenario, id, view } = search();
  scenario.untilState(id, 'done', 60_000);
  expect(view().doubts).toEqual([TASK_DOUBT]);
});

test('a doubt that the leader has not recorded reaches its successor', () => {
  const { scenario, view } = search();
  const { world } = scenario;
  scenario.until('the task', () => world.trace.counts.has('task doubted'));
  expect(view().doubts).toEqual([]);
  world.crash(scenario.untilLeader());
  scenario.until('the doubt', () => view().doubts.length > 0, 10_000);
  expect([view().doubts[0], world.trace.counts.get('task doubted')]).toEqual([TASK_DOUBT, 1]);
});
