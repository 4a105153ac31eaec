/**
 * Facts about stamps: they never decrease, and decide which copies may be deleted.
 */

import { expect } from 'vitest';
import { createPrng } from '../../../../src/base/prng.ts';
import type { BlobStore } from '../../../../src/data/blobs/store/blob-store.ts';
import { runsOfTier } from '../../../support/tiers.ts';
import type { BlobFact } from './conformance.ts';
import { chunksOf, content, gather, hashOf, usageOf } from './content.ts';

const BLOB = content(50, 1_000);
const HASH = hashOf(BLOB);

function put(store: BlobStore, stamp: number): Promise<unknown> {
  return store.put(chunksOf(BLOB), { stamp, maxBytes: BLOB.length });
}

export const stampFacts: readonly BlobFact[] = [
  {
    name: 'restamping raises a stamp and never lowers it',
    check: async (harness) => {
      const store = await harness.open();
      await put(store, 5);
      for (const [stamp, expected] of [
        [9, 9],
        [7, 9],
        [0, 9],
        [9, 9],
        [10, 10],
      ] as const) {
        expect(await store.restamp(HASH, stamp)).toBe(true);
        for (const each of [store, await harness.open()]) {
          expect(await each.stat(HASH)).toEqual({ bytes: BLOB.length, stamp: expected });
        }
      }
      expect((await gather(store.read(HASH))).equals(BLOB)).toBe(true);
    },
  },
  {
    name: 'a copy is deleted only while its stamp is below the index',
    check: async (harness) => {
      const store = await harness.open();
      await put(store, 5);
      for (const index of [0, 4, 5]) {
        expect(await store.deleteBelow(HASH, index)).toBe(false);
        expect(await store.scrub(HASH)).toBe(true);
      }
      expect(await store.deleteBelow(HASH, 6)).toBe(true);
      expect(await store.stat(HASH)).toBeNull();
      expect(await usageOf(await harness.open())).toEqual({ blobs: 0, bytes: 0 });
      expect(await store.deleteBelow(HASH, 6)).toBe(false);
    },
  },
  {
    name: 'a copy that was restamped or stored again is not deleted by the older index',
    check: async (harness) => {
      const store = await harness.open();
      await put(store, 5);
      await store.restamp(HASH, 8);
      expect(await store.deleteBelow(HASH, 8)).toBe(false);
      await put(store, 12);
      expect(await store.deleteBelow(HASH, 12)).toBe(false);
      expect((await gather(store.read(HASH))).equals(BLOB)).toBe(true);
    },
  },
  {
    name: 'a deleted blob can be stored again, also with a lower stamp',
    check: async (harness) => {
      const store = await harness.open();
      await put(store, 5);
      await store.deleteBelow(HASH, 6);
      await put(store, 2);
      expect(await store.stat(HASH)).toEqual({ bytes: BLOB.length, stamp: 2 });
    },
  },
  {
    name: 'after concurrent restamps, writes and deletes, every acknowledged stamp above the index is still there',
    check: async (harness) => {
      const prng = createPrng(51);
      const stores = [await harness.open('n1'), await harness.open('n2')];
      for (let round = 1; round <= runsOfTier(30); round++) {
        // Each round uses ten stamps of its own, and deletes below their middle.
        const base = round * 10;
        const acknowledged: number[] = [];
        const pick = () => stores[prng.integer(0, 2)] ?? expect.unreachable();
        const act = async () => {
          const stamp = base + prng.integer(0, 10);
          if (prng.chance(0.4)) await pick().deleteBelow(HASH, base + 5);
          else if (prng.chance(0.5)) await put(pick(), stamp).then(() => acknowledged.push(stamp));
          else if (await pick().restamp(HASH, stamp)) acknowledged.push(stamp);
        };
        await Promise.all(Array.from({ length: 6 }, act));
        const highest = Math.max(0, ...acknowledged);
        const stat = await stores[0]?.stat(HASH);
        if (highest >= base + 5) {
          expect(stat?.stamp).toBeGreaterThanOrEqual(highest);
          expect((await gather(pick().read(HASH))).equals(BLOB)).toBe(true);
        } else if (stat) expect(await pick().scrub(HASH)).toBe(true);
        expect(await harness.leftovers()).toEqual([]);
      }
    },
  },
];
