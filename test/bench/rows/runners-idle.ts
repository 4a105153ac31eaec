/** What runners without work cost the leader. */
import { setTimeout as sleep } from 'node:timers/promises';
import { always, type Benchmark, type Session } from '../benchmark.ts';
import { RunnerFleet } from '../runner-fleet.ts';

const RUNNERS = 100;
/** Three claims of each runner. */
const SAMPLE_MS = 9_000;
/** The joins are over by then. */
const SETTLE_MS = 5_000;

async function open(dir: string): Promise<Session> {
  const fleet = await RunnerFleet.start(dir, RUNNERS);
  await sleep(SETTLE_MS);
  return {
    sample: async () => {
      const before = fleet.leaderCpuMs;
      await sleep(SAMPLE_MS);
      return (100 * (fleet.leaderCpuMs - before)) / SAMPLE_MS;
    },
    close: () => fleet.close(),
  };
}

export const benchmark: Benchmark = {
  title: 'CPU of the leader with 100 idle runners',
  unit: '% of a core',
  goal: ['at-most', 5],
  polaris: { name: 'Polaris', missing: always, open },
  peer: null,
};
