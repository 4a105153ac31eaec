/** A CSV file into a dataset, beside Polars, which reads the same file and writes a synced Arrow file. */
import { execFile } from 'node:child_process';
import { open, stat, writeFile } from 'node:fs/promises';
import { join } from 'node:path';
import { promisify } from 'node:util';
import polars from 'nodejs-polars';
import { always, type Benchmark, type Session, timed } from '../benchmark.ts';
import { startNodes } from '../nodes.ts';

const run = promisify(execFile);

const ROWS = 1_500_000;
const CITIES = ['Berlin', 'Köln', 'New York', 'San Francisco', 'Zürich', 'Osaka', '"Paris, FR"'];

/** Orders with numbers, booleans, dates and texts: 80 bytes each. */
async function writeOrders(path: string): Promise<number> {
  const lines = ['id,customer,city,amount,quantity,created_at,paid,note\n'];
  for (let id = 1; id <= ROWS; id++) {
    const created = new Date(1.6e12 + id * 37_000).toISOString();
    const amount = (((id * 7_919) % 100_003) / 100).toFixed(2);
    const note = id % 3 === 0 ? '' : 'ordered by phone';
    lines.push(
      `${id},customer-${(id * 31) % 99_991},${CITIES[id % 7]},${amount},${id % 97},${created},${id % 2 === 0},${note}\n`,
    );
  }
  await writeFile(path, lines.join(''));
  return (await stat(path)).size;
}

async function startPolaris(dir: string): Promise<Session> {
  const file = join(dir, 'orders.csv');
  const bytes = await writeOrders(file);
  const { cluster, url } = await startNodes(dir, 0, { count: 1 });
  const upload = () => run('curl', ['-sfT', file, '-H', 'content-type: text/csv', `${url}/v1/datasets/orders`]);
  // V8 compiles the reader meanwhile. The node then reads all further files as fast.
  await upload();
  return {
    sample: () => rateOf(bytes, upload),
    close: () => cluster.stop(),
  };
}

async function startPolars(dir: string): Promise<Session> {
  const file = join(dir, 'orders.csv');
  const bytes = await writeOrders(file);
  return {
    sample: () =>
      rateOf(bytes, async () => {
        const orders = polars.readCSV(file);
        if (orders.height !== ROWS) throw new Error(`Polars read ${orders.height} rows`);
        orders.writeIPC(join(dir, 'orders.arrow'));
        const written = await open(join(dir, 'orders.arrow'), 'r+');
        await written.datasync();
        await written.close();
      }),
    close: async () => undefined,
  };
}

/** MB/s. */
async function rateOf(bytes: number, read: () => Promise<unknown>): Promise<number> {
  return bytes / 1_000 / (await timed(read));
}

export const benchmark: Benchmark = {
  title: 'CSV of 130 MB into a dataset',
  unit: 'MB/s',
  goal: null,
  polaris: { name: 'Polaris', missing: always, open: startPolaris },
  peer: { name: 'Polars, into a synced file', missing: always, open: startPolars },
};
