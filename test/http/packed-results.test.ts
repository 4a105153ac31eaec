/** Readers of a result get the same responses before and after its outputs are packed. */

import { Table, tableFromIPC } from 'apache-arrow';
import { afterEach, beforeEach, expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { derivedId } from '../../src/base/ids/derived-id.ts';
import { oneRowEach } from '../../src/base/tables/row-origins.ts';
import { haveEqualColumns } from '../../src/data/blobs/common-columns.ts';
import { mergeOfPack } from '../../src/data/blobs/merges.ts';
import { storeRows } from '../../src/data/blobs/task-blobs.ts';
import { PlainRows } from '../../src/data/rows/plain-rows.ts';
import { batchesOfRows } from '../../src/data/rows/row-batches.ts';
import { resultBatches } from '../../src/http/datasets/copied-rows.ts';
import type { ResultInfoJson } from '../../src/protocol/api/jobs.ts';
import { mergeOf } from '../../src/state/job/output-merge-plan.ts';
import { DataCluster } from '../data/blobs/cluster/cluster.ts';
import { ResultJob } from '../data/results.ts';

let cluster: DataCluster;
let job: ResultJob;
beforeEach(async () => {
  cluster = await DataCluster.open(1);
  job = new ResultJob(cluster, { end: 10 });
});
afterEach(() => cluster.close());

/** Packs the outputs with the indexes `[from, to)`, and replaces `all` by the result. */
async function pack(from: number, to: number, all = job.standing.outputs): Promise<void> {
  const outputs = all.slice(from, to);
  const { blobStore } = cluster.node(0);
  const { rows, origins } = mergeOfPack({ job: must(cluster.pen.table.job(job.id), 'the job'), outputs });
  const { handle } = await storeRows(blobStore, rows(blobStore, new AbortController().signal), origins);
  const packed = all.toSpliced(from, to - from, { ...mergeOf(outputs), handle });
  job.set({ outputs: packed, covered: [{ start: 0, end: 10 }], state: 'done' });
}

function ask(path: string, accept = '*/*'): Promise<Response> {
  return fetch(`http://${cluster.node(0).address}/v1/jobs/${job.id}/result${path}`, { headers: { accept } });
}

async function numbersOf(response: Response): Promise<unknown> {
  const bytes = await response.arrayBuffer();
  return response.status === 200 ? [...(tableFromIPC(bytes).getChild('n') ?? [])] : Buffer.from(bytes).toString();
}

async function readRange(range: string) {
  const result = await ask(`?range=${range}`);
  const page = await ask(`/page?range=${range}`);
  const { rows } = (await (await ask(`/info?range=${range}`)).json()) as ResultInfoJson;
  return {
    counts: [rows, result.headers.get('polaris-rows')],
    result: await numbersOf(result),
    page: await numbersOf(page),
    points: rows > 0 && ['from', 'next', 'last'].map((name) => page.headers.get(`polaris-${name}`)),
    followed: await numbersOf(await ask(`?follow&range=${range}`)),
  };
}

test('each range has the same rows before and after a pack, and after a pack of packs', async () => {
  await job.emit(0, 3);
  await job.emit(3, 4);
  job.cover(4, 6);
  job.add({ start: 6, end: 7, handle: await job.blob(0) });
  await job.emit(7, 10);
  job.set({ state: 'done' });
  const ranges = ['0:1', '1:8', '1:3', '2:5', '4:6', '6:7', '5:20', '8:10'];
  const before = await Promise.all(ranges.map(readRange));
  expect(before[1]?.result).toEqual([3, 7, 8, 9]);
  await pack(1, 4);
  expect(await Promise.all(ranges.map(readRange))).toEqual(before);
  await pack(0, 2);
  expect(await Promise.all(ranges.map(readRange))).toEqual(before);
  expect(await numbersOf(await ask('/page?range=0:5&from=3'))).toEqual([3]);
});

test('a follower of a range continues inside a pack of outputs that it has not seen', async () => {
  const seen = await job.emit(2, 4);
  const response = await ask('?follow&range=2:6');
  const output = async (start: number, end: number) => ({ start, end, handle: await job.blob(end - start, start) });
  await pack(0, 4, [await output(0, 2), seen, await output(4, 6), await output(6, 10)]);
  expect(await numbersOf(response)).toEqual([2, 3, 4, 5]);
});

test('a download and a copy of the result keep their bytes, so a resume and a repeated submit succeed', async () => {
  job = new ResultJob(cluster, { id: derivedId('test', 'input'), end: 10, input: await job.blob(10) });
  const values = [1, 2.5, null, 4, 'five', 6, true, [8], { nine: 9 }, 10];
  for (const [start, v] of values.entries()) {
    const table = new Table([...batchesOfRows(() => [new PlainRows({ v, [`k${start % 3}`]: 'x' })])]);
    job.add({ start, end: start + 1, handle: await job.store(table, oneRowEach(1)) });
  }
  const { blobStore } = cluster.node(0);
  const download = async (path: string, accept?: string) => {
    const response = await ask(path, accept);
    expect(response.status).toBe(200);
    return Buffer.from(await response.arrayBuffer()).toString('latin1');
  };
  const readAll = async () => {
    const handles = job.standing.outputs.map(({ handle }) => handle);
    const copy = await storeRows(blobStore, resultBatches(blobStore, { name: '', job: job.id, handles, raw: false }));
    // A range gets the column order of its packs, so this one begins with the same keys as they do.
    return [copy.handle, await download(''), await download('', 'text/csv'), await download('?input&range=3:9')];
  };
  const before = await readAll();
  const handles = job.standing.outputs.map(({ handle }) => handle);
  expect(await haveEqualColumns(blobStore, handles)).toBe(false);
  expect(await haveEqualColumns(blobStore, [handles[0]!, handles[3]!])).toBe(true);
  await pack(0, 4);
  await pack(1, 7);
  expect(await readAll()).toEqual(before);
});
