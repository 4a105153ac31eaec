/** A request for each row of a CSV file, and a CSV file with a field of each answer. */
import { always, type Benchmark, type Session } from '../benchmark.ts';
import { polarisRun, type Rows, secondsOf, sourceOf, writeRows } from '../call-sizes.ts';
import { startService } from '../http-calls.ts';

const CALLS = 20_000;
const DELAY_MS = 50;
const PARALLEL = '200';

async function session(
  dir: string,
  commandOf: (rows: Rows, url: string) => ReturnType<typeof polarisRun>,
): Promise<Session> {
  const service = await startService(DELAY_MS);
  const rate = async (rows: Rows) => rows.count / (await secondsOf(dir, rows, commandOf(rows, service.url)));
  // The first command after a build writes the code cache.
  await rate(writeRows(dir, 1));
  return { sample: () => rate(writeRows(dir, CALLS)), close: async () => service.close() };
}

export const benchmark: Benchmark = {
  title: '`polaris run http` of 20,000 rows with `-j 200`, against a server that responds in 50 ms',
  unit: 'calls/s',
  goal: ['at-least', 0.65],
  samples: 3,
  polaris: {
    name: 'Polaris',
    missing: always,
    open: (dir) =>
      session(dir, (rows, url) =>
        polarisRun(rows, 'http', `url=${url}/{row.id}`, 'result.score=score', '-j', PARALLEL),
      ),
  },
  peer: {
    name: 'a loop in Node.js',
    missing: always,
    open: (dir) => session(dir, (rows, url) => [process.execPath, sourceOf('requests.js'), rows.path, url, PARALLEL]),
  },
};
