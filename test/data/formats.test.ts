/**
 * The table of formats: selection, round trips, compressed bodies and memory.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtemp, readdir, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { gzipSync } from 'node:zlib';
import { Int64, tableFromArrays, Utf8 } from 'apache-arrow';
import { describe, expect, test } from 'vitest';
import { PolarisError } from '../../src/base/errors.ts';
import type { ByteSource } from '../../src/data/arrow/sources.ts';
import { LARGE_CONVERSION_BYTES, writeTable } from '../../src/data/conversion/large-tables.ts';
import { decodeText } from '../../src/data/decode-text.ts';
import { charsetOf, FORMATS, formatFor, formatNamed, formatOf } from '../../src/data/formats.ts';
import { decodeBody, GUNZIP_RATIO_FREE_BYTES, gunzip } from '../../src/data/gunzip.ts';
import { unzstd } from '../../src/data/unzstd.ts';
import { testDirectory } from '../support/test-directory.ts';
import { testProgram } from '../support/test-program.ts';
import { nightlyUnless } from '../support/tiers.ts';
import { batchesOf, bytesOfAll, collect, inPieces, stored, tableOf, valuesOfAll } from './arbitrary.ts';

const name = (find: () => { name: string }) => {
  try {
    return find().name;
  } catch (error) {
    if (error instanceof PolarisError) return error.code;
    throw error;
  }
};

describe('media types', () => {
  test.each([
    ['text/csv', 'csv'],
    ['Text/CSV; Charset="UTF-8"; header=present', 'csv'],
    ['text/csv; charset=latin1', 'csv'],
    ['text/csv; charset=none', 'UNSUPPORTED_MEDIA_TYPE'],
    ['application/vnd.apache.parquet; charset=latin1', 'UNSUPPORTED_MEDIA_TYPE'],
    ['application/x-ndjson', 'jsonl'],
    ['application/vnd.apache.arrow.file', 'arrow-file'],
    ['application/json', 'UNSUPPORTED_MEDIA_TYPE'],
    ['', 'UNSUPPORTED_MEDIA_TYPE'],
    [undefined, 'UNSUPPORTED_MEDIA_TYPE'],
  ])('a body of %s is %s', (contentType, expected) => {
    expect(name(() => formatOf(contentType))).toBe(expected);
  });

  test.each([
    [undefined, 'arrow'],
    ['*/*', 'arrow'],
    ['text/csv', 'csv'],
    ['text/*', 'csv'],
    ['text/plain', 'NOT_ACCEPTABLE'],
    ['text/plain, */*;q=0.1', 'arrow'],
    ['text/csv;q=0.5, application/vnd.apache.parquet', 'parquet'],
    ['application/jsonl;q=0.4, text/csv;q=0.3, application/*;q=0', 'jsonl'],
    ['*/*, application/vnd.apache.arrow.stream;q=0', 'arrow-file'],
    ['text/csv;q=0', 'NOT_ACCEPTABLE'],
    ['text/csv;q=nonsense', 'csv'],
    [' ', 'arrow'],
    ['text/html,application/xhtml+xml,application/xml;q=0.9,*/*;q=0.8', 'arrow'],
    ['application/json, text/plain, */*', 'arrow'],
    ['text/csv, */*', 'csv'],
    ['application/x-ndjson, text/csv', 'jsonl'],
    ['Text/CSV; charset="UTF-8"; header=present', 'csv'],
    ['text/csv; charset=utf-8; Q=0.1, application/x-ndjson; q=0.2', 'jsonl'],
    ['application/vnd.apache.arrow.stream; shown-as=csv', 'arrow'],
    [',;,=/', 'NOT_ACCEPTABLE'],
    ['x'.repeat(2_000), 'NOT_ACCEPTABLE'],
  ])('for %s the answer is %s', (accept, expected) => {
    expect(name(() => formatFor(accept))).toBe(expected);
  });

  test('an unsupported type is refused with the supported ones', () => {
    expect(() => formatOf('image/png')).toThrow(
      'The Content-Type "image/png" is not supported; send one of application/vnd.apache.arrow.stream, ' +
        'application/vnd.apache.arrow.file, text/csv, application/x-ndjson, application/vnd.apache.parquet, text/plain, ' +
        'application/vnd.openxmlformats-officedocument.spreadsheetml.sheet.',
    );
    expect(() => formatFor('image/png')).toThrow('accept one of application/vnd.apache.arrow.stream, ');
  });

  test('a format is found by its name', () => {
    expect(formatNamed('csv')?.name).toBe('csv');
    expect(formatNamed('xml')).toBeUndefined();
  });
});

/** A zstd frame with one uncompressed block. */
function zstdFrame(bytes: Uint8Array): Buffer {
  const block = Buffer.of(bytes.byteLength * 8 + 1, 0, 0);
  return Buffer.concat([Buffer.from('28b52ffd20', 'hex'), Buffer.of(bytes.byteLength), block, bytes]);
}
/** A zstd frame of two bytes that readers skip. */
const SKIPPED = Buffer.from('502a4d180200000061ff', 'hex');

describe('text files', () => {
  const text = 'name\nKöln\n';
  const utf16 = Buffer.from(`\ufeff${text}`, 'utf16le');
  test.each([
    ['UTF-8 with a byte order mark', Buffer.from(`\ufeff${text}`)],
    ['UTF-16 with a byte order mark', utf16],
    ['big-endian UTF-16', Buffer.from(utf16).swap16()],
    ['gzip', gzipSync(text)],
    ['UTF-16 and gzip', gzipSync(utf16)],
    ['zstd', zstdFrame(Buffer.from(text))],
    [
      'zstd in two frames',
      Buffer.concat([zstdFrame(Buffer.from('name\n')), SKIPPED, zstdFrame(Buffer.from('Köln\n'))]),
    ],
  ])('%s is read', async (_encoding, bytes) => {
    expect(await stored('csv', bytes)).toEqual({ schema: 'name: utf8', values: [['Köln']] });
  });

  test.each([
    [
      'a truncated frame',
      zstdFrame(Buffer.from(text)).subarray(0, -1),
      'The body is not valid zstd (it is truncated).',
    ],
    ['data after a frame', Buffer.concat([zstdFrame(Buffer.from(text)), Buffer.from('abcd')]), 'there is no frame'],
    ['a window of 2 GiB', Buffer.from('28b52ffd00a8010000', 'hex'), 'a zstd window of 2147483648 bytes'],
    // One block of 128 KiB per four bytes.
    [
      'a decompression bomb',
      Buffer.concat([Buffer.from('28b52ffd0038', 'hex'), Buffer.alloc(4 * 1_000, Buffer.from('02001061', 'hex'))]),
      'times as large as the compressed one',
    ],
  ])('zstd with %s is refused', async (_what, bytes, detail) => {
    await expect(bytesOfAll(unzstd(inPieces(bytes), 2 ** 30))).rejects.toMatchObject({
      code: 'BAD_DATA',
      detail: expect.stringContaining(detail),
    });
  });

  test('a code page is read if it is named, and refused otherwise', async () => {
    const bytes = Buffer.from(text, 'latin1');
    const charset = charsetOf('text/csv; charset="windows-1252"');
    expect(Buffer.from(await bytesOfAll(decodeText(inPieces(bytes), { charset, bytesMax: 100 }))).toString()).toBe(
      text,
    );
    await expect(stored('csv', bytes)).rejects.toMatchObject({
      detail: expect.stringMatching(/^Line 2 is not valid UTF-8; .* --charset, such as windows-1252/),
    });
  });

  test.each([
    [
      'PK\u0003\u0004',
      'The file is a workbook or a ZIP archive; send it as xlsx, save it as xlsx or CSV, or unpack it.',
    ],
    ['PAR1\u0015', 'The file is Parquet; send it as parquet.'],
  ])('other files are refused with the way out', async (start, detail) => {
    await expect(stored('csv', `${start}\n1\n`)).rejects.toMatchObject({ code: 'BAD_DATA', detail });
  });
});

test('a column may be called like the start of another file', async () => {
  for (const name of ['PAR1', 'ARROW1', 'BZh', 'PK']) {
    expect((await stored('csv', `${name},x\n1,2\n`)).schema).toBe(`${name}: int64, x: int64`);
  }
});

describe('every format', () => {
  const table = tableOf({
    t: { type: new Utf8(), values: ['a', 'ü', ''] },
    n: { type: new Int64(), values: [1n, null, -3n] },
  });

  test('reads what it writes, and removes its spool file', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'polaris-formats-'));
    const options = { spoolPath: join(folder, 'spool'), spoolBytesMax: 1 << 20 };
    try {
      for (const format of FORMATS) {
        if (format.write === null) continue;
        const bytes = await bytesOfAll(format.write(batchesOf(table.batch)));
        expect(await valuesOfAll(format.read(inPieces(bytes), options)), format.name).toEqual(table.values);
        expect(await readdir(folder)).toEqual([]);
      }
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  test('rethrows errors of the source, and removes its spool file', async () => {
    const folder = await mkdtemp(join(tmpdir(), 'polaris-formats-'));
    try {
      for (const format of FORMATS) {
        const bytes =
          format.write === null ? Buffer.from('a\nb\n') : await bytesOfAll(format.write(batchesOf(table.batch)));
        const broken = new Error('connection lost');
        async function* source(): ByteSource {
          yield bytes.subarray(0, bytes.byteLength >> 1);
          throw broken;
        }
        const options = { spoolPath: join(folder, 'spool'), spoolBytesMax: 1 << 20 };
        await expect(collect(format.read(source(), options)), format.name).rejects.toBe(broken);
        expect(await readdir(folder)).toEqual([]);
      }
    } finally {
      await rm(folder, { recursive: true });
    }
  });

  test('writes its first bytes after one batch, except Parquet, which needs a row group', async () => {
    for (const { name: format, write } of FORMATS) {
      if (write === null || format === 'parquet') continue;
      let batchCount = 0;
      async function* batches() {
        for (;;) {
          batchCount++;
          yield tableOf({ t: { type: new Utf8(), values: Array(2_000).fill('x'.repeat(50)) } }).batch;
        }
      }
      const bytes = write(batches())[Symbol.asyncIterator]();
      await bytes.next();
      expect(batchCount, format).toBe(1);
      await bytes.return?.();
    }
  });
});

describe('gzip', () => {
  test('a gzip body is decompressed, and other encodings are refused', async () => {
    const body = Buffer.from('a,b\n1,2\n'.repeat(10_000));
    const compressed = gzipSync(body);
    expect(Buffer.from(await bytesOfAll(decodeBody(inPieces(compressed), 'gzip', body.length)))).toEqual(body);
    expect(Buffer.from(await bytesOfAll(decodeBody(inPieces(body), undefined, 0)))).toEqual(body);
    expect(() => decodeBody(inPieces(body), 'br', 1)).toThrow(PolarisError);
  });

  test('a body may reach the size limit but not exceed it', async () => {
    const compressed = gzipSync(Buffer.alloc(1_000, 'x'));
    expect((await bytesOfAll(gunzip(inPieces(compressed), 1_000))).byteLength).toBe(1_000);
    await expect(bytesOfAll(gunzip(inPieces(compressed), 999))).rejects.toMatchObject({ code: 'BODY_TOO_LARGE' });
  });

  test('a decompression bomb is detected early', async () => {
    const bomb = gzipSync(Buffer.alloc(64 << 20));
    let seen = 0;
    const explode = async () => {
      for await (const piece of gunzip(inPieces(bomb, 1 << 10), Number.MAX_SAFE_INTEGER)) seen += piece.byteLength;
    };
    await expect(explode()).rejects.toMatchObject({ code: 'BAD_DATA' });
    expect(seen).toBeLessThanOrEqual(GUNZIP_RATIO_FREE_BYTES + (1 << 20));
  });

  test('invalid and truncated gzip is refused, and errors of the source are rethrown', async () => {
    const compressed = gzipSync(Buffer.from('hello'));
    await expect(bytesOfAll(gunzip(inPieces(Buffer.from('hello')), 10))).rejects.toMatchObject({ code: 'BAD_DATA' });
    await expect(bytesOfAll(gunzip(inPieces(compressed.subarray(0, -5)), 10))).rejects.toMatchObject({
      code: 'BAD_DATA',
    });
    const broken = new Error('connection lost');
    async function* source(): ByteSource {
      yield compressed.subarray(0, 8);
      throw broken;
    }
    await expect(bytesOfAll(gunzip(source(), 10))).rejects.toBe(broken);
  });
});

describe('memory', { tags: 'process' }, () => {
  /** Peak in MiB. Node, tsx and the libraries take about 100; holding all of the data would take at least 256 more. */
  const MIB_MAX = 300;
  /** JSON lines take 270 to 305 on Node.js 24, and no more for four times the data. */
  const JSONL_MIB_MAX = 340;
  /** The Parquet writer also holds a row group, in JavaScript and in WebAssembly, and then takes 270 to 320. */
  const PARQUET_MIB_MAX = 400;
  const program = testProgram(join(import.meta.dirname, 'memory-child.ts'));

  const WAYS = [
    ['256 MiB of text', 'text', 256, MIB_MAX],
    ['256 MiB of Arrow', 'arrow', 250, MIB_MAX],
    ['256 MiB of CSV', 'csv', 256, MIB_MAX],
    ['256 MiB of JSON lines', 'jsonl', 256, JSONL_MIB_MAX],
    ['256 MiB to and from Parquet', 'parquet', 256, PARQUET_MIB_MAX],
  ] as const;

  for (const [what, way, mibMin, mibMax] of WAYS) {
    // The gate takes only the cheapest format at this size.
    test(`converting ${what} takes less than ${mibMax} MiB`, nightlyUnless(way === 'arrow'), async () => {
      const folder = await mkdtemp(join(tmpdir(), 'polaris-formats-'));
      try {
        const args = [program, way, join(folder, 'spool')];
        const child = spawn(process.execPath, args, { stdio: ['ignore', 'pipe', 'inherit'] });
        const [output, [code]] = await Promise.all([bytesOfAll(child.stdout), once(child, 'exit')]);
        expect(code).toBe(0);
        const { peakMib, bytes } = JSON.parse(Buffer.from(output).toString());
        expect(bytes / 2 ** 20).toBeGreaterThan(mibMin);
        expect(peakMib).toBeGreaterThan(20);
        expect(peakMib).toBeLessThan(mibMax);
      } finally {
        await rm(folder, { recursive: true });
      }
    });
  }
});

test.each([
  ['arrow', 'arrow-file'],
  ['arrow-file', 'arrow'],
])('the bytes of %s are read even if they are declared as %s', async (written, declared) => {
  const { batches } = tableFromArrays({ n: Int32Array.of(1, 2) });
  const bytes = await bytesOfAll(formatNamed(written)!.write!(batchesOf(...batches)));
  const options = { types: {}, spoolPath: join(testDirectory(), 'spool'), spoolBytesMax: bytes.length };
  const read = formatNamed(declared)!.read(inPieces(bytes, 3), options);
  expect(await valuesOfAll(read)).toEqual(await valuesOfAll(batchesOf(...batches)));
});

test.each([0, LARGE_CONVERSION_BYTES])(
  'a client that accepts TSV gets tabs, for a table of %i bytes',
  { tags: 'process' },
  async (size) => {
    const { batches } = tableFromArrays({ a: Int32Array.of(1), b: Int32Array.of(2) });
    const format = formatFor('text/tab-separated-values');
    const text = Buffer.from(await bytesOfAll(writeTable(format, batchesOf(...batches), size))).toString();
    expect([format.mediaTypes[0], text]).toEqual(['text/tab-separated-values', 'a\tb\n1\t2\n']);
  },
);
