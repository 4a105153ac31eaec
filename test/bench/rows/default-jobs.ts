/** What it costs that the same points come in many jobs. */
import { always, type Benchmark, type Contender } from '../benchmark.ts';
import { startNoopCluster } from '../noop-jobs.ts';

const POINTS = 300_000;

function inJobsOf(name: string, points: number): Contender {
  return {
    name,
    missing: always,
    open: async (dir) => {
      const { run, close } = await startNoopCluster(dir);
      return { sample: async () => POINTS / (await run(POINTS / points, points)), close };
    },
  };
}

export const benchmark: Benchmark = {
  title: 'Jobs of 1,000 no-op points with default options, three nodes with one slot each',
  unit: 'points/s',
  goal: ['at-least', 0.7],
  polaris: inJobsOf('Polaris', 1_000),
  peer: inJobsOf('one job', POINTS),
};
