import { expect, test } from 'vitest';
import { COMBINED_GROUPS_MAX, RepeatProbe } from '../../../src/data/groups/repeat-probe.ts';

const STEP = 4_096;
const ROW_COUNT = 20_000_000;

/** Returns the share of the rows that are combined. @param groupsOf the number of groups among this many rows */
function combinedShare(groupsOf: (rowCount: number) => number): number {
  const probe = new RepeatProbe();
  let combinedCount = 0;
  let heldCount = 0;
  for (let at = 0; at < ROW_COUNT; at += STEP) {
    const skips = probe.skips(STEP);
    if (!skips) {
      combinedCount += STEP;
      heldCount += STEP;
      probe.combined(STEP, groupsOf(heldCount));
    }
    if (!skips && groupsOf(heldCount) < COMBINED_GROUPS_MAX) continue;
    heldCount = 0;
    probe.cleared();
  }
  return combinedCount / ROW_COUNT;
}

const random = (keyCount: number) => (rowCount: number) => keyCount * (1 - Math.exp(-rowCount / keyCount));

test.each([400, 100_000, 400_000])('rows with %i random keys are all combined', (keyCount) => {
  expect(combinedShare(random(keyCount))).toBeGreaterThanOrEqual(1);
});

test('rows with millions of random keys are only probed, again and again', () => {
  const share = combinedShare(random(2_000_000));
  expect(share).toBeGreaterThan(0.02);
  expect(share).toBeLessThan(0.05);
});

test('keys in a cycle that is longer than the first probe are combined from the second one on', () => {
  expect(combinedShare((rowCount) => Math.min(rowCount, 100_000))).toBeGreaterThan(0.9);
});
