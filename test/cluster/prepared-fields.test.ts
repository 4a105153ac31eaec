// @module-tag process
/** The names of the fields that a Master has changed before the start reach the instance that collects. */
import { mkdirSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { LocalCluster } from '../../chaos/cluster.ts';
import { PROTOCOL } from '../../src/base/protocol.ts';
import { PolarisClient } from '../../src/index.ts';
import { testDirectory } from '../support/test-directory.ts';
import { voters } from './harness.ts';

const CODE = `export class Client { async work(task) { for await (const n of task.points()) await task.emit({ n }); } }
export class Master {
  count = 0;
  #set(method, { metadata }) { if (metadata.setter === method) this.größe = 2; }
  preflight(job) { this.#set('preflight', job); this.connection = new URL('db://here'); }
  plan(job) { this.#set('plan', job); return { start: 0, end: 3 }; }
  broadcastTables(job) { this.#set('broadcastTables', job); return {}; }
  collect(rows) { this.count += rows.filter(({ n }) => n >= (this.größe ?? 0)).length; }
  finish() { return { count: this.count }; }
}`;

test('a job pauses at a lost field, even if a follower has planned it, and a resume accepts that', async () => {
  const dir = testDirectory();
  mkdirSync(join(dir, 'jobs/above'), { recursive: true });
  writeFileSync(join(dir, 'jobs/above/index.js'), CODE);
  writeFileSync(join(dir, 'package.json'), '{"type":"module"}');
  const cluster = await LocalCluster.create({
    dir,
    nodes: voters(1, ['n1', 'n2']),
    flags: ['--jobs', join(dir, 'jobs')],
  });
  onTestFinished(() => cluster.stop());
  cluster.start();
  const follower = (await cluster.leader()) === 'n1' ? 'n2' : 'n1';
  const client = new PolarisClient({ urls: [cluster.url(follower)] });
  await cluster.until('the protocol version', async () => (await client.cluster()).protocol === PROTOCOL || null);
  const still = (id: string) =>
    cluster.until('the job', async () => {
      const job = await client.show(id);
      return /pending|running/.test(job.state) ? null : job;
    });
  const run = async (setter: string) => still((await client.submit({ name: 'above', metadata: { setter } })).id);

  expect(await run('none')).toMatchObject({ state: 'done' });
  for (const setter of ['preflight', 'plan', 'broadcastTables']) {
    const { id, state, reason } = await run(setter);
    expect([state, reason]).toEqual([
      'paused',
      expect.stringContaining(`collect() reads this.größe, which ${setter}() has set`),
    ]);
    await client.resume(id);
    const resumed = await still(id);
    expect([resumed.state, resumed.doubts]).toEqual(['done', undefined]);
  }
});
