// @module-tag process
/**
 * Two of three voters are destroyed during a job. The third has fallen behind, and a new cluster is made of its data
 * directory.
 */
import { createHash } from 'node:crypto';
import { cpSync, readdirSync, readFileSync, rmSync, statSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { EPOCHS_PER_ENTRY } from '../../src/base/limits.ts';
import type { IncompleteJob } from '../../src/cli/cluster/incomplete-jobs.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { type ClusterFixture, epochsOf, prepareCluster, report, startCluster, voters } from './harness.ts';

const POINTS = 400;

interface Restored {
  readonly index: number;
  readonly incompleteJobs: readonly IncompleteJob[];
}

/** The time of the last change of each entry, and the content of each file. */
function fingerprint(dir: string): readonly string[] {
  return ['.', ...readdirSync(dir, { recursive: true, encoding: 'utf8' }).sort()].map((name) => {
    const stats = statSync(join(dir, name));
    const content = stats.isFile() ? readFileSync(join(dir, name)) : '';
    return `${name} ${stats.mtimeMs} ${createHash('sha256').update(content).digest('hex')}`;
  });
}

async function untilDone(fixture: ClusterFixture, id: string, node: string, points: number): Promise<number> {
  return fixture.cluster.until(`${points} points on ${node}`, async () => {
    const { body } = await fixture.ask('GET', `/v1/jobs/${id}?consistency=local`, undefined, [node]);
    const { done = 0 } = (body as { readonly progress?: { readonly done: number } }).progress ?? {};
    return done >= points ? done : null;
  });
}

test('a job completes in a cluster that is recovered from one of three voters', async () => {
  const old = await startCluster([...voters(2, ['n1', 'n2']), ...voters(0, ['n3'])]);
  const [file, survivor, gate] = [join(old.dir, 'backup'), old.cluster.dataDir('n3'), join(old.dir, 'gate')];
  // A point waits until the gate file allows it, so that the job is still running when its cluster is destroyed.
  const code = `import { readFileSync } from 'node:fs';
    let calls = 0;
    export default async (point) => {
      calls += 1;
      while (calls > Number(readFileSync(${JSON.stringify(gate)}, 'utf8'))) await new Promise((go) => setTimeout(go, 20));
      return { point, twice: point * 2 };
    };`;
  writeFileSync(join(old.dir, 'double.mjs'), code);
  writeFileSync(gate, '20');
  const options = ['--option', 'commitEvery=5', '--option', 'taskSize=100'];
  const submit = ['job', 'submit', join(old.dir, 'double.mjs'), '--start', '0', '--end', String(POINTS), ...options];
  const submitted = await old.polaris(submit, ['n3']);
  expect(submitted.exit, submitted.stderr).toBe(0);
  const id = submitted.stdout.trim();
  await untilDone(old, id, 'n3', 15);

  const busy = await old.polaris(['cluster', 'backup', file, '--from', survivor]);
  expect([busy.exit, busy.stderr]).toEqual([1, expect.stringMatching(/DATA_DIR_BUSY: a node runs on .*n3: stop it/)]);

  await old.cluster.signal('n3', 'SIGKILL');
  writeFileSync(gate, '60');
  await untilDone(old, id, 'n1', 50);
  const oldEpochs = epochsOf((await old.ranges(id)).tasks);
  expect(oldEpochs).not.toEqual([]);
  for (const node of ['n1', 'n2']) {
    await old.cluster.signal(node, 'SIGKILL');
    rmSync(old.cluster.dataDir(node), { recursive: true, force: true, maxRetries: 5 });
  }

  const before = fingerprint(survivor);
  const backup = await old.polaris(['cluster', 'backup', file, '--from', survivor]);
  expect(backup.stderr).toMatch(/ends at index \d+, 20.* is lost\./);
  expect(fingerprint(survivor)).toEqual(before);

  const fixture = await prepareCluster([...voters(2, ['r1']), { id: 'n3', role: 'voter', slots: 0, joins: true }]);
  const { cluster } = fixture;
  const place = ['--id', 'r1', '--data-dir', cluster.dataDir('r1'), '--listen', cluster.address('r1')];
  const restored = await fixture.polaris(['cluster', 'restore', file, ...place, '-o', 'json']);
  const { index, incompleteJobs } = JSON.parse(restored.stdout) as Restored;
  const exit = incompleteJobs.length > 0 ? 3 : 0;
  expect([backup.exit, restored.exit], restored.stderr).toEqual([exit, exit]);
  expect(index * EPOCHS_PER_ENTRY).toBeGreaterThan(Math.max(...oldEpochs));

  writeFileSync(gate, String(POINTS));
  cluster.start('r1');
  await cluster.leader();
  const { done, failed } = (await fixture.job(id)).progress;
  expect(done + failed).toBeGreaterThanOrEqual(15);
  // The survivor may lack outputs that were only on the other two.
  expect(incompleteJobs.map(({ effect }) => effect)).toEqual(failed > 0 ? ['points-failed'] : []);
  expect((await fixture.polaris(['job', failed > 0 ? 'retry' : 'resume', id], ['r1'])).exit).toBe(0);
  expect((await fixture.finished(id)).state).toBe('done');
  expect(await fixture.verify(id)).toMatchObject({ covered: true, missing: [], failed: [] });
  const result = await fixture.polaris(['job', 'result', id, '-o', 'csv'], ['r1']);
  const rows = Array.from({ length: POINTS }, (_, point) => `${point},${point * 2}`);
  expect(result.stdout.trimEnd().split(/\r?\n/)).toEqual(['point,twice', ...rows]);
  report(`${done} points were recovered, and ${failed} had lost their outputs`);

  cpSync(survivor, cluster.dataDir('n3'), { recursive: true });
  cluster.start('n3');
  await fixture.logged('r1', 'a refusal', ({ msg, code }) => msg === 'peer-refused' && code === 'CLUSTER_MISMATCH');
  expect((await cluster.status('r1'))?.members.map((member) => member.id)).toEqual(['r1']);
});

test('a voter whose blobs are in a shared folder is recovered with that folder', nightly(), async () => {
  const shared = testDirectory();
  const flags = ['--blobs', `dir:${shared}`];
  const old = await startCluster(voters(0, ['n1']).map((spec) => ({ ...spec, flags })));
  const [file, words] = [join(old.dir, 'backup'), join(old.dir, 'words.csv')];
  writeFileSync(words, 'word\none\ntwo\n');
  expect((await old.polaris(['dataset', 'put', 'words', words])).exit).toBe(0);
  const whole = await old.polaris(['cluster', 'backup', join(old.dir, 'whole')]);
  expect(whole.exit, whole.stderr).toBe(0);
  const alone = await old.polaris(['cluster', 'restore', join(old.dir, 'whole'), '--data-dir', join(old.dir, 'alone')]);
  expect([alone.exit, alone.stdout]).toEqual([0, expect.stringContaining('1 restored, 0 missing')]);
  await old.cluster.signal('n1', 'SIGKILL');

  const before = fingerprint(shared);
  const backup = await old.polaris(['cluster', 'backup', file, '--from', old.cluster.dataDir('n1'), '--state-only']);
  expect(backup.exit, backup.stderr).toBe(0);
  expect(backup.stdout).toContain(
    "1 dataset, not in this directory; restore with the node's --blobs, and --take-blobs",
  );
  expect(fingerprint(shared)).toEqual(before);

  const fixture = await prepareCluster(voters(0, ['r1']).map((spec) => ({ ...spec, flags })));
  const { cluster } = fixture;
  const place = ['--id', 'r1', '--data-dir', cluster.dataDir('r1'), '--listen', cluster.address('r1')];
  const restored = await fixture.polaris(['cluster', 'restore', file, ...place, ...flags, '--take-blobs']);
  expect([restored.exit, restored.stdout]).toEqual([0, expect.stringContaining('0 restored, 0 missing')]);
  cluster.start('r1');
  await cluster.leader();
  const { stdout } = await fixture.polaris(['dataset', 'get', 'words', '-o', 'csv']);
  expect(stdout.trimEnd().split(/\r?\n/)).toEqual(['word', 'one', 'two']);
});
