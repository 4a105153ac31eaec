/** Which requests need the node's account, and how they prove it. */
import { chmodSync, readFileSync, rmSync, statSync } from 'node:fs';
import { beforeEach, describe, expect, onTestFinished, test, vi } from 'vitest';
import { SILENT } from '../../../src/base/logging/logger.ts';
import { createPrng } from '../../../src/base/prng.ts';
import { accountHeaders, accountTokenPath } from '../../../src/base/secrets/account-token.ts';
import { PolarisClient } from '../../../src/client/polaris-client.ts';
import { SocketGate, TokenGate } from '../../../src/http/access/account-gate.ts';
import type { AccountGate } from '../../../src/http/request/context.ts';
import { createHttpServer } from '../../../src/http/server.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { FakeNode, listen } from '../fake-node.ts';
import { bearer, putToken } from './fixtures.ts';

const [OWN_UID, OTHER_UID] = [1000, 1001];
const CLUSTER_ID = '2184575e-d25c-4a9c-8965-ebd802731ff9';

function serve(accounts: AccountGate, node = new FakeNode()) {
  const app = createHttpServer({ api: node, log: SILENT, prng: createPrng(1), accounts });
  onTestFinished(() => app.close());
  return app;
}

function gateFor(uid: number | null): SocketGate {
  return new SocketGate(OWN_UID, { ownerOf: async () => uid });
}

describe('where the system tells the account', () => {
  test.each([
    ['its own account', OWN_UID, 200],
    ['root', 0, 200],
    ['another account', OTHER_UID, 403],
    ['an unknown account', null, 403],
  ])('a node without tokens judges a request of %s', async (_, uid, status) => {
    const app = serve(gateFor(uid));
    for (const url of ['/v1/jobs', '/v1/access']) expect((await app.inject(url)).statusCode).toBe(status);
    expect((await app.inject('/livez')).statusCode).toBe(200);
  });

  test('the refusal names both accounts, and the ways in', async () => {
    const { code, detail } = (await serve(gateFor(OTHER_UID)).inject('/v1/jobs')).json();
    expect(code).toBe('FOREIGN_ACCOUNT');
    expect(detail).toMatch(
      /uid 1000.*uid 1001.*another account, a proxy or Prometheus.*POLARIS_AUTH_TOKEN.*--insecure/,
    );
  });

  test('a connection is looked up once, and not for a health check', async () => {
    const ownerOf = vi.fn(async () => OWN_UID);
    const url = `http://${await listen(serve(new SocketGate(OWN_UID, { ownerOf })))}`;
    await fetch(`${url}/livez`, { headers: { connection: 'close' } });
    expect(ownerOf).toHaveBeenCalledTimes(0);
    const client = new PolarisClient({ urls: [url] });
    for (let count = 0; count < 3; count++) await client.tokens.own();
    expect(ownerOf).toHaveBeenCalledTimes(1);
  });

  test('a token admits another account as a client, but not as a node', async () => {
    const node = Object.assign(new FakeNode(), { clusterId: CLUSTER_ID });
    putToken(node.pen, 'admin');
    const headers = { ...bearer('admin'), 'polaris-cluster': CLUSTER_ID };
    const asNode = { method: 'POST', url: '/data/first-token', headers, payload: {} } as const;
    const app = serve(gateFor(OTHER_UID), node);
    expect((await app.inject({ url: '/v1/jobs', headers })).statusCode).toBe(200);
    expect((await app.inject(asNode)).json().code).toBe('NOT_A_PEER');
    expect((await serve(gateFor(OWN_UID), node).inject(asNode)).json().code).toBe('BAD_REQUEST');
  });

  test.each([
    ['another account cannot', OTHER_UID, 429],
    ["the node's account can", OWN_UID, 200],
  ])('%s forward requests that were counted elsewhere', async (_, uid, status) => {
    const node = Object.assign(new FakeNode(), { clusterId: CLUSTER_ID });
    putToken(node.pen, 'admin');
    putToken(node.pen, 'slow', { role: 'read', requestsPerSecond: 1 });
    const app = serve(gateFor(uid), node);
    const headers = { ...bearer('slow'), 'polaris-cluster': CLUSTER_ID };
    const answers = await Promise.all(Array.from({ length: 20 }, () => app.inject({ url: '/v1/jobs', headers })));
    expect(Math.max(...answers.map(({ statusCode }) => statusCode))).toBe(status);
  });
});

describe('where it does not', () => {
  beforeEach(() => {
    vi.stubEnv('HOME', testDirectory());
    return () => void vi.unstubAllEnvs();
  });
  const token = () => readFileSync(accountTokenPath(), 'utf8').trim();

  test('the nodes of an account share one token in a private file', async () => {
    const apps = [serve(new TokenGate()), serve(new TokenGate())];
    expect(statSync(accountTokenPath()).mode & 0o777).toBe(0o600);
    for (const app of apps) {
      const statusOf = async (headers = {}) => (await app.inject({ url: '/v1/jobs', headers })).statusCode;
      expect(await statusOf({ authorization: `Bearer ${token()}` })).toBe(200);
      expect(await statusOf(accountHeaders('127.0.0.1:7070'))).toBe(200);
      expect(await statusOf({ 'polaris-account': '0'.repeat(64) })).toBe(401);
      expect(await statusOf()).toBe(401);
    }
  });

  test('the token is sent only to loopback addresses', () => {
    new TokenGate();
    expect(accountHeaders('[::1]:7070')).toEqual({ 'polaris-account': token() });
    expect(accountHeaders('10.0.0.1:7070')).toEqual({});
  });

  test('the page signs in with it', async () => {
    const app = serve(new TokenGate());
    const login = (secret: string) =>
      app.inject({ method: 'POST', url: '/v1/access/cookie', payload: { token: secret } });
    expect((await app.inject('/v1/access')).json().detail).toContain('~/.local/state/polaris/token');
    expect((await login('wrong')).statusCode).toBe(401);
    const [cookie = ''] = String((await login(token())).headers['set-cookie']).split(';');
    const headers = { cookie, 'sec-fetch-site': 'same-origin' };
    expect((await app.inject({ url: '/v1/jobs', headers })).statusCode).toBe(200);
  });

  test('deleting the file replaces the token', async () => {
    const app = serve(new TokenGate());
    const headers = accountHeaders('127.0.0.1:7070');
    rmSync(accountTokenPath());
    expect((await app.inject({ url: '/v1/jobs', headers })).statusCode).toBe(401);
    expect((await app.inject({ url: '/v1/jobs', headers: accountHeaders('127.0.0.1:7070') })).statusCode).toBe(200);
  });

  test('a node does not start with a file that other accounts can read', () => {
    new TokenGate();
    chmodSync(accountTokenPath(), 0o644);
    expect(() => new TokenGate()).toThrow(/other accounts have access/);
  });
});
