// @module-tag process
/**
 * A PostgreSQL server that crashes loses what it has not written to its disk, and so do the commits that did not wait
 * for that.
 */
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { startPostgres } from '../../../chaos/servers.ts';
import { connect } from '../../../jobs/sql/connection/connect.ts';
import { parseAddress } from '../../../jobs/sql/connection/read-address.ts';
import { must } from '../../../src/base/assert.ts';
import { needs } from '../../support/needs.ts';
import { startFront } from './faults-front.ts';
import { runLease } from './leases.ts';

const ROWS = 2_600;
/** In the last of 26 batches. Each of the first 16 waits for the disk, and later ones do not. */
const LOCKED_ROW = 2_550;

test('each row is changed once when the server crashes', needs('postgres'), async () => {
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
    const writerPid = async () =>
      (await query("SELECT pid FROM pg_stat_activity WHERE backend_type = 'walwriter'")).rows[0]?.['pid'];
    const writer = must(await writerPid(), 'the server has a process that writes its log');
    process.kill(Number(writer), 'SIGSTOP');
    const holder = await connect(parseAddress(server.url));
    onTestFinished(() => holder.close());
    await holder.begin({ lockMs: 60_000, statementMs: 60_000, idleMs: 60_000 });
    await holder.query(`SELECT 1 FROM rows_left WHERE id = ${LOCKED_ROW} FOR UPDATE`);
    const statement = 'UPDATE rows_left SET n = n + 1 WHERE id >= :start AND id < :end';
    const metadata = { url: server.url, table: 'rows_left', statement, batchRows: 100 };
    const lease = { job: 'crashed', end: ROWS + 1, metadata };
    // The first lease must not connect again, and repair the loss before it is seen.
    const front = await startFront(server.port);
    const url = server.url.replace(`:${server.port}/`, `:${front.port}/`);
    const working = runLease({ ...lease, start: 1, metadata: { ...metadata, url } });
    const waiting = "SELECT 1 FROM pg_stat_activity WHERE wait_event_type = 'Lock'";
    await expect.poll(async () => (await query(waiting)).count).toBeGreaterThan(0);
    front.stop();
    const { cursor } = await working;
    const before = await changed();
    // The server ends all its processes, and recovers from its disk.
    process.kill(Number(writer), 'SIGKILL');
    await expect.poll(async () => (await writerPid().catch(() => null)) ?? writer).not.toBe(writer);
    expect(await changed()).toBeLessThan(before);
    expect(await runLease({ ...lease, epoch: 2, start: cursor })).toMatchObject({ error: null, cursor: lease.end });
    expect((await query('SELECT n, count(*) AS found FROM rows_left GROUP BY n')).rows).toEqual([
      { n: '1', found: `${ROWS}` },
    ]);
  } finally {
    await server.stop();
    rmSync(dir, { recursive: true, force: true });
  }
});
