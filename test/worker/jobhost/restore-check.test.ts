import { type RecordBatch, tableFromArrays } from 'apache-arrow';
import { expect, test } from 'vitest';
import { PolarisError } from '../../../src/base/errors.ts';
import { arrayOf } from '../../../src/client/whole-reads.ts';
import type { Batches } from '../../../src/jobtype/master.ts';
import { eachBatch } from '../../../src/worker/jobhost/masters/master-batches.ts';
import { stateOf } from '../../../src/worker/jobhost/masters/master-state.ts';
import { restoreChecked } from '../../../src/worker/jobhost/masters/restore-check.ts';

async function differenceOf(saved: unknown, state: () => unknown) {
  return restoreChecked(
    { master: { restore() {}, state: state as () => Batches }, isPlain: false },
    await arrayOf(eachBatch(saved, { use: 'state' })),
  );
}

const A = { word: 'a', count: 1 };
const B = { word: 'b', count: 3 };

test.each([
  ['undefined', { sum: 5 }, { sum: undefined }, '"sum" is'],
  ['NaN', { n: 1, sum: 5 }, { n: 1, sum: Number.NaN }, '"sum" is'],
  ['null in a table', tableFromArrays({ sum: [5] }), tableFromArrays({ sum: [null] }), '"sum" is'],
  ['no state at all', [A], undefined, '"word" is'],
  ['no rows', [A, B], [], '2 of the 2 values of "word" are'],
  ['only the first row', [A, B], [A], '1 of the 2 values of "word" are'],
  ['an empty list', { hits: [1, 2] }, { hits: [] }, '2 of the 2 values of "hits" are'],
  ['NaN in an object', { best: { x: 1, y: 2 } }, { best: { x: 1, y: Number.NaN } }, '"best.y" is'],
])('a state that comes back as %s is a loss', async (_, saved, restored, what) => {
  const text = expect.stringContaining(`after restore(), ${what} missing or NaN`);
  expect(await differenceOf(saved, () => restored)).toEqual(text);
});

test('a full disk fails the check, and is no difference', async () => {
  const full = new PolarisError('BLOB_STORE_FULL');
  await expect(differenceOf([A], () => Promise.reject(full))).rejects.toBe(full);
});

test.each([
  ['in another order', [A, B], [B, A]],
  ['with the nulls and NaN that it had', { min: null, mean: Number.NaN }, { min: null, mean: Number.NaN }],
  ['with a date as milliseconds', { at: new Date(5_000) }, { at: 5_000 }],
  ['with a number as a bigint', { n: 5 }, { n: 5n }],
  ['with a further column', { n: 5 }, { n: 5, m: 1 }],
])('a state that comes back %s is the same', async (_, saved, restored) => {
  expect(await differenceOf(saved, () => restored)).toBeNull();
});

test.each([
  ['holds the time in milliseconds', () => ({ n: 5, at: Date.now() })],
  ['holds the time in seconds', () => ({ n: 5, at: Math.floor(Date.now() / 1_000) })],
  ['holds the time as a date', () => ({ n: 5, at: new Date() })],
  ['holds the time as text', () => ({ n: 5, at: new Date().toISOString() })],
  ['cannot be read before the next batch', () => JSON.parse('')],
])('a state that %s has no difference', async (_, state) => {
  expect(await differenceOf({ n: 5, at: 1 }, state)).toBeNull();
});

test.each([
  ['has reset its sum beside the time', { n: 5, at: 1 }, () => ({ n: 0, at: Date.now() }), 'n'],
  ['has merged its rows', [A, A, B], () => [{ word: 'a', count: 2 }, B], 'word'],
  ['has removed duplicates', [A, A, B], () => [A, B], 'word'],
])('a state that %s has other values', async (_, saved, state, column) => {
  expect(await differenceOf(saved, state)).toContain(`other values of "${column}"`);
});

type Counts = Record<string, unknown>;

async function plainDifferenceOf<T>(saved: T, restore: (saved: T) => unknown) {
  let value: unknown = saved;
  const master = {
    state: () => value as Batches,
    restore(given: unknown) {
      value = restore(given as T);
    },
  };
  const called = { master, isPlain: true };
  return restoreChecked(called, await stateOf(called));
}

const groupsOf = (...sums: number[]) => ({ groups: new Map(sums.map((sum, at) => [`k${at}`, { sum, count: 1 }])) });

test.each<[string, unknown, unknown, string | null]>([
  ['a Map in another order', groupsOf(1, 2), { groups: new Map([...groupsOf(1, 2).groups].reverse()) }, null],
  ['an array for a typed array', { bins: Int32Array.of(1, 2) }, { bins: [1, 2] }, null],
  ['copies of a shared object', [A, A], [{ ...A }, { ...A }], null],
  ['an empty Map', groupsOf(1, 2), groupsOf(), '2 of the 2 values of "groups" are missing'],
  ['NaN in a Map', groupsOf(1, 2), groupsOf(1, Number.NaN), '1 of the 2 values of "groups.sum" are missing'],
  ['a row without one of its keys', [A, A], [A, { word: 'a' }], '1 of the 2 values of "count" are missing'],
  ['no number', 5, undefined, '"the state" is missing'],
  ['a function', { sum: 5 }, { sum() {} }, '"sum" is missing'],
  ['other values with the same sum', groupsOf(1, 4), groupsOf(2, 3), 'other values of "groups.sum"'],
])('a plain state that comes back with %s is judged by its values', async (_, saved, restored, text) => {
  const expected = text && expect.stringContaining(text);
  expect(await plainDifferenceOf(saved, () => restored)).toEqual(expected);
});

test.each<[string, (counts: Counts) => unknown, string | null]>([
  ['reverses the keys', (counts) => Object.fromEntries(Object.entries(counts).reverse()), null],
  ['adds a key', (counts) => ({ more: { n: 1 }, ...counts }), null],
  ['drops an early key', ({ k0: _, ...counts }) => counts, '"counts.k0.n" is missing'],
  ['drops a late key', ({ k999: _, ...counts }) => counts, 'some keys of "counts" are missing'],
  ['renames a late key', ({ k999, ...counts }) => ({ ...counts, other: k999 }), 'are missing'],
  [
    'swaps two late values',
    (counts) => ({ ...counts, k998: { n: 999 }, k999: { n: 998 } }),
    'other values of "counts"',
  ],
])('a restore that %s of a large dictionary is judged like one of a small object', async (_, change, text) => {
  const counts = Object.fromEntries(Array.from({ length: 1_000 }, (_, n) => [`k${n}`, { n }]));
  const expected = text && expect.stringContaining(text);
  expect(await plainDifferenceOf({ counts }, (saved) => ({ counts: change(saved.counts) }))).toEqual(expected);
});

test('a Master that no longer has plain values gets the rows of its state as batches', async () => {
  const saved = await stateOf({ master: { state: () => [A, B] }, isPlain: true });
  let rows: object[] = [];
  const restore = (batches: unknown) => {
    rows = (batches as RecordBatch[])[0]!.toArray().map((row) => row.toJSON());
  };
  expect(await restoreChecked({ master: { restore, state: () => rows }, isPlain: false }, saved)).toBeNull();
  expect(rows).toEqual([A, B]);
});
