// @module-tag process
/** Each report of a job's end on a cluster has its doubts, and a runner's job has its own tables and causes. */

import { once } from 'node:events';
import { mkdirSync, readFileSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { json } from 'node:stream/consumers';
import { expect, onTestFinished, test } from 'vitest';
import { LocalCluster } from '../../chaos/cluster.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { runJobType } from '../../src/client/testing/index.ts';
import { PolarisClient, runner, type TaskContext } from '../../src/index.ts';
import { polarisIn } from '../run/in-process.ts';
import { testDirectory } from '../support/test-directory.ts';
import { casesOfTier } from '../support/tiers.ts';
import { voters } from './harness.ts';

const DOUBT = 'work() returned rows, which are not part of the result';
const LOSSY = `import { writeFileSync } from 'node:fs';
export class Client {
  async work(task) { const rows = []; for await (const point of task.points()) rows.push({ point }); return rows; }
}
export class Master {
  onComplete({ metadata, succeeded, doubts, warnings }) { if (metadata.file) writeFileSync(metadata.file, JSON.stringify({ succeeded, doubts, warnings })); }
}`;

const PRICED = `export class Client {
  async work(task) {
    const prices = await task.lookup('prices', 'product');
    for await (const _ of task.points()) await task.emit({ cents: prices.get('tea').cents });
  }
}
export class Master { broadcastTables({ metadata }) { return { prices: [{ product: 'tea', cents: metadata.cents }] }; } }`;

async function nodeWith(name: string, code: string, slots: number) {
  const dir = testDirectory();
  const entry = join(dir, 'jobs', name, 'index.js');
  mkdirSync(join(entry, '..'), { recursive: true });
  writeFileSync(entry, code);
  writeFileSync(join(dir, 'package.json'), '{"type":"module"}');
  const cluster = await LocalCluster.create({
    dir,
    nodes: voters(slots, ['n1']),
    flags: ['--jobs', join(dir, 'jobs')],
  });
  onTestFinished(() => cluster.stop());
  cluster.start();
  const url = cluster.url(await cluster.leader());
  const client = new PolarisClient({ urls: [url], onWarning() {} });
  // A new cluster keeps neither doubts nor causes until it has raised its protocol version.
  await cluster.until('the protocol version', async () => (await client.cluster()).protocol === PROTOCOL || null);
  return { dir, entry, url, client };
}

function startRunner(url: string, types: Parameters<typeof runner>[0]['types']): void {
  const stop = new AbortController();
  const running = runner({ urls: [url], worker: 'app', slots: 2, types, signal: stop.signal });
  onTestFinished(async () => {
    stop.abort();
    await running;
  });
}

test('job wait, job result, the webhook and onComplete name a doubt', async () => {
  const { dir, url, client } = await nodeWith('lossy', LOSSY, 1);
  const server = createServer().listen(0, '127.0.0.1');
  onTestFinished(() => void server.close());
  await once(server, 'listening');
  const posted = once(server, 'request');
  const onDone = `http://127.0.0.1:${(server.address() as AddressInfo).port}`;
  const [job, file] = [{ name: 'lossy', start: 0, end: 1, labels: { batch: '1' } }, join(dir, 'complete.json')];
  const first = await client.submit({ ...job, metadata: { file }, options: { onDone } });
  const second = await client.submit(job);

  const named = async (...words: readonly string[]): Promise<number> => {
    const { exit, stdout, stderr } = await polarisIn(dir, ['job', ...words, '--url', url]);
    expect(exit).toBeGreaterThan(0);
    expect(stdout).not.toContain(DOUBT);
    return stderr.split(`Not verified: ${DOUBT}`).length - 1;
  };
  expect(await named('wait', first.id, second.id)).toBe(2);
  expect(await named('wait', '--label', 'batch=1')).toBe(2);
  expect(await named('wait', first.id)).toBe(1);
  expect(await named('result', first.id, '-o', 'csv')).toBe(1);
  expect(await named('result', first.id, '--follow', '-o', 'csv')).toBe(1);

  const [request, response] = await posted;
  const notice = await json(request);
  response.end();
  const text = expect.stringContaining(DOUBT);
  const notes = { succeeded: false, doubts: [{ kind: 'emit', text }], warnings: [text] };
  expect(notice).toMatchObject({ ...notes, text });
  // The webhook is sent after onComplete.
  expect(JSON.parse(readFileSync(file, 'utf8'))).toEqual(notes);
});

test.each(casesOfTier(['a node', 'a runner', 'runJobType']))(
  'on %s, a lookup has the prices of its job',
  async (where) => {
    const { entry, url, client } = await nodeWith('priced', PRICED, where === 'a node' ? 2 : 0);
    const module = await import(entry);
    if (where === 'a runner') startRunner(url, { priced: module.Client });
    const centsOf = async (cents: number): Promise<unknown> => {
      const job = { start: 0, end: 2, metadata: { cents } };
      if (where === 'runJobType') return (await runJobType(module, job)).rows;
      const { id } = await client.wait((await client.submit({ name: 'priced', ...job })).id);
      return Array.from(await client.results.load(id), (row) => ({ cents: Number(row['cents']) }));
    };
    const found = [await centsOf(250), ...(await Promise.all([centsOf(300), centsOf(350)]))];
    expect(found).toEqual([250, 300, 350].map((cents) => [{ cents }, { cents }]));
  },
);

test('the failure of a runner has its cause', async () => {
  const { url, client } = await nodeWith('lossy', LOSSY, 0);
  startRunner(url, {
    async lossy(task: TaskContext) {
      for await (const _ of task.points()) throw new Error('fetch failed', { cause: new Error('other side closed') });
    },
  });
  const { id } = await client.submit({ name: 'lossy', start: 0, end: 1, options: { maxAttempts: 1 } });
  await client.wait(id);
  expect((await client.failures(id)).failed).toMatchObject([{ error: 'fetch failed | caused by: other side closed' }]);
});

test.each([
  [
    'an error after each',
    'deadlock',
    (task: TaskContext) => task.each(() => {}).then(() => Promise.reject(new Error('deadlock'))),
  ],
  [
    'returned rows',
    'returned rows',
    async (task: TaskContext) => {
      for await (const _ of task.points());
      return [{ n: 1 }] as never;
    },
  ],
])('a runner gives its job a doubt for %s', async (_what, text, lossy) => {
  const { url, client } = await nodeWith('lossy', LOSSY, 0);
  startRunner(url, { lossy });
  const { id } = await client.submit({ name: 'lossy', start: 0, end: 1 });
  await expect.poll(async () => (await client.show(id)).state).toBe('done');
  expect((await client.show(id)).doubts).toEqual([{ kind: 'error', text: expect.stringContaining(text) }]);
});
