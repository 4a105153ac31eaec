/** One job after the other in a host: what the next one can notice of the last. */
import { describe, expect, it } from 'vitest';
import { type Bench, isRunning, openBench, processEnd } from './harness.ts';

async function runJobs(bench: Bench, name: string, jobs: readonly string[], metadata: object = {}): Promise<void> {
  for (const job of jobs) {
    expect(await bench.ending(bench.run(name, { job, metadata }))).toMatchObject({ ending: 'complete' });
  }
}

describe('the next job of the same type runs in the host of the last one', { tags: 'process' }, () => {
  it.each([
    ['keeps', 'stdout'],
    ['shares', 'log'],
  ])('and finds no variable that it set: %s', async (name, source) => {
    const bench = await openBench({ commit: true });
    await runJobs(bench, name, ['a', 'a', 'b', 'b', 'a']);
    const expected = ['task 1 in a', 'task 2 in a', 'task 1 in b', 'task 2 in b', 'task 1 in a'];
    await bench.when(() => (bench.lines(source).length < expected.length ? null : true));
    expect(bench.lines(source)).toEqual(expected);
    expect(bench.hostStarts()).toHaveLength(1);
  });

  it('and finds no global that it wrapped, and the same workerData', async () => {
    const bench = await openBench({ commit: true, slots: 1 });
    for (const tenant of ['a', 'b', 'c']) await runJobs(bench, 'wraps', [tenant], { tenant });
    await bench.when(() => (bench.lines().length < 3 ? null : true));
    expect(bench.lines()).toEqual(['a {}', 'b {}', 'c {}']);
  });

  it('and finds no time zone that it set', async () => {
    const bench = await openBench({ commit: true, slots: 1 });
    for (const job of ['a', 'b']) {
      // The first thread of a job only finds out which zone the code wants.
      const first = await bench.ending(bench.run('zoned', { job }));
      expect(first).toMatchObject({ ending: 'release', error: '', cursor: 0, begun: 0 });
      await runJobs(bench, 'zoned', [job]);
    }
    const found = ['found UTC', 'found Asia/Tokyo'];
    expect(bench.lines('stdout')).toEqual([...found, ...found]);
    expect(new Set(bench.lines())).toEqual(new Set(['offset -540']));
    expect(bench.hostStarts()).toHaveLength(1);
  });

  it('and finds no timer that it left', async () => {
    const bench = await openBench({ commit: true });
    await runJobs(bench, 'keeps', ['a'], { leaves: true });
    await bench.line('still here');
    await runJobs(bench, 'keeps', ['b', 'b', 'b', 'b']);
    await bench.line('task 4 in b');
    // The last lines of the other job may arrive meanwhile.
    const lines = bench.events.flatMap((event) => (event.kind === 'line' && event.job === 'b' ? [event.line] : []));
    expect(lines).toEqual(['task 1 in b', 'task 2 in b', 'task 3 in b', 'task 4 in b']);
    expect(bench.hostStarts()).toHaveLength(1);
  });

  it.each(['child', 'orphan'])('and finds no process that it started: %s', async (kind) => {
    const bench = await openBench({ commit: true });
    const metadata = { at: 4, how: `${kind}-and-continue`, detached: true };
    const epoch = bench.run('misbehave', { job: 'a', metadata });
    const child = Number((await bench.line(/^child/)).split(' ')[1]);
    expect(await bench.ending(epoch)).toMatchObject({ ending: 'complete' });
    expect(isRunning(child)).toBe(true);
    await runJobs(bench, 'misbehave', ['b'], { at: -1 });
    await processEnd(child);
    expect(bench.hostStarts()).toHaveLength(1);
  });
});

describe('the next job', { tags: 'process' }, () => {
  it('gets a thread of its own, in which its tasks follow each other', async () => {
    const bench = await openBench({ commit: true, slots: 1 });
    for (const job of ['a', 'b']) {
      const epochs = Array.from({ length: 20 }, () => bench.run('threads', { job }));
      for (const epoch of epochs) expect(await bench.ending(epoch)).toMatchObject({ ending: 'complete' });
    }
    expect(bench.lines()).toHaveLength(40);
    expect(new Set(bench.lines()).size).toBe(2);
  });

  it('runs in the host of the last one after a task that was released before it began', async () => {
    const bench = await openBench({ commit: false, slots: 1 });
    const first = bench.run('count', { job: 'a', commitEvery: 5 });
    await bench.progressed(first, 5);
    const second = bench.run('count', { job: 'a' });
    bench.executor.release(second);
    expect(await bench.ending(second)).toMatchObject({ ending: 'release' });
    bench.commit(first, 5);
    await bench.ending(first);
    await runJobs(bench, 'count', ['b']);
    expect(bench.hostStarts()).toHaveLength(1);
  });
});

describe('the next job gets another host', { tags: 'process' }, () => {
  it('while the last one is at work', async () => {
    const bench = await openBench({ commit: true });
    const epoch = bench.run('misbehave', { job: 'a', metadata: { at: 4, how: 'stop-on-signal' } });
    await bench.line('now at 4');
    await runJobs(bench, 'misbehave', ['b'], { at: -1 });
    expect(bench.hostStarts()).toHaveLength(2);
    bench.executor.release(epoch);
    await bench.ending(epoch);
  });

  it('after a task failed or had to be stopped', async () => {
    const bench = await openBench({ commit: true });
    const failing = bench.run('misbehave', { job: 'a', metadata: { at: 4, how: 'throw' } });
    expect(await bench.ending(failing)).toMatchObject({ ending: 'fail' });
    const stopped = bench.run('misbehave', { job: 'b', metadata: { at: 5, how: 'stop-on-signal' } });
    await bench.line('now at 5');
    bench.executor.release(stopped);
    expect(await bench.ending(stopped)).toMatchObject({ ending: 'release' });
    await runJobs(bench, 'misbehave', ['c', 'd'], { at: -1 });
    expect(bench.hostStarts()).toHaveLength(3);
  });

  it('if it has another limit of memory', async () => {
    const bench = await openBench({ commit: true });
    await runJobs(bench, 'count', ['a']);
    await bench.ending(bench.run('count', { job: 'b', memoryMb: 64 }));
    expect(bench.hostStarts()).toHaveLength(2);
  });
});
