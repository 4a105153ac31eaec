/**
 * Reading and writing Parquet: round trips, files of other writers, and untrusted files.
 */
import { mkdtemp, readdir, rm, stat, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { brotliCompressSync, gzipSync } from 'node:zlib';
import {
  DateMillisecond,
  Decimal,
  Duration,
  Field,
  Float64,
  Int8,
  Int16,
  Int32,
  Int64,
  Struct,
  Time,
  Timestamp,
  TimeUnit,
  Uint8,
  Uint16,
  Uint32,
  Uint64,
  Utf8,
} from 'apache-arrow';
import fc from 'fast-check';
import { parquetMetadata, parquetReadObjects, type SchemaElement } from 'hyparquet';
import { parquetWriteBuffer } from 'hyparquet-writer';
import polars from 'nodejs-polars';
import { describe, expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { PolarisError } from '../../src/base/errors.ts';
import { BATCH_ROWS } from '../../src/base/limits.ts';
import { batchValues, type Value, valuesOf } from '../../src/data/arrow/column-values.ts';
import { decompressLz4 } from '../../src/data/arrow/lz4.ts';
import { describeSchema } from '../../src/data/arrow/table-schema.ts';
import { decompressSnappy } from '../../src/data/parquet/block-codecs.ts';
import { readParquet } from '../../src/data/parquet/parquet-reader.ts';
import { PARQUET_GROUP_ROWS, writeParquet } from '../../src/data/parquet/parquet-writer.ts';
import { decodeRuns } from '../../src/data/parquet/value-encodings.ts';
import { CopiedSource, spool } from '../../src/data/spool.ts';
import { nightly, runsOfTier } from '../support/tiers.ts';
import {
  batchesOf,
  bytesOfAll,
  collect,
  inPieces,
  KINDS,
  rangesOf,
  SEED,
  tableOf,
  tables,
  valuesOfAll,
} from './arbitrary.ts';

const write = (...batches: Parameters<typeof batchesOf>) => bytesOfAll(writeParquet(batchesOf(...batches)));
const read = (bytes: Uint8Array) => readParquet(rangesOf(bytes).read, bytes.byteLength);

async function outcome(bytes: Uint8Array): Promise<string> {
  try {
    for (const batch of await collect(read(bytes))) batchValues(batch);
    return 'read';
  } catch (error) {
    if (!(error instanceof PolarisError)) throw error;
    expect(['BAD_DATA', 'BAD_SCHEMA', 'BATCH_TOO_LARGE']).toContain(error.code);
    return error.code;
  }
}

describe('round trips', () => {
  /** Expected values of types whose unit Parquet does not have. */
  const converted: Record<string, (value: Value) => Value> = {
    date64: (ms) => Number(ms) / 86_400_000,
    time32s: (seconds) => (seconds as number) * 1_000,
    timestamp_s: (seconds) => (seconds as bigint) * 1_000n,
  };

  test('every type is read back with the same values', async () => {
    await fc.assert(
      fc.asyncProperty(tables(KINDS), async ({ batch, values, schema }) => {
        const expected = values.map((column, at) => {
          const change = converted[schema.fields[at]!.name] ?? ((value: Value) => value);
          return column.map((value) => (value === null ? null : change(value)));
        });
        expect(await valuesOfAll(read(await write(batch)))).toEqual(expected);
      }),
      { seed: SEED, numRuns: runsOfTier(25) },
    );
  });

  test('some types and time zones change as documented', async () => {
    const table = tableOf({
      d: { type: new DateMillisecond(), values: [0n] },
      t: { type: new Time(TimeUnit.SECOND, 32), values: [1] },
      s: { type: new Timestamp(TimeUnit.SECOND, 'Europe/Berlin'), values: [1n] },
      n: { type: new Timestamp(TimeUnit.NANOSECOND, null), values: [1n] },
      u: { type: new Duration(TimeUnit.SECOND), values: [1n] },
      x: { type: new Decimal(2, 5, 128), values: [1n], nullable: false },
      y: { type: new Uint64(), values: [2n ** 64n - 1n] },
    });
    const [batch] = await collect(read(await write(table.batch)));
    expect(describeSchema(batch!.schema)).toBe(
      'd: date32, t: time32(ms), s: timestamp(ms, UTC), n: timestamp(ns), u: int64, x: decimal128(5, 2) not null, y: uint64',
    );
  });

  test('hyparquet can read the files', async () => {
    const type = new Struct([new Field('a', new Int32(), true)]);
    const { batch } = tableOf({ s: { type, values: [{ a: 1 }, null] }, t: { type: new Utf8(), values: ['ä', null] } });
    const file = await write(batch);
    const buffer = new Uint8Array(file).buffer;
    expect(await parquetReadObjects({ file: buffer })).toMatchObject([{ s: { a: 1 }, t: 'ä' }, { t: null }]);
  });

  test('Polars reads integers of every width, and decimals', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'polaris-parquet-'));
    try {
      const { batch } = tableOf({
        i8: { type: new Int8(), values: [-128] },
        i16: { type: new Int16(), values: [-32_768] },
        u8: { type: new Uint8(), values: [255] },
        u16: { type: new Uint16(), values: [65_535] },
        u32: { type: new Uint32(), values: [2 ** 32 - 1] },
        u64: { type: new Uint64(), values: [2n ** 64n - 1n] },
        d: { type: new Decimal(2, 10, 256), values: [150n] },
      });
      await writeFile(join(folder, 'all.parquet'), await write(batch));
      const frame = polars.readParquet(join(folder, 'all.parquet'));
      expect(frame.dtypes.map(String)).toEqual(
        ['Int8', 'Int16', 'UInt8', 'UInt16', 'UInt32', 'UInt64', 'Decimal(10,2)'].map((type) => `DataType(${type})`),
      );
      expect(frame.select('i8', 'i16', 'u8', 'u16', 'u32', 'u64').row(0)).toEqual([
        -128,
        -32_768,
        255,
        65_535,
        2 ** 32 - 1,
        2n ** 64n - 1n,
      ]);
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  test('each row group is sent when it is full', async () => {
    const rows = PARQUET_GROUP_ROWS + 100;
    const { batch } = tableOf({ n: { type: new Int32(), values: Array.from({ length: rows }, (_, at) => at) } });
    const pieces = await collect(writeParquet(batchesOf(batch)));
    expect(pieces.length).toBe(2);
    const bytes = new Uint8Array(Buffer.concat(pieces));
    expect(parquetMetadata(bytes).row_groups.map((group) => Number(group.num_rows))).toEqual([PARQUET_GROUP_ROWS, 100]);
    const [numbers] = await valuesOfAll(read(bytes));
    expect(numbers).toEqual(Array.from({ length: rows }, (_, at) => at));
  });

  test('an empty table keeps its columns', async () => {
    const bytes = await write(tableOf({ n: { type: new Int64(), values: [] } }).batch);
    const [batch] = await collect(read(bytes));
    expect([batch!.numRows, describeSchema(batch!.schema)]).toEqual([0, 'n: int64']);
  });

  test('unsupported types are refused with the column, and values out of range are refused', async () => {
    const { batch } = tableOf({ s: { type: new Struct([]), values: [{}] } });
    await expect(write(batch)).rejects.toMatchObject({
      code: 'BAD_SCHEMA',
      detail: 'Column s has the type struct<>, which Parquet does not support; cast it to another type.',
    });
    const far = tableOf({ t: { type: new Timestamp(TimeUnit.SECOND, null), values: [2n ** 62n] } });
    await expect(write(far.batch)).rejects.toMatchObject({ code: 'BAD_DATA' });
  });
});

/** A ZSTD frame with uncompressed blocks of at most 128 KiB. */
function storedZstd(bytes: Uint8Array): Uint8Array {
  const head = Buffer.of(0x28, 0xb5, 0x2f, 0xfd, 0xa0, 0, 0, 0, 0);
  head.writeUInt32LE(bytes.byteLength, 5);
  const blocks = [head];
  for (let start = 0; start < bytes.byteLength || start === 0; start += 1 << 17) {
    const block = bytes.subarray(start, start + (1 << 17));
    const last = start + block.byteLength >= bytes.byteLength ? 1 : 0;
    const size = Buffer.alloc(3);
    size.writeUIntLE(block.byteLength * 8 + last, 0, 3);
    blocks.push(size, Buffer.from(block));
  }
  return new Uint8Array(Buffer.concat(blocks));
}

/** An LZ4 block with literals only. */
function storedLz4(bytes: Uint8Array): Uint8Array {
  const rest = bytes.byteLength - 15;
  const lengths = rest < 0 ? [] : [...Array(Math.floor(rest / 255)).fill(255), rest % 255];
  return new Uint8Array(Buffer.concat([Buffer.of(Math.min(15, bytes.byteLength) << 4, ...lengths), bytes]));
}

describe('files of other writers', () => {
  const numbers = Array.from({ length: 3_000 }, (_, at) => at * 7 - 50);
  const texts = numbers.map((number) => `row ${number}`);

  test.each(['SNAPPY', 'GZIP', 'BROTLI', 'ZSTD', 'LZ4_RAW', 'UNCOMPRESSED'] as const)(
    'pages compressed with %s can be read',
    async (codec) => {
      const bytes = new Uint8Array(
        parquetWriteBuffer({
          codec,
          compressors: { GZIP: gzipSync, BROTLI: brotliCompressSync, ZSTD: storedZstd, LZ4_RAW: storedLz4 },
          columnData: [
            { name: 'n', data: numbers, type: 'INT32' },
            { name: 't', data: texts, type: 'STRING' },
          ],
        }),
      );
      expect(await valuesOfAll(read(bytes))).toEqual([numbers, texts]);
    },
  );

  test.each([
    ['PLAIN', 'INT32', numbers],
    ['DELTA_BINARY_PACKED', 'INT32', numbers],
    ['DELTA_BINARY_PACKED', 'INT64', numbers.map(BigInt)],
    ['BYTE_STREAM_SPLIT', 'DOUBLE', numbers.map((number) => number / 3)],
    ['RLE_DICTIONARY', 'INT32', numbers.map((number) => Math.abs(number) % 50)],
    ['DELTA_LENGTH_BYTE_ARRAY', 'STRING', texts],
    ['DELTA_BYTE_ARRAY', 'STRING', texts],
    ['RLE', 'BOOLEAN', numbers.map((number) => number % 3 === 0)],
    ['PLAIN', 'BOOLEAN', numbers.map((number) => number % 3 === 0)],
  ] as const)('the encoding %s of %s can be read', async (encoding, type, data) => {
    const nullable = (data as readonly Value[]).map((value, at) => (at % 5 === 0 ? null : value));
    const columnData = [
      { name: 'x', data: [...data] as never[], type, encoding, nullable: false },
      { name: 'y', data: nullable as never[], type, encoding },
    ];
    expect(await valuesOfAll(read(new Uint8Array(parquetWriteBuffer({ columnData }))))).toEqual([[...data], nullable]);
  });

  /** Replaces a field and its value in the footer, for files that hyparquet-writer cannot write. */
  function patched(written: ArrayBuffer, ...changes: (readonly [from: string, to: string])[]): Uint8Array {
    const file = Buffer.from(written);
    const footer = file.byteLength - 8 - file.readUInt32LE(file.byteLength - 8);
    for (const [from, to] of changes) {
      const field = Buffer.from(from, 'hex');
      for (let at = file.indexOf(field, footer); at >= 0; at = file.indexOf(field, at)) file.write(to, at, 'hex');
    }
    return new Uint8Array(file);
  }
  const INT64_TO_INT32 = ['1504', '1502'] as const;
  const INT64_TO_UINT32 = ['2524', '251a'] as const;
  const FIXED_TO_INT96 = ['150e', '1506'] as const;

  test('delta-encoded uint32 whose first value has more than 32 bits are read', async () => {
    const data = [4_000_000_000n, 2n ** 31n, 7n, 2n ** 32n - 1n];
    const schema: SchemaElement[] = [
      { name: 'root', num_children: 1 },
      { name: 'u', type: 'INT64', converted_type: 'INT_64', repetition_type: 'REQUIRED' },
    ];
    const columnData = [{ name: 'u', data, encoding: 'DELTA_BINARY_PACKED' as const }];
    const written = parquetWriteBuffer({ schema, columnData, statistics: false });
    expect(await valuesOfAll(read(patched(written, INT64_TO_INT32, INT64_TO_UINT32)))).toEqual([data.map(Number)]);
  });

  test('a UUID is read as text, and an interval is refused by name', async () => {
    const file = (element: Partial<SchemaElement>, data: Uint8Array[]) => {
      const column: SchemaElement = {
        name: 'x',
        type: 'FIXED_LEN_BYTE_ARRAY',
        repetition_type: 'REQUIRED',
        ...element,
      };
      const schema = [{ name: 'root', num_children: 1 }, column];
      return read(new Uint8Array(parquetWriteBuffer({ schema, columnData: [{ name: 'x', data }] })));
    };
    const bytes = Uint8Array.from({ length: 16 }, (_, at) => 17 * at);
    expect(await valuesOfAll(file({ type_length: 16, logical_type: { type: 'UUID' } }, [bytes]))).toEqual([
      ['00112233-4455-6677-8899-aabbccddeeff'],
    ]);
    await expect(
      collect(file({ type_length: 12, converted_type: 'INTERVAL' }, [new Uint8Array(12)])),
    ).rejects.toMatchObject({ code: 'BAD_SCHEMA', detail: expect.stringContaining('FIXED_LEN_BYTE_ARRAY INTERVAL') });
  });

  function int96File(stamps: readonly (readonly [day: number, nanos: bigint])[]): Uint8Array {
    const data = stamps.map(([day, nanos]) => {
      const bytes = Buffer.alloc(12);
      bytes.writeBigInt64LE(nanos);
      bytes.writeInt32LE(day + 2_440_588, 8);
      return new Uint8Array(bytes);
    });
    const column: SchemaElement = {
      name: 't',
      type: 'FIXED_LEN_BYTE_ARRAY',
      type_length: 12,
      repetition_type: 'REQUIRED',
    };
    const schema = [{ name: 'root', num_children: 1 }, column];
    const columnData = [{ name: 't', data, encoding: 'PLAIN' as const }];
    return patched(parquetWriteBuffer({ schema, columnData, statistics: false }), FIXED_TO_INT96);
  }

  test('INT96 timestamps have nanoseconds, or microseconds if a year needs them', async () => {
    const near = int96File([[1, 5n]]);
    expect(await valuesOfAll(read(near))).toEqual([[86_400_000_000_005n]]);
    const far = int96File([
      [1, 5_000n],
      [2_932_896, 0n],
    ]);
    expect(describeSchema((await collect(read(far)))[0]!.schema)).toBe('t: timestamp(us) not null');
    expect(await valuesOfAll(read(far))).toEqual([[86_400_000_005n, 253_402_214_400_000_000n]]);
    const both = int96File([
      [1, 5n],
      [2_932_896, 0n],
    ]);
    await expect(collect(read(both))).rejects.toMatchObject({
      detail: expect.stringContaining('store it as TIMESTAMP'),
    });
  });

  test('rows of lists may span pages and batches', async () => {
    const rows = BATCH_ROWS + 500;
    const lists = Array.from({ length: rows }, (_, at) =>
      at % 9 === 0 ? null : Array.from({ length: at % 4 }, (_none, item) => (item === 2 ? null : `${at}.${item}`)),
    );
    const schema: SchemaElement[] = [
      { name: 'root', num_children: 2 },
      { name: 'l', repetition_type: 'OPTIONAL', converted_type: 'LIST', num_children: 1 },
      { name: 'list', repetition_type: 'REPEATED', num_children: 1 },
      { name: 'element', type: 'BYTE_ARRAY', converted_type: 'UTF8', repetition_type: 'OPTIONAL' },
      { name: 'n', type: 'INT32', repetition_type: 'OPTIONAL' },
    ];
    const numbers = lists.map((list) => list?.length ?? null);
    const columnData = [
      { name: 'l', data: lists },
      { name: 'n', data: numbers },
    ];
    for (const pageSize of [500, 100_000_000]) {
      const bytes = new Uint8Array(parquetWriteBuffer({ schema, columnData, pageSize, rowGroupSize: 1_000_000 }));
      const batches = await collect(read(bytes));
      expect(batches.map((batch) => batch.numRows)).toEqual([BATCH_ROWS, 500]);
      expect(await valuesOfAll(batchesOf(...batches))).toEqual([lists, numbers]);
    }
  });

  test('long texts of a dictionary get small batches, although the file states a small size', async () => {
    const long = 'x'.repeat(2 ** 20);
    const data = Array.from({ length: 200 }, (_, at) => (at < 100 ? 'short' : long));
    const columnData = [{ name: 't', data, type: 'STRING' as const, encoding: 'RLE_DICTIONARY' as const }];
    const batches = await collect(read(new Uint8Array(parquetWriteBuffer({ columnData }))));
    const columns = batches.map((batch) => batch.data.children[0]!);
    expect(Math.max(...columns.map(({ values }) => values.buffer.byteLength))).toBeLessThanOrEqual(16 * 2 ** 20);
    const lengths = columns.flatMap(valuesOf).map((text) => (text as string).length);
    expect(lengths).toEqual(data.map((text) => text.length));
  });

  test('a character that is split between two texts is refused', async () => {
    const schema: SchemaElement[] = [
      { name: 'root', num_children: 1 },
      { name: 't', type: 'BYTE_ARRAY', converted_type: 'UTF8', repetition_type: 'REQUIRED' },
    ];
    const columnData = [{ name: 't', data: ['a', '<<<<', '>>>>'], encoding: 'PLAIN' as const }];
    const file = Buffer.from(parquetWriteBuffer({ schema, columnData, codec: 'UNCOMPRESSED', statistics: false }));
    file[file.indexOf('<<<<') + 3] = 0xc3;
    file[file.indexOf('>>>>')] = 0xa4;
    await expect(collect(read(file))).rejects.toMatchObject({
      detail: 'Parquet: value 2 of column t is not valid UTF-8; store it as binary.',
    });
  });

  test('a row group of a million rows and twelve columns is read', async () => {
    const data = Float64Array.from({ length: runsOfTier(1_048_576) }, (_, at) => at / 7);
    const columnData = Array.from({ length: 12 }, (_, at) => ({
      name: `c${at}`,
      data,
      type: 'DOUBLE' as const,
      encoding: 'PLAIN' as const,
      nullable: false,
    }));
    const bytes = new Uint8Array(
      parquetWriteBuffer({ columnData, codec: 'UNCOMPRESSED', rowGroupSize: data.length, statistics: false }),
    );
    let rows = 0;
    for await (const batch of read(bytes)) rows += batch.numRows;
    expect(rows).toBe(data.length);
  });

  test('encrypted files and other formats are refused', async () => {
    expect(await outcome(Buffer.from('PAR1....PARE'))).toBe('BAD_DATA');
    expect(await outcome(Buffer.from('no parquet at all'))).toBe('BAD_DATA');
    expect(await outcome(new Uint8Array(0))).toBe('BAD_DATA');
  });
});

describe('untrusted files', () => {
  test('a file with flipped bits is read or refused', nightly(), async () => {
    const [table] = fc.sample(tables(KINDS, { minRows: 12 }), { seed: SEED, numRuns: 1 });
    const whole = await write(table!.batch);
    const footer = new DataView(whole.buffer, whole.byteOffset).getUint32(whole.byteLength - 8, true);
    const outcomes: Record<string, number> = {};
    await fc.assert(
      fc.asyncProperty(
        fc.array(fc.tuple(fc.boolean(), fc.nat(), fc.integer({ min: 1, max: 255 })), { minLength: 1, maxLength: 3 }),
        async (flips) => {
          const bytes = whole.slice();
          for (const [inFooter, where, flip] of flips) {
            const data = whole.byteLength - footer - 8;
            bytes[inFooter ? data + (where % footer) : where % data]! ^= flip;
          }
          const seen = await outcome(bytes);
          outcomes[seen] = (outcomes[seen] ?? 0) + 1;
        },
      ),
      { seed: SEED, numRuns: 250 },
    );
    expect(outcomes['BAD_DATA']).toBeGreaterThan(50);
    expect(outcomes['read']).toBeGreaterThan(20);
  });

  test('a truncated file is refused', async () => {
    const bytes = await write(tableOf({ n: { type: new Float64(), values: [1, null, 3] } }).batch);
    for (let end = 0; end < bytes.length; end++) expect(await outcome(bytes.subarray(0, end))).toBe('BAD_DATA');
  });

  test('a run yields at most the requested count of numbers', () => {
    // A run of 2^27 - 1 numbers, all 5.
    const numbers = new Uint32Array(4);
    expect(decodeRuns(Uint8Array.of(0xfe, 0xff, 0xff, 0x7f, 5), 3, numbers)).toBe(5);
    expect(numbers).toEqual(new Uint32Array([5, 5, 5, 5]));
    const truncated = 'a run of numbers is truncated';
    expect(() => decodeRuns(Uint8Array.of(0x03, 0xff), 3, new Uint32Array(8))).toThrow(truncated);
    expect(() => decodeRuns(new Uint8Array(100), 1, new Uint32Array(1))).toThrow(truncated);
    expect(() => decodeRuns(new Uint8Array(9).fill(0xff), 1, new Uint32Array(1))).toThrow(truncated);
  });

  test('decompression ends within the size in the page header', () => {
    const longMatch = Buffer.concat([Buffer.of(0x1f, 0x61, 1, 0), Buffer.alloc(1 << 20, 0xff), Buffer.of(0)]);
    expect(() => decompressLz4(longMatch, new Uint8Array(100))).toThrow('longer than its header says');
    const backwards = Uint8Array.of(4, 0xfc, 0xfa, 0xff, 0xff, 0xff, 0, 0, 0, 0);
    expect(() => decompressSnappy(backwards, new Uint8Array(100))).toThrow('truncated');
    expect(() => decompressSnappy(Uint8Array.of(4, 0x01, 0x01), new Uint8Array(4))).toThrow(
      'refers to data before its start',
    );
    expect(decompressLz4(Uint8Array.of(0x32, 0x61, 0x62, 0x63, 3, 0, 0x10, 0x64), new Uint8Array(10))).toEqual(
      new Uint8Array(Buffer.from('abcabcabcd')),
    );
  });

  test('nested lists in the footer cannot exhaust the memory', async () => {
    const lists = Buffer.concat(Array.from({ length: 30 }, () => Buffer.of(0xf9, 0x80, 0x80, 0x80, 0x0f)));
    const footer = Buffer.concat([Buffer.of(0x29), lists]);
    const length = Buffer.alloc(4);
    length.writeUInt32LE(footer.length);
    const bytes = Buffer.concat([Buffer.from('PAR1'), footer, length, Buffer.from('PAR1')]);
    await expect(collect(read(bytes))).rejects.toMatchObject({
      detail: expect.stringContaining('the metadata of the file has a list of'),
    });
  });
});

describe('spool files', () => {
  test('a source is read again from the start, unless it is above the limit', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'polaris-spool-'));
    try {
      for (const [limit, again] of [
        [10, '0123456789'],
        [9, null],
      ] as const) {
        await using copy = await CopiedSource.open(inPieces(Buffer.from('0123456789'), 3), join(folder, 'body'), limit);
        for await (const piece of copy.first()) if (Buffer.from(piece).toString() === '345') break;
        for (let time = 0; time < 2; time++) {
          const source = await copy.again();
          expect(source && Buffer.from(await bytesOfAll(source)).toString()).toBe(again);
        }
      }
      expect(await readdir(folder)).toEqual([]);
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  test('many small pieces do not wait in memory until they fill a write', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'polaris-spool-'));
    try {
      const path = join(folder, 'body');
      const body = Buffer.alloc(3_000, 'x');
      await using copy = await CopiedSource.open(inPieces(body, 1), path, body.length);
      expect(await bytesOfAll(copy.first())).toHaveLength(body.length);
      expect((await stat(path)).size).toBeGreaterThan(0);
      expect(await bytesOfAll(must(await copy.again(), 'the copy'))).toHaveLength(body.length);
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  test('a body is stored up to the limit, read by ranges, and removed', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'polaris-spool-'));
    try {
      const body = Buffer.from('0123456789');
      const path = join(folder, 'body');
      {
        await using file = await spool(inPieces(body, 3), path, 10);
        expect(file.bytes).toBe(10);
        expect(Buffer.concat(await collect(file.read(2, 7))).toString()).toBe('23456');
        expect(Buffer.concat(await collect(file.read(8, 20))).toString()).toBe('89');
      }
      await expect(stat(path)).rejects.toMatchObject({ code: 'ENOENT' });
      await expect(spool(inPieces(body, 3), path, 9)).rejects.toMatchObject({ code: 'BODY_TOO_LARGE' });
      await expect(stat(path)).rejects.toMatchObject({ code: 'ENOENT' });
      await writeFile(path, 'existing');
      await expect(spool(inPieces(body, 3), path, 10)).rejects.toMatchObject({ code: 'EEXIST' });
    } finally {
      await rm(folder, { recursive: true });
    }
  });
});
