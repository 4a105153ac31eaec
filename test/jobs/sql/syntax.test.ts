/**
 * What the text of a statement says about its range and its writes.
 */

import { expect, test } from 'vitest';
import { Sql } from '../../../jobs/sql/index.ts';
import { judge } from '../../../jobs/sql/meaning/judge.ts';
import { withParams } from '../../../jobs/sql/syntax/params.ts';
import { cutMistake, rangeColumns, rangeMistakes } from '../../../jobs/sql/syntax/range.ts';
import { readLocals } from '../../../jobs/sql/syntax/set-local.ts';
import { type Dialect, termsOf } from '../../../jobs/sql/syntax/syntax.ts';
import { readsOthers, viewedTables, writesOf } from '../../../jobs/sql/syntax/writes.ts';
import { withFields } from '../../../src/cli/job/request/fields.ts';

const RANGE = 'id >= :start AND id < :end';
const where = (condition: string) => termsOf(`UPDATE t SET n = 1 WHERE ${condition}`, 'postgres');

test.each([
  RANGE,
  'id > :start - 1 AND id <= :end - 1',
  'id + 1 > :start AND id + 1 <= :end',
  'NOT id < :start AND NOT id >= :end',
  'id BETWEEN :start AND :end - 1',
  'id >= :start AND id <= :end AND id <> :end',
  `(a OR b) AND ${RANGE} AND CASE WHEN c OR d THEN 1 END = 1`,
  `a AND ${RANGE} OR b AND (${RANGE})`,
  `${RANGE} AND x IN (SELECT x FROM u WHERE a OR id <= :end LIMIT 1)`,
  `${RANGE} AND note <> ' OR id <= :end LIMIT 5' -- OR`,
  `id IN (SELECT id FROM t WHERE ${RANGE} LIMIT 500)`,
])('%s has no mistake', (condition) => {
  expect(rangeMistakes(where(condition))).toEqual([]);
  expect(cutMistake(where(condition), 500)).toBeNull();
});

test.each([
  ['t.id BETWEEN :start AND :end AND a', ['repeats']],
  ['id >= :start AND :end::int >= "id"', ['repeats']],
  ['(a, b) > :start AND (a, b) <= :end', ['repeats', 'omits']],
  [':start < id AND id < :end', ['omits']],
  [`${RANGE} AND a OR b`, ['repeats']],
  ['id >= :start OR id < :end', ['repeats']],
  [`x AND (a OR (${RANGE}))`, ['repeats']],
])('%s is a mistake', (condition, effects) => {
  expect(rangeMistakes(where(condition)).map(({ effect }) => effect)).toEqual(effects);
});

test.each([
  [`id IN (SELECT id FROM t WHERE ${RANGE} LIMIT 499)`, 'LIMIT 499'],
  [`id IN (SELECT id FROM t WHERE ((${RANGE})) LIMIT 499)`, 'LIMIT 499'],
  [`id IN (SELECT id FROM t WHERE ${RANGE} FETCH NEXT 20 ROWS ONLY)`, 'LIMIT 20'],
  [`id IN (WITH a AS (SELECT id FROM t WHERE ${RANGE}), b AS (SELECT id FROM a LIMIT 7) SELECT id FROM b)`, 'LIMIT 7'],
  [`id IN (SELECT id FROM t WHERE (${RANGE}) FOR UPDATE SKIP LOCKED)`, 'SKIP LOCKED'],
])('%s cuts the batch', (condition, cut) => {
  expect(cutMistake(where(condition), 500)).toContain(`${cut} leaves out`);
});

const FROM = `FROM t WHERE ${RANGE}`;
const JOINED = 'FROM t JOIN u ON u.doc = t.id WHERE (t.id >= :start AND t.id < :end)';
const relation = (path: readonly string[]) => ({
  id: path.join(),
  columns: ['id', ...(path[0] === 'u' ? ['doc'] : []), 'g', 'h', 'n', 'a', 'b'],
  notNull: [],
  uniques: [],
  conflicts: [],
  numbered: [],
  cascades: [],
});
const across = (select: string) =>
  judge({ label: 'the select', terms: termsOf(select, 'postgres') }, [], {
    table: ['t'],
    key: ['id'],
    aggregates: [],
    relation,
  });

test.each([
  `SELECT id, a IS DISTINCT FROM b, 'x OFFSET 1' ${FROM} OFFSET 0`,
  `SELECT DISTINCT g, id AS doc ${FROM}`,
  `SELECT DISTINCT t.* ${JOINED}`,
  `SELECT DISTINCT ON (t.id) u.g ${JOINED} ORDER BY t.id, u.at`,
  `SELECT u.doc, string_agg(DISTINCT u.g, '') ${JOINED} GROUP BY u.doc HAVING count(*) > 1`,
  `SELECT g, id, count(*) ${FROM} GROUP BY 1, 2`,
  `SELECT id AS doc, count(*) ${FROM} GROUP BY doc`,
  `SELECT id FROM t WHERE id = ANY (ARRAY(SELECT id ${FROM}))`,
  'SELECT doc, count(*) FROM u WHERE doc >= :start AND doc < :end GROUP BY doc',
  `SELECT sum(n) FILTER (WHERE a) OVER (PARTITION BY t.id ORDER BY n), rank() OVER w ${JOINED} WINDOW w AS (PARTITION BY t.id)`,
  `SELECT id, (SELECT count(*) FROM u WHERE doc = t.id) ${FROM} AND g IN (SELECT DISTINCT g FROM u OFFSET 1)`,
  `WITH b AS (SELECT id ${FROM}) SELECT b.id, (SELECT max(n) FROM u WHERE doc = b.id) FROM b GROUP BY b.id`,
  `SELECT id ${FROM} UNION SELECT id ${FROM}`,
  `SELECT g ${FROM} UNION ALL SELECT g ${FROM}`,
])('%s is right in batches', (select) => {
  expect(across(select)).toBeNull();
});

test.each([
  [`SELECT DISTINCT g ${FROM}`, 'DISTINCT'],
  [`SELECT DISTINCT ON (g) id ${FROM}`, 'DISTINCT'],
  [`SELECT DISTINCT u.* ${JOINED.replace('u.doc = t.id', 'a')}`, 'DISTINCT'],
  [`SELECT DISTINCT g FROM (SELECT * ${FROM}) x`, 'DISTINCT'],
  [`SELECT g, min(id) ${FROM} GROUP BY 1 ORDER BY g, id`, 'GROUP BY'],
  [`SELECT count(*) ${FROM} GROUP BY id / 10`, 'GROUP BY'],
  [`SELECT u.id, count(*) ${JOINED} GROUP BY u.id`, 'GROUP BY'],
  ['SELECT a FROM t WHERE (a, b) >= :start AND (a, b) < :end GROUP BY a', 'GROUP BY'],
  [`WITH b AS (SELECT * ${FROM}) SELECT round(avg(n)) FROM b`, 'avg()'],
  [`SELECT id, 1 + (row_number() OVER (ORDER BY id)) ${FROM}`, 'window'],
  [`SELECT id, rank() OVER w ${FROM} WINDOW w AS (PARTITION BY g ORDER BY id)`, 'window'],
  [`SELECT g ${FROM} UNION SELECT h ${FROM}`, 'UNION'],
  [`SELECT id ${FROM} OFFSET 10`, 'OFFSET'],
  [`SELECT id ${FROM} LIMIT 1, 9999999`, 'OFFSET'],
])('%s applies to each batch', (select, cause) => {
  expect(across(select)).toContain(cause);
});

test('the columns of the range are known only if each use is a plain comparison', () => {
  expect(rangeColumns(where('t."A b" >= :start AND (x, t.y) < :end'))).toEqual([['A b'], ['x', 'y']]);
  expect(rangeColumns(where('lower(a) >= :start AND a < :end'))).toBeNull();
});

test.each<[Dialect, string, readonly string[]]>([
  ['postgres', 'UPDATE ONLY s.t x SET (a, b) = (1, 2), c = a IS DISTINCT FROM b, d = d FROM u', ['update s.t a,b,c']],
  ['postgres', 'WITH g AS (DELETE FROM t USING u RETURNING *) INSERT INTO "A" TABLE g', ['insert A ', 'delete t ']],
  ['postgres', 'INSERT INTO t SELECT 1 FOR NO KEY UPDATE ON CONFLICT (a) DO UPDATE SET b = 1', ['upsert t b']],
  ['postgres', 'MERGE INTO t USING u ON a WHEN MATCHED THEN UPDATE SET b = 1 WHEN MATCHED THEN DELETE', ['upsert t b']],
  ['postgres', "SELECT replace(a, 'UPDATE t SET a = 1', '') FROM t FOR UPDATE OF t", []],
  ['mysql', 'UPDATE IGNORE t JOIN `d`.`u` AS x ON a = b SET x.n = 1', ['update d.u n']],
  ['mysql', 'INSERT INTO 2024_old SELECT 1; DELETE FROM d."a b"', ['insert 2024_old ', 'delete d.a b ']],
  ['mysql', 'UPDATE t, u SET n = 1', ['update t n?', 'update u n?']],
  ['mysql', 'DELETE x.* FROM t JOIN u x ON a WHERE b', ['delete u ']],
  ['mysql', 'DELETE FROM x, t USING t JOIN u x USING (id)', ['delete u ', 'delete t ']],
  ['mysql', 'BEGIN IF a THEN UPDATE t SET n = 1; END IF; REPLACE u VALUES (1); END', ['update t n', 'upsert u ']],
  ['mysql', 'INSERT t SELECT 1 ON DUPLICATE KEY UPDATE n = 2', ['upsert t n']],
])('%s: the writes of %s', (dialect, text, writes) => {
  const found = writesOf(termsOf(text, dialect));
  expect(found.map((one) => `${one.verb} ${one.path.join('.')} ${one.columns}${one.isCertain ? '' : '?'}`)).toEqual(
    writes,
  );
});

test('a view has the tables of its FROM, and not those of its subqueries', () => {
  const text = 'select (select 1 from `x`) AS `a` from (`d`.`t` join `d`.`u` on((1))) where exists(select 1 from `y`)';
  expect(viewedTables(termsOf(text, 'mysql')).map(String)).toEqual(['d,t', 'd,u']);
});

test.each([
  [false, 'WITH b AS MATERIALIZED (SELECT id FROM t) UPDATE t SET y = extract(year FROM at) FROM b'],
  [false, 'INSERT INTO u SELECT a IS DISTINCT FROM b FROM s.t FOR UPDATE OF t'],
  [true, 'UPDATE u SET n = 1 WHERE id IN (SELECT id FROM t)'],
  [true, 'DELETE FROM t WHERE id IN (SELECT t.id FROM t LEFT JOIN u ON a)'],
])('it is %s that %s reads another table than t', (isSo, text) => {
  expect(readsOthers(termsOf(text, 'postgres'), 't')).toBe(isSo);
});

test.each(['jsonb_agg_strict(g)', 'ST_Collect(g)', 'rank(3) WITHIN GROUP (ORDER BY g)'])(
  '%s is an aggregate',
  (call) => {
    expect(across(`SELECT ${call} ${FROM}`)).toContain('without GROUP BY');
  },
);

test('a parameter of the command line reaches the SQL as it was typed, or is refused', () => {
  const of = (text: string, sql = ':b') => {
    const { metadata } = withFields({}, [`params.b=${text}`, `statement=${sql}`], {
      name: 'sql',
      metadataSchema: Sql.metadata as never,
    });
    return withParams(sql, 'mysql', metadata['params'] as never).trim();
  };
  const big = '9007199254740993';
  for (const text of ['007', '1e3', big]) expect(of(text)).toBe(`'${text}'`);
  expect([of('1.1'), of('"1.10"'), of('1.10', ':base')]).toEqual(['1.1', "'1.10'", ':base']);
  for (const text of ['1.10', '2.0', '1e+3']) expect(() => of(text)).toThrow(`would be ${Number(text)} in the SQL`);
  for (const sql of ['n + :b', ':b * n']) expect(() => of(big, sql)).toThrow('would round :b');
});

test('SET CONSTRAINTS is not taken for a setting', () => {
  expect(() => readLocals(['SET CONSTRAINTS ALL DEFERRED'], 'postgres')).toThrow('only within a procedure');
});
