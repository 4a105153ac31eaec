/**
 * One secret on a real node: jobs of `exec`, `sql`, `http` and a custom type print it and fail, and it is found
 * nowhere. The tests run in order, and the last one searches what all of them have left.
 */
import { once } from 'node:events';
import { mkdirSync, mkdtempSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import pg from 'pg';
import { afterAll, beforeAll, describe, expect, test } from 'vitest';
import { LocalCluster } from '../../chaos/cluster.ts';
import { type PostgresServer, startPostgres } from '../../chaos/servers.ts';
import { ERROR_TEXT_MAX } from '../../src/base/limits.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { EXEC_STDERR_TAIL_BYTES } from '../../src/worker/jobhost/process/program-process.ts';
import { needs } from '../support/needs.ts';
import { ClusterFixture, jobsFor, type Submission } from './harness.ts';

/** Each half has a mark, so that a part of it is found too. */
const [HEAD, TAIL] = ['Kq7vZx', 'Jw3pYn'];
const CANARY = `${HEAD}/a "b'&ü:@%${TAIL}`;
const ENCODED = (['base64', 'hex'] as const).map((encoding) => Buffer.from(CANARY).toString(encoding).slice(0, 8));
/** A header takes only ASCII. */
const TOKEN = `${HEAD}+token/${TAIL}`;
/** Public, and in the metadata of every job: a search that does not find it would not find the secret. */
const CONTROL = 'secret.canary';

describe('a secret', needs('postgres'), () => {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-secrets-'));
  const service = createServer((request, response) =>
    response.writeHead(400).end(`wrong key <${request.headers['x-key']}>`),
  );
  const answers: string[] = [];
  const jobs: string[] = [];
  let postgres: PostgresServer;
  let node: ClusterFixture;
  let origin: string;

  function writeRules(namespaces: readonly string[]): void {
    const all = [`postgres://127.0.0.1:${postgres.port}`, 'exec', 'code'];
    const secrets = {
      canary: { env: 'CANARY_VALUE', for: all, namespaces },
      'canary-token': { env: 'CANARY_TOKEN', for: [origin], namespaces },
    };
    writeFileSync(join(dir, 'rules.json'), JSON.stringify({ secrets }));
  }

  async function ask(method: string, path: string, body?: object): Promise<string> {
    const sent =
      body === undefined ? {} : { body: JSON.stringify(body), headers: { 'content-type': 'application/json' } };
    const text = await (await fetch(node.cluster.url('n1') + path, { method, ...sent })).text();
    answers.push(text);
    return text;
  }

  function submit(job: Submission, namespace = 'sales'): Promise<string> {
    return ask('POST', `/v1/jobs?namespace=${namespace}`, { options: { maxAttempts: 1, taskSize: 1 }, ...job });
  }

  /** Everything that the node answers about a job, once it has ended. A backfill plans its range. */
  async function run(job: Submission, namespace = 'sales'): Promise<string> {
    const submitted = await submit(job.name === 'sql' ? job : { start: 0, end: 1, ...job }, namespace);
    const { id }: JobJson = JSON.parse(submitted);
    expect(id, submitted).toBeDefined();
    const get = (path: string) => ask('GET', `/v1/jobs/${id}${path}?namespace=${namespace}`);
    await node.cluster.until('its end', async () => JSON.parse(await get('')).finishedAt);
    if (namespace === 'sales') jobs.push(id);
    return [submitted, ...(await Promise.all(['', '/failures', '/logs', '/ranges', '/verify'].map(get)))].join('\n');
  }

  beforeAll(async () => {
    await once(service.listen(0, '127.0.0.1'), 'listening');
    origin = `http://127.0.0.1:${(service.address() as AddressInfo).port}`;
    mkdirSync(join(dir, 'nodes'));
    postgres = await startPostgres(dir);
    const admin = new pg.Client(postgres.url);
    await admin.connect();
    const literal = admin.escapeLiteral(CANARY);
    await admin.query(`CREATE ROLE app LOGIN SUPERUSER PASSWORD ${literal};
      CREATE TABLE t (id int PRIMARY KEY, n int, word text); INSERT INTO t VALUES (1, 0, '1'), (2, 0, ${literal})`);
    writeFileSync(join(postgres.data, 'pg_hba.conf'), 'host all all 127.0.0.1/32 scram-sha-256\n');
    await admin.query('SELECT pg_reload_conf()');
    await admin.end();
    writeRules(['sales']);
    const nodes = [{ id: 'n1', role: 'voter', slots: 1 } as const];
    node = new ClusterFixture(
      await LocalCluster.create({ dir: join(dir, 'nodes'), nodes, flags: jobsFor('secrets') }),
      dir,
    );
    const variables = [`CANARY_VALUE=${CANARY}`, `CANARY_TOKEN=${TOKEN}`, 'PLAIN=plain'];
    node.cluster.start('n1', ['env', `POLARIS_HTTP_RULES=${join(dir, 'rules.json')}`, ...variables]);
    await node.cluster.leader();
  });

  afterAll(async () => {
    service.close();
    await Promise.all([node.cluster.stop(), postgres.stop()]);
    rmSync(dir, { recursive: true, force: true });
  });

  test('reaches a program, and is masked in its output and at the cut of its error', async () => {
    const script = `echo "<$KEY> \${#KEY} [$CANARY_VALUE$CANARY_TOKEN] $PLAIN"; printf %s "$KEY" | base64
      printf "%s%${EXEC_STDERR_TAIL_BYTES - TAIL.length}s" "$KEY" end >&2; exit 3`;
    const shown = await run({
      name: 'exec',
      metadata: { command: ['sh', '-c', script], env: { KEY: '{secret.canary}' } },
    });
    expect(shown).toMatch(/<\*\*\*> 2\d \[\] plain/);
    expect(shown).toContain('exit 3: ***');
  });

  test('reaches a program that stays, and is masked in its wrong answer', async () => {
    const command = ['sh', '-c', 'read line; printf "%70s%s\\n" "" "$KEY" >&3; read line'];
    const shown = await run({ name: 'exec', metadata: { command, stays: true, env: { KEY: '{secret.canary}' } } });
    expect(shown).toMatch(/the program answered \\" +\*\*\*/);
  });

  test('is the password of a backfill and of its Master, and is masked in the error of the database', async () => {
    const url = `postgres://app:{secret.canary}@127.0.0.1:${postgres.port}/postgres`;
    const metadata = { url, table: 't', statement: 'UPDATE t SET n = word::int WHERE id >= :start AND id < :end' };
    const shown = await run({ name: 'sql', metadata });
    expect(shown).toContain('invalid input syntax for type integer: \\"***\\"');
    expect(shown).not.toContain('the url has a password');
    expect(await submit({ name: 'sql', metadata }, 'web')).toContain(
      'no secret \\"canary\\" on this node for the namespace',
    );
  });

  test('is sent by http, and is masked where the service repeats it', async () => {
    const metadata = { url: origin, headers: { 'X-Key': '{secret.canary-token}' } };
    expect(await run({ name: 'http', metadata })).toContain('wrong key <***>');
  });

  test('reaches job code and its Master, and is masked in all that they print and throw', async () => {
    const metadata = { name: 'canary', padding: ERROR_TEXT_MAX - HEAD.length - 1 };
    const shown = await run({ name: 'telling', end: 2, metadata });
    for (const way of ['log', 'split', 'uncaught', 'warning']) expect(shown).toContain(`${way} <***>`);
    expect(shown).toContain('x<***>');
    expect(shown).toContain('inherited undefined');
    for (const way of ['child', 'master', 'completion'])
      await node.logged('n1', way, ({ line }) => line === `${way} <***>`);
    expect(await submit({ name: 'telling', metadata: { ...metadata, refuses: true } })).toContain('refusal <***>');
    expect(await submit({ name: 'telling', metadata })).toContain('the metadata of the plan has the secret');
  });

  test('that is for an origin reaches neither a program, nor code, nor a database', async () => {
    const env = { KEY: '{secret.canary-token}' };
    expect(await run({ name: 'exec', metadata: { command: ['true'], env } })).toContain('is not for exec');
    expect(await submit({ name: 'telling', metadata: { name: 'canary-token' } })).toContain('is not for code');
    const url = `postgres://app:{secret.canary-token}@127.0.0.1:${postgres.port}/postgres`;
    const metadata = { url, table: 't', statement: 'DELETE FROM t WHERE id >= :start AND id < :end' };
    expect(await submit({ name: 'sql', metadata })).toContain('is not for postgres://127.0.0.1');
  });

  test('reaches another namespace only once the file names it, without a restart', async () => {
    const job = { name: 'exec', metadata: { command: ['sh', '-c', 'echo "<$KEY>"'], env: { KEY: '{secret.canary}' } } };
    await run({ name: 'exec', metadata: { command: ['true'] } }, 'web');
    expect(await run(job, 'web')).toContain('for the namespace \\"web\\"');
    writeRules(['sales', 'web']);
    expect(await run(job, 'web')).toContain('<***>');
  });

  test('is in no answer, metric, log, data directory, backup or report', async () => {
    const saved = join(dir, 'saved');
    mkdirSync(saved);
    for (const path of ['/metrics', '/v1/jobs?namespace=*', '/v1/workers', '/v1/audit?namespace=*', '/v1/cluster'])
      await ask('GET', path);
    const reports = jobs.map((id) => ['job', 'report', id, join(saved, `${id}.html`), '--namespace', 'sales']);
    for (const command of [['cluster', 'backup', join(saved, 'backup')], ...reports]) {
      expect(await node.polaris(command)).toMatchObject({ exit: 0 });
    }
    await node.cluster.stop('SIGTERM');
    const places = {
      answers: answers.join('\n'),
      'log and data directory': textOf(join(dir, 'nodes')),
      backup: textOf(join(saved, 'backup')),
      reports: jobs.map((id) => textOf(join(saved, `${id}.html`))).join('\n'),
    };
    for (const [place, text] of Object.entries(places)) {
      expect(text.includes(CONTROL), `the search reads ${place}`).toBe(true);
      expect(
        [HEAD, TAIL, ...ENCODED].filter((part) => text.includes(part)),
        place,
      ).toEqual([]);
    }
  });
});

/** Returns the contents of a file, or of all files below a folder. */
function textOf(path: string): string {
  if (statSync(path).isFile()) return readFileSync(path, 'latin1');
  return readdirSync(path)
    .map((name) => textOf(join(path, name)))
    .join('\n');
}
