// @module-tag process
/** The rows that a plan counts, those beyond its edge, and the rows of each statement. */

import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, test, vi } from 'vitest';
import { runSql } from '../../../chaos/replicas.ts';
import { compactFence, inspectFence } from '../../../jobs/sql/fence/proof.ts';
import { preflight } from '../../../jobs/sql/preflight/preflight.ts';
import type { SqlMetadata } from '../../../jobs/sql/settings.ts';
import { type Database, SERVERS, takeDatabase } from '../../support/databases.ts';
import { needs } from '../../support/needs.ts';
import { nightly } from '../../support/tiers.ts';
import { planLease, runLease } from './leases.ts';

type Planned = Awaited<ReturnType<typeof planLease>>;

const inspect = async (id: string, plan: Planned, isFinal = true) =>
  (await inspectFence({ ...plan, id, isFinal, log: () => {}, secret: () => '' })).details;
const edgeOf = ({ metadata: { planned } }: Planned) => ({ edge: planned?.rows?.edge ?? '', key: planned?.key ?? [] });

for (const server of SERVERS) {
  const options = server.kind === 'postgres' ? needs(server.need) : nightly(needs(server.need));
  describe(`on ${server.name}`, options, () => {
    let db: Database;
    beforeAll(async () => {
      db = await takeDatabase(server);
    });
    afterAll(() => db.release());
    const isPostgres = server.name.startsWith('PostgreSQL');
    const uuids = (...heads: string[]) => heads.map((head) => `${isPostgres ? '' : 'x'}'${head.padEnd(32, '0')}'`);
    const insert = (ids: readonly string[]) => db.query(`INSERT INTO t (id) VALUES (${ids.join('), (')})`);

    async function create(type: string, ids: readonly string[], key = 'id'): Promise<SqlMetadata> {
      await db.query('DROP TABLE IF EXISTS t');
      await db.query(`CREATE TABLE t (id ${type}, part int DEFAULT 0, n int DEFAULT 0, PRIMARY KEY (${key}))`);
      await insert(ids);
      const row = key === 'id' ? key : `(${key})`;
      return { url: db.url, table: 't', statement: `UPDATE t SET n = n + 1 WHERE ${row} >= :start AND ${row} < :end` };
    }

    // The third key is above the largest one of the plan, and may still lie in its last point.
    test.each([
      ['decimal(9, 2)', 'id', ['1', '7.25', '7.5', '8', '90'], 2],
      ['varchar(9)', 'id', ["'a'", "'b'", "'b0'", "'c'", "'d'"], 3],
      ['date', 'id', ['01', '05', '06', '07', '30'].map((day) => `'2024-01-${day}'`), 3],
      [isPostgres ? 'uuid' : 'binary(16)', 'id', uuids('1', '100000001', '10000000100001', '100000002', 'f'), 2],
      ['int', 'part, id', ['1', '2', '3', '4', '5'], 3],
    ])('a plan over %s (%s) and the one from its edge have each row once', async (type, key, ids, beyond) => {
      const metadata = await create(type, ids.slice(0, 2), key);
      const [job, first] = [randomUUID(), await planLease(metadata)];
      await insert(ids.slice(2));
      await runLease({ ...first, job });
      expect((await inspect(job, first))?.beyond?.rows).toBe(beyond);
      const second = await planLease(metadata, edgeOf(first));
      expect(second.metadata.planned?.rows).toMatchObject({ count: beyond, isExact: true });
      await runLease({ ...second, job: randomUUID() });
      expect(await db.query('SELECT DISTINCT n FROM t')).toEqual([{ n: '1' }]);
    });

    test.each([
      ['int', ['10', '30', '50', '20']],
      ['varchar(9)', ["'a'", "'c'", "'e'", "'b'"]],
      [isPostgres ? 'uuid' : 'binary(16)', uuids('1', '3', '5', '2')],
    ])('a row behind a job over %s is counted, or is not ruled out', async (type, ids) => {
      const check = 'SELECT id FROM t WHERE id >= :start AND id < :end AND n = 0';
      const [job, plan] = [randomUUID(), await planLease(await create(type, ids.slice(0, 3)))];
      const checked = { ...plan, metadata: { ...plan.metadata, check } };
      await runLease({ ...plan, job });
      expect((await inspect(job, plan))?.gained).toBe(0);
      await insert(ids.slice(3));
      expect((await inspect(job, plan))?.gained).toBe(1);
      await db.query(`DELETE FROM t WHERE id = ${ids[1]}`);
      expect((await inspect(job, plan))?.gained).toBeUndefined();
      expect((await inspect(job, checked))?.warning).toContain('the check now selects 1 row');
      await db.query('UPDATE t SET n = 1');
      expect(await inspect(job, checked)).toEqual({ beyond: expect.anything(), gained: 0 });
    });

    test('a new row between the planned keys is not missed if the check selects none', async () => {
      const check = 'SELECT id FROM t WHERE id >= :start AND id < :end AND n = 0';
      const [job, plan] = [randomUUID(), await planLease({ ...(await create('int', ['1', '5'])), check })];
      await runLease({ ...plan, job });
      await insert(['2']);
      expect((await inspect(job, plan))?.gained).toBe(1);
      await db.query('UPDATE t SET n = 1');
      expect(await inspect(job, plan)).toEqual({ beyond: expect.anything(), gained: 0 });
    });

    test('the rows that a job deletes do not hide a new one', async () => {
      const statement = 'DELETE FROM t WHERE id >= :start AND id < :end AND id < 8';
      const [job, plan] = [randomUUID(), await planLease({ ...(await create('int', ['1', '5', '9'])), statement })];
      await runLease({ ...plan, job });
      await insert(['2']);
      expect((await inspect(job, plan))?.gained).toBe(1);
      await db.query('DELETE FROM t WHERE id = 9');
      expect((await inspect(job, plan))?.gained).toBeUndefined();
    });

    test.each(isPostgres ? [1, 2] : [])('a large table with ids in steps of %i counts a new row', async (step) => {
      const metadata = await create('int', [String(step)]);
      await db.query(`INSERT INTO t (id) SELECT ${step} * generate_series(2, 210000); ANALYZE t`);
      const plan = await planLease(metadata);
      expect(plan.metadata.planned?.rows).toMatchObject({ isExact: false, census: { count: 210_000 } });
      const job = randomUUID();
      await runLease({ ...plan, job, end: 9 });
      await insert([step === 1 ? '0' : '3']);
      expect((await inspect(job, plan))?.gained).toBe(1);
    });

    test('no plan begins at an edge without rows, or for a statement that inserts into its table', async () => {
      const metadata = await create('int', ['1']);
      const edge = edgeOf(await planLease(metadata));
      await expect(planLease(metadata, edge)).rejects.toThrow('just deleted');
      const statement = 'INSERT INTO t (id) SELECT id + 9 FROM t WHERE id >= :start AND id < :end';
      await expect(planLease({ ...metadata, statement }, edge)).rejects.toThrow('new keys');
    });

    test('no plan begins at an edge if a procedure inserts into the table, unless the user allows it', async () => {
      const metadata = await create('int', ['1']);
      const edge = edgeOf(await planLease(metadata));
      await insert(['2']);
      await db.query('CREATE TABLE copies (id int)');
      const copying = async (target: string): Promise<SqlMetadata> => {
        const body = `INSERT INTO ${target} (id) SELECT id + 9 FROM t WHERE id >= a AND id < b`;
        // MySQL cannot prepare this statement.
        await runSql(
          { kind: isPostgres ? 'postgres' : 'mysql', url: db.url },
          `CREATE PROCEDURE to_${target}(a bigint, b bigint) ${isPostgres ? `LANGUAGE sql AS '${body}'` : body}`,
        );
        return { ...metadata, statement: `CALL to_${target}(:start, :end)` };
      };
      const own = await copying('t');
      await expect(planLease(own, edge)).rejects.toThrow(/to_t can give .t. new keys/);
      expect(await planLease({ ...own, allow: ['own-rows'] }, edge)).toMatchObject({ start: 2 });
      expect(await planLease(await copying('copies'), edge)).toMatchObject({ start: 2 });
    });

    if (isPostgres)
      test('no plan begins at an edge if a trigger inserts into the table', async () => {
        const metadata = await create('int', ['1']);
        const edge = edgeOf(await planLease(metadata));
        await db.query(`CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql
          AS 'BEGIN INSERT INTO t (id) VALUES (OLD.id + 9); RETURN NEW; END';
          CREATE TRIGGER history AFTER UPDATE ON t FOR EACH ROW EXECUTE FUNCTION keep()`);
        await expect(planLease(metadata, edge)).rejects.toThrow('the trigger history can give');
      });

    if (isPostgres)
      test('a round begins with a warning if a trigger upserts into the table', async () => {
        const metadata = await create('int', ['1']);
        const edge = edgeOf(await planLease(metadata));
        await insert(['2']);
        await db.query(`ALTER TABLE t ADD changes int; CREATE FUNCTION tally() RETURNS trigger LANGUAGE plpgsql
          AS 'BEGIN INSERT INTO t (id) VALUES (1) ON CONFLICT (id) DO UPDATE SET changes = 1; RETURN NEW; END';
          CREATE TRIGGER total AFTER UPDATE ON t FOR EACH ROW WHEN (NEW.id > 1) EXECUTE FUNCTION tally()`);
        expect(await planLease(metadata, edge)).toMatchObject({ start: 2 });
        const warn = vi.fn();
        const job = { id: randomUUID(), metadata, range: null, log: () => {}, secret: () => '', warn };
        await preflight({ ...job, delivery: 'exactly-once', isTried: true });
        expect(warn).toHaveBeenCalledWith(expect.stringContaining('the trigger total upserts into'));
      });

    test('the fence has the next key and the rows of each statement, which a repeated task does not change', async () => {
      const metadata = await create('int', ['1', '2', '7', '8']);
      const statement = [String(metadata.statement), 'DELETE FROM t WHERE id >= :start AND id < :end AND id = 2'];
      const [job, plan] = [randomUUID(), await planLease({ ...metadata, statement })];
      await runLease({ ...plan, job, end: 4 });
      expect(await inspect(job, plan, false)).toEqual({ statements: [2, 1], nextKey: 't.id = 7' });
      await runLease({ ...plan, job, epoch: 2 });
      expect(await compactFence(plan.metadata, job)).toBeNull();
      await db.query('DROP TABLE t');
      expect(await inspect(job, plan)).toEqual({ statements: [4, 1] });
    });
  });
}
