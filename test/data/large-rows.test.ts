/**
 * Writing a row with very large values: the formats have the same content as for any row, and no copy of a whole value
 * is made.
 */
import { execFileSync } from 'node:child_process';
import { mkdtemp, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { isDeepStrictEqual } from 'node:util';
import { Binary, type DataType, Field, Float64, Int32, List, Schema, Struct, Utf8 } from 'apache-arrow';
import { expect, onTestFinished, test } from 'vitest';
import { MIB } from '../../src/base/units.ts';
import { readArrowStream, writeArrowStream } from '../../src/data/arrow/arrow-stream.ts';
import { joinBatches } from '../../src/data/arrow/batch-joiner.ts';
import { batchOf, dataOf } from '../../src/data/arrow/column-builder.ts';
import type { Value } from '../../src/data/arrow/column-values.ts';
import { sourceOf } from '../../src/data/arrow/sources.ts';
import { readHead } from '../../src/data/blobs/small/head.ts';
import { readParquet } from '../../src/data/parquet/parquet-reader.ts';
import { writeParquet } from '../../src/data/parquet/parquet-writer.ts';
import { writeCsv } from '../../src/data/text/csv-writer.ts';
import { writeJsonLines } from '../../src/data/text/json-writer.ts';
import { needs, PANDAS_PYTHON } from '../support/needs.ts';
import { casesOfTier, nightly } from '../support/tiers.ts';
import { batchesOf, bytesOfAll, collect, rangesOf, valuesOfAll } from './arbitrary.ts';

const listOf = (type: DataType, nullable = true) => new List(new Field('item', type, nullable));
const numbers = (length: number) => Array.from({ length }, (_, at) => at);

const CELLS: readonly (readonly [Field, Value])[] = [
  [new Field('pair', new Struct([new Field('a', new Int32()), new Field('b', new Utf8())]), true), { a: 1, b: 'x,y' }],
  [new Field('bytes', new Binary(), true), Buffer.alloc(12 * MIB + 1, 'abcdefg')],
  [new Field('none', new Utf8(), true), null],
  [new Field('empty', new Utf8(), true), ''],
  [new Field('text', new Utf8(), false), 'größe "€"\n\\'.repeat(100_000)],
  [new Field('word', new Utf8(), true), 'é'.repeat(MIB)],
  [new Field('vector', listOf(new Float64(), false), false), numbers(140_000).map((at) => at / 4)],
  [new Field('matrix', listOf(listOf(new Int32())), true), [[7], numbers(270_000), [8, 9]]],
  [new Field('ragged', listOf(listOf(new Int32())), true), [[], numbers(270_000)]],
  [new Field('words', listOf(new Utf8()), true), ['a"b', null, '']],
];

/** The row stands twice, so a slice of it has an offset. */
const twice = batchOf(
  new Schema(CELLS.map(([field]) => field)),
  CELLS.map(([{ type }, value]) => dataOf(type, [value, value])),
  2,
);
const rows = [twice.slice(0, 1), twice.slice(1, 2)];
const sharesBytes = ({ buffer }: Uint8Array) => buffer === twice.data.children[1]!.values.buffer;

/** The comparison of vitest takes minutes for millions of items. */
async function expectSame(actual: Parameters<typeof valuesOfAll>[0]): Promise<void> {
  expect(isDeepStrictEqual(await valuesOfAll(actual), await valuesOfAll(batchesOf(twice)))).toBe(true);
}

test.each(
  casesOfTier([
    ['CSV', writeCsv],
    ['JSON lines', (batches) => writeJsonLines(batches, ['none'])],
  ] as [string, typeof writeCsv][]),
)('%s has a large row in small pieces, with the text of any row', async (_, write) => {
  const pieces = await collect(write(batchesOf(...rows)));
  expect(Math.max(...pieces.map(({ length }) => length))).toBeLessThan(MIB);
  expect(Buffer.concat(pieces).equals(await bytesOfAll(write(batchesOf(twice))))).toBe(true);
});

test('an Arrow stream has a large value without a copy', async () => {
  const pieces = await collect(writeArrowStream(batchesOf(...rows)));
  expect(pieces.filter(sharesBytes)).toHaveLength(2);
  await expectSame(readArrowStream(sourceOf(...pieces)));
});

test('the head of a blob has a large value without a copy', async () => {
  const { whole } = await readHead(writeArrowStream(batchesOf(rows[0]!)), MIB);
  expect((await collect(whole)).filter(sharesBytes)).toHaveLength(1);
});

test('a large row does not wait for the next one to be joined with it', async () => {
  function* source() {
    yield rows[0]!;
    throw new Error('the next row was requested');
  }
  expect((await joinBatches(source())[Symbol.asyncIterator]().next()).value).toBe(rows[0]);
});

test('Parquet has a large value without a copy', async () => {
  const pieces = await collect(writeParquet(batchesOf(...rows)));
  expect(pieces.filter(sharesBytes)).toHaveLength(2);
  const file = Buffer.concat(pieces);
  await expectSame(readParquet(rangesOf(file).read, file.length));
});

test('pyarrow reads the same large values from Parquet as from Arrow', nightly(needs('pandas')), async () => {
  const folder = await mkdtemp(join(tmpdir(), 'polaris-large-rows-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  await writeFile(join(folder, 'rows.parquet'), writeParquet(batchesOf(...rows)));
  await writeFile(join(folder, 'rows.arrow'), writeArrowStream(batchesOf(twice)));
  const program = `import pyarrow.parquet
expected = pyarrow.ipc.open_stream('rows.arrow').read_all()
print(pyarrow.parquet.read_table('rows.parquet').cast(expected.schema).equals(expected))`;
  expect(execFileSync(PANDAS_PYTHON, ['-c', program], { cwd: folder, encoding: 'utf8' }).trim()).toBe('True');
});
