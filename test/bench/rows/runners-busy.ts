/** A job on 1,000 runners whose points take 500 ms. The row fails if one of them loses its session. */
import { always, type Benchmark, type Session } from '../benchmark.ts';
import { RunnerFleet } from '../runner-fleet.ts';

const RUNNERS = 1_000;

async function open(dir: string): Promise<Session> {
  const fleet = await RunnerFleet.start(dir, RUNNERS);
  return { sample: async () => (await fleet.run()).seconds, close: () => fleet.close() };
}

export const benchmark: Benchmark = {
  title: '1,000 runners, 500 ms per point, 20 s at best',
  unit: 's',
  goal: ['at-most', 23],
  isLong: true,
  polaris: { name: 'Polaris', missing: always, open },
  peer: null,
};
