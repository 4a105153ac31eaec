/**
 * Complete nodes in virtual time: how soon commands of the operator take effect, and how soon the last task of a job
 * continues after its worker is lost.
 */
import { describe, expect, test } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import type { Node } from '../../../src/node/core/node.ts';
import type { Done } from '../../../src/protocol/interfaces/node-api.ts';
import type { JobView } from '../../../src/state/model/views.ts';
import { jobId, type SpecChanges, specOf } from '../../state/fixtures.ts';
import { BusyExecutor } from './busy-executor.ts';
import { type Life, NodeCluster } from './node-cluster.ts';

const TTL = 4_000;
const SECOND = 1_000;

/** Three voters without tasks, and workers. */
class ClusterBench {
  readonly cluster = new NodeCluster('n1', 'n2', 'n3');
  readonly begun = new Map<number, number>();
  readonly workers: BusyExecutor[] = [];

  constructor(workers: readonly string[], { slots = 4, msPerPoint = 10 } = {}) {
    for (const id of ['n1', 'n2', 'n3']) this.cluster.start(id, { sessionTtlMs: TTL });
    this.cluster.awaitLeader();
    for (const id of workers) this.addWorker(id, { slots, msPerPoint });
    this.until(() => [...this.table.workers()].length === workers.length, 'all have joined');
  }

  addWorker(id: string, { slots = 4, msPerPoint = 10 } = {}): BusyExecutor {
    const executor = new BusyExecutor(this.cluster.time, msPerPoint, this.begun);
    this.cluster.start(id, { slots, sessionTtlMs: TTL }, executor);
    this.workers.push(executor);
    return executor;
  }

  get leader(): Life {
    return this.cluster.awaitLeader();
  }

  get table() {
    return must(this.leader.node.replica, 'a leader is a replica').table;
  }

  job(number = 1): JobView {
    return must(this.table.job(jobId(number)), 'it was submitted');
  }

  /** Sends a request to the leader and waits for its answer. */
  ask(say: (node: Node, done: Done<unknown>) => void): void {
    let answer: boolean | null = null;
    say(this.leader.node, (result) => {
      answer = result.ok;
    });
    this.until(() => answer !== null, 'it is answered');
    expect(answer).toBe(true);
  }

  submit(changes: SpecChanges): void {
    this.ask((node, done) => node.api.submit(specOf(changes), done));
  }

  until(isSo: () => boolean, what: string): number {
    const from = this.cluster.time.now();
    this.cluster.until(isSo, what);
    return this.cluster.time.now() - from;
  }

  get running(): number {
    return this.workers.reduce((sum, worker) => sum + worker.running, 0);
  }
}

describe('within a second', () => {
  const LARGE = { end: 1e9, options: { taskSize: 100_000 } };

  test('a pause stops every task, and a resume starts the same number', () => {
    const bench = new ClusterBench(['w1', 'w2']);
    bench.submit(LARGE);
    bench.until(() => bench.running === 8, 'all slots work');
    bench.ask((node, done) => node.api.change({ kind: 'control-job', id: jobId(1), action: 'pause' }, done));
    expect(bench.until(() => bench.running === 0, 'nothing runs')).toBeLessThan(SECOND);
    bench.ask((node, done) => node.api.change({ kind: 'control-job', id: jobId(1), action: 'resume' }, done));
    expect(bench.until(() => bench.running === 8, 'all slots work again')).toBeLessThan(SECOND);
  });

  test('a cancel stops every task', () => {
    const bench = new ClusterBench(['w1', 'w2']);
    bench.submit(LARGE);
    bench.until(() => bench.running === 8, 'all slots work');
    bench.ask((node, done) => node.api.change({ kind: 'control-job', id: jobId(1), action: 'cancel' }, done));
    expect(bench.until(() => bench.running === 0, 'nothing runs')).toBeLessThan(SECOND);
  });

  test('a new concurrency limit is reached, lower or higher', () => {
    const bench = new ClusterBench(['w1', 'w2']);
    bench.submit(LARGE);
    bench.until(() => bench.running === 8, 'all slots work');
    bench.ask((node, done) => node.api.change({ kind: 'set-job', id: jobId(1), changes: { maxConcurrency: 3 } }, done));
    expect(bench.until(() => bench.running === 3, 'three tasks run')).toBeLessThan(SECOND);
    bench.cluster.time.pass(5 * SECOND);
    expect(bench.running).toBe(3);
    bench.ask((node, done) => node.api.change({ kind: 'set-job', id: jobId(1), changes: { maxConcurrency: 6 } }, done));
    expect(bench.until(() => bench.running === 6, 'six tasks run')).toBeLessThan(SECOND);
  });

  test('a new rate is reached', () => {
    const bench = new ClusterBench(['w1', 'w2']);
    bench.submit(LARGE);
    bench.until(() => bench.running === 8, 'all slots work');
    bench.ask((node, done) =>
      node.api.change({ kind: 'set-job', id: jobId(1), changes: { pointsPerSecond: 50 } }, done),
    );
    bench.cluster.time.pass(SECOND);
    const before = bench.begun.size;
    bench.cluster.time.pass(10 * SECOND);
    const begun = bench.begun.size - before;
    // Points granted in the first second may run in the next one.
    expect(begun).toBeLessThanOrEqual(50 * 11);
    expect(begun).toBeGreaterThan(50 * 8);
  });

  test('a job with a higher priority gets the next slots', () => {
    const bench = new ClusterBench(['w1', 'w2']);
    bench.submit({ end: 1e9, options: { taskSize: 20 } });
    bench.submit({ ...LARGE, id: jobId(2) });
    bench.until(() => bench.job(2).tasks.length === 4, 'they share');
    bench.ask((node, done) => node.api.change({ kind: 'set-job', id: jobId(2), changes: { priority: 1 } }, done));
    expect(bench.until(() => bench.job(2).tasks.length === 8, 'it has all slots')).toBeLessThan(SECOND);
  });

  test('every grant uses the new priority; running tasks of the default size end first, after about five seconds', () => {
    const bench = new ClusterBench(['w1', 'w2'], { slots: 1 });
    bench.submit({ end: 1e9 });
    bench.submit({ end: 1e9, id: jobId(2) });
    const isLarge = () => bench.job().tasks.some(({ start, end }) => end - start >= 400);
    bench.until(isLarge, 'its tasks have grown to some five seconds');
    const from = bench.cluster.time.now();
    bench.ask((node, done) => node.api.change({ kind: 'set-job', id: jobId(2), changes: { priority: 1 } }, done));
    bench.cluster.time.pass(SECOND);
    const { frontier, tasks } = bench.job();
    expect(tasks).not.toEqual([]);
    bench.until(() => bench.job().tasks.length === 0, 'what ran has ended');
    expect(bench.cluster.time.now() - from).toBeLessThan(6 * SECOND);
    bench.cluster.time.pass(2 * SECOND);
    // Nothing new was granted, and nothing was returned.
    expect(bench.job()).toMatchObject({ frontier, coveredPoints: frontier, tasks: [], returned: [] });
    expect(bench.job(2).tasks).toHaveLength(2);
  });

  test('a drained worker has no tasks, others continue them, and it stays a member', () => {
    const bench = new ClusterBench(['w1', 'w2']);
    bench.submit({ ...LARGE, options: { taskSize: 100_000, maxConcurrency: 4 } });
    bench.until(() => bench.running === 4, 'it works');
    const asked = bench.cluster.time.now();
    bench.ask((node, done) => node.api.drainWorker('w1', true, done));
    bench.until(() => bench.workers[0]?.running === 0 && bench.workers[1]?.running === 4, 'the other one works');
    expect(bench.cluster.time.now() - asked).toBeLessThan(SECOND);
    bench.cluster.time.pass(2 * TTL);
    expect(bench.leader.node.api.workers()).toMatchObject([
      { id: 'w1', busy: 0, draining: true },
      { id: 'w2', busy: 4, draining: false },
    ]);
    bench.ask((node, done) => node.api.drainWorker('w1', false, done));
    bench.ask((node, done) =>
      node.api.change({ kind: 'set-job', id: jobId(1), changes: { maxConcurrency: null } }, done),
    );
    expect(bench.until(() => bench.running === 8, 'both work')).toBeLessThan(SECOND);
  });
});

describe('the last task', () => {
  test('continues on another worker within a TTL and 250 ms after the crash of its worker', () => {
    const bench = new ClusterBench(['w1', 'w2', 'w3'], { slots: 1 });
    bench.submit({ end: 10_000, options: { taskSize: 10_000, maxConcurrency: 1 } });
    bench.until(() => bench.job().coveredPoints > 500, 'it is under way');
    const holder = must(bench.job().tasks[0], 'it is the last one').worker;
    bench.cluster.kill(holder);
    const isElsewhere = () => bench.job().tasks.some(({ worker }) => worker !== holder);
    expect(bench.until(isElsewhere, 'another works on it')).toBeLessThanOrEqual(TTL + 250);
  });

  test('is split among idle workers without starting a point twice, so the job ends sooner', () => {
    const bench = new ClusterBench(['w1', 'w2', 'w3', 'w4'], { slots: 1 });
    bench.submit({ end: 2_000, options: { taskSize: 2_000 } });
    // On one worker it would take twenty seconds.
    expect(bench.until(() => bench.job().state === 'done', 'it is done')).toBeLessThan(9 * SECOND);
    expect(bench.begun.size).toBe(2_000);
    expect(Math.max(...bench.begun.values())).toBe(1);
    expect(bench.job().reexecutedPoints).toBe(0);
  });

  test('is taken from a worker that is much slower than the others', () => {
    const bench = new ClusterBench(['w1', 'w2', 'w3'], { slots: 1, msPerPoint: 1 });
    bench.addWorker('slow', { slots: 1, msPerPoint: 1_000 });
    bench.submit({ end: 4_000, options: { taskSize: 1_000 } });
    bench.until(() => bench.job().state === 'done', 'it is done');
    expect(Math.max(...bench.begun.values())).toBe(1);
  });
});

test('a job is completed after a worker and then the leader have crashed', () => {
  const bench = new ClusterBench(['w1', 'w2'], { slots: 2 });
  bench.submit({ end: 2_000, options: { taskSize: 250, commitEvery: 10 } });
  bench.until(() => bench.job().coveredPoints > 200, 'it is under way');
  bench.cluster.kill('w1');
  bench.cluster.time.pass(SECOND);
  bench.cluster.kill(bench.leader.node.id);
  bench.until(() => bench.job().state === 'done', 'it is done');
  const again = [...bench.begun.values()].reduce((sum, times) => sum + times - 1, 0);
  expect(bench.begun.size).toBe(2_000);
  // Two slots of one lost worker.
  expect(again).toBeLessThanOrEqual(2 * 10);
});

test('a schedule submits its job on time across leader changes', () => {
  const bench = new ClusterBench(['w1']);
  const { id: _id, ...spec } = specOf({ end: 10 });
  const every = { key: 'k', cron: '*/10 * * * * *', timeZone: 'UTC', spec };
  bench.ask((node, done) => node.api.putSchedule(every, done));
  bench.until(() => [...bench.table.jobs()].length === 1, 'the first one came');
  bench.cluster.kill(bench.leader.node.id);
  const isNext = () => [...bench.table.jobs()].length === 2;
  expect(bench.until(isNext, 'the next one came')).toBeLessThan(10.2 * SECOND);
  bench.until(() => [...bench.table.jobs()].every((job) => job.state === 'done'), 'both are done');
});

test('a completion notice is delivered even if the leader crashes while it is sent', () => {
  const bench = new ClusterBench(['w1']);
  bench.submit({ end: 10, options: { onDone: 'http://crm/done' } });
  const first = bench.leader;
  bench.until(() => first.fakes.hooks.asked.length === 1, 'a notice was sent');
  const said = first.fakes.hooks.asked[0]?.request;
  bench.cluster.kill(first.node.id);
  const next = bench.leader;
  bench.until(() => next.fakes.hooks.asked.length === 1, 'the notice was sent again');
  expect(next.fakes.hooks.asked[0]?.request).toEqual(said);
  next.fakes.hooks.reply({ kind: 'answered', status: 200, text: '' });
  bench.until(() => bench.job().untold.length === 0, 'it is struck off');
});
