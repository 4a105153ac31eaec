// @module-tag process
/**
 * Secrets, access tokens and client certificates of the job type http: what reaches which service, and what becomes
 * public.
 */
import { createPrivateKey } from 'node:crypto';
import { once } from 'node:events';
import { writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import { createServer as createSecureServer } from 'node:https';
import { type AddressInfo, connect, type Server } from 'node:net';
import type { TLSSocket } from 'node:tls';
import { afterAll, describe, expect, onTestFinished, test } from 'vitest';
import { Http } from '../../../jobs/http/index.ts';
import { RENEWAL_PAUSE_MS, TokenCache } from '../../../jobs/http/oauth.ts';
import { work } from '../../../jobs/http/work.ts';
import { Mask } from '../../../src/base/secrets/mask.ts';
import { RULES_VARIABLE, Rules } from '../../../src/base/secrets/rules.ts';
import { outcomeOf } from '../../../src/jobtype/calls/outcome.ts';
import { Certificates } from '../../base/tls/certificates.ts';
import { testDirectory } from '../../support/test-directory.ts';
import { emittedBy, rowsIn } from '../memory-task.ts';
import { type Behaviour, FlakyService, OK, type ServedCall } from './flaky-service.ts';

const KEY = 'k3y+/="ü &';
const certificates = new Certificates();
afterAll(() => certificates.remove());

async function serve(behave?: (call: ServedCall) => Behaviour): Promise<FlakyService> {
  const service = await FlakyService.start(behave);
  onTestFinished(() => service.stop());
  return service;
}

async function listen(server: Server): Promise<number> {
  await once(server.listen(0, '127.0.0.1'), 'listening');
  onTestFinished(() => void server.close());
  return (server.address() as AddressInfo).port;
}

type Options = Partial<Parameters<typeof emittedBy>[1]> & { readonly environment?: object };

/** Works one task with these rules. `shown` is all that becomes public. */
async function runTask(rules: object, metadata: object, { environment, ...options }: Options = {}) {
  const path = certificates.path('rules.json');
  writeFileSync(path, JSON.stringify(rules));
  class WithRules extends Http {
    override work(task: Parameters<Http['work']>[0]) {
      return work(task, { [RULES_VARIABLE]: path, KEY, ...environment });
    }
  }
  const lines: string[] = [];
  const log = (line: string) => void lines.push(line);
  const { rows, error } = await emittedBy(WithRules, { start: 0, end: 1, metadata, log, ...options }).then(
    (batches) => ({ rows: rowsIn(batches), error: null }),
    (thrown: Error) => ({ rows: [], error: thrown }),
  );
  return { rows, error, shown: [...lines, error?.message, ...rows.flatMap(Object.values)].join('\n') };
}

const keyFor = (...origins: readonly string[]) => ({
  secrets: { key: { env: 'KEY', for: origins, in: ['headers', 'url', 'body'] } },
});

describe('a secret', () => {
  test('arrives exactly in query, JSON and form, and is masked where the service repeats it', async () => {
    const service = await serve(({ path, body }) => ({ kind: 'answer', body: `${path} ${body}` }));
    const metadata = { url: `${service.url}/?key={secret.key}`, body: { key: '{secret.key}' }, result: 'body' };
    const headers = { 'Content-Type': 'application/x-www-form-urlencoded' };
    expect((await runTask(keyFor(service.url), metadata)).rows).toMatchObject([{ body: '/?key=*** {"key":"***"}' }]);
    const asForm = await runTask(keyFor(service.url), { ...metadata, headers });
    expect(asForm.rows).toMatchObject([{ body: '/?key=*** key=***' }]);
    const [json, form] = service.calls;
    expect(new URL(json?.path ?? '', service.url).searchParams.get('key')).toBe(KEY);
    expect([JSON.parse(json?.body ?? '').key, new URLSearchParams(form?.body).get('key')]).toEqual([KEY, KEY]);
  });

  test('is still sent under a new idempotency key', async () => {
    const replayed = { kind: 'answer', status: 402, headers: { 'idempotent-replayed': 'true' } } as const;
    const service = await serve(({ key }) => (key.endsWith('try-2') ? { kind: 'answer' } : replayed));
    const metadata = { url: `${service.url}/?key={secret.key}`, headers: { 'X-Key': '{secret.key}' }, newKeys: true };
    expect((await runTask(keyFor(service.url), metadata)).error).toBeNull();
    const [first, second] = service.calls.map(({ path, headers }) => [path, headers['x-key']]);
    expect(second).toEqual(first);
  });

  test('is not in a dry run', async () => {
    const metadata = { url: 'http://crm.invalid/{secret.key}?key={secret.key}', body: { key: '{secret.key}' } };
    const { shown } = await runTask(keyFor('http://crm.invalid'), metadata, { dryRun: true });
    expect(shown).toContain('POST http://crm.invalid/***?key=***\n');
    expect(shown).toContain('{"key":"***"}');
  });

  test('is masked before the answer is cut for an error', async () => {
    const service = await serve(({ headers }) => ({ kind: 'answer', status: 400, body: `bad ${headers['x-key']}.` }));
    const metadata = { url: service.url, headers: { 'X-Key': '{secret.key}' } };
    const { shown } = await runTask(keyFor(service.url), metadata, { environment: { KEY: 'long'.repeat(100) } });
    expect(shown).toMatch(/answered 400 Bad Request: bad \*\*\*\.$/);
  });

  test('is sent neither to another origin nor in a place that the rules leave out', async () => {
    const service = await serve();
    const inQuery = { url: `${service.url}/?key={secret.key}` };
    const headersOnly = { secrets: { key: { env: 'KEY', for: [service.url] } } };
    expect((await runTask(keyFor('http://crm.invalid'), inQuery)).shown).toContain(`is not for ${service.url}`);
    expect((await runTask(headersOnly, inQuery)).shown).toContain('is not for the url of a request');
    expect((await runTask(headersOnly, { url: service.url, body: '{secret.key}' })).shown).toContain('for the body');
    expect(service.calls).toEqual([]);
  });

  test.each([
    ['query', { url: '/?key={secret.key}' }],
    ['body', { url: '/', body: { key: '{secret.key}' } }],
  ])('in the %s follows a redirect only to an origin that it is for', async (_place, { url, ...more }) => {
    const other = await serve();
    const first = await serve(({ path }) => ({ kind: 'answer', status: 307, headers: { location: other.url + path } }));
    const metadata = { url: first.url + url, ...more };
    const { shown } = await runTask(keyFor(first.url), metadata);
    expect(shown).toBe(`127.0.0.1:${first.port} redirects to ${other.url}, and the secret "key" is not for it`);
    expect(other.calls).toEqual([]);
    expect((await runTask(keyFor(first.url, other.url), metadata)).error).toBeNull();
    expect(other.calls).toMatchObject([{ path: first.calls[0]?.path, body: first.calls[0]?.body }]);
  });

  test('in path and header follows a relative redirect, and is masked in the error about another', async () => {
    const service = await serve(({ path }) => ({
      kind: 'answer',
      status: path.endsWith('/old') ? 307 : 301,
      headers: { location: 'new' },
    }));
    const metadata = { method: 'POST', url: `${service.url}/{secret.key}/old`, headers: { 'X-Key': '{secret.key}' } };
    const { shown } = await runTask(keyFor(service.url), metadata, { environment: { KEY: 's3cret' } });
    expect(service.calls[1]).toMatchObject({ path: '/s3cret/new', headers: { 'x-key': 's3cret' } });
    expect(shown).toContain(`use the URL ${service.url}/***/new`);
  });

  test.each([
    KEY,
    encodeURIComponent(KEY).toLowerCase(),
    encodeURIComponent(encodeURIComponent(KEY)),
    'k3y\\u002B\\/=\\"\\u00fc \\u0026',
    'k3y&#43;&#x2F;=&quot;ü &amp;',
  ])('is masked when it is spelled %s', (spelled) => {
    const mask = new Mask();
    for (const secret of ['k3y', KEY]) mask.add(secret);
    expect(mask.hide(`(${spelled})`)).toBe('(***)');
  });
});

describe('an access token', () => {
  /** Gives out `token-1`, `token-2` and so on, unless `fault` returns an answer. */
  async function tokenService(fault: () => Behaviour | null = () => null): Promise<FlakyService> {
    let count = 0;
    const body = () => JSON.stringify({ access_token: `token-${++count}`, expires_in: '600' });
    return serve(() => fault() ?? { kind: 'answer', body: body() });
  }

  /** The id is new in each test, since a thread keeps its tokens. */
  function jobOf(tokens: FlakyService, api: FlakyService, more: object = {}) {
    const clientId = expect.getState().currentTestName;
    const oauth = { tokenUrl: `${tokens.url}/token`, clientId, clientSecret: { env: 'KEY' }, ...more };
    const metadata = { url: `${api.url}/{point}`, method: 'POST', headers: { Authorization: 'Bearer {secret.api}' } };
    return (options: Options = {}, changes: object = {}) =>
      runTask({ secrets: { api: { oauth, for: [api.url] } } }, { ...metadata, ...changes }, options);
  }

  const tokensOf = ({ calls }: FlakyService) => calls.map(({ headers }) => headers.authorization?.slice(-1)).join('');
  const UNAUTHORIZED: Behaviour = { kind: 'answer', status: 401 };

  test('is requested once for all calls and tasks, and not by a dry run', async () => {
    const tokens = await tokenService();
    const api = await serve(({ headers }) => ({ kind: 'answer', body: `${headers.authorization}` }));
    const run = jobOf(tokens, api, { clientId: 'my app', scope: 'read write', audience: 'crm' });
    expect((await run({ dryRun: true })).shown).toContain('authorization: Bearer ***');
    expect(tokens.calls).toEqual([]);
    await run({ end: 8 }, { concurrency: 4 });
    expect((await run({}, { result: 'body' })).rows).toMatchObject([{ body: 'Bearer ***' }]);
    expect(tokensOf(api)).toBe('111111111');
    const authorization = `Basic ${Buffer.from(`my%20app:${encodeURIComponent(KEY)}`).toString('base64')}`;
    const body = 'grant_type=client_credentials&scope=read+write&audience=crm';
    expect(tokens.calls).toMatchObject([{ method: 'POST', path: '/token', headers: { authorization }, body }]);
  });

  test('can be requested with the client in the body', async () => {
    const tokens = await tokenService();
    await jobOf(tokens, await serve(), { clientId: 'app', authentication: 'body' })();
    const [{ headers, body }] = tokens.calls as [ServedCall];
    const fields = { grant_type: 'client_credentials', client_id: 'app', client_secret: KEY };
    expect([headers.authorization, Object.fromEntries(new URLSearchParams(body))]).toEqual([undefined, fields]);
  });

  test('that many calls find revoked is renewed once', async () => {
    const tokens = await tokenService();
    const api = await serve(({ headers }) => (headers.authorization === 'Bearer token-1' ? UNAUTHORIZED : OK));
    expect((await jobOf(tokens, api)({ end: 5 }, { concurrency: 5 })).error).toBeNull();
    expect([tokens.calls.length, api.calls.length, api.effects.size]).toEqual([2, 10, 5]);
  });

  test('is not renewed for each call of a service that refuses all', async () => {
    const api = await serve(() => UNAUTHORIZED);
    const run = jobOf(await tokenService(), api);
    for (const _ of [1, 2, 3]) expect((await run()).shown).toContain('answered 401');
    expect(tokensOf(api)).toBe('1222');
  });

  test('that is refused after a 303 repeats only the GET', async () => {
    const api = await serve(({ method, headers }) => {
      if (method === 'POST') return { kind: 'answer', status: 303, headers: { location: '/receipt' } };
      return headers.authorization === 'Bearer token-1' ? UNAUTHORIZED : OK;
    });
    expect((await jobOf(await tokenService(), api)({ delivery: 'at-most-once' })).error).toBeNull();
    expect([api.calls.map(({ method }) => method), tokensOf(api)]).toEqual([['POST', 'GET', 'GET'], '112']);
  });

  test.each<[string, Behaviour, RegExp]>([
    ['is away', { kind: 'reset', hasEffect: false }, /the token service \S+ does not answer/],
    ['is busy', { kind: 'answer', status: 429, headers: { 'retry-after': '60' } }, /retry after 60 s: the token/],
    ['refuses', { kind: 'answer', status: 401, body: `invalid_client ${KEY}` }, /answered 401: invalid_client \*\*\*$/],
    ['sends no token', { kind: 'answer', body: '{"token":"t"}' }, /200 without JSON that has an "access_token"$/],
  ])('whose service %s holds the job', async (_what, fault, message) => {
    const api = await serve();
    const { error } = await jobOf(await tokenService(() => fault), api)({ delivery: 'at-most-once' });
    expect(error).toMatchObject({ code: 'SERVICE_UNAVAILABLE', message: expect.stringMatching(message) });
    expect(api.calls).toEqual([]);
  });

  test('is renewed a minute before its end, and used until then while its service fails', async () => {
    let [now, isDown] = [0, false];
    const tokens = await tokenService(() => (isDown ? { kind: 'answer', status: 500 } : null));
    const client = { tokenUrl: tokens.url, clientId: 'app', clientSecret: KEY, parameters: {} };
    const cache = new TokenCache({ ...client, authentication: 'basic' }, () => now);
    const at = async (ms: number) => {
      now = ms;
      return [(await cache.token({ environment: {} })).value, tokens.calls.length];
    };
    expect([await at(0), await at(539_999), await at(540_000)].join(' ')).toBe('token-1,1 token-1,1 token-2,2');
    isDown = true;
    expect([await at(1_080_000), await at(1_079_999 + RENEWAL_PAUSE_MS)].join(' ')).toBe('token-2,3 token-2,3');
    await expect(at(1_140_000)).rejects.toThrow('answered 500');
  });
});

describe('a client certificate', () => {
  certificates.make('bank', 'serverAuth', 'IP:127.0.0.1,DNS:bank.invalid');
  certificates.make('worker', 'clientAuth');
  const encrypted = { type: 'pkcs8', format: 'pem', cipher: 'aes-256-cbc', passphrase: KEY } as const;
  writeFileSync(certificates.path('locked.key'), createPrivateKey(certificates.text('worker.key')).export(encrypted));
  const [cert, key, ca] = ['worker.crt', 'locked.key', 'ca.crt'].map((file) => certificates.path(file));
  const rulesFor = (origins: readonly string[], changes: object = {}) => ({
    certificates: { bank: { cert, key, ca, passphrase: { env: 'KEY' }, for: origins, ...changes } },
  });

  /** Answers with the name of the client, or redirects to the URL in the query. */
  async function bank(rejectUnauthorized = true): Promise<string> {
    const tls = {
      ...certificates.pair('bank'),
      ca: certificates.text('ca.crt'),
      requestCert: true,
      rejectUnauthorized,
    };
    const server = createSecureServer(tls, ({ url = '', socket }, response) => {
      const location = /\?(.+)/.exec(url)?.[1];
      response.writeHead(location === undefined ? 200 : 307, { connection: 'close', ...(location && { location }) });
      response.end((socket as TLSSocket).getPeerCertificate().subject?.CN ?? 'anonymous');
    });
    return `https://127.0.0.1:${await listen(server)}`;
  }

  test('with a passphrase is shown to its service, whose CA is trusted, also through a proxy', async () => {
    const url = await bank();
    expect((await runTask(rulesFor([url]), { url, result: 'body' })).rows).toMatchObject([{ body: 'worker' }]);
    const proxy = createServer().on('connect', (_request, socket) => {
      socket.write('HTTP/1.1 200 OK\r\n\r\n');
      const target = connect(Number(new URL(url).port), '127.0.0.1');
      for (const end of [socket, target]) end.on('error', () => {});
      socket.pipe(target).pipe(socket);
    });
    const environment = { HTTPS_PROXY: `http://127.0.0.1:${await listen(proxy)}` };
    const metadata = { url: 'https://bank.invalid', result: 'body' };
    expect((await runTask(rulesFor([metadata.url]), metadata, { environment })).rows).toMatchObject([
      { body: 'worker' },
    ]);
  });

  test('is not shown after a redirect from another origin', async () => {
    const [first, other] = [await bank(), await bank(false)];
    const { rows } = await runTask(rulesFor([first, other]), { url: `${first}/?${other}`, result: 'body' });
    expect(rows).toMatchObject([{ body: 'anonymous' }]);
  });

  test('is not shown when another origin redirects back', async () => {
    const [first, other] = [await bank(false), await bank(false)];
    const { rows } = await runTask(rulesFor([first, other]), { url: `${first}/?${other}/?${first}`, result: 'body' });
    expect(rows).toMatchObject([{ body: 'anonymous' }]);
  });

  test('that the service misses holds the job', async () => {
    const url = await bank();
    const { error } = await runTask({ certificates: { bank: { ca, for: [url] } } }, { url });
    expect(error).toMatchObject({
      code: 'SERVICE_UNAVAILABLE',
      message: expect.stringContaining('client certificate'),
    });
  });

  test.each([
    [
      { passphrase: { env: 'WRONG' } },
      // Once in 256 keys, a wrong passphrase gives valid padding, and OpenSSL fails to decode the result.
      /"bank" needs PEM files, its own key, and the passphrase of that key: .*(decrypt|DECODER)/,
    ],
    [{ key: certificates.path('bank.key') }, /its own key.*mismatch/],
    [{ cert: '/nonexistent.crt' }, /the certificate "bank": ENOENT/],
    [{ ca: key }, /"ca" of the certificate "bank" has no certificate/],
  ])('that cannot be used is named, also by a dry run: %#', async (changes, message) => {
    const url = 'https://bank.invalid';
    const { shown } = await runTask(rulesFor([url], changes), { url }, { dryRun: true, environment: { WRONG: 'w' } });
    expect(shown).toMatch(message);
  });
});

describe('a company network', () => {
  certificates.make('intranet', 'serverAuth', 'IP:127.0.0.1');
  const ca = certificates.path('ca.crt');
  const pausing = (text: RegExp) => ({ kind: 'pause', reason: expect.stringMatching(text) });
  const outcomeWith = async (url: string, environment: object, rules = {}, more = {}) =>
    outcomeOf((await runTask(rules, { url, ...more }, { environment })).error);

  async function intranet(): Promise<string> {
    const server = createSecureServer(certificates.pair('intranet'), (_request, response) => {
      response.writeHead(200, { connection: 'close' }).end();
    });
    return `https://127.0.0.1:${await listen(server)}`;
  }

  async function proxyAnswering(status: number): Promise<string> {
    const proxy = createServer((_request, response) => response.writeHead(status).end());
    proxy.on('connect', (_request, socket) => socket.end(`HTTP/1.1 ${status} No\r\n\r\n`));
    return `http://127.0.0.1:${await listen(proxy)}`;
  }

  test.each(['NODE_EXTRA_CA_CERTS', 'SSL_CERT_FILE', 'CURL_CA_BUNDLE', 'REQUESTS_CA_BUNDLE'])(
    'has its authority trusted through %s',
    async (name) => {
      const environment = { SSL_CERT_FILE: '/nonexistent', [name]: ca };
      expect((await runTask({}, { url: await intranet() }, { environment })).error).toBeNull();
    },
  );

  test('pauses the job at an unknown authority, until that is in SSL_CERT_DIR', async () => {
    const [url, folder] = [await intranet(), testDirectory()];
    const environment = { SSL_CERT_DIR: `/nonexistent:${folder}` };
    expect(await outcomeWith(url, environment)).toMatchObject(pausing(/set SSL_CERT_FILE/));
    writeFileSync(`${folder}/0123abcd.0`, certificates.text('ca.crt'));
    expect((await runTask({}, { url }, { environment })).error).toBeNull();
  });

  test.each([
    [407, 'http://crm.invalid', /answered 407 to GET; set ALL_PROXY to http:\/\/USER/],
    [407, 'https://{point}.crm.invalid', /answered 407 to CONNECT .*; set ALL_PROXY/],
    [403, 'https://crm.invalid', /check ALL_PROXY, or add the host to NO_PROXY/],
  ])('pauses the job if its proxy answers %d for %s', async (status, url, text) => {
    expect(await outcomeWith(url, { ALL_PROXY: await proxyAnswering(status) })).toMatchObject(pausing(text));
  });

  test('pauses the job if its proxy is of another kind, or blocks the token service', async () => {
    const url = 'https://crm.invalid';
    expect(await outcomeWith(url, { https_proxy: 'socks5://proxy.invalid' })).toMatchObject(
      pausing(/https_proxy must/),
    );
    const rules = { secrets: { a: { for: [url], oauth: { tokenUrl: 'https://login.invalid', clientId: 'app' } } } };
    const [environment, headers] = [{ HTTPS_PROXY: await proxyAnswering(403) }, { 'X-Key': '{secret.a}' }];
    expect(await outcomeWith(url, environment, rules, { headers })).toMatchObject(
      pausing(/token service.*HTTPS_PROXY/),
    );
  });

  test('waits for a proxy that cannot reach the service, and fails the row whose own host it refuses', async () => {
    const outcome = await outcomeWith('https://crm.invalid', { HTTPS_PROXY: await proxyAnswering(502) });
    expect(outcome.kind).toBe('wait');
    const refused = await outcomeWith('https://{point}.crm.invalid', { HTTPS_PROXY: await proxyAnswering(403) });
    expect(refused).toMatchObject({ kind: 'failed', error: expect.stringContaining('NO_PROXY') });
  });
});

const OAUTH = { tokenUrl: 'https://login/token', clientId: 'app' };
const secret = (fields: object) => ({ secrets: { a: { for: ['https://crm'], ...fields } } });
const CA = { ca: 'ca.crt', for: ['https://crm'] };

test.each([
  [secret({ env: 'A', oauth: OAUTH }), 'secrets.a must have one of'],
  [secret({ env: 'A', in: ['query'] }), 'secrets.a.in must be a list with some of headers, url, body'],
  [secret({ oauth: { ...OAUTH, clientSecret: 'plain' } }), 'secrets.a.oauth.clientSecret must say where the value is'],
  [secret({ oauth: { ...OAUTH, scopes: 'read' } }), 'there is no "scopes" in secrets.a.oauth'],
  [secret({ oauth: { ...OAUTH, tokenUrl: 'https://me:pw@login/' } }), 'secrets.a.oauth.tokenUrl must be'],
  [secret({ oauth: { ...OAUTH, authentication: 'post' } }), 'secrets.a.oauth.authentication must be'],
  [{ certificates: { a: { ...CA, cert: 'a.crt' } } }, 'certificates.a must have "cert" and "key"'],
  [{ certificates: { a: { ...CA, for: ['http://crm'] } } }, 'certificates.a is for http://crm, which is not https'],
  [{ certificates: { a: CA, b: CA } }, 'certificates.b and certificates.a are both for https://crm'],
])('a mistake in the rules is named: %#', (rules, message) => {
  expect(() => new Rules(JSON.stringify(rules), 'rules.json', {})).toThrow(`rules.json: ${message}`);
});
