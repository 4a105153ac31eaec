/** The time from an append of one row until a follower has it, without other load. */
import { type Benchmark, median, timed } from '../benchmark.ts';
import { type Ends, polarisStreams, redisStreams } from '../stream-ends.ts';

const ROWS = 200;

async function latencyMs({ append, followed, end }: Ends): Promise<number> {
  const times: number[] = [];
  for (let row = 1; row <= ROWS; row++) {
    times.push(await timed(() => Promise.all([append(['a line']), followed(row)])));
  }
  await end();
  return median(times);
}

export const benchmark: Benchmark = {
  title: 'Time until a client receives an appended row, on three nodes',
  unit: 'ms',
  // Polaris answers when two nodes have the row on disk, and Redis when one has.
  goal: null,
  polaris: polarisStreams(latencyMs),
  peer: redisStreams(latencyMs),
};
