/**
 * Copies: an acknowledged stamp survives every interleaving of writes, restamps, listings and deletes.
 */
import fc from 'fast-check';
import { expect, test } from 'vitest';
import { must } from '../../../../src/base/assert.ts';
import type { BlobBackend } from '../../../../src/data/blobs/store/blob-backend.ts';
import { deleteBelow, install, newestOf, removeOlder, restamp } from '../../../../src/data/blobs/store/copies.ts';
import { content, hashOf } from './content.ts';
import { ModelBackend } from './model.ts';

const HASH = hashOf(content(90, 10));
/** Deletes remove copies below this index; stamps are below and above it. */
const INDEX = 5;

interface Acts {
  readonly put: (backend: BlobBackend, stamp: number) => Promise<void>;
  readonly restamp: typeof restamp;
  readonly deleteBelow: typeof deleteBelow;
}

const REAL: Acts = {
  put: async (backend, stamp) => install(backend, await backend.createUpload(), { hash: HASH, bytes: 10, stamp }),
  restamp,
  deleteBelow,
};

type Act = { readonly kind: 'put' | 'restamp' | 'delete' | 'list'; readonly stamp: number };

const act: fc.Arbitrary<Act> = fc.record({
  kind: fc.constantFrom('put', 'put', 'restamp', 'restamp', 'delete', 'delete', 'list'),
  stamp: fc.integer({ min: 1, max: 9 }),
});

/** Each process runs its acts in sequence. The scheduler interleaves the steps of all processes at random. */
async function checkInterleaving(acts: Acts, scheduler: fc.Scheduler, processes: readonly Act[][]): Promise<void> {
  let acknowledged = 0;
  const highest = () => newestOf(backend.now)?.stamp ?? 0;
  const backend = new ModelBackend(
    () => scheduler.schedule(Promise.resolve()),
    () => expect(highest()).toBeGreaterThanOrEqual(acknowledged),
  );
  const acknowledge = (stamp: number) => {
    if (stamp >= INDEX) acknowledged = Math.max(acknowledged, stamp);
    expect(highest()).toBeGreaterThanOrEqual(acknowledged);
  };
  const perform = async ({ kind, stamp }: Act) => {
    if (kind === 'delete') await acts.deleteBelow(backend, HASH, INDEX);
    else if (kind === 'list') await removeOlder(backend, HASH);
    else if (kind === 'put') await acts.put(backend, stamp).then(() => acknowledge(stamp));
    else if (await acts.restamp(backend, HASH, stamp)) acknowledge(stamp);
  };
  const run = async (process: readonly Act[]) => {
    for (const each of process) await perform(each);
  };
  await scheduler.waitFor(Promise.all(processes.map(run)));
  await scheduler.waitFor(removeOlder(backend, HASH));
  expect(backend.now.length).toBeLessThanOrEqual(1);
  const before = highest();
  const removed = await scheduler.waitFor(acts.deleteBelow(backend, HASH, INDEX));
  expect(removed).toBe(before > 0 && before < INDEX);
  expect(highest()).toBe(before < INDEX ? 0 : before);
}

function interleavings(acts: Acts, numRuns: number): Promise<void> {
  const processes = fc.array(fc.array(act, { minLength: 1, maxLength: 3 }), { minLength: 2, maxLength: 4 });
  const property = fc.asyncProperty(fc.scheduler(), processes, (...each) => checkInterleaving(acts, ...each));
  return Promise.resolve(fc.assert(property, { numRuns, seed: 90, endOnFailure: true }));
}

test('a copy with the highest acknowledged stamp exists at every step, and one copy is left', async () => {
  await interleavings(REAL, 600);
});

test('a new copy replaces the old one, even if the old one was restamped above it meanwhile', async () => {
  let steps = 0;
  let interfere = async () => {};
  const backend: ModelBackend = new ModelBackend(
    async () => {
      steps += 1;
      if (steps === 1) await interfere();
    },
    () => {},
  );
  await REAL.put(backend, 3);
  const [old] = backend.now;
  // Between listing the copies (stamp 3) and publishing the new one.
  interfere = async () => void (await backend.restamp(must(old, 'there is a copy'), 9));
  steps = -1;
  await REAL.put(backend, 5);
  expect(backend.now).toEqual([{ hash: HASH, bytes: 10, stamp: 9 }]);
  expect(backend.now.map((copy) => backend.generationOf(copy))).toEqual([2]);
});

test('the test detects a delete that removes a copy without checking its stamp', async () => {
  const checkOnce: Acts['deleteBelow'] = async (backend, hash, index) => {
    const checked = newestOf(await backend.copies(hash));
    if (checked === null || checked.stamp >= index) return false;
    for (const copy of await backend.copies(hash)) await backend.remove(copy);
    return true;
  };
  await expect(interleavings({ ...REAL, deleteBelow: checkOnce }, 2_000)).rejects.toThrow('Property failed');
});

test('the test detects a restamp that ignores a conflict', async () => {
  const ignoringConflicts: Acts['restamp'] = async (backend, hash, stamp) => {
    const newest = newestOf(await backend.copies(hash));
    if (newest === null) return false;
    if (newest.stamp < stamp) await backend.restamp(newest, stamp);
    return true;
  };
  await expect(interleavings({ ...REAL, restamp: ignoringConflicts }, 2_000)).rejects.toThrow('Property failed');
});

test('the test detects a write that removes old copies before publishing its own', async () => {
  const removingFirst: Acts['put'] = async (backend, stamp) => {
    const before = await backend.copies(HASH);
    for (const copy of before) await backend.remove(copy);
    await REAL.put(backend, Math.max(stamp, newestOf(before)?.stamp ?? 0));
  };
  await expect(interleavings({ ...REAL, put: removingFirst }, 2_000)).rejects.toThrow('Property failed');
});
