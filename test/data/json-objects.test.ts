/** Objects that are stored as JSON text reach Masters and Partitions as objects. */
import { type RecordBatch, Table } from 'apache-arrow';
import { expect, test } from 'vitest';
import { arrayOf } from '../../src/client/whole-reads.ts';
import { plainBatch } from '../../src/data/arrow/plain-columns.ts';
import { rowsOfPartitions, withPartitions } from '../../src/data/keyed/routing.ts';
import { withObjects } from '../../src/data/rows/json-objects.ts';
import { PlainRows } from '../../src/data/rows/plain-rows.ts';
import { batchesOfRows } from '../../src/data/rows/row-batches.ts';
import { eachBatch } from '../../src/worker/jobhost/masters/master-batches.ts';
import { restoreChecked } from '../../src/worker/jobhost/masters/restore-check.ts';

const WORDS = ['size', 'constructor', '__proto__', 'a "b"', ...Array.from({ length: 300 }, (_, at) => `w${at}`)];
const COUNTS = Object.fromEntries(WORDS.map((word, at) => [word, at]));

const stored = (rows: object[]): RecordBatch => [...batchesOfRows(() => [new PlainRows(rows)])][0]!;

test.each([
  ['no', {}],
  ['many', COUNTS],
])('an object with %s keys can be read like a struct, and parsed like its text', (_name, counts) => {
  const batch = withObjects(stored([{ counts: null }, { counts, deep: { list: [counts] } }]));
  expect(batch.get(0)?.['counts']).toBeNull();
  const values = [
    batch.slice(1).get(0)?.['counts'],
    batch.getChild('counts')?.toArray()[1],
    new Table([batch]).get(1)?.['deep'].list.get(0),
    withObjects(plainBatch(batch)).get(1)?.['counts'],
  ];
  for (const value of values) {
    for (const object of [value, value.toJSON(), JSON.parse(value), Object.fromEntries(value)])
      expect(Object.entries(object)).toEqual(Object.entries(counts));
  }
});

test('a string that looks like JSON stays a string beside objects, also in a partition', () => {
  const values = [{ a: [1] }, [2], '{"a":1}', '"quoted"', '[open', ' {}', '5'];
  const output = stored(values.map((value, at) => ({ key: at === 0 ? 1 : '[1]', value })));
  const [, routed] = [...rowsOfPartitions(withPartitions(output, { key: 'key', partitionOf: () => 0 }), [0])][0]!;
  expect(routed.get(1)?.['key']).toBe('[1]');
  for (const batch of [output, routed])
    expect(JSON.stringify(Array.from(withObjects(batch), (row) => row['value']))).toBe(JSON.stringify(values));
});

test('a dictionary in a state is restored, and its loss is noticed', async () => {
  const saved = await arrayOf(eachBatch({ counts: COUNTS }, { use: 'state' }));
  let counts = {};
  const state = () => [{ counts }];
  expect(await restoreChecked({ master: { state, restore() {} }, isPlain: false }, saved)).toContain('missing or NaN');
  const restore = ([batch]: readonly RecordBatch[]): void => {
    counts = batch?.get(0)?.['counts'];
  };
  expect(await restoreChecked({ master: { state, restore }, isPlain: false }, saved)).toBeNull();
  expect(Object.entries(counts)).toEqual(Object.entries(COUNTS));
});

test('a number in a pair stays a number, and a text stays a text, in collect and in restore', async () => {
  const pairs = Object.entries({ 5: 2.5, a: 1, true: false, null: 3, ' 7': 4 });
  const [saved] = await arrayOf(eachBatch({ pairs }, { use: 'state' }));
  for (const batch of [stored([{ pairs }]), saved!]) {
    const read: Iterable<Iterable<unknown>> = withObjects(batch).get(0)?.['pairs'];
    expect(Array.from(read, (pair) => [...pair])).toEqual(pairs);
  }
});
