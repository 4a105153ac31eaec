/** Changed rows cost no more because they lie apart. */
import { always, type Benchmark } from '../benchmark.ts';
import { freshRuns, reruns } from '../changed-rows.ts';

const [ROWS, CHANGED_ROWS] = [200_000, 10_000];

export const benchmark: Benchmark = {
  title: '`--reuse` with every 20th of 200,000 rows changed',
  unit: 'ms',
  goal: ['at-most', 1.43],
  samples: 3,
  polaris: {
    name: 'Polaris',
    missing: always,
    async open(dir) {
      const rerun = await reruns(dir, ROWS, CHANGED_ROWS);
      return { sample: async () => (await rerun()).ms, close: async () => undefined };
    },
  },
  peer: freshRuns(ROWS),
};
