/** Jobs that require labels of their workers. */
import { expect, test } from 'vitest';
import { jobId } from '../../state/fixtures.ts';
import { LeaderBench } from '../leader-bench.ts';
import { PlannerBench } from './planner-bench.ts';

test('a worker without the labels of a job gets the next job instead', () => {
  const bench = new PlannerBench([], []);
  bench.pen.apply({ kind: 'set-protocol', protocol: 4 });
  bench.join('plain');
  bench.join('strong', undefined, ['gpu=a100']);
  bench.pen.submit({ id: jobId(1), end: 1e6, options: { requires: 'gpu', priority: 5, maxConcurrency: 1 } });
  bench.pen.submit({ id: jobId(2), end: 1e6, options: { maxConcurrency: 1 } });
  const planned = bench.plan().map(({ worker, job }) => `${worker} ${job === jobId(1) ? 'renders' : 'mails'}`);
  expect(planned.sort()).toEqual(['plain mails', 'strong renders']);
});

test('a worker that joins a new cluster keeps its labels, though the protocol version is raised only then', () => {
  const bench = new LeaderBench();
  const leader = bench.lead();
  const join = {
    type: 'join',
    nonce: 1,
    instanceId: 'i',
    address: 'here:1',
    slots: 1,
    offers: [],
    labels: ['gpu'],
  } as const;
  leader.message('w1', join);
  expect(bench.run()).toEqual([]);
  bench.pen.apply({ kind: 'set-protocol', protocol: 4 });
  leader.message('w1', join);
  expect(bench.run()).toEqual(['worker-join']);
  expect(bench.pen.table.worker('w1')?.labels).toEqual(['gpu']);
});

test('where an older member is left, a worker joins without its labels', () => {
  const bench = new LeaderBench();
  const leader = bench.lead();
  bench.pass(5_000);
  const join = {
    type: 'join',
    nonce: 1,
    instanceId: 'i',
    address: 'here:1',
    slots: 1,
    offers: [],
    labels: ['gpu'],
  } as const;
  leader.message('w1', join);
  expect(bench.run()).toEqual(['worker-join']);
  expect(bench.pen.table.worker('w1')?.labels).toEqual([]);
});
