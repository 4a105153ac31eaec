/** The control `pauseAfter`, in virtual time. The auditor checks each grant, and each end of a trial. */
import { expect, it, onTestFinished, vi } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { decodeCommand } from '../../src/state/commands/table.ts';
import { Job } from '../../src/state/job/job.ts';
import { REASONS } from '../../src/state/model/reasons.ts';
import { StateMachine } from '../../src/state/state-machine.ts';
import { Scenario } from './scenario.ts';

const POINTS = 4_000;

function inTrial(job: Partial<Parameters<Scenario['submit']>[0]> = {}) {
  const scenario = new Scenario({ seed: 1, workerSlots: [8, 8] });
  scenario.untilLeader();
  scenario.untilJoined();
  const options = { pauseAfter: 1_000, ...job.options };
  const id = scenario.submit({ points: POINTS, pointMs: 20, ...job, options });
  const view = () => must(scenario.world.auditor.table.job(id), 'the job');
  const runs = () => Array.from({ length: POINTS }, (_, point) => scenario.world.auditor.executionLog.count(id, point));
  return { scenario, id, view, runs };
}

const firstOnce = (count: number) => Array.from({ length: POINTS }, (_, point) => (point < count ? 1 : 0));

it('exactly its points begin, with 16 slots and a new leader, and a resume runs nothing twice', () => {
  const { scenario, id, view, runs } = inTrial();
  scenario.until('all slots work', () => view().taskCount >= 16 && view().coveredPoints > 100);
  const leader = scenario.untilLeader();
  scenario.world.crash(leader);
  scenario.untilState(id, 'paused');
  // The client does not repeat a request to a node that is down.
  scenario.world.boot(leader);
  scenario.run(2_000);
  expect(view()).toMatchObject({ reason: REASONS.trial, coveredPoints: 1_000 });
  expect(runs()).toEqual(firstOnce(1_000));

  scenario.client.set(id, { pauseAfter: '50%' });
  scenario.until('the pause has moved', () => view().controls.pauseAfter === '50%');
  scenario.client.control(id, 'resume');
  scenario.until('it has paused again', () => view().state === 'paused' && view().coveredPoints > 1_000);
  expect(runs()).toEqual(firstOnce(2_000));

  scenario.client.control(id, 'resume');
  scenario.untilState(id, 'done');
  expect(runs()).toEqual(firstOnce(POINTS));
});

it('failed points count, and those of a lost worker are worked before the pause', () => {
  const { scenario, id, view, runs } = inTrial({ poison: [3, 500, 999, 1_000] });
  scenario.until('w1 works', () => view().coveredPoints > 100 && scenario.leasesOf('w1').length > 0);
  scenario.world.crash('w1');
  scenario.untilState(id, 'paused');
  expect(view()).toMatchObject({ reason: REASONS.trial, coveredPoints: 997, failedPoints: 3 });
  expect(runs().map(Math.sign)).toEqual(firstOnce(1_000));
});

it('tasks that reach beyond a pause that is set later stop, and the points before it are worked', () => {
  const { scenario, id, view, runs } = inTrial({ taskSize: 250, options: { pauseAfter: null } });
  scenario.until('all slots work', () => view().taskCount >= 16);
  scenario.client.set(id, { pauseAfter: 300 });
  scenario.untilState(id, 'paused');
  expect(runs().slice(0, 300)).toEqual(firstOnce(300).slice(0, 300));
  expect(view().coveredPoints).toBeLessThan(500);
  scenario.client.control(id, 'resume');
  scenario.untilState(id, 'done');
  expect(runs()).toEqual(firstOnce(POINTS));
});

it('a grant that is not cut at the pause is found', () => {
  const { apply } = StateMachine.prototype;
  const spy = vi.spyOn(StateMachine.prototype, 'apply').mockImplementation(function (
    this: StateMachine,
    index,
    payload,
  ) {
    const [job] = this.jobs();
    const isGrant = payload.length > 0 && decodeCommand(payload).kind.startsWith('grant');
    if (!isGrant || !(job instanceof Job)) return apply.call(this, index, payload);
    const { controls } = job;
    job.controls = { ...controls, pauseAfter: null };
    const applied = apply.call(this, index, payload);
    job.controls = controls;
    return applied;
  });
  onTestFinished(() => spy.mockRestore());
  expect(() => {
    const { scenario, id } = inTrial({ taskSize: 300 });
    scenario.untilState(id, 'paused');
  }).toThrow('pauses after 1000 points, and 1200 are granted');
});
