/**
 * A directory on NFS: a node lists the changes of another one late, and its open files end when the other removes them.
 * Both are simulated in the calls to the file system.
 */
import type { FileHandle } from 'node:fs/promises';
import { basename } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { BLOB_PIECE_BYTES } from '../../../../src/base/limits.ts';
import type { BlobStore } from '../../../../src/data/blobs/store/blob-store.ts';
import { chunksOf, content, gather, hashOf } from './content.ts';
import { directoryHarness } from './directory.ts';

const nfs = vi.hoisted(() => ({
  /** Names that listings still have, by folder. */
  late: new Map<string, string[]>(),
  /** Files that another node removed. */
  stale: false,
}));

vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof import('node:fs/promises')>();
  const readdir = async (path: string): Promise<string[]> => nfs.late.get(basename(path)) ?? real.readdir(path);
  const open: typeof real.open = async (...args) => {
    const file = await real.open(...args);
    const read = file.read.bind(file) as (...args: unknown[]) => Promise<unknown>;
    file.read = (async (...rest: unknown[]) => {
      if (!nfs.stale) return read(...rest);
      nfs.stale = false;
      throw Object.assign(new Error('ESTALE: stale file handle, read'), { code: 'ESTALE' });
    }) as FileHandle['read'];
    return file;
  };
  return { ...real, open, readdir };
});

const BLOB = content(96, BLOB_PIECE_BYTES + 1_000);
const HASH = hashOf(BLOB);
const SHARD = HASH.slice(0, 3);

let harness: Awaited<ReturnType<typeof directoryHarness>>;
let store: BlobStore;
beforeEach(async () => {
  harness = await directoryHarness();
  store = await harness.open();
  await store.put(chunksOf(BLOB), { stamp: 1, maxBytes: BLOB.length });
});
afterEach(async () => {
  nfs.late.clear();
  nfs.stale = false;
  await harness.dispose();
});

test('a copy that is still listed under its former name counts as absent until it is listed again', async () => {
  const former = [`${HASH}.${BLOB.length}.1`];
  await store.restamp(HASH, 7);
  nfs.late.set(SHARD, former);
  expect(await store.stat(HASH)).toBeNull();
  expect(await store.deleteBelow(HASH, 5)).toBe(false);
  await expect(gather(store.read(HASH))).rejects.toMatchObject({ code: 'BLOB_MISSING' });
  nfs.late.clear();
  expect(await store.stat(HASH)).toEqual({ bytes: BLOB.length, stamp: 7 });
});

test('a read continues with the copy that replaced the one that it had open', async () => {
  const chunks: Uint8Array[] = [];
  for await (const chunk of store.read(HASH)) {
    chunks.push(chunk);
    nfs.stale = true;
  }
  expect(Buffer.concat(chunks).equals(BLOB)).toBe(true);
});
