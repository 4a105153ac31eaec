import { expect, test } from 'vitest';
import { MovingWindow } from '../../../src/worker/core/moving-window.ts';

const ROUND_TRIP_MS = 160;
const at = (now: number) => ({ now, isBusy: false });

function windowAt(now: number, previous?: MovingWindow): MovingWindow {
  const start = { at: now, begun: 0 };
  return new MovingWindow({ width: 1, callPoints: 1, gapMsMin: 10, start, firstClaim: 10, previous });
}

/** Returns a window whose task has used up its first claim after 10 s, and got the next one. */
function afterWait(): MovingWindow {
  const window = windowAt(0);
  expect(window.needs(10, 10, 10, at(10_000))).toBe(30);
  window.asked(30, 10_000);
  window.answered(30, 10_000 + ROUND_TRIP_MS);
  return window;
}

test('a slow task that has not waited claims one point ahead', () => {
  expect(windowAt(0).needs(5, 6, 10, at(10_000))).toBe(7);
});

test('a quick task that has not waited claims a second of work ahead', () => {
  expect(windowAt(0).needs(1_999, 2_000, 2_500, at(2_000))).toBe(3_000);
});

test('a wait does not raise the claim while other tasks use all cores', () => {
  expect(windowAt(0).needs(10, 10, 10, { now: 10_000, isBusy: true, sharesCores: true })).toBe(12);
});

test.each([
  { trips: [5, 400], isBusy: true, ahead: 1 },
  { trips: [5, 400], isBusy: false, ahead: 19 },
  { trips: [400, 400], isBusy: true, ahead: 19 },
])('a claim covers a long round trip, unless the tasks cause it by using all cores: %j', ({ trips, isBusy, ahead }) => {
  const window = windowAt(0);
  for (const tripMs of trips) {
    window.asked(500, 0);
    window.answered(500, tripMs);
  }
  expect(window.needs(199, 200, 500, { now: 10_000, isBusy, sharesCores: true })).toBe(200 + ahead);
});

test('the claim does not shrink with each wait that it does not cover', () => {
  const window = windowAt(0);
  window.gapMsMin = 100;
  window.asked(10, 0);
  window.answered(10, 1);
  let [now, claimed, ahead] = [0, 10, 10];
  for (let report = 0; report < 10; report++) {
    now += 20 * ahead;
    ahead = window.needs(claimed, claimed, claimed, { now, isBusy: true, sharesCores: true }) - claimed;
    claimed += ahead;
    window.asked(claimed, now);
    now += ROUND_TRIP_MS;
    window.answered(claimed, now);
  }
  expect(ahead).toBe(6);
});

test('each wait doubles the claim once, however often the task reports it', () => {
  const window = afterWait();
  expect([1, 2, 3].map(() => window.needs(30, 30, 30, at(20_000)))).toEqual([70, 70, 70]);
});

test('the claim shrinks again while the task does not wait', () => {
  expect(afterWait().needs(20, 21, 30, at(60_000))).toBe(22);
});

test('the next task of the job starts with what the previous one has learnt', () => {
  expect(windowAt(10_160, afterWait()).needs(1, 2, 10, at(10_170))).toBe(22);
});
