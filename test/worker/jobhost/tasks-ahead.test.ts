// @module-tag process
/** Tasks that a node gives to a job host before it has a free slot. */
import { describe, expect, it } from 'vitest';
import { type Bench, openBench } from './harness.ts';
import { MemoryTaskBlobs } from './memory-task-blobs.ts';

const QUICK = { metadata: { at: -1 } };
const WAITING = { metadata: { at: 4, how: 'stop-on-signal' } };

function run(bench: Bench, count: number, fields: object): readonly number[] {
  return Array.from({ length: count }, () => bench.run('misbehave', fields));
}

async function endings(bench: Bench, epochs: readonly number[]): Promise<readonly string[]> {
  return (await Promise.all(epochs.map((epoch) => bench.ending(epoch)))).map(({ ending }) => ending);
}

/** The order in which tasks ended. */
function endedOf(bench: Bench): readonly number[] {
  return bench.events.flatMap((event) => (event.kind === 'ended' ? [event.epoch] : []));
}

describe('tasks beyond the slots', () => {
  it('begin in their order, and not before a slot is free', async () => {
    const bench = await openBench({ commit: true, slots: 1 });
    const [first = 0] = run(bench, 1, WAITING);
    await bench.line('now at 4');
    const others = run(bench, 100, QUICK);
    const [other = 0] = run(bench, 1, { job: 'other-job', ...QUICK });
    expect(endedOf(bench)).toEqual([]);
    bench.executor.release(first);
    expect(new Set(await endings(bench, [...others, other]))).toEqual(new Set(['complete']));
    expect(endedOf(bench)).toEqual([first, ...others, other]);
  });

  it.each(['release', 'abort'] as const)('end without having begun, after: %s', async (how) => {
    const bench = await openBench({ commit: true, slots: 1 });
    const [first = 0] = run(bench, 1, WAITING);
    await bench.line('now at 4');
    const waiting = [...run(bench, 1, QUICK), ...run(bench, 1, { job: 'other-job', ...QUICK })];
    for (const epoch of waiting) bench.executor[how](epoch);
    for (const epoch of waiting) {
      expect(await bench.ending(epoch)).toEqual({ epoch, cursor: 0, begun: 0, ending: 'release', error: '' });
    }
    bench.executor.abort(first);
    await bench.ending(first);
  });

  it('do not wait for a slow one while another slot is free', async () => {
    const bench = await openBench({ commit: true, slots: 2 });
    const slow: number[] = [];
    const quick = [...run(bench, 40, QUICK)];
    slow.push(...run(bench, 1, WAITING));
    quick.push(...run(bench, 40, QUICK));
    expect(new Set(await endings(bench, quick))).toEqual(new Set(['complete']));
    for (const epoch of slow) bench.executor.release(epoch);
    expect(await endings(bench, slow)).toEqual(['release']);
  });

  it('begin when the one before them was released while its thread started', async () => {
    const bench = await openBench({ commit: true, slots: 1 });
    const [first = 0, second = 0] = run(bench, 2, QUICK);
    bench.executor.release(first);
    expect(await endings(bench, [first, second])).toEqual(['release', 'complete']);
  });

  it('do not begin in a free thread of their host while other jobs have the slots', async () => {
    const bench = await openBench({ commit: true, slots: 2 });
    const [first = 0] = run(bench, 1, QUICK);
    const [second = 0] = run(bench, 1, WAITING);
    expect(await endings(bench, [first])).toEqual(['complete']);
    const [other = 0] = run(bench, 1, { job: 'other-job', ...WAITING });
    await bench.when(() => (bench.lines().length < 2 ? null : true));
    const [late = 0] = run(bench, 1, QUICK);
    // Its host has read the order by the first answer, and the thread would have worked it by the last.
    for (let turn = 0; turn < 20; turn++) await new Promise((kept) => bench.executor.keep(second, kept));
    expect(endedOf(bench)).toEqual([first]);
    bench.executor.release(other);
    expect(await endings(bench, [late])).toEqual(['complete']);
    bench.executor.release(second);
    await bench.ending(second);
  });

  it('do not fail with the one that ends its thread', async () => {
    const bench = await openBench({ commit: true, slots: 1 });
    const before = run(bench, 40, QUICK);
    const [exiting = 0] = run(bench, 1, { metadata: { at: 4, how: 'exit' } });
    const after = run(bench, 40, QUICK);
    expect(new Set(await endings(bench, [...before, ...after]))).toEqual(new Set(['complete']));
    expect(await bench.ending(exiting)).toMatchObject({ cursor: 4, begun: 5, ending: 'fail' });
  });

  it('do not fail with the one that ends its host', async () => {
    const bench = await openBench({ commit: true, slots: 1 });
    const [killing = 0] = run(bench, 1, { metadata: { at: 4, how: 'kill' } });
    const after = run(bench, 3, QUICK);
    expect(await bench.ending(killing)).toMatchObject({ ending: 'fail' });
    expect(new Set(await endings(bench, after))).toEqual(new Set(['release']));
  });

  it('fail when they end their host while the one before them only stores its outputs', async () => {
    const blobs = new MemoryTaskBlobs();
    blobs.gate = new Promise(() => {});
    const bench = await openBench({ commit: true, slots: 1, blobs });
    const storing = bench.run('emits', {});
    const killing = bench.run('emits', { metadata: { skip: [0, 1, 2, 3, 4], killAt: 4 } });
    expect(await endings(bench, [storing, killing])).toEqual(['release', 'fail']);
  });
});
