import { LargeUtf8, type RecordBatch, Schema, Table, tableFromArrays, vectorFromArray } from 'apache-arrow';
import { describe, expect, test } from 'vitest';
import { batchValues } from '../../../src/data/arrow/column-values.ts';
import { sourceOf } from '../../../src/data/arrow/sources.ts';
import { nullableSchema, schemaHash } from '../../../src/data/arrow/table-schema.ts';
import { readJsonLines } from '../../../src/data/text/json-reader.ts';
import { readText } from '../../../src/data/text/text-reader.ts';
import { cellTypesOf, changeTo, fitted } from '../../../src/http/streams/stream-columns.ts';

async function batchFrom(source: AsyncIterable<RecordBatch>): Promise<RecordBatch> {
  for await (const batch of source) return batch;
  throw new Error('no batch');
}
const json = (text: string, types = {}) => batchFrom(readJsonLines(sourceOf(Buffer.from(text)), types));
const rowsOf = (batch: RecordBatch) => batch.toArray().map((row: { toJSON(): unknown }) => row.toJSON());

describe('the columns of a stream', () => {
  test('are nullable, whatever the first producer declared', async () => {
    const line = await batchFrom(readText(sourceOf(Buffer.from('one\n'))));
    const schema = nullableSchema(line.schema);
    expect(schemaHash(schema)).not.toBe(schemaHash(line.schema));
    expect(schemaHash(fitted(line, schema).schema)).toBe(schemaHash(schema));
  });

  test('may come in another order, and a missing one is null', async () => {
    const schema = nullableSchema((await json('{"id":1,"name":"a","ok":true}')).schema);
    const batch = fitted(await json('{"name":"b","id":2}\n{"id":3,"name":"c"}'), schema);
    expect(rowsOf(batch)).toEqual([
      { id: 2n, name: 'b', ok: null },
      { id: 3n, name: 'c', ok: null },
    ]);
  });

  test('decide how JSON lines are read', async () => {
    const schema = nullableSchema((await json('{"zip":"007","price":1.5,"tags":["a"]}')).schema);
    const types = cellTypesOf(schema);
    expect(types).toEqual({ zip: 'utf8', price: 'float64' });
    expect(rowsOf(fitted(await json('{"zip":8,"price":2}', types), schema))).toEqual([
      { zip: '8', price: 2, tags: null },
    ]);
  });

  test('of dates, timestamps and decimals are given to later appends', async () => {
    const types = { day: 'date', at: 'timestamp', utc: 'timestamptz', price: 'decimal(9,2)' } as const;
    const { schema } = await json('{"day":"2026-01-05","price":1.5}', types);
    expect(cellTypesOf(schema)).toEqual(types);
  });

  test('are floats where the first rows write a number as one', async () => {
    const { schema } = await json('{"a":10.0,"b":1e3,"c":10,"d":"10.0","e":[2.00]}');
    expect(schema.fields.map(({ type }) => String(type))).toEqual([
      'Float64',
      'Float64',
      'Int64',
      'Utf8',
      'List<Float64>',
    ]);
    expect(rowsOf(await json('{"c":10.0}', { c: 'int64' }))).toEqual([{ c: 10n }]);
  });

  test('take nested numbers that are written in the other way, if that is exact', async () => {
    const schema = nullableSchema((await json('{"items":[{"price":1.0,"count":1}]}')).schema);
    const [other, inexact] = [
      await json('{"items":[{"price":2,"count":3.0}]}'),
      await json('{"items":[{"price":2,"count":3.5}]}'),
    ];
    expect(batchValues(fitted(other, schema))).toEqual([[[{ price: 2, count: 3n }]]]);
    expect(() => fitted(inexact, schema)).toThrow('column "items" is');
  });

  test('take objects that lack a field, but none with another one', async () => {
    const schema = nullableSchema((await json('{"v":{"a":1,"b":"x"}}')).schema);
    expect(batchValues(fitted(await json('{"v":{"b":"y"}}'), schema))).toEqual([[{ a: null, b: 'y' }]]);
    const other = await json('{"v":{"a":1,"c":2}}');
    expect(() => fitted(other, schema)).toThrow('column "v" is');
  });

  test('take other types of numbers, and nulls, if that is exact', async () => {
    const schema = nullableSchema((await json('{"count":1,"price":1.5,"name":"a"}')).schema);
    const taken = (columns: Parameters<typeof tableFromArrays>[0]) =>
      fitted(tableFromArrays(columns).batches[0]!, schema);
    expect(rowsOf(taken({ count: [3], price: [2n], name: [null] }))).toEqual([{ count: 3n, price: 2, name: null }]);
    expect(rowsOf(taken({ count: Int32Array.of(7) }))).toMatchObject([{ count: 7n }]);
    for (const count of [3.5, Number.NaN, 2 ** 60])
      expect(() => taken({ count: [count] })).toThrow('column "count" is');
    expect(() => taken({ price: [2n ** 53n + 1n] })).toThrow('column "price" is');
  });

  test('take large text for text, and text for large text', async () => {
    const large = new Table({ name: vectorFromArray(['pen'], new LargeUtf8()) }).batches[0]!;
    const small = await json('{"name":"ink"}');
    expect(rowsOf(fitted(large, nullableSchema(small.schema)))).toEqual([{ name: 'pen' }]);
    expect(rowsOf(fitted(small, nullableSchema(large.schema)))).toEqual([{ name: 'ink' }]);
    expect(cellTypesOf(large.schema)).toEqual({ name: 'utf8' });
    expect(changeTo(large.schema, [{ name: 'name', type: 'utf8' }])).toBeNull();
  });

  test('are named by the error about others', async () => {
    const schema = nullableSchema((await json('{"id":1}')).schema);
    const other = await json('{"id":1,"nmae":"x"}');
    expect(() => fitted(other, schema)).toThrow('the stream has no column "nmae"; its columns are id: int64');
    const text = await json('{"id":"x"}');
    expect(() => fitted(text, schema)).toThrow('column "id" is utf8, but in the stream it is int64');
  });

  test('of a table without columns fit every stream', () => {
    expect(nullableSchema(new Schema([])).fields).toEqual([]);
  });
});
