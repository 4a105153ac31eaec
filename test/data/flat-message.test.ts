/** Flat batches are encoded without apache-arrow, and with its bytes. */
import fc from 'fast-check';
import { afterEach, expect, test, vi } from 'vitest';
import { writeArrowFile } from '../../src/data/arrow/arrow-file.ts';
import { writeArrowStream } from '../../src/data/arrow/arrow-stream.ts';
import { flatMessage } from '../../src/data/arrow/flat-message.ts';
import { batchesOf, bytesOfAll, LEAVES, SEED, tables } from './arbitrary.ts';

vi.mock('../../src/data/arrow/flat-message.ts', { spy: true });
afterEach(() => vi.mocked(flatMessage).mockReset());

const someLeaves = fc.subarray(Object.entries(LEAVES), { minLength: 1, maxLength: 3 });
const flatTables = someLeaves.chain((kinds) => tables(Object.fromEntries(kinds), { minRows: 1, maxRows: 70 }));

test.each([writeArrowStream, writeArrowFile])('%o has the bytes of apache-arrow', async (write) => {
  let flatCount = 0;
  const property = fc.asyncProperty(flatTables, fc.nat(9), async ({ batch }, cut) => {
    const bytes = (): Promise<Uint8Array> =>
      bytesOfAll(write(batchesOf(batch, batch.slice(0, cut), batch.slice(Math.min(cut, batch.numRows)), batch)));
    vi.mocked(flatMessage).mockReturnValue(null);
    const expected = await bytes();
    vi.mocked(flatMessage).mockReset();
    expect(Buffer.from(await bytes()).toString('hex')).toBe(Buffer.from(expected).toString('hex'));
    if (flatMessage(batch) !== null) flatCount++;
  });
  await fc.assert(property, { seed: SEED, numRuns: 200 });
  expect(flatCount).toBeGreaterThan(50);
});
