import { expect, test } from 'vitest';
import type { Json } from '../../../src/base/types.ts';
import { summaryOf } from '../../../src/protocol/api/job-summary.ts';

const of = (name: string, metadata: Json) => summaryOf({ name, metadata });

test('a job is its command, its statement or its URL, and otherwise its input', () => {
  expect(of('exec', { command: ['./mail', '{row.email}', 'two words'] })).toBe("./mail {row.email} 'two words'");
  expect(of('exec', { command: 'gzip {} &&\n  sync', shell: true })).toBe('gzip {} && sync');
  expect(of('sql', { table: 'users', statement: 'UPDATE users\n  SET n = 1' })).toBe('UPDATE users SET n = 1');
  expect(of('sql', { table: 'users', statement: ['CALL a()', 'CALL b()'] })).toBe('users: CALL a(); CALL b()');
  expect(of('sql', { table: 'users', check: 'SELECT 1' })).toBe('check of users');
  expect(of('http', { url: 'http://crm/{row.id}', body: {} })).toBe('POST http://crm/{row.id}');
  expect(summaryOf({ name: 'mail', metadata: {}, input: { dataset: 'people' } })).toBe('over people');
  expect(summaryOf({ name: 'mail', metadata: {}, input: { dataset: `input-${'a'.repeat(32)}` } })).toBeNull();
  expect([of('mail', {}), of('exec', null), of('sql', { table: 7 })]).toEqual([null, null, null]);
});

test('it has no password, also where it is cut, and no control character', () => {
  const summaries = [
    of('exec', { command: ['mysql', '--password', 'hunter2 hunter2', '-e', '\x1b[2J'] }),
    of('exec', { command: ['psql', 'x'.repeat(135), 'postgres://app:hunter2hunter2@db/shop'] }),
    of('sql', { url: 'postgres://app:hunter2@db', table: 't', statement: "UPDATE t SET password = 'hunter2'" }),
    of('http', { url: 'https://hunter2@crm/a?api_key=hunter2', headers: { authorization: 'hunter2' } }),
  ];
  expect(summaries.join()).not.toMatch(/hunt|\p{Cc}/u);
  expect(summaries[3]).toBe('GET https://crm/a?api_key=***');
});
