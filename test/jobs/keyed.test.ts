/** The bundled job types with keyed state, and what a Partition may declare. */
import fc from 'fast-check';
import { describe, expect, test } from 'vitest';
import * as fulfilment from '../../jobs/fulfilment/index.ts';
import * as runningTotals from '../../jobs/running-totals/index.ts';
import * as windowSums from '../../jobs/window-sums/index.ts';
import { AHEAD_RUN_ROWS, advanced, NO_WATERMARK } from '../../jobs/window-sums/watermark.ts';
import { runJobType } from '../../src/client/testing/run-job-type.ts';
import { describeExports } from '../../src/jobtype/exported-type.ts';
import { partitionTypeOf, requirePartitions } from '../../src/jobtype/partition-type.ts';
import { ROUTING_LENGTH } from '../../src/state/model/partition-types.ts';

const texts = (rows: readonly object[] | null) => (rows ?? []).map((row) => Object.values(row).join(' '));

test('running-totals has a row for each occurrence of a word, whatever its case and the form of its accents', async () => {
  const input = ['They know they found it.', null, '42', 'Été e\u0301te\u0301'].map((Line) => ({ Line }));
  const { result, keys } = await runJobType(runningTotals, { input, options: { commitEvery: 1 } });
  expect(texts(result)).toEqual(['found 1', 'it 1', 'know 1', 'they 1', 'they 2', 'été 1', 'été 2']);
  expect(keys).toEqual({ found: 1, it: 1, know: 1, they: 2, été: 2 });
});

describe('fulfilment', () => {
  const event = (text: string, order: number) => {
    const [event, quantity] = text.split(' ');
    return { event, article: 'pen', order, quantity };
  };

  test('an order waits for stock, and behind earlier orders', async () => {
    const { result, keys } = await runJobType(fulfilment, {
      input: ['stock 5', 'order 3', 'ORDER 4', 'order 1', 'stock 2'].map(event),
    });
    expect(texts(result)).toEqual(['pen 1 3 shipped 2', 'pen 2 4 waits 2', 'pen 3 1 waits 2', 'pen 2 4 shipped 0']);
    expect(keys).toEqual({ pen: { stock: 0, waiting: [{ order: '3', quantity: 1 }] } });
  });

  test('an empty row is left out', async () => {
    const empty = { event: '', article: '', order: null, quantity: null };
    const { result } = await runJobType(fulfilment, { input: [event('stock 5', 0), empty, event('order 3', 2)] });
    expect(texts(result)).toEqual(['pen 2 3 shipped 2']);
  });

  test('stock never falls below zero, and all that was delivered is shipped or in stock, however rows are batched', async () => {
    const events = fc.array(fc.tuple(fc.constantFrom('stock', 'order'), fc.integer({ min: 1, max: 9 })), {
      minLength: 15,
    });
    const property = fc.asyncProperty(events, async (all) => {
      const input = all.map((one, at) => event(one.join(' '), at));
      const { result, keys } = await runJobType(fulfilment, { input });
      expect((await runJobType(fulfilment, { input, options: { commitEvery: 3 } })).result).toEqual(result);
      expect(result?.filter(({ stock }) => Number(stock) < 0)).toEqual([]);
      const sum = (rows: readonly { quantity?: unknown }[]) =>
        rows.reduce((total, row) => total + Number(row.quantity), 0);
      const stock =
        sum(input.filter((row) => row.event === 'stock')) - sum(result!.filter(({ outcome }) => outcome === 'shipped'));
      expect(keys).toMatchObject({ pen: { stock } });
    });
    await fc.assert(property, { numRuns: 15 });
  });

  test.each([
    ['stock -1', 'a whole number above 0, not -1'],
    ['order 1.5', 'a whole number above 0, not 1.5'],
    ['order many', 'has "many", which is not a number'],
    ['return 1', 'stock or order, not "return"'],
  ])('%s is refused with its cause', async (text, error) => {
    await expect(runJobType(fulfilment, { input: [event(text, 1)] })).rejects.toThrow(error);
  });
});

describe('window-sums', () => {
  const sums = async (times: readonly unknown[], metadata: object = {}, commitEvery = 100) => {
    const input = times.map((time, at) => ({ shop: 'a', time, value: 2 ** at }));
    const job = { input, metadata: { key: 'shop', seconds: 1, ...metadata }, options: { commitEvery } };
    return texts((await runJobType(windowSums, job)).result);
  };

  test.each([1, 100])('a window closes with a later row or with the input, in batches of %i', async (size) => {
    const times = [0, 999, 1_000, 500, 2_000];
    expect(await sums(times, {}, size)).toEqual([
      'a 0 1000 3 2 false',
      'a 0 1000 8 1 true',
      'a 1000 2000 4 1 false',
      'a 2000 3000 16 1 false',
    ]);
    expect((await sums(times, { graceSeconds: 1 }, size))[0]).toBe('a 0 1000 11 3 false');
  });

  test.each([[1_621_242_010.25], ['1621242010.25']])('timeUnit says what the number %j is', async (time) => {
    expect(await sums([time], { timeUnit: 's' })).toEqual(['a 1621242010000 1621242011000 1 1 false']);
    expect(await sums([time], { timeUnit: 'ms' })).toEqual(['a 1621242000 1621243000 1 1 false']);
  });

  test.each([1, 100])('a row from the future makes no other row late, in batches of %i', async (size) => {
    const bounded = (times: readonly number[]) => sums(times, { aheadSeconds: 5 }, size);
    expect(await bounded([0, 100, 9e6, 9e6, 200, 1_000, 300])).toEqual([
      'a 0 1000 19 3 false',
      'a 0 1000 64 1 true',
      'a 1000 2000 32 1 false',
      'a 9000000 9001000 12 2 false',
    ]);
    expect(await bounded([9e6, 0, 100])).toEqual(['a 0 1000 6 2 false', 'a 9000000 9001000 1 1 false']);
  });

  test('time crosses a real gap once enough consecutive rows are ahead', async () => {
    const afterGap = (rows: number) => sums([0, 0, ...new Array(rows).fill(9e6), 0], { aheadSeconds: 5 }, 7);
    expect((await afterGap(AHEAD_RUN_ROWS - 1)).join()).not.toContain('true');
    expect((await afterGap(AHEAD_RUN_ROWS)).join()).toContain('true');
  });

  test.each([
    ['alone', []],
    ['among old rows', [0]],
    ['among rows from the future', [9e12]],
  ])('the watermark catches up with the rows behind a gap, %s', (_, others) => {
    const times = Array.from({ length: 200 }, (_, at) => 9e6 + 1_000 * at);
    const rows = [0, 0, ...times.flatMap((time, at) => (at % 50 === 0 ? [...others, time] : [time]))];
    expect(rows.reduce((mark, time) => advanced(mark, time, 5_000), NO_WATERMARK).time).toBe(times.at(-1));
  });

  test('milliseconds stay times in a column that was widened to text', async () => {
    expect(await sums(['1621242010000'])).toEqual(['a 1621242010000 1621242011000 1 1 false']);
  });

  test('milliseconds are refused as seconds', async () => {
    await expect(sums([1_621_242_010_000], { timeUnit: 's' })).rejects.toThrow('looks like milliseconds');
  });

  test.each([1, 100])(
    'the watermark of the stream closes the window of a quiet key, in batches of %i',
    async (size) => {
      const input = [0, 0, 9e6, 1_000].map((time, at) => ({ key: at === 0 ? 'quiet' : `busy ${at}`, time, value: 1 }));
      const open = async (metadata: object) => {
        const job = { input, metadata: { seconds: 1, ...metadata }, options: { commitEvery: size } };
        return Object.keys((await runJobType(windowSums, job)).keys ?? {}).sort();
      };
      expect(await open({})).toContain('quiet');
      expect(await open({ watermark: 'stream' })).toEqual(['busy 2']);
      expect(await open({ watermark: 'stream', aheadSeconds: 5 })).toEqual(['busy 2', 'busy 3']);
    },
  );

  test('the usual spellings of a time are the same time', async () => {
    const times = ['2031-05-07T09:30:00Z', '2031-05-07 09:30', '2031/5/7 11:30:00.5+02:00', ' 7.5.2031 9:30:00 UTC'];
    const start = Date.UTC(2031, 4, 7, 9, 30);
    expect(await sums(times)).toEqual([`a ${start} ${start + 1_000} 15 4 false`]);
  });

  test.each([
    ['05/07/2031', 'whether day or month comes first'],
    ['2031-02-30', 'is not valid'],
    ['2031-05-07 9:30 PM', 'is not valid'],
    ['', 'is not valid'],
    [47_985.375, 'the day number of a spreadsheet'],
    [1_621_242_010.25, 'looks like seconds since 1970'],
    [1_621_242_010, 'looks like seconds since 1970'],
    [1_621_242_010_000_000, 'looks like microseconds'],
  ])('the time "%s" is refused', async (time, error) => {
    await expect(sums([time])).rejects.toThrow(error);
  });
});

describe('a Partition', () => {
  const declared = (statics: object) =>
    Object.assign(
      class Counts {
        apply() {}
      },
      { key: 'user' },
      statics,
    );

  test('with another partitionOf does not fit a job, unless it only accepts more keys', () => {
    const byLength = (key: string) => key.length % 64;
    const strict = (key: string) => (/\d/.test(key) ? -1 : byLength(key));
    const job = { partitions: 64, routing: describeExports({ type: declared({ partitionOf: strict }) }).routing ?? '' };
    const check = (statics: object) => () => requirePartitions(partitionTypeOf({ type: declared(statics) }), job);
    expect(job.routing).toHaveLength(ROUTING_LENGTH);
    expect(check({ partitionOf: byLength })).not.toThrow();
    expect(check({ partitionOf: () => 1 })).toThrow('partitionOf has changed');
    expect(check({})).toThrow('partitionOf has changed');
  });

  test('has 64 partitions and a wide window by default, and a class without a key is none', () => {
    expect(describeExports({ type: declared({}) })).toMatchObject({ partitions: 64, commitEvery: 10_000 });
    const helper = declared({ key: undefined });
    expect(describeExports({ helper, client: runningTotals.Words })).toMatchObject({
      partitions: null,
      commitEvery: null,
    });
  });

  test.each([
    [{ type: declared({ partitions: 1_025 }) }, 'an integer from 1 to 1024'],
    [{ type: declared({ partitionOf: () => 64 }) }, 'partitionOf("ann") is 64, and must be from 0 to 63'],
    [{ type: declared({ key: 'id' }) }, 'the rows have no column "id", but user: utf8'],
    [{ type: declared({ key: 'note' }) }, 'a row has no value for the key "note"'],
    [{ type: declared({}), other: declared({}) }, 'keep one in this folder'],
    [
      {
        type: declared({}),
        master: class {
          collect() {}
        },
      },
      'emitted rows can go to one of them',
    ],
  ])('that cannot work says why: %#', async (module, error) => {
    await expect(runJobType(module, { input: [{ user: 'ann', note: null }] })).rejects.toThrow(error);
  });
});
