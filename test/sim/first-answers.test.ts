/** A job whose answers lack the paths of its `result`, in virtual time. */
import { expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { FIRST_ANSWERS } from '../../src/base/services/services.ts';
import { Scenario } from './scenario.ts';

type Job = Partial<Parameters<Scenario['submit']>[0]>;

const SLOTS = 8;
const PAUSED = { state: 'paused', reason: expect.stringMatching(/^its first \d+ answers lack the path/) };

/** Runs a job on two workers until it has finished, or is paused and has no task. */
function settled(job: Job) {
  const scenario = new Scenario({ seed: 1, workerSlots: [SLOTS / 2, SLOTS / 2] });
  const { world } = scenario;
  scenario.untilLeader();
  scenario.until('the version', () => world.auditor.table.protocol === PROTOCOL);
  scenario.untilJoined();
  const id = scenario.submit({ name: 'http', points: 30, pointMs: 50, pointsWithPath: [], ...job });
  const view = () => must(world.auditor.table.job(id), 'the job');
  const settle = () => {
    const isIdle = () => view().state === 'paused' && view().taskCount === 0;
    scenario.until('the job ends or pauses', () => view().finishedAt !== null || isIdle(), 200_000);
    world.auditor.checkAll();
    return view();
  };
  const resumed = () => {
    const { reason } = view();
    scenario.client.control(id, 'resume');
    scenario.until('the resume', () => view().reason !== reason);
    return settle();
  };
  settle();
  return { scenario, view, resumed };
}

test.each<Job>([
  { points: 1 },
  { points: 3 },
  { points: 30 },
  { points: 30, parallel: 20 },
  { points: 1_000, taskSize: 1 },
  { points: 1_000, taskSize: 500 },
  { points: 1_000, delivery: 'at-most-once' },
])('the job %j pauses early and once', (job) => {
  const { view, resumed } = settled(job);
  expect(view()).toMatchObject(PAUSED);
  expect(view().coveredPoints).toBeGreaterThanOrEqual(Math.min(FIRST_ANSWERS, job.points!));
  expect(view().coveredPoints).toBeLessThanOrEqual((SLOTS + 1) * FIRST_ANSWERS);
  expect(resumed()).toMatchObject({ state: 'done', coveredPoints: job.points });
});

test('a path that a running task has seen keeps the others from pausing the job', () => {
  expect(settled({ points: 1_000, taskSize: 500, pointsWithPath: [502] }).view().state).toBe('done');
});

test('a path in the last answer of a small job pauses nothing', () => {
  expect(settled({ points: 5, taskSize: 1, tasksMax: 1, pointsWithPath: [4] }).view().state).toBe('done');
});

test('a trial pauses for the paths before it ends', () => {
  const { view, resumed } = settled({ options: { pauseAfter: 3 } });
  expect(view()).toMatchObject({ ...PAUSED, coveredPoints: 3 });
  expect(resumed()).toMatchObject({ reason: 'its trial has ended', coveredPoints: 3 });
  expect(resumed().state).toBe('done');
});

test('a job with a failed point pauses before it fails, so that no retry makes it succeed unasked', () => {
  const { view, resumed } = settled({ points: 3, poison: [1] });
  expect(view()).toMatchObject(PAUSED);
  expect(resumed()).toMatchObject({ state: 'failed', failedPoints: 1 });
});

test.each([3, 1_000])('a new leader keeps the pause of %i points, and does not repeat it', (points) => {
  const { scenario, view, resumed } = settled({ points });
  scenario.world.crash(scenario.untilLeader());
  scenario.untilLeader();
  expect(view()).toMatchObject(PAUSED);
  expect(resumed().state).toBe('done');
});
