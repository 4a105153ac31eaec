import { expect, test } from 'vitest';
import { withoutPasswords } from '../../src/base/secrets.ts';

test.each([
  ['connect postgres://app:hunter2@db:5432/shop failed', 'connect postgres://app:***@db:5432/shop failed'],
  ['redis://:hunter2@cache', 'redis://:***@cache'],
  ['postgres://app:hun@ter2@a:1,b:2/shop?user=a@b', 'postgres://app:***@a:1,b:2/shop?user=a@b'],
  ['postgres://app@cloud:hunter2@db/shop', 'postgres://app@cloud:***@db/shop'],
  ['mysql://app:hunter2@(/run/mysqld.sock)/shop', 'mysql://app:***@(/run/mysqld.sock)/shop'],
  [
    "postgres:///shop?password=a,b;c'd&sslpassword=hunter2&port=1",
    'postgres:///shop?password=***&sslpassword=***&port=1',
  ],
  ['PGPASSWORD=hunter2 sslpassword=hunter2 MYSQL_PWD=hunter2', 'PGPASSWORD=*** sslpassword=*** MYSQL_PWD=***'],
  ['host=db password=hunter2 user=app', 'host=db password=*** user=app'],
  ['Server=db;Pwd=hunter2;Database=shop', 'Server=db;Pwd=***;Database=shop'],
  ['{"password":"hunter2","table":"users"}', '{"password":"***","table":"users"}'],
  ["{ password: 'hunter2' }", "{ password: '***' }"],
  [String.raw`{"error":"{\"password\":\"hun\\ter2\"}"}`, String.raw`{"error":"{\"password\":\"***\"}"}`],
])('%s', (text, masked) => {
  expect(withoutPasswords(text)).toBe(masked);
});

test('a long text is no error', () => {
  expect(() => withoutPasswords('password='.repeat(1_000_000))).not.toThrow();
});

test.each([
  'http://10.0.0.1:7070/v1/jobs',
  'postgres://app@a:1,b:2/shop?user=a@b',
  'mail to ann@example.org at 12:30',
  'a password is missing',
])('nothing is replaced in: %s', (text) => {
  expect(withoutPasswords(text)).toBe(text);
});
