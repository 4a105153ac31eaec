/**
 * `polaris job check` against a real node and real servers: it finds each wrong row once, and writes nothing.
 */

import { describe, expect, test } from 'vitest';
import { runSql } from '../../../chaos/replicas.ts';
import { FakeClient, ID, jobOf, run } from '../../cli/fake-io.ts';
import { namespacePerTest } from '../../cluster/namespaces.ts';
import { POSTGRES, SERVERS, takeDatabase } from '../../support/databases.ts';
import { needs } from '../../support/needs.ts';
import { nightly } from '../../support/tiers.ts';

const RANGE = 'id >= :start AND id < :end';

describe('on a server', () => {
  const cluster = namespacePerTest();

  for (const server of SERVERS) {
    const options = server === POSTGRES ? needs(server.need) : nightly(needs(server.need));
    test(`${server.name}: wrong rows are listed, also beyond the range of the job`, options, async () => {
      const { client } = cluster();
      const database = await takeDatabase(server);
      const kind = server.name.startsWith('PostgreSQL') ? 'postgres' : 'mysql';
      const sql = (text: string) => runSql({ kind, url: database.url }, text);
      const check = (id: string, ...flags: string[]) => run(['job', 'check', id, ...flags], { client });
      const backfill = async (table: string, range: string, selected: string): Promise<string> => {
        const statement = `UPDATE ${table} SET n = 1 WHERE ${range}`;
        const check = `SELECT ${selected} FROM ${table} WHERE ${range} AND n <> 1`;
        const { id } = await client.submit({ name: 'sql', metadata: { url: database.url, table, statement, check } });
        expect(await client.wait(id)).toMatchObject({ state: 'done' });
        return id;
      };
      try {
        await sql('CREATE TABLE t (id bigint PRIMARY KEY, n int NOT NULL)');
        await sql(`INSERT INTO t VALUES ${Array.from({ length: 3_000 }, (_, at) => `(${at * 3}, 0)`).join(', ')}`);
        const id = await backfill('t', RANGE, 'n, id');
        expect(await check(id)).toMatchObject({
          exit: 0,
          stdout: '',
          stderr: expect.stringContaining('No row is wrong'),
        });

        await sql('INSERT INTO t VALUES (-5, 0), (4, 0), (5, 1), (70000000000, 0)');
        expect(await check(id)).toMatchObject({ exit: 3, stdout: 'ID\n-5\n4\n70000000000\n' });

        await sql('UPDATE t SET n = 0');
        const all = await check(id, '-o', 'json');
        const { wrong, keys, checkJob } = JSON.parse(all.stdout);
        expect([all.exit, wrong, keys.length, keys[0]]).toEqual([3, 3_004, 1_000, { id: '-5' }]);
        expect(new Set((await client.results.load(checkJob)).getChild('id')).size).toBe(3_004);

        // Its plan is in the metadata, which a submit must not have.
        await sql('CREATE TABLE pairs (a int, b varchar(20), n int, PRIMARY KEY (a, b))');
        await sql("INSERT INTO pairs SELECT id % 2, concat('k', id), 0 FROM t WHERE id >= 0");
        const planned = await backfill('pairs', '(a, b) >= :start AND (a, b) < :end', "concat(a, '/', b) AS pair");
        await sql("INSERT INTO pairs VALUES (9, 'late', 0)");
        expect(await check(planned)).toMatchObject({ exit: 3, stdout: 'PAIR\n9/late\n' });

        const metadata = { url: database.url, table: 't', check: `SELECT id FROM t WHERE ${RANGE}` };
        await expect(client.submit({ name: 'sql', metadata })).rejects.toThrow('--delivery at-least-once');
        if (kind !== 'postgres') return;
        await sql("CREATE FUNCTION sly() RETURNS boolean LANGUAGE sql AS 'UPDATE t SET n = 7; SELECT false'");
        const options = { delivery: 'at-least-once', maxAttempts: 1, tolerate: 0 } as const;
        const writing = { ...metadata, check: `SELECT id FROM t WHERE ${RANGE} AND sly()` };
        const sly = await client.submit({ name: 'sql', metadata: writing, options });
        await client.wait(sly.id, { untilStalled: true });
        expect(JSON.stringify(await client.failures(sly.id))).toContain('read-only transaction');
      } finally {
        await database.release();
      }
    });
  }
});

describe('the job that is submitted', () => {
  const metadata = { url: 'postgres://app@db/shop', table: 't', check: 'SELECT …', lagMax: 5 };
  const checkOf = async (...jobs: readonly Parameters<typeof jobOf>[0][]) => {
    const client = new FakeClient();
    client.jobs = jobs.map((job) => jobOf({ name: 'sql', ...job }));
    return { ...(await run(['job', 'check', ID], { client })), calls: client.calls };
  };

  test('has the guards, and neither statement nor plan; if it fails, the exit code is not that of wrong rows', async () => {
    const planned = { ...metadata, statement: 'UPDATE …', planned: { points: 'list' } };
    const { exit, stderr, calls } = await checkOf({ metadata: planned, state: 'failed' });
    expect(calls.find(([name]) => name === 'submit')?.[1]).toEqual({
      name: 'sql',
      metadata,
      options: expect.objectContaining({ delivery: 'at-least-once' }),
      title: 'check of 11111111',
      labels: { 'check-of': ID },
    });
    expect([exit, stderr]).toEqual([1, expect.stringContaining('Not all rows were checked')]);
  });

  test.each([
    [{ name: 'mail' }, 2, 'only sql has a check'],
    [{ metadata: { url: metadata.url } }, 2, 'has no "check"'],
    [{ metadata: { ...metadata, url: 'postgres://app:***@db/shop' } }, 4, 'role operate'],
    [{ metadata: { ...metadata, check: "SELECT id FROM t WHERE password = '***'" } }, 4, 'role operate'],
  ])('is not made of %j', async (job, code, why) => {
    const { exit, stderr, calls } = await checkOf(job);
    expect([exit, stderr, calls.length]).toEqual([code, expect.stringContaining(why), 1]);
  });
});
