/**
 * Syncs: a blob store orders its file system calls so that a power cut loses nothing that was acknowledged.
 */
import type { FileHandle } from 'node:fs/promises';
import { basename, dirname } from 'node:path';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { BLOB_PIECE_BYTES } from '../../../../src/base/limits.ts';
import { BLOB_UNSYNCED_BYTES_MAX } from '../../../../src/data/blobs/files/file-copy.ts';
import type { BlobStore } from '../../../../src/data/blobs/store/blob-store.ts';
import { chunksOf, content, hashOf } from './content.ts';
import { directoryHarness, fileOf } from './directory.ts';

const calls = vi.hoisted(() => ({ made: [] as string[] }));

vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof import('node:fs/promises')>();
  const noted = (file: FileHandle, path: string, name: 'sync' | 'datasync' | 'write') => {
    const call = file[name].bind(file) as (...args: unknown[]) => Promise<never>;
    file[name] = async (...args: unknown[]) => {
      const result = await call(...args);
      calls.made.push(`${name} ${path}`);
      return result;
    };
  };
  const open: typeof real.open = async (path, ...rest) => {
    const file = await real.open(path, ...rest);
    for (const name of ['sync', 'datasync', 'write'] as const) noted(file, String(path), name);
    return file;
  };
  const rename: typeof real.rename = async (from, to) => {
    await real.rename(from, to);
    calls.made.push(`rename ${from} ${to}`);
  };
  return { ...real, open, rename };
});

const BLOB = content(95, 1_000);
const HASH = hashOf(BLOB);

let harness: Awaited<ReturnType<typeof directoryHarness>>;
let store: BlobStore;
beforeEach(async () => {
  harness = await directoryHarness();
  store = await harness.open();
  calls.made = [];
});
afterEach(() => harness.dispose());

/** The calls, each with the last segment of its path. */
function made(): string[] {
  return calls.made.map((call) => {
    const [name, from = '', to] = call.split(' ');
    return to === undefined ? `${name} ${basename(from).slice(0, 4)}` : `${name} to ${basename(dirname(to))}`;
  });
}

const SHARD = HASH.slice(0, 3);

test('a blob is synced, renamed, and its folder is synced before the write is acknowledged', async () => {
  await store.put(chunksOf(BLOB), { stamp: 1, maxBytes: BLOB.length });
  // The shard folder is new, so its parent is synced before the rename.
  const written = ['write part', 'write part', 'datasync part'];
  expect(made()).toEqual([...written, 'sync blob', `rename to ${SHARD}`, `sync ${SHARD}`]);
});

test('a large blob is synced several times while it is written, which bounds the dirty data', async () => {
  const bytes = 4 * BLOB_UNSYNCED_BYTES_MAX + 1;
  await store.put(chunksOf(content(96, bytes), BLOB_PIECE_BYTES), { stamp: 1, maxBytes: bytes });
  let unsynced = 0;
  for (const call of made()) {
    unsynced = call === 'datasync part' ? 0 : unsynced + 1;
    expect(unsynced).toBeLessThanOrEqual(BLOB_UNSYNCED_BYTES_MAX / BLOB_PIECE_BYTES);
  }
  expect(made().slice(-4)).toEqual([
    'datasync part',
    'sync blob',
    expect.stringMatching('rename'),
    expect.stringMatching('sync'),
  ]);
});

test('a new stamp is synced before it is acknowledged, also when another process raised it', async () => {
  await store.put(chunksOf(BLOB), { stamp: 1, maxBytes: BLOB.length });
  calls.made = [];
  await store.restamp(HASH, 2);
  expect(made()).toEqual([`rename to ${SHARD}`, `sync ${SHARD}`]);
  calls.made = [];
  await store.restamp(HASH, 2);
  expect(made()).toEqual([`sync ${SHARD}`]);
  expect(basename(await fileOf(harness.directory, HASH))).toBe(`${HASH}.${BLOB.length}.2`);
});
