/** The grants of a job with `parallel`. */
import { expect, test } from 'vitest';
import { CODE_OFFER, codeTraitsOf } from '../../../src/state/model/job-code.ts';
import { handleOf, specOf } from '../../state/fixtures.ts';
import { PlannerBench } from './planner-bench.ts';

const WORKERS = ['w1', 'w2', 'w3'];

test('a job type without widths has so many tasks, those in flight included, and few points are spread over them', () => {
  const bench = new PlannerBench(WORKERS, [{ start: 0, end: 3, options: { parallel: 2 } }]);
  const planned = bench.plan();
  expect(planned.map(({ size, width }) => [size, width])).toEqual([
    [1, undefined],
    [1, undefined],
  ]);
  expect(bench.plan()).toEqual([]);
  bench.commit(planned);
  expect(bench.plan()).toEqual([]);
  bench.set({ parallel: 3 });
  expect(bench.plan()).toHaveLength(1);
});

test('tasks of chunks end at their edges, and maxConcurrency makes them wider', () => {
  const bench = new PlannerBench([], []);
  for (const worker of WORKERS) bench.join(worker, ['http']);
  const options = { parallel: 9, maxConcurrency: 2, commitEvery: 1_000 };
  bench.pen.submit({ name: 'http', start: 0, end: 1e6, metadata: '{"chunk":7}', options });
  expect(bench.plan().map(({ size, width }) => [size % 7, width])).toEqual([
    [0, 5],
    [0, 4],
  ]);
});

test('the tasks of a backfill with a service have whole chunks', () => {
  const bench = new PlannerBench([], []);
  bench.join('w1', ['sql']);
  const metadata = '{"select":"","http":{"chunk":256}}';
  bench.pen.submit({ name: 'sql', start: 0, end: 1e6, metadata, options: { parallel: 2 } });
  expect(bench.plan().map(({ size }) => size)).toEqual([256, 256]);
});

function functionJob(metadata: string, parallel: number | null) {
  const bench = new PlannerBench([], []);
  bench.join('w1', [CODE_OFFER.name]);
  const traits = codeTraitsOf({ exposure: 'window', overseen: false });
  const code = { handle: handleOf(1), version: 'c'.repeat(64), kind: 'function', label: 'f.ts', traits } as const;
  const spec = specOf({ name: './f.ts', start: 0, end: 1e6, metadata, code, options: { parallel, commitEvery: 1e4 } });
  bench.pen.apply({ kind: 'submit-job', stamp: null, codeStamp: 1, spec });
  return bench.plan();
}

test('a function takes all free slots before a task gets a second call', () => {
  expect(functionJob('{}', 4).map(({ width }) => width)).toEqual([1, 1, 1, 1]);
  expect(functionJob('{}', 11).map(({ width }) => width)).toEqual([2, 2, 1, 1, 1, 1, 1, 1, 1]);
});

test('the first tasks of a function have whole chunks', () => {
  expect(functionJob('{"chunk":500}', null).map(({ size }) => size)).toEqual(Array(9).fill(500));
});
