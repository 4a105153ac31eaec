/** The result of a job with partitions: whole and followed, across merges, lost nodes and dropped rows. */
import { spawn } from 'node:child_process';
import { join } from 'node:path';
import { createInterface } from 'node:readline';
import { buffer, text } from 'node:stream/consumers';
import { type RecordBatch, Utf8 } from 'apache-arrow';
import { afterAll, beforeAll, expect, onTestFinished, test } from 'vitest';
import { PACKAGE_DIR } from '../../../src/base/system/package.ts';
import { PolarisClient } from '../../../src/client/polaris-client.ts';
import { writeArrowStream } from '../../../src/data/arrow/arrow-stream.ts';
import { batchFrom, valuesNamed } from '../../../src/data/keyed/named-columns.ts';
import { evenBatches } from '../../../src/http/partitions/even-batches.ts';
import { MEDIA_TYPES } from '../../../src/protocol/api/media-types.ts';
import { run } from '../../cli/fake-io.ts';
import { DataCluster } from '../../data/blobs/cluster/cluster.ts';
import { needs } from '../../support/needs.ts';
import { KeyedJob } from './keyed-job.ts';

let cluster: DataCluster;
let client: PolarisClient;
let url: string;
beforeAll(async () => {
  // With one copy, no step depends on the connections that tests break.
  cluster = await DataCluster.open(2, 1);
  url = `http://${cluster.node(1).address}`;
  client = new PolarisClient({ urls: [url] });
});
afterAll(() => cluster.close());

const disconnect = () => cluster.node(1).app?.server.closeAllConnections();
const rowsOf = (batch: RecordBatch) => valuesNamed(batch, 'row').join(' ');
const csv = async (id: string, options = {}) =>
  text((await client.results.get(id, { accept: 'text/csv', partial: true, ...options })).body);

async function twoSteps(options = {}): Promise<KeyedJob> {
  const job = new KeyedJob(cluster, { options });
  await job.step(10, [{ rows: ['a0'] }, {}, { rows: ['c0', 'c1'] }]);
  await job.step(20, [{ rows: ['a1'] }, { rows: ['b0'] }, { rows: ['c2'] }]);
  return job;
}

test('the result is partition after partition, and complete when the job is done', async () => {
  const job = await twoSteps();
  expect(await run(['job', 'result', job.id, '-o', 'csv', '--numbered'], { client })).toMatchObject({
    exit: 3,
    stdout: 'partition,_row,row\n0,0,a0\n0,1,a1\n1,0,b0\n2,0,c0\n2,1,c1\n2,2,c2\n',
  });
  expect(await client.results.info(job.id)).toMatchObject({
    complete: false,
    rows: 6,
    handle: null,
    ranges: [[0, 20]],
  });
  await job.finish();
  expect((await client.results.load(job.id)).numRows).toBe(6);
  expect(await csv(job.id, { from: [1, 1, 1] })).toBe('row\na1\nc1\nc2\n');
  expect(await csv(job.id, { from: [2, 1, 3] })).toBe('row\n');
});

test('equal rows are equal bytes in each format, whichever steps committed them', async () => {
  const rows = Array.from({ length: 6_000 }, (_, at) => String(at));
  const [one, other] = [new KeyedJob(cluster), new KeyedJob(cluster)];
  await one.step(10, [{ rows }, { rows }]);
  await other.step(5, { 1: { rows: rows.slice(0, 77) } });
  await other.step(10, [{ rows }, { rows: rows.slice(77) }]);
  for (const accept of [MEDIA_TYPES.arrow, MEDIA_TYPES['arrow-file'], MEDIA_TYPES.parquet]) {
    const bytesOf = async ({ id }: KeyedJob) => buffer((await client.results.get(id, { accept, partial: true })).body);
    expect((await bytesOf(one)).equals(await bytesOf(other))).toBe(true);
  }
  await one.finish();
  expect(await csv(one.id, { follow: true, numbered: true })).toBe(await csv(other.id, { numbered: true }));
});

test('large rows are cut into batches at the same places, however they arrive', async () => {
  const values = [1, 0, 2, 2, 5, 0, 1].map((mb) => (mb === 0 ? null : 'x'.repeat(mb * 1e6)));
  const all = batchFrom({ row: [new Utf8(), values] });
  const sizes: number[] = [];
  for await (const { numRows } of evenBatches([all])) sizes.push(numRows);
  expect(sizes).toEqual([3, 1, 1, 2]);
  const bytesOf = (batches: RecordBatch[]) => buffer(writeArrowStream(evenBatches(batches)));
  expect((await bytesOf(values.map((_, at) => all.slice(at, at + 1)))).equals(await bytesOf([all]))).toBe(true);
});

test.each([
  [false, 'a0 a1 b0 b1 c0 c1 c2'],
  [true, 'a0 c0 c1 a1 b0 b1 c2'],
])('a read with follow=%s continues in the merged chunk when a blob is gone', async (follow, expected) => {
  const job = await twoSteps();
  await job.step(30, { 1: { rows: ['b1'] } });
  await job.finish();
  job.loseOnOpen(1, 'results', 1, () => job.merge('results'));
  expect((await csv(job.id, { follow })).trim().split('\n').slice(1).join(' ')).toBe(expected);
});

test('a follower gets a step as one batch, and each row once after a merge and a lost connection', async () => {
  const job = await twoSteps();
  const seen: string[] = [];
  for await (const batch of client.results.loadStream(job.id, { follow: true })) {
    expect(batch.schema.names).toEqual(['row']);
    seen.push(rowsOf(batch));
    if (seen.length === 2) await job.step(30, { 1: { rows: ['b1'] } });
    if (seen.length !== 3) continue;
    disconnect();
    await job.step(40, { 0: { rows: ['a2'] }, 2: { rows: ['c3'] } });
    await job.merge('results');
    await job.finish();
  }
  expect(seen).toEqual(['a0 c0 c1', 'a1 b0 c2', 'b1', 'a2', 'c3']);
});

test('a step wakes the followers of its job', async () => {
  const job = new KeyedJob(cluster);
  const woken = cluster.node(1).live.results.next(job.id, { waitMs: 1e9, gone: new AbortController().signal });
  await job.step(10);
  await woken;
});

test('a new reader begins with the rows that are left, and one that falls behind is told', async () => {
  const job = await twoSteps({ resultMaxBytes: 1 });
  expect(await csv(job.id)).toBe('row\na1\nb0\nc2\n');
  const batches = client.results.loadStream(job.id, { follow: true });
  expect((await batches.next()).value?.numRows).toBe(3);
  disconnect();
  await job.step(30, [{ rows: ['a2'] }]);
  await job.step(40, [{ rows: ['a3'] }]);
  await expect(batches.next()).rejects.toMatchObject({ code: 'ROWS_DROPPED' });
});

test('the follower of a cancelled job gets an error, not an end', async () => {
  const job = await twoSteps();
  const following = async () => {
    for await (const _ of client.results.loadStream(job.id, { follow: true })) {
      cluster.pen.control('cancel', job.id);
      cluster.wakeReaders();
    }
  };
  await expect(following()).rejects.toMatchObject({ code: 'WRONG_STATE' });
});

test('a range and a wrong start are refused, and a result without rows is an empty table', async () => {
  const { id } = await twoSteps();
  for (const options of [{ range: [0, 5] }, { range: [0, 5], follow: true }, { from: [0] }, { from: [0, -1, 0] }]) {
    await expect(csv(id, options)).rejects.toMatchObject({ code: 'BAD_REQUEST' });
  }
  await expect(csv(id, { from: [0, 2, 0] })).rejects.toMatchObject({ code: 'ROWS_DROPPED' });
  const empty = new KeyedJob(cluster);
  await empty.finish();
  for (const follow of [false, true]) expect(await csv(empty.id, { follow })).toBe('');
});

test('Python follows across a lost connection, and reads keys', needs('python3'), async () => {
  const job = await twoSteps();
  const program = `
from polarisd import PolarisClient
polaris, id = PolarisClient("${url}"), "${job.id}"
print(polaris.wait(id, row=19)["state"])
for row in polaris.follow(id): print(*row.values())
print(polaris.keys(id), polaris.value(id, "a"), polaris.value(id, "b"), polaris.result(id, "rows", numbered=True)[0])`;
  const env = { PATH: process.env['PATH'], PYTHONPATH: join(PACKAGE_DIR, 'src/client/python') };
  const python = spawn('python3', ['-SBuc', program], { env, stdio: ['ignore', 'pipe', 'inherit'] });
  onTestFinished(() => void python.kill());
  const lines: string[] = [];
  for await (const line of createInterface(python.stdout)) {
    if (lines.push(line) !== 7) continue;
    disconnect();
    await job.step(30, [{ rows: ['a2'], set: [['a', [3]]] }]);
    await job.finish();
  }
  expect(lines.pop()).toBe("{'position': 100, 'values': {'a': [3]}} [3] None {'partition': 0, '_row': 0, 'row': 'a0'}");
  expect(lines.join(' ')).toBe('running a0 c0 c1 a1 b0 c2 a2');
});
