/**
 * What users write: statements, names and time windows.
 */
import { describe, expect, test } from 'vitest';
import { BatchSize } from '../../../jobs/sql/batch-size.ts';
import { parseWindow, secondsUntilOpen } from '../../../jobs/sql/guards/time-window.ts';
import { kindOf } from '../../../jobs/sql/keys/keys.ts';
import { parseName, quoted, spellings } from '../../../jobs/sql/keys/names.ts';
import { bind, parseStatements } from '../../../jobs/sql/syntax/statement.ts';
import type { Dialect } from '../../../jobs/sql/syntax/syntax.ts';
import { must } from '../../../src/base/assert.ts';

const RANGE = 'id >= :start AND id < :end';

function withValues(text: string, dialect: Dialect) {
  const integer = must(kindOf({ type: 'bigint', scale: 0, isEnum: false }, dialect), 'an integer can be a key');
  const kind = { ...integer, parameter: dialect === 'mysql' ? 'CAST(? AS T)' : '?::T' };
  const statement = must(parseStatements(text, dialect)[0], 'there is a statement');
  return bind(statement, { dialect, columns: [{ quoted: 'id', kind }] }, { start: ['1'], end: ['5'] });
}

function bound(text: string, dialect: Dialect = 'postgres'): string {
  return withValues(text, dialect).text;
}

describe('statement', () => {
  test('both parameters are bound, wherever and however often they occur', () => {
    const text = `UPDATE t SET n = :start WHERE ${RANGE}`;
    expect(bound(text)).toBe('UPDATE t SET n = $1::T WHERE id >= $1::T AND id < $2::T');
    expect(withValues(text, 'mysql')).toEqual({
      text: 'UPDATE t SET n = CAST(? AS T) WHERE id >= CAST(? AS T) AND id < CAST(? AS T)',
      values: ['1', '1', '5'],
    });
  });

  test.each([
    'n::text',
    "':start'",
    "'it''s :end'",
    String.raw`E'\':start'`,
    '":start"',
    '$$ :start $$',
    '$a$ $$ :end $a$',
    'tags[1:n]',
    `j->'a' ? 'b'`,
    'f(a := 1)',
    '1 /* :start /* :end */ :foo */',
    '1 -- :foo\n',
    'a$b$',
  ])('PostgreSQL gets %s unchanged', (value) => {
    expect(bound(`UPDATE t SET x = ${value} WHERE ${RANGE}`)).toBe(
      `UPDATE t SET x = ${value} WHERE id >= $1::T AND id < $2::T`,
    );
  });

  test.each([String.raw`'\':start'`, '":start"', '`:start`', '@a := 1', '1 # :foo\n', '1 -- :foo\n', "'?'", '5--1'])(
    'MySQL gets %s unchanged',
    (value) => {
      expect(bound(`UPDATE t SET x = ${value} WHERE ${RANGE}`, 'mysql')).toContain(`SET x = ${value} WHERE id >= CAST`);
    },
  );

  test.each([
    ['UPDATE t SET n = 1', 'has no :start'],
    ['UPDATE t SET n = 1 WHERE id >= :start', 'has no :end'],
    [`UPDATE t SET n = :n WHERE ${RANGE}`, 'parameter :n'],
    [`UPDATE t SET n = $1 WHERE ${RANGE}`, 'parameter $1'],
    [`UPDATE t SET n = 1 WHERE ${RANGE}; DELETE FROM t`, 'statement 2 has no :start'],
    [`VACUUM t -- ${RANGE}`, 'begins with VACUUM cannot run in the transaction'],
    [`UPDATE t SET n = 'x WHERE ${RANGE}`, "a ' without its end"],
    ['/* empty', 'a comment without its end'],
    ['-- empty', 'an empty statement'],
  ])('%s is refused with the reason', (text, why) => {
    expect(() => parseStatements(text, 'postgres')).toThrow(why);
  });

  test('comments before a statement and a semicolon after it are accepted', () => {
    expect(bound(`-- why\n UPDATE t SET n = 1 WHERE ${RANGE}; -- done`)).toMatch(/\$2::T$/);
  });
});

test('a name is looked for as it is written, and then in lower case unless it is quoted', () => {
  expect(spellings(parseName('Shop.Users', 'table'))).toEqual([
    ['Shop', 'Users'],
    ['shop', 'users'],
  ]);
  expect(spellings(parseName('"Shop"."a.b ""c"""', 'table'))).toEqual([['Shop', 'a.b "c"']]);
  expect(quoted(['Shop', 'a"b'], 'postgres')).toBe('"Shop"."a""b"');
  expect(quoted(['order', 'a`b'], 'mysql')).toBe('`order`.`a``b`');
  for (const wrong of ['', 'a.', '.a', '"a', '"a"b']) expect(() => parseName(wrong, 'table')).toThrow('is not a name');
});

test('a fixed cost above the target is shared by many rows, and slow rows stay few', () => {
  const rowsPerBatch = (cost: (rows: number) => number) => {
    const size = new BatchSize({ targetMs: 50, rowsMax: 1e6, limitMs: 2_000 });
    let all = 0;
    for (let batch = 0; batch < 500; batch++) {
      all += size.rows;
      size.took(cost(size.rows), true);
    }
    return all / 500;
  };
  expect(rowsPerBatch((rows) => 300 + rows / 100)).toBeGreaterThan(10_000);
  expect(rowsPerBatch((rows) => 60 + rows / 100)).toBeGreaterThan(1_000);
  expect(rowsPerBatch((rows) => 300 * rows)).toBeLessThan(5);
  const size = new BatchSize({ targetMs: 50, rowsMax: 1e6, limitMs: 2_000 }, 1);
  const isStuck = [1_700, 1_700, 400].map((ms) => {
    size.took(ms, true);
    return size.isStuck;
  });
  expect(isStuck).toEqual([false, true, false]);
});

test('batches grow until a statement takes its time, and shrink at once when it takes longer', () => {
  const size = new BatchSize({ targetMs: 1_000, rowsMax: 50_000 });
  const rows = () => size.rows;
  expect(rows()).toBe(1_000);
  size.took(10, true);
  expect(rows()).toBe(2_000);
  // The last rows of a task say nothing about a full batch.
  size.took(1, false);
  expect(rows()).toBe(2_000);
  size.took(800, true);
  expect(rows()).toBe(2_500);
  size.took(5_000, false);
  expect(rows()).toBe(500);
  for (let batch = 0; batch < 8; batch++) size.took(1, true);
  expect(rows()).toBe(50_000);
  for (let failure = 0; failure < 20; failure++) size.shrink();
  expect(rows()).toBe(1);
});

describe('time window', () => {
  const secondsUntil = (text: string, timeZone: string, now: string) =>
    secondsUntilOpen(parseWindow(text, timeZone), Date.parse(now));

  test('goes over midnight, in its time zone', () => {
    expect(secondsUntil('22:00-06:00', 'UTC', '2026-01-01T23:00:00Z')).toBe(0);
    expect(secondsUntil('22:00-06:00', 'UTC', '2026-01-01T05:59:59Z')).toBe(0);
    expect(secondsUntil('22:00-06:00', 'UTC', '2026-01-01T06:00:00Z')).toBe(16 * 3_600);
    expect(secondsUntil('22:00-06:00', 'Europe/Berlin', '2026-01-01T20:59:30Z')).toBe(30);
    expect(secondsUntil('22:00-06:00', 'Europe/Berlin', '2026-07-01T20:00:00Z')).toBe(0);
    expect(secondsUntil('00:00-04:30', 'Asia/Kolkata', '2026-01-01T18:30:00Z')).toBe(0);
    expect(secondsUntil('12:00-24:00', 'UTC', '2026-01-01T11:00:00Z')).toBe(3_600);
  });

  test('is refused with the reason', () => {
    for (const text of ['22-6', '25:00-06:00', '06:00-06:00', '24:30-06:00']) {
      expect(() => parseWindow(text, 'UTC')).toThrow('write a time of day');
    }
    expect(() => parseWindow('22:00-06:00', 'Mars/Olympus')).toThrow('write a name such as Europe/Berlin');
  });
});
