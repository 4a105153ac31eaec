// @module-tag process
/** Real nodes, and the clients and nodes of another account of their machine. */
import { execFile } from 'node:child_process';
import { chmodSync, chownSync, mkdirSync } from 'node:fs';
import { dirname, join } from 'node:path';
import { promisify } from 'node:util';
import { expect, onTestFinished, test, vi } from 'vitest';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { secretOf } from '../http/access/fixtures.ts';
import { AS_NOBODY, NOBODY_UID, needs, WITHOUT_PROC } from '../support/needs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { type ClusterFixture, prepareCluster, startCluster, voters, worker } from './harness.ts';

const run = promisify(execFile);
const SECRET = secretOf('first');
const WITH_TOKEN = ['env', `POLARIS_AUTH_TOKEN=${SECRET}`];
const JOB = { name: 'exec', start: 0, end: 2, metadata: { command: ['true'] } };

/** The statuses that `nobody` gets for these paths. */
async function statusesOfNobody(url: string, paths: readonly string[], headers = {}): Promise<unknown> {
  const script = `const [url, paths, headers] = JSON.parse(process.argv[1]);
    Promise.all(paths.map(async (path) => (await fetch(url + path, { headers })).status)).then((all) => console.log(JSON.stringify(all)))`;
  const [program, ...flags] = AS_NOBODY;
  const args = [...flags, process.execPath, '-e', script, JSON.stringify([url, paths, headers])];
  return JSON.parse((await run(program, args, { cwd: '/' })).stdout);
}

function startAsNobody({ cluster }: ClusterFixture, id: string): void {
  const dataDir = cluster.dataDir(id);
  chmodSync(dirname(dataDir), 0o711);
  mkdirSync(dataDir, { mode: 0o700 });
  chownSync(dataDir, NOBODY_UID, NOBODY_UID);
  cluster.start(id, [...AS_NOBODY, 'env', `HOME=${dataDir}`, `TMPDIR=${dataDir}`]);
}

function logged(fixture: ClusterFixture, id: string, event: string): Promise<unknown> {
  return fixture.cluster.until(event, async () => fixture.log(id).find(({ msg }) => msg === event)?.['detail'] ?? null);
}

function clientOf({ cluster }: ClusterFixture, id: string, token?: string): PolarisClient {
  return new PolarisClient({ urls: [cluster.url(id)], token, timeoutMs: 120_000 });
}

test('another account gets only the health checks, until it has a token', needs('second account'), async () => {
  const fixture = await startCluster(voters(1, ['n1']));
  const url = fixture.cluster.url('n1');
  const paths = ['/livez', '/v1/jobs', '/metrics', '/v1/access'];
  expect(await statusesOfNobody(url, paths)).toEqual([200, 403, 403, 403]);
  const { secret } = await clientOf(fixture, 'n1').tokens.create({ name: 'admin', role: 'admin' });
  expect(await statusesOfNobody(url, paths, { authorization: `Bearer ${secret}` })).toEqual([200, 200, 200, 200]);
});

test('--insecure admits the clients and the workers of another account', needs('second account'), async () => {
  const fixture = await prepareCluster([...voters(0, ['n1']), worker('w1', 1)], ['--insecure']);
  fixture.cluster.start('n1');
  startAsNobody(fixture, 'w1');
  await fixture.cluster.leader();
  await fixture.joined('w1');
  expect(await statusesOfNobody(fixture.cluster.url('n1'), ['/v1/jobs'])).toEqual([200]);
});

test('a worker of another account cannot join a cluster with tokens', needs('second account'), async () => {
  const fixture = await prepareCluster([...voters(0, ['n1']), worker('w1', 1), worker('w2', 1)]);
  for (const id of ['n1', 'w1']) fixture.cluster.start(id, WITH_TOKEN);
  startAsNobody(fixture, 'w2');
  expect(await logged(fixture, 'w2', 'refused-by-peer')).toMatch(/not uid 65534; .* TLS or --insecure/);
  const client = clientOf(fixture, 'n1', SECRET);
  expect(await client.wait((await client.submit(JOB)).id)).toMatchObject({ state: 'done' });
  expect(fixture.log('n1').filter(({ peer }) => peer === 'w2')).toEqual([]);
});

test('a node serves root, but a worker of root takes no tasks from it', needs('second account'), async () => {
  const fixture = await prepareCluster([...voters(0, ['n1']), worker('w1', 1)]);
  startAsNobody(fixture, 'n1');
  fixture.cluster.start('w1');
  expect(await logged(fixture, 'w1', 'peer-refused')).toContain('not uid 65534');
  await fixture.cluster.leader();
  expect((await fixture.cluster.status('n1'))?.workers.map(({ id }) => id)).not.toContain('w1');
  expect(await statusesOfNobody(fixture.cluster.url('n1'), ['/v1/jobs'])).toEqual([200]);
});

test('without /proc, nodes and clients find the token of their account', needs('hidden /proc', 'python3'), async () => {
  vi.stubEnv('HOME', testDirectory());
  onTestFinished(() => void vi.unstubAllEnvs());
  const fixture = await prepareCluster([...voters(0, ['n1']), worker('w1', 1), worker('w2', 1)]);
  const { cluster } = fixture;
  // Only the inner half of the script runs, since the outer one would pass no signal on to the node.
  const unshare = ['unshare', '--mount', ...(process.getuid?.() === 0 ? [] : ['--map-root-user'])];
  const withoutProc = (): string[] => {
    const scratch = testDirectory();
    mkdirSync(join(scratch, 'proc'));
    return [...unshare, WITHOUT_PROC, '--inside', scratch];
  };
  for (const id of ['n1', 'w1']) cluster.start(id, withoutProc());
  cluster.start('w2', ['env', `HOME=${testDirectory()}`, ...withoutProc()]);
  await cluster.leader();
  await fixture.joined('w1');
  expect((await fetch(`${cluster.url('n1')}/v1/jobs`)).status).toBe(401);
  expect(await logged(fixture, 'w2', 'refused-by-peer')).toContain('~/.local/state/polaris/token');

  // The worker stores the table on the voter, and forwards the other requests to it.
  const client = clientOf(fixture, 'w1');
  await client.store({ n: Float64Array.of(1, 2) }, { name: 'numbers' });
  const { id } = await client.submit(JOB);
  expect(await client.wait(id)).toMatchObject({ state: 'done' });
  expect(await fixture.polaris(['job', 'show', id], ['n1'])).toMatchObject({ exit: 0 });
  const script = 'import sys, polarisd; print(polarisd.PolarisClient(sys.argv[1]).show(sys.argv[2])["state"])';
  const env = { ...process.env, PYTHONPATH: join(import.meta.dirname, '../../src/client/python') };
  expect((await run('python3', ['-B', '-c', script, cluster.url('n1'), id], { env })).stdout).toBe('done\n');
});
