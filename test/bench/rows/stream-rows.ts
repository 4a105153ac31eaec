/** Rows through a stream: from the first append until a follower has the last row. */
import type { Benchmark } from '../benchmark.ts';
import { timed } from '../benchmark.ts';
import { type Ends, polarisStreams, redisStreams } from '../stream-ends.ts';

const ROWS = 200_000;
const ROWS_PER_APPEND = 1_000;
/** Appends of one producer that are under way. */
const PARALLEL = 8;
const LINES = Array.from(
  { length: ROWS_PER_APPEND },
  (_, at) => `a line of text as a program logs it, with the number ${at}`,
);

async function rowsPerSecond({ append, followed, end }: Ends): Promise<number> {
  let left = ROWS / ROWS_PER_APPEND;
  const produce = async (): Promise<void> => {
    while (left-- > 0) await append(LINES);
  };
  const ms = await timed(() => Promise.all([followed(ROWS), ...Array.from({ length: PARALLEL }, produce)]));
  await end();
  return (ROWS * 1_000) / ms;
}

export const benchmark: Benchmark = {
  title: 'Appending to a stream in batches of 1,000 while a client reads, on three nodes',
  unit: 'rows/s',
  goal: ['at-least', 1],
  polaris: polarisStreams(rowsPerSecond),
  peer: redisStreams(rowsPerSecond),
};
