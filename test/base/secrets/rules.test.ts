import { mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { afterAll, afterEach, describe, expect, test, vi } from 'vitest';
import { withSecretPassword } from '../../../jobs/sql/connection/connect.ts';
import { parseAddress } from '../../../jobs/sql/connection/read-address.ts';
import { JobSecrets } from '../../../src/base/secrets/job-secrets.ts';
import { programPlaceholderWarnings, withSecrets } from '../../../src/base/secrets/placeholders.ts';
import { RULES_VARIABLE, Rules } from '../../../src/base/secrets/rules.ts';
import { withoutSecrets } from '../../../src/base/secrets/variables.ts';

const ORIGIN = 'https://crm.example.com';
const dir = mkdtempSync(join(tmpdir(), 'polaris-rules-'));
const path = join(dir, 'rules.json');
afterAll(() => rmSync(dir, { recursive: true }));
afterEach(() => vi.unstubAllEnvs());

function rulesOf(file: object, namespace: string | null): Rules {
  return new Rules(JSON.stringify(file), 'rules.json', { A: 'a', B: 'b' }, namespace);
}

describe('namespaces', () => {
  const secrets = {
    all: { env: 'A', for: ['code'], comment: 'of the operator' },
    sales: { env: 'B', for: ['code', ORIGIN], namespaces: ['sales'] },
  };

  test.each(['web', null])('a secret of another one is as unknown to %s as one that does not exist', (namespace) => {
    const rules = rulesOf({ secrets }, namespace);
    expect(rules.value('all', 'code')).toBe('a');
    expect(() => rules.value('sales', 'code')).toThrow('there is no secret "sales"');
    expect(() => rules.secret('sales', ORIGIN)).toThrow('there is no secret "sales"');
    expect(rules.variables(null)).toEqual(['A']);
  });

  test('code that was sent with its job gets only the secrets that name it, also for its programs', () => {
    const entries = { installed: { env: 'A', for: ['code', 'exec'] }, sent: { env: 'B', for: ['sent-code'] } };
    writeFileSync(path, JSON.stringify({ secrets: entries }));
    vi.stubEnv(RULES_VARIABLE, path);
    const setup = { namespace: 'web', variables: { A: 'a', B: 'b' } };
    const [installed, sent] = [new JobSecrets(setup), new JobSecrets({ ...setup, isSent: true })];
    expect([installed.forCode('installed'), sent.forCode('sent'), sent.value('sent', 'exec')]).toEqual(['a', 'b', 'b']);
    expect(() => sent.forCode('installed')).toThrow('lacks "sent-code"');
    expect(() => sent.value('installed', 'exec')).toThrow('lacks "sent-code"');
    expect(() => installed.forCode('sent')).toThrow('lacks "code"');
  });

  test('a process gets only the variables for its target', () => {
    const rules = rulesOf({ secrets }, 'sales');
    expect([rules.variables('code'), rules.variables('exec')]).toEqual([['A', 'B'], []]);
  });

  test.each([
    [{ namespace: ['sales'] }, 'write "namespaces"'],
    [{ namespaces: 'sales' }, 'must be a list'],
    [{ for: ['postgres://db/shop'] }, 'must have "for"'],
    [{ env: undefined, oauth: { tokenUrl: ORIGIN, clientId: 'id' } }, 'a list of origins'],
  ])('an entry with %j is refused', (fields, error) => {
    expect(() => rulesOf({ secrets: { key: { env: 'A', for: ['code'], ...fields } } }, 'web')).toThrow(error);
  });

  test('each may have its own certificate for an origin', () => {
    const entry = (namespaces?: readonly string[]) => ({ ca: join(dir, 'missing'), for: [ORIGIN], namespaces });
    const certificates = { one: entry(['sales']), other: entry(['pay']) };
    expect(rulesOf({ certificates }, 'web').tls(ORIGIN)).toEqual({});
    expect(() => rulesOf({ certificates }, 'pay').tls(ORIGIN)).toThrow('the certificate "other"');
    expect(() => rulesOf({ certificates: { ...certificates, all: entry() } }, 'web')).toThrow('are both for');
  });
});

describe('the password of a database', () => {
  const PASSWORD = 'p@ss/%zz{secret.db}$&';

  function passwordOf(url: string): string | null {
    const servers = [
      'postgresql://DB',
      'postgres://[::1]:5433',
      'postgres://%2Frun%2Fpg',
      'mariadb://db',
      'mysql://%2Frun%2Fmy',
    ];
    writeFileSync(path, JSON.stringify({ secrets: { db: { env: 'DB_KEY', for: servers } } }));
    vi.stubEnv(RULES_VARIABLE, path).stubEnv('DB_KEY', PASSWORD);
    return withSecretPassword(parseAddress(url.replace('//', '//app:{secret.db}@'), {})).password;
  }

  test.each([
    'postgres://db:5432/shop',
    'postgres://db,[::1]:5433/shop',
    'postgres:///shop?host=/run/pg',
    'postgres://db/shop?password=%7Bsecret.db%7D',
    'mysql://db/shop',
    'mysql://localhost/shop?socket=/run/my',
  ])('goes to %s as it is', (url) => {
    expect(passwordOf(url)).toBe(PASSWORD);
  });

  test.each([
    'postgres://other/shop',
    'postgres://db:5433/shop',
    'postgres://db,other/shop',
    'postgres://db/shop?host=other',
    'postgres://db/shop?hostaddr=127.0.0.2',
    'postgres://db:3306/shop',
    'mysql://db/shop?socket=/tmp/other',
    'mysql://db/shop?socket=db',
  ])('does not go to %s', (url) => {
    expect(() => passwordOf(url)).toThrow('the secret "db" is not for');
  });
});

test('a variable stays withheld when the file is broken, and after its entry is removed', () => {
  const environment = { [RULES_VARIABLE]: path, A: 'a', B: 'b', C: 'c' };
  writeFileSync(path, '{"secrets": {"a": {"env": "A"}, "b": {"oauth": {"clientSecret": {"env" : "B"');
  expect(withoutSecrets(environment)).toEqual({ [RULES_VARIABLE]: path, C: 'c' });
  writeFileSync(path, '{}');
  expect(withoutSecrets(environment)).toEqual({ [RULES_VARIABLE]: path, C: 'c' });
});

test('a value is not read as a placeholder or a pattern', () => {
  expect(withSecrets('{secret.a} {start} {secret.b}', (name) => `{secret.b}$&${name}`)).toBe(
    '{secret.b}$&a {start} {secret.b}$&b',
  );
});

test('a placeholder that a program would get as text has a warning', () => {
  const fields = (metadata: unknown) => programPlaceholderWarnings(metadata).map((text) => text.split(' ')[0]);
  expect(fields({ command: ['a', '{secret.t}'], env: { K: '{secrets.t}' } })).toEqual([
    'metadata.command',
    'metadata.env',
  ]);
  expect([{ command: ['a'], env: { K: 'x {secret.t}' } }, null].flatMap(fields)).toEqual([]);
});

test('a file of a secret is UTF-8, with or without a byte order mark', () => {
  const file = join(dir, 'value');
  const read = (bytes: Buffer) => {
    writeFileSync(file, bytes);
    return rulesOf({ secrets: { key: { file, for: ['code'] } } }, null).value('key', 'code');
  };
  expect(read(Buffer.from('\ufeffpäss\r\n'))).toBe('päss');
  expect(() => read(Buffer.from('päss', 'latin1'))).toThrow('cannot be read as UTF-8');
});
