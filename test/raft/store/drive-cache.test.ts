/**
 * macOS is imitated: only the `fsync` of Node.js empties the cache of the drive there, so these tests observe its
 * calls.
 */
import { join } from 'node:path';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { SILENT } from '../../../src/base/logging/logger.ts';
import { createPrng } from '../../../src/base/prng.ts';
import { SmallCopies } from '../../../src/data/blobs/small/small-copies.ts';
import { openLevelStore } from '../../../src/raft/store/level-store.ts';
import type { Store } from '../../../src/raft/store/types.ts';
import { testDirectory } from '../../support/test-directory.ts';

const drive = vi.hoisted(() => ({ flushed: [] as string[], isFailing: false }));

vi.mock('node:fs/promises', async (original) => {
  const real = await original<typeof import('node:fs/promises')>();
  const open: typeof real.open = async (path, flags, mode) => {
    const handle = await real.open(path, flags, mode);
    const sync = handle.sync.bind(handle);
    handle.sync = async () => {
      await sync();
      if (drive.isFailing) throw new Error('the drive has failed');
      drive.flushed.push(String(path));
    };
    return handle;
  };
  return { ...real, open };
});

beforeEach(() => void Object.assign(drive, { flushed: [], isFailing: false }));

function imitate(value: NodeJS.Platform): void {
  const { platform } = process;
  Object.defineProperty(process, 'platform', { value });
  onTestFinished(() => void Object.defineProperty(process, 'platform', { value: platform }));
}

function write(store: Store, term: number): Promise<Error | null> {
  return new Promise((done) => store.write({ hardState: { term, vote: null, commit: 0 } }, done));
}

test.each([
  ['darwin', 1],
  ['linux', 0],
] as const)(
  'on %s, each open, write, compaction and close ends with %i flush of the drive',
  async (platform, count) => {
    imitate(platform);
    const dir = testDirectory();
    const expectFlushOf = (name: string) => expect(drive.flushed.splice(0)).toEqual(Array(count).fill(join(dir, name)));
    const { store } = await openLevelStore(dir, { prng: createPrng(1) });
    expectFlushOf('log');
    for (const step of [() => write(store, 1), () => write(store, 2), () => store.compact(), () => store.close()]) {
      await step();
      expectFlushOf('log');
    }
    const copies = new SmallCopies(join(dir, 'small'), SILENT);
    const hash = 'a'.repeat(64);
    const put = () => copies.put(hash, new Uint8Array(8), 1);
    for (const step of [() => copies.stat(hash), put, () => copies.compact(), () => copies.close()]) {
      await step();
      expectFlushOf('small');
    }
  },
);

test('a write whose flush fails is not acknowledged', async () => {
  imitate('darwin');
  const { store } = await openLevelStore(testDirectory(), { prng: createPrng(1) });
  drive.isFailing = true;
  expect(await write(store, 1)).toMatchObject({ code: 'DISK_FAILED' });
  await store.close();
});
