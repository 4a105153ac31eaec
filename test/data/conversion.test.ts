// @module-tag process
/** Large tables are converted in a thread, with the bytes, warnings and errors of the main thread. */
import { execFileSync } from 'node:child_process';
import { createHash } from 'node:crypto';
import { mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { Worker } from 'node:worker_threads';
import { gzipSync } from 'node:zlib';
import { afterAll, afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { PolarisError } from '../../src/base/errors.ts';
import { MIB } from '../../src/base/units.ts';
import { writeArrowStream } from '../../src/data/arrow/arrow-stream.ts';
import { type BatchSource, type ByteSource, bytesOf, sourceOf } from '../../src/data/arrow/sources.ts';
import { CONVERSION_THREADS_MAX, ConversionThread } from '../../src/data/conversion/conversion-thread.ts';
import { LARGE_CONVERSION_BYTES, readAppend, readUpload, writeTable } from '../../src/data/conversion/large-tables.ts';
import { convertAppend, convertUpload, type Upload } from '../../src/data/conversion/read-body.ts';
import { formatNamed } from '../../src/data/formats.ts';
import { ANY_TABLE } from '../../src/data/table-limits.ts';
import { readJsonLines } from '../../src/data/text/json-reader.ts';
import { LONG_LINE_BYTES } from '../../src/data/text/line-reader.ts';
import { needs, PANDAS_PYTHON } from '../support/needs.ts';
import { casesOfTier } from '../support/tiers.ts';
import { collect, inPieces } from './arbitrary.ts';

const spoolDir = mkdtempSync(join(tmpdir(), 'polaris-conversion-'));
const orders = vi.spyOn(Worker.prototype, 'postMessage');
afterEach(() => {
  expect(readdirSync(spoolDir)).toEqual([]);
  orders.mockClear();
});
afterAll(() => {
  orders.mockRestore();
  rmSync(spoolDir, { recursive: true });
});

const UPLOAD: Upload = {
  headers: { 'content-type': 'application/x-ndjson' },
  reading: { asWritten: true },
  ...{ types: null, origins: null, limits: ANY_TABLE, spoolDir, spoolName: 'spool' },
};
/** The text has no digits, which take a slower way through the parser, and is random enough for the limit of gzip. */
const TEXT = createHash('shake128', { outputLength: 4_500 }).digest('base64').replace(/\d/g, '');
const LINES = Array.from({ length: 4_000 }, (_, id) => `{"id":${id},"text":"${TEXT}"}\n`).join('');
const bodyOf = (last = ''): ByteSource => inPieces(Buffer.from(LINES + last), 60_000);

async function hashOf(source: ByteSource): Promise<string> {
  const hash = createHash('md5');
  for await (const piece of source) hash.update(piece);
  return hash.digest('hex');
}

async function outcomeOf(read: typeof convertUpload, body: ByteSource, upload = UPLOAD) {
  let hash = '';
  const store = async (file: ByteSource): Promise<void> => {
    hash = await hashOf(file);
  };
  return read(upload, body, store, () => {}).then(
    (table) => ({ ...table, hash }),
    (thrown: Error) => ({ error: `${thrown.name} ${thrown.message}` }),
  );
}

const anywhere: typeof convertUpload = (upload, body, store) => readUpload(upload, body, store);

test.each(
  casesOfTier<[string, () => ByteSource, object]>(
    [
      ['rows of one shape', () => bodyOf(), { rows: 4_000 }],
      [
        'an error in the last line',
        () => bodyOf('{"id":'),
        { error: expect.stringContaining('PolarisError BAD_DATA: Line 4001') },
      ],
      [
        'a late type with a warning',
        () => bodyOf('\n{"id":"x"}'),
        { warnings: [expect.stringContaining('empty line')] },
      ],
      ['a small compressed body', () => sourceOf<Uint8Array>(gzipSync(LINES, { level: 1 })), { rows: 4_000 }],
    ],
    2,
  ),
)('a thread reads %s as the main thread does', async (_, body, expected) => {
  const outcome = await outcomeOf(anywhere, body());
  expect(orders).toHaveBeenCalledOnce();
  expect(outcome).toMatchObject(expected);
  expect(outcome).toEqual(await outcomeOf(convertUpload, body()));
});

const LONG = 'x'.repeat(LONG_LINE_BYTES);
const LONG_LINES = [
  ['a line of JSON', 'application/x-ndjson', `{"id":1}\n{"id":2,"list":[{"text":"${LONG}"}]}\n`],
  ['an object over many lines', 'application/x-ndjson', `[{"id":1},\n{"id":2${'\n'.repeat(LONG_LINE_BYTES)}}]`],
  ['a row of CSV', 'text/csv', `id,text\n1.50,a\n2,"${'x\n'.repeat(LONG_LINE_BYTES / 2)}"\n`],
  ['a line of text', 'text/plain', `a\n${LONG}x`],
] as const;

test('a long line moves an upload to a thread, with the same result', async () => {
  for (const [name, type, text] of LONG_LINES) {
    const upload = { ...UPLOAD, headers: { 'content-type': type } };
    const body = () => inPieces(Buffer.from(text), 60_000);
    const outcome = await outcomeOf(anywhere, body(), upload);
    expect([orders.mock.calls.length, outcome], name).toMatchObject([1, { rows: 2 }]);
    expect(outcome, name).toEqual(await outcomeOf(convertUpload, body(), upload));
    orders.mockClear();
  }
});

async function appendedBy(read: typeof convertAppend, mediaType: string, body: ByteSource) {
  const hashes: string[] = [];
  const store = async (batches: BatchSource): Promise<void> => {
    hashes.push(await hashOf(writeArrowStream(batches)));
  };
  const upload = { ...UPLOAD, headers: {}, mediaType, reading: {}, types: {}, spellings: 'none' };
  return { ...(await read(upload, body, store, () => {})), hashes };
}

test('a long line moves an append to a thread, which stores the same rows once', async () => {
  for (const [name, type, text] of LONG_LINES) {
    const body = () => inPieces(Buffer.from(text), 60_000);
    const appended = await appendedBy(readAppend, type, body());
    expect([orders.mock.calls.length, appended.hashes.length], name).toEqual([1, 1]);
    expect(appended, name).toEqual(await appendedBy(convertAppend, type, body()));
    orders.mockClear();
  }
});

test('a large upload moves to a thread before the main thread has converted much of it', async () => {
  const rowsHere: number[] = [];
  const onProgress = (rows: number): void => {
    if (orders.mock.calls.length === 0) rowsHere.push(rows);
  };
  const body = inPieces(Buffer.from(`id,text\n${`1,${'x'.repeat(97)}\n`.repeat(90_000)}`), 60_000);
  const upload = { ...UPLOAD, headers: { 'content-type': 'text/csv' } };
  const table = await readUpload(upload, body, async (file) => void (await hashOf(file)), { onProgress });
  expect([table.rows, Math.max(...rowsHere)]).toEqual([90_000, 1_000]);
});

test('an error in the first rows is reported while the body stalls', async () => {
  async function* stalled(): ByteSource {
    yield Buffer.from(`id,text\n1,a\n2\n${'3,c\n'.repeat(50_000)}`);
    await new Promise(() => {});
  }
  const outcome = await outcomeOf(anywhere, stalled(), { ...UPLOAD, headers: { 'content-type': 'text/csv' } });
  expect(outcome).toEqual({ error: expect.stringContaining('Line 3') });
});

const CSV_UPLOAD: Upload = { ...UPLOAD, headers: { 'content-type': 'text/csv' }, reading: {}, ...{ lends: true } };
/** Has 12 MB, so that the memory of its pieces is used again. Some of them end inside a character. */
const csvOf = (last: string): ByteSource => {
  const rows = Array.from({ length: 12_000 }, (_, id) => `${id},${'€'.repeat(330 + (id % 7))}\n`);
  return inPieces(Buffer.from(`id,text\n${rows.join('')}${last}`), 60_000);
};
const announced: typeof convertUpload = (upload, body, store) =>
  readUpload(upload, body, store, { bodyBytes: LARGE_CONVERSION_BYTES });

test.each([
  ['with one type', '', false],
  ['with one type and without a copy', '', true],
  ['with a late type', '0.5,a\n', false],
])('a thread reads announced CSV %s as the main thread does', async (_, last, isRepeatable) => {
  const expected = await outcomeOf(convertUpload, csvOf(last), CSV_UPLOAD);
  expect(expected).toHaveProperty('rows');
  expect(await outcomeOf(announced, csvOf(last), { ...CSV_UPLOAD, isRepeatable })).toEqual(expected);
});

test('a body that is announced as large goes to a thread at once', async () => {
  const outcome = await outcomeOf(announced, sourceOf(Buffer.from('id\n1\n')), CSV_UPLOAD);
  expect([outcome, orders.mock.calls.length]).toMatchObject([{ rows: 1 }, 1]);
});

test('a small table needs no thread', async () => {
  expect(await outcomeOf(anywhere, sourceOf(Buffer.from('{"id":1}')))).toMatchObject({ rows: 1 });
  expect(orders).not.toHaveBeenCalled();
});

test('further tables take turns in the threads, and one that is given up ends no other', async () => {
  const start = () => new ConversionThread({ kind: 'write', mediaType: 'text/csv' });
  const waiting = Array.from({ length: CONVERSION_THREADS_MAX }, start);
  await start().end();
  expect(await outcomeOf(anywhere, bodyOf())).toMatchObject({ rows: 4_000 });
  expect(orders).toHaveBeenCalledTimes(CONVERSION_THREADS_MAX + 2);
  expect(new Set(orders.mock.contexts).size).toBe(CONVERSION_THREADS_MAX);
  const table = await bytesOf(writeArrowStream(readJsonLines(sourceOf(Buffer.from('{"id":1}')))));
  for (const thread of waiting) thread.feedBody(sourceOf(table));
  for (const thread of waiting) {
    expect([await thread.receive(), await thread.receive()]).toMatchObject([{ kind: 'piece' }, { kind: 'written' }]);
  }
  await Promise.all(waiting.map((thread) => thread.end()));
});

test.each(
  casesOfTier(
    [
      ['compressed', 'stream', 100_000, 'lz4', 1],
      ['small', 'stream', 100, 'lz4', 0],
      ['compressed', 'file', 100_000, 'zstd', 1],
      ['plain', 'file', 100_000, '', 0],
      ['very long', 'stream', 1_100_000, '', 1],
    ],
    2,
  ),
)('a %s Arrow %s is read where it stalls nothing', needs('pandas'), async (_, kind, rows, codec, threads) => {
  const program = `
import sys, pyarrow as pa, pyarrow.compute
table = pa.table({"kind": pa.array(["a"] * ${rows}).dictionary_encode(), "x": pa.compute.random(${rows}, initializer=1)})
with pa.ipc.new_${kind}(sys.stdout.buffer, table.schema, options=pa.ipc.IpcWriteOptions(compression="${codec}" or None)) as writer:
    writer.write_table(table)`;
  const bytes = execFileSync(PANDAS_PYTHON, ['-c', program], { maxBuffer: 32 * MIB });
  const upload = { ...UPLOAD, headers: { 'content-type': `application/vnd.apache.arrow.${kind}` } };
  const outcome = await outcomeOf(anywhere, inPieces(bytes, 60_000), upload);
  expect(orders).toHaveBeenCalledTimes(threads);
  expect(outcome).toMatchObject({ rows });
  expect(outcome).toEqual(await outcomeOf(convertUpload, inPieces(bytes, 60_000), upload));
});

test.each(
  casesOfTier(
    [
      ['the request is aborted', 'gone', (_: Worker, stop: AbortController) => stop.abort(new Error('gone'))],
      ['its thread exits', 'has exited', (thread: Worker) => void thread.terminate()],
      [
        'its thread has no memory',
        'BLOB_TOO_LARGE',
        (thread: Worker) => thread.emit('error', Object.assign(new Error(), { code: 'ERR_WORKER_OUT_OF_MEMORY' })),
      ],
    ],
    2,
  ),
)('an endless upload ends when %s, and the next one is read', async (_, message, disturb) => {
  const stop = new AbortController();
  let isClosed = false;
  async function* endless(): ByteSource {
    try {
      for (;;) yield* bodyOf();
    } finally {
      isClosed = true;
    }
  }
  const store = async (file: ByteSource): Promise<void> => {
    for await (const _ of file) if (orders.mock.contexts.length > 0) disturb(orders.mock.contexts[0] as Worker, stop);
  };
  await expect(readUpload(UPLOAD, endless(), store, { signal: stop.signal })).rejects.toThrow(message);
  expect([isClosed, (orders.mock.contexts[0] as Worker).threadId]).toEqual([true, -1]);
  expect(await outcomeOf(anywhere, bodyOf())).toMatchObject({ rows: 4_000 });
});

test('a thread stays within a few batches of its store, whose error ends it', async () => {
  let [readBytes, storedBytes, leadMax] = [0, 0, 0];
  async function* endless(): ByteSource {
    for (const piece = Buffer.from(LINES.slice(0, LINES.indexOf('\n', MIB) + 1)); ; readBytes += piece.length)
      yield piece;
  }
  const store = async (file: ByteSource): Promise<void> => {
    storedBytes = 0;
    for await (const piece of file) {
      storedBytes += piece.length;
      leadMax = Math.max(leadMax, readBytes - storedBytes);
      if (storedBytes > 48 * MIB) throw new PolarisError('BLOB_STORE_FULL');
    }
  };
  await expect(readUpload(UPLOAD, endless(), store)).rejects.toThrow('BLOB_STORE_FULL');
  expect(leadMax).toBeLessThan(32 * MIB);
});

test('an error of the body is thrown as it is', async () => {
  const thrown = new RangeError('reset');
  async function* broken(): ByteSource {
    yield* bodyOf();
    throw thrown;
  }
  expect(await outcomeOf(anywhere, broken())).toEqual({ error: 'RangeError reset' });
});

test.each(['csv', 'jsonl', 'parquet'])('a thread writes %s as the main thread does', async (name) => {
  const format = must(formatNamed(name), 'the format exists');
  const lines = '{"id":1.50,"tags":["a"],"text":"é,\\n"}\n{"id":2,"tags":null}\n'.repeat(600);
  const batches = await collect(readJsonLines(sourceOf(Buffer.from(lines)), {}, undefined, { asWritten: true }));
  const here = await hashOf(writeTable(format, sourceOf(...batches), 0));
  expect(orders).not.toHaveBeenCalled();
  expect(await hashOf(writeTable(format, sourceOf(...batches), LARGE_CONVERSION_BYTES))).toBe(here);
  expect(orders).toHaveBeenCalledOnce();
});

test('Parquet of unknown size is written in a thread if its first row group is large', async () => {
  const format = must(formatNamed('parquet'), 'the format exists');
  const batches = await collect(readJsonLines(bodyOf()));
  const followed = () => sourceOf(...batches.flatMap((batch) => [batch.slice(0, 0), batch]));
  const here = await hashOf(must(format.write, 'it can be written')(followed()));
  expect(await hashOf(writeTable(format, followed(), 0))).toBe(here);
  expect(orders).toHaveBeenCalledOnce();
});

test('the event loop runs while one batch is written as text', async () => {
  const batches = await collect(readJsonLines(sourceOf(Buffer.from(LINES.slice(0, LINES.indexOf('\n', MIB))))));
  let now = 0;
  const clock = vi.spyOn(performance, 'now').mockImplementation(() => (now += 15));
  onTestFinished(() => clock.mockRestore());
  let hasTurned = false;
  setImmediate(() => (hasTurned = true));
  await hashOf(writeTable(must(formatNamed('csv'), 'the format exists'), sourceOf(...batches), 0));
  expect(hasTurned).toBe(true);
});

test('a thread finds the keys that rows lack', async () => {
  expect(await outcomeOf(anywhere, bodyOf('{"id":null}'))).toMatchObject({
    missingKeys: [{ name: 'text', hasNull: false }],
  });
  expect(orders).toHaveBeenCalledOnce();
});
