import { Field, LargeUtf8, Schema, Utf8 } from 'apache-arrow';
import { expect, test } from 'vitest';
import { batchOf, dataOf, nullColumn } from '../../src/data/arrow/column-builder.ts';
import { valuesOf } from '../../src/data/arrow/column-values.ts';
import { takeRows } from '../../src/data/arrow/row-copies.ts';

test.each([0, 1, 8, 9])('a column of %i nulls has the bytes of one that is built from values', (length) => {
  const bytesOf = ({ buffers }: ReturnType<typeof dataOf>) => [...(buffers as unknown as Uint8Array[])].map(String);
  for (const type of [new Utf8(), new LargeUtf8()])
    expect(bytesOf(nullColumn(type, length))).toEqual(bytesOf(dataOf(type, Array(length).fill(null))));
});

test.each([7, 41])('each copy of consecutive rows keeps the only value, in row %i', (place) => {
  const values = Array.from({ length: 80 }, (_, at) => (at === place ? 'a' : null));
  const rows = [...values.keys()];
  const batch = batchOf(new Schema([new Field('text', new Utf8(), true)]), [dataOf(new Utf8(), values)]);
  for (const first of rows) {
    const copies = rows.slice(first).map((last) => takeRows(batch, rows.slice(first, last + 1)).data.children[0]!);
    expect(copies.map(valuesOf)).toEqual(rows.slice(first).map((last) => values.slice(first, last + 1)));
  }
});
