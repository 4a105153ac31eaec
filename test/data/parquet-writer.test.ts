/**
 * Writing Parquet: joined row groups, statistics, failures of the library, and what other programs read.
 */
import { execFileSync } from 'node:child_process';
import { mkdtemp, readFile, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { DuckDBInstance } from '@duckdb/node-api';
import {
  Decimal,
  Field,
  FixedSizeList,
  Float16,
  Float32,
  Float64,
  Int32,
  List,
  Null,
  RecordBatchStreamWriter,
  Schema,
  SparseUnion,
  Uint32,
  Uint64,
  Utf8,
} from 'apache-arrow';
import fc from 'fast-check';
import { parquetMetadata } from 'hyparquet';
import polars from 'nodejs-polars';
import { expect, onTestFinished, test } from 'vitest';
import { batchOf, makeColumn } from '../../src/data/arrow/column-builder.ts';
import { readParquet } from '../../src/data/parquet/parquet-reader.ts';
import { PARQUET_GROUP_ROWS, writeParquet } from '../../src/data/parquet/parquet-writer.ts';
import { encodeParquet } from '../../src/data/parquet/wasm-encoder.ts';
import { needs, PANDAS_PYTHON } from '../support/needs.ts';
import { runsOfTier } from '../support/tiers.ts';
import { batchesOf, bytesOfAll, collect, KINDS, rangesOf, SEED, tableOf, tables, valuesOfAll } from './arbitrary.ts';

const write = (...batches: Parameters<typeof batchesOf>) => bytesOfAll(writeParquet(batchesOf(...batches)));
const read = (bytes: Uint8Array) => readParquet(rangesOf(bytes).read, bytes.byteLength);
const item = (type: Field['type']) => new Field('item', type, true);

async function saved(bytes: Uint8Array): Promise<string> {
  const folder = await mkdtemp(join(tmpdir(), 'polaris-parquet-'));
  onTestFinished(() => rm(folder, { recursive: true }));
  const path = join(folder, 'table.parquet');
  await writeFile(path, bytes);
  return path;
}

async function duckdb(sql: string): Promise<unknown[]> {
  const instance = await DuckDBInstance.create();
  onTestFinished(() => instance.closeSync());
  return (await (await instance.connect()).runAndReadAll(sql)).getRowsJson();
}

function pyarrow(path: string, code: string): string {
  const program = `import sys, pyarrow.parquet as pq\nfile = pq.ParquetFile(sys.argv[1])\n${code}`;
  return execFileSync(PANDAS_PYTHON, ['-c', program, path], { encoding: 'utf8' }).trim();
}

test('the slices of a batch give the same values as the whole', async () => {
  const more = {
    nulls: { type: new List(item(new Null())), value: fc.array(fc.constant(null), { maxLength: 3 }) },
    halves: { type: new List(item(new Float16())), value: fc.array(fc.constantFrom(null, 0.5, -2), { maxLength: 3 }) },
    cents: { type: new Decimal(2, 5, 256), value: fc.bigInt({ min: -99_999n, max: 99_999n }) },
  };
  await fc.assert(
    fc.asyncProperty(tables({ ...KINDS, ...more }, { minRows: 12 }), fc.nat(11), async ({ batch, values }, cut) => {
      const sliced = await valuesOfAll(read(await write(batch.slice(0, cut), batch.slice(cut))));
      expect(sliced).toEqual(await valuesOfAll(read(await write(batch))));
      expect(sliced.slice(-3)).toEqual(values.slice(-3));
    }),
    { seed: SEED, numRuns: runsOfTier(10) },
  );
});

/** Each row group has its own number and text. A list of Thrift has another header from 15 elements. */
function sixteenGroups(): Promise<Uint8Array> {
  const batches = Array.from({ length: 16 }, (_, group) => {
    const n = { type: new Int32(), values: new Array(PARQUET_GROUP_ROWS).fill(group) };
    return tableOf({ n, t: { type: new Utf8(), values: n.values.map(String) } }).batch;
  });
  return write(...batches);
}

test('DuckDB and Polars find the rows of each row group', async () => {
  const bytes = await sixteenGroups();
  const bounds = parquetMetadata(bytes).row_groups.map(({ columns }) => columns[0]!.meta_data!.statistics!.max_value);
  expect(bounds).toEqual(Array.from({ length: 16 }, (_, group) => group));
  const path = await saved(bytes);
  const counted = await duckdb(`SELECT t, count(*)::INT FROM '${path}' WHERE n IN (0, 15) GROUP BY t ORDER BY t`);
  expect(counted).toEqual(['0', '15'].map((text) => [text, PARQUET_GROUP_ROWS]));
  const found = await polars.scanParquet(path).filter(polars.col('n').eq(9)).collect();
  expect([found.height, found.row(0)]).toEqual([PARQUET_GROUP_ROWS, [9, '9']]);
});

test('pyarrow finds the rows of each row group', needs('pandas'), async () => {
  const code = 'print(file.metadata.num_rows, file.read_row_group(15).to_pylist()[-1])';
  expect(pyarrow(await saved(await sixteenGroups()), code)).toBe(`${16 * PARQUET_GROUP_ROWS} {'n': 15, 't': '15'}`);
});

test.each(['1.0', '2.0'])(
  'a page of version %s with a checksum is refused after a flipped bit',
  needs('pandas'),
  async (version) => {
    const path = await saved(await write(tableOf({ word: { type: new Utf8(), values: ['apple', 'pear'] } }).batch));
    const options = `compression='none', use_dictionary=False, write_statistics=False, data_page_version='${version}'`;
    pyarrow(path, `pq.write_table(file.read(), sys.argv[1], write_page_checksum=True, ${options})`);
    const bytes = await readFile(path);
    expect(await valuesOfAll(read(bytes))).toEqual([['apple', 'pear']]);
    bytes[bytes.indexOf('pear')]! ^= 1;
    await expect(valuesOfAll(read(bytes))).rejects.toThrow(/BAD_DATA.*checksum/);
  },
);

const EXTREMES = tableOf({
  u32: { type: new Uint32(), values: [1, 2 ** 32 - 1, null] },
  u64: { type: new Uint64(), values: [2n ** 64n - 1n, 1n, 2n] },
  narrow: { type: new Decimal(2, 5, 128), values: [-150n, 255n, 1n] },
  wide: { type: new Decimal(0, 30, 128), values: [128n, -(10n ** 29n), -1n] },
  nan: { type: new Float64(), values: [Number.NaN, 2, -1] },
  float: { type: new Float32(), values: [2, -1, null] },
  zero: { type: new Float64(), values: [0, 0, 0] },
  minus: { type: new Float32(), values: [-0, -0, -0] },
  text: { type: new Utf8(), values: ['z', 'ä', 'a'] },
}).batch;

test('pyarrow reads statistics that order unsigned numbers, decimals, NaN and zeros', needs('pandas'), async () => {
  const code = `for at, field in enumerate(file.schema_arrow):
    stats = file.metadata.row_group(0).column(at).statistics
    print(field.type, stats and f'{stats.min!a} {stats.max!a} {stats.null_count}')`;
  expect(pyarrow(await saved(await write(EXTREMES)), code).split('\n')).toEqual([
    'uint32 1 4294967295 1',
    'uint64 1 18446744073709551615 0',
    "decimal128(5, 2) Decimal('-1.50') Decimal('2.55') 0",
    `decimal128(30, 0) Decimal('${-(10n ** 29n)}') Decimal('128') 0`,
    'double None',
    'float -1.0 2.0 1',
    'double -0.0 0.0 0',
    'float -0.0 0.0 0',
    "string 'a' '\\xe4' 0",
  ]);
});

test('DuckDB skips no row because of statistics', async () => {
  const path = await saved(await write(EXTREMES));
  const conditions = ['u32 > 2147483648', 'u64 = 1', 'narrow < 0', 'wide = 128', 'nan = 2', 'isnan(nan)', "text > 'z'"];
  const counts = conditions.map((condition) => `(SELECT count(*)::INT FROM '${path}' WHERE ${condition})`);
  expect(await duckdb(`SELECT ${counts.join(', ')}`)).toEqual([conditions.map(() => 1)]);
  expect(await duckdb(`SELECT DISTINCT signbit(zero), signbit(minus) FROM '${path}'`)).toEqual([[false, true]]);
});

test('a decimal with more digits than its type is refused, not cut', async () => {
  const { batch } = tableOf({ d: { type: new Decimal(0, 5, 256), values: [2n ** 128n + 1n] } });
  await expect(write(batch)).rejects.toMatchObject({
    detail: 'A value cannot be written to Parquet: a decimal has more digits than its type.',
  });
});

test('a trap of the library breaks neither a file in progress nor a later one', async () => {
  const { batch } = tableOf({ n: { type: new Int32(), values: new Array(PARQUET_GROUP_ROWS).fill(7) } });
  const pieces = writeParquet(batchesOf(batch, batch))[Symbol.asyncIterator]();
  const first = await pieces.next();
  // The library panics at a union.
  const schema = new Schema([new Field('u', new SparseUnion([0], [item(new Int32())]))]);
  const stream = new RecordBatchStreamWriter().reset(undefined, schema).finish().toUint8Array(true);
  expect(() => encodeParquet(stream, schema, false)).toThrow(
    expect.objectContaining({ code: 'BAD_DATA', cause: expect.objectContaining({ name: 'RuntimeError' }) }),
  );
  const file = Buffer.concat([first.value, (await pieces.next()).value]);
  expect(await valuesOfAll(read(file))).toEqual([new Array(2 * PARQUET_GROUP_ROWS).fill(7)]);
});

test('a row with five million numbers is written and read', async () => {
  const numbers = new Float32Array(5_000_000).map((_, at) => at);
  const type = new FixedSizeList(numbers.length, item(new Float32()));
  const child = makeColumn({ type: new Float32(), length: numbers.length, nullCount: 0, data: numbers });
  const batch = batchOf(new Schema([new Field('v', type)]), [makeColumn({ type, length: 1, nullCount: 0, child })]);
  const batches = await collect(read(await write(batch, batch)));
  const lists = batches.map(({ data }) => Buffer.from(data.children[0]!.children[0]!.values.buffer));
  expect(lists.map((list) => list.equals(Buffer.from(numbers.buffer)))).toEqual([true, true]);
});
