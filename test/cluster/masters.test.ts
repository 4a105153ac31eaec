// @module-tag process
/**
 * Masters that collect outputs: each output is in the result once, and in order for an ordered Master, although the job
 * host of the Master and the leader are killed in between.
 */

import { existsSync, mkdtempSync, readdirSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import { nightly } from '../support/tiers.ts';
import { expectedTurnover, parseTurnover, TRADES_JOB } from './expected-trades.ts';
import { type ClusterFixture, jobsFor, report, startCluster, voters } from './harness.ts';
import { countWords } from './word-counts.ts';

const POINTS = 600;
const ROWS = 1_200;

/** The rows of a result as CSV without its header, from the first node that answers. */
async function resultOf({ cluster }: ClusterFixture, id: string): Promise<string[]> {
  return cluster.until(`the result of job ${id}`, async () => {
    for (const node of cluster.ids.filter((one) => cluster.running(one))) {
      const url = `${cluster.url(node)}/v1/jobs/${id}/result`;
      const response = await fetch(url, { headers: { accept: 'text/csv' } }).catch(() => null);
      if (response?.status === 200) return (await response.text()).trim().split(/\r?\n/).slice(1);
      await response?.body?.cancel();
    }
    return null;
  });
}

/** How often a node has logged collected outputs of a job. */
function collectionsOf(fixture: ClusterFixture, node: string, job: string): number {
  return fixture.log(node).filter((record) => record.msg === 'outputs-folded' && record['job'] === job).length;
}

/** Kills the leader once it has collected outputs of each job, while all jobs are running. */
async function killLeaderDuring(fixture: ClusterFixture, ...jobs: readonly string[]): Promise<void> {
  const { cluster } = fixture;
  const leader = await cluster.until('a leader that collects outputs', async () => {
    const leads = await cluster.leader();
    return jobs.every((job) => collectionsOf(fixture, leads, job) >= 2) ? leads : null;
  });
  for (const job of jobs) expect((await fixture.job(job)).state).toBe('running');
  await cluster.signal(leader, 'SIGKILL');
}

/** Removes the rate limit that kept a job running until its leader was killed. */
async function removeRateLimit({ cluster }: ClusterFixture, job: string): Promise<void> {
  const client = new PolarisClient({ urls: cluster.ids.map((node) => cluster.url(node)) });
  await cluster.until(`job ${job} without its rate limit`, () =>
    client.set(job, { pointsPerSecond: null }).catch(() => null),
  );
}

test('an ordered Master has each output once and in order, although its job host and then the leader are killed', async () => {
  const fixture = await startCluster(voters(1), jobsFor('masters'));
  const trap = join(fixture.dir, 'trap');
  const metadata = { trap, trapFrom: 50 };
  const options = { commitEvery: 10, commitIntervalMs: 50, pointsPerSecond: 25 };
  const { id } = await fixture.submit({ name: 'collecting', start: 0, end: POINTS, metadata, options });
  await fixture.cluster.until('the Master to kill its host', async () => (existsSync(trap) ? true : null));
  await killLeaderDuring(fixture, id);
  await removeRateLimit(fixture, id);
  expect((await fixture.finished(id)).state).toBe('done');
  const points = (await resultOf(fixture, id)).map(Number);
  expect(points).toEqual(Array.from({ length: POINTS }, (_, point) => point));
  for (const node of fixture.cluster.ids) report(`${node}: ${collectionsOf(fixture, node, id)} collections`);
});

// In the gate, the test above kills the leader of a Master, and bundled.test.ts checks such results.
test('wordcount and trades return the same as one process, although the leader is killed', nightly(), async () => {
  // All nodes share one blob directory.
  const shared = mkdtempSync(join(tmpdir(), 'polaris-shared-'));
  onTestFinished(() => rmSync(shared, { recursive: true, force: true }));
  const fixture = await startCluster(voters(1), ['--blobs', `dir:${shared}`]);
  const { cluster } = fixture;
  const text = Array.from(
    { length: ROWS },
    (_, row) => `The ${row % 7} words, of row-${row % 31}; "the" END ${row}!`,
  ).join('\n');
  await cluster.until('the dataset', async () => {
    const url = `${cluster.url(await cluster.leader())}/v1/datasets/books`;
    const put = { method: 'PUT', headers: { 'content-type': 'text/plain' }, body: text };
    const response = await fetch(url, put).catch(() => null);
    await response?.body?.cancel();
    return response?.status === 200 || response?.status === 201 ? true : null;
  });
  const metadata = { dataset: 'books', column: 'line' };
  const options = { commitEvery: 25, commitIntervalMs: 50, taskSize: 100, pointsPerSecond: 25 };
  const job = await fixture.submit({ name: 'wordcount', metadata, options });
  expect(job).toMatchObject({ start: 0, end: ROWS });
  const trades = await fixture.submit({ ...TRADES_JOB, options: { taskSize: 10, pointsPerSecond: 2 } });
  await killLeaderDuring(fixture, job.id, trades.id);
  for (const { id } of [job, trades]) await removeRateLimit(fixture, id);
  expect((await fixture.finished(job.id)).state).toBe('done');
  expect(readdirSync(shared).filter((name) => /^[0-9a-f]{3}$/.test(name)).length).toBeGreaterThan(0);
  expect(cluster.ids.filter((id) => existsSync(join(cluster.dataDir(id), 'blobs')))).toEqual([]);
  const counted = (await resultOf(fixture, job.id)).sort();
  expect(counted).toEqual(countWords(text));
  // The next leader continued with open and with emitted windows.
  expect((await fixture.finished(trades.id)).state).toBe('done');
  expect(parseTurnover(await resultOf(fixture, trades.id))).toEqual(expectedTurnover());
  // Read the books again, with an SQL query that runs on all workers.
  const sql = "SELECT count(*) AS n, max(line) AS last FROM books WHERE line LIKE '%row-7%'";
  expect((await fixture.polaris(['query', sql, '--job', '--into', 'counted'])).exit).toBe(0);
  const asked = await fixture.polaris(['dataset', 'get', 'counted', '-o', 'csv']);
  const lines = text.split('\n').filter((line) => line.includes('row-7'));
  expect([asked.exit, asked.stdout]).toEqual([
    0,
    `n,last\n${lines.length},"${lines.sort().at(-1)?.replaceAll('"', '""')}"\n`,
  ]);
});
