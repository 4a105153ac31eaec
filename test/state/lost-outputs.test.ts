/** Restored jobs whose outputs are gone: their points run again, or the job is cancelled. */
import { expect, test } from 'vitest';
import { DONE, rowStates, UNCERTAIN } from '../../src/data/reuse/row-states.ts';
import { progressJson, verifyJson } from '../../src/http/jobs/job-json.ts';
import { copyOfJob } from '../../src/state/job/job-fields.ts';
import type { StampedOutput } from '../../src/state/model/job-types.ts';
import { REASONS } from '../../src/state/model/reasons.ts';
import { restoredIndex, restoreState } from '../../src/state/restored-state.ts';
import { handleOf, jobId, Pen, type SpecChanges } from './fixtures.ts';
import { keyed } from './partitions/pen.ts';

function output(pen: Pen, start: number, end: number): StampedOutput {
  return { start, end, handle: handleOf(start + 1), stamp: pen.table.appliedIndex };
}

/** A job of 100 points. The first `cursor` have an output for each ten, whose blob is `handleOf(start + 1)`. */
function worked(cursor: number, changes: SpecChanges = {}): Pen {
  const pen = new Pen();
  pen.submit({ end: 100, ...changes });
  pen.join();
  const epoch = pen.grant(100);
  for (let start = 0; start < cursor; start += 10) {
    expect(pen.progress(epoch, start + 10, start + 10, [output(pen, start, start + 10)]).kind).not.toBe('refused');
  }
  if (cursor === 100) pen.complete(epoch);
  return pen;
}

function restore({ table, at }: Pen, hashes: readonly string[], wereLeftOut = false): void {
  const absent = { missing: new Set(hashes), lost: new Set(wereLeftOut ? [] : hashes) };
  table.restore(restoredIndex(table.appliedIndex), restoreState(table.appliedIndex, table.snapshot(), at, absent));
}

const blobs = (...numbers: readonly number[]) => numbers.map((number) => handleOf(number).hash);
const retry = (pen: Pen) => pen.apply({ kind: 'retry-job', id: jobId(1), range: null, uncertain: false });

test('a job whose outputs are lost is not done before their points have run again', () => {
  const pen = worked(50);
  restore(pen, blobs(11, 21, 41), true);
  const failed = [
    { start: 10, end: 30 },
    { start: 40, end: 50 },
  ];
  expect(copyOfJob(pen.job())).toMatchObject({ state: 'paused', coveredPoints: 20, failed });
  expect([...pen.table.heldBlobs()].sort()).toEqual(blobs(1, 31).sort());
  pen.join();
  pen.control('resume');
  pen.complete(pen.grant(100));
  expect(copyOfJob(pen.job())).toMatchObject({ state: 'failed', failedPoints: 30 });
  retry(pen);
  for (const _ of failed) pen.complete(pen.grant(100));
  expect(pen.job().state).toBe('done');
  expect(pen.job().reexecuted).toEqual(expect.arrayContaining([expect.objectContaining(failed[0])]));
});

test('a done job fails if its output is lost, and stays if the backup only left it out', () => {
  const [lost, leftOut] = [worked(100), worked(100)];
  restore(lost, blobs(91));
  expect(copyOfJob(lost.job())).toMatchObject({
    state: 'failed',
    reason: '10 points failed',
    failed: [{ start: 90, end: 100 }],
  });
  expect(retry(lost).kind).not.toBe('refused');
  restore(leftOut, blobs(91), true);
  expect(copyOfJob(leftOut.job())).toMatchObject({ state: 'done', coveredPoints: 100 });
});

test('all points that a Master has collected fail with its state', () => {
  const pen = worked(100, { overseen: true, collects: true });
  pen.apply({ kind: 'take-master', job: jobId(1) });
  const epoch = pen.table.appliedIndex;
  pen.apply({ kind: 'fold', job: jobId(1), epoch, outputs: [0, 10], state: handleOf(200), stamp: epoch });
  restore(pen, blobs(200));
  expect(copyOfJob(pen.job())).toMatchObject({
    state: 'failed',
    failedPoints: 100,
    outputs: [],
    master: { state: null },
  });
});

test('an exactly-once job is cancelled, since its sink would reject the points', () => {
  const pen = worked(50, { options: { delivery: 'exactly-once' } });
  restore(pen, blobs(1));
  expect(copyOfJob(pen.job())).toMatchObject({ state: 'cancelled', coveredPoints: 40 });
  expect(retry(pen).kind).toBe('refused');
});

test('the at-most-once points of a lost output are uncertain, and run again only on request', () => {
  const pen = worked(50, { options: { delivery: 'at-most-once' } });
  restore(pen, blobs(1));
  const lost = { start: 0, end: 10 };
  expect(copyOfJob(pen.job())).toMatchObject({ state: 'paused', failedPoints: 0, uncertain: [lost] });
  expect([...rowStates(pen.job()).subarray(9, 11)]).toEqual([UNCERTAIN, DONE]);
  expect(retry(pen).kind).toBe('refused');
  pen.join();
  pen.control('resume');
  pen.complete(pen.grant(100));
  expect(verifyJson(pen.job())).toMatchObject({ uncertain: [[0, 10]], reexecuted: [] });
  pen.apply({ kind: 'retry-job', id: jobId(1), range: null, uncertain: true });
  pen.complete(pen.grant(100));
  expect(copyOfJob(pen.job())).toMatchObject({ state: 'done', uncertain: [], reexecuted: [lost] });
});

test('a finished at-most-once job counts the points of a lost output as uncertain, not as done', () => {
  const pen = worked(100, { options: { delivery: 'at-most-once' } });
  restore(pen, blobs(91));
  expect(progressJson(pen.job(), null)).toMatchObject({ done: 90, failed: 0, uncertain: 10 });
});

test('a failed at-most-once job that lost an output still counts as restored, so a plain retry is refused', () => {
  const pen = worked(90, { options: { delivery: 'at-most-once' } });
  const { epoch } = [...pen.job().tasks][0]!;
  pen.progress(epoch, 90, 100);
  const deferral = { service: 1, refusals: 1, mark: epoch, waitMs: 0 };
  const ending = { how: 'fail', outputs: [], epoch, cursor: 90, begun: 100, error: 'refused', deferral } as const;
  pen.apply({ kind: 'endings', endings: [ending] });
  expect(pen.job().state).toBe('failed');
  restore(pen, blobs(1));
  expect(copyOfJob(pen.job())).toMatchObject({ state: 'failed', reason: REASONS.restored });
});

test('a job is marked as lacking data only if it still refers to a missing blob', () => {
  const [lost, leftOut] = [worked(100), worked(100)];
  restore(lost, blobs(91));
  restore(leftOut, blobs(91), true);
  expect([lost.job().spec.restored, leftOut.job().spec.restored]).toEqual([
    undefined,
    { points: 0, lacksData: true, isInherited: false },
  ]);
});

test('a job with partitions is cancelled if it lacks any of their blobs', () => {
  const stepped = () => {
    const pen = keyed().cover(10, 20);
    pen.step(10);
    return pen;
  };
  const held = [...stepped().table.heldBlobs()].filter((hash) => hash !== stepped().job().spec.input?.hash);
  expect(held.length).toBeGreaterThan(1);
  for (const hash of held) {
    const pen = stepped();
    restore(pen, [hash]);
    expect(pen.job().state).toBe('cancelled');
  }
});
