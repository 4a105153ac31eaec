// @module-tag process
/**
 * Jobs with `select` on real servers: each row is written once with its own answer, no answer is paid twice, and values
 * arrive as they were.
 */

import { execFile } from 'node:child_process';
import { once } from 'node:events';
import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { promisify } from 'node:util';
import { afterAll, beforeAll, beforeEach, expect, onTestFinished, test, vi } from 'vitest';
import { PROGRAM } from '../../../chaos/cluster.ts';
import { HeldRows } from '../../../jobs/sql/compute/held-rows.ts';
import { Relation } from '../../../jobs/sql/compute/relation.ts';
import { Versions } from '../../../jobs/sql/compute/versions.ts';
import { SqlPlan } from '../../../jobs/sql/index.ts';
import type { SqlMetadata } from '../../../jobs/sql/settings.ts';
import { must } from '../../../src/base/assert.ts';
import { ROWS_DONE } from '../../../src/base/services/spending.ts';
import { MemoryData } from '../../../src/client/testing/memory-data.ts';
import type { JobFunction } from '../../../src/jobtype/calls/function-context.ts';
import { Meter } from '../../../src/jobtype/meter.ts';
import type { TaskOrder } from '../../../src/protocol/wire/messages.ts';
import { timeoutOfTask } from '../../../src/worker/jobhost/process/attempt.ts';
import { nodeStop } from '../../../src/worker/jobhost/protocol/node-stop.ts';
import { TaskState } from '../../../src/worker/jobhost/thread/task/task-state.ts';
import { polarisIn } from '../../run/in-process.ts';
import { type Database, SERVERS, takeDatabase } from '../../support/databases.ts';
import { describeEach } from '../../support/needs.ts';
import { LONGER_THAN_STALL_MS } from '../../support/stalls.ts';
import { nightly, nightlyUnless } from '../../support/tiers.ts';
import { type LeaseOptions, planLease, runLease } from './leases.ts';
import { UNTIMED_BATCHES } from './time-limits.ts';

const sent = vi.hoisted(() => ({ directory: '' }));
vi.mock('../../../jobs/sql/compute/sent-code.ts', () => ({
  sentCode: () => ({ ...sent, cwd: sent.directory, manifest: { entry: 'slug.mjs', label: 'slug.mjs' } }),
}));

const RANGE = 'id >= :start AND id < :end';
type Row = Record<string, unknown>;

/** What the service does with the texts of a request: a status, or its items. */
let serve: (texts: readonly string[]) => Promise<number | readonly object[]> | number | readonly object[];
const embed = (texts: readonly string[]) => texts.map((text) => ({ embedding: [text.length, 0.5] }));
/** The texts that it has answered. */
let paid: string[] = [];
const service = createServer(async (request, response) => {
  const { input } = (await json(request)) as { input: string[] };
  const data = await serve(input);
  if (typeof data !== 'number') paid.push(...input);
  response.writeHead(typeof data === 'number' ? data : 200).end(JSON.stringify({ data, tokens: 10 * input.length }));
});

beforeAll(async () => {
  sent.directory = mkdtempSync(join(tmpdir(), 'polaris-transform-'));
  writeFileSync(join(sent.directory, 'slug.mjs'), 'export default (...all) => globalThis.transform(...all);');
  await once(service.listen(0, '127.0.0.1'), 'listening');
});
beforeEach(() => {
  [serve, paid] = [embed, []];
});
afterAll(() => {
  service.close();
  rmSync(sent.directory, { recursive: true });
});

function transform<In = Row>(called: JobFunction<In>): Partial<SqlMetadata> {
  vi.stubGlobal('transform', called);
  return { transform: './slug.mjs' };
}

function http(chunk = 16): Partial<SqlMetadata> {
  const url = `http://127.0.0.1:${(service.address() as AddressInfo).port}/`;
  const answers = { each: 'data', result: { vector: 'embedding' }, status: { '5xx': 'retry' } } as const;
  return { http: { url, chunk, body: { input: '{rows.body}' }, ...answers } };
}

test('taskTimeoutMs limits the task of a backfill, unless it has a step', () => {
  const limitOf = (metadata: object) => {
    const order = {
      name: 'sql',
      metadata: JSON.stringify(metadata),
      mayOvertake: true,
      options: { taskTimeoutMs: 100 },
    };
    return timeoutOfTask(order as TaskOrder, 'client');
  };
  expect([limitOf({ select: '', command: [] }), limitOf({ select: '' })]).toEqual([null, 100]);
});

test('an answer is found by the key of a changed row only if no other row can be meant', () => {
  const held = new HeldRows();
  const [first, second] = held.match(
    [
      ['1', 'a'],
      ['2', 'b'],
    ],
    [0],
  );
  const again = held.match(
    [
      ['1', 'edited'],
      ['2', 'inserted'],
      ['2', 'edited'],
    ],
    [0],
  );
  expect(again.map((row) => [first, second].indexOf(row))).toEqual([0, -1, -1]);
});

describeEach(SERVERS, (server) => {
  const onceInGate = nightlyUnless(server.kind === 'postgres');
  const isPostgres = server.name.startsWith('PostgreSQL');
  let started: Database | null = null;
  let count = 0;
  beforeAll(async () => {
    started = await takeDatabase(server);
  });
  afterAll(() => started?.release());
  const db = () => must(started, 'the server runs');

  const update = (table: string, set: string, and = '') =>
    isPostgres
      ? `UPDATE ${table} d SET ${set} FROM :rows r WHERE d.id = r.id ${and}`
      : `UPDATE ${table} d JOIN :rows r ON d.id = r.id ${and} SET ${set.replace(/(^|, )(\w+) =/g, '$1d.$2 =')}`;

  /** A table with the bodies `b1`, `b2` and so on, and a job that counts its writes in `n`. */
  async function docs(rows: number, { type = 'bigint', keyOf = (id: number) => `${id}` } = {}) {
    const table = `docs_${++count}`;
    const vector = isPostgres ? 'real[]' : 'json';
    await db().query(
      `CREATE TABLE ${table} (id ${type} PRIMARY KEY, body text, v ${vector}, n int DEFAULT 0 CHECK (n < 9))`,
    );
    const values = Array.from({ length: rows }, (_, at) => `(${keyOf(at + 1)}, 'b${at + 1}')`);
    await db().query(`INSERT INTO ${table} (id, body) VALUES ${values.join()}`);
    const select = `SELECT id, body FROM ${table} WHERE ${RANGE}`;
    const metadata = { url: db().url, table, select, statement: update(table, 'v = r.vector, n = d.n + 1') };
    const bodies = async (where: string) =>
      (await db().query(`SELECT body FROM ${table} WHERE ${where} ORDER BY id`)).map((row) => row['body']);
    return { table, metadata, bodies };
  }

  const preflight = (metadata: SqlMetadata) => {
    const delivery = metadata.statement === undefined ? 'at-least-once' : 'exactly-once';
    return new SqlPlan().preflight({ id: 'new', metadata, delivery, range: null, warn: () => {} } as never);
  };

  /** All points in one task. */
  async function run(metadata: SqlMetadata, more: Partial<LeaseOptions> = {}) {
    const job = `job-${++count}`;
    const lease = { job, ...(await planLease(metadata)), ...more };
    const worked = await runLease(lease);
    const sink = () => new SqlPlan().inspectSink({ id: job, metadata, isFinal: true, log: () => {} } as never);
    // Overtaken points have not failed. Their outcomes are in `late`.
    return { ...worked, lease, sink };
  }

  async function exported(metadata: SqlMetadata) {
    const worked = await run(metadata, { delivery: 'at-least-once' });
    const rows = (await worked.outputs()).flatMap(({ batch }) => batch.toArray().map((row) => row.toJSON()));
    return { ...worked, rows };
  }

  test('each row is called and written once, outside of any transaction, however often its points run', async () => {
    const { table, metadata, bodies } = await docs(40, { keyOf: (id) => `${id * id}` });
    const open = isPostgres
      ? "SELECT 1 FROM pg_stat_activity WHERE state LIKE 'idle in%'"
      : 'SELECT 1 FROM information_schema.innodb_trx';
    const transactions: unknown[] = [];
    serve = async (texts) => {
      transactions.push(...(await db().query(open)));
      return embed(texts);
    };
    const { error, cursor, lease, sink } = await run({ ...metadata, ...http() });
    expect([error, cursor, transactions]).toEqual([null, lease.end, []]);
    expect(await runLease({ ...lease, epoch: 2 })).toMatchObject({ error: null, cursor: lease.end });
    expect([paid, await bodies('n <> 1')]).toEqual([await bodies('true'), []]);
    expect((await db().query(`SELECT v FROM ${table} WHERE id = 100`))[0]?.['v']).toMatch(/^.3, ?0.5.$/);
    expect(await sink()).toEqual({ held: [{ start: 1, end: 1_601 }], changed: 40, unwritten: 0 });
  });

  test.each([
    ['integers', {}],
    ['texts', { type: 'varchar(9)', keyOf: (id: number) => `'k${100 + id}'` }],
  ])(
    'keys of %s: rows that the service or the server refuses fail alone, and the others are paid once',
    async (_, key) => {
      const { table, metadata, bodies } = await docs(40, key);
      await db().query(`UPDATE ${table} SET n = 8 WHERE body IN ('b7', 'b40')`);
      serve = (texts) => (texts.includes('b3') ? 400 : embed(texts));
      const select = metadata.select.replace('body', `body, ${isPostgres ? 'random' : 'rand'}() AS differs`);
      const { error, bypassed, lease, sink } = await run({ ...metadata, ...http(), select });
      expect([error, bypassed.map(({ start, end }) => [start - lease.start + 1, end - start])]).toEqual([
        null,
        [3, 7, 40].map((row) => [row, 1]),
      ]);
      expect(bypassed[0]).toMatchObject({ how: 'reject', error: expect.stringMatching(/\.id = (k10)?3: .* 400/) });
      expect([await bodies('n <> 1'), paid.length, new Set(paid).size]).toEqual([['b3', 'b7', 'b40'], 39, 39]);
      expect((await sink()).held).toHaveLength(3);

      await db().query(`UPDATE ${table} SET n = 0 WHERE n = 8`);
      [serve, paid] = [embed, []];
      expect(await runLease({ ...lease, epoch: 2 })).toMatchObject({ error: null, bypassed: [] });
      expect([await bodies('n <> 1'), paid]).toEqual([[], ['b3', 'b7', 'b40']]);
    },
  );

  test('of a point with many rows only the bad one is left, and a retry calls only that', onceInGate, async () => {
    const { metadata, bodies } = await docs(30, { type: 'decimal(9, 2)', keyOf: (id) => `${id / 100}` });
    serve = (texts) => (texts.includes('b12') ? 400 : embed(texts));
    const { error, bypassed, lease } = await run({ ...metadata, ...http(8) });
    expect([error, bypassed.length, await bodies('n <> 1'), paid.length]).toEqual([null, 1, ['b12'], 29]);
    [serve, paid] = [embed, []];
    expect(await runLease({ ...lease, epoch: 2 })).toMatchObject({ error: null, bypassed: [] });
    expect([await bodies('n <> 1'), paid]).toEqual([[], ['b12']]);
  });

  test('a row that changes or goes during the call is not written, and is counted', async () => {
    const { table, metadata, bodies } = await docs(10);
    serve = async (texts) => {
      await db().query(`UPDATE ${table} SET body = 'edited' WHERE id = 2`);
      await db().query(`DELETE FROM ${table} WHERE id = 5`);
      return embed(texts);
    };
    const statement = update(table, 'v = r.vector, n = d.n + 1', 'AND d.body = r.body');
    const { error, sink } = await run({ ...metadata, ...http(), statement });
    expect([error, await bodies('n <> 1')]).toEqual([null, ['edited']]);
    expect(await sink()).toMatchObject({ changed: 8, unwritten: 2 });
  });

  /** A function that appends `!` to its column `text`. The application edits row 2 during the first calls for it. */
  function besideEdits(table: string, edits: number, set = "body = concat(body, '+')") {
    const calls: unknown[] = [];
    const step = transform(async (row) => {
      const { id = row['doc'], text = row['body'] } = row;
      calls.push(id);
      if (id === 2 && calls.filter((one) => one === 2).length <= edits)
        await db().query(`UPDATE ${table} SET ${set} WHERE id = 2`);
      return { fresh: `${Object(text).body ?? text}!` };
    });
    return { step, calls };
  }

  test.each([
    ['id, body', 'id'],
    ['*', 'id'],
    ['id AS doc, body AS text', 'doc'],
    [`id, lower(t.BODY) AS text, ${isPostgres ? 'random' : 'rand'}() AS differs, now() AS seen`, 'id'],
    ...(isPostgres ? [['id, to_jsonb(t) AS text', 'id']] : []),
  ])(
    'with SELECT %s, only a row that changes during its call is computed again, and counted',
    onceInGate,
    async (list, key) => {
      const { table, metadata, bodies } = await docs(4);
      const { step, calls } = besideEdits(table, 1);
      const select = `SELECT ${list} FROM ${table} t WHERE ${RANGE}`;
      const statement = update(table, 'body = r.fresh').replace('r.id', `r.${key}`);
      const { error, late, sink } = await run({ ...metadata, ...step, select, statement });
      expect([error, await bodies('true'), calls.sort()]).toEqual([
        null,
        ['b1!', 'b2+!', 'b3!', 'b4!'],
        [1, 2, 2, 3, 4],
      ]);
      expect(late).toMatchObject([{ start: 2, end: 3, how: 'done', isRepeated: true }]);
      expect(await sink()).toMatchObject({ changed: 4, unwritten: 0 });
    },
  );

  test('a row that changes during every call fails by name, and keeps the value of the application', async () => {
    const { table, metadata, bodies } = await docs(3);
    const { step, calls } = besideEdits(table, 99);
    const { bypassed } = await run({ ...metadata, ...step, statement: update(table, 'body = r.fresh') });
    expect(bypassed).toMatchObject([{ start: 2, end: 3, error: expect.stringMatching(/\.id = 2: .* 6 times/) }]);
    expect([await bodies('true'), calls.length]).toEqual([['b1!', 'b2++++++', 'b3!'], 8]);
  });

  test('a column that the server stamps at the write, as with now(), is not compared', onceInGate, async () => {
    const { table, metadata, bodies } = await docs(3);
    const { step, calls } = besideEdits(table, 99, 'n = n + 1');
    const select = metadata.select.replace('body', 'body, n');
    await run({ ...metadata, ...step, select, statement: update(table, 'body = r.fresh, n = abs(7)') });
    expect([await bodies('n = 7'), calls.length]).toEqual([['b1!', 'b2!', 'b3!'], 3]);
  });

  test(
    'with overwrite in allow, a row that changes during its call is written as it was computed',
    onceInGate,
    async () => {
      const { table, metadata, bodies } = await docs(3);
      const { step, calls } = besideEdits(table, 99);
      await run({ ...metadata, ...step, allow: ['overwrite'], statement: update(table, 'body = r.fresh') });
      expect([await bodies('true'), calls.length]).toEqual([['b1!', 'b2!', 'b3!'], 3]);
    },
  );

  test.each([
    ['a guard on the text', "body = 'edited'", 'AND d.body = r.body', 'edited', 1],
    ['a guard on a counter', "body = 'edited', n = 1", 'AND d.n = r.n', 'edited', 1],
    ['a change of a column that is not written', 'n = 1', '', 'b2!', 0],
  ])('%s costs no second call', onceInGate, async (_, set, guard, body, unwritten) => {
    const { table, metadata, bodies } = await docs(3);
    const { step, calls } = besideEdits(table, 1, set);
    const select = metadata.select.replace('body', 'body, n');
    const { sink } = await run({ ...metadata, ...step, select, statement: update(table, 'body = r.fresh', guard) });
    expect([await bodies('true'), calls, (await sink()).unwritten]).toEqual([
      ['b1!', body, 'b3!'],
      [1, 2, 3],
      unwritten,
    ]);
  });

  test('a value that the application fills in first is kept, if the select looks for NULL', onceInGate, async () => {
    const { table, metadata, bodies } = await docs(3);
    await db().query(`UPDATE ${table} SET body = NULL`);
    const { step } = besideEdits(table, 1, "body = ''");
    const select = `SELECT id, 'x' AS text FROM ${table} WHERE ${RANGE} AND body IS NULL`;
    const { error, sink } = await run({ ...metadata, ...step, select, statement: update(table, 'body = r.fresh') });
    expect([error, await bodies('true'), (await sink()).unwritten]).toEqual([null, ['x!', '', 'x!'], 1]);
  });

  test.each([
    ['float(24)', '0.1234567', '0.1234568'],
    ['json', `'{"a": 1.0}'`, "'null'"],
    ['varchar(9)', "'a'", "'A'"],
    isPostgres ? ['bytea', "'\\xfe'", "'\\xff'"] : ['blob', "x'fe'", "x'ff'"],
  ])('a %s is computed again only if it has changed', async (type, before, after) => {
    const table = `versions_${++count}`;
    await db().query(`CREATE TABLE ${table} (id int PRIMARY KEY, a ${type})`);
    await db().query(`INSERT INTO ${table} VALUES (1, ${before}), (2, ${before}), (3, NULL)`);
    const calls: unknown[] = [];
    const step = transform(async (row) => {
      if (calls.push(row['id']) === 2) await db().query(`UPDATE ${table} SET a = ${after} WHERE id = 2`);
      return row;
    });
    const select = `SELECT id, a FROM ${table} WHERE ${RANGE}`;
    const { error } = await run({ url: db().url, table, select, statement: update(table, 'a = r.a'), ...step });
    expect([error, calls.sort()]).toEqual([null, [1, 2, 2, 3]]);
  });

  test('no version is read for a job that writes only columns that it does not read', onceInGate, async () => {
    const { table, metadata } = await docs(3);
    const recording = vi.spyOn(Versions.prototype, 'record');
    onTestFinished(() => recording.mockRestore());
    const select = `SELECT t.id, t.body, 2 * t.id AS n FROM ${table} t WHERE ${RANGE}`;
    const { error } = await run({ ...metadata, ...http(), select });
    expect([error, paid.length, recording.mock.calls.length]).toEqual([null, 3, 0]);
  });

  test('the preflight warns if a written row cannot be found for the comparison', onceInGate, async () => {
    const { table, metadata } = await docs(3);
    const select = metadata.select.replace('id,', 'id + 0 AS doc,');
    const statement = update(table, 'body = r.body').replace('r.id', 'r.doc + 0');
    const warn = vi.fn();
    const job = {
      id: 'new',
      metadata: { ...metadata, select, statement, allow: ['range'] },
      delivery: 'exactly-once',
      range: null,
      warn,
    };
    await new SqlPlan().preflight(job as never);
    expect(warn).toHaveBeenCalledWith(expect.stringMatching(/\.body without comparing it to what it has read/));
  });

  test('a lost connection and a locked row cost no second call', async () => {
    const { table, metadata, bodies } = await docs(500);
    const holder = await db().session();
    onTestFinished(() => holder.close());
    serve = async (texts) => {
      await holder.begin({ lockMs: 60_000, statementMs: 60_000 });
      await holder.query(`SELECT 1 FROM ${table} WHERE id = 9 FOR UPDATE`);
      const others = isPostgres
        ? "SELECT pg_terminate_backend(pid) FROM pg_stat_activity WHERE state = 'idle' AND query = 'ROLLBACK'"
        : 'SELECT max(id) AS id FROM information_schema.processlist';
      const [last] = await db().query(others);
      if (!isPostgres) await db().query(`KILL ${last?.['id']}`);
      return embed(texts);
    };
    const running = run({ ...metadata, ...http(), lockSeconds: 0.01 }, { end: 11 });
    await expect.poll(async () => (await bodies('n = 1')).length).toBeGreaterThan(0);
    await holder.rollback();
    expect([(await running).error, await bodies('n <> 1 AND id < 11'), paid.length]).toEqual([null, [], 10]);
  });

  test('a deadlock costs no second call', async () => {
    const { table, metadata, bodies } = await docs(500);
    const [gate, rival] = [await db().session(), await db().session()];
    for (const session of [gate, rival]) {
      onTestFinished(() => session.close());
      await session.begin({ lockMs: 60_000, statementMs: 60_000, idleMs: 60_000 });
    }
    // The victim is in PostgreSQL the one that looks first, and in MySQL the one that has changed less.
    if (isPostgres) await rival.query("SET LOCAL deadlock_timeout = '60s'");
    await rival.query(`UPDATE ${table} SET n = 2 WHERE id = 9`);
    await rival.query(`UPDATE ${table} SET n = 2 WHERE id > 400`);
    await gate.query(`SELECT 1 FROM ${table} WHERE id = 5 FOR UPDATE`);
    const waits = isPostgres
      ? 'SELECT count(*) AS value FROM pg_locks WHERE NOT granted'
      : "SHOW GLOBAL STATUS LIKE 'Innodb_row_lock_current_waits'";
    const waiting = async () => Number(Object.values((await db().query(waits))[0] ?? {}).at(-1));
    const session = isPostgres ? { session: { deadlock_timeout: '10ms' } } : {};
    const running = run({ ...metadata, ...http(), ...session, ...UNTIMED_BATCHES, lockSeconds: 60 }, { end: 11 });
    await expect.poll(waiting).toBe(1);
    const locking = rival.query(`SELECT 1 FROM ${table} WHERE id = 1 FOR UPDATE`);
    await expect.poll(waiting).toBe(2);
    await gate.rollback();
    await locking;
    expect(await bodies('n = 1')).toEqual([]);
    await rival.rollback();
    expect([(await running).error, await bodies('n <> 1 AND id < 11'), paid.length]).toEqual([null, [], 10]);
  });

  test.each([
    ['fewer items', (texts: readonly string[]) => embed(texts).slice(1), /9/],
    ['another field', (texts: readonly string[]) => texts.map(() => ({ embeding: [1] })), /embedding/],
  ])('an answer with %s writes nothing', onceInGate, async (_, answer, why) => {
    const { metadata, bodies } = await docs(10);
    serve = answer;
    const { bypassed } = await run({ ...metadata, ...http() });
    expect(bypassed).toMatchObject([{ start: 1, end: 11, error: expect.stringMatching(why) }]);
    expect(await bodies('n <> 0')).toEqual([]);
  });

  test.each<[string, JobFunction<Row[]>, string]>([
    ['in another order', (rows) => rows.toReversed().map(({ id }) => ({ id, vector: [1] })), 'not that of its row'],
    ['that are too few', (rows) => rows.slice(1), 'got a list of 2 and returned a list of 1'],
    ['that are missing', () => {}, 'returned no list'],
    ['that are two for a row', (rows) => rows.map(() => [{ vector: [1] }, { vector: [2] }]), 'can store only one'],
    ['with a misspelt field', (rows) => rows.map(() => ({ vektor: [1] })), 'no field "vector"; it has vektor'],
  ])('answers of a function %s write nothing', onceInGate, async (_, called, why) => {
    const { metadata, bodies } = await docs(2);
    const { bypassed } = await run({ ...metadata, ...transform(called), chunk: 2 });
    expect([bypassed[0]?.error, await bodies('n <> 0')]).toEqual([expect.stringContaining(why), []]);
  });

  /** A job over three rows, and a second table. In statements, `$t` and `$o` are their names. */
  async function withOther(columns: string, statement: string) {
    const { table, metadata, bodies } = await docs(3);
    const named = (text: string) => text.replaceAll('$t', table).replaceAll('$o', `${table}_other`);
    const query = async (text: string) => (await db().query(named(text))).map((row) => Object.values(row).join());
    await query(`CREATE TABLE $o (${columns})`);
    return { metadata: { ...metadata, statement: named(statement) }, bodies, query };
  }

  const stars = isPostgres
    ? ['*', 'r.*', 'ALL *', 'DISTINCT ON (id) *', 'r.id, to_json(r)']
    : ['*, NULL', 'r.*, NULL', 'ALL *, NULL'];
  test.each(stars)('a field that SELECT %s would lose pauses the job', onceInGate, async (list) => {
    const { metadata, query } = await withOther(
      'id int, body text, slug text',
      `INSERT INTO $o SELECT ${list} FROM :rows r`,
    );
    const { error, cursor } = await run({ ...metadata, ...transform((row) => ({ ...row, slug: 's' })) });
    expect([String(error), cursor, await query('SELECT id FROM $o')]).toEqual([
      expect.stringContaining('r.slug'),
      1,
      [],
    ]);
  });

  test.each([
    'CASE WHEN r.a > r.b THEN 2 ELSE 1 END',
    'length(concat(greatest(r.a,r.b)))',
    '(SELECT length(x.a) FROM :rows x WHERE x.id = r.id ORDER BY x.b DESC LIMIT 1)',
  ])('numbers that %s would order as texts pause the job, until they are cast', onceInGate, async (value) => {
    const { table, metadata, bodies } = await docs(1);
    const step = transform(() => ({ a: 10, b: 9 }));
    const setting = (sql: string) => run({ ...metadata, statement: update(table, `n = ${sql}`), ...step });
    expect(String((await setting(value)).error)).toContain('9 after 10');
    await setting(value.replace(/r\.[ab]|x\.b/g, 'CAST($& AS DECIMAL)'));
    expect(await bodies('n = 2')).toEqual(['b1']);
  });

  test.each(['bdoy', 'Body', 'new_body'])(
    'the unused field %s pauses the job before the old body is written',
    onceInGate,
    async (name) => {
      const { table, metadata, bodies } = await docs(3);
      const statement = update(table, 'body = r.body, n = r.one');
      // A row behind it would only be written if it were in the same batch, whose size depends on the time.
      const step = transform((row) => ({ ...row, one: 1, [row['id'] === 3 ? name : 'body']: 'new' }));
      const { error } = await run({ ...metadata, statement, ...step });
      expect([String(error), await bodies('n = 0')]).toEqual([expect.stringContaining(`field "${name}"`), ['b3']]);
    },
  );

  test('another unused field is reported once, unless it repeats a selected value', onceInGate, async () => {
    const { table, metadata } = await docs(3);
    const statement = update(table, 'v = r.vector', "AND d.body <> '' AND EXISTS (SELECT * FROM (SELECT 1) one)");
    for (const name of ['tokens', 'body']) {
      const { error, lines } = await run({
        ...metadata,
        statement,
        ...transform((row) => ({ ...row, vector: [1], [name]: 'x' })),
      });
      expect([error, lines]).toEqual([
        null,
        [expect.stringContaining(`field "${name}" of the answer, so it is not stored`)],
      ]);
    }
  });

  const INSERT = 'INSERT INTO $o (id, part) SELECT r.id, r.part FROM :rows r';
  const UPSERT = isPostgres ? 'ON CONFLICT (id) DO UPDATE SET part = 1' : 'ON DUPLICATE KEY UPDATE part = 1';
  const parts = (length: number) => ({
    ...transform<Row[]>((rows) => rows.map(() => Array.from({ length }, (_, at) => ({ part: at + 1 })))),
    chunk: 3,
  });
  const derived = (query: string) => update('$t', 'n = r.part').replace(':rows r', `(${query}) r`);

  test.each<[string, number, number | null]>([
    [`${INSERT} WHERE r.id > 1`, 1, 1],
    [INSERT, 2, 0],
    [`${INSERT} WHERE r.id > 1`, 2, null],
    [`${INSERT} JOIN $t d ON d.id = r.id AND d.id > 1`, 1, 1],
    [`${INSERT} JOIN $t d ON d.id < r.id`, 1, null],
    [`${INSERT}; ${update('$t', 'n = 1', 'AND d.id > 1')}`, 2, 1],
    [`${INSERT} WHERE r.id > 1; ${update('$t', 'n = 1', 'AND d.id < 3')}`, 1, null],
    [update('$o', 'part = r.part'), 1, null],
    ...(isPostgres
      ? [['INSERT INTO $o SELECT r.part, generate_series(2, r.id) FROM :rows r', 1, null] satisfies [string, 1, null]]
      : []),
  ])(
    '%s with %i answers for each row counts %s as read and not written',
    onceInGate,
    async (statement, answers, unwritten) => {
      const { metadata, query } = await withOther('id int, part int', statement);
      await query('INSERT INTO $o VALUES (1, 0), (1, 0), (2, 0)');
      const { error, bypassed, sink } = await run({ ...metadata, ...parts(answers) });
      expect([error, bypassed, (await sink()).unwritten]).toEqual([null, [], unwritten]);
    },
  );

  test('a row that an upsert counts twice hides no unwritten one', async () => {
    const { metadata, query } = await withOther('id int PRIMARY KEY, part int', `${INSERT} WHERE r.id > 1 ${UPSERT}`);
    await query('INSERT INTO $o VALUES (2, 0)');
    const { sink } = await run({ ...metadata, ...parts(1) });
    expect((await sink()).unwritten).toBe(isPostgres ? 1 : null);
  });

  test.each([
    update('$o', 'part = r.part'),
    update('$t', 'n = r.part', 'AND EXISTS (SELECT 1)'),
    derived('SELECT x.id, length(x.part) AS part FROM :rows x'),
    `UPDATE $t d SET n = (SELECT length(r.part) FROM :rows r WHERE r.id = d.id LIMIT 1) WHERE ${RANGE}`,
    `${INSERT} ${UPSERT}`,
    isPostgres ? `${INSERT} ON CONFLICT DO NOTHING` : 'REPLACE INTO $o SELECT r.id, r.part FROM :rows r',
  ])('a row with two answers fails alone in %s', async (statement) => {
    const { metadata } = await withOther('id int PRIMARY KEY, part int', statement);
    const { bypassed } = await run({
      ...metadata,
      ...transform(({ id }) => (id === 2 ? [{ part: 1 }, { part: 22 }] : { part: 1 })),
    });
    expect(bypassed).toMatchObject([{ start: 2, end: 3, error: expect.stringContaining('can store only one') }]);
  });

  test.each([
    update('$t', 'n = r.part', "AND r.part = '2'"),
    derived('SELECT x.id, count(x.part) AS part FROM :rows x GROUP BY x.id'),
    `${INSERT} ${UPSERT.replace('(id)', '(id, part)')}; ${update('$t', 'n = 2')}`,
  ])('two answers for a row are taken by %s', onceInGate, async (statement) => {
    const { metadata, bodies } = await withOther('id int, part int, PRIMARY KEY (id, part)', statement);
    await preflight({ ...metadata, ...parts(2) });
    const { error, bypassed } = await run({ ...metadata, ...parts(2) });
    expect([error, bypassed, await bodies('n <> 2')]).toEqual([null, [], []]);
  });

  test('a key that the select returns twice with different values fails', onceInGate, async () => {
    const { table, metadata, bodies } = await docs(3);
    const select = `SELECT id, x FROM ${table} JOIN (SELECT 1 AS x UNION SELECT 2) two ON x IN (1, id) WHERE ${RANGE}`;
    const { bypassed } = await run({ ...metadata, select, statement: update(table, 'n = r.x') });
    expect([bypassed.length, await bodies('n = 0')]).toEqual([1, ['b2']]);
  });

  test('beside a vector, a JSON object gets numbers, booleans and lists as such', async () => {
    const meta = { score: 0.5, ok: true, zip: '123', tags: ['a'], none: null, label: 'a"😀' };
    const answer = { ...meta, vector: [1, 2] };
    const members = Object.keys(meta).map((name) => `'${name}', r.${name}`);
    const object = `${isPostgres ? 'jsonb_build_object' : 'json_object'}(${members.join()})`;
    const result = Object.fromEntries(Object.keys(answer).map((name) => [name, name]));
    serve = (texts) => texts.map(() => answer);
    for (const step of [transform(() => answer), { http: { ...http().http!, result } }]) {
      const statement = update('$o', `v = r.vector, meta = ${object}, zip = concat(r.zip, '!')`);
      const columns = `id int PRIMARY KEY, v ${isPostgres ? 'real[]' : 'json'}, meta json, zip text`;
      const { metadata, query } = await withOther(columns, statement);
      await query('INSERT INTO $o (id) VALUES (1)');
      await preflight({ ...metadata, ...step });
      expect(await run({ ...metadata, ...step })).toMatchObject({ error: null, bypassed: [] });
      expect(JSON.parse((await query('SELECT meta FROM $o'))[0]!)).toEqual(meta);
      expect(await query('SELECT v, zip FROM $o')).toEqual([expect.stringMatching(/^.1, ?2.,123!$/)]);
    }
  });

  test('a computed column can be grouped by and put into JSON', async () => {
    const list = `${isPostgres ? 'jsonb_build_array' : 'json_array'}(r.part)`;
    const { metadata, query } = await withOther(
      'list json',
      `INSERT INTO $o SELECT ${list} FROM :rows r GROUP BY r.id, r.part`,
    );
    await run({ ...metadata, ...parts(1) });
    expect(await query('SELECT list FROM $o')).toEqual(['[1]', '[1]', '[1]']);
  });

  const collations = isPostgres
    ? ['"C"']
    : ['utf8mb4_unicode_ci', 'utf8mb4_bin', 'latin1_bin', 'utf8mb3_unicode_ci', 'utf16_unicode_ci'];
  test.each(collations)('a computed column is compared with one of %s by that collation', async (collation) => {
    for (const statement of [
      update('$t', 'n = 1').replace(':rows r', ':rows r JOIN $o o ON o.name = r.tag'),
      update('$t', 'n = 1', 'AND trim(r.tag) IN (SELECT name FROM $o)'),
    ]) {
      const { metadata, query, bodies } = await withOther(`name varchar(9) COLLATE ${collation}`, statement);
      await query("INSERT INTO $o VALUES ('é'), ('?')");
      const { error, bypassed } = await run({
        ...metadata,
        ...transform(({ id }) => ({ tag: ['é', 'É', '😀'][Number(id) - 1] })),
      });
      // A server may warn of the character that the set lacks, which fails the third row.
      expect([error, bypassed.filter(({ start }) => start < 3), await bodies('n = 1')]).toEqual([
        null,
        [],
        collation.endsWith('_ci') ? ['b1', 'b2'] : ['b1'],
      ]);
    }
  });

  test('a function may leave out a row, fail for one, and ask the job to wait', onceInGate, async () => {
    const { metadata, bodies } = await docs(8);
    const step = transform<Row[]>((rows, { retryAfter }) =>
      rows.map(({ id }) => {
        if (id === 3) throw new Error('no');
        if (id === 7) throw retryAfter(5);
        return id === 2 ? null : { vector: new Float32Array([0.5]) };
      }),
    );
    const { error, cursor, bypassed, sink } = await run({ ...metadata, ...step, chunk: 2 });
    expect([error, cursor]).toMatchObject([{ code: 'SERVICE_UNAVAILABLE' }, 7]);
    expect(bypassed).toMatchObject([{ start: 3, end: 4, how: 'retry' }]);
    expect([await bodies('n = 1'), (await sink()).unwritten]).toEqual([['b1', 'b4', 'b5', 'b6'], 1]);
  });

  test('a program stays, may give several rows for one, and crashes for one row alone', onceInGate, async () => {
    const { table, metadata } = await docs(4);
    await db().query(`CREATE TABLE ${table}_parts (id bigint, part decimal(30, 2))`);
    const parts = '[{"part": 1234567890123456789012.25}, {"part": null}]';
    const script = `while read -r rows; do case $rows in *b3*) echo broken >&2; exit 4;; *},*) echo '[${parts}, null]';; *) echo '[{"part": 7}]';; esac; done`;
    const statement = `INSERT INTO ${table}_parts SELECT r.id, r.part FROM :rows r`;
    const { bypassed } = await run({ ...metadata, statement, command: ['sh', '-c', script], chunk: 2 });
    expect(bypassed).toMatchObject([
      { start: 3, end: 4, error: expect.stringContaining('exit 4 before its answer: broken') },
    ]);
    const written = await db().query(
      `SELECT concat(id, ':', coalesce(part, 0)) AS found FROM ${table}_parts ORDER BY 1`,
    );
    expect(written.map((row) => row['found']?.replace('.00', ''))).toEqual([
      '1:0',
      '1:1234567890123456789012.25',
      '4:7',
    ]);
  });

  test('values of all types come back as they were: selected, through a program, and through a function', async () => {
    const columns: readonly (readonly [type: string, value: string])[] = [
      ['decimal(40, 12)', '1234567890123456789012345678.000000000010'],
      ['float(24)', '0.1234567'],
      ['double precision', '0.30000000000000004'],
      ['boolean', 'true'],
      ['date', "'2026-02-03'"],
      ['time(6)', "'23:59:59.999999'"],
      ['varchar(40)', "'a\"''ß😀\n,null'"],
      ['text', "''"],
      ...(isPostgres
        ? ([
            ['timestamptz', "'2026-02-03 04:05:06.123456+02'"],
            ['bytea', `'\\x00ff${'80'.repeat(80)}'`],
            ['jsonb', '\'{"big": 9007199254740993, "list": [null, "]"]}\''],
            ['jsonb', "'null'"],
            ['bigint[]', "'{9007199254740993,NULL}'"],
            ['jsonb[]', "array['[1]'::jsonb, '[2]']"],
            ['jsonb[]', '\'[0:0]={"null"}\''],
            ['char(3)', "'abc'"],
            ['interval', "'-1 day 2 hours'"],
            ['uuid', 'gen_random_uuid()'],
            ['numeric', "'NaN'"],
          ] as const)
        : ([
            ['datetime(6)', "'2026-02-03 04:05:06.123456'"],
            ['blob', `x'00ff${'80'.repeat(80)}'`],
            ['json', '\'{"big":9007199254740993,"list":[null,"]"]}\''],
            ['bigint unsigned', '18446744073709551615'],
            ['bit(9)', "b'100000001'"],
            ['varchar(9) CHARACTER SET latin1', "'é'"],
            ['int(5) zerofill', '42'],
          ] as const)),
    ];
    const table = `typed_${++count}`;
    const names = columns.map((_, at) => `c${at}`);
    const definitions = columns.map(([type], at) => `c${at} ${type}, copy${at} ${type}`);
    await db().query(
      `CREATE TABLE ${table} (id bigint PRIMARY KEY, ${definitions.join()})${isPostgres ? '' : ' CHARSET utf8mb4'}`,
    );
    await db().query(
      `INSERT INTO ${table} (id, ${names.join()}) VALUES (9007199254740993, ${columns.map(([, value]) => value).join()})`,
    );
    await db().query(`INSERT INTO ${table} (id) VALUES (9007199254740994)`);
    const select = `SELECT id, ${names.join()} FROM ${table} WHERE ${RANGE}`;
    const renamed = (row: Row) =>
      Object.fromEntries(names.map((name, at) => [columns[at]?.[0] === 'jsonb[]' ? name : `x${at}`, row[name]]));
    const ways = [
      ['c', () => ({})],
      ['c', () => ({ command: ['cat'] })],
      ['c', () => transform((row) => ({ ...row }))],
      ['x', () => transform(renamed)],
    ] as const;
    for (const [from, step] of ways) {
      await db().query(`UPDATE ${table} SET ${names.map((_, at) => `copy${at} = NULL`).join()}`);
      // Under another name, an array of JSON is what its list says.
      const isRenamed = (at: number) => from === 'x' && columns[at]?.[0] !== 'jsonb[]';
      const statement = update(
        table,
        names.map((_, at) => `copy${at} = r.${isRenamed(at) ? 'x' : 'c'}${at}`).join(', '),
      );
      expect(await run({ url: db().url, table, select, statement, ...step() })).toMatchObject({
        error: null,
        bypassed: [],
      });
      const same = (at: number) => (isPostgres ? `c${at} IS NOT DISTINCT FROM copy${at}` : `c${at} <=> copy${at}`);
      const differing = [];
      for (const [at, column] of columns.entries()) {
        // JavaScript has one null.
        if (from === 'x' && column[1] === "'null'") continue;
        if ((await db().query(`SELECT 1 FROM ${table} WHERE NOT (${same(at)})`)).length > 0) differing.push(column);
      }
      expect(differing).toEqual([]);
    }
  });

  /** The types of the selected column `a` and of its place, the answer, and the stored text or the error. */
  type Storing = readonly [selected: string, place: string, answer: Row, outcome: string | RegExp];
  const STORINGS: readonly Storing[] = isPostgres
    ? [
        ['date', 'timestamp', { a: '2020-01-01T12:34:56' }, '2020-01-01 12:34:56'],
        ['real', 'double precision', { a: 0.123456789012 }, '0.123456789012'],
        ['int', 'jsonb', { x: '12345' }, '"12345"'],
        ['int', 'jsonb[]', { x: [[1], [2]] }, /one dimension/],
      ]
    : [
        ['decimal(9, 2)', 'decimal(12, 6)', { a: '1.234567' }, '1.234567'],
        ['char(2) CHARSET latin1', 'char(2) CHARSET utf8mb4', { a: '日本' }, '日本'],
        ['int', 'json', { x: '12345' }, '"12345"'],
        ['int', 'bigint unsigned', { x: -1 }, /range/],
        ['bigint', 'bigint', { a: 2n ** 63n }, /range/],
        ['int', 'blob', { x: [0.5] }, /base64/],
        ['int', 'datetime', { x: new Date(1e12) }, '2001-09-09 01:46:40'],
      ];

  test.each(STORINGS)('beside a selected %s, a %s gets its answer unchanged, or the row fails', async (...storing) => {
    const [selected, place, answer, outcome] = storing;
    const table = `stored_${++count}`;
    await db().query(`CREATE TABLE ${table} (id int PRIMARY KEY, a ${selected}, b ${place})`);
    await db().query(`INSERT INTO ${table} (id) VALUES (1)`);
    const select = `SELECT id, a FROM ${table} WHERE ${RANGE}`;
    const statement = update(table, `b = r.${Object.keys(answer)[0]}`);
    const { bypassed } = await run({ url: db().url, table, select, statement, ...transform(() => answer) });
    const [row] = await db().query(`SELECT ${isPostgres ? 'b::text' : 'CAST(b AS CHAR)'} AS b FROM ${table}`);
    expect([row?.['b'], bypassed[0]?.error]).toEqual(
      typeof outcome === 'string' ? [outcome, undefined] : [null, expect.stringMatching(outcome)],
    );
  });

  test('a program that prints another line is ended before its answer goes to other rows', onceInGate, async () => {
    const { metadata, bodies } = await docs(2);
    // The answer to a line comes only when the next has been read.
    const script = `read -r rows; echo '[1]'; read -r rows; echo '[{"vector": [1]}]'`;
    const { bypassed } = await run({ ...metadata, command: ['sh', '-c', script], chunk: 1 });
    expect([bypassed.at(-1)?.end, await bodies('n <> 0')]).toEqual([3, []]);
  });

  test('a result has all digits of a row, or lacks that row', async () => {
    const { table, metadata } = await docs(1);
    const exact = '1234567890.123456789012';
    const select = `SELECT id, ${exact} AS price ${isPostgres ? `, array[${exact}] AS list` : ''} FROM ${table} WHERE ${RANGE}`;
    const reading = { url: metadata.url, table, select };
    const { rows } = await exported({ ...reading, command: ['cat'] });
    expect(rows).toMatchObject([{ price: exact, ...(isPostgres && { list: `[${exact}]` }) }]);
    const { bypassed } = await exported({ ...reading, command: ['sed', '-u', 's/price/other/'] });
    expect(bypassed[0]?.error).toContain('would round');
  });

  test(
    'without a statement the rows are the result, with their answers, and a bad row is left out alone',
    onceInGate,
    async () => {
      const { metadata } = await docs(20);
      const { statement: _, ...reading } = metadata;
      serve = (texts) => (texts.includes('b3') ? 400 : embed(texts));
      const { rows, bypassed } = await exported({ ...reading, ...http() });
      expect([rows.length, bypassed.length, paid.length]).toEqual([19, 1, 19]);
      expect(rows[2]).toMatchObject({ body: 'b4', vector: '[2,0.5]' });
      const plain = await exported({ ...reading, select: `${reading.select} ORDER BY id DESC`, batchRows: 7 });
      expect(plain.rows.map(({ id }) => Number(id))).toEqual(Array.from({ length: 20 }, (_, at) => at + 1));
    },
  );

  test('rows that the result has not taken are not acknowledged', onceInGate, async () => {
    const { table, metadata } = await docs(20);
    const full = new Error('no space left on device');
    const emit = vi.spyOn(MemoryData.prototype, 'emit').mockRejectedValueOnce(full);
    onTestFinished(() => emit.mockRestore());
    expect(await exported({ url: metadata.url, table, select: metadata.select })).toMatchObject({
      error: full,
      cursor: 1,
    });
  });

  test('a read that is too large is halved, and a row that is too large fails alone', onceInGate, async () => {
    const { table, metadata } = await docs(4);
    const pad = "repeat('x', CASE id WHEN 4 THEN 9000000 ELSE 1 END)";
    const select = `SELECT id, ${pad} AS one, ${pad} AS other FROM ${table} WHERE ${RANGE}`;
    const { rows, bypassed } = await exported({ url: metadata.url, table, select });
    expect([rows.length, bypassed]).toMatchObject([3, [{ start: 4, error: expect.stringContaining('16 MiB') }]]);
  });

  test(
    'a statement that changes other rows than its own pauses the job, and a dry run calls nothing',
    onceInGate,
    async () => {
      const { metadata, bodies } = await docs(40);
      const dry = await run({ ...metadata, ...http() }, { dryRun: true });
      expect([dry.error, dry.lines.join('\n'), paid]).toEqual([null, expect.stringContaining('{"input":["b1",'), []]);
      const { error } = await run({
        ...metadata,
        ...http(),
        statement: metadata.statement.replace('= r.id', '>= r.id'),
      });
      expect([String(error), await bodies('n <> 0')]).toEqual([expect.stringContaining('changes 40 rows'), []]);
    },
  );

  if (!isPostgres) {
    test('a row whose select has a warning fails alone, unless warnings are allowed', async () => {
      const { table, metadata, bodies } = await docs(4);
      const select = `SELECT id, body, CAST(if(id = 3, body, '1') AS DECIMAL) AS one FROM ${table} WHERE ${RANGE}`;
      const { bypassed } = await run({ ...metadata, ...http(), select });
      expect(bypassed).toMatchObject([{ start: 3, end: 4, error: expect.stringMatching(/warning .*DECIMAL/) }]);
      expect([await bodies('n <> 1'), paid]).toEqual([['b3'], ['b1', 'b2', 'b4']]);
      expect((await exported({ url: metadata.url, table, select, allow: ['warnings'] })).rows).toHaveLength(4);
    });
  }

  if (server.name === 'PostgreSQL') {
    const vectors = (rows: readonly Row[]) => rows.map(() => ({ vector: [1] }));
    const taking: JobFunction<Row[]> = async (rows, { take }) =>
      take({ tokens: rows.length }).then(() => vectors(rows));
    const answering = 'while read -r _; do echo \'[{"vector": [1]}, {"vector": [1]}]\'; done';
    test.each<[string, () => Partial<SqlMetadata>, object]>([
      ['a service', () => ({ http: { ...http(2).http!, spend: { tokens: 'tokens' } } }), { requests: 3, tokens: 60 }],
      ['a program', () => ({ command: ['sh', '-c', answering], chunk: 2 }), { requests: 3 }],
      ['a function', () => ({ ...transform(vectors), chunk: 2 }), { requests: 3 }],
      ['a function that takes', () => ({ ...transform(taking), chunk: 2 }), { requests: 0, tokens: 6 }],
    ])('each call of %s takes its turn at the limits', async (_, step, spent) => {
      const { metadata, bodies } = await docs(6);
      const meter: Meter = new Meter({ epoch: 1, metered: true }, () => setImmediate(() => meter.admitted(9)));
      const { error } = await run({ ...metadata, ...step() }, { meter });
      expect([error, await bodies('n <> 1'), meter.spent]).toEqual([null, [], { ...spent, [ROWS_DONE]: 6 }]);
    });

    test('a service gets an item for each row, and its answers find their rows by a field of that item', async () => {
      const { metadata, bodies } = await docs(4);
      serve = (items) => items.map((item) => ({ ...Object(item), embedding: [1] })).reverse();
      const step = { ...http().http!, body: { input: [{ ref: 'doc-{row.id}' }] }, match: 'ref' };
      const { error } = await run({ ...metadata, http: step });
      expect([error, await bodies('n <> 1')]).toEqual([null, []]);
      expect(paid).toEqual([1, 2, 3, 4].map((id) => ({ ref: `doc-${id}` })));
    });

    // The gate finds the backfills of earlier releases in run/amend.test.ts.
    test(
      'a backfill that had the key "0" in its body is not repeated from another folder with a list',
      nightly(),
      async () => {
        const { table, metadata, bodies } = await docs(4);
        serve = (input) => (Array.isArray(input) ? [] : 409);
        const fields = [
          ...[`url=${metadata.url}`, `table=${table}`, `select=${metadata.select}`, `http.url=${http().http!.url}`],
          ...[`statement=UPDATE ${table} d SET n = d.n + 1 FROM :rows r WHERE d.id = r.id`, 'http.status.409=done'],
        ];
        const inNewFolder = (...own: readonly string[]) => {
          const cwd = mkdtempSync(join(sent.directory, 'run-'));
          return polarisIn(cwd, ['run', 'sql', ...fields, ...own]);
        };
        // Other tests leave unfinished jobs in the fence, which would refuse a first command without --again.
        expect(await inNewFolder('http.body.input={"0":"x"}', '--again')).toMatchObject({ exit: 0 });
        const { stderr } = await inNewFolder('http.body.input.0=x');
        expect(stderr).toMatch(/has the progress of this backfill.*nothing ran/);
        expect([paid, await bodies('n <> 1')]).toEqual([[], []]);
      },
    );

    const never = new Promise<never>(() => {});
    test.each<[string, () => Partial<SqlMetadata>]>([
      ['a function', () => transform(({ id }) => (id === 2 ? never : { vector: [1] }))],
      [
        'a program',
        () => ({
          command: [
            'sh',
            '-c',
            `while read -r row; do case $row in *b2*) sleep 60;; esac; echo '[{"vector": [1]}]'; done`,
          ],
          chunk: 1,
        }),
      ],
    ])('a call of %s that runs longer than taskTimeoutMs fails alone', async (_, step) => {
      const { metadata, bodies } = await docs(3);
      const { error, bypassed } = await run({ ...metadata, ...step() }, { taskTimeoutMs: LONGER_THAN_STALL_MS });
      expect([error, await bodies('n <> 1')]).toEqual([null, ['b2']]);
      expect(bypassed).toMatchObject([{ start: 2, how: 'retry', error: expect.stringContaining('timed out') }]);
    });

    test('the points of a request that has timed out and was sent again count as repeated, and no others', async () => {
      const { metadata, bodies } = await docs(16);
      const hanging = new Set(['b11']);
      serve = (texts) => (hanging.delete(texts[0]!) ? never : embed(texts));
      const { error, late } = await run({ ...metadata, ...http(2) }, { taskTimeoutMs: LONGER_THAN_STALL_MS });
      expect([error, await bodies('n <> 1')]).toEqual([null, []]);
      expect(late.map(({ how, isRepeated }) => [how, isRepeated])).toEqual(late.map(() => ['done', true]));
      expect([late[0]?.start, late.at(-1)?.end]).toEqual([11, 13]);
    });

    test('a stop writes the answers behind a call that is cut off, and only that call goes back as begun', async () => {
      const { metadata, bodies } = await docs(8);
      const opening = vi.spyOn(TaskState.prototype, 'mustStop');
      const held = vi.spyOn(Relation.prototype, 'rowOf');
      onTestFinished(() => void [opening.mockRestore(), held.mockRestore()]);
      serve = (texts) => (texts[0] === 'b3' ? never : embed(texts));
      const running = run({ ...metadata, http: { ...http(1).http!, concurrency: 8 } });
      await expect.poll(() => held.mock.calls.length).toBe(7);
      (opening.mock.contexts[0] as TaskState).stop();
      await nodeStop.closeKept();
      expect([await bodies('n <> 1'), (await running).bypassed]).toMatchObject([
        ['b3'],
        [{ start: 3, end: 4, how: 'release' }],
      ]);
    });

    test('polaris run sends a transform in Python, and counts the calls that a failed chunk has repeated', async () => {
      const { table, metadata } = await docs(8);
      const cwd = mkdtempSync(join(sent.directory, 'run-'));
      const source = [
        'seen = set()',
        'def slug(rows, context):',
        '    if rows[0]["id"] == 5 and not seen:',
        '        seen.add(5)',
        '        raise ValueError("once")',
        '    assert "/rows/" in context.idempotency_key',
        '    return [{"id": row["id"], "kinds": repr([row[name] for name in "fdbj"])} for row in reversed(rows)]',
      ];
      writeFileSync(join(cwd, 'slug.py'), source.join('\n'));
      const values = `2::float8 AS f, 1.50 AS d, 'a'::bytea AS b, '[9007199254740993]'::jsonb AS j`;
      const select = metadata.select.replace('body', values);
      const fields = {
        url: metadata.url,
        table,
        select,
        transform: './slug.py:slug',
        python: 'python3',
        chunk: 2,
        match: 'id',
      };
      const words = [PROGRAM, 'run', 'sql', '-j', '1', ...Object.entries(fields).map((pair) => pair.join('='))];
      const { stdout, stderr } = await promisify(execFile)(process.execPath, words, { cwd });
      expect(stdout.split("[2.0, '1.50', b'a', [9007199254740993]]")).toHaveLength(9);
      expect(stderr).toMatch(/Verified: 8 of 8 .*up to 2 ran again/);
    });

    test('rows in a series keep their own keys, and a crash fails only its row', nightly(), async () => {
      const { metadata, table } = await docs(200);
      const cwd = mkdtempSync(join(sent.directory, 'run-'));
      const source = [
        'import os',
        'def keyed(row, context):',
        '    if row["id"] == 150: os._exit(1)',
        '    return {"own": row["id"], "key": context.idempotency_key}',
      ];
      writeFileSync(join(cwd, 'keyed.py'), source.join('\n'));
      const fields = {
        url: metadata.url,
        table,
        select: metadata.select,
        transform: './keyed.py:keyed',
        python: 'python3',
      };
      const words = [PROGRAM, 'run', 'sql', '-j', '1', ...Object.entries(fields).map((pair) => pair.join('='))];
      const { stdout, stderr } = await promisify(execFile)(process.execPath, words, { cwd }).catch((failed) => failed);
      expect(new Set(stdout.match(/rows\/\w{32}/g)).size, stderr).toBe(199);
      expect(stderr).toMatch(/Incomplete: 199 of 200 .*1 failed/);
    });

    test('nothing is written for a function that catches the rejection of its take', async () => {
      const { metadata, bodies } = await docs(2);
      const stopping = vi.spyOn(TaskState.prototype, 'take').mockImplementationOnce(function (
        this: TaskState,
        ...given
      ) {
        this.stop();
        return this.take(...given);
      });
      onTestFinished(() => stopping.mockRestore());
      const catching: JobFunction<Row[]> = async (rows, { take }) => {
        await take().catch(() => {});
        return vectors(rows);
      };
      const { error } = await run({ ...metadata, ...transform(catching), chunk: 2 });
      expect([error, await bodies('n <> 0')]).toMatchObject([{ name: 'AbortError' }, []]);
    });

    test('nothing is written for a function that reorders its list', async () => {
      const { metadata, bodies } = await docs(2);
      const reversing: JobFunction<Row[]> = (rows) => vectors(rows.reverse());
      const { error } = await run({ ...metadata, ...transform(reversing), chunk: 2 });
      expect([String(error), await bodies('n <> 0')]).toEqual([expect.stringContaining('has reordered its list'), []]);
    });

    test('polaris run sends the transform, bypasses a bad row, and says what was not written', async () => {
      const { metadata, bodies } = await docs(4);
      const cwd = mkdtempSync(join(sent.directory, 'run-'));
      const source = "if (id === 3) throw nonRetryable('no'); return id === 2 ? null : { vector: [id] };";
      writeFileSync(
        join(cwd, 'slug.ts'),
        `export default ({ id }: { id: number }, { nonRetryable }) => { ${source} };`,
      );
      const fields = Object.entries({ ...metadata, transform: './slug.ts' }).map((pair) => pair.join('='));
      // The tests before this one leave unfinished jobs without a record, which a first command cannot tell from its
      // own.
      const ended = await promisify(execFile)(
        process.execPath,
        [PROGRAM, 'run', 'sql', '--again', '-j', '1', ...fields],
        {
          cwd,
        },
      ).catch((thrown) => thrown);
      expect(ended).toMatchObject({
        code: 3,
        stderr: expect.stringContaining('2 rows changed, 1 row read and not written'),
      });
      expect([ended.stderr, await bodies('n = 1')]).toEqual([expect.stringMatching(/\.id = 3: .*no/), ['b1', 'b4']]);
    });
  }

  test('mistakes are refused before any call', onceInGate, async () => {
    const { table, metadata } = await docs(3);
    const { statement: _, ...reading } = metadata;
    for (const right of [metadata, reading]) await preflight({ ...right, ...http() });
    const twoFields = { ...http().http!, result: { vector: 'embedding', bdy: 'text' } };
    const mistakes: readonly (readonly [Partial<SqlMetadata>, string])[] = [
      [{ select: `SELECT id FROM ${table} WHERE ${RANGE}` }, 'no column "body" for "http"; there are id'],
      [{ select: `SELECT id, bdy FROM ${table} WHERE ${RANGE}` }, 'the select fails'],
      [{ select: `${metadata.select} LIMIT 2` }, 'LIMIT 2 leaves out rows'],
      [{ select: `${metadata.select} FOR UPDATE` }, 'has FOR UPDATE, but no lock is held during a call'],
      [{ select: metadata.select.replace('< :end', '<= :end') }, 'includes :end'],
      [{ select: `SELECT id, body FROM ${table}` }, 'the select has no :start'],
      [{ statement: update(table, 'v = r.vektor') }, ':rows has no column "vektor"; there are id, body, vector'],
      [{ statement: `UPDATE ${table} SET n = 1 WHERE ${RANGE}` }, 'no statement uses :rows'],
      [{ statement: `INSERT INTO ${table} (id) SELECT id FROM :rows` }, ':rows needs a name'],
      [{ statement: `UPDATE ${table} SET n = (SELECT max(r.id) FROM :rows r)` }, 'has no condition'],
      [{ http: twoFields, statement: update(table, 'v = r.vector, body = r.body') }, 'field "bdy"'],
      [{ http: twoFields, statement: `INSERT INTO ${table} SELECT * FROM :rows r` }, 'have no order'],
      [{ command: ['cat'] }, 'this has "http" and "command"'],
      [{ chunk: 5 }, 'write http.chunk'],
      [{ select: `SELECT min(id) AS id, body FROM ${table} WHERE ${RANGE} GROUP BY body` }, 'applies to each batch'],
      [{ wrongRowsMax: 3 }, 'not for a job with "select"'],
    ];
    for (const [fields, why] of mistakes)
      await expect(preflight({ ...metadata, ...http(), ...fields })).rejects.toThrow(why);
  });
});
