/** The points of a Client are done when `work` returns. */
import { setImmediate as nextTurn } from 'node:timers/promises';
import { tableFromArrays } from 'apache-arrow';
import { expect, test, vi } from 'vitest';
import { MemoryData, type SentOutput } from '../../../src/client/testing/memory-data.ts';
import { WORK_WARNINGS } from '../../../src/jobtype/work-mistakes.ts';
import { WORK_COMMIT_EVERY } from '../../../src/state/model/work-calls.ts';
import { SharedProgress } from '../../../src/worker/jobhost/protocol/shared-progress.ts';
import { CallSizer } from '../../../src/worker/jobhost/thread/task/call-sizer.ts';
import { CallStopwatch } from '../../../src/worker/jobhost/thread/task/call-stopwatch.ts';
import { ReportTimer } from '../../../src/worker/jobhost/thread/task/report-timer.ts';
import { RunningTask } from '../../../src/worker/jobhost/thread/task/running-task.ts';
import type { WorkOrder } from '../../../src/worker/jobhost/thread/task/task-state.ts';
import type { WorkCall } from '../../../src/worker/jobhost/thread/task/work-call.ts';
import { needs } from '../../support/needs.ts';

type Work = (task: WorkCall, progress: SharedProgress) => Promise<unknown>;

interface Settings extends Partial<WorkOrder['options']> {
  readonly end?: number;
  readonly attempts?: number;
}

/** Runs a task whose calls double in size, and whose leader commits at once. */
async function run(work: Work, { end = 10, attempts = 0, ...given }: Settings = {}) {
  const options = { delivery: 'at-least-once', commitEvery: WORK_COMMIT_EVERY, ...given } as const;
  const progress = SharedProgress.create(0, options.commitEvery, end, Infinity);
  const ids = Int32Array.from({ length: Math.min(end, 1_000) }, (_, point) => 100 + point);
  const data = new MemoryData(tableFromArrays({ id: ids }).batches);
  const outputs: SentOutput[] = [];
  const warnings: string[] = [];
  data.onOutput = (output) => outputs.push(output);
  const reads = vi.spyOn(data, 'rows');
  const task = new RunningTask({
    order: { job: 'job', start: 0, end, cursor: 0, epoch: 7, attempts, metadata: '{"list":[1]}', options },
    ...{ progress, worker: 'test', codeHash: '', isWhole: false, skipsBeyondWindow: true },
    nudge: () => progress.commit(progress.cursor, progress.cursor + options.commitEvery),
    log: () => {},
    warn: (text) => warnings.push(text),
    data: () => data,
  });
  const ending = await task
    .perform((call) => work(call, progress), { isRepeatable: true })
    .then(
      () => task.finish().ending,
      (thrown: Error) => thrown.message,
    );
  const emitted = outputs.filter((output) => output.end <= progress.cursor).map(({ start, end }) => `${start}:${end}`);
  return { ending, cursor: progress.cursor, begun: progress.begun, emitted, warnings, reads: reads.mock.calls.length };
}

/** Returns the points of each call. @param before runs before the loop */
async function callsOf(settings: Settings, before: (task: WorkCall) => unknown = () => {}): Promise<string[]> {
  const calls: string[] = [];
  await run(async (task) => {
    before(task);
    const points = [];
    for await (const point of task.points()) points.push(point);
    calls.push(points.join(''));
  }, settings);
  return calls;
}

test('a call acknowledges its points only when it returns', async () => {
  const cursors: number[] = [];
  const { ending } = await run(async (task, progress) => {
    for await (const _ of task.points());
    cursors.push(progress.cursor);
  });
  expect([ending, cursors]).toEqual(['complete', [0, 1, 3, 7]]);
});

test.each<[string, Settings, string[]]>([
  ['has half of a given commitEvery', { commitEvery: 4 }, ['0', '12', '34', '56', '78', '9']],
  ['has one point if the job has one attempt', { maxAttempts: 1, end: 4 }, ['0', '1', '2', '3']],
  ['of a retry leaves the last point alone', { attempts: 1, end: 7 }, ['0', '12', '345', '6']],
  ['has the whole task in an exactly-once job', { delivery: 'exactly-once', commitEvery: 4 }, ['0123456789']],
])('a call %s', async (_what, settings, expected) => {
  expect(await callsOf(settings)).toEqual(expected);
  expect(await callsOf(settings, (task) => task.end)).toEqual(expected);
});

test.each(['in', 'after'])(
  'an error %s the loop leaves all points of its call undone, with their rows',
  async (where) => {
    const ended = await run(async (task) => {
      let isBad = false;
      for await (const point of task.points()) {
        await task.emit({ point });
        isBad ||= point === 5;
        if (isBad && where === 'in') break;
      }
      if (isBad) throw new Error('deadlock');
    });
    expect(ended).toMatchObject({ ending: 'deadlock', cursor: 3, emitted: ['0:1', '1:2', '2:3'], warnings: [] });
    expect(ended.begun).toBe(where === 'in' ? 6 : 7);
  },
);

test('acknowledge() stays exact, and its loop is not ended', async () => {
  let calls = 0;
  const ended = await run(async (task) => {
    calls++;
    for await (const point of task.points()) {
      if (point === 5) throw new Error('refused');
      task.acknowledge();
    }
  });
  expect([calls, ended]).toMatchObject([1, { cursor: 5, begun: 6, warnings: [] }]);
});

test.each([
  [0, []],
  [1, [expect.stringContaining('an error came after its points were acknowledged')]],
])('an error after the loop is a doubt only if no point of its call runs again', async (last, warnings) => {
  const work: Work = async (task) => {
    for await (const point of task.points()) if (point <= last) task.acknowledge();
    throw new Error('the flush failed');
  };
  expect(await run(work, { end: 2 })).toMatchObject({ cursor: last + 1, warnings });
});

test('rows from after the loop belong to all points of the call', async () => {
  const { emitted } = await run(async (task) => {
    for await (const _ of task.points());
    await task.emit({ sum: 1 });
  });
  expect(emitted).toEqual(['0:1', '1:3', '3:7', '7:10']);
});

test.each(['before', 'in', 'after'])('start, end and input() describe one call, if read %s its loop', async (when) => {
  const calls: unknown[] = [];
  await run(async (task) => {
    const read = async () => {
      const ids = [];
      for await (const batch of task.input()) ids.push(...batch.getChild('id')!);
      return [task.start, task.end, ids];
    };
    let seen = when === 'before' ? await read() : null;
    const points = [];
    for await (const point of task.points()) {
      if (when === 'in') seen ??= await read();
      points.push(point);
    }
    expect(seen ?? (await read())).toEqual([points[0], points.at(-1)! + 1, points.map((point) => 100 + point)]);
    calls.push(points.join(''));
  });
  expect(calls).toEqual(['0', '12', '3456', '789']);
});

test('a split takes no point from a call that has read its end', async () => {
  const ended = await run(async (task, progress) => {
    const { end } = task;
    for await (const point of task.points()) {
      // The host has its own view of the shared memory.
      if (point === 3) expect(new SharedProgress(progress.buffer).keepHalf(1, 0)).toBe(end);
    }
  });
  expect(ended).toMatchObject({ ending: 'complete', cursor: 7 });
});

test('quick points are begun one by one, and a split takes none of their run', async () => {
  let splitAt = 0;
  const points: number[] = [];
  const ended = await run(
    async (task, progress) => {
      for await (const point of task.points()) {
        const host = new SharedProgress(progress.buffer);
        points.push(host.begun - 1);
        if (point === 3_500) splitAt = host.keepHalf(1, 0);
      }
    },
    { end: 10_000 },
  );
  expect(splitAt).toBeGreaterThan(3_501);
  expect(splitAt).toBeLessThanOrEqual(3_516);
  expect(points).toEqual(Array.from({ length: splitAt }, (_, point) => point));
  expect(ended).toMatchObject({ ending: 'complete', cursor: splitAt });
});

test('a run of quick points ends with its call, and at a stop', async () => {
  const sizes: number[] = [];
  const ended = await run(
    async (task, progress) => {
      sizes.push(0);
      for await (const point of task.points()) {
        sizes[sizes.length - 1]!++;
        if (point === 10_000) progress.stop();
      }
    },
    { end: 20_000 },
  );
  expect(sizes.slice(-4)).toEqual([1_024, 2_048, 4_096, 1_810]);
  expect(ended).toMatchObject({ ending: 'release', cursor: 10_001, begun: 10_001 });
});

test('a call that has read its end and throws counts all its points as begun', async () => {
  const ended = await run(async (task) => {
    if (task.end === 7) throw new Error('the update of the range has failed');
    for await (const _ of task.points());
  });
  expect(ended).toMatchObject({ cursor: 3, begun: 7 });
});

test('a call that has read its end and is stopped counts all its points as begun', async () => {
  const ended = await run(async (task, progress) => {
    const { end } = task;
    for await (const point of task.points()) if (point === 4 && end === 7) progress.stop();
  });
  expect(ended).toMatchObject({ ending: 'release', cursor: 5, begun: 7 });
});

/** Runs a task of 100 points with a moving window. `claim` answers each of its reports. */
async function runClaiming(work: Work, claimed: number, claim: (progress: SharedProgress) => void, sizer?: CallSizer) {
  const progress = SharedProgress.create(0, claimed, 100, Infinity);
  const reportTimer = new ReportTimer(progress);
  const options = { delivery: 'at-least-once', commitEvery: WORK_COMMIT_EVERY } as const;
  const task: RunningTask = new RunningTask({
    order: { job: 'job', start: 0, end: 100, cursor: 0, epoch: 7, attempts: 0, metadata: '{}', options },
    ...{ progress, reportTimer, sizer, worker: 'test', codeHash: '', isWhole: false, data: null, log: () => {} },
    nudge: () =>
      void nextTurn().then(() => {
        claim(progress);
        task.wake();
      }),
  });
  await task.perform((call) => work(call, progress), { isRepeatable: true });
  reportTimer.close();
  return [task.finish().ending, progress.cursor];
}

const claimPiece = (progress: SharedProgress) =>
  progress.commit(progress.cursor, Math.min(progress.end, progress.begun + Math.max(1, progress.piece)));

test('a call works only on claimed points before its loop, also if it gets the rest of its task', async () => {
  const sizer = new CallSizer();
  const work: Work = async (task, progress) => {
    expect(task.epoch && task.end).toBe(progress.limit);
    for await (const _ of task.points());
  };
  expect(await runClaiming(work, 0, claimPiece, sizer)).toEqual(['release', 1]);
  expect(await runClaiming(work, 3, claimPiece, sizer)).toEqual(['complete', 100]);
});

test('a loop that waits for a claim notices a split', async () => {
  const work: Work = async (task, progress) => {
    for await (const point of task.points()) if (point === 1) progress.keepHalf(1, 0);
  };
  expect(await runClaiming(work, 2, () => {})).toEqual(['complete', 2]);
});

test('rows for a whole range are discarded if a stop has cut its loop short', async () => {
  const ended = await run(async (task, progress) => {
    const count = task.end - task.start;
    for await (const point of task.points()) if (point === 4) progress.stop();
    await task.emit({ count });
  });
  expect(ended).toMatchObject({ ending: 'release', cursor: 3, emitted: ['0:1', '1:3'] });
});

test.each([
  [false, 5],
  [true, 3],
])('a stop ends the loop, and the call counts unless it has the signal (%s)', async (isWatching, cursor) => {
  const ended = await run(async (task, progress) => {
    if (isWatching) task.signal.throwIfAborted();
    for await (const point of task.points()) if (point === 4) progress.stop();
    await task.emit({ sum: 1 });
  });
  expect(ended).toMatchObject({ ending: 'release', cursor, warnings: [] });
  expect(ended.emitted.at(-1)).toBe(isWatching ? '1:3' : '3:5');
});

test('no two calls read the same epoch', async () => {
  expect(await callsOf({}, (task) => task.epoch)).toEqual(['0123456789']);
  expect(await callsOf({ commitEvery: 6 }, (task) => task.epoch)).toEqual(['012345']);
  expect(await callsOf({ attempts: 1 }, (task) => task.epoch)).toEqual(['012345678']);
  expect(await callsOf({}, (task) => task.headers(0))).toHaveLength(4);
  const late = await run(async (task) => {
    for await (const _ of task.points());
    return task.epoch;
  });
  expect(late).toMatchObject({ ending: 'release', cursor: 1 });
});

test.each([
  ['once may name a file by it', (point: number) => point === 1, { ending: 'release', cursor: 3 }],
  ['for each point fences its writes', () => true, { ending: 'complete', cursor: 10 }],
])('a loop that reads the epoch %s', async (_what, reads, expected) => {
  const ended = await run(async (task) => {
    for await (const point of task.points()) if (reads(point)) expect(task.epoch).toBe(7);
  });
  expect(ended).toMatchObject(expected);
});

test('each call has its own metadata and signal', async () => {
  const signals = new Set<AbortSignal>();
  const calls = await callsOf({}, (task) => {
    expect((task.metadata['list'] as number[]).pop()).toBe(1);
    signals.add(task.signal);
  });
  expect(signals.size).toBe(calls.length);
});

test('the calls share one reader of the input', async () => {
  const ids: unknown[] = [];
  const { reads } = await run(
    async (task) => {
      if (task.start === 3) for await (const { batch } of task.batches()) ids.push(...batch.getChild('id')!);
      else for await (const { row } of task.rows()) ids.push(row['id']);
    },
    { end: 200 },
  );
  expect([reads, ids]).toEqual([1, Array.from({ length: 200 }, (_, point) => 100 + point)]);
});

test('a chunk is never cut to the size of a call', async () => {
  const sizes: number[] = [];
  await run(
    async (task) => {
      for await (const { start, end } of task.chunks(500)) sizes.push(end - start);
    },
    { end: 1_700 },
  );
  expect(sizes).toEqual([500, 500, 500, 200]);
});

test('a call that takes its range as one chunk grows like any other', async () => {
  const sizes: number[] = [];
  await run(
    async (task) => {
      for await (const { start, end } of task.chunks(task.end - task.start)) sizes.push(end - start);
    },
    { end: 15 },
  );
  expect(sizes).toEqual([1, 2, 4, 8]);
});

test('code that skips to task.end passes any number of points in a few calls', async () => {
  const ids = [0, 5, 6, 3e9];
  const seen: number[] = [];
  let calls = 0;
  const ended = await run(
    async (task) => {
      calls++;
      for await (const point of task.points()) {
        if (ids.includes(point)) seen.push(point);
        task.skipTo(ids.find((id) => id > point) ?? task.end);
      }
      await task.emit({ calls });
    },
    { end: 1e12 },
  );
  expect([seen, ended]).toMatchObject([ids, { ending: 'complete', cursor: 1e12, warnings: [] }]);
  expect(calls).toBeLessThan(6);
});

test.each(['before', 'after'])('code that skips has exactly the range that it reads %s its loop', async (when) => {
  let covered = 0;
  await run(async (task) => {
    const end = when === 'before' ? task.end : null;
    for await (const point of task.points()) task.skipTo(point + 1);
    covered += (end ?? task.end) - task.start;
  });
  expect(covered).toBe(10);
});

test('a call that skips all its points can emit after its loop', async () => {
  const ended = await run(async (task) => {
    task.skipTo(10);
    for await (const _ of task.points());
    await task.emit({ count: 0 });
  });
  expect(ended).toMatchObject({ ending: 'complete', emitted: ['0:10'], warnings: [] });
});

test('each() needs no declaration, and keeps to an end that the code has read', async () => {
  for (const readsEnd of [false, true]) {
    const seen: number[] = [];
    const ended = await run(async (task) => {
      const end = readsEnd ? task.end : 10;
      await task.each(({ point }) => {
        if (point >= end || point === 8) throw new Error(`point ${point}`);
        seen.push(point);
      });
    });
    expect([seen.join(''), ended]).toMatchObject(['01234567', { cursor: 8, begun: 9, warnings: [] }]);
  }
});

test('a call that has returned gets no point, and its emit is a doubt', async () => {
  let first: WorkCall | undefined;
  const ended = await run(async (task) => {
    if (task.start === 1) {
      expect(await first!.points().next()).toMatchObject({ done: true });
      await expect(first!.emit({ late: true })).rejects.toThrow('after work() had returned');
    }
    first ??= task;
    for await (const point of task.points()) await task.emit({ point });
  });
  expect([ended.ending, ended.emitted.length, ended.warnings]).toEqual(['complete', 10, [WORK_WARNINGS.late]]);
});

test('a loop waits if it lets the event loop run, unless that is for Polaris', async () => {
  const stopwatch = new CallStopwatch();
  await nextTurn();
  stopwatch.lap();
  await stopwatch.excluding(nextTurn());
  await Promise.resolve();
  expect(stopwatch.waits).toBe(false);
  await nextTurn();
  expect(stopwatch.stop().waits).toBe(true);
});

test('a loop waits if it blocks its thread', needs('/proc'), () => {
  const stopwatch = new CallStopwatch();
  stopwatch.lap();
  Atomics.wait(new Int32Array(new SharedArrayBuffer(4)), 0, 0, 200);
  expect(stopwatch.stop().waits).toBe(true);
});
