// @module-tag process
/**
 * Every kind of key on real servers: each row is changed once, no batch exceeds `batchRows`, and a bad row fails alone.
 */

import type { RecordBatch } from 'apache-arrow';
import { afterAll, beforeAll, expect, test } from 'vitest';
import { KeyWalk } from '../../../jobs/sql/batches.ts';
import { readKeys } from '../../../jobs/sql/keys/key-rows.ts';
import { givenBounds } from '../../../jobs/sql/keys/points.ts';
import { findTable } from '../../../jobs/sql/keys/table.ts';
import { planRange } from '../../../jobs/sql/plan.ts';
import { readSettings, type SqlMetadata } from '../../../jobs/sql/settings.ts';
import { bind } from '../../../jobs/sql/syntax/statement.ts';
import { placePause } from '../../../jobs/sql/trial.ts';
import { must } from '../../../src/base/assert.ts';
import { type Database, SERVERS_OF_TIER, takeDatabase } from '../../support/databases.ts';
import { describeEach } from '../../support/needs.ts';
import { IS_NIGHTLY } from '../../support/tiers.ts';
import { type LeaseOptions, planLease, runLease } from './leases.ts';
import { UNTIMED_BATCHES } from './time-limits.ts';

const BATCH_ROWS = 4;

interface Kind {
  /** The SQL types of the columns `a` and `b`. */
  readonly types: readonly string[];
  /** SQL. The row in the middle is the bad one. */
  readonly keys: readonly string[];
  readonly on?: RegExp;
}

const some = (count: number, key: (at: number) => string | bigint) =>
  Array.from({ length: count }, (_, at) => `${key(at)}`);
const two = (at: number) => String(at).padStart(2, '0');
const POSTGRES = /^PostgreSQL/;
const MYSQL = /^M/;
const ONES = 'f'.repeat(32);

const KINDS: Readonly<Record<string, Kind>> = {
  'all signed integers': {
    types: ['bigint'],
    keys: [`${-(2n ** 63n)}`, '-1', ...some(12, (at) => 2n ** 60n + BigInt(at)), `${2n ** 63n - 1n}`],
  },
  'integers just beyond 2^53': { types: ['bigint'], keys: some(12, (at) => 2n ** 53n - 6n + BigInt(at)) },
  'safe integers whose span is not safe': {
    types: ['bigint'],
    keys: ['-9007199254740990', '0', '9007199254740990'],
  },
  'unsigned integers': {
    types: ['bigint unsigned'],
    keys: ['0', ...some(12, (at) => 2n ** 63n - 6n + BigInt(at)), `${2n ** 64n - 1n}`],
    on: MYSQL,
  },
  fractions: { types: ['decimal(30, 20)'], keys: ['-0.5', ...some(12, (at) => `0.999999999999999999${two(at)}`), '1'] },
  'decimals of 30 digits': { types: ['decimal(30, 0)'], keys: some(12, (at) => 10n ** 29n + BigInt(at) ** 9n) },
  'numerics with NaN': { types: ['numeric'], keys: [...some(12, String), "'NaN'"], on: POSTGRES },
  'UUIDs with the same first bits, and all ones': {
    types: ['uuid'],
    keys: [...some(12, (at) => `'${'1'.repeat(30)}${two(at)}'`), `'${ONES}'`],
    on: /PostgreSQL|MariaDB/,
  },
  'binary UUIDs with the same first bits': {
    types: ['binary(16)'],
    keys: some(12, (at) => `x'${'1'.repeat(30)}${two(at)}'`),
    on: MYSQL,
  },
  'binary UUIDs up to all ones': { types: ['binary(16)'], keys: ["x'00'", "x'80'", `x'${ONES}'`], on: MYSQL },
  'UUIDs of versions 1 and 4': {
    types: ['uuid'],
    keys: some(12, (at) => `'${two(at)}000000-0000-${at % 2 === 0 ? 1 : 4}000-8000-${two(50 - at)}0000000000'`),
    on: /MariaDB/,
  },
  'microseconds in the hour that is repeated': {
    types: ['timestamptz'],
    keys: ["'1890-01-01Z'", ...some(12, (at) => `'2025-10-26 02:30:00.0000${two(at)}+0${1 + (at % 2)}'`)],
    on: POSTGRES,
  },
  'timestamps from -infinity to infinity': {
    types: ['timestamp'],
    keys: ["'-infinity'", "'0044-03-15 BC'", ...some(9, (at) => `'2025-01-02 00:00:00.0000${two(at)}'`), "'infinity'"],
    on: POSTGRES,
  },
  microseconds: {
    types: ['datetime(6)'],
    keys: [...some(12, (at) => `'2025-01-02 00:00:00.0000${two(at)}'`), "'9999-12-31 23:59:59.999999'"],
    on: MYSQL,
  },
  seconds: { types: ['timestamp'], keys: some(12, (at) => `'2025-01-02 00:00:${two(at)}'`) },
  'timestamps up to the last one of 2038': {
    types: ['timestamp(3)'],
    keys: ["'2025-01-02'", "'2030-01-02'", 'from_unixtime(2147483647.999)'],
    on: MYSQL,
  },
  dates: { types: ['date'], keys: ["'1969-12-31'", ...some(12, (at) => `'2025-01-${two(at + 1)}'`), "'9999-12-31'"] },
  'two integers': {
    types: ['int', 'bigint'],
    keys: ['0, 7', ...some(12, (at) => `1, ${at}`), '2, -1', `2, ${2n ** 63n - 1n}`],
  },
  'a text and a date': {
    types: ['varchar(9)', 'date'],
    keys: some(12, (at) => `'${['a', "o''c", 'Ä?'][at % 3]}', '2025-02-${two(at + 1)}'`),
  },
};

describeEach(SERVERS_OF_TIER, (server) => {
  const isPostgres = POSTGRES.test(server.name);
  const onPostgres = isPostgres ? test : () => {};
  const onMysql = isPostgres ? () => {} : test;
  const onMaria = server.name === 'MariaDB' ? test : () => {};
  let started: Database | null = null;
  let tables = 0;

  beforeAll(async () => {
    started = await takeDatabase(server);
    await started.query('CREATE TABLE sizes (name varchar(9), found int)');
    if (!isPostgres) return void (await started.query("SET GLOBAL time_zone = '+01:00'"));
    await started.query(`ALTER DATABASE ${started.name} SET timezone = 'Europe/Berlin'`);
    await started.query(`ALTER DATABASE ${started.name} SET datestyle = 'German'`);
  });
  afterAll(() => started?.release());

  const db = () => must(started, 'the server runs');
  const value = async (text: string) => Object.values((await db().query(text))[0] ?? {})[0];
  const tally = async (table: string) =>
    Object.fromEntries(
      (await db().query(`SELECT n, count(*) AS found FROM ${table} GROUP BY n`)).map(({ n, found }) => [
        n,
        Number(found),
      ]),
    );

  /** Counts the changes of each row, and records the size of each batch. */
  function bump(table: string, key: string, more: Partial<SqlMetadata> = {}): SqlMetadata {
    const where = `WHERE ${key} >= :start AND ${key} < :end`;
    const statement = [
      `UPDATE ${table} SET n = n + 1 ${where}`,
      `INSERT INTO sizes SELECT '${table}', count(*) FROM ${table} ${where}`,
    ];
    return { url: db().url, table, statement, batchRows: BATCH_ROWS, ...UNTIMED_BATCHES, ...more };
  }

  async function create({ types, keys }: Kind): Promise<{ readonly table: string; readonly key: string }> {
    const table = `t${++tables}`;
    const names = ['a', 'b'].slice(0, types.length);
    const columns = names.map((name, at) => `${name} ${types[at]} NOT NULL`);
    await db().query(
      `CREATE TABLE ${table} (${columns}, is_bad int, n int DEFAULT 0, PRIMARY KEY (${names}), CHECK (n * is_bad = 0))`,
    );
    const rows = keys.map((key, at) => `(${key}, ${at === keys.length >> 1 ? 1 : 0})`);
    await db().query(`INSERT INTO ${table} (${names}, is_bad) VALUES ${rows}`);
    return { table, key: names.length === 1 ? 'a' : '(a, b)' };
  }

  /** Runs leases until the range is done, and leaves out each point that fails alone. */
  async function runAll(lease: LeaseOptions): Promise<readonly { readonly point: number; readonly error: string }[]> {
    const { cursor, error, bypassed } = await runLease(lease);
    expect([cursor, error]).toEqual([lease.end, null]);
    return bypassed.map(({ start, error }) => ({ point: start, error }));
  }

  // The gate tries the kinds that all servers have only on PostgreSQL.
  const takesCommonKinds = IS_NIGHTLY || server.kind === 'postgres';
  test.each(Object.entries(KINDS).filter(([, { on }]) => on?.test(server.name) ?? takesCommonKinds))(
    '%s',
    async (_, kind) => {
      const { table, key } = await create(kind);
      const lease = { job: table, ...(await planLease(bump(table, key))) };
      const failed = await runAll(lease);
      expect(failed).toEqual([{ point: expect.any(Number), error: expect.stringMatching(/\.(a|\(a, b\)) = /) }]);
      expect(await tally(table)).toEqual({ 0: 1, 1: kind.keys.length - 1 });
      await db().query(`UPDATE ${table} SET is_bad = 0`);
      expect(await runLease({ ...lease, epoch: 100 })).toMatchObject({ error: null, cursor: lease.end });
      expect(await tally(table)).toEqual({ 1: kind.keys.length });
      expect(Number(await value(`SELECT max(found) FROM sizes WHERE name = '${table}'`))).toBeLessThanOrEqual(
        BATCH_ROWS,
      );
    },
  );

  test('rows that were added to a point since the plan are cut into batches too, also by a walk', async () => {
    const { table, key } = await create({ types: ['int', 'int'], keys: ['1, 0', '2, 0'] });
    const lease = { job: table, ...(await planLease(bump(table, key))) };
    await db().query(`INSERT INTO ${table} (a, b) VALUES ${some(13, (at) => `(1, ${at + 1})`)}`);
    await db().query(`UPDATE ${table} SET is_bad = 0`);
    expect(await runAll(lease)).toEqual([]);
    expect(await tally(table)).toEqual({ 1: 15 });
    const sizes = await db().query(`SELECT found FROM sizes WHERE name = '${table}' ORDER BY found`);
    // A slow batch makes the next ones smaller.
    expect(Math.max(...sizes.map(({ found }) => Number(found)))).toBeLessThanOrEqual(4);
    const session = await db().session();
    async function* input() {
      yield* lease.input ?? [];
    }
    const walk = new KeyWalk(await findTable(session, readSettings(lease.metadata)), { ...lease, input });
    const reached = [];
    for (let step = await walk.next(session, 4); step !== null; step = await walk.next(session, 4))
      reached.push(step.reached);
    session.close();
    expect(reached).toEqual([0, 0, 0, 1, 2]);
  });

  test('the keys that a plan has no time to read are divided by their first column', async () => {
    const { table, key } = await create({ types: ['int', 'int'], keys: some(30, (at) => `${at % 5}, ${at}`) });
    await db().query(`UPDATE ${table} SET is_bad = 0`);
    const { metadata } = await planLease(bump(table, key));
    const session = await db().session();
    const bounds = { start: ['0', '0'], end: ['4', '29'], isEndIncluded: true };
    const found = await findTable(session, readSettings(metadata));
    const input: RecordBatch[] = [];
    for await (const batch of readKeys(session, found, { bounds, rows: 30, deadline: 0, isJson: true }))
      input.push(batch);
    session.close();
    expect(input.map(({ numRows }) => numRows)).toEqual([4]);
    expect(await runAll({ job: table, start: 0, end: 4, input, metadata })).toEqual([]);
    expect(await tally(table)).toEqual({ 1: 30 });
  });

  test('a batch within one tenant reads only its own part of the index', async () => {
    await db().query('CREATE TABLE tenants (a int, b int, n int, PRIMARY KEY (a, b))');
    await db().query(`INSERT INTO tenants VALUES ${some(5_000, (at) => `(${at < 4_000 ? 1 : at}, ${at}, 0)`)}`);
    await db().query(`ANALYZE ${isPostgres ? '' : 'TABLE '}tenants`);
    const settings = readSettings(bump('tenants', 'ROW(tenants.a, /* then */ b)'));
    const session = await db().session();
    const table = await findTable(session, settings);
    const explain = async (start: readonly string[], end: readonly string[]) => {
      const { text, values } = bind(must(settings.statements[0], 'there is one'), table, { start, end });
      return (await session.query(`EXPLAIN ${isPostgres ? '' : 'FORMAT=TRADITIONAL '}${text}`, values)).rows;
    };
    const [within, across] = [await explain(['1', '10'], ['1', '20']), await explain(['1', '3995'], ['4005', '0'])];
    session.close();
    if (isPostgres)
      expect(JSON.stringify(within)).toMatch(
        /Index Cond: \(\(a = '1'::bigint\) AND \(b >= '10'::bigint\) AND \(b < '20'/,
      );
    else
      for (const [plan] of [within, across])
        expect([plan?.['type'], Number(plan?.['rows']) < 20]).toEqual(['range', true]);
  });

  test('a value of a key that is not unique is one batch, and is refused if it has more rows than batchRows', async () => {
    await db().query('CREATE TABLE crowds (id int PRIMARY KEY, a int NOT NULL, n int DEFAULT 0)');
    await db().query('CREATE INDEX crowds_a ON crowds (a, id)');
    await db().query(`INSERT INTO crowds (id, a) VALUES ${some(17, (at) => `(${at}, ${at < 12 ? at >> 2 : 3})`)}`);
    const metadata = bump('crowds', 'a', { key: 'a' });
    const why =
      'crowds.a = 3 has more rows than batchRows (4), and a statement cannot take a part of them; use "key": ["a","id"]';
    await expect(planLease(metadata)).rejects.toThrow(why);
    const { cursor, begun, error } = await runLease({ job: 'crowds', start: 0, end: 4, attempts: 1, metadata });
    expect([cursor, begun, String(error)]).toEqual([3, 4, expect.stringContaining(why)]);
    expect(await tally('crowds')).toEqual({ 0: 5, 1: 12 });
    expect(
      await runAll({ job: 'crowds-2', ...(await planLease(bump('crowds', '(a, id)', { key: ['a', 'id'] }))) }),
    ).toEqual([]);
    expect(await tally('crowds')).toEqual({ 1: 5, 2: 12 });
  });

  test('an integer is its own point, unless it is beyond the safe ones', async () => {
    const plannedOf = async (kind: Kind) => {
      const { table } = await create(kind);
      const statement = `DELETE FROM ${table} WHERE a >= :start AND a < :end`;
      const { metadata } = await planRange({ url: db().url, table, statement });
      return (metadata as Partial<SqlMetadata>).planned?.points;
    };
    for (const keys of [
      ['-9007199254740991', '-1'],
      ['0', '9007199254740990'],
    ])
      expect(await plannedOf({ types: ['bigint'], keys })).toBe('plain');
    const texts = await create({ types: ['varchar(9)'], keys: ["'a'"] });
    const plan = await planRange(bump(texts.table, 'a'));
    for await (const batch of plan.inputRows as AsyncIterable<RecordBatch>) expect(batch.numRows).toBe(1);
    expect(plan.metadata).toMatchObject({ planned: { points: 'plain' } });
    expect(await plannedOf({ types: ['bigint'], keys: ['9007199254740991'] })).toBe('steps');
  });

  test('a statement that cannot include the greatest value of a type is refused, and so is a range over times', async () => {
    const { table } = await create({ types: ['bigint'], keys: [`${2n ** 63n - 1n}`] });
    const statement = `DELETE FROM ${table} WHERE a BETWEEN :start AND :end - 1`;
    await expect(planLease({ url: db().url, table, statement })).rejects.toThrow('no value follows the greatest key');
    const dated = await create({ types: ['date'], keys: ["'2025-01-01'"] });
    const { error } = await runLease({ job: dated.table, start: 0, end: 9, metadata: bump(dated.table, 'a') });
    expect(String(error)).toContain('leave out --start and --end');
  });

  onPostgres('a primary key may include columns, and partitions may have the only indexes', async () => {
    await db().query('CREATE TABLE covering (a int, x int, n int DEFAULT 0, PRIMARY KEY (a) INCLUDE (x))');
    await db().query('CREATE TABLE parted (a int, x int, n int DEFAULT 0) PARTITION BY LIST (x)');
    await db().query('CREATE TABLE parted_0 PARTITION OF parted (PRIMARY KEY (a)) FOR VALUES IN (0)');
    await db().query('CREATE TABLE parted_1 PARTITION OF parted FOR VALUES IN (1)');
    await expect(planLease(bump('parted', 'a'))).rejects.toThrow(
      'no index of the partition parted_1 of parted begins with a',
    );
    await db().query('CREATE INDEX ON parted_1 (a)');
    for (const table of ['covering', 'parted']) {
      await db().query(`INSERT INTO ${table} SELECT i, i % 2 FROM generate_series(1, 9) i`);
      const planned = await planLease(bump(table, 'a'));
      expect(await runAll({ job: table, ...planned })).toEqual([]);
      expect(await tally(table)).toEqual({ 1: 9 });
    }
  });

  const run = async (...texts: readonly string[]) => {
    for (const text of texts) await db().query(text);
  };
  const runPlanned = async (metadata: SqlMetadata) => runAll({ job: `j${++tables}`, ...(await planLease(metadata)) });
  const tableOf = async (metadata: SqlMetadata) => {
    const session = await db().session();
    return findTable(session, readSettings(metadata)).finally(() => session.close());
  };

  test('text bounds keep their order for a column with another collation, and the index of the key is searched', async () => {
    const [ofKey, other] = isPostgres
      ? ['COLLATE "und-x-icu"', 'COLLATE "C"']
      : ['CHARSET latin1 COLLATE latin1_general_ci', 'CHARSET latin1 COLLATE latin1_bin'];
    const keys = some(2_000, (at) => `('${'aBcDé'[at % 5]}${at}')`);
    await run(
      `CREATE TABLE words (a varchar(9) ${ofKey} PRIMARY KEY, n int DEFAULT 0)`,
      `CREATE TABLE uses (a varchar(9) ${other}, n int DEFAULT 0)`,
      `INSERT INTO words (a) VALUES ${keys}`,
      `INSERT INTO uses (a) VALUES ${keys}`,
      `ANALYZE ${isPostgres ? '' : 'TABLE '}words`,
    );
    expect(await runPlanned(bump('uses', 'a', { table: 'words', batchRows: 300 }))).toEqual([]);
    expect(await tally('uses')).toEqual({ 1: 2_000 });
    const metadata = bump('words', 'a');
    const statement = must(readSettings(metadata).statements[0], 'there is one');
    const { text, values } = bind(statement, await tableOf(metadata), { start: ['a10'], end: ['a101'] });
    const session = await db().session();
    const { rows } = await session.query(`EXPLAIN ${isPostgres ? '' : 'FORMAT=TRADITIONAL '}${text}`, values);
    session.close();
    expect(JSON.stringify(rows)).toMatch(isPostgres ? /Index Cond: .*>=.*</ : /"type":"range"/);
  });

  test('a job keeps the key of its plan, and fails if that has got other values', async () => {
    await run(
      'CREATE TABLE moved (a int NOT NULL, b int NOT NULL, n int DEFAULT 0, CONSTRAINT old PRIMARY KEY (a))',
      `INSERT INTO moved (a, b) VALUES ${some(9, (at) => `(${at}, ${1_000 * at})`)}`,
    );
    const planned = await planLease(bump('moved', 'a'));
    const drop = isPostgres ? 'CONSTRAINT old' : 'PRIMARY KEY';
    await run(`ALTER TABLE moved DROP ${drop}, ADD UNIQUE (a), ADD PRIMARY KEY (b)`);
    const retype = (type: string) => `ALTER TABLE moved ${isPostgres ? 'ALTER a TYPE' : 'MODIFY a'} ${type}`;
    await run(retype('bigint'));
    expect(await runAll({ job: 'moved', ...planned })).toEqual([]);
    expect(await tally('moved')).toEqual({ 1: 9 });
    await run(retype('varchar(9)'));
    const { error } = await runLease({ job: 'moved-2', ...planned });
    expect(String(error)).toContain('the key a of moved has changed from number to text');
  });

  test('only a key of one number takes the range of a submit', async () => {
    const range = { start: 100_000, end: 200_000 };
    const boundsOf = async (...types: readonly string[]) => {
      const table = `t${++tables}`;
      await run(
        `CREATE TABLE ${table} (${types.map((type, at) => `c${at} ${type}`)}, PRIMARY KEY (${types.map((_, at) => `c${at}`)}))`,
      );
      const { columns } = await tableOf(bump(table, 'a'));
      return givenBounds(
        columns.map(({ kind }) => kind),
        range,
      );
    };
    expect(await boundsOf('int')).toEqual({ start: ['100000'], end: ['200000'] });
    for (const types of [[isPostgres ? 'uuid' : 'binary(16)'], ['varchar(9)'], ['int', 'int']])
      await expect(boundsOf(...types)).rejects.toThrow('leave out --start and --end');
  });

  onPostgres('an index in another order than the key is no index for it', async () => {
    await run('CREATE TABLE patterns (a varchar(9) COLLATE "und-x-icu")', "INSERT INTO patterns VALUES ('a')");
    const metadata = bump('patterns', 'a', { key: 'a' });
    for (const index of ['a text_pattern_ops', 'a COLLATE "C"']) {
      await run(`CREATE INDEX ON patterns (${index})`);
      await expect(planLease(metadata)).rejects.toThrow("begins with a in the column's own collation");
    }
    await run('CREATE INDEX ON patterns (a varchar_ops DESC)');
    expect(await planLease(metadata)).toMatchObject({ start: 0, end: 1 });
  });

  onPostgres('a key of citext is refused unless its operators are in the search path', async () => {
    await run('CREATE SCHEMA addons', 'CREATE EXTENSION citext SCHEMA addons');
    await run('CREATE TABLE nicks (a addons.citext PRIMARY KEY, n int DEFAULT 0)');
    await run("INSERT INTO nicks VALUES ('a'), ('B'), ('c')");
    await expect(planLease(bump('nicks', 'a'))).rejects.toThrow('search path');
    expect(await runPlanned(bump('nicks', 'a', { session: { search_path: 'public, addons' } }))).toEqual([]);
    expect(await tally('nicks')).toEqual({ 1: 3 });
  });

  onPostgres('a key may be a domain over a domain', async () => {
    await run('CREATE DOMAIN inner_id AS bigint NOT NULL', 'CREATE DOMAIN outer_id AS inner_id');
    await run('CREATE TABLE domains (a outer_id UNIQUE, n int DEFAULT 0)', 'INSERT INTO domains VALUES (1), (2)');
    const metadata = bump('domains', 'a', { key: 'a' });
    expect((await tableOf(metadata)).columns).toMatchObject([{ type: 'bigint', isNullable: false }]);
    expect(await runPlanned(metadata)).toEqual([]);
    expect(await tally('domains')).toEqual({ 1: 2 });
  });

  onPostgres('each table of an inheritance that has rows needs an index, and they may have the same keys', async () => {
    await run(
      'CREATE TABLE elder (a int NOT NULL, is_bad int DEFAULT 0, n int DEFAULT 0, CHECK (n * is_bad = 0))',
      'CREATE TABLE heir (PRIMARY KEY (a)) INHERITS (elder)',
      'CREATE TABLE last_heir () INHERITS (heir)',
      'INSERT INTO heir SELECT generate_series(1, 9)',
    );
    expect(await runPlanned(bump('elder', 'a'))).toEqual([]);
    expect(await tally('elder')).toEqual({ 1: 9 });
    await run('INSERT INTO last_heir SELECT i, (i = 5)::int FROM generate_series(1, 9) i', 'UPDATE heir SET n = 0');
    for (const table of ['elder', 'heir'])
      await expect(planLease(bump(table, 'a'))).rejects.toThrow(`no index of the child last_heir of ${table} begins`);
    await run('CREATE INDEX ON last_heir (a)');
    await expect(planLease(bump('heir', 'a', { batchRows: 1 }))).rejects.toThrow('has more rows than batchRows');
    expect(await runPlanned(bump('heir', 'a'))).toEqual([{ point: 5, error: expect.stringContaining('heir.a = 5') }]);
    expect(await tally('heir')).toEqual({ 0: 2, 1: 16 });
  });

  onMysql('the name of a key ignores capitals, and the error for an ENUM names a key that works', async () => {
    await run("CREATE TABLE kinds (UserId int, b enum('z', 'a'), n int DEFAULT 0, PRIMARY KEY (UserId, b))");
    await run("INSERT INTO kinds (UserId, b) VALUES (1, 'a'), (1, 'z'), (2, 'a')");
    await expect(planLease(bump('kinds', 'userid', { key: ['userid', 'b'] }))).rejects.toThrow('"key": "UserId"');
    expect(await runPlanned(bump('kinds', 'userid', { key: 'userid' }))).toEqual([]);
    expect(await runPlanned(bump('kinds', 'userid'))).toEqual([]);
    expect(await tally('kinds')).toEqual({ 2: 3 });
  });

  onMaria('the end of a row version is no part of the key', async () => {
    await run(
      `CREATE TABLE versions (a int PRIMARY KEY, n int DEFAULT 0, since timestamp(6) AS ROW START, till timestamp(6) AS ROW END,
        PERIOD FOR SYSTEM_TIME (since, till)) WITH SYSTEM VERSIONING`,
      `INSERT INTO versions (a) VALUES ${some(9, (at) => `(${at})`)}`,
    );
    expect(await runPlanned(bump('versions', 'a'))).toEqual([]);
    expect(await tally('versions')).toEqual({ 1: 9 });
  });

  test.each(
    isPostgres
      ? []
      : [
          ['cp932', '81E0', '8790'],
          ['cp1251', 'C0', '98'],
        ],
  )('a key in %s is refused if a value does not survive Unicode', async (charset, kept, changed) => {
    const { table } = await create({ types: [`varchar(9) CHARSET ${charset}`], keys: ["'a'", `x'${kept}'`] });
    await run(`UPDATE ${table} SET is_bad = 0`);
    expect(await runPlanned(bump(table, 'a'))).toEqual([]);
    expect(await tally(table)).toEqual({ 1: 2 });
    await run(`INSERT INTO ${table} (a) VALUES (x'${changed}31')`);
    await expect(planLease(bump(table, 'a'))).rejects.toThrow('changes when it is converted to Unicode and back');
  });

  onMysql('times that MySQL cannot compare are refused', async () => {
    await db().query("SET SESSION sql_mode = ''");
    const { table } = await create({ types: ['date'], keys: ["'0000-00-00'", "'2025-01-01'"] });
    await expect(planLease(bump(table, 'a'))).rejects.toThrow('has the invalid date 0000-00-00');
    const stamped = await create({ types: ['timestamp'], keys: ["'2025-01-01'"] });
    await db().query("INSERT INTO mysql.time_zone VALUES (9999, 'N')");
    await db().query("INSERT INTO mysql.time_zone_name VALUES ('Test/Zone', 9999)");
    await db().query("INSERT INTO mysql.time_zone_transition_type VALUES (9999, 0, 3600, 0, 'T')");
    await db().query("SET GLOBAL time_zone = 'Test/Zone'");
    await expect(planLease(bump(stamped.table, 'a'))).rejects.toThrow('ambiguous in the time zone Test/Zone');
  });

  test.each([
    ['bigint', (at: number) => `${at ** 7}`],
    ['uuid', (at: number) => `'${two(at)}000000-0000-4000-8000-000000000000'`],
    ['varchar(9)', (at: number) => `'key ${two(at)}'`],
  ])('a trial counts rows, with a key of the type %s', async (type, keyOf) => {
    const table = `trial_${type.slice(0, 4)}`;
    await db().query(
      `CREATE TABLE ${table} (a ${type === 'uuid' && server.name === 'MySQL' ? 'char(36)' : type} PRIMARY KEY, n int)`,
    );
    await db().query(`INSERT INTO ${table} VALUES ${some(40, (at) => `(${keyOf(at)}, 0)`).join()}`);
    const statement = `UPDATE ${table} SET n = n + 1 WHERE a >= :start AND a < :end`;
    const plan = await planLease({ url: db().url, table, statement });
    const place = (pauseAfter: number | `${number}%`) =>
      placePause({ ...plan, id: table, pauseAfter, log() {}, secret: String });
    const { point, total } = await place(10);
    await runLease({ ...plan, job: table, end: point, delivery: 'at-least-once' });
    expect(await db().query(`SELECT count(*) AS changed FROM ${table} WHERE n = 1`)).toEqual([{ changed: '10' }]);
    expect([total, (await place('25%')).point, (await place(40)).point]).toEqual([40, point, plan.end]);
  });
});
