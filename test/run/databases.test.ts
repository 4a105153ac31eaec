// @module-tag process
/** One command line of `polaris run sql` that reaches several databases, and one whose folder is moved or lost. */

import { existsSync, mkdirSync, readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join, resolve } from 'node:path';
import { afterAll, beforeAll, describe, expect, onTestFinished, test } from 'vitest';
import { connect } from '../../jobs/sql/connection/connect.ts';
import { parseAddress } from '../../jobs/sql/connection/read-address.ts';
import { type Database, POSTGRES, SERVERS, takeDatabase } from '../support/databases.ts';
import { needs } from '../support/needs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { Call, type Ended, lastLine } from './calls.ts';
import { polarisIn } from './in-process.ts';

const POLARIS = resolve(import.meta.dirname, '../../dist/bin/polaris.js');
const RANGE = 'WHERE id >= :start AND id < :end';
const TRIAL = ['--option', 'pauseAfter=40'];

function polaris(dir: string, env: Record<string, string>, ...words: readonly string[]): Promise<Ended> {
  return polarisIn(dir, words, { env });
}

function idIn({ stderr }: Ended): string {
  return /\(job (\S+)\)$/.exec(lastLine(stderr))?.[1] ?? '';
}

const FINISHED = /has finished this work.*--again.*--run-name/;

function endOf({ exit, stderr }: { readonly exit: number | null; readonly stderr: string }): string {
  return `${exit} ${lastLine(stderr)}`;
}

describe('a backfill whose url names no database', needs('postgres'), () => {
  let server: Database;
  beforeAll(async () => {
    server = await takeDatabase();
  });
  afterAll(() => server.release());
  const host = () => server.url.replace(/\/\w+$/, '');

  async function query(database: string, text: string) {
    const session = await connect(parseAddress(`${host()}/${database}`));
    return (await session.query(text).finally(() => session.close())).rows;
  }

  async function create(database: string): Promise<void> {
    await server.query(`CREATE DATABASE ${database}`);
    await query(
      database,
      'CREATE TABLE t (id int PRIMARY KEY, n int); INSERT INTO t SELECT generate_series(1, 100), 0',
    );
  }

  const counts = async (database: string) =>
    (await query(database, 'SELECT n, count(*) FROM t GROUP BY n ORDER BY n')).map(({ n, count }) => `${count} x ${n}`);

  function backfill(dir: string, database: string, step = 1, ...more: readonly string[]): Promise<Ended> {
    const fields = [`statement=UPDATE t SET n = n + ${step} ${RANGE}`, `check=SELECT id FROM t ${RANGE} AND n = 0`];
    return polaris(dir, { PGDATABASE: database }, 'run', 'sql', `url=${host()}`, 'table=t', ...fields, ...more);
  }

  test('has a job of its own in each database, and a check that ends', nightly(), async () => {
    const dir = testDirectory();
    await create('staging');
    await create('production');
    const trial = await backfill(dir, 'staging', 1, ...TRIAL);
    const production = await backfill(dir, 'production');
    expect([trial.exit, production.exit, await counts('production')]).toEqual([7, 0, ['100 x 1']]);
    expect(await counts('staging')).toEqual(['60 x 0', '40 x 1']);
    const check = (database: string) => polaris(dir, { PGDATABASE: database }, 'job', 'check', idIn(trial));
    expect(await check('staging')).toMatchObject({ exit: 3, stderr: expect.stringContaining('60 rows are wrong') });
    expect(await check('production')).toMatchObject({ exit: 2, stderr: expect.stringContaining('another database') });
    const staging = await backfill(dir, 'staging');
    expect([staging.exit, idIn(staging), await counts('staging')]).toEqual([0, idIn(trial), ['100 x 1']]);
    expect(await backfill(dir, 'missing')).toMatchObject({ exit: 2, stderr: expect.not.stringContaining('Verified') });
  });

  // In the gate, the test above separates two databases, and amend.test.ts amends a backfill.
  test('runs in production after it was amended in staging', nightly(), async () => {
    const dir = testDirectory();
    await create('first');
    await create('second');
    await backfill(dir, 'first', 1, ...TRIAL);
    expect((await backfill(dir, 'first', 2, '--amend')).exit).toBe(0);
    const exits = [await backfill(dir, 'second', 2), await backfill(dir, 'first', 2), await backfill(dir, 'second', 2)];
    expect([exits.map(({ exit }) => exit), await counts('first'), await counts('second')]).toEqual([
      [0, 1, 1],
      ['40 x 1', '60 x 2'],
      ['100 x 2'],
    ]);
  });

  test('is refused once its table was restored beside its fence, or emptied and filled', nightly(), async () => {
    const dir = testDirectory();
    await create('restored');
    await backfill(dir, 'restored', 1, ...TRIAL);
    await query('restored', 'ALTER TABLE t ALTER n TYPE bigint');
    expect((await backfill(dir, 'restored')).stderr).toMatch(/created anew, emptied or rewritten.*--again.*--amend/);
    expect([(await backfill(dir, 'restored', 1, '--amend')).exit, await counts('restored')]).toEqual([0, ['100 x 1']]);
    await query('restored', 'TRUNCATE t; INSERT INTO t SELECT generate_series(1, 100), 0');
    for (const place of [dir, testDirectory()])
      expect((await backfill(place, 'restored')).stderr).toContain('created anew');
    await backfill(dir, 'restored', 1, '--again');
    expect((await backfill(dir, 'restored')).stderr).toMatch(FINISHED);
    expect(await counts('restored')).toEqual(['100 x 1']);
  });

  test('fails while its check selects a row that was inserted behind it', async () => {
    const dir = testDirectory();
    await create('checked');
    await query('checked', 'DELETE FROM t WHERE id = 7');
    await backfill(dir, 'checked', 1, ...TRIAL);
    await query('checked', 'INSERT INTO t VALUES (7, 0)');
    for (const flags of [[], ['--amend']])
      expect(endOf(await backfill(dir, 'checked', 1, ...flags))).toMatch(
        /^3 Not verified: .*the check now selects 1 row/,
      );
    // The check cannot run without its column.
    await query('checked', 'ALTER TABLE t RENAME n TO m');
    expect(endOf(await backfill(dir, 'checked'))).toMatch(/^3 Not verified: .*the check now selects 1 row/);
    await query('checked', 'ALTER TABLE t RENAME m TO n; UPDATE t SET n = 1 WHERE id = 7');
    expect(endOf(await backfill(dir, 'checked'))).toMatch(/^0 Verified[^;]*; nothing ran now[^;]*$/);
  });

  test('fails if the target of its copy was emptied, until that is accepted', async () => {
    const dir = testDirectory();
    await create('copied');
    const copy = (target: string, ...flags: readonly string[]) =>
      polaris(
        dir,
        { PGDATABASE: 'copied' },
        'run',
        'sql',
        `url=${host()}`,
        'table=t',
        `statement=${target} ${RANGE}`,
        ...flags,
      );
    const [insert, update] = ['INSERT INTO copy SELECT * FROM t', 'UPDATE copy SET n = 7'];
    await query('copied', 'CREATE TABLE copy (id int PRIMARY KEY, n int)');
    await copy(insert, ...TRIAL);
    await query('copied', 'DROP TABLE copy; CREATE TABLE copy (id int PRIMARY KEY, n int)');
    expect(endOf(await copy(insert))).toMatch(/^3 Not verified: .*copy has only \d+ of the 100/);
    await query('copied', 'TRUNCATE copy');
    await copy(insert, '--again', ...TRIAL);
    await query('copied', 'ALTER TABLE copy ALTER n TYPE bigint');
    expect(endOf(await copy(insert))).toMatch(/^0 Verified/);

    await query('copied', 'TRUNCATE copy; INSERT INTO t VALUES (101, 0)');
    expect((await copy(insert)).stderr).toMatch(FINISHED);

    await copy(insert, '--again', ...TRIAL);
    await query('copied', 'DELETE FROM copy');
    expect(endOf(await copy(insert))).toMatch(/^3 Not verified: .*copy has only \d+ of the 101.*--amend accepts/);
    expect(endOf(await copy(insert, '--amend'))).toMatch(/^0 Verified/);
    expect((await copy(insert)).stderr).toMatch(FINISHED);

    await query('copied', 'DELETE FROM copy; INSERT INTO copy SELECT * FROM t');
    await copy(update, ...TRIAL);
    await query('copied', 'TRUNCATE copy; INSERT INTO copy SELECT * FROM t');
    expect(endOf(await copy(update))).toMatch(/^3 Not verified: .*copy was emptied, created anew or rewritten/);
  });

  test(
    'fails if its rows were reloaded with DELETE and INSERT, or the target of its upsert was emptied',
    nightly(),
    async () => {
      const dir = testDirectory();
      await create('undone');
      await backfill(dir, 'undone', 1, ...TRIAL);
      await query('undone', 'DELETE FROM t; INSERT INTO t SELECT generate_series(1, 100), 0');
      const advice = '; --again runs all rows';
      expect(lastLine((await backfill(dir, 'undone')).stderr)).toContain(`as they were before the job${advice}`);
      expect((await backfill(dir, 'undone', 1, '--again')).exit).toBe(0);

      await query('undone', 'CREATE TABLE copy (id int PRIMARY KEY, n int)');
      const statement = `statement=INSERT INTO copy SELECT * FROM t ${RANGE} ON CONFLICT (id) DO UPDATE SET n = excluded.n`;
      const upsert = (...flags: readonly string[]) =>
        polaris(dir, { PGDATABASE: 'undone' }, 'run', 'sql', `url=${host()}`, 'table=t', statement, ...flags);
      await upsert(...TRIAL);
      await query('undone', 'DELETE FROM copy');
      expect(lastLine((await upsert()).stderr)).toContain(`copy was emptied after the job had written to it${advice}`);
      expect((await upsert('--again')).exit).toBe(0);
      expect(await query('undone', 'SELECT count(*) FROM copy')).toEqual([{ count: '100' }]);
    },
  );

  test('that found its table empty catches up with the rows that were loaded since', nightly(), async () => {
    const dir = testDirectory();
    await create('loaded');
    await query('loaded', 'TRUNCATE t');
    await backfill(dir, 'loaded');
    await query('loaded', 'INSERT INTO t VALUES (1, 0), (2, 0)');
    expect((await backfill(dir, 'loaded')).stderr).toMatch(FINISHED);
    expect([(await backfill(dir, 'loaded', 1, '--catch-up')).exit, await counts('loaded')]).toEqual([0, ['2 x 1']]);
  });

  // In the gate, the test of an emptied table refuses a statement in another spelling, and jobs/sql/takeover.test.ts
  // takes one over.
  test('is not repeated under another spelling of its url, which takes it over with --amend', nightly(), async () => {
    await create('spelled');
    const fields = ['table=t', `statement=UPDATE t SET n = n + 1 ${RANGE}`];
    const call = (url: string, ...flags: readonly string[]) =>
      polaris(testDirectory(), {}, 'run', 'sql', `url=${host()}/${url}`, ...fields, ...flags);
    const trial = await call('spelled', ...TRIAL);
    const other = 'spelled?application_name=pod';
    expect((await call(other)).stderr).toMatch(/has done about 40% of the same backfill.*--amend/);
    expect(idIn(await call(other, '--amend'))).toBe(idIn(trial));
    expect((await call(other)).stderr).toMatch(FINISHED);
    expect(await counts('spelled')).toEqual(['100 x 1']);
  });

  test('is not repeated by a role with another fence, which is not in the way of other tables', nightly(), async () => {
    await create('teams');
    for (const role of ['ann', 'bob'])
      await query('teams', `CREATE ROLE ${role} LOGIN; CREATE SCHEMA AUTHORIZATION ${role}; GRANT ALL ON t TO ${role}`);
    await query('teams', 'CREATE TABLE bob.copy (id int); GRANT ALL ON bob.copy TO bob');
    const call = (role: string, statement = 'UPDATE t SET n = n + 1') => {
      const url = `url=${host().replace(/\/\/\w+@/, `//${role}@`)}/teams`;
      return polaris(testDirectory(), {}, 'run', 'sql', url, 'table=t', `statement=${statement} ${RANGE}`);
    };
    expect((await call('ann')).exit).toBe(0);
    expect((await call('bob')).stderr).toMatch(/role ann may have run this backfill.*schema ann.*--again/);
    expect((await call('bob', 'INSERT INTO Copy SELECT id FROM t')).exit).toBe(0);
    await query('teams', 'GRANT USAGE ON SCHEMA ann TO bob; GRANT SELECT ON ALL TABLES IN SCHEMA ann TO bob');
    expect((await call('bob')).stderr).toContain('has done all rows of the same backfill');
    expect(await counts('teams')).toEqual(['100 x 1']);
  });

  test(
    'that only the database knows under its name is continued by its own command, or --again',
    nightly(),
    async () => {
      await create('named');
      const call = (end: number, ...flags: readonly string[]) =>
        backfill(testDirectory(), 'named', 1, '--run-name', 'n', '--start', '1', '--end', String(end), ...flags);
      await call(81, ...TRIAL);
      expect((await call(101)).stderr).toContain('Its own command takes it over, and --again runs all rows');
      await call(81);
      expect(await counts('named')).toEqual(['20 x 0', '80 x 1']);
      expect([(await call(101, '--again')).exit, await counts('named')]).toEqual([0, ['20 x 1', '80 x 2']]);
    },
  );

  test('continues without its folder, also with the statement that job set gave it', nightly(), async () => {
    const dir = testDirectory();
    await create('shop');
    const trial = await backfill(dir, 'shop', 1, ...TRIAL);
    const other = await backfill(testDirectory(), 'shop', 2);
    expect(other).toMatchObject({ exit: 1, stderr: expect.stringMatching(/unfinished backfill of t.*--again/) });
    const statement = `statement=UPDATE t SET n = n + 2 ${RANGE}`;
    expect(await polaris(dir, { PGDATABASE: 'shop' }, 'job', 'set', idIn(trial), statement)).toMatchObject({ exit: 0 });
    rmSync(join(dir, '.polaris'), { recursive: true });
    const rest = await backfill(dir, 'shop', 2);
    expect([rest.exit, idIn(rest), await counts('shop')]).toEqual([0, idIn(trial), ['40 x 1', '60 x 2']]);
  });
});

describe.each(SERVERS)('$name', (kind) => {
  const options = kind === POSTGRES ? needs(kind.need) : nightly(needs(kind.need));
  test('notices an emptied table but no index, and a job of an earlier release', nightly(options), async () => {
    const server = await takeDatabase(kind);
    onTestFinished(() => server.release());
    const isPostgres = kind.kind === 'postgres';
    await server.query(
      `CREATE TABLE t (id int PRIMARY KEY, n int) PARTITION BY HASH (id)${isPostgres ? '' : ' PARTITIONS 2'}`,
    );
    if (isPostgres) await server.query('CREATE TABLE part PARTITION OF t FOR VALUES WITH (MODULUS 1, REMAINDER 0)');
    const dir = testDirectory();
    const call = async (before: readonly string[], end = '') => {
      for (const text of before) await server.query(text);
      const statement = `statement=UPDATE t SET n = n + 1 ${RANGE}${end}`;
      return (await polaris(dir, {}, 'run', 'sql', `url=${server.url}`, 'table=t', statement)).stderr;
    };
    const fill = 'INSERT INTO t VALUES (1, 0), (2, 0)';
    expect(await call([fill])).toContain('2 rows changed');
    if (!isPostgres) {
      expect(await call(['REVOKE PROCESS ON *.* FROM polaris'])).toMatch(FINISHED);
      await server.query('GRANT PROCESS ON *.* TO polaris');
    }
    expect(await call(['CREATE INDEX of_n ON t (n)'])).toMatch(FINISHED);
    expect(await call([], ' ;')).toContain('has done all rows of the same backfill');
    expect(await call(['TRUNCATE t', fill])).toContain('created anew, emptied or rewritten');

    // These are the rows that 0.1.0 (protocol 7) leaves of a paused job, whose id depends on the password.
    const older = [
      'DELETE FROM polaris_fence_key',
      "INSERT INTO polaris_fence_job VALUES ('older', 7, 0)",
      "INSERT INTO polaris_fence_segment VALUES ('older', 1, 2, 2, 7, 1)",
    ];
    rmSync(join(dir, '.polaris'), { recursive: true });
    expect(await call(older, ' AND n = 0')).toMatch(/job older, an unfinished backfill of an earlier release.*--again/);
  });
});

test('POLARIS_RUNS_DIR has the runs, which are neither input nor code', async () => {
  const dir = testDirectory();
  mkdirSync(join(dir, 'work'));
  writeFileSync(join(dir, 'work/a'), '');
  const line = `find . | sort | "$0" "$1" run --code . -- echo {}`;
  const words = ['env', 'POLARIS_RUNS_DIR=state/', 'sh', '-c', line, process.execPath, POLARIS];
  const first = await new Call(join(dir, 'work'), words).ended;
  const second = await new Call(join(dir, 'work'), words).ended;
  expect([first.exit, first.stdout, second.stdout]).toEqual([0, '.\n./a\n', '.\n./a\n']);
  expect(second.stderr).toMatch(/state\/ has the state of the runs.*unchanged, so nothing was sent/s);
  expect(existsSync(join(dir, 'work/.polaris'))).toBe(false);
  expect(readdirSync(join(dir, 'work/state'))).toEqual(['runs']);
});
