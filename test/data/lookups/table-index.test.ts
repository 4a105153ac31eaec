/** `task.lookup` finds what a plain loop over `task.table` finds. */
import { tableFromArrays } from 'apache-arrow';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { runJobType } from '../../../src/client/testing/run-job-type.ts';
import { lookupOf } from '../../../src/data/lookups/table-index.ts';
import { exactBatches } from '../../../src/data/rows/exact-batches.ts';
import { PlainRows } from '../../../src/data/rows/plain-rows.ts';
import { batchesOfRows } from '../../../src/data/rows/row-batches.ts';
import { spelledDate } from '../../../src/data/rows/tagged-json.ts';
import type { Lookup, TaskContext } from '../../../src/index.ts';

/** @param sizes the row counts of the batches */
function indexOf(rows: readonly object[], sizes = [rows.length]): Lookup {
  let end = 0;
  const parts = [...sizes, rows.length].map((size) => {
    end += size;
    return rows.slice(end - size, end);
  });
  const batches = parts.flatMap((part) => [...batchesOfRows(() => [new PlainRows(part, 'originals')])]);
  return lookupOf(batches, 't', 'key');
}

const small = fc.integer({ min: -20, max: 20 });
const KEYS: fc.Arbitrary<unknown>[] = [
  small,
  fc.integer({ min: -500, max: 500 }),
  fc.oneof(small, small.map(BigInt), fc.constantFrom(-0, 0.5, 2 ** 53, 2n ** 53n, 2n ** 53n + 1n, 10n ** 400n)),
  fc.oneof(fc.string({ maxLength: 2 }), fc.constantFrom('é', '😀', '\ud800', '__proto__')),
  small.map((ms) => new Date(ms)),
  fc.uint8Array({ maxLength: 1, max: 9 }).map((bytes) => Buffer.from(bytes)),
  fc.boolean(),
];

function isSame(one: unknown, other: unknown): boolean {
  if (Buffer.isBuffer(one) && Buffer.isBuffer(other)) return one.equals(other);
  if (one === null || one === undefined || other === null || other === undefined) return false;
  return (one as number) <= (other as number) && (one as number) >= (other as number);
}

test('all() finds the rows that a loop finds, as they were and in their order, whatever the batches are', () => {
  const cases = fc.constantFrom(...KEYS).chain((key) =>
    fc.record({
      rows: fc.array(
        fc.record(
          { key: fc.option(key), more: fc.oneof(small, fc.bigInt(), fc.constant(new Set([1]))) },
          { requiredKeys: ['key'], noNullPrototype: true },
        ),
        { maxLength: 700, size: 'max' },
      ),
      sizes: fc.array(fc.nat(300), { maxLength: 5 }),
      keys: fc.array(fc.option(key), { minLength: 10 }),
    }),
  );
  fc.assert(
    fc.property(cases, ({ rows, sizes, keys }) => {
      const { all } = indexOf(rows, sizes);
      for (const key of keys) expect(all(key)).toEqual(rows.filter((row) => isSame(row.key, key)));
    }),
    { seed: 138, numRuns: 60 },
  );
});

test('get() returns a new row, and throws only for a key that several rows have', () => {
  const index = indexOf([{ key: 1, tags: ['a'] }, { key: 2 }, { key: 2n }, { key: null }, { key: null }]);
  (index.get(1)!.tags as string[]).push('b');
  expect(index.get(1n)).toEqual({ key: 1, tags: ['a'] });
  expect([3, null, undefined, Number.NaN].map(index.get)).toEqual([undefined, undefined, undefined, undefined]);
  expect(() => index.get(2)).toThrow('column "key" of the table "t" has 2 in several rows');
});

test('text against numbers throws instead of finding nothing', () => {
  expect(() => indexOf([{ key: 1234 }]).get('01234')).toThrow("has numbers, so the key '01234' finds nothing");
  expect(() => indexOf([{ key: '01234' }]).all(1234)).toThrow('has text, so the key 1234 finds nothing');
  expect(() => indexOf([{ key: '1970-01-01' }]).get(new Date(0))).toThrow('has text');
  expect(indexOf([{ key: '01234' }]).get('01234')).toEqual({ key: '01234' });
  expect(indexOf([{ key: null }]).get('01234')).toBeUndefined();
});

test('in a column of text and numbers, a key throws only if it is there in the other type', () => {
  const index = indexOf([{ key: 7 }, { key: 'A1' }, { key: '8' }]);
  expect([7, 'A1', '8', 9, '9', 'B2'].map((key) => index.all(key).length)).toEqual([1, 1, 1, 0, 0, 0]);
  expect(() => index.get('7')).toThrow("has 7, so the key '7' finds nothing");
  expect(() => index.get(8)).toThrow("has '8', so the key 8 finds nothing");
});

test('among dense integers, only an equal number or bigint finds a row', () => {
  const index = indexOf([-1, 0, 2].map((key) => ({ key })));
  expect([-2, -1, -0, 0.5, 1, 2n, 3, 2n ** 70n].map((key) => index.all(key).length)).toEqual([0, 1, 1, 0, 0, 1, 0, 0]);
  expect(() => index.get(new Date(2))).toThrow('has numbers');
});

test('times that differ by microseconds are different keys', () => {
  const at = (digits: string) => spelledDate(1, `1970-01-01T00:00:00.001${digits}Z`);
  const index = indexOf(['000', '002'].map((digits) => ({ key: at(digits), digits })));
  expect([new Date(1), at('002'), at('003')].map((key) => index.get(key)?.digits)).toEqual(['000', '002', undefined]);
});

test('a result as a table gives its rows as they were emitted', () => {
  const rows = [{ key: 'a', count: 1n }, { key: 2 }];
  const index = lookupOf([...exactBatches(() => [new PlainRows(rows, 'result')])], 't', 'key');
  expect(['a', 2].map(index.get)).toStrictEqual(rows);
});

test('a missing column and a key that is an object are refused, but an empty table finds nothing', () => {
  expect(() => indexOf([{ id: 1, name: 'a' }])).toThrow('the table "t" has no column "key": it has id, name');
  expect(() => indexOf([{ key: [1] }])).toThrow('has [ 1 ], but a key is text');
  expect(() => indexOf([{ key: 1 }]).get({ key: 1 })).toThrow('is { key: 1 }, but a key is text');
  expect(indexOf([]).get(1)).toBeUndefined();
});

test.each([false, true])(
  'the calls of a job share one index, and each job has its own (arrowValues: %s)',
  async (arrowValues) => {
    const seen = new Set<Lookup>();
    let calls = 0;
    class Client {
      static readonly arrowValues = arrowValues;
      async work(task: TaskContext): Promise<void> {
        const prices = await task.lookup('prices', 'id');
        seen.add(prices);
        calls++;
        for await (const point of task.points()) await task.emit({ cents: prices.get(point % 2)?.cents });
      }
    }
    class Master {
      broadcastTables() {
        return { prices: 'prices' };
      }
    }
    for (const cents of [5, 6]) {
      const prices = tableFromArrays({ id: BigInt64Array.of(0n, 1n), cents: [cents, 2 * cents] });
      const { rows } = await runJobType({ Client, Master }, { end: 4, datasets: { prices } });
      expect(rows.map((row) => row.cents)).toEqual([cents, 2 * cents, cents, 2 * cents]);
    }
    expect(calls).toBeGreaterThan(2);
    expect(seen.size).toBe(2);
  },
);
