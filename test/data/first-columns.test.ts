/** A followed result of plain rows, whose pages differ in their columns. */
import type { RecordBatch } from 'apache-arrow';
import { expect, test } from 'vitest';
import { bytesOf, sourceOf } from '../../src/data/arrow/sources.ts';
import { withFirstColumns, writeFollowedCsv } from '../../src/data/first-columns.ts';
import { PlainRows } from '../../src/data/rows/plain-rows.ts';
import { batchesOfRows } from '../../src/data/rows/row-batches.ts';
import { writeJsonLines } from '../../src/data/text/json-writer.ts';

const pages = (...rows: Record<string, string | boolean>[]) =>
  sourceOf<RecordBatch>(...rows.flatMap((row) => [...batchesOfRows(() => [new PlainRows(row)])]));
const text = async (source: AsyncIterable<Uint8Array>) => Buffer.from(await bytesOf(source)).toString();

test('CSV has one header, and later rows under it whatever their order of columns and their types', async () => {
  const csv = writeFollowedCsv(pages({ a: true, é: 'x' }, { é: 'y', a: 'maybe' }, { é: 'z' }));
  expect(await text(csv)).toBe('a,é\ntrue,x\nmaybe,y\n,z\n');
});

test('a further column is an error with advice, and a missing one is null', async () => {
  await expect(text(writeFollowedCsv(pages({ a: 'x' }, { b: 'y' })))).rejects.toThrow(
    'further column "b"; use -o jsonl',
  );
  await expect(text(writeJsonLines(withFirstColumns(pages({ a: 'x' }, { b: 'y' }))))).rejects.toThrow('use -o jsonl');
  expect(await text(writeJsonLines(withFirstColumns(pages({ a: 'x', b: 'y' }, { b: 'z' }))))).toContain(
    '{"a":null,"b":"z"}',
  );
});
