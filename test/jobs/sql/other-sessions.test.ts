/**
 * A backfill gives the result of its whole statement, while another session reloads, rewrites and locks the tables that
 * it uses.
 */

import { createConnection } from 'mysql2/promise';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import type { Session } from '../../../jobs/sql/connection/session.ts';
import { transaction } from '../../../jobs/sql/fence/task-progress.ts';
import { HotRow } from '../../../jobs/sql/hot-rows.ts';
import type { SqlMetadata } from '../../../jobs/sql/settings.ts';
import { waitReason } from '../../../src/base/errors.ts';
import { type Database, SERVERS, takeDatabase } from '../../support/databases.ts';
import { describeEach } from '../../support/needs.ts';
import { planLease, runLease } from './leases.ts';

const RANGE = 'u.id >= :start AND u.id < :end';
const USERS = 6;
const HOT = 4;
const LIMITS = { lockMs: 60_000, statementMs: 60_000, idleMs: 600_000 };
const fill = (table: string) => `INSERT INTO ${table} VALUES (0, 100), (1, 101)`;

let jobs = 0;

describeEach(SERVERS, (server) => {
  const isPostgres = server.name.startsWith('PostgreSQL');
  let db: Database;
  const column = async (text: string) => (await db.query(text)).map((row) => Number(Object.values(row)[0]));

  async function connect(): Promise<Session> {
    const session = await db.session();
    onTestFinished(() => session.close());
    return session;
  }

  /** A job that waits for busy rows goes on with another lease. */
  async function backfill(fields: Partial<SqlMetadata>): Promise<void> {
    const lease = { ...(await planLease({ url: db.url, table: 'users', ...fields })), job: `job-${jobs++}` };
    let worked = await runLease(lease);
    for (let epoch = 2; epoch < 5 && waitReason(worked.error) !== null; epoch++)
      worked = await runLease({ ...lease, epoch });
    expect(worked).toMatchObject({ error: null, bypassed: [], cursor: lease.end });
  }

  beforeAll(async () => {
    db = await takeDatabase(server);
  });
  afterAll(() => db?.release());
  beforeEach(async () => {
    await db.query('DROP TABLE IF EXISTS users, plans, staged, former, likes, stats');
    await db.query('CREATE TABLE users (id int PRIMARY KEY, price int)');
    await db.query(`INSERT INTO users (id) VALUES ${Array.from({ length: USERS }, (_, at) => `(${at + 1})`)}`);
    for (const table of ['plans', 'staged']) await db.query(`CREATE TABLE ${table} (id int PRIMARY KEY, price int)`);
    await db.query(fill('plans'));
    await db.query('CREATE TABLE likes (id int)');
    await db.query('CREATE TABLE stats (id int PRIMARY KEY, likes int NOT NULL)');
    await db.query('INSERT INTO stats SELECT id, -1000 FROM users');
  });

  const PRICE = '(SELECT p.price FROM plans p WHERE p.id = u.id % 2)';
  const SWAP = [fill('staged'), 'ALTER TABLE plans RENAME TO former', 'ALTER TABLE staged RENAME TO plans'];
  const RELOADS: readonly (readonly [string, readonly string[]])[] = isPostgres
    ? [
        ['rewrites', ['ALTER TABLE plans ALTER price TYPE bigint']],
        ['drops and creates', ['DROP TABLE plans', 'CREATE TABLE plans (id int, price int)', fill('plans')]],
        ['swaps', SWAP],
      ]
    : // MySQL commits a TRUNCATE by itself, so a reload in one transaction deletes the rows.
      [['deletes and fills', ['DELETE FROM plans', fill('plans')]]];
  const WAITING = isPostgres
    ? "SELECT count(*) FROM pg_stat_activity WHERE wait_event_type = 'Lock' AND datname = current_database()"
    : "SELECT count(*) FROM information_schema.processlist WHERE info LIKE '%plans%' AND id <> connection_id() AND time > 1";

  async function expectRowsSeen(reload: readonly string[]): Promise<void> {
    const other = await connect();
    await other.begin(LIMITS);
    for (const statement of reload) await other.query(statement);
    const statement = `UPDATE users u SET price = ${PRICE} WHERE ${RANGE}`;
    const working = backfill({ statement, lockSeconds: 60, batchSeconds: 15 });
    await expect.poll(() => column(WAITING)).not.toEqual([0]);
    await other.commit();
    await working;
    expect(await column('SELECT price FROM users ORDER BY id')).toEqual([101, 100, 101, 100, 101, 100]);
  }

  test.each(RELOADS)('a batch that has waited for a session which %s a joined table sees its rows', (_, reload) =>
    expectRowsSeen(reload),
  );

  if (isPostgres)
    test('a batch does not see a joined table empty that is truncated and filled', () =>
      expectRowsSeen(['TRUNCATE plans', fill('plans')]));

  const MYSQL_RELOADS = [
    ['truncates and fills', ['TRUNCATE plans', fill('plans')]],
    ['rewrites', ['ALTER TABLE plans MODIFY price bigint, ALGORITHM = COPY']],
  ] as const;

  // MySQL commits these statements by themselves, so only a table lock hides the states between them.
  test.each(isPostgres ? [] : MYSQL_RELOADS)(
    'a batch that has waited for a session which locks a joined table and %s it sees its rows',
    async (_, reload) => {
      const other = await createConnection(db.url.replace(/^mariadb/, 'mysql'));
      onTestFinished(() => other.destroy());
      await other.query('LOCK TABLES plans WRITE');
      const statement = `UPDATE users u SET price = ${PRICE} WHERE ${RANGE}`;
      const lease = await planLease({ url: db.url, table: 'users', statement, lockSeconds: 60, batchSeconds: 15 });
      const working = runLease({ ...lease, job: `job-${jobs++}` });
      await expect.poll(() => column(WAITING)).not.toEqual([0]);
      for (const one of [...reload, 'UNLOCK TABLES']) await other.query(one);
      expect(await working).toMatchObject({ error: null, bypassed: [], cursor: lease.end });
      expect(await column('SELECT price FROM users ORDER BY id')).toEqual([101, 100, 101, 100, 101, 100]);
    },
  );

  const COUNT = '(SELECT count(*) FROM likes l WHERE l.id = u.id)';
  const COPY = `SELECT u.id, ${COUNT} FROM users u WHERE ${RANGE}`;
  const RECOUNTS = isPostgres
    ? [
        `INSERT INTO stats ${COPY} ON CONFLICT (id) DO UPDATE SET likes = excluded.likes`,
        `UPDATE stats AS "S" SET likes = ${COUNT} FROM users u WHERE "S".id = u.id AND ${RANGE} RETURNING u.id -- a comment`,
        `WITH counted (id, n) AS (${COPY}) UPDATE stats s SET likes = n FROM counted c WHERE c.id = s.id`,
      ]
    : [`INSERT INTO stats ${COPY} ON DUPLICATE KEY UPDATE likes = VALUES(likes)`];

  /** Returns the number of increments that the application has committed beside the backfill. */
  async function besideHotRow(fields: Partial<SqlMetadata>): Promise<number | undefined> {
    const stop = new AbortController();
    const like = async (session: Session) => {
      const { count } = await session.query(`UPDATE stats SET likes = likes + 1 WHERE id = ${HOT}`);
      if (count > 0) await session.query(`INSERT INTO likes VALUES (${HOT})`);
      await session.query(isPostgres ? 'SELECT pg_sleep(0.005)' : 'SELECT sleep(0.005)');
    };
    // While one session has the row, the other one waits for it.
    const application = [await connect(), await connect()].map(async (session) => {
      while (!stop.signal.aborted) {
        await transaction(session, LIMITS, () => like(session)).catch((thrown) => {
          if (session.failureOf(thrown) !== 'conflict') throw thrown;
        });
      }
    });
    await expect.poll(() => column('SELECT count(*) FROM likes')).not.toEqual([0]);
    await backfill({ ...fields, lockSeconds: 60 }).finally(() => stop.abort());
    await Promise.all(application);
    return (await column('SELECT count(*) FROM likes'))[0];
  }

  test.each(RECOUNTS)(
    'a backfill ends beside a row that is always locked, and loses no increment: %s',
    async (statement) => {
      const likes = await besideHotRow({ statement });
      expect(await column('SELECT likes FROM stats ORDER BY id')).toEqual([0, 0, 0, likes, 0, 0]);
    },
  );

  if (isPostgres) {
    test('a batch of one row loses no increment in a table of the same name in another schema', async () => {
      await db.query('CREATE SCHEMA report; CREATE TABLE report.users (id int PRIMARY KEY, likes int)');
      await db.query('INSERT INTO report.users SELECT id, 0 FROM users');
      const other = await connect();
      await other.begin(LIMITS);
      await other.query(`UPDATE report.users SET likes = 1 WHERE id = ${HOT}`);
      await other.query(`INSERT INTO likes VALUES (${HOT})`);
      const statement = `UPDATE report.users r SET likes = ${COUNT} FROM users u WHERE r.id = u.id AND ${RANGE}`;
      const working = backfill({ statement, batchRows: 1, lockSeconds: 60, batchSeconds: 15 });
      await expect.poll(() => column(WAITING)).not.toEqual([0]);
      await other.commit();
      await working;
      expect(await column('SELECT likes FROM report.users ORDER BY id')).toEqual([0, 0, 0, 1, 0, 0]);
    });

    test('a procedure ends beside such a row of another table', async () => {
      const body = `UPDATE stats s SET likes = ${COUNT} FROM users u WHERE s.id = u.id AND u.id >= $1 AND u.id < $2`;
      await db.query(`CREATE PROCEDURE recount(bigint, bigint) LANGUAGE sql AS '${body}'`);
      const likes = await besideHotRow({ statement: 'CALL recount(:start, :end)' });
      expect(await column('SELECT likes FROM stats ORDER BY id')).toEqual([0, 0, 0, likes, 0, 0]);
    });

    test.each([
      `DELETE FROM stats u USING users WHERE users.id = u.id AND ${RANGE}`,
      `MERGE INTO stats u USING users ON users.id = u.id AND ${RANGE} WHEN MATCHED THEN DELETE`,
    ])('such a row is deleted without the privilege UPDATE: %s', async (statement) => {
      const role = `${db.name}_purger_${jobs}`;
      await db.query(`CREATE ROLE ${role} LOGIN; CREATE SCHEMA AUTHORIZATION ${role};
        GRANT USAGE ON SCHEMA public TO ${role}; GRANT SELECT, DELETE ON stats, users TO ${role}`);
      await besideHotRow({ url: db.url.replace('polaris@', `${role}@`), fenceSchema: role, table: 'stats', statement });
      expect(await column('SELECT count(*) FROM stats')).toEqual([0]);
    });

    /** Partitions `stats`, and returns a role that has privileges only on the parent. */
    async function roleOfParent(): Promise<string> {
      const role = `${db.name}_merger_${jobs++}`;
      await db.query(`DROP TABLE stats; CREATE TABLE stats (id int PRIMARY KEY, likes int NOT NULL) PARTITION BY RANGE (id);
        CREATE TABLE stats_all PARTITION OF stats DEFAULT; INSERT INTO stats SELECT id, -1000 FROM users;
        CREATE ROLE ${role} LOGIN; CREATE SCHEMA AUTHORIZATION ${role};
        GRANT USAGE ON SCHEMA public TO ${role}; GRANT SELECT, UPDATE ON stats, users, likes TO ${role}`);
      return role;
    }

    // The next test can pass without the lock, if the application happens to pause.
    test('the table lock for a partition without privileges is that of its parent', async () => {
      const role = await roleOfParent();
      const batch = await connect();
      const row = new HotRow(batch, String(HOT), null);
      row.noteConflict();
      await batch.begin(LIMITS);
      await batch.query(`SET LOCAL ROLE ${role}`);
      await batch.query(`UPDATE stats SET likes = 0 WHERE id = ${HOT}`);
      await expect(row.isolation.beforeCommit?.()).rejects.toThrow('keeps changing');
      await batch.rollback();
      expect(row.isolation.lockedTables).toEqual(['public.stats']);
    });

    test('such a row of a partition is written with privileges only on the parent', async () => {
      const role = await roleOfParent();
      const statement = `MERGE INTO stats s USING users u ON s.id = u.id AND ${RANGE} WHEN MATCHED THEN UPDATE SET likes = ${COUNT}`;
      const likes = await besideHotRow({ url: db.url.replace('polaris@', `${role}@`), fenceSchema: role, statement });
      expect(await column('SELECT likes FROM stats ORDER BY id')).toEqual([0, 0, 0, likes, 0, 0]);
    });

    test('the application writes while a table lock waits for a vacuum', async () => {
      const [vacuum, batch] = [await connect(), await connect()];
      await vacuum.begin(LIMITS);
      await vacuum.query('LOCK TABLE stats IN SHARE UPDATE EXCLUSIVE MODE');
      const locking = batch.begin({ ...LIMITS, isRepeatable: true, lockedTables: ['stats'] });
      await expect.poll(() => column(WAITING)).not.toEqual([0]);
      await db.query('UPDATE stats SET likes = 7');
      await vacuum.commit();
      await locking;
      expect((await batch.query('SELECT DISTINCT likes FROM stats')).rows).toEqual([{ likes: '7' }]);
      await batch.rollback();
    });

    test('a table lock waits for a vacuum longer than deadlock_timeout, however short lockSeconds is', async () => {
      const [vacuum, batch] = [await connect(), await connect()];
      const [deadlockMs] = await column("SELECT setting FROM pg_settings WHERE name = 'deadlock_timeout'");
      await vacuum.begin(LIMITS);
      await vacuum.query('LOCK TABLE stats IN SHARE UPDATE EXCLUSIVE MODE');
      const begunAt = performance.now();
      await expect(batch.begin({ ...LIMITS, lockMs: 1, lockedTables: ['stats'] })).rejects.toThrow('lock timeout');
      expect(performance.now() - begunAt).toBeGreaterThan(deadlockMs!);
      await vacuum.rollback();
    });

    test('such a row is moved with its last increment', async () => {
      const rows = `FROM stats u WHERE ${RANGE}`;
      const likes = await besideHotRow({
        table: 'stats',
        statement: `INSERT INTO staged SELECT * ${rows}; DELETE ${rows}`,
      });
      expect(await column(`SELECT price + 1000 FROM staged WHERE id = ${HOT}`)).toEqual([likes]);
      expect(await column('SELECT count(*) FROM stats')).toEqual([0]);
    });
  }
});
