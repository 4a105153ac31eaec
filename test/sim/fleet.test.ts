import { expect, test } from 'vitest';
import { runFleet } from './fleet.ts';

const RUNNERS = 12;

test('idle runners cost no log entry, and busy ones little more than one request per point', () => {
  const { idle, busy, slowdown, endedSessions } = runFleet(1, RUNNERS, 20);
  expect(endedSessions).toBe(0);
  expect(idle.entries).toBe(0);
  expect(idle.requests / RUNNERS).toBeLessThan(0.5);
  // Each works two points per second.
  expect(busy.requests / RUNNERS).toBeLessThan(3);
  expect(slowdown).toBeLessThan(1.15);
});
