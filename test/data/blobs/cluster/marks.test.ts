/**
 * The mark of a blob directory: nodes use only the place of their own cluster, and notice one that is not mounted.
 */
import { mkdir, mkdtemp, readdir, rename, rm, writeFile } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { afterAll, afterEach, beforeAll, beforeEach, describe, expect, test } from 'vitest';
import { openFileBlobs } from '../../../../src/data/blobs/files/file-blobs.ts';
import { FileMarks } from '../../../../src/data/blobs/files/file-marks.ts';
import { MarkedBlobStore, REFUSED_MS } from '../../../../src/data/blobs/marked-blob-store.ts';
import { openS3Blobs } from '../../../../src/data/blobs/s3/s3-blobs.ts';
import type { BlobStore } from '../../../../src/data/blobs/store/blob-store.ts';
import { Pen } from '../../../state/fixtures.ts';
import { type S3Server, s3OptionsFor, startS3 } from '../store/bucket.ts';
import { chunksOf, content, gather, hashOf } from '../store/content.ts';
import { DataCluster, GRACE_MS, type SharedPlace } from './cluster.ts';

const CONTENT = content(71, 10_000);
const HASH = hashOf(CONTENT);
const SCHEMA = { bytes: CONTENT.length, rows: 1, schema: '0123456789abcdef' };

let directory: string;
let bucket: S3Server;
const opened: DataCluster[] = [];

beforeAll(async () => {
  bucket = await startS3();
});
beforeEach(async () => {
  directory = await mkdtemp(join(tmpdir(), 'polaris-marks-'));
});
afterEach(async () => {
  for (const cluster of opened.splice(0)) await cluster.close();
  await rm(directory, { recursive: true });
});
afterAll(() => bucket.close());

/** Nodes whose blobs are in the folder that `folderOf` names for each of them. */
async function open(
  folderOf: (owner: string) => string = () => 'shared',
  { place = 'directory', pen = new Pen(), count = 3 }: Partial<SharedPlace> & { pen?: Pen; count?: number } = {},
): Promise<DataCluster> {
  const openStore = (owner: string): Promise<BlobStore> =>
    place === 's3'
      ? openS3Blobs(s3OptionsFor(bucket, { owner, prefix: `${folderOf(owner)}/` }))
      : openFileBlobs(join(directory, folderOf(owner)), { owner });
  const cluster = await DataCluster.open(count, null, { pen, shared: { place, isChecked: true, open: openStore } });
  opened.push(cluster);
  return cluster;
}

function readiness(cluster: DataCluster): Promise<(string | null)[]> {
  return Promise.all(cluster.nodes.map(async ({ marked }) => (await marked?.readiness()) ?? null));
}

/** Stores the content through a node, and a dataset refers to it. */
async function putDataset(cluster: DataCluster, at = 0): Promise<void> {
  const { hash, stamp } = await cluster.node(at).blobStore.store(chunksOf(CONTENT), CONTENT.length);
  const change = { kind: 'put-dataset', name: 'd', handle: { hash, ...SCHEMA }, stamp } as const;
  expect(cluster.pen.apply({ ...change, expected: null, ttlMs: null, pinned: false }).kind).toBe('put');
}

function marksIn(folder: string): Promise<string[]> {
  return readdir(join(directory, folder, 'cluster')).catch(() => []);
}

describe.each(['directory', 's3'] as const)('a new shared %s', (place) => {
  test('gets one mark from nodes that start at the same time, and works', async () => {
    const cluster = await open(() => 'together', { place });
    expect(await readiness(cluster)).toEqual([null, null, null]);
    expect(await cluster.node(1).marked?.marks.list()).toEqual([cluster.id]);
    await putDataset(cluster);
    const { blobStore } = cluster.node(2);
    expect((await gather((await blobStore.open(HASH)).read())).equals(CONTENT)).toBe(true);
    // Nothing else is left of the check.
    const held: string[] = [];
    for await (const { hash } of cluster.node(0).store.list()) held.push(hash);
    expect(held).toEqual([HASH]);
  });

  test('of another cluster is refused by name, read and write, and loses nothing', async () => {
    const first = await open(() => 'taken', { place });
    await putDataset(first);
    const second = await open(() => 'taken', { place });
    for (const reason of await readiness(second)) expect(reason).toMatch(`belongs to cluster ${first.id}`);
    await expect(putDataset(second)).rejects.toMatchObject({ code: 'BLOB_STORE_FAILED' });
    for (let round = 0; round < 3; round++) {
      second.now += GRACE_MS;
      await expect(second.node(0).reconciler.round()).rejects.toMatchObject({ code: 'BLOB_STORE_FAILED' });
    }
    expect(await first.node(1).store.scrub(HASH)).toBe(true);
    expect(await readiness(first)).toEqual([null, null, null]);
  });
});

test('a node whose directory was never mounted is not ready and stores nothing, and the others work', async () => {
  const cluster = await open((owner) => (owner === 'n3' ? 'mount-point' : 'shared'));
  const [first, second, third] = await readiness(cluster);
  expect([first, second]).toEqual([null, null]);
  expect(third).toMatch(/mount-point is new, and no other member finds there .* probably not mounted/);
  await expect(putDataset(cluster, 2)).rejects.toMatchObject({ code: 'BLOB_STORE_FAILED', detail: third });
  await putDataset(cluster, 0);
  expect(await marksIn('mount-point')).toEqual([]);
  // The third node still serves the blobs of the others, and confirms their copies if it is the leader.
  const { blobStore } = cluster.node(2);
  expect(await blobStore.isStamped(HASH, 0)).toBe(true);
  expect((await gather((await blobStore.open(HASH)).read())).equals(CONTENT)).toBe(true);
  const answer = await cluster.node(2).app?.inject('/readyz');
  expect(answer?.statusCode).toBe(503);
  expect(answer?.payload).toMatch(/\[-\]blobs failed: .*mount-point/);
});

test('a node notices that its directory is no longer mounted before it writes, and continues when it is back', async () => {
  const cluster = await open();
  await putDataset(cluster);
  await rename(join(directory, 'shared'), join(directory, 'away'));
  await mkdir(join(directory, 'shared', 'unfinished'), { recursive: true });
  const other = cluster.node(1).blobStore.store(chunksOf(content(72, 9)), 9);
  await expect(other).rejects.toMatchObject({
    code: 'BLOB_STORE_FAILED',
    detail: expect.stringMatching('has no blob that the log refers to'),
  });
  await expect(cluster.node(0).reconciler.round()).rejects.toMatchObject({ code: 'BLOB_STORE_FAILED' });
  expect((await readiness(cluster)).every((reason) => reason?.includes('probably not mounted'))).toBe(true);
  expect(await readdir(join(directory, 'shared'))).toEqual(['unfinished']);
  await rm(join(directory, 'shared'), { recursive: true });
  await rename(join(directory, 'away'), join(directory, 'shared'));
  cluster.now += REFUSED_MS;
  expect(await readiness(cluster)).toEqual([null, null, null]);
});

test('a directory that replaces a lost one is used once the operator has created the file of the message', async () => {
  const cluster = await open();
  await putDataset(cluster);
  await rm(join(directory, 'shared'), { recursive: true });
  await mkdir(join(directory, 'shared'));
  const [reason] = await readiness(cluster);
  const path = /create the empty file (.*)$/.exec(reason ?? '')?.[1] ?? '';
  await mkdir(dirname(path), { recursive: true });
  await writeFile(path, '');
  cluster.now += REFUSED_MS;
  expect(await readiness(cluster)).toEqual([null, null, null]);
  await putDataset(cluster);
});

test('a directory without a mark gets one at the upgrade if it has a blob that the log refers to', async () => {
  const cluster = await open();
  await putDataset(cluster);
  await rm(join(directory, 'shared', 'cluster'), { recursive: true });
  expect(await readiness(cluster)).toEqual([null, null, null]);
  expect(await marksIn('shared')).toEqual([cluster.id]);
});

test('a directory without a mark is refused if its blobs are of another log', async () => {
  const older = new Pen();
  for (let number = 1; number <= 20; number++) older.join(`w${number}`);
  const first = await open(() => 'shared', { pen: older });
  await putDataset(first);
  await rm(join(directory, 'shared', 'cluster'), { recursive: true });
  const second = await open(() => 'shared');
  for (const reason of await readiness(second)) expect(reason).toMatch('has blobs of another cluster');
  expect(await marksIn('shared')).toEqual([]);
});

test('a cluster of one node marks its directory alone', async () => {
  const cluster = await open(() => 'shared', { count: 1 });
  expect(await readiness(cluster)).toEqual([null]);
  expect(await marksIn('shared')).toEqual([cluster.id]);
});

test("a node's own directory may be empty when the node is new, but not when it was marked before", async () => {
  const cluster = await open();
  const [own, dataDir] = [join(directory, 'data', 'blobs'), join(directory, 'data')];
  const check = async (): Promise<string | null> => {
    const store = await openFileBlobs(own, { owner: 'n1' });
    const api = cluster.node(0);
    const clock = { now: () => cluster.now };
    const remembered = new FileMarks(dataDir);
    return new MarkedBlobStore({ store, api, peers: api.peers, clock, remembered, validMs: 0 }).readiness();
  };
  await putDataset(cluster);
  expect([await check(), await check()]).toEqual([null, null]);
  await rm(own, { recursive: true });
  expect(await check()).toMatch('lost its mark: it is probably not mounted');
});
