/** A repeated query over ten million rows, beside the same engine in the process of the benchmark. */
import { DuckDBInstance } from '@duckdb/node-api';
import { always, type Benchmark, median, type Session, timed } from '../benchmark.ts';
import { REGIONS, ROWS, SQL, startWithTrades } from '../trades.ts';

/** One query is too short for a sample. */
const QUERIES = 21;

async function repeated(ask: () => Promise<void>): Promise<number> {
  const times: number[] = [];
  for (let count = 0; count < QUERIES; count++) times.push(await timed(ask));
  return median(times);
}

async function startPolaris(dir: string): Promise<Session> {
  const { ask, close } = await startWithTrades(dir);
  return { sample: () => repeated(ask), close };
}

async function startEngine(): Promise<Session> {
  const instance = await DuckDBInstance.create(':memory:');
  const connection = await instance.connect();
  const columns = `CAST(i % ${REGIONS} AS INTEGER) AS region, CAST(i * 7919 % 10007 AS DOUBLE) / 10 AS amount`;
  await connection.run(`CREATE TABLE trades AS SELECT ${columns} FROM range(${ROWS}) r(i)`);
  const ask = async (): Promise<void> => {
    const rows = (await connection.runAndReadAll(SQL)).getRows();
    if (rows.length !== REGIONS) throw new Error(`the answer has ${rows.length} rows`);
  };
  return { sample: () => repeated(ask), close: async () => instance.closeSync() };
}

export const benchmark: Benchmark = {
  title: 'A repeated GROUP BY over 10,000,000 rows',
  unit: 'ms',
  goal: ['at-most', 1.3],
  polaris: { name: 'Polaris', missing: always, open: startPolaris },
  peer: { name: 'DuckDB, called directly', missing: always, open: startEngine },
};
