// @module-tag process
/**
 * The advice of each refusal leads to a job that is accepted, and that leaves the tables as the whole statement does.
 */

import { randomUUID } from 'node:crypto';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { fenceDdl } from '../../../jobs/sql/fence/fence-tables.ts';
import { preflight } from '../../../jobs/sql/preflight/preflight.ts';
import type { SqlMetadata } from '../../../jobs/sql/settings.ts';
import { errorText } from '../../../src/base/errors.ts';
import { type Database, takeDatabase } from '../../support/databases.ts';
import { needs } from '../../support/needs.ts';
import { LONGER_THAN_STALL_MS } from '../../support/stalls.ts';
import { casesOfTier } from '../../support/tiers.ts';
import { planLease, runLease } from './leases.ts';
import { TABLES } from './migrations.ts';
import { extendTestBatches, limitTestBatches } from './time-limits.ts';

/** `{o.id}` stands for the range on that column. The default table is `orders`. */
type Job = string | (Partial<SqlMetadata> & { readonly statement: string });

interface Case {
  readonly advice: string;
  readonly refused: Job;
  /** SQL that makes the job a refused one. */
  readonly before?: string;
  /** SQL that the user runs before the jobs. */
  readonly first?: string;
  readonly followed: readonly Job[];
  /** What the user means, if that is not the refused statement over the whole table. */
  readonly meant?: string;
}

const STORE = 'in another table with an index first, and join that';
const BUMP = 'UPDATE orders SET n = n + 1 WHERE';
const JOIN_STORED = 'UPDATE orders o SET n = s.v FROM stored s WHERE s.id = o.id AND {o.id}';
const stored = (query: string) => `CREATE TABLE stored AS ${query}; CREATE INDEX ON stored (id)`;
const ofUsers = (statement: string): Job => ({ table: 'users', statement });
const ranks = (range: string) => `SELECT id, rank() OVER (PARTITION BY customer ORDER BY total) v FROM orders ${range}`;
const setFrom = (query: string, range = '') =>
  `UPDATE orders o SET n = s.v FROM (${query}) s WHERE s.id = o.id ${range}`;
const merge = (range: string) => `WITH d AS (SELECT customer, min(id) AS keep, sum(total) AS total FROM orders
  WHERE ${range} GROUP BY customer HAVING count(*) > 1), kept AS (UPDATE orders o SET total = d.total FROM d WHERE o.id = d.keep)
  DELETE FROM orders o USING d WHERE o.customer = d.customer AND o.id <> d.keep`;
const firstOrders = (range: string) =>
  `INSERT INTO totals SELECT customer, total FROM orders WHERE ${range} ORDER BY total ON CONFLICT DO NOTHING`;
const numbers = (order: string) => `SELECT id, row_number() OVER (ORDER BY ${order}) v FROM orders`;
const SEEN = 'WITH seen AS (UPDATE users SET n = 5 WHERE @ RETURNING id) INSERT INTO notes TABLE seen';
const COPY = 'INSERT INTO totals SELECT * FROM replies WHERE {id}';
const ARCHIVE =
  'INSERT INTO notes SELECT id FROM orders WHERE {id} AND day < @; DELETE FROM orders WHERE {id} AND day < @';

const procedure = (body: string) =>
  `CREATE OR REPLACE PROCEDURE bump(low bigint, high bigint) LANGUAGE plpgsql AS $$ BEGIN ${body}; END $$`;
const CALLED = { refused: 'CALL bump(:start, :end)', followed: ['CALL bump(:start, :end)'], meant: `${BUMP} true` };

const CASES: readonly Case[] = [
  ...[
    'id BETWEEN :start AND :end',
    'id > :start AND id < :end',
    'id >= :start AND id < :end + 1',
    'id IN (SELECT id FROM orders WHERE {id} FOR UPDATE SKIP LOCKED)',
  ].map((range) => ({
    advice: 'WHERE id >= :start AND id < :end',
    refused: `${BUMP} ${range}`,
    followed: [`${BUMP} {id}`],
  })),
  {
    advice: 'AND (… OR …)',
    refused: `${BUMP} {id} AND tip = 1 OR tip = 2`,
    followed: [`${BUMP} {id} AND (tip = 1 OR tip = 2)`],
  },
  {
    advice: 'or set "key": "customer"',
    refused: { key: 'id', statement: `${BUMP} {customer}` },
    followed: [{ key: 'customer', statement: `${BUMP} {customer}` }],
  },
  {
    advice: 'create one that is not partial',
    refused: { key: 'total', statement: `${BUMP} {total}` },
    first: 'CREATE INDEX ON orders (total)',
    followed: [{ key: 'total', statement: `${BUMP} {total}` }],
  },
  {
    advice: 'choose a "key" without NULL',
    refused: `${BUMP} {tip}`,
    followed: [`${BUMP} {id}`],
    meant: `${BUMP} true`,
  },
  {
    advice: 'choose a "key" whose values stay as they are',
    refused: 'UPDATE orders SET customer = customer + 1 WHERE {customer}',
    followed: ['UPDATE orders SET customer = customer + 1 WHERE {id}'],
  },
  {
    advice: 'use "key": ["customer","id"] with (customer, id) >= :start AND (customer, id) < :end',
    refused: { batchRows: 2, statement: `${BUMP} {customer}` },
    followed: [{ batchRows: 2, key: ['customer', 'id'], statement: `${BUMP} {(customer, id)}` }],
  },
  ...[setFrom(ranks('WHERE {@}')), merge('{@}')].map((statement) => ({
    advice: 'put "key" and the range on the column that it groups by',
    refused: statement.replace('@', 'id'),
    followed: [{ key: 'customer', statement: statement.replace('@', 'customer') }],
  })),
  {
    advice: `store its result ${STORE}`,
    refused: setFrom('SELECT id, sum(total) OVER (ORDER BY id) v FROM orders WHERE {id}'),
    first: stored('SELECT id, sum(total) OVER (ORDER BY id) v FROM orders'),
    followed: [JOIN_STORED],
  },
  {
    advice: 'remove it, since "batchRows" bounds a batch',
    refused: 'INSERT INTO notes SELECT id FROM orders WHERE {id} LIMIT 100',
    followed: ['INSERT INTO notes SELECT id FROM orders WHERE {id}'],
  },
  {
    advice: 'put the range on the outer table only',
    refused: ofUsers('DELETE FROM users WHERE {id} AND id NOT IN (SELECT customer FROM orders WHERE {id})'),
    followed: [ofUsers('DELETE FROM users WHERE {id} AND id NOT IN (SELECT customer FROM orders)')],
  },
  {
    advice: 'put it on one of them only',
    refused: ofUsers(
      'INSERT INTO notes SELECT a.id, b.login FROM users a JOIN users b USING (email) WHERE {a.id} AND {b.id}',
    ),
    followed: [ofUsers('INSERT INTO notes SELECT a.id, b.login FROM users a JOIN users b USING (email) WHERE {a.id}')],
  },
  {
    advice: 'name users as "table", and put the range on its key',
    refused: 'UPDATE users u SET n = n + 1 WHERE id IN (SELECT customer FROM orders WHERE {id})',
    followed: [ofUsers('UPDATE users u SET n = n + 1 WHERE {id} AND id IN (SELECT customer FROM orders)')],
  },
  {
    advice: 'name users as "table", and put the range on its key',
    refused: SEEN.replace('@', 'id IN (SELECT customer FROM orders WHERE {id})'),
    followed: [ofUsers(SEEN.replace('@', '{id} AND id IN (SELECT customer FROM orders)'))],
  },
  {
    advice: 'name items as "table", and put the range on a key that stays',
    refused: 'UPDATE items SET order_id = order_id + 3 WHERE {order_id}',
    followed: [{ table: 'items', statement: 'UPDATE items SET order_id = order_id + 3 WHERE {id}' }],
  },
  {
    advice: 'put "key" and the range on the column that gives id',
    refused: firstOrders('{id}'),
    followed: [{ key: 'customer', statement: firstOrders('{customer}') }],
  },
  {
    advice: `store the numbers of a window ${STORE}`,
    refused: 'INSERT INTO invoices (id) SELECT id FROM orders WHERE {id} ORDER BY total',
    first: stored(numbers('total')),
    followed: ['INSERT INTO invoices SELECT o.id, s.v FROM orders o JOIN stored s USING (id) WHERE {o.id}'],
  },
  {
    advice: `store what it reads ${STORE}`,
    refused: 'UPDATE orders o SET n = b.n + 1 FROM orders b WHERE b.id = o.id + 1 AND {o.id}',
    first: stored('SELECT id - 1 AS id, n + 1 AS v FROM orders'),
    followed: [JOIN_STORED],
  },
  {
    advice: 'delete duplicates by a join such as a.email = b.email AND a.id > b.id',
    refused: ofUsers('DELETE FROM users WHERE {id} AND id NOT IN (SELECT min(id) FROM users GROUP BY email)'),
    followed: [ofUsers('DELETE FROM users a USING users b WHERE a.email = b.email AND a.id > b.id AND {a.id}')],
  },
  {
    advice: `store its rows ${STORE}`,
    refused: setFrom('SELECT max(id) id, ceil(random()) v FROM orders GROUP BY customer', 'AND {o.id}'),
    first: stored('SELECT max(id) id, ceil(random()) v FROM orders GROUP BY customer'),
    followed: [JOIN_STORED],
  },
  {
    advice: 'end its ORDER BY with the primary key',
    refused: setFrom(numbers('total'), 'AND {o.id}'),
    followed: [setFrom(numbers('total, id'), 'AND {o.id}')],
  },
  {
    advice: 'run it once, before the job',
    refused:
      'WITH gone AS (DELETE FROM archive RETURNING id) UPDATE orders SET n = 1 WHERE {id} AND id IN (SELECT id FROM gone)',
    first: `${stored('SELECT id FROM archive')}; DELETE FROM archive`,
    followed: ['UPDATE orders SET n = 1 WHERE {id} AND id IN (TABLE stored)'],
  },
  {
    advice: 'run the DELETE as a second job',
    refused: { table: 'replies', statement: `${COPY}; DELETE FROM replies WHERE {id}` },
    followed: [COPY, 'DELETE FROM replies WHERE {id}'].map((statement) => ({ table: 'replies', statement })),
  },
  {
    advice: 'remove it, since the job commits each batch',
    before: procedure(`${BUMP} id >= low AND id < high; COMMIT`),
    first: procedure(`${BUMP} id >= low AND id < high`),
    ...CALLED,
  },
  ...['id BETWEEN low AND high', 'id > low AND id < high'].map((range) => ({
    advice: 'make it take all rows from :start to before :end',
    before: procedure(`${BUMP} ${range}`),
    first: procedure(`${BUMP} id >= low AND id < high`),
    ...CALLED,
  })),
  {
    advice: 'catch only the errors that you expect',
    before: procedure(`${BUMP} id >= low AND id < high; EXCEPTION WHEN OTHERS THEN NULL`),
    first: procedure(`${BUMP} id >= low AND id < high; EXCEPTION WHEN division_by_zero THEN NULL`),
    ...CALLED,
  },
  {
    advice: 'write now()',
    refused: ARCHIVE.replaceAll('@', 'clock_timestamp()'),
    followed: [ARCHIVE.replaceAll('@', 'now()')],
  },
];

const SHOP = {
  ...TABLES,
  replies: {
    columns: 'id int PRIMARY KEY, parent int REFERENCES replies ON DELETE CASCADE',
    rows: '(1, NULL), (9, 1)',
  },
  invoices: { columns: 'id int, number serial' },
  pairs: { columns: 'a int, b int, n int, PRIMARY KEY (a, b)', rows: '(1, 1, 0), (1, 2, 0), (7, 1, 0)' },
  buyers: { columns: 'customer int PRIMARY KEY, a int', rows: '(1, 1), (2, 7), (3, 9)' },
  keyless: { columns: 'id int NOT NULL UNIQUE, n int', rows: '(1, 0), (7, 0)' },
} as typeof TABLES;
const CREATE = [
  'DROP SCHEMA public CASCADE; CREATE SCHEMA public',
  ...Object.entries(SHOP).map(([name, { columns }]) => `CREATE TABLE ${name} (${columns})`),
  ...Object.entries(SHOP).flatMap(([name, { rows }]) => (rows ? `INSERT INTO ${name} VALUES ${rows}` : [])),
  'CREATE INDEX ON orders (customer); CREATE INDEX ON orders (tip); CREATE INDEX ON orders (customer, id)',
].join('; ');
const FENCE = fenceDdl({ address: { dialect: 'postgres' }, fenceSchema: null });
const ALL_ROWS = `${Object.keys(SHOP)
  .map((name) => `SELECT '${name}' || t::text AS line FROM ${name} t`)
  .join(' UNION ALL ')} ORDER BY 1`;

extendTestBatches();

describe('on PostgreSQL', needs('postgres'), () => {
  let db: Database;
  beforeAll(async () => {
    db = await takeDatabase();
  });
  afterAll(() => db?.release());

  function metadataOf(job: Job): SqlMetadata & { readonly statement: string } {
    const fields = typeof job === 'string' ? { statement: job } : job;
    const statement = fields.statement.replace(/\{([^}]+)\}/g, '$1 >= :start AND $1 < :end');
    return { url: db.url, table: 'orders', batchRows: 3, ...fields, statement };
  }

  function submit(job: Job, warnings: string[] = []): Promise<void> {
    const quiet = { warn: (text: string) => void warnings.push(text), log() {}, secret: String };
    return preflight({ id: 'job', metadata: metadataOf(job), delivery: 'exactly-once', range: null, ...quiet });
  }

  /** Creates the shop, and returns its rows as they would be after the whole statement. */
  async function rowsAfter(job: Job) {
    const whole = metadataOf(job).statement.replaceAll(':start', '0').replaceAll(':end', '999');
    await db.query(`${CREATE}; COMMIT; BEGIN; ${whole}`);
    const rows = await db.query(ALL_ROWS);
    await db.query('ROLLBACK');
    expect(await db.query(ALL_ROWS)).not.toEqual(rows);
    return rows;
  }

  /** The second half of the range runs first, as it may with two workers. */
  async function run(job: Job): Promise<void> {
    await submit(job);
    const plan = { ...(await planLease(metadataOf(job))), job: randomUUID() };
    const cut = Math.floor((plan.start + plan.end) / 2);
    expect((await runLease({ ...plan, start: cut })).error).toBeNull();
    expect((await runLease({ ...plan, end: cut, epoch: 2 })).error).toBeNull();
  }

  test.each(CASES)('$advice (%#)', async ({ advice, before, refused, first, followed, meant }) => {
    const expected = await rowsAfter(meant ?? refused);
    if (before !== undefined) await db.query(before);
    await expect(submit(refused)).rejects.toThrow(advice);
    if (first !== undefined) await db.query(first);
    for (const job of followed) await run(job);
    expect(await db.query(ALL_ROWS)).toEqual(expected);
  });

  /** Without `first`, the user runs the SQL that the refusal gives. */
  test.each<{ advice: string; before?: string; fields?: Partial<SqlMetadata>; first?: string }>([
    { advice: 'GRANT CREATE ON SCHEMA public', before: 'REVOKE CREATE ON SCHEMA public FROM @' },
    {
      advice: 'GRANT USAGE ON SCHEMA closed',
      before: 'CREATE SCHEMA closed; GRANT CREATE ON SCHEMA closed TO @',
      fields: { fenceSchema: 'closed' },
    },
    {
      advice: 'CREATE SCHEMA "absent"',
      before: 'ALTER DEFAULT PRIVILEGES GRANT ALL ON SCHEMAS TO @',
      fields: { fenceSchema: 'absent' },
    },
    { advice: 'GRANT SELECT, INSERT, UPDATE, DELETE ON', before: Object.values(FENCE).join('; ') },
    { advice: 'GRANT pg_monitor', fields: { activeMax: 100 } },
    {
      advice: 'use a user with BYPASSRLS',
      before: 'ALTER TABLE orders ENABLE ROW LEVEL SECURITY',
      first: 'ALTER ROLE @ BYPASSRLS',
    },
  ])('$advice', async ({ advice, before = '', fields, first }) => {
    const expected = await rowsAfter(`${BUMP} {id}`);
    const user = `user_${randomUUID().slice(0, 8)}`;
    const setUp = `CREATE ROLE @ LOGIN; GRANT ALL ON SCHEMA public TO @; GRANT ALL ON orders TO @; ${before}`;
    await db.query(setUp.replaceAll('@', user));
    const job = { ...fields, url: db.url.replace(/\/\/[^@]*@/, `//${user}@`), statement: `${BUMP} {id}` };
    const refusal = await submit(job).then(() => 'accepted', errorText);
    expect(refusal).toContain(advice);
    await db.query(first?.replace('@', user) ?? refusal.slice(refusal.indexOf(advice)).split(';')[0]!);
    await run(job);
    expect(await db.query(ALL_ROWS)).toEqual(expected);
  });

  test.each(casesOfTier(['the select', 'the statement']))(
    'a cost that each batch pays in %s is named',
    async (label) => {
      await db.query(`${CREATE}; CREATE TABLE wide AS SELECT generate_series(1, 100) AS id, 0 AS n;
      ALTER TABLE wide ADD PRIMARY KEY (id); ${stored('SELECT id, 1 AS v FROM wide')}`);
      const warningsWith = async (joined: string) => {
        const [inSelect, inStatement] = label === 'the select' ? [joined, 'stored'] : ['stored', joined];
        const select = `SELECT id FROM wide LEFT JOIN ${inSelect} s USING (id) WHERE id >= :start AND id < :end AND coalesce(v, 0) >= 0`;
        const statement = `UPDATE wide w SET n = s.v FROM :rows r LEFT JOIN ${inStatement} s USING (id) WHERE w.id = r.id`;
        const warnings: string[] = [];
        await submit({ table: 'wide', select, statement }, warnings);
        return warnings.filter((text) => text.includes('each batch may pay that in full'));
      };
      const costly = '(SELECT id, max(length(pg_sleep(0.05)::text)) AS v FROM stored GROUP BY id ORDER BY v)';
      expect(await warningsWith('stored')).toEqual([]);
      limitTestBatches(LONGER_THAN_STALL_MS);
      expect(await warningsWith(costly)).toEqual([expect.stringMatching(`^${label} takes over.*${STORE}`)]);
      expect(await db.query('SELECT DISTINCT n FROM wide')).toEqual([{ n: '0' }]);
    },
  );

  test.each<Job>([
    `${BUMP} {customer}`,
    merge('{customer}'),
    { table: 'pairs', statement: 'UPDATE pairs SET n = n + 1 WHERE {a}' },
    { table: 'keyless', statement: 'UPDATE keyless SET n = n + 1 WHERE {id}' },
  ])('without "key", the indexed column that has the range is taken (%#)', async (job) => {
    const expected = await rowsAfter(job);
    await run(job);
    expect(await db.query(ALL_ROWS)).toEqual(expected);
  });

  test('a qualified column becomes the key, although a joined table has one of its name', async () => {
    for (const target of ['pairs p', 'pairs AS p', 'pairs']) {
      const name = target.split(' ').at(-1);
      const statement = `UPDATE ${target} SET n = n + 1 FROM buyers WHERE buyers.a = ${name}.a AND {${name}.a}`;
      const job = { table: 'pairs', statement };
      const expected = await rowsAfter(job);
      await run(job);
      expect(await db.query(ALL_ROWS)).toEqual(expected);
    }
  });

  test('a qualified column without an index is refused', async () => {
    await db.query(`${CREATE}; ALTER TABLE buyers ADD total int; UPDATE orders SET total = id`);
    const statement = 'UPDATE orders o SET n = 1 FROM buyers b WHERE b.customer = o.customer AND {o.total}';
    await expect(submit(statement)).rejects.toThrow('has the range on total, but the batches go by');
    await submit({ statement, allow: ['range'] });
  });

  test('only one BEGIN and COMMIT around all statements is accepted', async () => {
    const expected = await rowsAfter(`${BUMP} {id}`);
    for (const wrong of [`BEGIN; ${BUMP} {id}`, `BEGIN; ${BUMP} {id}; COMMIT; BEGIN; ${BUMP} {id}; COMMIT`])
      await expect(submit(wrong)).rejects.toThrow('cannot run in the transaction');
    await run(`begin; -- a comment\n SET LOCAL work_mem = '8MB'; ${BUMP} {id}; COMMIT;`);
    expect(await db.query(ALL_ROWS)).toEqual(expected);
  });
});
