import { afterEach, beforeEach, expect, test, vi } from 'vitest';
import { DeadlineTimer } from '../../../src/worker/jobhost/protocol/deadline-timer.ts';

/** Timers stop while the machine is suspended; its uptime does not. */
let suspendedMs = 0;
const uptime = () => Date.now() + suspendedMs;
let reached = 0;
let timer: DeadlineTimer;

beforeEach(() => {
  vi.useFakeTimers({ now: 0 });
  suspendedMs = 0;
  reached = 0;
  timer = new DeadlineTimer(() => void reached++, uptime);
});
afterEach(() => {
  timer.cancel();
  vi.useRealTimers();
});

test('it calls back once, at the deadline and not before', () => {
  timer.move(3_000);
  vi.advanceTimersByTime(2_999);
  expect(reached).toBe(0);
  vi.advanceTimersByTime(10_000);
  expect(reached).toBe(1);
});

test('a deadline that passed while the machine was suspended is noticed soon after it wakes', () => {
  timer.move(3_000);
  vi.advanceTimersByTime(1_000);
  suspendedMs = 3_600_000;
  vi.advanceTimersByTime(100);
  expect(reached).toBe(1);
});

test('a deadline that is moved or removed in time does not call back', () => {
  timer.move(3_000);
  vi.advanceTimersByTime(2_000);
  timer.move(6_000);
  vi.advanceTimersByTime(3_000);
  expect(reached).toBe(0);
  timer.move(Number.POSITIVE_INFINITY);
  vi.advanceTimersByTime(10_000);
  expect(reached).toBe(0);
});
