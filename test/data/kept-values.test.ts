import { randomUUID } from 'node:crypto';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import type { RecordBatch } from 'apache-arrow';
import { describe, expect, test } from 'vitest';
import { typeText } from '../../src/data/arrow/column-type.ts';
import { bytesOf, sourceOf } from '../../src/data/arrow/sources.ts';
import { readBody } from '../../src/data/conversion/read-body.ts';
import { formatOf } from '../../src/data/formats.ts';
import { rowReader } from '../../src/data/rows/input-values.ts';
import { PlainRows } from '../../src/data/rows/plain-rows.ts';
import { batchesOfRows } from '../../src/data/rows/row-batches.ts';
import { withMixedValues } from '../../src/data/rows/shown-columns.ts';
import { storeTable } from '../../src/data/store-table.ts';
import { ANY_TABLE } from '../../src/data/table-limits.ts';
import { writeCsv } from '../../src/data/text/csv-writer.ts';
import { INFER_ROWS_MAX } from '../../src/data/text/row-chunks.ts';
import { SOURCE_TYPES } from '../../src/protocol/api/media-types.ts';
import { collect, inPieces } from './arbitrary.ts';
import { workbookOf } from './xlsx/workbooks.ts';

const CSV = 'text/csv';
const JSONL = 'application/x-ndjson';

/** Reads a body as the put of a dataset does. */
async function put(contentType: string, body: string | Buffer, asWritten = false): Promise<RecordBatch[]> {
  const options = { format: formatOf(contentType), types: {}, spoolDir: tmpdir(), limits: ANY_TABLE };
  const reading = { ...options, marksValues: true, asWritten };
  const stored = await readBody({ 'content-type': contentType }, sourceOf(Buffer.from(body)), reading, async (all) => {
    const batches: RecordBatch[] = [];
    for await (const batch of all) batches.push(batch);
    return { batches };
  });
  return stored.batches;
}

function rowsOf(batches: readonly RecordBatch[]): object[] {
  return batches.flatMap((batch) => {
    const read = rowReader(batch);
    return Array.from({ length: batch.numRows }, (_, at) => read(at));
  });
}

async function csvOf(batches: readonly RecordBatch[]): Promise<string> {
  return Buffer.from(await bytesOf(writeCsv(sourceOf(...batches)))).toString();
}

describe.each([true, false])('JSON with asWritten %s', (asWritten) => {
  const full = Array.from({ length: INFER_ROWS_MAX + 1 }, () => ({ id: 1, count: 2 }));
  test.each([
    ['a missing key stays missing', [{ id: 1, count: 2 }, { id: 2 }]],
    [
      'null stays null',
      [
        { id: 1, count: 2 },
        { id: 2, count: null },
      ],
    ],
    ['a key stays missing beside a null', [{ id: 1, count: null }, { id: 2 }]],
    ['a nested key stays missing', [{ user: { a: 1, tags: [{ x: null }, {}] } }, { user: { b: 'b', tags: [] } }]],
    ['a late key stays missing beside a null', [...full, { id: 1, count: null }, { id: 2 }]],
    ['a key that only a late row lacks stays missing', [...full, { id: 2 }]],
  ])('%s', async (_, rows) => {
    const text = rows.map((row) => JSON.stringify(row)).join('\n');
    expect(rowsOf(await put(JSONL, text, asWritten)).slice(-2)).toStrictEqual(rows.slice(-2));
  });

  test.each([
    ['before', [...full, { id: 1, count: null }, { id: 2 }, ...full, ...full]],
    ['after', [...full, ...full, ...full, { id: 1, count: null }, { id: 2 }]],
  ])('a file too large to be read again keeps a key missing %s that size', async (_, rows) => {
    const text = Buffer.from(rows.map((row) => JSON.stringify(row)).join('\n'));
    const spool = { spoolPath: join(tmpdir(), randomUUID()), spoolBytesMax: text.length };
    const options = { ...spool, types: {}, marksValues: true, asWritten };
    const batches = await storeTable(formatOf(JSONL), inPieces(text, 4_096), options, collect, text.length * 0.6);
    expect(rowsOf(batches)).toStrictEqual(rows);
  });

  test('a late null stays null, although an early row lacks its key', async () => {
    const text = [{ id: 0 }, ...full, { id: 2, count: null }].map((row) => JSON.stringify(row)).join('\n');
    expect(rowsOf(await put(JSONL, text, asWritten)).at(-1)).toStrictEqual({ id: 2, count: null });
  });
});

test.each([1, INFER_ROWS_MAX + 1])('a JSON column keeps both 5 and "5", after %i other rows', async (count) => {
  const values = [...new Array(count).fill(1), 5, '5', 'n/a', true, 'true', null, 'null', '"a"', '[1]', ''];
  const rows = values.map((v) => ({ v }));
  expect(rowsOf(await put(JSONL, rows.map((row) => JSON.stringify(row)).join('\n'), true))).toStrictEqual(rows);
});

test.each([
  [CSV, 'a\n1250.123456789012345678\n2\n'],
  [CSV, 'sep=;\na\n1250,123456789012345678\n2\n'],
  [JSONL, '{"a":1250.123456789012345678}\n{"a":2}\n'],
])('a dataset of %s keeps 18 decimal places: %j', async (type, text) => {
  expect(await csvOf(await put(type, text))).toBe('a\n1250.123456789012345678\n2.000000000000000000\n');
});

test('a column that no decimal can hold is refused, and a printed float stays a float', async () => {
  await expect(put(CSV, 'a\n1250.123456789012345678\n1e30\n')).rejects.toThrow('A float would lose digits');
  expect(typeText((await put(CSV, 'a\n0.30000000000000004\n1e30\n'))[0]!.schema.fields[0]!.type)).toBe('float64');
});

test.each(['a,b\r1,x\r2,"y\nz"\n', 'a,b\r1,x\r2,"y\nz"\r\n', 'a,b\r\n1,x\r\n2,"y\nz"\r\n'])(
  'the line ends of %j are found',
  async (text) => {
    expect(rowsOf(await put(CSV, text))).toEqual([
      { a: 1, b: 'x' },
      { a: 2, b: 'y\nz' },
    ]);
  },
);

test.each([CSV, JSONL, 'text/plain'])('an empty file of %s is a table without rows', async (type) => {
  expect((await put(type, '')).map(({ numRows }) => numRows)).toEqual([0]);
});

test.each([
  [CSV, 'a\n1\n'],
  [JSONL, '{"a":1}\n'],
])('%s in UTF-16 needs a byte order mark or a charset', async (type, text) => {
  const bytes = Buffer.from(text, 'utf16le');
  await expect(put(type, bytes)).rejects.toThrow('--charset');
  await expect(put(type, Buffer.from(bytes).swap16())).rejects.toThrow('--charset');
  expect(rowsOf(await put(`${type}; charset=utf-16le`, bytes))).toEqual([{ a: 1 }]);
  expect(rowsOf(await put(`${type}; charset=latin1`, Buffer.from(`\ufeff${text}`, 'utf16le')))).toEqual([{ a: 1 }]);
});

test.each([true, false])(
  'each cell of a mixed column of a sheet keeps its type, with asWritten %s',
  async (asWritten) => {
    const text = (value: string) => `<c t="inlineStr"><is><t>${value}</t></is></c>`;
    const cells = [
      text('v'),
      '<c><v>5</v></c>',
      text('5'),
      text('n/a'),
      '<c s="1"><v>46053</v></c>',
      text('2026-01-31'),
    ];
    const sheet = cells.map((cell, at) => `<row>${text(at === 0 ? 'id' : '7')}${cell}</row>`).join('');
    const batches = await put(SOURCE_TYPES.xlsx, workbookOf({ sheets: { a: sheet }, formats: [14] }), asWritten);
    expect(rowsOf(batches)).toMatchObject([5, '5', 'n/a', new Date('2026-01-31'), '2026-01-31'].map((v) => ({ v })));
  },
);

test('an empty sheet is a table without rows', async () => {
  expect((await put(SOURCE_TYPES.xlsx, workbookOf({ sheets: { a: '' } }))).map(({ numRows }) => numRows)).toEqual([0]);
});

test('a NUL below the header is part of its cell', async () => {
  expect(rowsOf(await put(CSV, 'name\nx\0y\n'))).toEqual([{ name: 'x\0y' }]);
});

test.each([
  ['a mixed column', [{ v: 1 }, { v: 'n/a' }, { v: '5' }, { v: true }, { v: [1] }]],
  ['a mixed field of an object', [{ v: { a: 1 } }, { v: { a: '1' } }]],
  ['empty objects', [{ v: {} }]],
  ['typed arrays', [{ v: Float32Array.of(0.1, 2) }, { v: new Float32Array(0) }, { v: null }]],
  ['arrays', [{ v: [0.5, 2] }]],
])('the next job gets %s as emitted', (_, rows) => {
  const batches = [...batchesOfRows(() => [new PlainRows(rows, 'result')])];
  expect(rowsOf(batches.map(withMixedValues))).toStrictEqual(rows);
});
