// @module-tag process
/** Threads read the node's own copies. They give the rows that the node would send, even if a copy is damaged. */

import { closeSync, mkdtempSync, openSync, readdirSync, rmSync, writeSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setImmediate as nextTurn } from 'node:timers/promises';
import { type RecordBatch, Table, Utf8, vectorFromArray } from 'apache-arrow';
import { afterAll, beforeAll, describe, expect, onTestFinished, test, vi } from 'vitest';
import { must } from '../../../../src/base/assert.ts';
import { SILENT } from '../../../../src/base/logging/logger.ts';
import type { Handle } from '../../../../src/base/tables/handle.ts';
import { MIB } from '../../../../src/base/units.ts';
import { arrayOf, type ByteSource, sourceOf } from '../../../../src/data/arrow/sources.ts';
import { openFileBlobs } from '../../../../src/data/blobs/files/file-blobs.ts';
import { createTaskBlobs, storeRows } from '../../../../src/data/blobs/task-blobs.ts';
import { ConversionThread } from '../../../../src/data/conversion/conversion-thread.ts';
import { BYTES_PER_THREAD } from '../../../../src/data/conversion/text-sections.ts';
import { PlainRows } from '../../../../src/data/rows/plain-rows.ts';
import { giveOut, type Part } from '../../../../src/http/datasets/table-bytes.ts';
import { MEDIA_TYPES, TSV_TYPE } from '../../../../src/protocol/api/media-types.ts';
import type { TaskOrder } from '../../../../src/protocol/wire/messages.ts';
import { fillOptions } from '../../../../src/state/model/options.ts';
import { HostedData } from '../../../../src/worker/jobhost/node/hosted-data.ts';
import { TableCopies } from '../../../../src/worker/jobhost/node/table-copies.ts';
import { TransferWatch } from '../../../../src/worker/jobhost/node/transfer-watch.ts';
import type { DataAnswer, InputSource } from '../../../../src/worker/jobhost/protocol/data-messages.ts';
import { segmentFile } from '../../../../src/worker/jobhost/protocol/spool-files.ts';
import { InputReader } from '../../../../src/worker/jobhost/thread/data/input-reader.ts';
import { SegmentWriter } from '../../../../src/worker/jobhost/thread/data/segment-writer.ts';
import { DataCluster } from './cluster.ts';

vi.mock('node:os', async (original) => ({ ...(await original<object>()), availableParallelism: () => 2 }));

const ROWS = 18_000;
const BATCH_ROWS = 700;
const folder = mkdtempSync(join(tmpdir(), 'polaris-local-'));
let cluster: DataCluster;

beforeAll(async () => {
  const open = (owner: string) => openFileBlobs(join(folder, owner), { owner });
  cluster = await DataCluster.open(3, null, { shared: { place: 'local', open } });
});
afterAll(async () => {
  await cluster.close();
  rmSync(folder, { recursive: true });
});

const cellOf = (name: string, row: number): string | null =>
  row % 97 === 3 ? null : `${name} ${row}${row % 10 === 0 ? ' "é",\n' : ''}`.padEnd(1_000, 'x');
const cellsOf = (name: string, start: number, end: number) =>
  Array.from({ length: end - start }, (_, at) => cellOf(name, start + at));

/** Stores about 18 MB on the first node and on one other. */
async function stored(name: string): Promise<Handle> {
  const batches: RecordBatch[] = [];
  for (let start = 0; start < ROWS; start += BATCH_ROWS) {
    const cells = cellsOf(name, start, Math.min(ROWS, start + BATCH_ROWS));
    batches.push(...new Table({ text: vectorFromArray(cells, new Utf8()) }).batches);
  }
  return (await storeRows(cluster.node(0).blobStore, sourceOf(...batches))).handle;
}

async function nodeWithout({ hash }: Handle): Promise<number> {
  return (await cluster.holders(hash)).includes(1) ? 2 : 1;
}

/** Changes a letter of the first node's copy, so that the file stays valid Arrow. */
async function damage({ hash }: Handle, position: number): Promise<void> {
  const file = openSync(must(await cluster.node(0).blobStore.locate(hash), 'the node has a copy'), 'r+');
  writeSync(file, 'y', position);
  closeSync(file);
}

describe('a task', () => {
  async function read(at: number, handle: Handle, source: InputSource) {
    const spool = mkdtempSync(join(folder, 'task-'));
    const blobs = createTaskBlobs(cluster.node(at).blobStore);
    const transfers = new TransferWatch(performance, SILENT);
    const tableCopies = new TableCopies(join(spool, 'tables'), () => blobs, transfers);
    const order: TaskOrder = {
      ...{ epoch: 1, job: 'job', name: 'name', start: 0, end: ROWS, cursor: 0, claimed: 0, attempts: 0 },
      ...{ metadata: '{}', options: fillOptions({}), input: handle, checkpoint: null },
      tables: [{ name: 'all', handle }],
    };
    const kinds = new Set<DataAnswer['kind']>();
    const answer = (given: DataAnswer): void => {
      kinds.add(given.kind);
      thread.arrived(given);
    };
    const unused = { sealed: () => {}, stored: () => {}, failed: () => {}, handler: () => null };
    const node = new HostedData({ order, spool, blobs, tableCopies, transfers, answer, ...unused });
    const { signal } = new AbortController();
    const thread: InputReader = new InputReader({ spool, signal, send: (request) => node.receive(request) });
    onTestFinished(() => tableCopies.close());
    // All batches are kept before any is read, as job code may do.
    const cells = (await arrayOf(thread.batches(source))).flatMap((batch) => [...batch.getChild('text')!]);
    return { cells, kinds: [...kinds], spool };
  }

  const expectCells = (cells: unknown[], expected: unknown[]) =>
    expect([cells.length, cells.findIndex((cell, at) => cell !== expected[at])]).toEqual([expected.length, -1]);

  test('reads many rows from the copy of its node, and gets few rows or a remote copy from the node', async () => {
    const handle = await stored('input');
    for (const [at, start, end, kind] of [
      [0, 1_234, 9_876, 'linked'],
      [0, 1_234, 1_300, 'piece'],
      [await nodeWithout(handle), 1_234, 3_000, 'piece'],
    ] as const) {
      const { cells, kinds, spool } = await read(at, handle, { of: 'input', start, end });
      expectCells(cells, cellsOf('input', start, end));
      expect(kinds).toEqual([kind]);
      // The node removes the files of a reader once it is closed.
      while (readdirSync(spool).length > 0) await nextTurn();
    }
    const table = await read(0, handle, { of: 'table', name: 'all' });
    expectCells(table.cells, cellsOf('input', 0, ROWS));
    expect(table.kinds).toEqual(['linked']);
  });

  test('gets no link for rows that are not its own', async () => {
    const handle = await stored('foreign');
    await expect(read(0, handle, { of: 'input', start: 0, end: ROWS + 1 })).rejects.toThrow('has no input rows');
  });

  test.each([
    ['rows', () => 5 * MIB + 500],
    ['digests', ({ bytes }: Handle) => bytes + 1],
  ])('gets the right rows from a copy with damaged %s, which the node then removes', async (name, positionIn) => {
    const handle = await stored(name);
    await damage(handle, positionIn(handle));
    const { cells, kinds } = await read(0, handle, { of: 'input', start: 1_234, end: 9_876 });
    expectCells(cells, cellsOf(name, 1_234, 9_876));
    expect([kinds, await cluster.node(0).store.stat(handle.hash)]).toEqual([['linked', 'piece'], null]);
  });
});

describe('a large download', () => {
  async function textOf(source: ByteSource): Promise<string> {
    let text = '';
    for await (const chunk of source) text += Buffer.from(chunk).toString('latin1');
    return text;
  }

  /** Returns the text, and for each section whether its thread has read the rows itself. */
  async function download(at: number, [first, ...rest]: readonly [Part, ...Part[]], accept: string) {
    using posts = vi.spyOn(ConversionThread.prototype, 'post');
    const text = await textOf(await giveOut(cluster.node(at), { first, rest }, accept).open(true));
    const areLocal = posts.mock.calls.flatMap(([message]) => (message.kind === 'section' ? message.rows !== null : []));
    return { text, areLocal, threads: new Set(posts.mock.contexts).size };
  }

  /** Parts of unknown size are written by one writer, on this thread. */
  async function expectSame(text: string, [first, ...rest]: readonly [Part, ...Part[]], accept: string) {
    const unsized = (part: Part): Part => ({ ...part, rows: 0 });
    const wanted = { first: unsized(first), rest: rest.map(unsized) };
    const expected = await textOf(await giveOut(cluster.node(0), wanted, accept).open());
    expect([text.length, text === expected]).toEqual([expected.length, true]);
  }

  test.each([MEDIA_TYPES.csv, TSV_TYPE, MEDIA_TYPES.jsonl])('as %s is the text of one writer', async (accept) => {
    const handle = await stored(accept);
    // The size is estimated from the bytes per row, so this part counts as large enough for two threads.
    const rows = (ROWS * handle.bytes) / (2 * BYTES_PER_THREAD);
    const parts = [{ ...handle, rows, from: 123, to: ROWS - 45 }] as const;
    for (const at of [0, await nodeWithout(handle)]) {
      const { text, areLocal, threads } = await download(at, parts, accept);
      expect([threads, areLocal.length > 3, new Set(areLocal)]).toEqual([2, true, new Set([at === 0])]);
      await expectSame(text, parts, accept);
    }
  });

  async function output(count: number, rowOf: (point: number) => object): Promise<Handle> {
    const spool = mkdtempSync(join(folder, 'output-'));
    const blobs = createTaskBlobs(cluster.node(0).blobStore);
    let content: Uint8Array | undefined;
    const writer = new SegmentWriter({
      ...{ spool, keepsValues: true, progress: { hold: () => {}, seal: () => {} } },
      sealed: (segment) => {
        content = segment.content;
      },
    });
    const rows = Array.from({ length: count }, (_, point) => rowOf(point));
    writer.write(new PlainRows(rows, 'result'), { start: 0, end: 1 });
    writer.acknowledged(1);
    writer.close();
    const { signal } = new AbortController();
    return (await (content ? blobs.storeBytes(content) : blobs.storeFile(segmentFile(spool, 1), signal))).handle;
  }

  test.each([MEDIA_TYPES.csv, MEDIA_TYPES.jsonl])('as %s gives all outputs their common columns', async (accept) => {
    const parts = [
      await output(3, (id) => ({ id, none: null })),
      await output(6_000, (id) => ({ id, text: cellOf('a', id), ...(id % 2 === 0 && { half: [id] }) })),
      await output(2, (id) => ({ id: `${id}`, day: new Date(id) })),
      await output(6_000, (id) => ({ text: cellOf('b', id), id: id + 0.5, none: id === 7 ? true : null })),
    ] as const;
    const { text, areLocal } = await download(0, parts, accept);
    expect(new Set(areLocal)).toEqual(new Set([false, true]));
    await expectSame(text, parts, accept);
  });

  test('as CSV has whole numbers without a point, unless another output has fractions', async () => {
    const rowOf = (half: number) => (id: number) => ({
      id: id % 9 === 0 ? null : (id - 3_000) * 7 ** (id % 14),
      share: id + half,
      text: cellOf('c', id),
    });
    const [one, other] = [await output(3_000, rowOf(0)), await output(6_000, rowOf(0))];
    for (const parts of [
      [one, other],
      [one, other, await output(3_000, rowOf(0.5))],
    ] as const) {
      const { text, areLocal } = await download(0, parts, MEDIA_TYPES.csv);
      expect(new Set(areLocal)).toEqual(new Set([true]));
      await expectSame(text, parts, MEDIA_TYPES.csv);
    }
  });

  test('has the right rows if the copy is damaged, which the node then removes', async () => {
    const handle = await stored('download');
    await damage(handle, 7 * MIB + 500);
    const { text } = await download(0, [handle], MEDIA_TYPES.csv);
    expect(await cluster.node(0).store.stat(handle.hash)).toBe(null);
    await expectSame(text, [handle], MEDIA_TYPES.csv);
  });

  test('goes on when its copy is renamed', async () => {
    const handle = await stored('renamed');
    async function* renaming(source: ByteSource): ByteSource {
      let stamp = 1_000;
      for await (const chunk of source) {
        yield chunk;
        await cluster.node(0).store.restamp(handle.hash, stamp++);
      }
    }
    const source = await giveOut(cluster.node(0), { first: handle }, MEDIA_TYPES.csv).open(true);
    await expectSame(await textOf(renaming(source)), [handle], MEDIA_TYPES.csv);
  });
});
