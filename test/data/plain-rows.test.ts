import { tableFromArrays } from 'apache-arrow';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { BATCH_ROWS } from '../../src/base/limits.ts';
import { readArrowFile, writeArrowFile } from '../../src/data/arrow/arrow-file.ts';
import { bytesOf, sourceOf } from '../../src/data/arrow/sources.ts';
import { describeSchema } from '../../src/data/arrow/table-schema.ts';
import { ColumnNames, PlainRows, type Rows } from '../../src/data/rows/plain-rows.ts';
import { batchesOfRows, fitted, objectsOf } from '../../src/data/rows/row-batches.ts';
import { RowShape } from '../../src/data/rows/row-shape.ts';
import { typedBatch } from '../../src/data/rows/shown-columns.ts';

/** Stores each list as an output of its own, and reads all as one table. */
async function resultOf(...outputs: Rows[]): Promise<{ readonly columns: string; readonly rows: unknown[] }> {
  const shape = new RowShape();
  const files = [];
  for (const rows of outputs) {
    const batches = async function* () {
      yield* batchesOfRows(() => [new PlainRows(rows)]);
    };
    const bytes = await bytesOf(writeArrowFile(batches()));
    const file = await readArrowFile((start, end) => sourceOf(bytes.subarray(start, end)), bytes.length);
    shape.addFields(file.schema.fields);
    files.push(file);
  }
  const common = shape.schema();
  const rows = [];
  for (const file of files)
    for await (const batch of file.batches()) rows.push(...objectsOf(typedBatch(fitted(batch, common))));
  return { columns: describeSchema(common), rows };
}

const DAY = new Date('2026-01-31T09:00:00.123Z');
const BYTES = Uint8Array.of(0, 255);

test.each<[unknown[], string, unknown[]?]>([
  [[1, 1.5, Number.NaN, -Infinity], 'float64'],
  [[null, 'late', undefined], 'utf8', [null, 'late', null]],
  [[null, false], 'bool'],
  [[7, 2n ** 62n], 'int64', [7n, 2n ** 62n]],
  [[0.5, 2n ** 62n + 1n], 'utf8', ['0.5', '4611686018427387905']],
  [[1n, 2n ** 64n], 'utf8', ['1', '18446744073709551616']],
  [[null, DAY], 'timestamp(ms, UTC)'],
  [[null, BYTES], 'binary'],
  [[[], [null], [1], Float32Array.of(0.5)], 'list<float64>', [[], [null], [1], [0.5]]],
  [
    [{}, { a: [] }, { a: [{ b: true }] }],
    'struct<a: list<struct<b: bool>>>',
    [{ a: null }, { a: [] }, { a: [{ b: true }] }],
  ],
  [
    [7, '007', DAY, BYTES, { a: [1n], b: DAY }],
    'utf8',
    ['7', '007', DAY.toISOString(), 'AP8=', `{"a":[1],"b":"${DAY.toISOString()}"}`],
  ],
  [[new URL('http://a/b')], 'utf8', ['http://a/b']],
])('values keep their meaning, in one output or in many: case %#', async (values, type, wanted = values) => {
  const rows = values.map((v) => ({ v }));
  const result = { columns: `v: ${type}`, rows: wanted.map((v) => ({ v })) };
  expect(await resultOf(rows)).toEqual(result);
  expect(await resultOf(...rows)).toEqual(result);
});

test('keys may be missing, new, in another order, or those of every object', async () => {
  const odd = JSON.parse('{"__proto__":"p","constructor":"c"}');
  const { columns, rows } = await resultOf({}, { a: 1, b: 'x' }, [{ b: 'y', a: 2 }, odd]);
  expect(columns).toBe('a: float64, b: utf8, __proto__: utf8, constructor: utf8');
  expect(rows.map((row) => Object.values(row as object))).toEqual([
    [null, null, null, null],
    [1, 'x', null, null],
    [2, 'y', null, null],
    [null, null, 'p', 'c'],
  ]);
});

test('the columns do not depend on where outputs end, and every row fits them', async () => {
  const { value } = fc.letrec((tie) => ({
    value: fc.oneof(
      { maxDepth: 3 },
      fc.constantFrom(null, 1, 0.5, 3n, 'a', true, DAY),
      fc.array(tie('value'), { maxLength: 2 }),
      fc.dictionary(fc.constantFrom('x', 'y'), tie('value')),
    ),
  }));
  const rows = fc.array(fc.dictionary(fc.constantFrom('a', 'b'), value), { minLength: 1, maxLength: 4 });
  const property = fc.asyncProperty(rows, async (all) => {
    expect((await resultOf(...all)).columns).toBe((await resultOf(all)).columns);
  });
  await fc.assert(property, { seed: 1, numRuns: 30 });
});

test('an object whose keys are data is JSON text', async () => {
  const counts = (from: number) => Array.from({ length: 200 }, (_, at) => ({ words: { [`w${from + at}`]: 1 } }));
  const { columns, rows } = await resultOf(counts(0), counts(200));
  expect([columns, rows[399]]).toEqual(['words: utf8', { words: '{"w399":1}' }]);
});

test('the rows and lists of an Arrow input are plain rows too', async () => {
  const row = tableFromArrays({ id: [7], tags: [[1, 2]] }).get(0);
  expect((await resultOf({ ...row, same: row })).rows).toEqual([
    { id: 7, tags: [1, 2], same: { id: 7, tags: [1, 2] } },
  ]);
});

test('what cannot be stored is refused with its column', () => {
  const cycle: Record<string, unknown> = {};
  cycle['self'] = cycle;
  const refusalOf = (rows: unknown) => expect(() => new ColumnNames().add(new PlainRows(rows as Rows)));
  refusalOf({ a: { b: Promise.resolve(1) } }).toThrow('column "a.b" has an object of Promise');
  refusalOf({ a: new Map() }).toThrow('an object of Map');
  refusalOf({ a: new Date(Number.NaN) }).toThrow('an invalid Date');
  refusalOf(cycle).toThrow('a cycle');
  refusalOf([1, 2]).toThrow('a row is an object such as { id: 7 }, not a number');
  refusalOf(Promise.resolve({})).toThrow('not an object of Promise');
  refusalOf({ ...Array.from({ length: 5_000 }, () => 1) }).toThrow('different keys');
});

test('each cell stays in its row and column when keys change, a row is taken back, and a batch is full', () => {
  const rowAt = (at: number) =>
    [{ a: at, b: -at - 1 }, { a: at, b: -at - 1 }, { b: -at - 1, a: at }, {}, { b: at }][at % 5]!;
  const rows = new PlainRows([]);
  for (let at = 0; at < BATCH_ROWS + 3; at++) {
    rows.add(rowAt(at), at, null);
    if (at % 1_000 !== 1) continue;
    expect(() => rows.add({ a: 1, b: Symbol() }, at, null)).toThrow('column "b"');
    rows.truncate(at + 1);
  }
  const batches = [...batchesOfRows(() => [rows])];
  expect(batches.map(({ numRows }) => numRows)).toEqual([BATCH_ROWS, 3]);
  expect(batches.flatMap(objectsOf)).toEqual(rows.offsets.map((at) => ({ a: null, b: null, ...rowAt(at) })));
});
