// @module-tag process
import { existsSync } from 'node:fs';
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { PolarisError } from '../../../src/base/errors.ts';
import type { MasterCall } from '../../../src/protocol/interfaces/env.ts';
import { HELD_SEGMENT_BYTES_MAX } from '../../../src/worker/jobhost/protocol/spool-files.ts';
import { type CollectBench, openCollectBench, stateOf, tooFewCopies } from './collect-bench.ts';

/** A path for `metadata.how.mark`: job code fails once, until this file exists. */
function markOf(bench: CollectBench): string {
  return join(bench.dataDir, 'done');
}

describe('a Master that collects', () => {
  it('gets the batches of all outputs in order, and its state is stored', async () => {
    const bench = await openCollectBench();
    const outputs = [await bench.output(0, [1, 2], [3]), await bench.output(10, [4]), await bench.output(20, [5, 6])];
    const ending = await bench.collect({ outputs });
    expect(await bench.entries(stateOf(ending))).toEqual(['0:6', '10:4', '20:11']);
    expect(ending).toMatchObject({ stamp: 1 });
    expect(bench.files()).toEqual([]);
  });

  it('gets no batch after endJob, and continues from there only if the log has the end', async () => {
    const bench = await openCollectBench();
    const outputs = [await bench.output(0, [1]), await bench.output(10, [2], [3]), await bench.output(20, [4])];
    const order = { metadata: { hit: 10 }, outputs };
    const ending = await bench.collect(order);
    if (ending.kind !== 'ended' || ending.state === null) throw new Error(JSON.stringify(ending));
    expect([ending.count, await bench.entries(ending.state)]).toEqual([2, ['0:1', '10:2']]);
    expect(await bench.collect({ state: ending.state, outputs: outputs.slice(2) })).toMatchObject({ kind: 'folded' });

    await bench.collect({ ...order, kept: 0 });
    expect(await bench.collect({ kept: 2, outputs: null, isEnded: true })).toMatchObject({ kind: 'finished' });
    expect(await bench.collect({ ...order, endRefusal: 'not now' })).toMatchObject({
      culprit: 'master',
      error: expect.stringContaining('not now'),
    });
    expect(bench.files()).toEqual([]);
  });

  it('gets outputs that need a file between those that do not, and no file remains if one cannot be read', async () => {
    const bench = await openCollectBench();
    const ones = new Array<number>(HELD_SEGMENT_BYTES_MAX).fill(1);
    const outputs = [await bench.output(0, ones), await bench.output(10, [4]), await bench.output(20, ones)];
    const state = stateOf(await bench.collect({ outputs }));
    expect(await bench.entries(state)).toEqual([`0:${ones.length}`, '10:4', `20:${ones.length}`]);
    const unknown = { ...outputs[1]!, handle: { ...outputs[1]!.handle, hash: '0'.repeat(64) } };
    expect(await bench.collect({ state, outputs: [outputs[0]!, unknown] })).toMatchObject({ kind: 'failed' });
    expect(bench.files()).toEqual([]);
  });

  it('keeps its instance while it matches the state in the log, and is restored from that state otherwise', async () => {
    const bench = await openCollectBench();
    const [one, two, three] = [await bench.output(0, [1]), await bench.output(10, [2]), await bench.output(20, [3])];
    const first = stateOf(await bench.collect({ outputs: [one] }));
    const second = stateOf(await bench.collect({ state: first, outputs: [two] }));
    expect(await bench.entries(second)).toEqual(['0:1', '10:2']);
    // The instance already had the first state, so it was not read.
    expect(bench.blobs.opened).toEqual([one.handle.hash, two.handle.hash]);
    // The second state was not committed, or the job has a Master with another epoch since.
    for (const epoch of [7, 8]) {
      const again = stateOf(await bench.collect({ epoch, state: first, outputs: [three] }));
      expect(await bench.entries(again)).toEqual(['0:1', '20:3']);
    }
    expect(bench.hosts).toBe(1);
  });

  it('continues without a save, but only with the instance that has the unsaved outputs', async () => {
    const bench = await openCollectBench();
    const [one, two] = [await bench.output(0, [1]), await bench.output(10, [2])];
    expect(await bench.collect({ outputs: [one], defersSave: true })).toEqual({ kind: 'collected' });
    const state = stateOf(await bench.collect({ unsaved: 1, outputs: [two] }));
    expect(await bench.entries(state)).toEqual(['0:1', '10:2']);

    await bench.collect({ state, outputs: [one], defersSave: true });
    expect(await bench.entries(stateOf(await bench.collect({ state, outputs: [] })))).toEqual(['0:1', '10:2']);
    expect(await bench.collect({ state, unsaved: 1, outputs: [] })).toMatchObject({ culprit: 'idle' });
  });

  it('returns the result of all outputs, also from a restored instance', async () => {
    const bench = await openCollectBench();
    const state = stateOf(await bench.collect({ outputs: [await bench.output(0, [1]), await bench.output(10, [2])] }));
    for (const epoch of [7, 8]) {
      const ending = await bench.collect({ epoch, state, outputs: null });
      if (ending.kind !== 'finished' || ending.result === null) throw new Error(JSON.stringify(ending));
      expect(await bench.entries(ending.result)).toEqual(['0:1', '10:2']);
    }
    expect(bench.files()).toEqual([]);
  });

  it('does not get outputs without rows, and an empty state or result is not stored', async () => {
    const bench = await openCollectBench();
    const metadata = { bad: 'none' };
    const outputs = [await bench.output(0, [])];
    const nothing = { kind: 'folded', state: null, stamp: 0, saveMs: expect.any(Number) };
    expect(await bench.collect({ metadata, outputs })).toEqual(nothing);
    expect(bench.lines.filter((line) => line.startsWith('collect'))).toEqual([]);
    const result = await bench.collect({ metadata, outputs: null });
    expect(result).toEqual({ kind: 'finished', result: null, stamp: 0 });
    expect(bench.files()).toEqual([]);
  });

  it('gets onProgress in the instance that collects', async () => {
    const bench = await openCollectBench();
    stateOf(await bench.collect({ outputs: [await bench.output(0, [1]), await bench.output(10, [2])] }));
    const progress = { total: 10, done: 4, failed: 0, uncertain: 0, reexecuted: 0 };
    const job = {
      job: 'collecting-job',
      name: 'collecting',
      start: 0,
      end: 10,
      run: 1,
      state: 'running',
      succeeded: false,
      progress,
    } as const;
    const call: MasterCall = { kind: 'progress', name: 'collecting', metadata: '{}', memoryMb: null, report: job };
    expect(await new Promise((resolve) => bench.executor.oversee(call, resolve))).toBeNull();
    await expect.poll(() => bench.lines).toContain('progress after 0 10');
  });

  it('gets onComplete in the instance that has finished, or in one that is restored and finishes again', async () => {
    const bench = await openCollectBench();
    const state = stateOf(await bench.collect({ outputs: [await bench.output(0, [1])] }));
    await bench.collect({ state, outputs: null });
    for (const epoch of [7, 7, 8]) expect(await bench.complete({ state, epoch })).toBeNull();
    await expect
      .poll(() => bench.lines.slice(1))
      .toEqual(['complete after 0 finish', 'complete after 0 finish', 'complete after 0 restore finish']);
    bench.blobs.failures.push(new PolarisError('BLOB_MISSING'));
    expect(await bench.complete({ state, epoch: 9 })).toMatchObject({ culprit: 'blob' });
    expect(bench.files()).toEqual([]);
  });

  it('collects the remaining outputs of a cancelled job once, before onComplete', async () => {
    const bench = await openCollectBench();
    const [one, two] = [await bench.output(0, [1]), await bench.output(10, [2])];
    await bench.collect({ kept: 0, outputs: [one] });
    const order = { kept: 1, outputs: [two], allOutputs: [one, two], finishes: false };
    for (const epoch of [7, 7, 8]) expect(await bench.complete({ ...order, epoch })).toBeNull();
    const collects = ['collect 0 10 of collecting-job', 'collect 10 20 of collecting-job'];
    const complete = 'complete after 0 10';
    await expect.poll(() => bench.lines).toEqual([...collects, complete, complete, ...collects, complete]);
  });

  it('keeps a retained instance although its host is idle, and another job needs one', async () => {
    const bench = await openCollectBench();
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const release = bench.executor.retainMaster('collecting-job');
    const outputs = [await bench.output(0, [1])];
    await bench.collect({ kept: 0, outputs });
    await bench.collect({ job: 'another-job', kept: 0, outputs });
    vi.advanceTimersByTime(60_000);
    expect(await bench.collect({ kept: 1, outputs })).toEqual({ kind: 'collected' });
    release();
    vi.advanceTimersByTime(60_000);
    vi.useRealTimers();
    expect(await bench.collect({ kept: 2, outputs })).toMatchObject({ culprit: 'idle' });
  });

  it.each([
    ['collect', 'collect of the points 10:20: the state is full'],
    ['state', 'state: the state is full'],
  ])('that throws fails with the name of the method: %s', async (at, error) => {
    const bench = await openCollectBench();
    const outputs = [await bench.output(0, [1]), await bench.output(10, [2]), await bench.output(20, [3])];
    const ending = await bench.collect({ outputs, metadata: { how: { at, from: 10, failure: 'throw' } } });
    expect(ending).toEqual({ kind: 'failed', culprit: 'master', error });
    expect(bench.files()).toEqual([]);
  });

  it('that throws in finish fails', async () => {
    const bench = await openCollectBench();
    const metadata = { how: { at: 'finish', failure: 'throw' } };
    const state = stateOf(await bench.collect({ metadata, outputs: [await bench.output(0, [1])] }));
    const ending = await bench.collect({ metadata, state, outputs: null });
    expect(ending).toEqual({ kind: 'failed', culprit: 'master', error: 'finish: the state is full' });
  });

  it('that cannot reach a service is not at fault, so it is tried again', async () => {
    const bench = await openCollectBench();
    const metadata = { how: { at: 'finish', failure: 'miss-service' } };
    const ending = await bench.collect({ metadata, outputs: null });
    expect(ending).toEqual({ kind: 'failed', culprit: 'node', error: 'finish: no database' });
  });

  it.each(['state', 'finish'])('whose disk is full during %s is not at fault, so it is tried again', async (at) => {
    const bench = await openCollectBench();
    const metadata = { how: { at, failure: 'fill-disk' } };
    const outputs = at === 'state' ? [await bench.output(0, [1])] : null;
    const error = expect.stringContaining(`${at}: BLOB_STORE_FULL: the disk has no room`);
    expect(await bench.collect({ metadata, outputs })).toEqual({ kind: 'failed', culprit: 'node', error });
    expect(bench.files()).toEqual([]);
  });

  it('that returns neither rows nor batches fails', async () => {
    const bench = await openCollectBench();
    const outputs = [await bench.output(0, [1])];
    const reason = 'BAD_SCHEMA: it returned undefined, and must return rows such as [{ total: 7 }], or an Arrow table';
    const ending = await bench.collect({ metadata: { bad: 'state' }, outputs });
    expect(ending).toEqual({ kind: 'failed', culprit: 'master', error: `state: ${reason}` });
    const state = stateOf(await bench.collect({ metadata: { bad: 'finish' }, outputs }));
    const finished = await bench.collect({ metadata: { bad: 'finish' }, state, outputs: null });
    expect(finished).toMatchObject({
      culprit: 'master',
      error: expect.stringContaining('finish: BAD_SCHEMA: it returned 7, and must return rows'),
    });
    expect(bench.files()).toEqual([]);
  });

  it('is restored after its host was killed between two outputs, and no output counts twice', async () => {
    const bench = await openCollectBench();
    const metadata = { how: { at: 'collect', from: 20, failure: 'kill', mark: markOf(bench) } };
    const [one, two, three] = [await bench.output(0, [1]), await bench.output(10, [2]), await bench.output(20, [3])];
    const state = stateOf(await bench.collect({ metadata, outputs: [one] }));
    const ending = await bench.collect({ metadata, state, outputs: [two, three] });
    expect(ending).toMatchObject({ kind: 'failed', culprit: 'host', error: expect.stringContaining('SIGKILL') });
    expect(existsSync(markOf(bench))).toBe(true);
    const again = stateOf(await bench.collect({ metadata, state, outputs: [two, three] }));
    expect(await bench.entries(again)).toEqual(['0:1', '10:2', '20:3']);
    expect(bench.hosts).toBe(2);
    expect(bench.files()).toEqual([]);
  });

  it('is restored in the same host after its thread ended', async () => {
    const bench = await openCollectBench();
    const metadata = { how: { at: 'state', failure: 'exit', mark: markOf(bench) } };
    const outputs = [await bench.output(0, [1])];
    expect(await bench.collect({ metadata, outputs })).toMatchObject({ kind: 'failed', culprit: 'master' });
    expect(await bench.entries(stateOf(await bench.collect({ metadata, outputs })))).toEqual(['0:1']);
    expect(bench.hosts).toBe(1);
  });

  it('continues from its state after a blob could not be read or stored', async () => {
    const bench = await openCollectBench();
    const [one, two] = [await bench.output(0, [1]), await bench.output(10, [2])];
    const state = stateOf(await bench.collect({ outputs: [one] }));
    bench.blobs.failures.push(tooFewCopies());
    expect(await bench.collect({ state, outputs: [two] })).toMatchObject({ kind: 'failed', culprit: 'node' });
    expect(bench.files()).toEqual([]);
    expect(await bench.entries(stateOf(await bench.collect({ state, outputs: [two] })))).toEqual(['0:1', '10:2']);
  });

  it('reports nothing for a cancelled order, and the next order continues from its state', async () => {
    const bench = await openCollectBench();
    const [one, two] = [await bench.output(0, [1]), await bench.output(10, [2])];
    const state = stateOf(await bench.collect({ outputs: [one] }));
    const base = { job: 'collecting-job', name: 'collecting', metadata: '{}', memoryMb: null, epoch: 7 };
    let reports = 0;
    const cancel = bench.executor.fold({ ...base, state, outputs: [two] }, () => {
      reports += 1;
    });
    cancel();
    expect(await bench.entries(stateOf(await bench.collect({ state, outputs: [two] })))).toEqual(['0:1', '10:2']);
    expect(reports).toBe(0);
  });
});
