// @module-tag process
/**
 * A backfill gives the result of its whole statement, or is refused; with parameters, settings and procedures too.
 */

import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test } from 'vitest';
import { runSql } from '../../../chaos/replicas.ts';
import { validateChange } from '../../../jobs/sql/change.ts';
import { inspectFence } from '../../../jobs/sql/fence/proof.ts';
import { preflight } from '../../../jobs/sql/preflight/preflight.ts';
import type { SqlMetadata } from '../../../jobs/sql/settings.ts';
import { errorText, waitReason } from '../../../src/base/errors.ts';
import { type Database, SERVERS_OF_TIER, takeDatabase } from '../../support/databases.ts';
import { describeEach } from '../../support/needs.ts';
import { casesOfTier, nightly, nightlyUnless } from '../../support/tiers.ts';
import { planLease, runLease } from './leases.ts';
import { migrations, TABLES } from './migrations.ts';
import { extendTestBatches } from './time-limits.ts';
import { ACCOUNTS, accountMigrations, BONUS, ownUpsert, write } from './writer.ts';

const ranged = (text: string) => text.replace(/\{([\w.]+)\}/g, '$1 >= :start AND $1 < :end');
const JOB = { id: 'job', delivery: 'exactly-once', range: null, log: () => {}, secret: String } as const;
const ALL_ROWS = Object.entries(TABLES)
  .map(([name, { columns }]) => {
    const cells = columns.split(', ').map((column) => `'|', ${column.split(' ')[0]}`);
    return `SELECT concat_ws(' ', '${name}', ${cells.join()}) AS line FROM ${name}`;
  })
  .join(' UNION ALL ');
let jobs = 0;

extendTestBatches();

/** The refusal, or the warnings. The test servers do not sync. */
async function verdict(metadata: SqlMetadata): Promise<string> {
  const warnings: string[] = [];
  return preflight({ ...JOB, metadata, warn: (text) => warnings.push(text) }).then(
    () => warnings.filter((text) => !/^a crash/.test(text)).join('; '),
    (thrown) => `refused: ${errorText(thrown)}`,
  );
}

/** The last third of the range runs first, as it may with two workers. @returns the log */
async function backfill(metadata: SqlMetadata): Promise<string> {
  const plan = { ...(await planLease(metadata)), job: `job-${jobs++}` };
  const cut = plan.end - Math.ceil((plan.end - plan.start) / 3);
  const worked = [await runLease({ ...plan, start: cut }), await runLease({ ...plan, end: cut, epoch: 2 })];
  expect(
    worked.map(({ error }) => error),
    String(metadata.statement),
  ).toEqual([null, null]);
  return worked.flatMap(({ lines }) => lines).join('\n');
}

describeEach(SERVERS_OF_TIER, (server) => {
  const onceInGate = nightlyUnless(server.kind === 'postgres');
  const isPostgres = server.name.startsWith('PostgreSQL');
  let db: Database;
  const sql = (text: string) => runSql({ kind: isPostgres ? 'postgres' : 'mysql', url: db.url }, text);
  const values = async (query: string) => (await db.query(query)).map((row) => Object.values(row).join());
  const job = (statement: string, more: Partial<SqlMetadata> = {}): SqlMetadata => ({
    url: db.url,
    table: 'orders',
    statement: ranged(statement),
    batchRows: 3,
    ...more,
  });
  const procedure = (name: string, body: string) =>
    sql(
      `CREATE PROCEDURE ${name}(lo bigint, hi bigint) ${isPostgres ? `LANGUAGE plpgsql AS $$BEGIN ${body}; END$$` : `BEGIN ${body}; END`}`,
    );

  async function fill(tables = Object.entries(TABLES)): Promise<void> {
    for (const [name, { rows }] of tables) {
      await db.query(`DELETE FROM ${name}`);
      if (rows !== undefined) await db.query(`INSERT INTO ${name} VALUES ${rows}`);
    }
  }

  /** Reads all tables, and puts a fresh copy in the place of those that have changed. */
  async function takeTables(untouched: readonly string[] = []): Promise<readonly string[]> {
    const rows = (await values(ALL_ROWS)).sort();
    const tables = Object.keys(TABLES).map((name) => rows.filter((row) => row.startsWith(name)).join());
    await fill(Object.entries(TABLES).filter((_, at) => tables[at] !== untouched[at]));
    return tables;
  }

  beforeAll(async () => {
    db = await takeDatabase(server);
    for (const [name, { columns }] of Object.entries(TABLES)) await db.query(`CREATE TABLE ${name} (${columns})`);
    await sql('CREATE INDEX by_customer ON orders (customer)');
    await sql('CREATE VIEW largest AS SELECT max(total) AS most FROM orders');
  });
  beforeEach(() => fill());
  afterAll(() => db?.release());

  // The other tests give the judge each kind of statement. This one compares its verdicts with the effects of many.
  test('migrations end as they do in one piece or are refused, and few right ones are refused', nightly(), async () => {
    const untouched = await takeTables();
    const results: { statement: string; refusal: string | null; isEqual: boolean }[] = [];
    for (const [place, statement] of migrations(isPostgres)) {
      const [table = '', key = 'id'] = place.split('.');
      const metadata = job(statement, { table, key });
      for (const one of ranged(statement).split(';'))
        await db.query(one.replaceAll(':start', '0').replaceAll(':end', '999'));
      const whole = await takeTables(untouched);
      expect(whole, statement).not.toEqual(untouched);
      const refusal = /^refused.*/.exec(await verdict(metadata))?.[0] ?? null;
      // The refusals recommend these forms.
      if (key !== 'id' || statement.includes('a.id > b.id')) expect(refusal, statement).toBeNull();
      if (refusal !== null) expect(refusal, statement).toMatch(/; .*"allow": \["range"\]$/);
      expect(await backfill(refusal === null ? metadata : { ...metadata, allow: ['range'] })).not.toContain('Warning');
      results.push({ statement, refusal, isEqual: String(await takeTables(untouched)) === String(whole) });
    }
    const equal = results.filter(({ isEqual }) => isEqual);
    const needless = equal.filter(({ refusal }) => refusal !== null);
    expect(results.length).toBeGreaterThanOrEqual(60);
    expect(results.filter(({ refusal, isEqual }) => refusal === null && !isEqual)).toEqual([]);
    expect(needless.length, JSON.stringify(needless, null, 2)).toBeLessThanOrEqual(equal.length / 10);
  });

  async function openAccounts(): Promise<void> {
    for (const table of ['accounts', 'moved']) {
      await db.query(`CREATE TABLE IF NOT EXISTS ${table} (id int PRIMARY KEY, balance int NOT NULL)`);
      await db.query(`DELETE FROM ${table}`);
    }
    const rows = Array.from({ length: ACCOUNTS }, (_, at) => `(${2 * at + 2}, ${at})`);
    await db.query(`INSERT INTO accounts VALUES ${rows.join()}`);
  }

  async function balances(): Promise<ReadonlyMap<number, number>> {
    const rows = await db.query('SELECT * FROM accounts UNION ALL SELECT * FROM moved');
    const found = new Map(rows.map((row) => [Number(row['id']), Number(row['balance'])]));
    expect(found.size, 'no account is in both tables').toBe(rows.length);
    return found;
  }

  test.each(
    casesOfTier(
      accountMigrations(isPostgres).map((migration, at) => ({ migration, seed: at + 1 })),
      4,
    ),
  )(
    'beside the writer of seed $seed, no write is lost, and each row ends as in one piece or is reported',
    onceInGate,
    async ({ migration: { statement, select, undoesDeletes, ...step }, seed }) => {
      await openAccounts();
      for (const one of ranged(statement.replace(':rows', `(${select})`)).split(';'))
        await db.query(one.replaceAll(':start', '0').replaceAll(':end', '999'));
      const whole = await balances();
      await openAccounts();
      const metadata = job(statement, {
        table: 'accounts',
        batchRows: 8,
        ...step,
        ...(select && { select: ranged(select) }),
      });
      const lease = { ...(await planLease(metadata)), job: `job-${jobs++}` };
      const [session, stop] = [await db.session(), new AbortController()];
      onTestFinished(() => session.close());
      const work = async () => {
        let worked = await runLease(lease);
        // A job that waits for busy rows goes on with another lease.
        for (let epoch = 2; epoch < 9 && waitReason(worked.error) !== null; epoch++)
          worked = await runLease({ ...lease, epoch });
        return worked;
      };
      const [ledger, { error, bypassed }] = await Promise.all([
        write(session, seed, stop.signal, !undoesDeletes),
        work().finally(() => stop.abort()),
      ]);
      expect([error, ledger.size > 0, bypassed.length < ACCOUNTS / 2], statement).toEqual([null, true, true]);
      const found = await balances();
      const expected = new Map<number, number>();
      for (const id of new Set([...whole.keys(), ...ledger.keys()])) {
        const added = ledger.get(id);
        if (added === null) continue;
        const isReported = bypassed.some(({ start, end }) => start <= id && id < end);
        // A row that was inserted behind the job has no bonus.
        const migrated = whole.get(id) ?? (found.get(id) === added ? 0 : BONUS);
        expected.set(id, (isReported ? migrated % BONUS : migrated) + (added ?? 0));
      }
      expect(found, statement).toEqual(expected);
    },
  );

  test.each(isPostgres ? ['', 'FOR UPDATE'] : [])(
    'in one piece, an upsert of its own table undoes a concurrent delete, unless it locks: "%s"',
    async (lock) => {
      await openAccounts();
      const [application, migration] = [await db.session(), await db.session()];
      onTestFinished(() => application.close());
      onTestFinished(() => migration.close());
      await application.query('BEGIN');
      await application.query('DELETE FROM accounts WHERE id = 2');
      await migration.query('SET lock_timeout = 0');
      const upsert = migration.query(ownUpsert(lock).replace('{id}', 'true'));
      const blocked = 'SELECT 1 FROM pg_locks WHERE NOT granted AND pg_backend_pid() = ANY (pg_blocking_pids(pid))';
      await expect.poll(async () => (await application.query(blocked)).rows).not.toEqual([]);
      await application.query('COMMIT');
      await upsert;
      expect((await balances()).has(2)).toBe(lock === '');
    },
  );

  test(
    'a job that has begun with a refused statement continues with one warning, also after a change',
    onceInGate,
    async () => {
      const before = job('INSERT INTO notes (body) SELECT DISTINCT state FROM orders WHERE {id}');
      expect(await verdict({ ...before, allow: ['range'] })).toBe('');
      expect((await backfill(before)).match(/Warning: the job has begun.*DISTINCT without the key/g)).toHaveLength(1);
      const lines: string[] = [];
      const changed = { ...JOB, before, start: 1, end: 19, log: (line: string) => lines.push(line) };
      await validateChange({ ...before, allow: ['null-keys'] }, changed as never);
      expect(lines.join()).toContain('has begun and continues');
      const { details } = await inspectFence({ ...changed, metadata: before, isFinal: true });
      expect(details?.warning).toMatch(/^the result can be wrong: .*DISTINCT.*whole table$/);
    },
  );

  test('a copy is refused beside a DELETE that cascades to the rows of other batches', onceInGate, async () => {
    await db.query(
      'CREATE TABLE replies (id int PRIMARY KEY, parent int, FOREIGN KEY (parent) REFERENCES replies (id) ON DELETE CASCADE)',
    );
    await db.query('INSERT INTO replies VALUES (1, NULL), (2, NULL), (9, 1)');
    const [copy, remove] = ['INSERT INTO totals SELECT * FROM replies WHERE {id}', 'DELETE FROM replies WHERE {id}'];
    const of = (statement: string) => verdict(job(statement, { table: 'replies' }));
    expect(await of(`${copy}; ${remove}`)).toMatch(/^refused.*ON DELETE.*a second job/);
    expect([await of(copy), await of(remove)]).toEqual(['', '']);
    if (!isPostgres) return;
    expect(await of(`WITH gone AS (${remove} RETURNING *) INSERT INTO totals TABLE gone`)).toMatch(/ON DELETE/);
  });

  test('a copy of children is refused if a second foreign key deletes them in other batches', onceInGate, async () => {
    const refers = (column: string) => `FOREIGN KEY (${column}) REFERENCES users (id) ON DELETE CASCADE`;
    await db.query(`CREATE TABLE mails (sender int, reader int, ${refers('sender')})`);
    const of = (first: string) => verdict(job(`${first}; DELETE FROM users WHERE {id}`, { table: 'users' }));
    const copy = 'INSERT INTO notes SELECT * FROM mails WHERE {sender}';
    expect(await of(copy)).toBe('');
    await db.query(`ALTER TABLE mails ADD ${refers('reader')}`);
    expect(await of(copy)).toMatch(/^refused.*foreign key reader/);
    expect(await of('DELETE FROM mails WHERE {sender}; DELETE FROM mails WHERE {reader}')).toBe('');
  });

  test('a subquery without the range must give each batch the same rows', onceInGate, async () => {
    const of = (value: string, id = 'id', rest = '') => {
      const [from, where] = [
        `(SELECT ${id}, ${value} AS v FROM orders ${rest}) s`,
        `WHERE s.${id} = o.${id} AND {o.id}`,
      ];
      return verdict(
        job(
          isPostgres
            ? `UPDATE orders o SET n = s.v FROM ${from} ${where}`
            : `UPDATE orders o, ${from} SET n = s.v ${where}`,
        ),
      );
    };
    const random = isPostgres ? 'random()' : 'rand()';
    expect(await of('row_number() OVER (ORDER BY day)')).toMatch(/^refused.*with ties/);
    expect(await of(random, 'customer', 'GROUP BY customer')).toMatch(/^refused.*random/);
    for (const value of ['row_number() OVER (ORDER BY day, id DESC)', 'rank() OVER (ORDER BY day)', random])
      expect(await of(value), value).toBe('');
    if (!isPostgres) return;
    const first = (column: string) =>
      verdict(
        job(
          `UPDATE orders o SET n = (SELECT ${column} FROM orders WHERE state = o.state ORDER BY total LIMIT 1) WHERE {id}`,
        ),
      );
    expect([await first('id'), await first('total')]).toEqual([expect.stringContaining('with ties'), '']);
  });

  test('a range may round a key to its date only if the key is a date', async () => {
    await db.query(
      `CREATE TABLE visits (seen ${isPostgres ? 'timestamp' : 'datetime'} PRIMARY KEY, created date NOT NULL UNIQUE)`,
    );
    await db.query("INSERT INTO visits VALUES ('2024-01-01 10:00', '2024-01-01')");
    for (const range of ['date(@) >= :start AND date(@) < :end', '@ >= :start AND @ < CAST(:end AS date)']) {
      const of = (key: string) =>
        verdict(job(`DELETE FROM visits WHERE ${range.replaceAll('@', key)}`, { table: 'visits', key }));
      expect(await of('seen')).toMatch(/^refused.*the first or the last rows/);
      expect(await of('created')).toBe('');
    }
    const shifted = "DELETE FROM visits WHERE seen + interval '1' day >= :start AND seen + interval '1' day < :end";
    expect(await verdict(job(shifted, { table: 'visits' }))).toMatch(/^refused.*the first or the last rows/);
  });

  test('batches may not race for a unique key that a default completes', async () => {
    await db.query('CREATE TABLE latest (customer int, shop int DEFAULT 1, id int, PRIMARY KEY (customer, shop))');
    const rest = 'INTO latest (customer, id) SELECT customer, id FROM orders WHERE {id} ORDER BY id DESC';
    expect(await verdict(job(isPostgres ? `INSERT ${rest} ON CONFLICT DO NOTHING` : `INSERT IGNORE ${rest}`))).toMatch(
      /^refused.*what stays/,
    );
  });

  test('generated numbers cannot follow an ORDER BY, and generated UUIDs do not conflict', async () => {
    await db.query('CREATE TABLE invoices (id serial, token varchar(40) UNIQUE, order_id int UNIQUE)');
    const numbered = 'INSERT INTO invoices (order_id) SELECT id FROM orders WHERE {id}';
    expect(await verdict(job(numbered))).toBe('');
    expect(await verdict(job(`${numbered} ORDER BY day`))).toMatch(/^refused.*only within each batch/);
    const tokens = isPostgres
      ? 'INSERT INTO invoices (token, order_id) SELECT gen_random_uuid(), id FROM orders WHERE {id} ON CONFLICT DO NOTHING'
      : 'INSERT IGNORE INTO invoices (token, order_id) SELECT uuid(), id FROM orders WHERE {id}';
    expect(await verdict(job(tokens))).toBe('');
  });

  test.each(isPostgres ? ['(lower(body))', '(body) WHERE id > 0'] : [])(
    'batches may not race for a unique index on %s',
    async (index) => {
      await sql(`CREATE UNIQUE INDEX once ON notes ${index}`);
      const first = 'INSERT INTO notes SELECT id, state FROM orders WHERE {id} ORDER BY day ON CONFLICT DO NOTHING';
      const said = await verdict(job(first));
      await sql('DROP INDEX once');
      expect(said).toMatch(/^refused.*the same body in notes/);
    },
  );

  test('a statement over :rows is judged with the key that its select gives it', onceInGate, async () => {
    const select = ranged('SELECT id AS doc, state FROM orders WHERE {id}');
    const counts = (by: string) =>
      verdict(job(`INSERT INTO notes (id) SELECT count(*) FROM :rows r GROUP BY r.${by}`, { select }));
    expect(await counts('doc')).toBe('');
    expect(await counts('state')).toMatch(/^refused: in the statement, GROUP BY without the key/);
  });

  test('the statements of a batch see one time, and a clock that runs on is refused', async () => {
    const note = `INSERT INTO notes SELECT id, concat(current_timestamp(6), '') FROM orders WHERE {id}`;
    await backfill(job(`${note}; ${note}`));
    expect(await values('SELECT DISTINCT count(DISTINCT body) FROM notes GROUP BY id')).toEqual(['1']);
    expect((await values('SELECT DISTINCT body FROM notes')).length).toBeGreaterThanOrEqual(6);
    const old = `FROM orders WHERE {id} AND day < ${isPostgres ? 'clock_timestamp()' : 'SYSDATE()'}`;
    expect(await verdict(job(`INSERT INTO archive SELECT * ${old}; DELETE ${old}`))).toMatch(/^refused.*another time/);
  });

  test('a key that the application may move is accepted', onceInGate, async () => {
    expect(await verdict(job('UPDATE orders SET n = 1 WHERE {customer}', { key: 'customer' }))).toBe('');
  });

  test.each(["it's; -- :end ? $1 é", String.raw`C:\'dir\ 😀`])('the parameter %s stays a text', async (text) => {
    const statement = 'INSERT INTO notes SELECT 1-:less, :text FROM orders WHERE {id} AND day < :cutoff AND :yes';
    const metadata = job(statement, { params: { text, less: -2, cutoff: '2024-01-02', yes: true } });
    if (!isPostgres) await sql('ALTER TABLE notes CONVERT TO CHARACTER SET utf8mb4');
    expect(await verdict(metadata)).toBe('');
    await backfill(metadata);
    expect(await values('SELECT * FROM notes')).toEqual(Array(3).fill(`3,${text}`));
    expect(await verdict(job(statement))).toMatch(/^refused.*has the parameter :less.*"params"/);
    expect(await verdict(job(statement, { params: { less: [1] } }))).toMatch(/^refused: params.less must be/);
  });

  test.each(isPostgres ? [] : ['😀'])('a job connects while another session runs a statement with %s', async (text) => {
    const other = await db.session();
    await db.query("DO get_lock('held', 0)");
    const waiting = other.query(`SELECT get_lock('held', 60) AS got, '${text}' AS text`);
    await expect.poll(async () => (await values('SHOW PROCESSLIST')).join()).toContain('User lock');
    const said = await verdict(job('UPDATE orders SET n = 1 WHERE {id}'));
    await db.query("DO release_lock('held')");
    await waiting.finally(() => other.close());
    expect(said).toBe('');
  });

  test('SET LOCAL holds in each batch on PostgreSQL, and is refused with the right form elsewhere', async () => {
    const note =
      "INSERT INTO notes SELECT 1, current_setting('app.who') || current_setting('lock_timeout') FROM orders WHERE {id}";
    const metadata = job(`SET LOCAL app.who = :who; set local lock_timeout TO '700ms'; ${note}`, {
      params: { who: "o'  b " },
    });
    if (!isPostgres) return expect(await verdict(metadata)).toMatch(/^refused.*"session"/);
    expect(await verdict(metadata)).toBe('');
    await backfill(metadata);
    expect(await values('SELECT DISTINCT body FROM notes')).toEqual(["o'  b 700ms"]);
    expect(await verdict(job(`${note}; SET LOCAL work_mem = '8MB'`))).toMatch(/^refused.*before all other statements/);
  });

  test('a procedure runs once for each row, and is refused if it may commit or computes per batch', async () => {
    await procedure('bump', `UPDATE orders SET n = n + 1 WHERE id >= lo AND id < hi${isPostgres ? '' : '; SELECT 1'}`);
    await procedure('saves', `CALL bump(lo, hi); ${isPostgres ? 'COMMIT' : 'TRUNCATE notes'}`);
    await procedure('nests', 'CALL saves(lo, hi)');
    await procedure('laps', 'UPDATE orders SET n = n + 1 WHERE id BETWEEN lo AND hi');
    await procedure(
      'sums',
      'INSERT INTO notes SELECT count(*), state FROM orders WHERE id >= lo AND id < hi GROUP BY state',
    );
    const empty = isPostgres ? 'TRUNCATE TABLE notes' : 'DELETE FROM notes';
    await procedure('resets', `${empty}; INSERT INTO notes SELECT id, state FROM orders WHERE id >= lo AND id < hi`);
    const handling = (postgres: string, mysql: string) =>
      isPostgres
        ? `CALL bump(lo, hi); EXCEPTION WHEN OTHERS THEN ${postgres}`
        : `DECLARE EXIT HANDLER FOR SQLEXCEPTION ${mysql}; CALL bump(lo, hi)`;
    await procedure('hides', handling("RAISE NOTICE 'skipped'", 'DO 1'));
    await procedure('tells', handling('RAISE', 'RESIGNAL'));
    const call = (name: string) => job(`CALL ${name}(:start, :end)`);
    expect(await verdict(call('nests'))).toMatch(/^refused: the procedure saves has (COMMIT|TRUNCATE)/);
    expect(await verdict(call('laps'))).toMatch(/^refused: in the routine laps, BETWEEN includes :end/);
    expect(await verdict(job('CALL laps(:start, :end - 1)'))).toBe('');
    expect(await verdict(call('resets'))).toMatch(/^refused.*repeats a write to notes/);
    expect(await verdict(call('hides'))).toMatch(/^refused.*would skip locked rows/);
    expect(await verdict(call('tells'))).toBe('');
    expect(await verdict(call('sums'))).toMatch(/^refused: in the routine sums, GROUP BY/);
    expect(await verdict(call('absent'))).toMatch(/^refused.*absent/);
    expect(await verdict(call('bump'))).toBe('');
    await backfill(call('bump'));
    expect(await values('SELECT DISTINCT n FROM orders')).toEqual(['1']);
  });
});
