/**
 * Job type trades: split at any points and with a Master that is replaced, the job gives the same turnover as one loop.
 */
import { expect, test } from 'vitest';
import { Trades, Turnover } from '../../jobs/trades/index.ts';
import { batchesOf, emittedBy, rowsIn, splitAt } from './memory-task.ts';
import { naiveTurnover } from './naive-turnover.ts';

const SEED = 7;
const SECONDS = 150;

test('the turnover equals that of one loop, with a new Master after every output', async () => {
  let master = new Turnover();
  for (const range of splitAt(0, SECONDS, 1, 59, 60, 100)) {
    for (const batch of await emittedBy(Trades, { ...range, metadata: { seed: SEED } })) await master.collect(batch);
    const successor = new Turnover();
    await successor.restore(await batchesOf(master.state()));
    master = successor;
  }
  const result = rowsIn(await batchesOf(master.finish()))
    .map(({ window_start: start, product, region, orders, pieces, euro_cents: euroCents, largest }) => ({
      windowStart: Number(start),
      product,
      region,
      orders: Number(orders),
      pieces: Number(pieces),
      euroCents,
      largest,
    }))
    .sort((one, other) => one.windowStart - other.windowStart || (textOf(one) < textOf(other) ? -1 : 1));
  expect(result).toEqual(naiveTurnover(SEED, 0, SECONDS));
});

test('a job without orders has a result without rows', async () => {
  expect(rowsIn(await batchesOf(new Turnover().finish()))).toEqual([]);
});

function textOf({ product, region }: { readonly product: unknown; readonly region: unknown }): string {
  return `${product}/${region}`;
}
