import { vectorFromArray } from 'apache-arrow';
import { expect, test } from 'vitest';
import { tableOf } from '../../src/client/plain-table.ts';
import { copyOfColumns } from '../../src/client/table-like.ts';
import { batchValues } from '../../src/data/arrow/column-values.ts';

const stored = (v: unknown) => batchValues(tableOf(copyOfColumns({ v: v as unknown[] })).batches[0]!)[0];

class Hidden {
  readonly #value = 1;
  get value(): number {
    return this.#value;
  }
}

test('rows become columns, each row as it was when it was taken, and a missing key is null', () => {
  function* rows() {
    const row = { id: 1, tags: ['a'] };
    yield row;
    row.tags.push('b');
    yield Object.assign(row, { id: 2 });
    yield { note: 'last' };
  }
  expect(batchValues(tableOf(copyOfColumns(rows())).batches[0]!)).toEqual([
    [1, 2, null],
    [['a'], ['a', 'b'], null],
    [null, null, 'last'],
  ]);
  expect(() => copyOfColumns([{ id: 1 }, [2]])).toThrow('row 1 is an object of Array; a row is an object');
  expect(() => copyOfColumns((async function* () {})() as never)).toThrow('async iterable');
});

test.each(['a', 1.5, true, -(2n ** 63n)])('undefined beside %s is null', (value) => {
  expect(stored([value, undefined, null])).toEqual([value, null, null]);
});

test('nested values are kept, and a missing field is null', () => {
  const lists = [[], ['a', 'b'], null, [null]];
  expect(stored(lists)).toEqual(lists);
  expect(stored([{ a: 1, at: new Date(5), none: null }, null, { constructor: 'x' }])).toEqual([
    { a: 1, at: 5n, none: null, constructor: null },
    null,
    { a: null, at: null, none: null, constructor: 'x' },
  ]);
  expect(stored([Buffer.from('hi')])?.map((bytes) => Buffer.from(bytes as Uint8Array).toString())).toEqual(['hi']);
  expect(stored([Float32Array.of(1, 2)])).toEqual([[1, 2]]);
});

test('typed arrays and vectors keep their type', () => {
  const { schema } = tableOf({ a: Int32Array.of(1), b: vectorFromArray([1n]) as never });
  expect(schema.fields.map(({ type }) => String(type))).toEqual(['Int32', 'Int64']);
});

test.each<[string, unknown[]]>([
  ['"v" has an integer that does not fit', [2n ** 63n]],
  ['"v.a" has values of two types, number and string', [{ a: 1 }, { a: 'x' }]],
  ['"v[]" has an invalid Date', [[new Date(Number.NaN)]]],
  ['type Map', [new Map([['a', 1]])]],
  ['type Set', [new Set([7])]],
  ['type URL', [new URL('http://a/b')]],
  ['type Object', [new Hidden()]],
])('refuses what it would change: %s', (detail, values) => {
  expect(() => stored(values)).toThrow(detail);
});

test('refuses an object that contains itself', () => {
  const parent = { children: [] as unknown[] };
  parent.children.push(parent, parent);
  expect(() => tableOf({ v: [parent] })).toThrow('levels of nesting');
});
