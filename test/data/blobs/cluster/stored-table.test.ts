/** The batches of a stored table that follow each other share the reads of the store. */
import { tableFromArrays } from 'apache-arrow';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { BLOB_PIECE_BYTES as PIECE } from '../../../../src/base/limits.ts';
import { FIRST_READ_BYTES, writeArrowFile } from '../../../../src/data/arrow/arrow-file.ts';
import { bytesOf, sourceOf } from '../../../../src/data/arrow/sources.ts';
import { arrowFileOf } from '../../../../src/data/blobs/stored-table.ts';
import { chunksOf } from '../store/content.ts';

const VALUES = new Float64Array(1.5 * PIECE).map((_, at) => at);
const BLOB = await bytesOf(writeArrowFile(sourceOf(...tableFromArrays({ value: VALUES }).batches)));

async function countedFile() {
  const counts = { opened: 0, closed: 0, bytes: 0 };
  const file = await arrowFileOf({
    bytes: BLOB.length,
    async *read({ start, end } = { start: 0, end: BLOB.length }) {
      counts.opened++;
      counts.bytes += end - start;
      try {
        yield* chunksOf(BLOB.subarray(start, end));
      } finally {
        counts.closed++;
      }
    },
  });
  return { file, counts };
}

test('any ranges in any order have their rows, and every read is closed', async () => {
  const { file, counts } = await countedFile();
  const row = fc.integer({ min: 0, max: VALUES.length });
  await fc.assert(
    fc.asyncProperty(row, row, async (one, other) => {
      let next = Math.min(one, other);
      for await (const batch of file.batches(next, Math.max(one, other))) {
        const values: Float64Array = batch.getChildAt(0)!.toArray();
        expect(values.every((value) => value === next++)).toBe(true);
      }
      expect(next).toBe(Math.max(one, other));
      expect(counts.closed).toBe(counts.opened);
    }),
    { numRuns: 30, seed: 1 },
  );
});

test('a table of many batches is opened a few times and read once', async () => {
  const { file, counts } = await countedFile();
  for await (const _ of file.batches());
  expect(counts.opened).toBeLessThan(5);
  expect(counts.bytes).toBeLessThanOrEqual(BLOB.length + FIRST_READ_BYTES);
});

test('a few rows are not read ahead, and a reader that stops early has requested a few pieces', async () => {
  const { file, counts } = await countedFile();
  for await (const _ of file.batches(10, 20));
  expect(counts.bytes).toBeLessThanOrEqual(PIECE);
  for await (const _ of file.batches()) break;
  expect(counts.bytes).toBeLessThanOrEqual(6 * PIECE);
  expect(counts.closed).toBe(counts.opened);
});
