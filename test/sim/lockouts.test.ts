/**
 * Every call fails alike for a while, in virtual time. The auditor checks that no point is lost, and none doubled
 * unlisted.
 */
import { expect, it } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { SHARED_CALLS } from '../../src/base/failures/shared-failures.ts';
import { isLockedOut, lockoutWith } from './lockouts.ts';
import { Scenario } from './scenario.ts';

const JOB = { points: 2_000, pointMs: 5, commitEvery: 50, parallel: 8 };

function atWork(job: Partial<Parameters<Scenario['submit']>[0]>) {
  const rhythm = { snapshotEveryEntries: 20, logTailEntries: 5, stateHashEveryEntries: 10 };
  const scenario = new Scenario({ seed: 1, workerSlots: [1, 1], rhythm });
  scenario.untilLeader();
  scenario.untilJoined();
  const id = scenario.submit({ ...JOB, ...job });
  const view = must(scenario.world.auditor.table.job(id), 'the job');
  const untilPaused = () => scenario.until('the job pauses', () => view.state === 'paused' && view.taskCount === 0);
  return { scenario, id, view, untilPaused };
}

it.each([
  ['at-least-once', true],
  ['at-least-once', false],
  ['at-most-once', true],
] as const)('with %s, a lockout (final: %s) blames no row, also across a change of the leader', (delivery, isFinal) => {
  // The last success of a second task could be committed after the first failures, which would then be no part of the
  // streak.
  const { scenario, id, view, untilPaused } = atWork({ delivery, tasksMax: 1 });
  const { world, client } = scenario;
  scenario.until('some points are done', () => view.coveredPoints > 300);
  world.lockout = lockoutWith('none', isFinal);
  untilPaused();
  expect([isLockedOut(view), view.failedPoints, view.tried]).toEqual([true, 0, []]);
  scenario.until('no worker is blamed', () => view.asideWorkers.length === 0);
  expect(world.trace.counts.get('calls: failed, effect none')).toBeLessThan(2 * SHARED_CALLS);

  const leader = scenario.untilLeader();
  world.crash(leader);
  world.boot(leader);
  scenario.untilLeader();
  world.lockout = null;
  client.control(id, 'resume');
  scenario.untilState(id, 'done');
  world.auditor.checkAll();
  expect([view.uncertainPoints, world.auditor.executionLog.repetitions]).toEqual([0, 0]);
});

it('a resume takes a job past rows that are really bad', () => {
  const { scenario, id, view, untilPaused } = atWork({
    callee: { lockedPoints: { start: 500, end: 535 } },
    tasksMax: 1,
  });
  untilPaused();
  scenario.client.control(id, 'resume');
  scenario.untilState(id, 'failed');
  expect(view.failed).toMatchObject([{ start: 500, end: 535 }]);
});

it('a filter that rejects many rows in a row runs to the end, also across a change of the leader', () => {
  const { scenario, id, view } = atWork({});
  const { world } = scenario;
  scenario.until('some points are done', () => view.coveredPoints > 300);
  world.lockout = { kind: 'failed', error: 'exit 1', isFinal: true, effect: 'unknown' };
  scenario.until('many rows are rejected', () => view.failedPoints > 3 * SHARED_CALLS);

  const leader = scenario.untilLeader();
  world.crash(leader);
  world.boot(leader);
  scenario.until('further rows are rejected', () => view.failedPoints > 15 * SHARED_CALLS);
  world.lockout = null;
  scenario.untilState(id, 'failed');
  world.auditor.checkAll();
  expect(view.coveredPoints + view.failedPoints).toBe(JOB.points);
});
