/** Outputs of a job over a stream become fewer, and keep their rows. */
import { expect, test } from 'vitest';
import { nextOutputMerge } from '../../../src/state/job/output-merge-plan.ts';
import { MERGED_MIN } from '../../../src/state/streams/merge-plan.ts';
import type { SpecChanges } from '../fixtures.ts';
import { codeOf, JOB, KeyedPen } from './pen.ts';

function overStream(changes: SpecChanges = {}): KeyedPen {
  const pen = new KeyedPen();
  pen.join();
  pen.append(100);
  pen.work(0, { options: { maxAttempts: 1 }, ...changes });
  return pen;
}

function merge(pen: KeyedPen, start: number, end: number, handle = pen.blob(10)): string {
  return codeOf(pen.apply({ kind: 'merge-outputs', job: JOB, start, end, handle, stamp: 1 }));
}

test('one output replaces its neighbours, whose blobs are released', () => {
  const pen = overStream().cover(10, 10, 10, 10);
  const [before, handle] = [pen.job().outputs, pen.blob(10)];
  merge(pen, 10, 30, handle);
  expect(pen.restored().job(JOB)?.outputs).toEqual([before[0], { start: 10, end: 30, handle }, before[3]]);
  expect(before.map((output) => pen.table.isHeld(output.handle.hash))).toEqual([true, false, false, true]);
  expect(merge(pen, 10, 30, handle)).toBe('WRONG_STATE');
});

test('a merge with other borders, rows or columns is refused, and so is a blob that may be deleted', () => {
  const pen = overStream().cover(10, 10, 10);
  expect(merge(pen, 5, 30)).toBe('WRONG_STATE');
  expect(merge(pen, 0, 15)).toBe('WRONG_STATE');
  expect(merge(pen, 0, 20, pen.blob(9))).toBe('WRONG_STATE');
  expect(merge(pen, 0, 20, pen.blob(10, 'f'.repeat(16)))).toBe('WRONG_STATE');
  const handle = pen.blob(10);
  pen.apply({ kind: 'condemn', hashes: [handle.hash] });
  expect(merge(pen, 0, 20, handle)).toBe('BLOB_CONDEMNED');
  expect(pen.job().outputs).toHaveLength(3);
});

test.each([{ partitions: 2 }, { overseen: true, collects: true }])(
  'the outputs of a job with %j are not merged',
  (changes) => {
    expect(merge(overStream(changes).cover(10, 10), 0, 20)).toBe('WRONG_STATE');
  },
);

test('no merge spans a failed point, whose retry adds an output', () => {
  const pen = overStream()
    .cover(1)
    .failPoint()
    .cover(...Array(MERGED_MIN + 1).fill(1));
  expect(merge(pen, 0, 3)).toBe('WRONG_STATE');
  expect(nextOutputMerge(pen.job(), 1)).toEqual(pen.job().outputs.slice(2));
});

test('few outputs stay as they are', () => {
  const job = overStream()
    .cover(...Array(MERGED_MIN).fill(1))
    .job();
  expect(nextOutputMerge(job)).toBeNull();
  expect(nextOutputMerge(job, MERGED_MIN)).toEqual(job.outputs);
});
