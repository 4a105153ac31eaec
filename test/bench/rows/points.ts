/** Points that cost nothing, with default options: a crash repeats at most 100 of them per slot. */
import { always, type Benchmark } from '../benchmark.ts';
import { bullmq } from '../bullmq.ts';
import { startNoopCluster } from '../noop-jobs.ts';

const POINTS = 1_000_000;

export const benchmark: Benchmark = {
  title: 'A job that does nothing per point, on three nodes with one slot each',
  unit: 'points/s',
  goal: ['at-least', 10],
  polaris: {
    name: 'Polaris',
    missing: always,
    open: async (dir) => {
      const { run, close } = await startNoopCluster(dir);
      return { sample: async () => POINTS / (await run(1, POINTS)), close };
    },
  },
  peer: bullmq,
};
