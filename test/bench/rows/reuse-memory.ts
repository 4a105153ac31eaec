/** The comparison spills to disk, and keeps nine bytes for each row. */
import { always, type Benchmark } from '../benchmark.ts';
import { reruns } from '../changed-rows.ts';

export const benchmark: Benchmark = {
  title: 'Peak memory of `--reuse` with 10 changed rows of 10,000,000',
  unit: 'MiB',
  goal: ['at-most', 512],
  isLong: true,
  polaris: {
    name: 'Polaris',
    missing: always,
    async open(dir) {
      const rerun = await reruns(dir, 10_000_000);
      return { sample: async () => (await rerun()).peakMib, close: async () => undefined };
    },
  },
  peer: null,
};
