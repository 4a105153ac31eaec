// @module-tag process
/**
 * Outputs of points: when they are reported, which points they cover, and what remains of them after failures.
 */

import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { PolarisError } from '../../../src/base/errors.ts';
import { INFERRED_SCHEMA } from '../../../src/base/tables/handle.ts';
import type { Epoch, Point } from '../../../src/base/types.ts';
import { objectsOf } from '../../../src/data/rows/row-batches.ts';
import type { StampedOutput } from '../../../src/state/model/job-types.ts';
import { type Bench, openBench, shareBench } from './harness.ts';
import { MemoryTaskBlobs } from './memory-task-blobs.ts';

const blobs = new MemoryTaskBlobs();
const shared = shareBench(blobs);
beforeEach(() => blobs.reset());

/** All reported outputs of an attempt in order, and its last cursor. */
function reported(bench: Bench, epoch: Epoch): { readonly outputs: StampedOutput[]; readonly cursor: Point } {
  const outputs: StampedOutput[] = [];
  let reached = 0;
  for (const event of bench.events) {
    if (event.kind !== 'progress' && event.kind !== 'ended') continue;
    if (event.epoch !== epoch) continue;
    const { cursor } = event;
    // What ExecutorHandler guarantees.
    for (const output of event.outputs) {
      expect(output.start).toBeGreaterThanOrEqual(outputs.at(-1)?.end ?? 0);
      expect(output.end).toBeGreaterThan(output.start);
      expect(output.end).toBeLessThanOrEqual(cursor);
      outputs.push(output);
    }
    expect(cursor).toBeGreaterThanOrEqual(reached);
    reached = cursor;
  }
  return { outputs, cursor: reached };
}

async function pointsIn(outputs: readonly StampedOutput[]): Promise<number[]> {
  const points: number[] = [];
  for (const { handle } of outputs) {
    for (const batch of await blobs.read(handle)) points.push(...[...batch.getChild('point')!].map(Number));
  }
  return points;
}

function range(start: number, end: number): number[] {
  return Array.from({ length: end - start }, (_, at) => start + at);
}

test('outputs are reported once, in order, with the first cursor that covers them', async () => {
  const bench = shared();
  const epoch = bench.run('emits', { end: 25, commitEvery: 20 });
  expect(await bench.fullEnding(epoch)).toMatchObject({ ending: 'complete', cursor: 25 });
  const { outputs } = reported(bench, epoch);
  expect(outputs.map(({ start, end }) => [start, end])).toEqual([
    [0, 10],
    [10, 20],
    [20, 25],
  ]);
  expect(await pointsIn(outputs)).toEqual(range(0, 25));
});

test('plain rows are copied at once and become one batch, without a trace of the point that failed', async () => {
  const bench = shared();
  const epoch = bench.run('plain', { metadata: { throwAt: 3 } });
  expect(await bench.fullEnding(epoch)).toMatchObject({ ending: 'fail', cursor: 3 });
  const { outputs } = reported(bench, epoch);
  expect(outputs).toMatchObject([{ start: 0, end: 3, handle: { schema: INFERRED_SCHEMA } }]);
  const batches = await blobs.read(outputs[0]!.handle);
  expect(batches.map(objectsOf)).toEqual([range(0, 3).map((point) => ({ point, list: [point], text: '' }))]);
});

test('the plain rows of a point need not fit into memory', async () => {
  const bench = shared();
  const epoch = bench.run('plain', { end: 1, metadata: { rows: 20, size: 1 << 20 } });
  expect(await bench.fullEnding(epoch)).toMatchObject({ ending: 'complete' });
  expect(await pointsIn(reported(bench, epoch).outputs)).toEqual(new Array(20).fill(0));
});

test('the range of an output does not begin or end with points that emitted nothing', async () => {
  const bench = shared();
  const epoch = bench.run('emits', { metadata: { skip: [0, 1, 4, 8, 9] } });
  await bench.fullEnding(epoch);
  const { outputs } = reported(bench, epoch);
  expect(outputs.map(({ start, end }) => [start, end])).toEqual([[2, 8]]);
  expect(await pointsIn(outputs)).toEqual([2, 3, 5, 6, 7]);
});

test('an output begins with the call of work that has made its first rows', async () => {
  const bench = shared();
  // The calls of a retry double unless the machine is busy, so the row says where its call has begun.
  const epoch = bench.run('emits', {
    attempts: 1,
    metadata: { acknowledges: false, skip: range(0, 10), emitAt: { 2: 'call' } },
  });
  await bench.fullEnding(epoch);
  const { outputs } = reported(bench, epoch);
  expect(outputs).toHaveLength(1);
  expect(await pointsIn(outputs)).toEqual([outputs[0]?.start]);
});

test('a task that emits nothing has no output and no folder', async () => {
  const bench = shared();
  const epoch = bench.run('emits', { metadata: { skip: range(0, 10), emitAt: { 5: 'empty' } } });
  expect(await bench.fullEnding(epoch)).toMatchObject({ ending: 'complete', cursor: 10, outputs: [] });
  expect(blobs.keeps).toBe(0);
});

test('an emit that is not awaited still belongs to its point', async () => {
  const bench = shared();
  const epoch = bench.run('emits', { metadata: { awaits: false } });
  await bench.fullEnding(epoch);
  expect(await pointsIn(reported(bench, epoch).outputs)).toEqual(range(0, 10));
});

test('a table emits all its batches, and a batch without rows emits nothing', async () => {
  const bench = shared();
  const epoch = bench.run('emits', { end: 3, metadata: { emitAt: { 1: 'table', 2: 'empty' } } });
  await bench.fullEnding(epoch);
  expect(await pointsIn(reported(bench, epoch).outputs)).toEqual([0, 1, 1, 1, 1, 2, 2]);
});

test('the reported cursor does not pass a point whose batches are not stored', async () => {
  const bench = shared();
  let openGate = () => {};
  blobs.gate = new Promise<void>((resolve) => {
    openGate = resolve;
  });
  const epoch = bench.run('emits', { commitEvery: 5, metadata: { skip: [0, 1] } });
  // The window is full: the points 2 to 4 are sealed and wait to be stored.
  await blobs.keepCalls(1);
  await bench.progressed(epoch, 2);
  expect(reported(bench, epoch)).toEqual({ outputs: [], cursor: 2 });
  openGate();
  await bench.fullEnding(epoch);
  expect(await pointsIn(reported(bench, epoch).outputs)).toEqual(range(2, 10));
});

test('the outputs of a point that throws are discarded, and those of earlier points are not', async () => {
  const bench = shared();
  for (const throwAt of [0, 1, 4, 5, 9]) {
    const epoch = bench.run('emits', { commitEvery: 5, metadata: { throwAt } });
    expect(await bench.fullEnding(epoch)).toMatchObject({
      ending: 'fail',
      cursor: throwAt,
      error: `thrown at ${throwAt}`,
    });
    expect(await pointsIn(reported(bench, epoch).outputs)).toEqual(range(0, throwAt));
  }
});

test('after code ended its thread or host, exactly the reported outputs remain', async () => {
  const bench = shared();
  for (const at of [0, 3, 5, 9]) {
    for (const how of ['exitAt', 'killAt', 'rejectAt']) {
      const epoch = bench.run('emits', {
        commitEvery: 3,
        metadata: { [how]: at, hangAt: how === 'rejectAt' ? at : -1 },
      });
      const ending = await bench.fullEnding(epoch);
      expect(ending).toMatchObject({ ending: 'fail' });
      expect(ending.cursor).toBeLessThanOrEqual(at);
      expect(ending.begun).toBeGreaterThan(at);
      const { outputs, cursor } = reported(bench, epoch);
      expect(cursor).toBe(ending.cursor);
      expect(await pointsIn(outputs)).toEqual(range(0, cursor));
    }
  }
});

test('an abort while a segment is being stored discards it', async () => {
  const bench = shared();
  blobs.gate = new Promise<void>(() => {});
  const epoch = bench.run('emits', {});
  await blobs.keepCalls(1);
  bench.executor.abort(epoch);
  expect(await bench.fullEnding(epoch)).toMatchObject({ ending: 'release', cursor: 0, outputs: [] });
});

test('a release waits until outputs are stored', async () => {
  const bench = shared();
  const epoch = bench.run('emits', { metadata: { hangAt: 4 } });
  await bench.progressed(epoch, 0);
  bench.executor.release(epoch);
  const ending = await bench.fullEnding(epoch);
  expect(ending).toMatchObject({ ending: 'release' });
  expect(await pointsIn(reported(bench, epoch).outputs)).toEqual(range(0, ending.cursor));
});

test('storing is retried after a temporary error, and an invalid file fails the task', async () => {
  const bench = shared();
  blobs.failures.push(new PolarisError('TOO_FEW_COPIES', 'one of two'), new PolarisError('NO_LEADER'));
  const first = bench.run('emits', {});
  expect(await bench.fullEnding(first)).toMatchObject({ ending: 'complete', cursor: 10 });
  // On a slow machine the outputs are in more than one segment.
  expect(blobs.keeps).toBe(reported(bench, first).outputs.length + 2);
  blobs.failures.push(new PolarisError('BAD_ARROW', 'no footer'));
  const second = bench.run('emits', { commitEvery: 5 });
  expect(await bench.fullEnding(second)).toMatchObject({
    ending: 'fail',
    cursor: 0,
    error: expect.stringMatching(/what it emitted cannot be stored: .*no footer/),
    outputs: [],
  });
});

test('emit rejects other columns, values that are not batches, and batches without a current point', async () => {
  const bench = shared();
  const errorOf = async (how: string): Promise<string> => {
    const epoch = bench.run('emits', { metadata: { emitAt: { 2: how } } });
    const { ending, cursor, error } = await bench.fullEnding(epoch);
    expect({ ending, cursor }).toEqual({ ending: 'fail', cursor: how === 'acknowledged' ? 3 : 2 });
    return error;
  };
  expect(await errorOf('text')).toMatch(/^BAD_SCHEMA: column point is int32 at point 0, but utf8 at point 2/);
  expect(await errorOf('nothing')).toBe('BAD_SCHEMA: expected a RecordBatch or a Table of apache-arrow, not null');
  expect(await errorOf('object')).toMatch(/either plain objects or Arrow batches, not both$/);
  expect(await errorOf('acknowledged')).toMatch(
    /^rows of acknowledged points were refused: emit\(\) needs a current point/,
  );
});

test('a failed emit has no effect when a later one for the same point succeeds', async () => {
  const bench = shared();
  const epoch = bench.run('emits', { end: 3, metadata: { skip: [1], emitAt: { 1: 'caught' } } });
  expect(await bench.fullEnding(epoch)).toMatchObject({ ending: 'complete' });
  expect(await pointsIn(reported(bench, epoch).outputs)).toEqual([0, 1, 2]);
});

test('what a task left running takes no outputs from the next one', async () => {
  const bench = await openBench({ commit: true, slots: 1, blobs: new MemoryTaskBlobs() });
  expect(await bench.fullEnding(bench.run('lingers', {}))).toMatchObject({ ending: 'complete', outputs: [] });
  const epoch = bench.run('lingers', {});
  expect(await bench.fullEnding(epoch)).toMatchObject({ ending: 'complete', cursor: 10 });
  expect(reported(bench, epoch).outputs).not.toEqual([]);
});

test('emit works with every delivery', async () => {
  const bench = shared();
  for (const delivery of ['at-most-once', 'exactly-once'] as const) {
    const epoch = bench.run('emits', { delivery, claimed: 10, end: 10 });
    expect(await bench.fullEnding(epoch)).toMatchObject({ ending: 'complete', cursor: 10 });
    expect(await pointsIn(reported(bench, epoch).outputs)).toEqual(range(0, 10));
  }
});

test('64 MiB of outputs are stored in segments, and no file remains', async () => {
  const bench = shared();
  const epoch = bench.run('emits', { end: 64, commitEvery: 1_000, metadata: { size: 1 << 20 } });
  expect(await bench.fullEnding(epoch)).toMatchObject({ ending: 'complete', cursor: 64 });
  const { outputs } = reported(bench, epoch);
  // A slow machine seals further outputs by time.
  expect(Math.max(...outputs.map(({ start, end }) => end - start))).toBeLessThanOrEqual(8);
  expect(await pointsIn(outputs)).toEqual(range(0, 64));
  await removed(join(bench.dataDir, 'tasks', String(epoch)));
});

async function removed(path: string): Promise<void> {
  while (existsSync(path)) await new Promise((resolve) => setImmediate(resolve));
}
