/** Tasks that follow each other through an input share the reads of its batches. */
import { Int32, Table, vectorFromArray } from 'apache-arrow';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { writeArrowFile } from '../../../../src/data/arrow/arrow-file.ts';
import { readArrowStream } from '../../../../src/data/arrow/arrow-stream.ts';
import { bytesOf, sourceOf } from '../../../../src/data/arrow/sources.ts';
import type { ReplicatedBlobStore } from '../../../../src/data/blobs/replicated-blob-store.ts';
import { createTaskBlobs } from '../../../../src/data/blobs/task-blobs.ts';

const ROWS = 30;
const numbers = (start: number, end: number) => Array.from({ length: end - start }, (_, at) => start + at);

/** The input has three batches, and row p has the value p. */
async function openInput() {
  const batches = [0, 10, 20].flatMap(
    (start) => new Table({ value: vectorFromArray(numbers(start, start + 10), new Int32()) }).batches,
  );
  const file = await bytesOf(writeArrowFile(sourceOf(...batches)));
  const handle = { hash: 'a'.repeat(64), bytes: file.length, rows: ROWS, schema: 'b'.repeat(64) };
  const counts = { opened: 0 };
  const open: ReplicatedBlobStore['open'] = async () => {
    counts.opened++;
    return { bytes: file.length, read: (range) => sourceOf(file.subarray(range?.start, range?.end)) };
  };
  const blobs = createTaskBlobs({ open, store: () => Promise.reject(new Error('nothing is stored')) });
  const read = async (start: number, end: number): Promise<number[]> => {
    const values: number[] = [];
    const stream = blobs.rows([{ handle, start, end }], new AbortController().signal);
    for await (const batch of readArrowStream(stream)) values.push(...batch.getChildAt(0)!);
    return values;
  };
  return { read, counts };
}

test('tasks of scattered rows open their input once for each batch', async () => {
  const { read, counts } = await openInput();
  for (let row = 0; row < ROWS; row += 3) expect(await read(row, row + 1)).toEqual([row]);
  expect(counts.opened).toBe(3);
});

test('any ranges in any order have their rows, and none reaches beyond the blob', async () => {
  const { read } = await openInput();
  const row = fc.integer({ min: 0, max: ROWS });
  await fc.assert(
    fc.asyncProperty(row, row, async (one, other) => {
      const [start, end] = [Math.min(one, other), Math.max(one, other)];
      expect(await read(start, end)).toEqual(numbers(start, end));
    }),
  );
  await read(ROWS - 2, ROWS - 1);
  await expect(read(ROWS - 1, ROWS + 1)).rejects.toMatchObject({ code: 'BAD_DATA' });
});
