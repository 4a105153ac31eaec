/** What stored keyed state depends on, apart from the log. A change here makes running jobs lose their keys. */
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { schemaHash } from '../../src/data/arrow/table-schema.ts';
import { CHANGELOG_SCHEMA, DELETED } from '../../src/data/keyed/changelog.ts';
import { hashedPartition } from '../../src/data/keyed/key-hash.ts';
import { replay } from './make.ts';
import { openGolden } from './open.ts';

test.each([
  ['', [15, 25, 217]],
  ['a', [12, 32, 288]],
  ['foobar', [25, 52, 756]],
  ['4711', [19, 5, 5]],
  ['Straße', [2, 58, 378]],
  ['東京', [1, 55, 247]],
  ['😀', [5, 9, 905]],
])('the key "%s" is in the partitions %j of 27, 64 and 1,024', (key, expected) => {
  expect([27, 64, 1_024].map((count) => hashedPartition(key, count))).toEqual(expected);
});

test('the changelog has the columns of version 6, and its mark for a deleted key', () => {
  expect(schemaHash(CHANGELOG_SCHEMA)).toBe('79237b6b1723ddfc');
  expect(DELETED).toBe('');
});

test('the snapshot of version 6 has owners, positions, a failure, skipped rows and merged chunks', async () => {
  const { table } = replay(await openGolden(join(import.meta.dirname, 'v6')), 0);
  expect([...table.jobs()].at(-1)?.partitions).toMatchObject({
    list: [
      { owner: 'w2', position: 400 },
      { owner: 'w2', position: 400, skipsBelow: 400, compaction: { below: 200, position: 400 } },
      { owner: 'w3', position: 200, failure: { start: 200, end: 400 } },
    ],
    results: { chunks: [{ id: 1, handle: { rows: 900 } }, { id: 2 }] },
    skipped: [{ partition: 1, rows: 7 }],
    newlySkipped: 7,
  });
});
