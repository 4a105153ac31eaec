/**
 * A PostgreSQL server that crashes loses what it has not written to its disk, and so do the commits that did not wait for that.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { setTimeout as sleep } from 'node:timers/promises';
import { expect, test } from 'vitest';
import { postgresBinDir, startPostgres } from '../../../chaos/servers.ts';
import { parseAddress } from '../../../jobs/sql/connection/address.ts';
import { connect } from '../../../jobs/sql/connection/connect.ts';
import { must } from '../../../src/base/assert.ts';
import { runLease } from './leases.ts';

const ROWS = 1_000;
/** In the last of ten batches: the first five are on the disk, the others are not. */
const SLOW_ROW = 950;
const POLL_MS = 20;

test.skipIf(postgresBinDir() === null)('each row is changed once when the server crashes', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-sql-'));
  const server = await startPostgres(dir);
  /** A new connection each time, since a crash ends them all. */
  const query = async (text: string) => {
    const session = await connect(parseAddress(server.url));
    return session.query(text).finally(() => session.close());
  };
  const changed = async () => Number((await query('SELECT sum(n) AS changed FROM rows_left')).rows[0]?.['changed']);
  try {
    await query('CREATE TABLE rows_left (id int PRIMARY KEY, n int NOT NULL)');
    await query(`INSERT INTO rows_left SELECT i, 0 FROM generate_series(1, ${ROWS}) i`);
    const { rows } = await query("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'");
    const writer = Number(must(rows[0]?.['pid'], 'the server has a process that writes its log'));
    process.kill(writer, 'SIGSTOP');
    const isSlow = `CASE WHEN id = ${SLOW_ROW} THEN pg_sleep(0.3) IS NOT NULL ELSE true END`;
    const statement = `UPDATE rows_left SET n = n + 1 WHERE id >= :start AND id < :end AND ${isSlow}`;
    const lease = {
      job: 'crashed',
      end: ROWS + 1,
      metadata: { url: server.url, table: 'rows_left', statement, batchRows: 100 },
    };
    const working = runLease({ ...lease, start: 1 });
    const sleeping = "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'";
    while ((await query(sleeping)).count === 0) await sleep(POLL_MS);
    const before = await changed();
    // The server ends all its processes, and recovers from its disk.
    process.kill(writer, 'SIGKILL');
    let { cursor } = await working;
    let lost: number | null = null;
    for (let epoch = 2; cursor < lease.end; epoch++) {
      lost ??= await changed().then(
        (left) => before - left,
        () => null,
      );
      if (lost === null) await sleep(POLL_MS);
      else ({ cursor } = await runLease({ ...lease, epoch, start: cursor }));
    }
    expect(lost).toBeGreaterThan(0);
    expect((await query('SELECT n, count(*) AS found FROM rows_left GROUP BY n')).rows).toEqual([
      { n: '1', found: `${ROWS}` },
    ]);
  } finally {
    await server.stop();
    rmSync(dir, { recursive: true, force: true });
  }
});
