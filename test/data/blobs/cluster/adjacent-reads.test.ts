/** Ranges of a blob that follow each other are one read of the store, whatever their order and size. */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { BLOB_PIECE_BYTES as PIECE } from '../../../../src/base/limits.ts';
import { AdjacentReads } from '../../../../src/data/blobs/adjacent-reads.ts';
import { chunksOf, content, gather } from '../store/content.ts';

const BLOB = content(5, 5 * PIECE + 123);

function countedBlob() {
  const counts = { opened: 0, closed: 0, bytes: 0 };
  const blob = {
    bytes: BLOB.length,
    async *read({ start, end } = { start: 0, end: BLOB.length }) {
      counts.opened++;
      try {
        for await (const chunk of chunksOf(BLOB.subarray(start, end))) {
          counts.bytes += chunk.length;
          yield chunk;
        }
      } finally {
        counts.closed++;
      }
    },
  };
  return { blob, counts };
}

test('any ranges in any order have their bytes, and every read is closed', async () => {
  const position = fc.integer({ min: 0, max: BLOB.length });
  await fc.assert(
    fc.asyncProperty(fc.array(fc.tuple(position, position), { maxLength: 6 }), async (ranges) => {
      const { blob, counts } = countedBlob();
      const reads = new AdjacentReads(blob);
      for (const [one, other] of ranges) {
        const [start, end] = [Math.min(one, other), Math.max(one, other)];
        expect(BLOB.subarray(start, end).equals(await gather(reads.read(start, end)))).toBe(true);
      }
      await reads.close();
      expect(counts.closed).toBe(counts.opened);
    }),
    { numRuns: 30, seed: 1 },
  );
});

test('a blob that is read in many ranges is opened a few times and read once', async () => {
  const { blob, counts } = countedBlob();
  const reads = new AdjacentReads(blob);
  const step = 50_000;
  for (let at = 0; at < BLOB.length; at += step) await gather(reads.read(at, Math.min(BLOB.length, at + step)));
  await reads.close();
  expect(counts.opened).toBeLessThan(5);
  expect(counts.bytes).toBe(BLOB.length);
});

test('a single range is not read ahead beyond its piece', async () => {
  const { blob, counts } = countedBlob();
  const reads = new AdjacentReads(blob);
  await gather(reads.read(10, 20));
  await reads.close();
  expect(counts.bytes).toBeLessThanOrEqual(PIECE);
});
