/** One row for each point, with default options: every 100 points are an output, which is on a majority before they are committed. */
import { always, type Benchmark, type Session } from '../benchmark.ts';
import { startNoopCluster } from '../noop-jobs.ts';

async function open(dir: string, points: number, statement?: string): Promise<Session> {
  const { run, close } = await startNoopCluster(dir, statement);
  return { sample: async () => points / (await run(1, points)), close };
}

export const benchmark: Benchmark = {
  title: 'A job type that emits one row per point, with default options',
  unit: 'points/s',
  goal: ['at-least', 0.5],
  // A sample of each takes some seconds.
  polaris: { name: 'Polaris', missing: always, open: (dir) => open(dir, 50_000, 'await task.emit({ point })') },
  peer: { name: 'no-op points', missing: always, open: (dir) => open(dir, 500_000) },
};
