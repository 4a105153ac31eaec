// @module-tag process
/**
 * Datasets of a lost cluster: a backup has their bytes, and every node of the restored cluster reads
 * them.
 */
import { writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { nightly } from '../support/tiers.ts';
import { type ClusterFixture, prepareCluster, startCluster, voters } from './harness.ts';

const ROWS = 2_000;
const DATASETS = ['a', 'b', 'c'];

/** Each dataset and the result of the job as CSV, read through one node. */
async function readAll(fixture: ClusterFixture, node: string, job: string): Promise<string[]> {
  const texts: string[] = [];
  for (const args of [...DATASETS.map((name) => ['dataset', 'get', name]), ['job', 'result', job]]) {
    const ran = await fixture.polarisInProcess([...args, '-o', 'csv'], [node]);
    expect([args, ran.exit, ran.stderr]).toEqual([args, 0, '']);
    texts.push(ran.stdout);
  }
  return texts;
}

test('a cluster that is restored from a backup with datasets has all datasets and results', nightly(), async () => {
  const old = await startCluster(voters(1));
  for (const name of DATASETS) {
    const file = join(old.dir, `${name}.csv`);
    const rows = Array.from({ length: ROWS }, (_, row) => `${name}${row % 100} ${row}`);
    writeFileSync(file, `line\n${rows.join('\n')}\n`);
    expect((await old.polarisInProcess(['dataset', 'put', name, file])).exit).toBe(0);
  }
  const { id } = await old.submit({ name: 'wordcount', metadata: { dataset: 'a', column: 'line' } });
  expect((await old.finished(id)).state).toBe('done');
  const before = await readAll(old, 'n2', id);
  const backup = join(old.dir, 'backup');
  const made = await old.polaris(['cluster', 'backup', backup, '-o', 'json']);
  expect([made.exit, made.stderr]).toEqual([0, '']);
  expect(JSON.parse(made.stdout).data).toMatchObject({
    datasets: DATASETS.length,
    jobs: 1,
    included: true,
    missing: 0,
  });
  for (const node of old.cluster.ids) await old.cluster.signal(node, 'SIGKILL');

  const fixture = await prepareCluster([...voters(1, ['n1']), { id: 'n2', role: 'voter', slots: 0, joins: true }]);
  const { cluster } = fixture;
  const place = ['--id', 'n1', '--data-dir', cluster.dataDir('n1'), '--listen', cluster.address('n1')];
  const restored = await fixture.polaris(['cluster', 'restore', backup, ...place, '-o', 'json']);
  expect([restored.exit, JSON.parse(restored.stdout).data.missing]).toEqual([0, 0]);
  cluster.start('n1');
  await cluster.leader();
  expect(await readAll(fixture, 'n1', id)).toEqual(before);
  cluster.start('n2');
  await cluster.until('n2 to be ready', async () => {
    const { status } = await fetch(`${cluster.url('n2')}/readyz`).catch(() => ({ status: 0 }));
    return status === 200 ? true : null;
  });
  expect(await readAll(fixture, 'n2', id)).toEqual(before);
});
