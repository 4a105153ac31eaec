/** Lists of numbers that stay buffers give the same outputs and results as lists of single cells. */

import { deserialize, serialize } from 'node:v8';
import { type Field, Float32, Float64, Int8, Int32, Int64, type RecordBatch } from 'apache-arrow';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { dataOf } from '../../src/data/arrow/column-builder.ts';
import { batchValues, valuesOf } from '../../src/data/arrow/column-values.ts';
import { sameNumbers } from '../../src/data/arrow/retyped-columns.ts';
import { describeSchema } from '../../src/data/arrow/table-schema.ts';
import { cellOf, PlainRows } from '../../src/data/rows/plain-rows.ts';
import { asOrdinary, batchesOfRows, fitted } from '../../src/data/rows/row-batches.ts';
import { RowShape } from '../../src/data/rows/row-shape.ts';
import { typedBatch } from '../../src/data/rows/shown-columns.ts';
import { type ItemType, TYPED_ARRAYS, VIEW_TYPE, vectorOf } from '../../src/data/rows/typed-lists.ts';
import type { SentRows } from '../../src/jobtype/calls/answer-matching.ts';
import { answersOf, rowsOf } from '../../src/jobtype/calls/answers.ts';
import { runsOfTier } from '../support/tiers.ts';
import { SEED } from './arbitrary.ts';

function vector(type: ItemType, numbers: readonly number[], keepsKinds = true): unknown {
  return vectorOf(type, new Uint8Array(new TYPED_ARRAYS[type](numbers).buffer), keepsKinds);
}

function outputOf(values: readonly unknown[], usesTypedLists = true): RecordBatch {
  const { keys, cells, sizes } = new PlainRows(
    values.map((value) => ({ value })),
    'columns',
    usesTypedLists,
  );
  // Rows that were spilled to disk have lost their classes.
  const [batch] = batchesOfRows(() => [deserialize(serialize({ keys, cells, sizes }))]);
  return batch!;
}

/** The outputs without their first rows, as a reader of the result gets them. */
function resultOf(...outputs: RecordBatch[]) {
  const shape = new RowShape();
  for (const { schema } of outputs) shape.addFields(schema.fields);
  const batches = outputs.map((batch) => typedBatch(fitted(batch.slice(1), asOrdinary(shape.schema()))));
  return [describeSchema(batches[0]!.schema), batches.flatMap((batch) => batchValues(batch)[0]!)];
}

/** The type and the marks of a column, except the mark that only typed arrays get. */
function marksOf({ name, type, metadata }: Field): unknown {
  return [name, String(type), [...metadata].filter(([key]) => key !== VIEW_TYPE), type.children?.map(marksOf)];
}

test('a typed list is stored like a list of its items, whatever stands beside it', () => {
  const long = (item: fc.Arbitrary<number>) => fc.array(item, { minLength: 32, maxLength: 34 });
  const lists = fc.oneof(
    long(fc.integer()),
    long(fc.double()),
    long(fc.integer().map((whole) => whole + 0.5)),
    long(fc.float()).map((numbers) => Float32Array.from(numbers)),
    long(fc.integer()).map((numbers) => [...numbers, null]),
    fc.array(fc.oneof(fc.double(), fc.integer())).map((numbers) => vector('float64', numbers)),
  );
  const others = fc.constantFrom<unknown>(null, [], [null, 0.5], [2n ** 60n], ['a'], 'text');
  const value = fc.oneof({ weight: 5, arbitrary: lists }, others);
  const nesting = fc.constantFrom<(inner: unknown) => unknown>(
    (inner) => inner,
    (inner) => [inner, inner],
    (inner) => ({ inner }),
  );
  const property = fc.property(fc.array(value, { minLength: 1, maxLength: 3 }), nesting, (values, nested) => {
    const [typed, single] = [outputOf(values.map(nested)), outputOf(values.map(nested), false)];
    expect(typed.schema.fields.map(marksOf)).toEqual(single.schema.fields.map(marksOf));
    expect(batchValues(typed)).toEqual(batchValues(single));
  });
  fc.assert(property, { seed: SEED, numRuns: runsOfTier(300) });
});

test.each<[ItemType, number[]]>([
  ['float32', [Math.fround(0.1), 2, -0, Number.NaN, -Infinity]],
  ['float64', [0.1, 2, -0]],
  ['int8', [-128, 127]],
  ['uint8', [0, 255]],
  ['int32', [-(2 ** 31), 7]],
  ['uint32', [2 ** 32 - 1]],
])('arrays of %s get their type again, beside nulls and empty ones', (type, numbers) => {
  const output = outputOf([vector(type, [1, 2, 3]), null, vector(type, numbers), vector(type, [])]);
  expect(resultOf(output)).toEqual([`value: list<${type}>`, [null, numbers, []]]);
});

test('outputs with other dtypes and other keys get common columns', () => {
  const one = outputOf([{ v: vector('int8', [9]) }, { v: vector('int8', [-1]) }, null]);
  const other = outputOf([null, { n: 2 ** 40, v: vector('uint32', [2 ** 32 - 1]) }]);
  expect(resultOf(one, other)).toEqual([
    'value: struct<v: list<int64>, n: int64>',
    [{ v: [-1n], n: null }, null, { v: [2n ** 32n - 1n], n: 2n ** 40n }],
  ]);
});

test('a list is copied before the code can change it', () => {
  const [plain, typed] = [new Array<number>(40).fill(0.5), new Float64Array(40).fill(0.5)];
  const rows = new PlainRows([{ value: plain }, { value: typed }]);
  for (const list of [plain, typed]) list.fill(7);
  const [batch] = batchesOfRows(() => [rows]);
  expect(batchValues(batch!).flat(2)).toEqual(new Array(80).fill(0.5));
});

test('a backfill gets arrays of plain numbers', () => {
  expect(vector('float32', [1, 0.5], false)).toEqual([1, 0.5]);
  expect(cellOf(new Float32Array(40))).toEqual(new Array(40).fill(0));
});

test('numbers get another type only if each stays the same', () => {
  const whole = [null, -1, 2 ** 32, -(2 ** 32) - 1, Number.MAX_SAFE_INTEGER, Number.MIN_SAFE_INTEGER];
  const integers = sameNumbers(dataOf(new Float64(), whole), new Int64())!;
  expect(valuesOf(integers)).toEqual(whole.map((number) => number && BigInt(number)));
  expect(valuesOf(sameNumbers(integers, new Float64())!)).toEqual(whole);
  expect([
    sameNumbers(dataOf(new Float64(), [0.5]), new Int64()),
    sameNumbers(dataOf(new Float64(), [0.1]), new Float32()),
    sameNumbers(dataOf(new Float64(), [Number.NaN]), new Int32()),
    sameNumbers(dataOf(new Int64(), [128n]), new Int8()),
    sameNumbers(dataOf(new Int64(), [2n ** 53n + 1n]), new Float64()),
  ]).toEqual([null, null, null, null, null]);
});

test('an array is one value of a row, the answers of a chunk, or holds the key of an answer', () => {
  const rows: SentRows = { count: 2, columns: ['id'], value: (at) => at + 7, isSame: (one, other) => one === other };
  const [seven, eight] = [vector('float32', [7, 0.5]), vector('float32', [8, 1.5])];
  expect(rowsOf(seven, 'result')).toEqual([{ result: seven }]);
  expect(rowsOf(vector('float32', []), 'result')).toEqual([]);
  expect(answersOf(seven, rows, {})).toEqual([{ kind: 'float', text: '7.0' }, 0.5]);
  expect(answersOf([eight, seven], rows, { match: { row: 'id', answer: '0' } })).toEqual([seven, eight]);
});
