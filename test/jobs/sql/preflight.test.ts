// @module-tag process
/**
 * The preflight, the dry run and a job that only checks, on real servers: what would give a wrong result is refused
 * with its fix, everything else is accepted, and nothing stays behind.
 */

import { afterAll, beforeAll, expect, test } from 'vitest';
import { runSql } from '../../../chaos/replicas.ts';
import { SqlPlan } from '../../../jobs/sql/index.ts';
import { checkChange, preflight } from '../../../jobs/sql/preflight/preflight.ts';
import type { SqlMetadata } from '../../../jobs/sql/settings.ts';
import { must } from '../../../src/base/assert.ts';
import { errorText } from '../../../src/base/errors.ts';
import { ERROR_TEXT_MAX } from '../../../src/base/limits.ts';
import type { StartingJob } from '../../../src/jobtype/master.ts';
import { type Database, SERVERS_OF_TIER, takeDatabase } from '../../support/databases.ts';
import { describeEach } from '../../support/needs.ts';
import { LONGER_THAN_STALL_MS } from '../../support/stalls.ts';
import { nightly, nightlyUnless } from '../../support/tiers.ts';
import { planLease, runLease } from './leases.ts';
import { extendTestBatches, limitTestBatches } from './time-limits.ts';

const RANGE = 'id >= :start AND id < :end';
const BUMP = 'UPDATE t SET n = n + 1 WHERE';
const ROWS = 1_500;
/** The keys have gaps, so that an empty range at a missing key would show nothing. */
const VALUES = Array.from({ length: ROWS }, (_, at) => `(${7 * (at + 1)}, ${at + 1}, 0)`).join(', ');

type More = Partial<SqlMetadata> & Partial<Pick<StartingJob, 'delivery' | 'range' | 'startsLater'>>;

extendTestBatches();

describeEach(SERVERS_OF_TIER, (server) => {
  const onceInGate = nightlyUnless(server.kind === 'postgres');
  const isPostgres = server.name.startsWith('PostgreSQL');
  const onPostgres = isPostgres ? test : () => {};
  const onMysql = isPostgres ? () => {} : test;
  let started: Database | null = null;
  const db = () => must(started, 'the server runs');
  const sql = async (...texts: readonly string[]) => {
    for (const text of texts) await runSql({ kind: isPostgres ? 'postgres' : 'mysql', url: db().url }, text);
  };
  const numberOf = async (query: string) => Number(Object.values((await db().query(query))[0] ?? {})[0]);
  const create = (table: string) =>
    sql(
      `CREATE TABLE ${table} (id bigint PRIMARY KEY, place bigint, n int NOT NULL, CHECK (n < 5))`,
      `CREATE INDEX ${table}_place ON ${table} (place)`,
      `INSERT INTO ${table} VALUES ${VALUES}`,
    );
  const urlOf = (user: string) => db().url.replace('polaris@', `${user}@`);

  beforeAll(async () => {
    started = await takeDatabase(server);
    await create('t');
    await sql('CREATE TABLE copies (id bigint, place bigint)');
  });
  afterAll(() => started?.release());

  /** `refused: …`, `warned: …` or `accepted` */
  async function verdict(statement: string | readonly string[], more: More = {}): Promise<string> {
    const { delivery = 'exactly-once', range = null, startsLater = false, ...fields } = more;
    const metadata = { url: db().url, table: 't', statement, ...fields };
    const warnings: string[] = [];
    try {
      await preflight({
        id: 'job',
        metadata,
        delivery,
        range,
        startsLater,
        warn: (text) => warnings.push(text),
        log: () => {},
        secret: String,
      });
    } catch (thrown) {
      return `refused: ${errorText(thrown)}`;
    }
    // The test servers do not sync.
    const others = warnings.filter((text) => !text.includes('are on disk'));
    return others.length === 0 ? 'accepted' : `warned: ${others.join('; ')}`;
  }

  test.each([
    `${BUMP} ${RANGE}`,
    `${BUMP} id BETWEEN :start AND :end - 1 -- a comment`,
    `${BUMP} ${RANGE} AND (n = 0 OR n = 1)`,
    `UPDATE t SET id = id, place = place + 1 WHERE :start <= id AND :end > id`,
    `DELETE FROM t WHERE ${RANGE} AND place % 2 = 0`,
    `INSERT INTO copies SELECT id, place FROM t WHERE ${RANGE}; DELETE FROM t WHERE ${RANGE}`,
    `INSERT INTO t SELECT id + 1000000, place, n FROM t WHERE ${RANGE}`,
    `INSERT INTO copies SELECT id, place FROM t WHERE ${RANGE}; DELETE FROM t WHERE ${RANGE}; INSERT INTO t SELECT id, place, 1 FROM copies WHERE ${RANGE}`,
    'UPDATE copies SET place = 0 WHERE place >= :start AND place < :end',
    `SELECT count(*) FROM t WHERE ${RANGE}`,
  ])('%s is accepted, and leaves nothing', onceInGate, async (statement) => {
    expect(await verdict(statement)).toBe('accepted');
    expect(await numberOf('SELECT sum(n) + count(*) + (SELECT count(*) FROM copies) FROM t')).toBe(ROWS);
    expect(await numberOf("SELECT count(*) FROM information_schema.tables WHERE table_name LIKE 'polaris%'")).toBe(0);
  });

  test.each([
    [`${BUMP} id BETWEEN :start AND :end`, /BETWEEN includes :end.*WHERE id >= :start AND id < :end/],
    [`${BUMP} place = 1400 OR ${RANGE}`, /an OR without brackets/],
    [`${BUMP} id >= :start AND id < :end + 1`, /changes rows for the empty range from 7 to 7/],
    [`${BUMP} id >= :start AND id - 1 < :end AND place > 1390`, /changes rows for the empty range/],
    [`${BUMP} NOT (NOT (${RANGE}) AND place <> 3)`, /changes rows for the empty range/],
    [`INSERT INTO copies SELECT id, place FROM t WHERE id + 1 > :start AND id - 1 < :end`, /empty range/],
    [`UPDATE t SET id = id + 1 WHERE ${RANGE}`, /the job assigns id.*choose a "key"/],
    [`INSERT INTO t SELECT id + 1, place, n FROM t WHERE ${RANGE}`, /added rows within its own range/],
    [`INSERT INTO t SELECT id + 9001, place, n FROM t WHERE ${RANGE} AND id < 99`, /added rows within its own range/],
  ])('%s repeats rows: refused, with at-least-once a warning, and accepted if allowed', async (statement, why) => {
    const refusal = await verdict(statement);
    expect(refusal).toMatch(/^refused/);
    expect(refusal).toMatch(why);
    expect(await verdict(statement, { delivery: 'at-least-once' })).toMatch(new RegExp(`^warned.*${why.source}`));
    const allow = JSON.parse(/"allow": (\[.*\])$/.exec(refusal)?.[1] ?? '');
    expect(await verdict(statement, { allow })).toBe('accepted');
  });

  test.each([
    [`${BUMP} id > :start AND id < :end`, /leaves out the first row/],
    [`${BUMP} id >= :start + 1 AND id < :end`, /changes 199 rows from 7 to 1407 in one batch, and 198 in two/],
    [`${BUMP} n >= :start AND n < :end`, /has the range on n, but the batches go by t.id.*"key": "n"/],
    [`INSERT INTO copies SELECT id, place FROM t WHERE ${RANGE} LIMIT 1000`, /LIMIT 1000 leaves out rows/],
    [`UPDATE t SET m = 1 WHERE ${RANGE}`, /the statement fails: .*\bm\b/],
  ])('%s is refused with any delivery', onceInGate, async (statement, why) => {
    expect(await verdict(statement, { delivery: 'at-least-once' })).toMatch(new RegExp(`^refused.*${why.source}`));
  });

  test('each statement and the check are looked at, also of an empty table and with a range', async () => {
    const range = { start: 700, end: 1_400 };
    expect(await verdict([`${BUMP} ${RANGE}`, `${BUMP} id >= :start AND id < :end + 1`], { range })).toMatch(
      /^refused: statement 2 changes rows for the empty range from 700/,
    );
    await sql('CREATE TABLE nothing_yet (id int PRIMARY KEY, n int)');
    const statement = `UPDATE nothing_yet SET n = 1 WHERE ${RANGE}`;
    expect(await verdict(statement, { table: 'nothing_yet' })).toBe('accepted');
    const check = `SELECT id FROM nothing_yet WHERE ${RANGE} AND m = 0`;
    expect(await verdict(statement, { table: 'nothing_yet', check })).toMatch(/^refused: the check fails/);
  });

  test('a key that a trigger or the server changes is refused', async () => {
    await create('moved');
    await sql(
      ...(isPostgres
        ? [
            'CREATE FUNCTION move() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN NEW.place = NEW.place + 1e6; RETURN NEW; END$$',
            'CREATE TRIGGER move BEFORE UPDATE ON moved FOR EACH ROW EXECUTE FUNCTION move()',
          ]
        : ['CREATE TRIGGER move BEFORE UPDATE ON moved FOR EACH ROW SET NEW.place = NEW.place + 1000000']),
      'CREATE TABLE derived (n int, place int GENERATED ALWAYS AS (n * 2) STORED, UNIQUE (place))',
    );
    const run = (table: string) =>
      verdict(`UPDATE ${table} SET n = n + 1 WHERE place >= :start AND place < :end`, { table, key: 'place' });
    expect(await run('moved')).toMatch(/^refused: in a trial the job changed the key 1,/);
    expect(await run('derived')).toMatch(/^refused: the job assigns n, from which place is generated/);
  });

  test(
    'a range on another table is refused if that has rows where the table of the job has no keys',
    onceInGate,
    async () => {
      await sql('CREATE TABLE children (parent bigint, n int)', 'INSERT INTO children SELECT id, 0 FROM t');
      const run = () => verdict('UPDATE children SET n = n + 1 WHERE parent >= :start AND parent < :end');
      expect(await run()).toBe('accepted');
      for (const [orphan, where] of [
        [16, 'between 14 and 21'],
        [20_000, 'above 10500'],
        [-1, 'below 7'],
      ]) {
        await sql(`INSERT INTO children VALUES (${orphan}, 0)`);
        expect(await run()).toMatch(new RegExp(`^refused: the statement changes rows for a range ${where},`));
      }
    },
  );

  test('an update of the row that many rows of the table refer to gets a warning', onceInGate, async () => {
    await sql('CREATE TABLE owners (id int PRIMARY KEY, n int)', 'INSERT INTO owners VALUES (0, 0), (1, 0)');
    const statement = `UPDATE owners SET n = 1 WHERE id IN (SELECT place % 2 FROM t WHERE t.id >= :start AND t.id < :end)`;
    expect(await verdict(statement)).toMatch(/^warned.*changes 2 rows .* and 4 in two, so several batches/);
  });

  test(
    'a table of the same name in another schema, a join with itself and a LIMIT in the check are accepted',
    onceInGate,
    async () => {
      await sql('CREATE SCHEMA old_rows', 'CREATE TABLE old_rows.t (id bigint PRIMARY KEY, n int)');
      const again = isPostgres
        ? 'ON CONFLICT (id) DO UPDATE SET id = excluded.id'
        : 'ON DUPLICATE KEY UPDATE id = VALUES(id)';
      expect(await verdict(`INSERT INTO old_rows.t SELECT id, n FROM t WHERE ${RANGE} ${again}`)).toBe('accepted');
      await create('tree');
      await sql('UPDATE tree SET place = 7');
      const counts = '(SELECT place, count(*) AS c FROM tree WHERE place >= :start AND place < :end GROUP BY place) x';
      const statement = isPostgres
        ? `UPDATE tree p SET n = x.c % 5 + 1 FROM ${counts} WHERE x.place = p.id`
        : `UPDATE tree p JOIN ${counts} ON x.place = p.id SET p.n = x.c % 5 + 1`;
      expect(await verdict(statement, { table: 'tree' })).toBe('accepted');
      expect(await verdict(`${BUMP} ${RANGE}`, { check: `SELECT id FROM t WHERE ${RANGE} LIMIT 1` })).toBe('accepted');
    },
  );

  test('a LIMIT in a statement and a check that counts are refused', onceInGate, async () => {
    const copy = (from: string) =>
      verdict(`INSERT INTO copies SELECT t.id, 1 FROM ${from} WHERE t.id >= :start AND t.id < :end LIMIT 100`, {
        batchRows: 100,
      });
    expect(await copy('t')).toMatch(/^refused.*LIMIT applies to each batch/);
    expect(await copy('t JOIN t u ON u.place <= 3')).toMatch(/^refused.*LIMIT applies to each batch/);
    expect(await copy('t, copies')).toMatch(/^refused.*LIMIT 100 leaves out/);
    expect(await copy('t JOIN copies c ON c.id = t.id')).toMatch(/^refused.*LIMIT 100 leaves out/);
    const check = `SELECT count(*) FROM t WHERE ${RANGE} AND n <> 1`;
    expect(await verdict(`${BUMP} ${RANGE}`, { check })).toMatch(
      /^refused: the check returns a row for an empty range/,
    );
  });

  test('job set refuses batchRows above the LIMIT of a statement', () => {
    const metadata = {
      url: db().url,
      table: 't',
      statement: `INSERT INTO copies SELECT id, 1 FROM t WHERE ${RANGE} LIMIT 100`,
    };
    checkChange({ ...metadata, batchRows: 100 });
    expect(() => checkChange({ ...metadata, batchRows: 101 })).toThrow('with batchRows 101, LIMIT 100 leaves out');
  });

  onPostgres('a key is moved also through the table below a view', async () => {
    await sql('CREATE VIEW shown AS SELECT * FROM t WHERE n = 0');
    const run = (set: string) =>
      verdict(`UPDATE t SET ${set} WHERE place >= :start AND place < :end`, { table: 'shown', key: 'place' });
    expect(await run('place = place + 2000')).toMatch(/^refused: the job assigns place/);
    expect(await run('n = 1')).toBe('accepted');
  });

  onMysql('a key with ON UPDATE is accepted if the statement keeps it', async () => {
    await sql('CREATE TABLE stamped (n int, at datetime NOT NULL ON UPDATE CURRENT_TIMESTAMP, UNIQUE (at))');
    await sql("INSERT INTO stamped VALUES (0, '2020-01-01'), (0, '2020-01-02'), (0, '2020-01-03')");
    const run = (set: string) =>
      verdict(`UPDATE stamped SET ${set} WHERE at >= :start AND at < :end`, { table: 'stamped', key: 'at' });
    expect(await run('n = 1')).toMatch(/^refused: the server sets at at each update/);
    expect(await run('n = 1, at = at')).toBe('accepted');
  });

  onPostgres('a connection that is lost in a test batch is replaced once', async () => {
    await sql('CREATE SEQUENCE calls');
    const ending = (times: number) =>
      `${BUMP} ${RANGE} AND CASE WHEN nextval('calls') > ${times} THEN true ELSE pg_terminate_backend(pg_backend_pid()) END`;
    expect(await verdict(ending(1))).toBe('accepted');
    expect(await verdict(ending(1e9))).toMatch(/^refused: SERVICE_UNAVAILABLE/);
  });

  test('the metadata of a planned job can be submitted again, and gets a plan of its own', onceInGate, async () => {
    const { metadata } = await planLease({ url: db().url, table: 't', statement: `${BUMP} ${RANGE}` });
    const again = { ...metadata, key: 'place', statement: `${BUMP} place >= :start AND place < :end` };
    const plan = await new SqlPlan().plan({
      id: 'again',
      metadata: again,
      datasets: null as never,
      log: () => {},
      secret: String,
    });
    expect(plan).toMatchObject({ start: 1, end: ROWS + 1, metadata: { planned: { key: [{ name: 'place' }] } } });
  });

  test('a range is refused with the plan of another job, unless its points are the keys', onceInGate, async () => {
    const run = (planned: NonNullable<SqlMetadata['planned']>) =>
      verdict(`${BUMP} ${RANGE}`, { planned, range: { start: 1, end: 101 } });
    expect(await run({ points: 'steps', first: '7', last: '10500', step: '9' })).toMatch(/^refused: with "planned"/);
    expect(await run({ points: 'plain' })).toBe('accepted');
  });

  test('a bad row and a locked row refuse nothing', onceInGate, async () => {
    await create('rough');
    await sql('UPDATE rough SET n = 4 WHERE id = 7');
    const statement = `UPDATE rough SET n = n + 1 WHERE ${RANGE}`;
    const other = await db().session();
    await other.begin({ lockMs: 1_000, statementMs: 60_000, idleMs: 60_000 });
    await other.query('UPDATE rough SET n = 1 WHERE place = 800');
    expect(await verdict(statement, { table: 'rough' }).finally(() => other.close())).toBe('accepted');
    const allBad = `UPDATE rough SET n = 9 WHERE ${RANGE}`;
    expect(await verdict(allBad, { table: 'rough' })).toBe('accepted');
  });

  test('a statement that reaches all rows is ended at its first', async () => {
    await create('counted');
    // A sequence is not rolled back, and so counts the rows that test batches have written.
    await sql(
      ...(isPostgres
        ? ['CREATE SEQUENCE writes']
        : [
            'CREATE TABLE writes (id int AUTO_INCREMENT PRIMARY KEY)',
            'CREATE TRIGGER counter BEFORE UPDATE ON counted FOR EACH ROW INSERT INTO writes VALUES ()',
          ]),
    );
    const value = isPostgres ? "nextval('writes')" : '1';
    const statement = `UPDATE counted SET place = ${value} WHERE id >= :start - 1e6 AND id < :end + 1e6`;
    expect(await verdict(statement, { table: 'counted' })).toMatch(/^refused.*empty range/);
    if (!isPostgres) await sql('INSERT INTO writes VALUES ()');
    expect(await numberOf(isPostgres ? "SELECT nextval('writes')" : 'SELECT max(id) FROM writes')).toBe(2);
  });

  test('a statement that is cancelled in the empty range is refused if it had changed rows by then', async () => {
    limitTestBatches(LONGER_THAN_STALL_MS);
    await create('slow');
    const all = 'id >= :start - 1e6 AND id < :end + 1e6';
    const statement = isPostgres
      ? `WITH x AS (UPDATE slow SET n = 1 WHERE ${all} AND (place < 200 OR pg_sleep(9) IS NULL)) SELECT 1`
      : 'CALL crawl(:start, :end)';
    if (!isPostgres)
      await sql('CREATE PROCEDURE crawl(a int, b int) UPDATE slow SET n = 1 WHERE place < 200 OR sleep(9)');
    expect(await verdict(statement, { table: 'slow' })).toMatch(/^refused.*empty range/);
  });

  test('rows that the application deletes and puts back are not taken for moved ones', nightly(), async () => {
    await create('busy');
    const app = await db().session();
    let isOver = false;
    const writing = (async () => {
      for (let place = 1; !isOver; place = (place % 900) + 1) {
        await app.query(`DELETE FROM busy WHERE id = ${7 * place}`);
        await app.query(`INSERT INTO busy VALUES (${7 * place}, ${place}, 0)`);
      }
    })();
    const verdicts: string[] = [];
    for (let run = 0; run < 3; run++)
      verdicts.push(await verdict(`UPDATE busy SET n = 1 WHERE ${RANGE}`, { table: 'busy' }));
    isOver = true;
    await writing.finally(() => app.close());
    expect(verdicts.filter((one) => one.startsWith('refused'))).toEqual([]);
  });

  test(
    'NULL keys are refused if there are any, and so is a value with more rows than a batch',
    onceInGate,
    async () => {
      await create('loose');
      const run = (more: More = {}) =>
        verdict('UPDATE loose SET n = 1 WHERE place >= :start AND place < :end', {
          table: 'loose',
          key: 'place',
          ...more,
        });
      expect(await run()).toBe('accepted');
      await sql('UPDATE loose SET place = 1 WHERE place < 600');
      expect(await run({ batchRows: 500 })).toMatch(/^refused: loose.place = 1 has more rows than batchRows/);
      await sql('UPDATE loose SET place = NULL WHERE id = 7');
      expect(await run()).toMatch(/^refused: there are rows of loose whose place is NULL/);
      expect(await run({ range: { start: 700, end: 800 } })).toMatch(/^warned.*NULL/);
      expect(await run({ startsLater: true })).toMatch(/^warned.*NULL; the job pauses if/);
      expect(await run({ allow: ['null-keys'] })).toBe('accepted');
    },
  );

  test('a key of two columns is tried, and its columns must be in order', async () => {
    await sql('CREATE TABLE pairs (a int, b varchar(9), n int, PRIMARY KEY (a, b))');
    await sql("INSERT INTO pairs SELECT place % 3, concat('k', id), 0 FROM t");
    const run = (row: string) =>
      verdict(`UPDATE pairs SET n = 1 WHERE ${row} >= :start AND ${row} < :end`, { table: 'pairs' });
    expect(await run('(a, b)')).toBe('accepted');
    expect(await run('(b, a)')).toMatch(/^refused/);
  });

  onMysql('a table without transactions is found before anything is written to it', async () => {
    await create('audited');
    await sql(
      'CREATE TABLE archive (id bigint, note int) ENGINE = MyISAM',
      'INSERT INTO archive VALUES (7, 0)',
      'CREATE VIEW archived AS SELECT id, note FROM archive',
      'CREATE PROCEDURE keep (kept bigint) INSERT INTO archive VALUES (kept, 1)',
      'CREATE TRIGGER keeper AFTER DELETE ON audited FOR EACH ROW CALL keep(OLD.id)',
    );
    const joined = (set: string) =>
      `UPDATE t JOIN archive a ON a.id = t.id SET ${set} WHERE t.id >= :start AND t.id < :end`;
    const copy = `INSERT INTO archive SELECT id, 1 FROM t WHERE ${RANGE}`;
    for (const statement of [
      copy,
      `INSERT INTO archived SELECT id, 1 FROM t WHERE ${RANGE}`,
      joined('note = 1'),
      'DELETE a FROM t JOIN archive AS a ON a.id = t.id WHERE t.id >= :start AND t.id < :end',
      `DELETE FROM audited WHERE ${RANGE}`,
    ]) {
      expect(await verdict(statement, { delivery: 'at-least-once' }), statement).toMatch(
        /^refused: db\d+.archive, which the job writes.*MyISAM.*ALTER TABLE db\d+.archive ENGINE = InnoDB/,
      );
    }
    expect(await verdict(joined('n = note + 1'))).toBe('accepted');
    expect(await verdict(`UPDATE audited SET n = 1 WHERE ${RANGE}`, { table: 'audited' })).toBe('accepted');
    expect(await verdict(copy, { allow: ['no-transactions'] })).toBe('accepted');
    expect(String((await dryRun({ statement: copy })).error)).toContain('MyISAM');
    expect((await dryRun({ statement: copy, allow: ['no-transactions'] })).lines[0]).toContain('was not run');
    expect(await numberOf('SELECT count(*) + sum(note) FROM archive')).toBe(1);
    await sql("CREATE USER 'blind'@'%'", "GRANT SELECT, DELETE ON audited TO 'blind'@'%'");
    const blind = { url: urlOf('blind'), table: 'audited', delivery: 'at-least-once' } as const;
    expect(await verdict(`DELETE FROM audited WHERE ${RANGE}`, blind)).toMatch(
      /^refused: (a trigger.*has left its rows|.*violates GTID consistency)/,
    );
    expect(await numberOf('SELECT count(*) FROM archive')).toBeLessThanOrEqual(2);
  });

  onPostgres('a foreign table is found behind a trigger, and an unlogged one gets a warning', async () => {
    await create('audited');
    await sql(
      'CREATE FOREIGN DATA WRAPPER wrapper; CREATE SERVER far FOREIGN DATA WRAPPER wrapper',
      'CREATE FOREIGN TABLE archive (id bigint) SERVER far; CREATE UNLOGGED TABLE scratch (id bigint)',
      'CREATE FUNCTION keep() RETURNS trigger LANGUAGE plpgsql AS $$BEGIN INSERT INTO archive VALUES (OLD.id); RETURN OLD; END$$',
      'CREATE TRIGGER keeper AFTER DELETE ON audited FOR EACH ROW EXECUTE FUNCTION keep()',
    );
    expect(await verdict(`WITH gone AS (DELETE FROM audited WHERE ${RANGE}) SELECT 1`, { table: 'audited' })).toMatch(
      /^refused: archive, which the job writes through the trigger keeper, is a foreign table/,
    );
    expect(await verdict(`UPDATE audited SET n = 1 WHERE ${RANGE}`, { table: 'audited' })).toBe('accepted');
    expect(await verdict(`INSERT INTO scratch SELECT id FROM t WHERE ${RANGE}`)).toMatch(
      /^warned: scratch is UNLOGGED/,
    );
  });

  onPostgres('what a WITH or a function changes for an empty range is counted', async () => {
    await sql(`CREATE FUNCTION bump(a bigint, b bigint) RETURNS void LANGUAGE sql AS '${BUMP} id BETWEEN a AND b'`);
    expect(await verdict('SELECT bump(:start, :end + 0)')).toMatch(/^refused.*empty range/);
    expect(await verdict('SELECT bump(:start, :end - 1)')).toBe('accepted');
    await create('far');
    await sql(
      `CREATE FUNCTION far(a bigint, b bigint) RETURNS void LANGUAGE sql AS 'UPDATE far SET n = 1 WHERE id BETWEEN a AND b'`,
    );
    expect(await verdict('SELECT far(:start, :end + 0)')).toMatch(/^refused.*empty range/);
    expect(await verdict('SELECT far(:start, :end - 1)')).toBe('accepted');
    expect(await verdict('SELECT bump(:start + 1, :end - 1)')).toMatch(/^refused.*in two, so rows would be left out/);
    const counted = (end: string) =>
      `WITH x AS (${BUMP} id >= :start AND id < ${end} RETURNING 1) SELECT count(*) FROM x`;
    expect(await verdict(counted(':end + 1'))).toMatch(/^refused.*empty range/);
    expect(await verdict(counted(':end'))).toBe('accepted');
  });

  onPostgres('row security is refused, on the table and on any other', async () => {
    await create('tenants');
    await sql(
      'CREATE ROLE tenant LOGIN; GRANT ALL ON tenants, t TO tenant; ALTER TABLE tenants ENABLE ROW LEVEL SECURITY',
      'CREATE POLICY own ON tenants USING (place > 1000)',
    );
    const as = { url: urlOf('tenant'), delivery: 'at-least-once' } as const;
    const statement = `UPDATE tenants SET n = 1 WHERE ${RANGE}`;
    expect(await verdict(statement, { ...as, table: 'tenants' })).toMatch(/^refused: row security.*BYPASSRLS/);
    expect(await verdict(statement, { ...as, table: 'tenants', allow: ['row-security'] })).toBe('accepted');
    expect(await verdict(`${BUMP} ${RANGE} AND id IN (SELECT id FROM tenants)`, as)).toMatch(/^refused.*BYPASSRLS/);
    expect(await verdict(statement, { table: 'tenants' })).toBe('accepted');
  });

  onPostgres('a publication of the fence is refused with SQL that settles it', async () => {
    const statement = `${BUMP} ${RANGE}`;
    await sql('CREATE SCHEMA sent; CREATE SCHEMA kept; CREATE PUBLICATION some_tables FOR TABLES IN SCHEMA sent');
    expect(await verdict(statement, { fenceSchema: 'sent' })).toMatch(/^refused: the publication some_tables/);
    expect(await verdict(statement, { fenceSchema: 'kept' })).toBe('accepted');
    await sql('CREATE PUBLICATION all_tables FOR ALL TABLES');
    expect(await verdict(statement, { delivery: 'at-least-once' })).toBe('accepted');
    const refusal = await verdict(statement, { fenceSchema: 'kept' });
    // With room for long names of the publication and the schema.
    expect(refusal.length + 100).toBeLessThan(ERROR_TEXT_MAX);
    await sql(/and then here: (.*)\. To run/.exec(refusal)?.[1] ?? refusal);
    expect(await verdict(statement, { fenceSchema: 'kept' })).toBe('accepted');
    await sql('DROP PUBLICATION all_tables');
  });

  test('a user without rights on the fence is refused with the GRANT, after which the job works', async () => {
    await create('shared');
    const statement = `UPDATE shared SET n = n + 1 WHERE ${RANGE}`;
    await sql('CREATE SCHEMA progress', ...(isPostgres ? ['GRANT USAGE ON SCHEMA progress TO PUBLIC'] : []));
    for (const user of ['first_user', 'second_user']) {
      await sql(isPostgres ? `CREATE ROLE ${user} LOGIN` : `CREATE USER ${user}`, `GRANT ALL ON shared TO ${user}`);
      const metadata = { url: urlOf(user), table: 'shared', statement, fenceSchema: 'progress' };
      const refusal = await verdict(statement, metadata);
      await sql(...(/^refused.*polaris_fence.*?: (GRANT .*); or name/.exec(refusal)?.[1] ?? refusal).split('; '));
      // MySQL has a binary log, and the progress is in another database.
      expect(await verdict(statement, metadata)).toMatch(
        server.name === 'MySQL' ? /^warned: the progress is in/ : /^accepted$/,
      );
      expect(await runLease({ job: user, ...(await planLease(metadata)) })).toMatchObject({ error: null });
    }
    expect(await numberOf('SELECT count(*) FROM shared WHERE n = 2')).toBe(ROWS);
    expect(await verdict(statement, { table: 'shared', fenceSchema: 'absent' })).toMatch(
      /^refused.*CREATE (SCHEMA|DATABASE)/,
    );
  });

  test('wrong rows pause the job only if they are many, however often the check returns each', onceInGate, async () => {
    await create('judged');
    const statement = `UPDATE judged SET n = 1 WHERE ${RANGE}`;
    const errorOf = async (job: string, check: string, more = {}) => {
      const metadata = { url: db().url, table: 'judged', statement, check, batchRows: 16, ...more };
      const { error, bypassed } = await runLease({ job, ...(await planLease(metadata)) });
      return String(error ?? bypassed[0]?.error);
    };
    const repeated = `SELECT j.id FROM judged j JOIN t ON t.place <= 30 WHERE j.id >= :start AND j.id < :end AND j.id = 7`;
    expect(await errorOf('repeated', repeated)).toMatch(/^judged.id = 7: .*selects a row after/);
    const oldest = `SELECT id FROM judged WHERE ${RANGE} AND place <= 12`;
    expect(await errorOf('oldest', oldest)).toMatch(/pause.*raise wrongRowsMax/);
    expect(await errorOf('raised', oldest, { wrongRowsMax: 100 })).toMatch(/^judged.id = 7: .*selects a row after/);
  });

  async function dryRun(more: Partial<SqlMetadata>) {
    return runLease({ job: 'dry', dryRun: true, ...(await planLease({ url: db().url, table: 't', ...more })) });
  }

  test('the dry run has each statement with its plan, and what the check selects before and after', async () => {
    await sql(isPostgres ? 'ANALYZE t' : 'ANALYZE TABLE t');
    const statement = [`INSERT INTO copies SELECT id, place FROM t WHERE ${RANGE}`, `${BUMP} ${RANGE} AND place > 2`];
    const { error, lines } = await dryRun({
      statement,
      check: `SELECT id FROM t WHERE ${RANGE} AND n = 0`,
      batchRows: 100,
    });
    expect(error).toBeNull();
    expect(lines.slice(0, 7)).toEqual([
      'The first batch, which was rolled back:',
      'INSERT INTO copies SELECT id, place FROM t WHERE id >= 7 AND id < 701',
      `${BUMP} id >= 7 AND id < 701 AND place > 2`,
      expect.stringMatching(/^It changes 198 rows in \d+ ms/),
      'The check selects 100 rows before it, and 2 rows after it.',
      expect.stringContaining('would not commit'),
      'The plan of statement 1:',
    ]);
    expect(lines.join('\n')).toMatch(/The plan of statement 2:\n {2}\S/);
    expect(lines.join('\n')).not.toMatch(/undefined|null/);
    expect(lines.at(-1)).toMatch(/^There are about 1,\d\d\d rows/);
    const blind = await dryRun({ statement, check: `SELECT id FROM t WHERE ${RANGE} AND n <> NULL` });
    expect(blind.lines).toContainEqual(expect.stringContaining('selects no row before'));
    expect(await numberOf('SELECT sum(n) + (SELECT count(*) FROM copies) FROM t')).toBe(0);
  });
});
