/** The keys of a job, read from its changelog: by the SDK, on the command line and in SQL. */
import { text } from 'node:stream/consumers';
import { afterAll, beforeAll, expect, test, vi } from 'vitest';
import { PolarisClient } from '../../../src/client/polaris-client.ts';
import { valuesNamed } from '../../../src/data/keyed/named-columns.ts';
import { VALUE_FIELDS_MAX } from '../../../src/data/keyed/value-column.ts';
import { KeyReader } from '../../../src/http/partitions/key-reader.ts';
import { sortedKeys } from '../../../src/http/partitions/sorted-keys.ts';
import { run } from '../../cli/fake-io.ts';
import { jobId } from '../../state/fixtures.ts';
import { QueryCluster } from '../query/cluster.ts';
import { KeyedJob } from './keyed-job.ts';

let cluster: QueryCluster;
let client: PolarisClient;
beforeAll(async () => {
  cluster = await QueryCluster.open(2);
  client = new PolarisClient({ urls: cluster.urls.slice(1) });
});
afterAll(() => cluster.close());

const set = (values: object) => ({ set: Object.entries(values) });
const answer = async (sql: string) => text((await client.queries.get(sql, { accept: 'text/csv' })).body);

/** At row 20, but for partition 0. */
async function counts(): Promise<KeyedJob> {
  const job = new KeyedJob(cluster.data);
  await job.step(10, [set({ z: 1, m: 9, gone: 1 }), { set: [[null, 'shared']] }, set({ 'a &é': 2, '': 0 })]);
  await job.step(20, [set({ z: 10, gone: undefined }), {}, {}]);
  await job.step(30, [set({ z: 11, m: undefined, late: 1 })]);
  return job;
}

async function holding(values: object): Promise<string> {
  const job = new KeyedJob(cluster.data);
  await job.step(10, [set(values), {}, {}]);
  return `"${job.id}.keys"`;
}

test('all keys are read at the smallest position, sorted within each partition, also across a merge', async () => {
  const job = await counts();
  job.loseOnOpen(1, 'changes', 1, () => job.merge('changes'));
  const { position, values } = await client.keys.load(job.id);
  expect([position, [...values]]).toEqual([20, Object.entries({ m: 9, z: 10, '': 0, 'a &é': 2 })]);
  expect(await client.keys.load(new KeyedJob(cluster.data).id)).toEqual({ position: 0, values: new Map() });
});

test('one key is found in any partition', async () => {
  const { id } = await counts();
  const values = ['z', 'm', 'a &é', '', 'gone', 'late', 'a'].map((key) => client.keys.value(id, key));
  expect(await Promise.all(values)).toEqual([10, 9, 2, 0, undefined, undefined, undefined]);
  expect(await run(['job', 'keys', id, 'z'], { client })).toMatchObject({
    stdout: 'key,value\nz,10\n',
    stderr: expect.stringContaining('row 20'),
  });
  expect(await run(['job', 'keys', id, '007'], { client })).toMatchObject({
    exit: 1,
    stderr: expect.stringContaining('no key "007" at row 20'),
  });
});

test('a look-up reads only blobs that may have its key, once an earlier one has seen them', async () => {
  const job = new KeyedJob(cluster.data);
  const keys = Array.from({ length: 300 }, (_, at) => `user-${at}`);
  await job.step(10, [{ set: keys.map((key, at) => [key, at]) }, set({ other: 1 }), {}]);
  const { blobStore } = cluster.node(0);
  const log = job.view.changes;
  const source = { blobStore, log, lookAgain: async () => log, gone: new AbortController().signal };
  const one = (key: string) => new KeyReader(source, 10).one(key);
  expect(await one('user-')).toBeNull();
  const open = vi.spyOn(blobStore, 'open');
  for (const key of ['user', '1', 'user-300']) expect(await one(key)).toBeNull();
  expect(open).not.toHaveBeenCalled();
  open.mockRestore();
  await job.step(20, [set({ user: 'new' }), {}, {}]);
  const values = ['user', 'user-0', 'user-299', 'other'].map((key) => client.keys.value(job.id, key));
  expect(await Promise.all(values)).toEqual(['new', 0, 299, 1]);
});

test('a key whose rows are compacted during its read is read again, at a later position', async () => {
  const job = await counts();
  job.loseOnOpen(1, 'changes', 1, () => job.step(40, [{ ...set({ z: 12, late: 1 }), compactedFrom: 8 }, {}, {}]));
  expect(await client.keys.value(job.id, 'z')).toBe(12);
});

test('a partition that does not fit into memory is read in passes', async () => {
  const job = new KeyedJob(cluster.data);
  const keys = Array.from({ length: 50 }, (_, at) => `k${(at * 7) % 50}`);
  await job.step(10, [{ set: keys.map((key) => [key, 1]) }]);
  await job.step(20, [{ set: keys.map((key, at) => [key, at < 10 ? undefined : 2]) }]);
  const log = job.view.changes;
  const source = {
    blobStore: cluster.node(0).blobStore,
    log,
    lookAgain: async () => log,
    gone: new AbortController().signal,
  };
  const found: unknown[] = [];
  for await (const batch of new KeyReader(source, 20).all(1_000)) {
    expect(batch.numRows).toBeLessThan(13);
    expect(valuesNamed(batch, 'value')).not.toContain('1');
    found.push(...valuesNamed(batch, 'key'));
  }
  expect(found).toEqual(keys.slice(10).sort());
});

test('keys that are sorted over many turns are in order', async () => {
  const keys = Array.from({ length: 20_000 }, (_, at) => String((at * 7_919) % 20_000));
  expect((await sortedKeys(keys)).join()).toBe(keys.sort().join());
});

test('SQL orders numbers as numbers, names the row, and prefers a dataset of the same name', {
  tags: 'process',
}, async () => {
  const job = await counts();
  const name = `${job.id.slice(0, 8)}.keys`;
  const sql = `SELECT key, value FROM "${name}" ORDER BY value DESC LIMIT 2`;
  job.loseOnOpen(1, 'changes', 1, () => job.merge('changes'));
  const { body, versions } = await client.queries.get(sql, { accept: 'text/csv' });
  expect([await text(body), versions.get(name)]).toEqual(['key,value\nz,10\nm,9\n', 20]);
  expect(await client.queries.explain(sql)).toMatchObject({ datasets: [], plan: null });
  await client.store(name, { key: ['own'], value: [1] });
  expect(await client.queries.explain(sql)).toMatchObject({ datasets: [{ name }] });
});

test('SQL reaches the fields of objects, and gets values without a common type as JSON text', {
  tags: 'process',
}, async () => {
  const objects = await holding({
    a: { free: 1.5, waiting: [], more: {} },
    b: { free: 2, waiting: [{ order: 'o' }] },
    c: null,
  });
  const mixed = await holding({ a: 1, b: 'one' });
  const maps = await holding({ a: { ...new Array(VALUE_FIELDS_MAX + 1).fill(0) } });
  const selects = [
    `CAST(sum(value.free) AS text) AS x FROM ${objects}`,
    `value AS x FROM ${mixed}`,
    `left(value, 1) AS x FROM ${maps}`,
    `CAST(count(value) AS text) AS x FROM ${await holding({})}`,
  ];
  const rows = await answer(selects.map((one) => `SELECT ${one}`).join(' UNION ALL '));
  expect(new Set(rows.trim().split('\n'))).toEqual(new Set(['x', '3.5', '1', '"""one"""', '{', '0']));
});

test('a job without partitions has no keys, and one of another namespace does not exist', {
  tags: 'process',
}, async () => {
  cluster.data.pen.submit();
  await expect(client.keys.get(jobId(1))).rejects.toThrow('has no partitions');
  await expect(client.results.get(jobId(1), { numbered: true })).rejects.toThrow('has no partitions');
  await expect(answer(`SELECT * FROM "${jobId(1)}.keys"`)).rejects.toThrow('has no partitions');
  const { id } = await counts();
  const other = new PolarisClient({ urls: cluster.urls.slice(1), namespace: 'other' });
  for (const call of [() => other.keys.get(id), () => other.partitions(id), () => other.skip(id)]) {
    await expect(call()).rejects.toMatchObject({ code: 'JOB_NOT_FOUND' });
  }
  await expect(other.query(`SELECT * FROM "${id}.keys"`)).rejects.toThrow('no job with that id');
});
