/** A column of a PostgreSQL table, beside one statement that locks all rows until its end. */
import type { Benchmark, Session } from '../benchmark.ts';
import { missing, startBackfill, startUsers, TITLE, UPDATE } from '../users-table.ts';

async function startUpdate(): Promise<Session> {
  const users = await startUsers();
  const update = async () => void (await users.client.query(UPDATE));
  return { sample: () => users.measure(update), close: () => users.stop() };
}

export const benchmark: Benchmark = {
  title: TITLE,
  unit: 'rows/s',
  goal: ['at-least', 0.9],
  isLong: true,
  polaris: { name: 'Polaris', missing, open: startBackfill },
  peer: { name: 'one `UPDATE`', missing, open: startUpdate },
};
