/** The number of calls in progress, on a clock that the test moves. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { CLIENT_TIMEOUT_MS, CLIENT_TRY_MS } from '../../src/base/limits.ts';
import { CallQueue } from '../../src/client/transport/call-queue.ts';
import { CallWindow, QUICK_ROUND_MS, WINDOW_STEP } from '../../src/client/transport/call-window.ts';
import { IDLE_CONNECTION_MS } from '../../src/client/transport/exchange.ts';

let nowMs = 0;

beforeEach(() => {
  nowMs = 0;
  const clock = vi.spyOn(process, 'uptime').mockImplementation(() => nowMs / 1_000);
  onTestFinished(() => clock.mockRestore());
});

function fill(window: CallWindow): object[] {
  const calls: object[] = [];
  while (window.hasRoom) window.enter(calls[calls.push({}) - 1]!);
  return calls;
}

/** Fills the window, ends all calls after `ms`, and returns their number. */
function round(window: CallWindow, ms = 0): number {
  const calls = fill(window);
  nowMs += ms;
  for (const call of calls) window.leave(call);
  return calls.length;
}

test('quick rounds widen the window up to its limit, and a slow one resets it', () => {
  const window = new CallWindow(8, 30);
  expect([0, 0, 0, 0, QUICK_ROUND_MS, 0, 0].map((ms) => round(window, ms))).toEqual([8, 16, 24, 30, 30, 8, 16]);
});

test('answers on open connections do not widen the window while a call waits', () => {
  const window = new CallWindow(8, 64);
  const [waiting, ...answered] = fill(window);
  for (const call of answered) window.leave(call);
  expect([round(window), round(window)]).toEqual([7, 7]);
  window.leave(waiting!);
  expect(round(window)).toBe(16);
});

test('calls that never fill the window do not widen it', () => {
  const window = new CallWindow(8, 64);
  for (const call of Array.from({ length: 100 }, () => ({}))) {
    window.enter(call);
    window.leave(call);
  }
  expect(round(window)).toBe(8);
});

test('the window starts anew when its connections have been idle', () => {
  const window = new CallWindow(8, 64);
  expect([round(window), round(window)]).toEqual([8, 16]);
  nowMs += IDLE_CONNECTION_MS;
  expect(round(window)).toBe(8);
});

/** In each turn, the node answers on its open connections and accepts one more. Returns the longest call. */
async function longestCall(queue: CallQueue, turnMs: number): Promise<number> {
  const [backlog, open] = [[], []] as [(() => void)[], (() => void)[]];
  let [idle, longestMs, left] = [0, 0, 1_000];
  const call = async () => {
    const sentAt = nowMs;
    const line = idle > 0 ? open : backlog;
    idle = Math.max(0, idle - 1);
    await new Promise<void>((answer) => line.push(answer));
    longestMs = Math.max(longestMs, nowMs - sentAt);
    left--;
  };
  for (let count = left; count > 0; count--) void queue.run(call);
  while (left > 0) {
    nowMs += turnMs;
    for (const answer of [...open.splice(0), ...backlog.splice(0, 1)]) {
      idle++;
      answer();
      await nextTurn();
    }
  }
  return longestMs;
}

test('a node that accepts one connection per turn answers each call of a burst within an attempt', async () => {
  expect(await longestCall(new CallQueue(64), 300)).toBeGreaterThan(CLIENT_TIMEOUT_MS);
  for (const turnMs of [10, 100, 300])
    expect(await longestCall(new CallQueue(64, WINDOW_STEP), turnMs)).toBeLessThan(CLIENT_TRY_MS);
});
