import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { ReaderOffset } from '../../src/client/reader-offset.ts';

let stored: number[];
let offset: ReaderOffset;
beforeEach(async () => {
  vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout', 'performance'] });
  stored = [];
  offset = new ReaderOffset(async (row) => stored.push(row));
  offset.advance(0);
  await offset.commit();
});
afterEach(() => void vi.useRealTimers());

test('the last rows of a burst are committed within a second', async () => {
  for (const row of [1, 2]) {
    offset.advance(row);
    await offset.commitWhenDue();
  }
  expect(stored).toEqual([0]);
  await vi.advanceTimersByTimeAsync(1_000);
  expect(stored).toEqual([0, 2]);
});

test('a follower without new rows commits once an hour', async () => {
  for (let minute = 0; minute < 150; minute++) {
    await vi.advanceTimersByTimeAsync(60_000);
    await offset.commitWhenDue();
  }
  expect(stored).toEqual([0, 0, 0]);
});
