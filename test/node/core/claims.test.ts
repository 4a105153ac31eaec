/**
 * Claims of at-most-once tasks, splits of tasks, and drains that the leader requests.
 */
import { describe, expect, test } from 'vitest';
import type { TaskOrder } from '../../../src/protocol/wire/messages.ts';
import { MAIL, specOf } from '../../state/fixtures.ts';
import { BEAT, FENCE, orderOf, TICK, WorkerBench } from '../../worker/core/worker-bench.ts';
import { FakeExecutor } from './fakes.ts';

const { options } = specOf({ options: { commitEvery: 10, delivery: 'at-most-once' } });

function once(epoch: number, changes: Partial<TaskOrder> = {}): TaskOrder {
  return orderOf(epoch, { options, ...changes });
}

describe('an at-most-once task', () => {
  test('claims its first points at once, and begins them when that is committed', () => {
    const bench = new WorkerBench().join();
    bench.leases([once(101)]);
    expect(bench.executor.take()).toEqual(['run 101 at 0']);
    expect(bench.take('report')).toMatchObject([{ reports: [{ epoch: 101, cursor: 0, begun: 0, claimed: 10 }] }]);
    bench.reported({ epoch: 101, cursor: 0, claimed: 10, state: 'live' });
    expect(bench.executor.take()).toEqual(['committed 101 0, up to 10']);
  });

  test('claims further points with each report of its progress, but never beyond its end', () => {
    const bench = new WorkerBench().join();
    bench.leases([once(101, { end: 15 })]);
    bench.reported({ epoch: 101, cursor: 0, claimed: 10, state: 'live' });
    bench.executor.progress(101, 4, 5);
    bench.worker.flush();
    expect(bench.take('report')).toMatchObject([{ reports: [{ cursor: 4, begun: 5, claimed: 14 }] }]);
    bench.reported({ epoch: 101, cursor: 4, claimed: 14, state: 'live' });
    bench.executor.progress(101, 8);
    bench.worker.flush();
    expect(bench.take('report')).toMatchObject([{ reports: [{ cursor: 8, claimed: 15 }] }]);
  });

  test('repeats its claim when the answer is lost', () => {
    const bench = new WorkerBench().join();
    bench.leases([once(101)]);
    bench.take('report');
    bench.pass(4 * BEAT);
    expect(bench.take('report').at(-1)?.reports).toMatchObject([{ claimed: 10 }]);
  });

  test('claims nothing while it waits for a slot, and nothing more once it is released', () => {
    const bench = new WorkerBench({ slots: 1 }).join();
    const orders = [once(101), once(102)];
    bench.leases(orders);
    expect(bench.take('report').flatMap(({ reports }) => reports.map(({ epoch }) => epoch))).toEqual([101]);
    bench.reported({ epoch: 101, cursor: 0, claimed: 10, state: 'live' });
    bench.leases(orders, { release: [101] });
    bench.executor.progress(101, 5);
    bench.worker.flush();
    expect(bench.take('report')).toMatchObject([{ reports: [{ epoch: 101, cursor: 5, claimed: 10 }] }]);
  });

  test('that was stopped at the deadline may have begun only the committed claim', () => {
    const bench = new WorkerBench().join();
    bench.turn();
    bench.answer([once(101)]);
    bench.reported({ epoch: 101, cursor: 0, claimed: 10, state: 'live' });
    bench.executor.progress(101, 4, 5);
    bench.pass(FENCE + TICK);
    bench.executor.ended({ epoch: 101, cursor: 4, begun: 5, ending: 'fail', error: 'terminated' });
    bench.pass(3 * BEAT);
    // The worker's claim up to 14 was not committed.
    expect(bench.take('report').at(-1)?.reports).toMatchObject([{ cursor: 4, begun: 10, ending: 'release' }]);
  });

  test('that begins all points at once claims them all first', () => {
    const bench = new WorkerBench({ executor: new FakeExecutor([MAIL], 'task') }).join();
    bench.leases([once(101)]);
    expect(bench.take('report')).toMatchObject([{ reports: [{ claimed: 100 }] }]);
  });

  test('continues from an earlier claim', () => {
    const bench = new WorkerBench().join();
    bench.leases([once(101, { cursor: 20, claimed: 30 })]);
    expect(bench.take('report')).toEqual([]);
    bench.executor.progress(101, 25);
    bench.worker.flush();
    expect(bench.take('report')).toMatchObject([{ reports: [{ cursor: 25, claimed: 35 }] }]);
  });
});

test('an at-least-once task claims nothing', () => {
  const bench = new WorkerBench().join();
  bench.leases([orderOf(101)]);
  bench.executor.progress(101, 3, 7);
  bench.worker.flush();
  expect(bench.take('report')).toMatchObject([{ reports: [{ cursor: 3, begun: 7, claimed: 3 }] }]);
});

describe('a task that is to be split', () => {
  test('reports the end that it keeps, once the executor has answered', () => {
    const bench = new WorkerBench().join();
    const orders = [orderOf(101)];
    bench.leases(orders);
    bench.leases(orders, { shrink: [101] });
    expect(bench.executor.take()).toEqual(['run 101 at 0', 'keep 101']);
    expect(bench.take('keep')).toEqual([]);
    bench.executor.keeps.get(101)?.(60);
    expect(bench.take('keep')).toEqual([{ type: 'keep', incarnation: 50, offers: [{ epoch: 101, end: 60 }] }]);
  });

  test('claims nothing beyond the end that it keeps', () => {
    const bench = new WorkerBench().join();
    bench.leases([once(101)]);
    bench.leases([once(101)], { shrink: [101] });
    bench.executor.keeps.get(101)?.(12);
    bench.reported({ epoch: 101, cursor: 0, claimed: 10, state: 'live' });
    bench.executor.progress(101, 8);
    bench.worker.flush();
    expect(bench.take('report').at(-1)).toMatchObject({ reports: [{ cursor: 8, claimed: 12 }] });
  });

  test('claims nothing beyond the end that is committed', () => {
    const bench = new WorkerBench().join();
    bench.leases([once(101)]);
    bench.reported({ epoch: 101, cursor: 0, claimed: 10, end: 13, state: 'live' });
    bench.executor.progress(101, 8);
    bench.worker.flush();
    expect(bench.take('report').at(-1)).toMatchObject({ reports: [{ cursor: 8, claimed: 13 }] });
  });

  test('goes back while it waits, is not split while it stops, and a late answer of the executor is ignored', () => {
    const bench = new WorkerBench({ slots: 1 }).join();
    const orders = [orderOf(101), orderOf(102)];
    bench.leases([...orders, orderOf(103)], { shrink: [103] });
    expect(bench.take('report').at(-1)?.reports).toMatchObject([{ epoch: 103, begun: 0, ending: 'release' }]);
    expect(bench.executor.take()).toEqual(['run 101 at 0']);
    bench.leases(orders, { shrink: [101] });
    bench.leases([orderOf(102)]);
    bench.executor.keeps.get(101)?.(50);
    expect(bench.take('keep')).toEqual([]);
    bench.executor.take();
    bench.executor.ended({ epoch: 101, ending: 'release' });
    bench.leases([orderOf(102)], { release: [102] });
    bench.leases([orderOf(102)], { shrink: [102] });
    expect(bench.executor.take()).toEqual(['run 102 at 0', 'release 102']);
  });
});

describe('a drain that the leader requests', () => {
  test('releases all tasks and starts none, and the session continues', () => {
    const bench = new WorkerBench().join();
    bench.leases([orderOf(101)]);
    bench.sent.length = 0;
    bench.leases([orderOf(101), orderOf(102)], { drain: true });
    expect(bench.executor.take()).toEqual(['run 101 at 0', 'release 101']);
    expect(bench.take('report').at(-1)?.reports).toMatchObject([{ epoch: 102, ending: 'release' }]);
    bench.turn();
    expect(bench.take('keep-alive')).toMatchObject([{ draining: true }]);
    bench.pass(2 * BEAT);
    expect(bench.take('keep-alive').map(({ draining }) => draining)).toContain(true);
  });

  test('ends with the answer to a keep-alive that reported it', () => {
    const bench = new WorkerBench().join();
    bench.turn();
    const before = bench.take('keep-alive').at(-1)?.sequence ?? 0;
    bench.leases([], { drain: true });
    // A push, and the answer to an earlier keep-alive: their leader may not know of the drain yet.
    bench.leases([], { drain: false });
    bench.leases([], { drain: false, sequence: before });
    bench.turn();
    expect(bench.take('keep-alive')).toMatchObject([{ draining: true }]);
    bench.leases([], { drain: false, sequence: before + 1 });
    bench.turn();
    expect(bench.take('keep-alive')).toMatchObject([{ draining: false }]);
    bench.leases([orderOf(130)], { appliedIndex: 130 });
    expect(bench.executor.take()).toEqual(['run 130 at 0']);
  });

  test('continues in the next session', () => {
    const bench = new WorkerBench().join();
    bench.leases([], { drain: true });
    bench.say({ type: 'ended', incarnation: 50 });
    bench.join();
    bench.turn();
    expect(bench.take('keep-alive').at(-1)).toMatchObject({ draining: true });
    bench.leases([orderOf(130)], { appliedIndex: 130 });
    expect(bench.executor.take()).toEqual([]);
  });
});
