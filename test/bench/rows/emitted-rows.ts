/**
 * One row for each point, with default options: every 100 points are an output, which travels in the log entry that
 * commits them.
 */
import { always, type Benchmark, type Session } from '../benchmark.ts';
import { startNoopCluster } from '../noop-jobs.ts';

/**
 * Both jobs have the same length, so that the start of their job hosts and the warm-up of their nodes are spread over
 * as many points.
 */
const POINTS = 500_000;

async function open(dir: string, statement?: string): Promise<Session> {
  const { run, close } = await startNoopCluster(dir, statement);
  return { sample: async () => POINTS / (await run(1, POINTS)), close };
}

export const benchmark: Benchmark = {
  title: 'A job type that emits one row per point, with default options',
  unit: 'points/s',
  goal: ['at-least', 0.5],
  // A sample of each takes some seconds.
  polaris: { name: 'Polaris', missing: always, open: (dir) => open(dir, 'await task.emit({ point })') },
  peer: { name: 'no-op points', missing: always, open: (dir) => open(dir) },
};
