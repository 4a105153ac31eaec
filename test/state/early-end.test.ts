/** Jobs that their Master ends early, and what their proof says. */
import { expect, test } from 'vitest';
import { createPrng } from '../../src/base/prng.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { proofLine } from '../../src/cli/run/proof.ts';
import { jobJson, verifyJson } from '../../src/http/jobs/job-json.ts';
import { resultState } from '../../src/http/results/result-state.ts';
import { CollectionPlanner } from '../../src/leader/masters/collection-planner.ts';
import { reportOf } from '../../src/leader/masters/job-report.ts';
import { noticeText } from '../../src/leader/masters/notice-text.ts';
import { appliesTo } from '../../src/protocol/api/job-actions.ts';
import { knownJob } from '../../src/rerun/previous-job.ts';
import { refusalOfEnd } from '../../src/state/model/early-end.ts';
import { restoredIndex, restoreState } from '../../src/state/restored-state.ts';
import { StateMachine } from '../../src/state/state-machine.ts';
import { handleOf, jobId, Pen, type SpecChanges } from './fixtures.ts';

const job = jobId(1);
const RESULT = handleOf(91);
const outputAt = (start: number) => ({ start, end: start + 5, handle: { ...handleOf(start + 1), rows: 1 }, stamp: 0 });

/** A job of 100 points. Its task has 40 of them, and has committed 25 with three outputs. */
function searching(keepsOutputs = false, changes: SpecChanges = {}) {
  const pen = new Pen();
  pen.apply({ kind: 'set-protocol', protocol: PROTOCOL });
  pen.submit({ end: 100, overseen: true, collects: true, ...changes });
  pen.join();
  const task = pen.grant(40);
  pen.progress(task, 25, 25, [0, 10, 20].map(outputAt));
  pen.apply({ kind: 'take-master', job, ...(keepsOutputs && { keepsOutputs }) });
  const master = { job, epoch: pen.table.appliedIndex, stamp: 0, ...(keepsOutputs && { keptRows: 2 }) };
  const state = keepsOutputs ? null : handleOf(90);
  return {
    pen,
    task,
    end: (lastOutput = 10) => pen.apply({ kind: 'end-early', ...master, outputs: [0, 10], lastOutput, state }).kind,
    finish: () => pen.apply({ kind: 'finish-master', ...master, result: RESULT }).kind,
    merge: (start: number) =>
      pen.apply({ kind: 'merge-outputs', job, start, end: start + 15, handle: { ...handleOf(80), rows: 2 }, stamp: 0 })
        .kind,
    json: () => jobJson(pen.job(), { speed: null, reason: null, undelivered: null, lag: null }),
  };
}

test('an ended job takes no output and no lease, and is done when its tasks have stopped', () => {
  const { pen, task, end, finish } = searching();
  expect(end()).toBe('ok');
  pen.progress(task, 35, 35, [outputAt(30)]);
  expect(pen.job().outputs).toEqual([]);
  expect(pen.tryGrant(10).kind).not.toBe('granted');
  expect(finish()).toBe('refused');
  pen.release(task, 35, 35);
  expect(finish()).toBe('ok');
  expect(pen.restored().job(job)).toMatchObject({ state: 'done', coveredPoints: 35, master: { lastOutput: 10 } });
});

test('the proof, the notice and the result claim no point that did not run', () => {
  const { pen, task, end, finish, json } = searching();
  pen.release(task, 25, 30);
  const second = pen.grant(15);
  end();
  pen.release(second, 25, 27);
  expect(json().endedEarly).toBeUndefined();
  finish();
  const endedEarly = { notRun: 70, cutOff: 5 };
  const text = 'the Master ended the job early: 70 points did not run, and 5 more may have begun';
  const proof = verifyJson(pen.job());
  expect(proof).toMatchObject({
    covered: false,
    missing: [[25, 100]],
    endedEarly,
    claim: expect.stringContaining(text),
  });
  expect(json()).toMatchObject({ endedEarly, progress: { done: 25, total: 100 } });
  expect(proofLine(json(), proof)).toMatch(new RegExp(`^Verified: 25 of 100 points done, .*; ${text}`));
  expect(noticeText(pen.job(), reportOf(pen.job()))).toContain(`25 of 100 points are done, ${text}`);
  expect(resultState(pen.job(), null).ranges(10)).toEqual([{ start: 0, end: 25 }]);
});

test('a point that fails after the end neither pauses nor fails the job, and is not retried', () => {
  const { pen, task, end, finish, json } = searching(false, { end: 26, options: { maxAttempts: 1, tolerate: 0 } });
  end();
  pen.apply({ kind: 'task-paused', epoch: task, reason: 'no such page' });
  pen.fail(task, 25, 26);
  expect(pen.job()).toMatchObject({ state: 'running', failedPoints: 1 });
  finish();
  expect(pen.apply({ kind: 'retry-job', id: job, range: null, uncertain: false }).kind).toBe('refused');
  expect(pen.job().state).toBe('done');
  expect([appliesTo('retry', json()), knownJob(json(), []).failed]).toEqual([false, 0]);
  expect(proofLine(json(), verifyJson(pen.job()))).toContain('25 of 26 points done, 1 failed');
});

test('the end lifts a pause for failures, but not that of an operator', () => {
  const failing = searching(false, { options: { maxAttempts: 1, tolerate: 0 } });
  failing.pen.fail(failing.task, 25, 26);
  const held = searching();
  held.pen.control('pause');
  expect(failing.pen.job().state).toBe('paused');
  expect([failing.end(), held.end()]).toEqual(['ok', 'ok']);
  expect([failing.pen.job().state, held.pen.job().state]).toEqual(['running', 'paused']);
});

test('a new instance without a state gets the same outputs, and the one with the hit last', () => {
  const { pen, end, merge } = searching(true);
  end(0);
  expect(merge(0)).toBe('refused');
  const { allOutputs } = new CollectionPlanner('as-committed', createPrng(1)).remainder(pen.job());
  expect(allOutputs.map(({ start }) => start)).toEqual([10, 0]);
});

test('an end is refused after a merge with uncollected rows, and from a deposed Master', () => {
  const merged = searching(true);
  expect([merged.merge(10), merged.end()]).toEqual(['ok', 'refused']);
  const deposed = searching(true);
  deposed.pen.apply({ kind: 'take-master', job, keepsOutputs: true });
  expect(deposed.end()).toBe('refused');
});

test('a backup keeps the end, and a job whose result it lacks is cancelled', () => {
  const { pen, task, end, finish } = searching();
  const restored = (...hashes: string[]) => {
    const { appliedIndex } = pen.table;
    const absent = { missing: new Set(hashes), lost: new Set(hashes) };
    const table = new StateMachine();
    table.restore(restoredIndex(appliedIndex), restoreState(appliedIndex, pen.table.snapshot(), 0, absent));
    return table.job(job)!;
  };
  end();
  expect(restored()).toMatchObject({ state: 'paused', master: { lastOutput: 10 } });
  pen.release(task, 25, 25);
  finish();
  expect(verifyJson(restored())).toEqual(verifyJson(pen.job()));
  expect(restored(RESULT.hash).state).toBe('cancelled');
});

test('an exactly-once job and a job over a stream cannot end early', () => {
  expect(refusalOfEnd({ options: { delivery: 'exactly-once' } })).toContain('exactly-once');
  expect(refusalOfEnd({ options: { delivery: 'at-least-once' }, stream: 7 })).toContain('seal the stream');
});
