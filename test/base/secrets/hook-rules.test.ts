import { describe, expect, test } from 'vitest';
import { HookRules } from '../../../src/base/secrets/hook-rules.ts';
import { Mask } from '../../../src/base/secrets/mask.ts';
import { Rules } from '../../../src/base/secrets/rules.ts';

const CHAT = 'https://chat.test';
const PROM = 'http://prom.test:9090';
const ENVIRONMENT = {
  CHAT: `${CHAT}/services/T1/Zq8hW3kPvN5s`,
  KEY: 'k/e y@%41',
  BASE: 'http://ann:p%40ss@prom.test:9090/tenant/?key=7',
};
const namespaces = ['sales'];
const SECRETS = {
  chat: { env: 'CHAT', for: [CHAT], in: [], namespaces },
  key: { env: 'KEY', for: [PROM], namespaces },
  query: { env: 'KEY', for: [PROM], in: ['url'], namespaces },
  base: { env: 'BASE', for: [CHAT, PROM], namespaces },
  elsewhere: { env: 'CHAT', for: [PROM], namespaces },
  shared: { env: 'CHAT', for: [CHAT] },
  program: { env: 'KEY', for: ['exec'], namespaces },
};

function rulesOf(namespace: string, more: object = {}): HookRules {
  const rules = new Rules(JSON.stringify({ secrets: SECRETS, ...more }), 'rules.json', ENVIRONMENT, namespace);
  return new HookRules(rules, namespace, new Mask());
}

function basic(pair: string): string {
  return `Basic ${Buffer.from(pair).toString('base64')}`;
}

describe('a secret in a hook', () => {
  test('may be the whole URL, whose parts are masked too', () => {
    const rules = rulesOf('sales');
    expect(rules.request('{secret.chat}', {}).url.href).toBe(ENVIRONMENT.CHAT);
    expect(rules.mask.hide('no /services/T1/Zq8hW3kPvN5s, bad Zq8hW3kPvN5s')).toBe('no ***, bad ***');
  });

  test('that is the address of Prometheus keeps its path, query and password', () => {
    const { url, headers } = rulesOf('sales').request('{secret.base}/api/v1/query?query=up', {});
    expect(url.origin + url.pathname + url.search).toBe(`${PROM}/tenant/api/v1/query?key=7&query=up`);
    expect(headers).toEqual({ authorization: basic('ann:p@ss') });
  });

  test('is escaped in a query, plain in a header, and encoded as a password', () => {
    const rules = rulesOf('sales');
    expect(rules.request(`${PROM}/?k={secret.query}`, {}).url.searchParams.get('k')).toBe(ENVIRONMENT.KEY);
    expect(rules.request(PROM, { 'X-Key': 'a {secret.key}' }).headers).toEqual({ 'x-key': `a ${ENVIRONMENT.KEY}` });
    const authorization = basic(`ann:${ENVIRONMENT.KEY}`);
    expect(rules.request('http://ann:{secret.key}@prom.test:9090', {}).headers).toEqual({ authorization });
    expect(rules.mask.hide(`${authorization} ${ENVIRONMENT.KEY}`)).toBe('Basic *** ***');
  });

  test.each<[string, string, string, Record<string, string>, RegExp]>([
    ['of another namespace', 'ops', '{secret.chat}', {}, /no secret "chat"/],
    ['of another namespace, in a header', 'ops', PROM, { a: '{secret.key}' }, /no secret "key"/],
    ['without namespaces', 'sales', '{secret.shared}', {}, /only if it has a list "namespaces"/],
    ['without namespaces, in a header', 'sales', CHAT, { a: '{secret.shared}' }, /only if it has a list "namespaces"/],
    ['for another origin', 'sales', CHAT, { a: '{secret.key}' }, /is not for https:\/\/chat.test/],
    ['for another origin, as a password', 'sales', 'http://a:{secret.key}@prom.test', {}, /is not for http/],
    ['for another place', 'sales', `${PROM}/{secret.key}`, {}, /is not for the url/],
    ['that is a URL, in another URL', 'sales', `${CHAT}/mine?text={secret.chat}`, {}, /is not for the url/],
    ['that is no URL', 'sales', '{secret.key}', {}, /is not a URL at one of the origins/],
    ['that is a URL at another origin', 'sales', '{secret.elsewhere}', {}, /is not a URL at one of the origins/],
    ['for programs', 'sales', '{secret.program}', {}, /is not a URL at one of the origins/],
  ])('%s is refused, and the error has no value', (_what, namespace, url, headers, error) => {
    const request = () => rulesOf(namespace).request(url, headers);
    expect(request).toThrow(error);
    expect(request).not.toThrow(/Zq8h|k\/e y/);
  });

  test('reaches a command only if it is for programs of its namespace', () => {
    expect(rulesOf('sales').variables({ A: '{secret.program}', B: 'b' })).toEqual({ A: ENVIRONMENT.KEY, B: 'b' });
    expect(() => rulesOf('sales').variables({ A: '{secret.key}' })).toThrow(/is not for exec/);
    expect(() => rulesOf('ops').variables({ A: '{secret.program}' })).toThrow(/no secret "program"/);
  });
});

describe('"hooks"', () => {
  const hooks = { sales: ['https://CHAT.test:443/'], ops: ['*'] };

  test.each<[string, unknown, string, boolean]>([
    ['sales', undefined, PROM, true],
    ['sales', hooks, `${CHAT}/any`, true],
    ['sales', hooks, '{secret.chat}', true],
    ['sales', hooks, '{secret.base}', false],
    ['sales', hooks, 'http://chat.test', false],
    ['sales', hooks, 'https://chat.test:8443', false],
    ['sales', hooks, 'https://chat.test.other.test', false],
    ['ops', hooks, PROM, true],
    ['constructor', hooks, CHAT, false],
    ['web', { ...hooks, '*': [PROM] }, PROM, true],
    ['sales', { ...hooks, '*': [PROM] }, PROM, false],
  ])('lets %s with %j call %s: %s', (namespace, hooks, url, isAllowed) => {
    const request = () => rulesOf(namespace, { hooks }).request(url, {});
    if (isAllowed) expect(request).not.toThrow();
    else expect(request).toThrow(`is not in "hooks" of the rules file for the namespace "${namespace}"`);
  });

  test.each([[null], [[]], [{ ops: '*' }], [{ web: [`${CHAT}/path`] }], [{ web: ['https://*.test'] }]])(
    'with a mistake allows nothing: %j',
    (hooks) => {
      expect(() => rulesOf('ops', { hooks }).request(CHAT, {})).toThrow(/must have a list for each namespace/);
    },
  );
});
