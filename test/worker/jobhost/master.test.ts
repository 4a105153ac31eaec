// @module-tag process
import { join } from 'node:path';
import { describe, expect, it, onTestFinished, vi } from 'vitest';
import { MASTER_CALL_MS } from '../../../src/base/limits.ts';
import type { MasterCall } from '../../../src/protocol/interfaces/env.ts';
import { MasterThread } from '../../../src/worker/jobhost/masters/master-thread.ts';
import { type Bench, openBench } from './harness.ts';
import { TYPES_DIR } from './paths.ts';

function call(kind: MasterCall['kind'], metadata: object = {}): MasterCall {
  const progress = { total: 10, done: 4, failed: 1, uncertain: 0, reexecuted: 2 };
  const report = {
    job: 'overseen-job',
    name: 'overseen',
    start: 0,
    end: 10,
    run: 2,
    state: 'failed',
    succeeded: false,
    progress,
  } as const;
  return { kind, name: 'overseen', metadata: JSON.stringify(metadata), memoryMb: null, report };
}

function oversee(bench: Bench, ...args: Parameters<typeof call>): Promise<string | null> {
  return new Promise((resolve) => bench.executor.oversee(call(...args), resolve));
}

describe('a Master', () => {
  it('is called with the progress of its job, and with the end of each run', async () => {
    const bench = await openBench({ commit: true });
    expect(await oversee(bench, 'progress', { colour: 'green' })).toBeNull();
    const logged = JSON.parse((await bench.line(/^progress 1: /)).slice('progress 1: '.length));
    const { report } = call('progress');
    const { job, ...others } = report;
    expect(logged).toEqual({ id: job, ...others, metadata: { colour: 'green' }, key: 'overseen-job/2' });
    expect(await oversee(bench, 'complete')).toBeNull();
    await bench.line('complete {"id":"overseen-job","run":2,"state":"failed","key":"overseen-job/2"}');
  });

  it('gets one call at a time, in one instance, in the host of its job', async () => {
    const bench = await openBench({ commit: true });
    const calls = ['progress', 'progress', 'progress'] as const;
    expect(await Promise.all(calls.map((kind) => oversee(bench, kind)))).toEqual([null, null, null]);
    await bench.line(/^progress 3: /);
    await bench.ending(bench.run('overseen', {}));
    expect(bench.hostStarts()).toHaveLength(1);
  });

  it('that throws fails that call only', async () => {
    const bench = await openBench({ commit: true });
    expect(await oversee(bench, 'progress', { how: 'throw' })).toBe('the mail server is down');
    expect(await oversee(bench, 'progress')).toBeNull();
    await bench.line(/^progress 2: /);
  });

  it('that ends its thread fails the call, and the next call gets a new thread', async () => {
    const bench = await openBench({ commit: true });
    expect(await oversee(bench, 'progress', { how: 'exit' })).toBe('the Master ended its thread: process.exit(4)');
    expect(await oversee(bench, 'progress')).toBeNull();
    expect(bench.hostStarts()).toHaveLength(1);
  });

  it('that kills its host fails the call, and the next call gets a new host', async () => {
    const bench = await openBench({ commit: true });
    expect(await oversee(bench, 'progress', { how: 'kill' })).toMatch(/^job host was killed by SIGKILL/);
    expect(await oversee(bench, 'progress')).toBeNull();
    expect(bench.hostStarts()).toHaveLength(2);
  });

  it('that hangs is terminated after its time limit, and the next call succeeds', async () => {
    const lines: string[] = [];
    let begun = (): void => {};
    const setup = {
      module: join(TYPES_DIR, 'overseen/index.js'),
      worker: 'n1',
      heapMb: 64,
      secrets: { namespace: null, variables: {} },
    };
    const errors: (string | null)[] = [];
    const answers = new Map<number, () => void>();
    const thread = new MasterThread(
      setup,
      `test/${process.pid}`,
      (report) => {
        if (report.type === 'line') {
          lines.push(report.line);
          begun();
        } else if (report.type === 'master-returned') {
          errors.push(report.returned.error);
          answers.get(report.id)?.();
        }
      },
      () => {},
    );
    const run = (id: number, metadata: object): Promise<void> =>
      new Promise((resolve) => {
        answers.set(id, resolve);
        thread.run(id, { kind: 'notify', call: call('progress', metadata) });
      });
    vi.useFakeTimers({ toFake: ['setTimeout', 'clearTimeout'] });
    onTestFinished(() => void vi.useRealTimers());
    const hasBegun = new Promise<void>((resolve) => {
      begun = resolve;
    });
    const both = Promise.all([run(1, { how: 'hang' }), run(2, {})]);
    await hasBegun;
    vi.advanceTimersByTime(MASTER_CALL_MS);
    vi.useRealTimers();
    await both;
    thread.retire();
    expect(errors).toEqual(['the Master took longer than 30000 ms', null]);
    // The second call has a thread, and so an instance, of its own.
    expect(lines.map((line) => line.slice(0, 'progress 1'.length))).toEqual(['progress 1', 'progress 1']);
  });
});
