/** Rows of partitions in shared blobs: where they are, when they are dropped, and which chunks are merged. */
import { describe, expect, test } from 'vitest';
import { MIB } from '../../../src/base/units.ts';
import { BlobReferences } from '../../../src/state/model/blob-references.ts';
import { nextLogMerge } from '../../../src/state/partitions/log-merge-plan.ts';
import {
  emptyLog,
  joinedRuns,
  LOG_CHUNKS_MAX,
  PartitionLog,
  slicesOfPartition,
} from '../../../src/state/partitions/partition-log.ts';
import { MERGED_MIN } from '../../../src/state/streams/merge-plan.ts';
import { handleOf } from '../fixtures.ts';

/** Chunk n is blob n, added at second n, with three rows of partition 0 and then one of partition 1. */
function logOf(chunks: number, bytes = 1_000) {
  const blobs = new BlobReferences();
  const log = new PartitionLog(emptyLog(3), blobs);
  const additions = [
    { partition: 0, offset: 0, rows: 3 },
    { partition: 1, offset: 3, rows: 1 },
    { partition: 2, offset: 4, rows: 0 },
  ];
  for (let at = 0; at < chunks; at++) log.append({ ...handleOf(at), rows: 4, bytes }, additions, 1_000 * at);
  return {
    log,
    trim: (partition: number, below: number) => log.trim(new Map([[partition, below]])),
    held: () => Array.from(blobs.held(), (hash) => Number.parseInt(hash, 16)).sort(),
  };
}

test('each partition numbers its own rows, which are read from any of them on', () => {
  const { view } = logOf(3).log;
  expect(view.rows.map(({ end }) => end)).toEqual([9, 3, 0]);
  expect(slicesOfPartition(view, 0, 4)).toMatchObject([
    { start: 4, end: 6, offset: 1 },
    { start: 6, end: 9, offset: 0 },
  ]);
  expect(slicesOfPartition(view, 1, 2)).toEqual([{ start: 2, end: 3, offset: 3, handle: view.chunks[2]?.handle }]);
  expect([slicesOfPartition(view, 1, 3), slicesOfPartition(view, 2)]).toEqual([[], []]);
});

test('a blob is released when no partition has rows in it, and an earlier view stays as it was', () => {
  const { log, trim, held } = logOf(2);
  const before = log.view;
  trim(0, 4);
  trim(0, 1);
  expect(slicesOfPartition(log.view, 0)).toMatchObject([{ start: 4, end: 6, offset: 1 }]);
  expect(held()).toEqual([0, 1]);
  trim(1, 1);
  expect(held()).toEqual([1]);
  expect(before).toEqual(logOf(2).log.view);
});

test.each([
  [null, null, [0, 1, 2, 3]],
  [3_000, null, [1, 2, 3]],
  [null, 2_000, [2, 3]],
  [null, 2_001, [1, 2, 3]],
  [2_000, 9_000, [2, 3]],
  [1, 1, [3]],
])('retention of %s ms and %s bytes keeps the chunks %j', (maxAgeMs, maxBytes, kept) => {
  const { log, held } = logOf(4);
  log.retain({ maxAgeMs, maxBytes }, 4_000);
  expect(held()).toEqual(kept);
});

describe('a merge', () => {
  const runs = [
    { partition: 0, start: 3, end: 9, offset: 0 },
    { partition: 1, start: 1, end: 3, offset: 6 },
  ];
  const merge = { first: 1, last: 2, runs };

  test('replaces neighbours by one chunk with the id and the age of the last, also if it is repeated', () => {
    const { log, held } = logOf(4);
    expect(joinedRuns(log.view.chunks.slice(1, 3))).toEqual(runs);
    expect(log.merge(merge, handleOf(8))).toBe(true);
    log.merge(merge, handleOf(8));
    expect(log.view.chunks).toMatchObject([{ id: 0 }, { id: 2, addedAt: 2_000, runs }, { id: 3 }]);
    expect(held()).toEqual([0, 3, 8]);
  });

  test('does not bring back rows that were dropped meanwhile', () => {
    const { log, trim } = logOf(3);
    trim(0, 7);
    trim(1, 3);
    expect(log.merge(merge, handleOf(8))).toBe(true);
    expect(log.view.chunks).toMatchObject([{ runs: [{ partition: 0, start: 7, end: 9, offset: 4 }] }]);
  });

  test.each([
    ['lacks a partition', { runs: runs.slice(1) }, handleOf(8)],
    ['has an unknown partition', { runs: [...runs, { ...runs[0]!, partition: 3 }] }, handleOf(8)],
    ['has the rows of other chunks', { first: 0, last: 1 }, handleOf(8)],
    ['names no chunk', { first: 7, last: 9 }, handleOf(8)],
    ['has too short a blob', {}, handleOf(7)],
    ['has other columns', {}, handleOf(8, 'f'.repeat(16))],
  ])('changes nothing if it %s', (_, changes, handle) => {
    const { log, held } = logOf(4);
    expect(log.merge({ ...merge, ...changes }, handle)).toBe(false);
    expect([log.view, held()]).toEqual([logOf(4).log.view, [0, 1, 2, 3]]);
  });
});

describe('the plan', () => {
  test('merges small neighbours once there are enough, and no large ones', () => {
    expect(nextLogMerge(logOf(MERGED_MIN - 1).log.view)).toBeNull();
    expect(nextLogMerge(logOf(MERGED_MIN, 8 * MIB).log.view)).toBeNull();
    const { log } = logOf(MERGED_MIN);
    expect(log.merge(nextLogMerge(log.view)!, handleOf(4 * MERGED_MIN))).toBe(true);
    expect(log.view.chunks).toHaveLength(1);
    expect(nextLogMerge(log.view)).toBeNull();
  });

  test.each([
    [8, 1, false],
    [8, 2, true],
    [1, 3, false],
  ])('writes a chunk of %i MiB again when %i of its four rows are dropped: %s', (mebibytes, dropped, expected) => {
    const { log, trim } = logOf(1, mebibytes * MIB);
    trim(0, dropped);
    expect(nextLogMerge(log.view) !== null).toBe(expected);
  });

  test('merges pairs of large chunks in a log that is more than half full', () => {
    expect(nextLogMerge(logOf(LOG_CHUNKS_MAX / 2 + 1, 8 * MIB).log.view)).toMatchObject({ first: 0, last: 1 });
  });
});
