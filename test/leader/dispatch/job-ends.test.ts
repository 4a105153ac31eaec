/** How the sizes of tasks decide the end of a job, on workers with nine slots each that split no task. */
import { describe, expect, test } from 'vitest';
import { must } from '../../../src/base/assert.ts';
import type { Task } from '../../../src/state/model/views.ts';
import type { SpecChanges } from '../../state/fixtures.ts';
import { PlannerBench } from './planner-bench.ts';

interface Costs {
  /** Start-up time of a task, before its first point. */
  readonly startMs: number;
  /** Returns the time that all points of a task take. */
  readonly workMs: (task: Task) => number;
}

/**
 * The time of a job, and its number of tasks. No cursor moves before the end of its task, as while outputs are
 * gathered.
 */
function run(workers: readonly string[], job: SpecChanges & { readonly name: string }, { startMs, workMs }: Costs) {
  const bench = new PlannerBench([], []);
  for (const worker of workers) bench.join(worker, [job.name]);
  bench.pen.submit({ start: 0, ...job });
  const running: { readonly task: Task; readonly ms: number; readonly endsAt: number }[] = [];
  for (let taskCount = 0; ; taskCount++) {
    for (const epoch of bench.commit(bench.plan())) {
      const task = must(bench.pen.table.task(epoch ?? 0), 'no grant is empty');
      const ms = startMs + workMs(task);
      bench.rates.granted(task, bench.now);
      running.push({ task, ms, endsAt: bench.now + ms });
    }
    const next = running.sort((one, other) => one.endsAt - other.endsAt).shift();
    if (next === undefined) {
      expect(bench.pen.job().state).toBe('done');
      return { ms: bench.now, taskCount };
    }
    const { task, ms, endsAt } = next;
    bench.now = endsAt;
    bench.rates.worked(task, ms);
    bench.pen.complete(task.epoch);
    bench.rates.ended(task.job, task.worker, task.epoch, true, endsAt);
  }
}

describe.each([
  ['range', { name: 'exec', exposure: 'task', metadata: '{}' }],
  ['row', { name: 'exec', exposure: 'window', metadata: '{"perPoint":true}' }],
] as const)('with a program per %s', (_, job) => {
  test.each([
    [450, 90, 1.15],
    [9_000, 900, 1.3],
  ])('%i points of which the last %i are slow end in little more than the best time', (end, slowCount, ratioMax) => {
    const workMs = (task: Pick<Task, 'start' | 'end'>) =>
      5 * (task.end - task.start) + 995 * Math.max(0, task.end - Math.max(task.start, end - slowCount));
    const bestMs = workMs({ start: 0, end }) / 9;
    expect(run(['w1'], { ...job, end }, { startMs: 10, workMs }).ms).toBeLessThan(ratioMax * bestMs);
  });

  test('points that cost nothing take few tasks per slot', () => {
    expect(run(['w1'], { ...job, end: 1e6 }, { startMs: 300, workMs: () => 0 }).taskCount).toBeLessThan(12 * 9);
  });
});

test('programs that start slowly get no smaller tasks than other code', () => {
  const costs = { startMs: 8_000, workMs: ({ start, end }: Task) => 10 * (end - start) };
  const ofThreads = run(['w1'], { name: 'mail', exposure: 'window', end: 2_000 }, costs);
  expect(run(['w1'], { name: 'exec', exposure: 'task', end: 2_000 }, costs)).toEqual(ofThreads);
});

test.each([
  [1_000, 10, 1],
  [50, 200, 5],
  [50, 2_000, 28],
])('calls of %i ms in %i rounds end together, after at most %i tasks per worker', (callMs, rounds, tasksMax) => {
  const job = { name: 'http', end: 200 * rounds, options: { parallel: 200, commitEvery: 3_200 } };
  const workMs = ({ start, end, width = 1 }: Task) => callMs * Math.ceil((end - start) / width);
  const { ms, taskCount } = run(['w1', 'w2', 'w3'], job, { startMs: 40, workMs });
  expect(taskCount).toBeLessThanOrEqual(3 * tasksMax);
  expect(ms).toBeLessThan(1.03 * rounds * callMs);
});
