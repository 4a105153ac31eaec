/**
 * A fenced PostgreSQL table: one row per line, inserted in the transaction that moves the cursor.
 *
 * The table deliberately has no unique key, so that a duplicate effect would be visible.
 */

import { Pool } from 'pg';
import { SINK_REPLY_MS } from '../../src/base/limits.ts';
import { PostgresSink } from '../../src/jobtype/sinks/postgres.ts';
import { fencedPoints } from '../../src/jobtype/sinks/task.ts';
import type { FenceContents } from '../../src/jobtype/sinks/types.ts';
import type { AppendSink, AppendTask } from './sink.ts';

/** `postgres://USER@HOST:PORT/DB?table=NAME` */
export async function openTable(task: AppendTask, address: string): Promise<AppendSink> {
  const { pool, table, sink } = sinkAt(task.job, address);
  try {
    await PostgresSink.createTables(pool, `CREATE TABLE IF NOT EXISTS "${table}" (job text, point bigint, line text)`);
    const opened = await sink.open(task, task.epoch);
    return {
      points: fencedPoints(task, opened),
      append: opened.push,
      close: () => pool.end(),
    };
  } catch (thrown) {
    await pool.end();
    throw thrown;
  }
}

export async function inspectTable(job: string, address: string): Promise<FenceContents> {
  const { pool, sink } = sinkAt(job, address);
  return sink.contents().finally(() => pool.end());
}

/** The caller ends the pool. */
function sinkAt(job: string, address: string): { pool: Pool; table: string; sink: PostgresSink<string> } {
  const url = new URL(address);
  const table = url.searchParams.get('table');
  if (table === null || !/^[A-Za-z_][A-Za-z0-9_]{0,62}$/.test(table)) {
    throw new Error(`the sink ${address} is not postgres://USER@HOST:PORT/DB?table=NAME`);
  }
  url.search = '';
  const pool = new Pool({
    connectionString: url.href,
    max: 1,
    connectionTimeoutMillis: SINK_REPLY_MS,
    query_timeout: SINK_REPLY_MS,
  });
  const sink = new PostgresSink<string>({
    pool,
    job,
    effect: async (client, points) => {
      const text = `INSERT INTO "${table}" SELECT $1, * FROM unnest($2::bigint[], $3::text[])`;
      await client.query(text, [job, points.map(({ point }) => point), points.map(({ value }) => value)]);
    },
  });
  return { pool, table, sink };
}
