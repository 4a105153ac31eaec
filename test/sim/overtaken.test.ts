/**
 * Slow calls that the cursor overtakes, in virtual time. The auditor checks each late outcome, the window and the
 * proof.
 */
import { expect, it } from 'vitest';
import { must } from '../../src/base/assert.ts';
import type { Range } from '../../src/base/types.ts';
import type { Delivery } from '../../src/state/model/job-types.ts';
import { blocksOf } from './keyed/keyed-plan.ts';
import { Scenario } from './scenario.ts';

const JOB = { points: 300, pointMs: 5, commitEvery: 20, parallel: 8 };
const SLOW = { slowChance: 0.05, slowMs: 3_000 };
const WITHIN_MS = 60_000;

function atWork(job: Partial<Parameters<Scenario['submit']>[0]>) {
  const scenario = new Scenario({ seed: 1, workerSlots: [1, 1] });
  scenario.untilLeader();
  scenario.untilJoined();
  const id = scenario.submit({ ...JOB, callee: SLOW, ...job });
  return { scenario, id, view: () => must(scenario.world.auditor.table.job(id), 'the job') };
}

it('slow calls are settled late, with their outputs, and none runs twice', () => {
  const { scenario, id } = atWork({ data: blocksOf(3) });
  scenario.untilState(id, 'done');
  const { auditor, outputs, trace } = scenario.world;
  outputs.checkAll();
  expect(trace.counts.get('overtaken: with an output')).toBeGreaterThan(0);
  expect(auditor.executionLog.repetitions).toBe(0);
});

/** Crashes a worker that has an overtaken call, and gives a point of that call once the job is done. */
function afterCrash(delivery: Delivery) {
  const { scenario, id, view } = atWork({ delivery });
  const behind = () => view().tasks.find(({ overtaken }) => overtaken !== undefined);
  scenario.until('a call is overtaken', () => behind() !== undefined, WITHIN_MS);
  const { worker, overtaken } = must(behind(), 'that task');
  const point = must(overtaken?.[0], 'its first range').start;
  scenario.world.crash(worker);
  scenario.untilState(id, 'done');
  return { job: view(), hasPoint: ({ start, end }: Range) => start <= point && point < end };
}

it('the overtaken points of a lost worker run again, and the proof lists them', () => {
  const { job, hasPoint } = afterCrash('at-least-once');
  expect(job.reexecuted.some(hasPoint)).toBe(true);
});

it('with at-most-once, the overtaken points of a lost worker are uncertain', () => {
  const { job, hasPoint } = afterCrash('at-most-once');
  expect(job.uncertain.some(hasPoint)).toBe(true);
});

it('the proof counts the requests that were sent again within a call', () => {
  const { scenario, id, view } = atWork({ callee: { troubleChance: 0.1 }, options: { maxAttempts: 10 } });
  while (view().finishedAt === null) {
    scenario.until('the job ends or pauses', () => view().finishedAt !== null || view().state === 'paused', WITHIN_MS);
    // A call may also ask for a pause.
    if (view().state === 'paused') scenario.client.control(id, 'resume');
    scenario.until('the job is resumed', () => view().state !== 'paused');
  }
  const { auditor } = scenario.world;
  auditor.checkAll();
  expect(auditor.executionLog.doubled(id).length).toBeGreaterThan(0);
});
