// @module-tag process
/** What `polaris run sql` says in rows and keys, its rate in rows, and `--catch-up`. */

import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { type Database, takeDatabase } from '../support/databases.ts';
import { needs } from '../support/needs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { lastLine } from './calls.ts';
import { polarisIn } from './in-process.ts';

const RANGE = 'WHERE id >= :start AND id < :end';

describe('a backfill', needs('postgres'), () => {
  let db: Database;
  beforeAll(async () => {
    db = await takeDatabase();
  });
  afterAll(() => db.release());

  async function backfill(dir: string, table: string, ...more: readonly string[]) {
    const fields = [`url=${db.url}`, `table=${table}`, `statement=UPDATE ${table} SET n = n + 1 ${RANGE}`];
    const ended = await polarisIn(dir, ['run', 'sql', ...fields, ...more]);
    return { ...ended, last: lastLine(ended.stderr) };
  }

  test('over UUIDs counts rows, names the key of a bad one, and keeps to a rate in rows', async () => {
    await db.query(`CREATE TABLE u (id uuid PRIMARY KEY, n int CHECK (n < 5));
      INSERT INTO u SELECT md5(i::text)::uuid, CASE i WHEN 1 THEN 4 ELSE 0 END FROM generate_series(1, 600) i;
      CREATE TABLE batches (at timestamptz)`);
    const more = [`statement=INSERT INTO batches SELECT now() FROM u ${RANGE}`, '--rate', '400rows/s'];
    const { stderr, last } = await backfill(testDirectory(), 'u', ...more);
    expect(last).toContain(
      '599 of 600 rows done, 1 failed, 1,198 rows changed (599 by statement 1, 599 by statement 2)',
    );
    expect(stderr).toContain('1 × u.id = c4ca4238-a0b9-2382-0dcc-509a6f75849b');
    expect(stderr).not.toMatch(/\bpoints?\b|Spent/);
    const [busiest] = await db.query(
      `SELECT count(*) OVER (ORDER BY at RANGE '0.5 s' PRECEDING) FROM batches ORDER BY 1 DESC`,
    );
    expect(Number(busiest?.['count'])).toBeLessThanOrEqual(500);
  });

  test('runs once under each name, also from another folder and with --catch-up', nightly(), async () => {
    await db.query('CREATE TABLE named (id int PRIMARY KEY, n int); INSERT INTO named VALUES (1, 0)');
    const dir = testDirectory();
    await backfill(dir, 'named', '--run-name', 'one');
    await backfill(dir, 'named', '--run-name', 'two');
    await db.query('INSERT INTO named VALUES (2, 0)');
    expect(await backfill(testDirectory(), 'named', '--run-name', 'one', '--catch-up')).toMatchObject({ exit: 0 });
    const changed = await backfill(dir, 'named', `statement=UPDATE named SET n = 9 ${RANGE}`, '--run-name', 'two');
    expect(changed.stderr).toContain('this command has another statement');
    expect(await db.query('SELECT n FROM named ORDER BY id')).toEqual([{ n: '2' }, { n: '1' }]);
  });

  // In the gate, jobs/sql/plan-edge.test.ts checks the edge of each kind of key.
  test('catches up with a UUID right behind the largest one of its plan', nightly(), async () => {
    const row = (head: string) => `('${head.padEnd(32, '0')}', 0)`;
    await db.query(`CREATE TABLE v (id uuid PRIMARY KEY, n int); INSERT INTO v VALUES ${row('018')}, ${row('019')}`);
    const dir = testDirectory();
    await backfill(dir, 'v');
    await db.query(`INSERT INTO v VALUES ${row('019000000001')}`);
    expect((await backfill(dir, 'v', '--catch-up')).exit).toBe(0);
    expect(await db.query('SELECT DISTINCT n FROM v')).toEqual([{ n: '1' }]);
  });

  // In the gate, the last test of this file catches up across a failed round.
  test(
    'catches up with a table that was empty, and says how to repair the statement of a round',
    nightly(),
    async () => {
      await db.query('CREATE TABLE e (id int PRIMARY KEY, n int CHECK (n < 5))');
      const dir = testDirectory();
      expect((await backfill(dir, 'e')).last).toMatch(/^Verified: 0 of 0 rows done[^;]*$/);
      await db.query('INSERT INTO e VALUES (1, 0)');
      expect((await backfill(dir, 'e', '--catch-up')).last).toMatch(/^Verified: 1 of 1 row/);
      await db.query('INSERT INTO e VALUES (2, 0), (3, 4)');
      const [, id = ''] = /polaris job set (\S+)/.exec((await backfill(dir, 'e', '--catch-up')).stderr) ?? [];
      await polarisIn(dir, ['job', 'set', id, `statement=UPDATE e SET n = n - 3 ${RANGE}`]);
      expect((await backfill(dir, 'e', '--catch-up')).last).toMatch(/^Verified: 2 of 2 rows/);
      expect(await db.query('SELECT DISTINCT n FROM e')).toEqual([{ n: '1' }]);
    },
  );

  test('names the amended statement of an earlier round in the last line of --catch-up', nightly(), async () => {
    await db.query('CREATE TABLE a (id int PRIMARY KEY, n int); INSERT INTO a VALUES (1, 0), (2, 0), (3, 0)');
    const dir = testDirectory();
    expect((await backfill(dir, 'a', '--option', 'pauseAfter=1')).exit).toBe(7);
    await db.query('INSERT INTO a VALUES (4, 0)');
    const line = ['run', 'sql', `url=${db.url}`, 'table=a', `statement=UPDATE a SET n = n + 2 ${RANGE}`, '--catch-up'];
    const note = /^Verified: 1 of 1 row.*; in an earlier round, changed on the way: statement from .* to /;
    expect(lastLine((await polarisIn(dir, [...line, '--amend'])).stderr)).toMatch(note);
    expect(lastLine((await polarisIn(dir, line)).stderr)).toMatch(note);
    expect(await db.query('SELECT n FROM a ORDER BY id')).toEqual(['1', '2', '2', '2'].map((n) => ({ n })));
  });

  test('is verified with a key that may move, and does not catch up by it', async () => {
    await db.query(
      'CREATE TABLE m (id int PRIMARY KEY, place int NOT NULL UNIQUE, n int); INSERT INTO m VALUES (1, 1, 0)',
    );
    const fields = [
      `url=${db.url}`,
      'table=m',
      'key=place',
      `statement=UPDATE m SET n = n + 1 ${RANGE.replaceAll('id', 'place')}`,
    ];
    const [dir, line] = [testDirectory(), ['run', 'sql', ...fields]];
    expect((await polarisIn(dir, line)).stderr).toMatch(/^Started.*\n((pending|running).*\n)*Verified[^;]*$/);
    await db.query('UPDATE m SET place = 2');
    expect((await polarisIn(dir, [...line, '--catch-up'])).stderr).toContain('would be changed twice');
    expect(await db.query('SELECT n FROM m')).toEqual([{ n: '1' }]);
  });

  test('that has changed no row lets its corrected command run', nightly(), async () => {
    await db.query('CREATE TABLE c (id int PRIMARY KEY, n int); INSERT INTO c VALUES (1, 0), (3, 0), (5, 0)');
    const dir = testDirectory();
    const run = (statement: string, ...more: readonly string[]) => {
      const url = db.url.replace(/^\w+/, 'postgresql+psycopg2').replace('@', ':hunter2@');
      const fields = [`url=${url}`, 'table=c', `statement=BEGIN; UPDATE c SET ${statement}; COMMIT;`];
      return polarisIn(dir, ['run', 'sql', ...fields, ...more]);
    };
    const trial = ['--option', 'pauseAfter=1'];
    expect((await run(`n = 1 ${RANGE} AND n > 0`, ...trial)).exit).toBe(7);
    expect((await run(`n = n + 1 ${RANGE}`, ...trial)).exit).toBe(7);
    expect((await run(`n = n + 2 ${RANGE}`)).stderr).toMatch(/unfinished backfill of c.*n \+ 1.*Add --amend/);
    await db.query('DELETE FROM c WHERE id = 5; INSERT INTO c VALUES (0, 0)');
    const { stderr } = await run(`n = n + 1 ${RANGE}`);
    expect(lastLine(stderr)).toMatch(/^Verified: [^;]*$/);
    expect(await db.query('SELECT n FROM c ORDER BY id')).toEqual([{ n: '0' }, { n: '1' }, { n: '1' }]);
  });

  test('that its corrected command has replaced is not continued', nightly(), async () => {
    await db.query('CREATE TABLE r (id int PRIMARY KEY, n int); INSERT INTO r VALUES (1, 0), (2, 0), (3, 0)');
    const dir = testDirectory();
    const run = (condition: string, ...more: readonly string[]) => {
      const fields = [`url=${db.url}`, 'table=r', `statement=UPDATE r SET n = n + 1 ${RANGE} AND ${condition}`];
      return polarisIn(dir, ['run', 'sql', ...fields, ...more]);
    };
    expect((await run('id > 1', '--option', 'pauseAfter=1')).exit).toBe(7);
    expect((await run('id > 0')).exit).toBe(0);
    expect((await run('id > 1')).stderr).toMatch(/had changed no row.*has replaced it; nothing ran. .*--again/);
    expect(await db.query('SELECT DISTINCT n FROM r')).toEqual([{ n: '1' }]);
    expect((await run('id > 1', '--again')).exit).toBe(0);
    expect(await db.query('SELECT n FROM r ORDER BY id')).toEqual([{ n: '1' }, { n: '2' }, { n: '2' }]);
  });

  test('counts the rows beyond its plan, and catches up exactly once, also after its folder was lost in a round', async () => {
    await db.query(
      `CREATE TABLE t (id int PRIMARY KEY, n int CHECK (n < 5)); INSERT INTO t SELECT generate_series(2, 200, 2), 0`,
    );
    const dir = testDirectory();
    expect((await backfill(dir, 't', '--option', 'pauseAfter=40')).last).toContain('about 40 of 100 rows done');
    await db.query('INSERT INTO t VALUES (199, 0), (201, 0), (205, 4), (300, 0)');
    expect((await backfill(dir, 't')).last).toMatch(
      /100 of 100 rows done.*1 row inserted between.*3 rows inserted beyond the plan \(t.id from 201 to 300\); --catch-up/,
    );
    expect(await backfill(dir, 't', '--catch-up')).toMatchObject({
      exit: 3,
      last: expect.stringContaining('2 of 3 rows'),
    });
    await db.query('UPDATE t SET n = 0 WHERE id = 205; INSERT INTO t VALUES (301, 0)');
    // A row between the planned keys would make the command incomplete.
    await db.query('DELETE FROM t WHERE id = 199');
    expect(await backfill(testDirectory(), 't', '--catch-up')).toMatchObject({
      exit: 0,
      stderr: expect.stringMatching(/\nVerified: 1 of 1 row done[^;]*\n$/),
    });
    expect(await db.query('SELECT n, count(*) FROM t GROUP BY n')).toEqual([{ n: '1', count: '104' }]);
  });
});
