/** Checks that the store syncs what must survive a power cut, by observing its calls to LevelDB and the file system. */
import { mkdtemp, rm } from 'node:fs/promises';
import { tmpdir } from 'node:os';
import { dirname, join } from 'node:path';
import { Level } from 'level';
import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { createPrng } from '../../../src/base/prng.ts';
import { openLevelStore } from '../../../src/raft/store/level-store.ts';

const files = vi.hoisted(() => ({ pathOf: new Map<number, string>(), synced: [] as string[] }));

vi.mock('node:fs', async (original) => {
  const real = await original<typeof import('node:fs')>();
  const openSync: typeof real.openSync = (path, flags, mode) => {
    const descriptor = real.openSync(path, flags, mode);
    files.pathOf.set(descriptor, String(path));
    return descriptor;
  };
  const fsyncSync: typeof real.fsyncSync = (descriptor) => {
    real.fsyncSync(descriptor);
    files.synced.push(files.pathOf.get(descriptor) ?? '');
  };
  return { ...real, openSync, fsyncSync };
});

let top: string;
beforeEach(async () => {
  top = await mkdtemp(join(tmpdir(), 'polaris-syncs-'));
});
afterEach(async () => {
  vi.restoreAllMocks();
  await rm(top, { recursive: true, force: true });
});

/** Observes all batch writes of LevelDB. */
async function watchWrites() {
  const database = new Level(join(top, 'any'));
  await database.open();
  const chained = database.batch();
  const prototype: typeof chained = Object.getPrototypeOf(chained);
  await chained.close();
  await database.close();
  return vi.spyOn(prototype, 'write');
}

test('row 28: the parent of each created directory is synced', async () => {
  const data = join(top, 'a', 'new', 'nested', 'directory');
  const { store } = await openLevelStore(data, { prng: createPrng(1) });
  await store.close();
  for (let made = join(data, 'log'); made !== top; made = dirname(made)) {
    expect(files.synced, `the parent of ${made}`).toContain(dirname(made));
  }
});

test('row 29: every batch is synced before it is acknowledged', async () => {
  const write = await watchWrites();
  const { store } = await openLevelStore(join(top, 'data'), { prng: createPrng(1) });
  for (const term of [1, 2]) {
    await new Promise<void>((resolve) => {
      store.write({ hardState: { term, vote: null, commit: 0 } }, (error) => {
        expect(error).toBeNull();
        expect(write.mock.settledResults.at(-1)).toMatchObject({ type: 'fulfilled' });
        resolve();
      });
    });
    // The first write stores the instance id.
    expect(write.mock.calls).toEqual(Array(1 + term).fill([{ sync: true }]));
  }
  await store.close();
});
