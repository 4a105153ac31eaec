import type { RecordBatch } from 'apache-arrow';
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { ArrowEncoder } from '../../src/data/arrow/arrow-writer.ts';
import { batchOf, dataOf } from '../../src/data/arrow/column-builder.ts';
import { batchValues } from '../../src/data/arrow/column-values.ts';
import { concatBatches, gatherRows, takeRows } from '../../src/data/arrow/row-copies.ts';
import { runsOfTier } from '../support/tiers.ts';
import { KINDS, SEED, tables } from './arbitrary.ts';

test('rows that are taken from a slice, and slices that are joined, keep their values in columns of every type', () => {
  const property = fc.property(
    tables(KINDS, { minRows: 1, maxRows: 6 }),
    fc.nat(),
    fc.array(fc.nat()),
    ({ batch }, at, picks) => {
      const cut = at % batch.numRows;
      const rest = batch.slice(cut);
      const rows = picks.map((pick) => pick % rest.numRows);
      expect(batchValues(takeRows(rest, rows))).toEqual(
        batchValues(batch).map((values) => rows.map((row) => values[cut + row])),
      );
      expect(batchValues(concatBatches([batch.slice(0, cut), rest]))).toEqual(batchValues(batch));
    },
  );
  fc.assert(property, { numRuns: runsOfTier(300) });
});

test('rows that are gathered from several batches, with rows of nulls between them, have the bytes of their values', () => {
  const encoded = (batch: RecordBatch) => Buffer.concat(ArrowEncoder.stream(batch.schema).batch(batch));
  const picks = fc.array(fc.option(fc.nat()), { minLength: 1, maxLength: 80, size: 'max' });
  const property = fc.property(tables(KINDS, { minRows: 2, maxRows: 12 }), picks, ({ batch }, numbers) => {
    const { schema, numRows } = batch;
    const rest = batch.slice(1);
    const rows = numbers.map((number) => (number === null ? null : number % numRows));
    const sources = rows.map((row) => (row === null ? null : row % 2 ? { batch: rest, row: row - 1 } : { batch, row }));
    const built = batchValues(batch).map((values, at) =>
      dataOf(
        schema.fields[at]!.type,
        rows.map((row) => (row === null ? null : values[row])),
      ),
    );
    expect(encoded(batchOf(schema, gatherRows(schema.fields, sources)))).toEqual(encoded(batchOf(schema, built)));
  });
  fc.assert(property, { seed: SEED, numRuns: runsOfTier(60) });
});
