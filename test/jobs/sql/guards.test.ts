// @module-tag process
/**
 * Guards beside real replicas: a job waits when it should, and says why.
 */

import { spawn } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { beforeAll, expect, onTestFinished, test } from 'vitest';
import { takePorts } from '../../../chaos/ports.ts';
import { type Primary, type Replica, runSql, startReplica } from '../../../chaos/replicas.ts';
import type { PostgresServer } from '../../../chaos/servers.ts';
import { parseAddress } from '../../../jobs/sql/connection/read-address.ts';
import type { GuardMetadata } from '../../../jobs/sql/guards/fields.ts';
import { Guards, readGuards } from '../../../jobs/sql/guards/guards.ts';
import { SERVERS_OF_TIER, startServer } from '../../support/databases.ts';
import { describeEach } from '../../support/needs.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { attempt, firstValue, open } from './connections.ts';

describeEach(SERVERS_OF_TIER, (entry) => {
  const isPostgres = entry.kind === 'postgres';
  const onPostgres = isPostgres ? test : () => {};
  const onMysql = isPostgres ? () => {} : test;
  let primary: Primary;
  let replica: Replica;

  beforeAll(async () => {
    const dir = mkdtempSync(join(tmpdir(), 'polaris-guards-'));
    primary = await startServer(entry, dir, isPostgres ? ['wal_retrieve_retry_interval=100'] : ['--log-bin']);
    await runSql(primary, 'CREATE TABLE t (n int)');
    replica = await startReplica(dir, primary);
    return async () => {
      await replica.stop();
      await primary.stop();
      rmSync(dir, { recursive: true, force: true });
    };
  });

  const guardsOf = (fields: GuardMetadata, table = 't') =>
    new Guards(readGuards({ ...fields, table }, parseAddress(primary.url)));
  const reason = async (fields: GuardMetadata, table?: string): Promise<string> => {
    const [session, guards] = [await open(primary.url), guardsOf(fields, table)];
    try {
      return (await guards.holds(session))?.reason ?? 'runs';
    } finally {
      guards.close();
      session.close();
    }
  };
  const write = () => runSql(primary, 'INSERT INTO t VALUES (1)');
  const listed = (lagMax = 0) => reason({ lagMax, replicas: [replica.url] });

  test('of several hosts the writable one is used, unless the URL wants another', async () => {
    const url = primary.url.replace('@', `@127.0.0.1:${replica.port},`);
    const portOf = async (text: string) =>
      Number(await firstValue(await open(text), isPostgres ? 'SHOW port' : 'SELECT @@port'));
    expect(await portOf(url)).toBe(primary.port);
    expect(await attempt(url.replace(`${primary.port}`, `${replica.port}`))).toMatch(/^outage: .*is read-only/);
    if (!isPostgres) return;
    expect(await portOf(`${url}?target_session_attrs=any`)).toBe(replica.port);
    expect(await portOf(`${url}?target_session_attrs=primary`)).toBe(primary.port);
    expect(await portOf(`${primary.url}?target_session_attrs=prefer-standby`)).toBe(primary.port);
    expect(await attempt(`${primary.url}?target_session_attrs=standby`)).toMatch(/^outage: .*no standby/);
  });

  test('a replica that is cut off holds the job, and one of an idle primary does not', async () => {
    await write();
    await expect.poll(listed).toBe('runs');
    await replica.cutOff();
    expect(await listed(0.1)).toContain('does not replicate any more');
    await replica.reconnect();
    await expect.poll(listed).toBe('runs');
  });

  test('a listed server that is down or no replica holds the job', async () => {
    const [down] = await takePorts(1);
    expect(await reason({ lagMax: 0, replicas: [primary.url] })).toContain('take it out of "replicas"');
    const replicas = [primary.url.replace(`${primary.port}`, `${down}`)];
    expect(await reason({ lagMax: 0, replicas })).toMatch(/^lagMax cannot measure .*ECONNREFUSED/);
  });

  test('a field that is wrong is refused at the submit, and holds a job that runs', async () => {
    const session = await open(primary.url);
    for (const [fields, why] of [
      [{ window: 'nights' }, 'write a time of day'],
      [{ lagMax: 1, replicas: ['mysql://db'] }, 'replicas[0]: url has no database'],
      [{ waitWhile: 'SELECT missing FROM t' }, 'missing'],
      [{ waitWhile: 'DELETE FROM t' }, 'syntax'],
    ] as const) {
      await expect(guardsOf(fields).checkRights(session)).rejects.toThrow(why);
      expect(await reason(fields)).toContain(why);
    }
  });

  test('a query holds the job while it is true, or gives no clear answer, and it cannot write', async () => {
    const during = (waitWhile: string) => reason({ waitWhile });
    await guardsOf({ waitWhile: 'SELECT 1 > 2;' }).checkRights(await open(primary.url));
    for (const text of ['SELECT 1 > 2;', 'SELECT 0.0 -- why?', 'SELECT 1 FROM t WHERE n < 0']) {
      expect(await during(text)).toBe('runs');
    }
    expect(await during('SELECT 2 > 1')).toMatch(/^waitWhile is (true|1)$/);
    expect(await during('SELECT 17')).toBe('waitWhile is 17');
    expect(await during('SELECT NULL')).toContain('cannot measure: the query returns NULL');
    expect(await during('SELECT 0 UNION SELECT 1')).toContain('at most one row');
    await runSql(
      primary,
      isPostgres
        ? "CREATE FUNCTION writes() RETURNS int LANGUAGE sql AS 'INSERT INTO t VALUES (1) RETURNING 0'"
        : 'CREATE FUNCTION writes() RETURNS int DETERMINISTIC BEGIN INSERT INTO t VALUES (1); RETURN 0; END',
    );
    expect(await during('SELECT writes()')).toMatch(/^waitWhile cannot measure: .*read.only/i);
  });

  onPostgres('a standby whose replay is paused holds the job once it lags too much', async () => {
    await write();
    await replica.catchUp();
    await runSql(replica, 'SELECT pg_wal_replay_pause()');
    await expect
      .poll(() => runSql(replica, 'SELECT pg_get_wal_replay_pause_state() AS state'))
      .toEqual([{ state: 'paused' }]);
    await write();
    expect(await listed(0)).toMatch(/lags \d+ s, and lagMax is 0; its replay is paused/);
    expect(await reason({ lagMax: 0 })).toMatch(/^a replica lags \d+ s/);
    expect([await listed(3_600), await reason({ lagMax: 3_600 })]).toEqual(['runs', 'runs']);
    await runSql(replica, 'SELECT pg_wal_replay_resume()');
    await expect.poll(() => reason({ lagMax: 0 })).toBe('runs');
  });

  onPostgres('an archiver is no replica, and a slot that nothing reads is one that is cut off', async () => {
    await runSql(primary, "SELECT pg_create_physical_replication_slot('archive', true)");
    expect(await reason({ lagMax: 60 })).toContain('the replica of the slot archive is not connected');
    const args = ['-d', primary.url, '-D', testDirectory(), '--slot=archive', '--synchronous', '--no-loop'];
    const archiver = spawn(join((primary as PostgresServer).binDir, 'pg_receivewal'), args, { stdio: 'ignore' });
    const exited = once(archiver, 'exit');
    onTestFinished(async () => {
      archiver.kill('SIGKILL');
      await exited;
    });
    const lagging = "SELECT 1 FROM pg_stat_replication WHERE application_name = 'pg_receivewal' AND replay_lag > '0'";
    await expect.poll(() => write().then(() => runSql(primary, lagging))).toHaveLength(1);
    await expect.poll(() => reason({ lagMax: 0 })).toBe('runs');
  });

  onPostgres('the vacuum of a partition holds the job, and that of another table does not', async () => {
    await runSql(
      primary,
      `CREATE TABLE "Parts" (id int) PARTITION BY RANGE (id); CREATE TABLE part PARTITION OF "Parts" DEFAULT;
       INSERT INTO part SELECT generate_series(1, 100000)`,
    );
    const cleaner = await open(primary.url, { session: { vacuum_cost_delay: 100, vacuum_cost_limit: 1 } });
    const cleaning = cleaner.query('VACUUM part').catch(() => {});
    await expect.poll(() => reason({ waitForVacuum: true }, 'Parts')).toMatch(/^part is being vacuumed/);
    expect(await reason({ waitForVacuum: true }, 'T')).toBe('runs');
    expect(await reason({ waitForVacuum: true }, 'none')).toContain('cannot measure: there is no table none');
    cleaner.close();
    await cleaning;
  });

  onPostgres('statements of the job do not count as load, whatever its application is called', async () => {
    const own = await open(`${primary.url}?application_name=shop`);
    const sleeping = own.query('SELECT pg_sleep(60)').catch(() => {});
    await expect
      .poll(() => runSql(primary, "SELECT 1 FROM pg_stat_activity WHERE wait_event = 'PgSleep'"))
      .toHaveLength(1);
    expect(await reason({ activeMax: 0 })).toBe('runs');
    own.close();
    await sleeping;
  });

  onMysql('a stopped thread or a delay holds the job, and a stopped channel from elsewhere does not', async () => {
    const isMaria = entry.kind === 'mariadb';
    const [down] = await takePorts(1);
    await runSql(
      replica,
      isMaria
        ? `CHANGE MASTER 'a' TO MASTER_HOST = '127.0.0.1', MASTER_PORT = ${down}`
        : `CHANGE REPLICATION SOURCE TO SOURCE_HOST = '127.0.0.1', SOURCE_PORT = ${down} FOR CHANNEL 'a'`,
    );
    await expect.poll(listed).toBe('runs');
    const own = isMaria ? '' : "FOR CHANNEL ''";
    await runSql(replica, `STOP REPLICA SQL_THREAD ${own}`);
    expect(await listed(3_600)).toContain('its SQL thread is not running');
    await runSql(replica, `STOP REPLICA ${own}`);
    await runSql(
      replica,
      isMaria ? 'CHANGE MASTER TO MASTER_DELAY = 600' : `CHANGE REPLICATION SOURCE TO SOURCE_DELAY = 600 ${own}`,
    );
    await runSql(replica, `START REPLICA ${own}`);
    await write();
    await expect.poll(listed).toMatch(/lags \d+ s, and lagMax is 0/);
    expect(await listed(3_600)).toBe('runs');
  });
});
