// @module-tag process
/**
 * Hooks of a team without the right to `http`, on a real leader with a rules file.
 */
import { once } from 'node:events';
import { readdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { expect, onTestFinished, test, vi } from 'vitest';
import { PROTOCOL } from '../../src/base/protocol.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { bearer, secretOf, tokenOf } from '../http/access/fixtures.ts';
import { prepareCluster, voters, worker } from './harness.ts';

const CANARY = 'Zq8hW3kPvN5sXc2m';
const ANSWER = /INTERNAL|answered 418/;

test('hooks keep to the rules, and neither their answers nor their secrets reach a team', async () => {
  const got = new Set<string>();
  const service = createServer(({ method, url, headers }, response) => {
    const seen = `${method} ${url} ${headers.authorization}`;
    got.add(seen);
    response.writeHead(418).end(`INTERNAL ${seen}`);
  }).listen(0, '127.0.0.1');
  onTestFinished(() => void service.close().closeAllConnections());
  await once(service, 'listening');
  const origin = `http://127.0.0.1:${(service.address() as AddressInfo).port}`;

  const fixture = await prepareCluster([...voters(0, ['n1']), worker('w1', 1)]);
  const { cluster, dir } = fixture;
  const bound = { for: [origin], namespaces: ['sales'] };
  const secrets = { key: { env: 'HOOK_KEY', ...bound }, chat: { env: 'HOOK_URL', ...bound } };
  writeFileSync(join(dir, 'rules.json'), JSON.stringify({ secrets, hooks: { sales: ['*'] } }));
  vi.stubEnv('POLARIS_HTTP_RULES', join(dir, 'rules.json'));
  vi.stubEnv('POLARIS_AUTH_TOKEN', secretOf('admin'));
  vi.stubEnv('HOOK_KEY', CANARY);
  vi.stubEnv('HOOK_URL', `${origin}/chat/${CANARY}`);
  cluster.start();
  vi.unstubAllEnvs();

  const ask = async (token: string, path: string, body?: object, method = body ? 'POST' : 'GET') => {
    const headers = { ...bearer(token), ...(body && { 'content-type': 'application/json' }) };
    return (
      await fetch(cluster.url('n1') + path, { method, headers, body: body ? JSON.stringify(body) : null })
    ).text();
  };
  const until = (token: string, path: string, wanted: RegExp) =>
    cluster.until(
      `${wanted} in ${path}`,
      async () => wanted.exec(await ask(token, path).catch(() => ''))?.input ?? null,
    );
  await until('admin', '/v1/workers', /"w1"/);
  await until('admin', '/v1/cluster', new RegExp(`"protocol":${PROTOCOL}`));
  for (const [name, namespace, jobTypes] of [
    ['team', 'sales', ['*']],
    ['caller', 'sales', ['http']],
    ['other', 'ops', ['*']],
  ] as const) {
    const { expiresAt: _, ...token } = tokenOf(name, { role: 'operate', namespace, jobTypes });
    await ask('admin', '/v1/tokens', token);
  }
  const submit = async (token: string, end: number, options: object) => {
    const job = { name: 'trades', start: 0, end, title: '{secret.key}', metadata: { seed: 1 }, options };
    return `/v1/jobs/${(JSON.parse(await ask(token, '/v1/jobs', job)) as JobJson).id}`;
  };
  const throttled = (token: string, url: string, more = {}) =>
    submit(token, 1, { throttle: { kind: 'url', url, intervalMs: 100, ...more } });

  await until('team', await throttled('team', cluster.url('n1')), /refused: .* is the Polaris node itself/);
  await until('team', await throttled('team', cluster.url('w1')), /refused: .* is a node of the cluster/);
  await until('other', await throttled('other', origin), /refused: .* is not in .+hooks/);
  await until('other', await submit('other', 0, { onDone: '{secret.chat}' }), /there is no secret/);
  expect(got.size).toBe(0);

  const held = await throttled('team', origin, { headers: { Authorization: 'Bearer {secret.key}' } });
  const ended = await submit('team', 0, { onDone: '{secret.chat}' });
  const shown = [
    await until('caller', held, /it answered 418: INTERNAL GET \/ Bearer \*\*\*/),
    await until('caller', ended, /"error":"it answered 418"/),
    await until('caller', '/v1/overview', ANSWER),
  ];
  expect([...got].sort()).toEqual([`GET / Bearer ${CANARY}`, `POST /chat/${CANARY} undefined`]);
  const hidden = [
    ...(await Promise.all([held, ended, '/v1/jobs', '/v1/overview'].map((path) => ask('team', path)))),
    await ask('team', held, { title: 'renamed' }, 'PATCH'),
  ];
  for (const text of hidden) expect(text).toContain('the cause is shown to administrators');
  hidden.push(await ask('admin', '/metrics'), await ask('team', `${held}/logs`));
  expect(hidden.join()).not.toMatch(ANSWER);
  expect(await ask('team', held, { options: { onDone: origin } }, 'PATCH')).toContain('onDone cannot change');

  await fixture.logged('n1', 'the status', ({ why }) => why === 'it answered 418');
  await cluster.stop();
  // Job hosts remove their own files when they end.
  const entries = readdirSync(dir, { recursive: true, withFileTypes: true });
  const files = entries.filter((entry) => entry.isFile() && !entry.parentPath.endsWith('hosts'));
  const stored = files.map(({ parentPath, name }) => readFileSync(join(parentPath, name), 'latin1')).join();
  expect(stored).toContain('{secret.chat}');
  expect([stored, ...shown, ...hidden].some((text) => text.includes(CANARY))).toBe(false);
});
