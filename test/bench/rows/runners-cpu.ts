/**
 * Whether the CPU time of the leader grows faster than the number of busy runners. Each has the same number of points.
 */
import { mkdtempSync } from 'node:fs';
import { join } from 'node:path';
import { always, type Benchmark, type Contender } from '../benchmark.ts';
import { RunnerFleet } from '../runner-fleet.ts';

function withRunners(count: number, name: string): Contender {
  // A cluster for each sample, since idle runners would disturb the other side.
  const sample = async (dir: string): Promise<number> => {
    const fleet = await RunnerFleet.start(mkdtempSync(join(dir, 'sample-')), count);
    try {
      return (await fleet.run()).leaderMsPerPoint;
    } finally {
      await fleet.close();
    }
  };
  return { name, missing: always, open: async (dir) => ({ sample: () => sample(dir), close: async () => {} }) };
}

export const benchmark: Benchmark = {
  title: 'CPU of the leader with 1,000 busy runners',
  unit: 'ms per point',
  goal: ['at-most', 1],
  isLong: true,
  polaris: withRunners(1_000, 'Polaris'),
  peer: withRunners(300, 'Polaris with 300 runners'),
};
