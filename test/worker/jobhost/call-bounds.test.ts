/** When the loop of a call reads the clock. */
import { expect, test } from 'vitest';
import { CallBounds } from '../../../src/worker/jobhost/thread/task/call-bounds.ts';
import type { CallSizer } from '../../../src/worker/jobhost/thread/task/call-sizer.ts';
import { STOPPED_WATCH } from '../../../src/worker/jobhost/thread/task/call-stopwatch.ts';
import type { TaskState } from '../../../src/worker/jobhost/thread/task/task-state.ts';

test.each([
  ['for every sixteenth of many quick points', { points: 2_000, size: 1, loopMs: 2, waits: false }, 2],
  ['for each of the first points', { points: 10, size: 1, loopMs: 0, waits: false }, 32],
  ['for each slow point', { points: 2_000, size: 1, loopMs: 100, waits: false }, 32],
  ['for each point that waits', { points: 2_000, size: 1, loopMs: 2, waits: true }, 32],
  ['for each chunk', { points: 2_000, size: 3, loopMs: 2, waits: false }, 32],
])('the clock is read %s', (_name, { points, size, loopMs, waits }, expected) => {
  const cursor = { acknowledged: 0, begun: points, reserve: (end: number) => end };
  const order = { attempts: 0, options: { commitEvery: 100_000 } };
  const task = { cursor, data: null, options: { order, progress: { endSeen: 100_000 } } } as unknown as TaskState;
  let count = 0;
  const sizer = { plannedPoints: 10_000, isDue: () => false } as unknown as CallSizer;
  const bounds = new CallBounds(task, sizer, { ...STOPPED_WATCH, loopMs, waits, read: () => void count++ });
  for (let piece = 0; piece < 32; piece++, cursor.begun += size)
    if (!bounds.isInRun(cursor.begun)) bounds.isDue(cursor.begun + size);
  expect(count).toBe(expected);
});
