/**
 * What the points of a task cost, when workers hold more tasks than they have slots.
 */
import { expect, test } from 'vitest';
import { TaskTimes } from '../../../src/http/live/history/task-times.ts';

const WORKER = { id: 'w1', slots: 1 };

test('the time behind another task is not counted', () => {
  const times = new TaskTimes<string>();
  times.granted(1, 'a', WORKER, 0);
  times.granted(2, 'a', WORKER, 0);
  expect(times.progressed(1, 700)).toEqual({ job: 'a', ms: 700 });
  times.ended(1, 700);
  expect(times.progressed(2, 1_000)).toEqual({ job: 'a', ms: 300 });
  expect(times.progressed(2, 1_500)).toEqual({ job: 'a', ms: 500 });
});

test('a task that was given back before its turn takes no slot', () => {
  const times = new TaskTimes<string>();
  for (const epoch of [1, 2, 3]) times.granted(epoch, 'a', WORKER, 0);
  times.ended(2, 100);
  times.ended(1, 200);
  expect(times.progressed(3, 500)).toEqual({ job: 'a', ms: 300 });
});

test('a task whose grant was not seen has no cost', () => {
  const times = new TaskTimes<string>();
  times.granted(1, 'a', WORKER, 0);
  times.clear();
  expect(times.progressed(1, 100)).toBeNull();
  times.ended(1, 100);
});
