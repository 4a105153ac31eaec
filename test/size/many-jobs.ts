/**
 * `npx tsx test/size/many-jobs.ts [COUNT]`: submits 10,000 small jobs at once to three voters, waits for all, and then
 * gathers their results. A job that has failed before them is retried afterwards. It needs a build.
 */
import assert from 'node:assert/strict';
import { execFileSync } from 'node:child_process';
import { mkdirSync, mkdtempSync, rmSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { KIB } from '../../src/base/units.ts';
import { PolarisClient } from '../../src/index.ts';
import { startNodes } from '../bench/nodes.ts';

const COUNT = Number(process.argv[2] ?? 10_000);
const SLOTS = 4;
const BACKFILL_POINTS = 20;

const TYPES = {
  square: `export class Client {
  async work(task) { for await (const point of task.points()) await task.emit({ n: point * point }); }
}`,
  backfill: `import { existsSync } from 'node:fs';
export class Client {
  async work(task) {
    for await (const point of task.points()) {
      if (point === 7 && !existsSync(task.metadata.fix)) throw task.nonRetryable('poison');
      await task.emit({ point });
    }
  }
}`,
};

const print = (line: string): void => void process.stdout.write(`${line}\n`);

async function timed<T>(what: string, run: () => Promise<T>): Promise<T> {
  const began = performance.now();
  const value = await run();
  print(`${what}: ${Math.round(performance.now() - began)} ms`);
  return value;
}

const dir = mkdtempSync(join(tmpdir(), 'polaris-many-jobs-'));
for (const [name, source] of Object.entries(TYPES)) {
  mkdirSync(join(dir, 'types', name), { recursive: true });
  writeFileSync(join(dir, 'types', name, 'index.js'), source);
}
const { cluster, url } = await startNodes(dir, SLOTS, { flags: ['--jobs', join(dir, 'types')] });
// The nodes would outlive this process.
for (const signal of ['SIGINT', 'SIGTERM']) process.once(signal, () => cluster.stop().finally(() => process.exit(1)));

async function printMemory(when: string): Promise<void> {
  const leader = await cluster.leader();
  const sizes = cluster.ids.map((id) => {
    const residentKib = Number(execFileSync('ps', ['-o', 'rss=', '-p', String(cluster.pid(id))]));
    return `${id}${id === leader ? ' (leader)' : ''} ${Math.round(residentKib / KIB)} MiB`;
  });
  print(`resident memory ${when}: ${sizes.join(', ')}`);
}

try {
  const client = new PolarisClient({ urls: cluster.ids.map((id) => cluster.url(id)) });
  const fix = join(dir, 'fix');
  const backfill = await client.submit({ name: 'backfill', start: 0, end: BACKFILL_POINTS, metadata: { fix } });
  assert.equal((await client.wait(backfill.id)).state, 'failed');
  await printMemory('before');

  const submit = (_: unknown, start: number) => client.submit({ name: 'square', start, end: start + 1 });
  const jobs = await timed(`${COUNT} submits`, () => Promise.all(Array.from({ length: COUNT }, submit)));
  const ended = await timed('their waits', () => Promise.all(jobs.map(({ id }) => client.wait(id))));
  assert(ended.every(({ succeeded }) => succeeded));
  await printMemory('after the jobs');
  const results = await timed('their results', () => Promise.all(jobs.map(({ id }) => client.results.load(id))));
  for (const [point, table] of results.entries())
    assert.deepEqual(Array.from(table.getChild('n') ?? [], Number), [point * point]);

  writeFileSync(fix, '');
  await client.retry(backfill.id);
  assert((await client.wait(backfill.id)).succeeded);
  assert.equal((await client.results.load(backfill.id)).numRows, BACKFILL_POINTS);
  assert.deepEqual((await client.verify(backfill.id)).missing, []);
  print('the failed job is done after its retry');

  for (const path of ['/v1/overview', '/v1/jobs', '/metrics', '/v1/cluster/backup']) {
    const read = async (): Promise<void> => {
      const response = await fetch(url + path);
      assert.equal(response.status, 200);
      await response.arrayBuffer();
    };
    await read();
    await timed(`GET ${path}`, read);
  }
  await printMemory('at the end');
} catch (thrown) {
  print(`FAILED, see ${dir}`);
  throw thrown;
} finally {
  await cluster.stop();
}
rmSync(dir, { recursive: true });
