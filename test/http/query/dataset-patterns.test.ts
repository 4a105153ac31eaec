import {
  type DataType,
  Field,
  Float32,
  Float64,
  Int32,
  Int64,
  Null,
  Schema,
  tableFromArrays,
  Uint64,
  Utf8,
} from 'apache-arrow';
import { describe, expect, test } from 'vitest';
import { isMatch } from '../../../src/http/query/dataset-patterns.ts';
import { requireAllSpellings, unitedSchema, withUnitedTypes } from '../../../src/http/query/united-schema.ts';

describe('a pattern means', () => {
  test.each([
    ['trades_*', 'trades_2026-01', true],
    ['trades_*', 'trades_', true],
    ['trades_*', 'my.trades_1', false],
    ['*.eu.*', 'trades.eu.1', true],
    ['*.eu.*', 'trades.us.1', false],
    ['a*ab', 'ab', false],
    ['a*ab', 'aab', true],
    ['a*b*b', 'ab', false],
    ['a*bc*c', 'abc', false],
    ['*', 'anything', true],
    ['trades', 'trades', true],
    ['trades', 'trades_1', false],
  ])('%s: %s %s', (pattern, dataset, expected) => expect(isMatch(pattern, dataset)).toBe(expected));
});

describe('datasets are one table', () => {
  const datasetsOf = (types: readonly (DataType | null)[]) =>
    types.map((type, at) => ({ name: `d${at}`, schema: new Schema(type === null ? [] : [new Field('x', type)]) }));

  test.each([
    ['the same type', [new Int64(), new Int64()]],
    ['integers of several sizes and floats', [new Int32(), new Int64(), new Float64()]],
    ['a missing and an empty column', [null, new Null(), new Utf8(), new Null()]],
  ])('with %s', (_, types) => expect(() => unitedSchema('d*', datasetsOf(types))).not.toThrow());

  test('with a decimal for int64 and uint64, since a float would round them', () => {
    const { fields } = unitedSchema('d*', datasetsOf([new Uint64(), new Int64()]));
    expect(fields[0]?.type).toMatchObject({ precision: 38, scale: 0 });
  });

  test('with a float that holds the integers, in any order', () => {
    const united = (...types: DataType[]) => String(unitedSchema('d*', datasetsOf(types)).fields[0]?.type);
    expect([united(new Int32(), new Float32()), united(new Float32(), new Int32())]).toEqual(['Float64', 'Float64']);
  });

  test.each([
    ['text and integers', [new Utf8(), new Int64()], /column x has type utf8 in "d0" and int64 in "d1"/],
    ['text and integers after an empty column', [new Null(), new Utf8(), new Int64()], /in "d1" and int64 in "d2"/],
  ])('but not with %s, which the engine would change', (_, types, message) => {
    expect(() => unitedSchema('d*', datasetsOf(types))).toThrow(message);
  });
});

test.each([BigInt64Array, BigUint64Array])('integers beside floats are not rounded: %o', (Integers) => {
  const united = (...values: bigint[]) => {
    const { batches, schema } = tableFromArrays({ x: Integers.from(values) });
    const batch = withUnitedTypes(batches[0]!, { name: 'd0', schema }, [new Field('x', new Float64())]);
    return [...batch.getChild('x')!];
  };
  expect(united(7n, 2n ** 53n - 1n)).toEqual([7, 2 ** 53 - 1]);
  expect(() => united(7n, 2n ** 53n + 1n)).toThrow(/column x is float64 .* cannot hold a value of "d0"/);
});

test('a query names all spellings of a column or none, since each alone misses the rows of a dataset', () => {
  const dataset = (name: string, ...columns: string[]) => ({
    name,
    schema: new Schema(columns.map((one) => new Field(one, new Int32()))),
  });
  const united = unitedSchema('d*', [dataset('d0', 'amount', 'id', 'ID'), dataset('d1', 'Amount', 'id', 'ID')]);
  const naming =
    (...named: string[]) =>
    () =>
      requireAllSpellings('d*', united, named);
  expect(naming('amount')).toThrow('dataset "d1" of "d*" has the column Amount, and not amount');
  expect(naming('Amount')).toThrow('dataset "d0"');
  expect(naming('AMOUNT')).toThrow('coalesce');
  expect(naming('amount', 'Amount')).not.toThrow();
  expect(naming('id')).not.toThrow();
});
