// @module-tag process
/**
 * Jobs with data: the output of each point is in the result once, although nodes are killed. A worker without blobs of
 * its own serves the result too.
 */

import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { tableFromIPC } from 'apache-arrow';
import { expect, test } from 'vitest';
import { must } from '../../src/base/assert.ts';
import { PolarisClient } from '../../src/client/polaris-client.ts';
import type { CacheJson } from '../../src/protocol/api/cluster.ts';
import { nightly } from '../support/tiers.ts';
import { ask, STREAM } from './dataset-clients.ts';
import { type ClusterFixture, inProgress, jobsFor, startCluster, UNSPLIT, voters, worker } from './harness.ts';

const POINTS = 200;

/** Stores the numbers 0, 3, 6, … as a dataset with one column. */
async function putNumbers({ cluster }: ClusterFixture): Promise<void> {
  const csv = ['n', ...Array.from({ length: POINTS }, (_, row) => String(row * 3))].join('\n');
  await cluster.until('the numbers', async () => {
    const url = `${cluster.url('n1')}/v1/datasets/numbers`;
    const reply = await ask(url, { method: 'PUT', headers: { 'content-type': 'text/csv' }, body: csv });
    return reply.status === 200 ? reply : null;
  });
}

interface Square {
  readonly point: number;
  readonly square: number;
}

async function resultOf({ cluster }: ClusterFixture, id: string, node: string): Promise<Square[]> {
  const bytes = await cluster.until(`the result through ${node}`, async () => {
    // Without a timeout, since many small blobs are read.
    const reply = await fetch(`${cluster.url(node)}/v1/jobs/${id}/result`, { headers: { accept: STREAM } });
    if (reply.status === 503) return null;
    const content = new Uint8Array(await reply.arrayBuffer());
    if (reply.status !== 200) throw new Error(`${reply.status}: ${new TextDecoder().decode(content)}`);
    return content;
  });
  return tableFromIPC(bytes)
    .toArray()
    .map(({ point, square }) => ({ point: Number(point), square: Number(square) }));
}

// In the gate, masters.test.ts and streams.test.ts check results after kills.
test('the result is that of one process, although a worker and a voter are killed', nightly(), async () => {
  const fixture = await startCluster([...voters(1), worker('w1', 2)], jobsFor('data'));
  const { cluster } = fixture;
  await fixture.joined('w1', 'n1', 'n2', 'n3');
  await putNumbers(fixture);
  const leader = await cluster.leader();
  const victim = must(
    ['n1', 'n2', 'n3'].find((id) => id !== leader),
    'a follower',
  );
  const gate = join(fixture.dir, 'gate');
  const { id } = await fixture.submit({
    name: 'squaring',
    input: 'numbers',
    start: 0,
    end: POINTS,
    // One task for each slot, which stays in progress until both nodes are killed.
    metadata: { intervalMs: 30, gate, taskSize: POINTS / 5 },
    options: { commitEvery: 10, taskSize: POINTS / 5, ...UNSPLIT },
  });
  for (const lost of ['w1', victim]) {
    await fixture.untilRanges(id, `a task in progress on ${lost}`, (ranges) => inProgress(ranges, lost).length > 0);
    await cluster.signal(lost, 'SIGKILL');
  }
  writeFileSync(gate, '');
  expect((await fixture.finished(id)).state).toBe('done');
  expect(await fixture.verify(id)).toMatchObject({ covered: true, missing: [], failed: [] });
  const expected = Array.from({ length: POINTS }, (_, point) => ({ point, square: (3 * point) ** 2 }));
  for (const node of cluster.ids.filter((one) => cluster.running(one))) {
    expect(await resultOf(fixture, id, node)).toEqual(expected);
  }
  cluster.start('w1');
  for (const hits of [false, true]) {
    const { bytes } = await cluster.until('the numbers through the worker', async () => {
      const reply = await ask(`${cluster.url('w1')}/v1/datasets/numbers`);
      return reply.status === 200 ? reply : null;
    });
    expect(tableFromIPC(bytes).numRows).toBe(POINTS);
    const counts = JSON.parse(
      new TextDecoder().decode((await ask(`${cluster.url('w1')}/v1/cache`)).bytes),
    ) as CacheJson;
    if (hits) expect(counts.hits).toBeGreaterThan(0);
    expect(counts).toMatchObject({ misses: 1, pieces: 1 });
  }
  expect(await resultOf(fixture, id, 'w1')).toEqual(expected);
  const client = new PolarisClient({ urls: [cluster.url('w1')] });
  const inputs: number[] = [];
  for await (const batch of client.results.follow(id, { withInput: true }))
    inputs.push(...Array.from(batch.getChild('n') ?? [], Number));
  expect(inputs).toEqual(expected.map(({ point }) => 3 * point));
  const counted = await client.query(`SELECT count(*) AS n FROM "${id.slice(0, 8)}.result"`);
  expect(Number(counted.getChild('n')?.get(0))).toBe(POINTS);
});
