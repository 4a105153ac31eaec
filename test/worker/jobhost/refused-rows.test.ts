/** Which endings of `work` lose rows of acknowledged points, where asking for a point acknowledges the one before. */
import { expect, test } from 'vitest';
import { MemoryData } from '../../../src/client/testing/memory-data.ts';
import { WORK_WARNINGS } from '../../../src/jobtype/work-mistakes.ts';
import { SharedProgress } from '../../../src/worker/jobhost/protocol/shared-progress.ts';
import { RunningTask } from '../../../src/worker/jobhost/thread/task/running-task.ts';

import type { WorkCall } from '../../../src/worker/jobhost/thread/task/work-call.ts';

type Work = (task: WorkCall, progress: SharedProgress) => Promise<unknown>;

const ROW = { n: 1 };

/** Returns how a task of ten points ends, followed by its warnings. */
async function endOf(work: Work): Promise<readonly string[]> {
  const progress = SharedProgress.create(0, 10, 10, Infinity);
  const warnings: string[] = [];
  const options = { delivery: 'exactly-once', commitEvery: 10 } as const;
  const task = new RunningTask({
    order: { job: 'job', start: 0, end: 10, cursor: 0, epoch: 1, attempts: 0, metadata: '{}', options },
    progress,
    worker: 'test',
    codeHash: '',
    isWhole: false,
    nudge: () => {},
    log: () => {},
    warn: (text) => warnings.push(text),
    data: () => new MemoryData(null),
  });
  const ending = await task
    .perform((call) => work(call, progress))
    .then(
      () => task.finish().ending,
      () => 'fail',
    );
  return [task.unhandledRefusal === null ? ending : 'lost', ...warnings];
}

function fail(): never {
  throw new Error('another error');
}

test.each<[string, Work, readonly string[]]>([
  ['an emit loses rows', (task) => task.emit(ROW), ['lost']],
  ['an emit whose error is replaced loses rows', (task) => task.emit(ROW).catch(fail), ['lost']],
  [
    'an emit whose error is caught is a doubt',
    (task) => task.emit(ROW).catch(() => {}),
    ['complete', WORK_WARNINGS.refused],
  ],
  [
    'an emit without rows fails, and loses none',
    (task) => task.emit([]),
    ['fail', expect.stringContaining('an error came after its points were acknowledged')],
  ],
  ['returned rows are a doubt', async () => [ROW], ['complete', WORK_WARNINGS.returned]],
  ['a returned status is no doubt', async () => ROW, ['complete']],
  ['an unavailable sink is no doubt', (task) => Promise.reject(task.retryAfter(1)), ['fail']],
  ['the list of a Promise.all gets no warning', async () => [undefined], ['complete']],
])('after the loop, %s', async (_name, after, expected) => {
  const work: Work = async (task, progress) => {
    for await (const _ of task.chunks(2));
    return after(task, progress);
  };
  expect(await endOf(work)).toEqual(expected);
});

test.each<[string, Work]>([
  ['a split', async (_task, progress) => progress.keepHalf(1, 0)],
  ['a stop', async (_task, progress) => progress.stop()],
  ['a stop that the code watches', async (task, progress) => task.signal.aborted || progress.stop()],
])('an emit loses rows after %s has ended the loop', async (_name, end) => {
  const work: Work = async (task, progress) => {
    for await (const point of task.points()) if (point === 3) await end(task, progress);
    await task.emit(ROW);
  };
  expect(await endOf(work)).toEqual(['lost']);
});

test('an error at a later point is not blamed on a refusal that was caught', async () => {
  const work: Work = async (task) => {
    for await (const point of task.points()) {
      if (point === 3) fail();
      task.acknowledge();
      await task.emit(ROW).catch(() => {});
    }
  };
  expect(await endOf(work)).toEqual(['fail']);
});

test('an emit after a break belongs to the last point', async () => {
  const work: Work = async (task) => {
    for await (const point of task.points()) if (point === 3) break;
    await task.emit(ROW);
  };
  expect(await endOf(work)).toEqual(['release']);
});
