/** The second command must not cost more than the cheapest first one. */
import { always, type Benchmark } from '../benchmark.ts';
import { freshRuns, reruns } from '../changed-rows.ts';

const ROWS = 1_000_000;

export const benchmark: Benchmark = {
  title: '`--reuse` with 10 changed rows of 1,000,000',
  unit: 'ms',
  goal: ['at-most', 1],
  polaris: {
    name: 'Polaris',
    missing: always,
    async open(dir) {
      const rerun = await reruns(dir, ROWS);
      return { sample: async () => (await rerun()).ms, close: async () => undefined };
    },
  },
  peer: freshRuns(ROWS),
};
