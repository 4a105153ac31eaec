// @module-tag process
/**
 * A shared blob directory that is not mounted on one node: the node says so, and is ready once it is mounted. A mount
 * is a symbolic link here.
 */
import { mkdirSync, mkdtempSync, readdirSync, rmSync, symlinkSync, writeFileSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { expect, onTestFinished, test } from 'vitest';
import { nightly } from '../support/tiers.ts';
import { type ClusterFixture, prepareCluster, voters } from './harness.ts';

/** Waits until `/readyz` has this status and text: a node examines a refused place once a second. */
async function readiness({ cluster }: ClusterFixture, id: string, status: number, text = ''): Promise<void> {
  await cluster.until(`${id} to answer /readyz with ${status} and "${text}"`, async () => {
    const response = await fetch(`${cluster.url(id)}/readyz`).catch(() => null);
    return response?.status === status && (await response.text()).includes(text) ? true : null;
  });
}

test(
  'a node without the mount is not ready and stores nothing there, and serves datasets once it is mounted',
  nightly(),
  async () => {
    const dir = mkdtempSync(join(tmpdir(), 'polaris-mounts-'));
    onTestFinished(() => rmSync(dir, { recursive: true, force: true }));
    const mountOf = (id: string) => join(dir, id);
    mkdirSync(join(dir, 'shared'));
    for (const id of ['n1', 'n2']) symlinkSync('shared', mountOf(id));
    mkdirSync(mountOf('n3'));
    const nodes = voters(1).map((spec) => ({ ...spec, flags: ['--blobs', `dir:${mountOf(spec.id)}`] }));
    const fixture = await prepareCluster(nodes);
    fixture.cluster.start();
    await readiness(fixture, 'n1', 200);
    await readiness(fixture, 'n2', 200);
    await readiness(fixture, 'n3', 503, `${mountOf('n3')} is new, and no other member finds there`);

    // Also while it leads.
    await fixture.polaris(['cluster', 'transfer', 'n3']);
    await fixture.cluster.until('n3 to lead', async () => ((await fixture.cluster.leader()) === 'n3' ? true : null));
    const file = join(dir, 'words.csv');
    writeFileSync(file, 'word\none\ntwo\n');
    expect((await fixture.polaris(['dataset', 'put', 'words', file], ['n1'])).exit).toBe(0);
    await readiness(fixture, 'n3', 503, 'has no blob that the log refers to: it is probably not mounted');
    const refused = await fixture.polaris(['dataset', 'put', 'more', file], ['n3']);
    // The last attempt may get no answer in time.
    expect([1, 6]).toContain(refused.exit);
    expect(refused.stderr).toMatch(/BLOB_STORE_FAILED: .*not mounted/);
    expect(readdirSync(mountOf('n3'))).not.toContain('cluster');
    // Work that needs no blobs goes on.
    const job = await fixture.submit({ name: 'append', start: 0, end: 100, metadata: fixture.sink('out') });
    expect((await fixture.finished(job.id)).state).toBe('done');

    await fixture.cluster.signal('n3', 'SIGTERM');
    rmSync(mountOf('n3'), { recursive: true });
    symlinkSync('shared', mountOf('n3'));
    fixture.cluster.start('n3');
    await readiness(fixture, 'n3', 200);
    expect((await fixture.polaris(['dataset', 'get', 'words', '-o', 'csv'], ['n3'])).stdout).toMatch(/one\r?\ntwo/);
  },
);
