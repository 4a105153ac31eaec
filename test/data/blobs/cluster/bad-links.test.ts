/** Blobs on voters that are disconnected, or behind a slow or broken link. */
import { once } from 'node:events';
import { request } from 'node:http';
import { afterEach, expect, onTestFinished, test, vi } from 'vitest';
import { PolarisError } from '../../../../src/base/errors.ts';
import { BLOB_PIECE_BYTES } from '../../../../src/base/limits.ts';
import { RemoteBlobStore } from '../../../../src/data/blobs/remote-blob-store.ts';
import { CLUSTER_HEADER } from '../../../../src/data/peer-request.ts';
import { PROGRESS_CHECK_MS } from '../../../../src/data/peer-waits.ts';
import { chunksOf, content, gather, hashOf } from '../store/content.ts';
import { DataCluster } from './cluster.ts';

const LARGE = content(1, BLOB_PIECE_BYTES / 2);
/** A report needs a few turns of the event loop, and each check takes at least one. */
const SILENT_CHECKS_MAX = 20_000;
const SINCE = '2026-01-01T00:00:00.000Z';

afterEach(() => vi.useRealTimers());

async function open(): Promise<DataCluster> {
  const cluster = await DataCluster.open(3);
  onTestFinished(() => cluster.close());
  return cluster;
}

test('a disconnected voter gets a copy only when no other voter takes it', async () => {
  const cluster = await open();
  const node = cluster.node(1);
  const status = node.status();
  const members = status.members.map((member, at) => (at === 0 ? { ...member, unreachableSince: SINCE } : member));
  vi.spyOn(node, 'status').mockReturnValue({ ...status, members });
  const holdersOf = async (bytes: Uint8Array) =>
    cluster.holders((await node.blobStore.store(chunksOf(bytes), bytes.length, true)).hash);
  expect(await holdersOf(content(2, 100))).toEqual([1, 2]);
  expect(await holdersOf(LARGE)).toEqual([1, 2]);
  await cluster.node(2).down();
  expect(await holdersOf(content(3, 100))).toEqual([0, 1]);
});

test('a voter whose transfers break off does not count as lacking the blob', async () => {
  const cluster = await open();
  const [holder, reader] = [cluster.node(0), cluster.node(1)];
  const { hash } = await holder.store.put(chunksOf(LARGE), { stamp: 0, maxBytes: LARGE.length });
  vi.spyOn(reader.peers, 'read').mockImplementation((peer) => {
    throw new PolarisError('UNREACHABLE', `${peer}: no data for 10000 ms`);
  });
  await expect(gather((await reader.blobStore.open(hash)).read())).rejects.toMatchObject({
    code: 'UNREACHABLE',
    detail: expect.stringContaining(`cannot reach n1 (${holder.address}: no data for 10000 ms)`),
  });
});

test('the outputs of a worker go to the voters in turn, except to those that are disconnected or have failed', async () => {
  const voters: { address: string; unreachableSince?: string }[] = ['a', 'b', 'c'].map((address) => ({ address }));
  let asked = '';
  let failing = '';
  const store = async (peer: string) => {
    asked += peer;
    if (peer === failing) throw new PolarisError('UNREACHABLE');
    return { hash: hashOf(LARGE), bytes: LARGE.length, stamp: 0 };
  };
  const blobStore = { open: () => expect.unreachable(), isStamped: () => expect.unreachable() };
  const remote = new RemoteBlobStore({ blobStore, peers: { store }, voters: () => voters });
  const askedFor = async (outputs: number): Promise<string> => {
    asked = '';
    for (let output = 0; output < outputs; output++) await remote.store(chunksOf(LARGE), LARGE.length).catch(() => {});
    return asked;
  };
  expect(await askedFor(6)).toBe('abcabc');
  voters[0] = { address: 'a', unreachableSince: SINCE };
  expect(await askedFor(4)).toBe('bcbc');
  failing = 'b';
  expect(await askedFor(4)).toBe('bccc');
});

/** Begins an upload to the first voter. `reported` resolves at its next report of progress. */
function beginUpload(cluster: DataCluster, method: string, path: string) {
  vi.useFakeTimers({ toFake: ['setInterval', 'clearInterval'] });
  const headers = { [CLUSTER_HEADER]: cluster.id, 'content-type': 'application/octet-stream' };
  const upload = request(`http://${cluster.node(0).address}${path}`, { method, headers, agent: false });
  upload.on('error', () => {});
  onTestFinished(() => void upload.destroy());
  const reported = async (eachCheck: () => unknown): Promise<void> => {
    let isReported = false;
    upload.once('information', () => (isReported = true));
    for (let checks = 0; !isReported; checks++) {
      expect(checks, 'checks without a report').toBeLessThan(SILENT_CHECKS_MAX);
      eachCheck();
      await vi.advanceTimersByTimeAsync(PROGRESS_CHECK_MS);
    }
  };
  return { upload, reported };
}

test('a voter reports progress while the bytes of an upload arrive', async () => {
  const cluster = await open();
  const routes = [
    ['POST', '/data/blobs'],
    ['POST', '/data/copies'],
    ['POST', '/data/packs'],
    ['PUT', `/data/blobs/${hashOf(LARGE)}`],
  ] as const;
  for (const [method, path] of routes) {
    const { upload, reported } = beginUpload(cluster, method, path);
    await reported(() => upload.write('x'));
    upload.destroy();
  }
});

test('a voter reports progress while it copies an upload to another voter', async () => {
  const cluster = await open();
  let answer = (_stamp: number): void => {};
  const copying = new Promise<void>((begun) => {
    vi.spyOn(cluster.node(0).peers, 'batch').mockImplementationOnce(() => {
      begun();
      return new Promise((resolve) => (answer = resolve));
    });
  });
  const { upload, reported } = beginUpload(cluster, 'POST', '/data/blobs');
  const answered = once(upload.end('x'), 'response');
  await copying;
  await reported(() => {});
  await reported(() => {});
  answer(0);
  expect((await answered)[0].statusCode).toBe(201);
});
