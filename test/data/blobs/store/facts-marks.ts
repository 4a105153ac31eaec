/**
 * Facts about marks: every process sees which clusters use the place, and blobs are not affected.
 */
import { expect } from 'vitest';
import type { BlobFact } from './conformance.ts';
import { chunksOf, content, hashOf, usageOf } from './content.ts';

const [ONE, OTHER] = ['0b5b8a0e-5d0c-4f2a-9b6f-2f6f2f1f8c11', '1b5b8a0e-5d0c-4f2a-9b6f-2f6f2f1f8c11'];
const BLOB = content(55, 1_000);

export const markFacts: readonly BlobFact[] = [
  {
    name: 'marks of clusters are added once, listed by every process and removed one by one',
    check: async (harness) => {
      const [first, second] = [await harness.open('n1'), await harness.open('n2')];
      expect(await first.marks.list()).toEqual([]);
      await Promise.all([first.marks.add(ONE), second.marks.add(ONE)]);
      expect(await second.marks.list()).toEqual([ONE]);
      await second.marks.add(OTHER);
      expect(await first.marks.list()).toEqual([ONE, OTHER]);
      await first.marks.remove(ONE);
      await first.marks.remove(ONE);
      expect(await (await harness.open('n1')).marks.list()).toEqual([OTHER]);
    },
  },
  {
    name: 'a mark is no blob',
    check: async (harness) => {
      const store = await harness.open();
      await store.marks.add(ONE);
      expect(await usageOf(store)).toEqual({ blobs: 0, bytes: 0 });
      await store.put(chunksOf(BLOB), { stamp: 1, maxBytes: BLOB.length });
      await store.marks.remove(ONE);
      expect(await store.scrub(hashOf(BLOB))).toBe(true);
    },
  },
];
