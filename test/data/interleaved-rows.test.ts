import { tableFromArrays } from 'apache-arrow';
import { expect, test } from 'vitest';
import { createPrng, type Prng } from '../../src/base/prng.ts';
import { interleavedRows, type PlacedRows } from '../../src/data/blobs/interleaved-rows.ts';

/** The value of a row is ten times its point, plus its number among the rows of that point. */
async function* streamOf(prng: Prng, values: readonly number[]): AsyncGenerator<PlacedRows, undefined> {
  for (let from = 0; from < values.length; ) {
    const part = values.slice(from, from + prng.integer(1, 20));
    from += part.length;
    const [batch] = tableFromArrays({ value: Int32Array.from(part) }).batches;
    yield { batch: batch!, points: Float64Array.from(part, (value) => Math.floor(value / 10)) };
  }
}

test.each([0, 0.05, 0.5, 0.95, 1])(
  'rows come in the order of their points, with a share of %f in one stream',
  async (share) => {
    const prng = createPrng(7);
    const [left, right]: [number[], number[]] = [[], []];
    for (let point = 0; point < 300; point++) {
      const values = Array.from({ length: prng.integer(0, 4) }, (_, row) => 10 * point + row);
      (prng.chance(share) ? left : right).push(...values);
    }
    const merged: number[] = [];
    for await (const batch of interleavedRows(streamOf(prng, left), streamOf(prng, right))) {
      merged.push(...batch.getChildAt(0)!);
    }
    expect(merged).toEqual([...left, ...right].sort((one, other) => one - other));
  },
);
