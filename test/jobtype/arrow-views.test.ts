/** What job code with `arrowValues` can do with the rows, lists, batches and tables of Arrow. */
import {
  Field,
  Float64,
  Map_,
  type RecordBatch,
  Struct,
  Table,
  tableFromArrays,
  Utf8,
  vectorFromArray,
} from 'apache-arrow';
import { expect, test } from 'vitest';
import { PlainRows } from '../../src/data/rows/plain-rows.ts';
import { batchesOfRows } from '../../src/data/rows/row-batches.ts';
import { viewOf } from '../../src/worker/jobhost/masters/collect-call.ts';
import { batchesIn } from '../../src/worker/jobhost/thread/data/plain-batches.ts';

// biome-ignore lint/suspicious/noExplicitAny: job code in JavaScript has no types
type Loose = any;

function batchOf(...rows: object[]): Loose {
  return viewOf([...batchesOfRows(() => [new PlainRows(rows)])][0]!);
}

const ROW = { n: 1, text: 'ok', none: null, flag: true, at: new Date(5), list: [1, 2], object: { city: 'Ulm' } };

test('a batch, a table and their slices have the length and the indexes of their rows', () => {
  const batch: RecordBatch = batchOf({ n: 0 }, { n: 1 }, { n: 2 });
  for (const rows of [batch.slice(1), new Table(batch).slice(1), new Table(batch).select(['n']).slice(1)] as Loose[]) {
    expect([rows.length, rows[0].n, rows[1].n, rows[2]]).toEqual([2, 1, 2, undefined]);
    expect([].concat(rows).map(({ n }) => n)).toEqual([1, 2]);
    expect(() => Object.assign(rows, { 0: { n: 5 } })).toThrow('cannot assign to [0] of an Arrow batch or table');
  }
});

test.each([
  ['n', 2.5],
  ['n', null],
  ['text', 'no'],
  ['flag', false],
  ['list', [3, 4]],
  ['object', { city: 'Rom' }],
])('an assignment to %s that is stored exactly changes the batch', (name, value) => {
  const batch = batchOf(ROW, ROW);
  batch.get(1)[name] = value;
  expect(JSON.stringify([...batchesIn(batch)[0]!.getChild(name)!])).toBe(JSON.stringify([(ROW as Loose)[name], value]));
});

test.each([
  ['n', 'many'],
  ['at', 'noon'],
  ['text', 'overheated'],
  ['text', 'x'],
  ['none', 'late'],
  ['flag', 'maybe'],
  ['list', [1, 2, 3]],
  ['list', [1]],
  ['object', { city: 'Ulm', zip: 89073 }],
])('rows give the %s that their column cannot hold, and the column throws: %j', (name, value) => {
  const batch = batchOf(ROW, ROW);
  const row = batch.slice(1).get(0);
  row[name] = value;
  expect([row[name], row.toJSON()[name], batch.get(1)[name]]).toEqual([value, value, value]);
  expect(JSON.stringify(batch.get(0))).toBe(JSON.stringify({ ...ROW, at: 5 }));
  const column = batch.getChild(name);
  for (const read of [() => column.get(1), () => [...column], () => column.toArray(), () => batchesIn(batch)])
    expect(read).toThrow('an Arrow column cannot hold');
  expect(batchesIn(batch.slice(0, 1))).toHaveLength(1);
});

test('a text that is assigned within a list is kept, and one that fits again frees the column', () => {
  const batch = batchOf({ items: [{ name: 'a' }, { name: 'b' }] });
  batch.get(0).items[1].name = 'longer';
  expect(JSON.stringify(batch.get(0))).toBe('{"items":[{"name":"a"},{"name":"longer"}]}');
  expect(() => batchesIn(batch)).toThrow('string longer');
  batch.get(0).items[1].name = 'c';
  expect(batchesIn(batch)).toHaveLength(1);
});

test('a 32-bit float rounds as before, and a 32-bit integer does not truncate silently', () => {
  const batch: Loose = viewOf(tableFromArrays({ real: Float32Array.of(1), whole: Int32Array.of(1) }).batches[0]!);
  batch.get(0).real = 0.1;
  expect(batchesIn(batch)).toHaveLength(1);
  batch.get(0).whole /= 2;
  expect(batch.get(0).whole).toBe(0.5);
  expect(() => batch.getChild('whole').toArray()).toThrow('number 0.5');
});

test('the words "constructor" and "valueOf" have their counts', () => {
  const counts = { constructor: 2, valueOf: 3, tea: 4 };
  const row = batchOf({ counts }).get(0);
  row.counts.constructor += 1;
  expect(Object.entries(row.counts)).toEqual(Object.entries({ ...counts, constructor: 3 }));
  expect(String(batchOf({ n: 1 }).get(0))).toBe('{"n": 1}');
});

function mapOf(entries: Record<string, number>): Loose {
  const entry = new Struct<Loose>([new Field('key', new Utf8()), new Field('value', new Float64())]);
  const column = vectorFromArray([new Map(Object.entries(entries))], new Map_(new Field('entries', entry as Loose)));
  return (viewOf(new Table({ column }).batches[0]!).get(0) as Loose).column;
}

test.each([
  ['a row', () => batchOf({ n: 1 }).get(0)],
  ['an object in a row', () => batchOf({ object: { n: 1 } }).get(0).object],
  ['a map', () => mapOf({ n: 1 })],
])('adding a key to %s or deleting one throws outside strict mode', (_, create) => {
  const row = create();
  const sloppy = (code: string) => () => new Function('row', code)(row);
  expect(sloppy('row.price ??= 1.5')).toThrow('cannot add "price"');
  expect(sloppy('delete row.n')).toThrow('cannot delete "n"');
  sloppy('delete row.price; row.n = 2')();
  expect(row.toJSON()).toEqual({ n: 2 });
});
