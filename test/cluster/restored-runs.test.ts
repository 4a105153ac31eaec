// @module-tag process
/**
 * Repeated commands on a restored cluster: none repeats an at-most-once point unasked, and none claims more than the
 * cluster knows.
 */
import { cpSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import type { ClusterStatus } from '../../src/protocol/api/cluster.ts';
import { nightly } from '../support/tiers.ts';
import { prepareCluster, startCluster, voters } from './harness.ts';

test('a repeated run names what the restore means for its job, and the remedy works', nightly(), async () => {
  const old = await startCluster(voters(1, ['n1']));
  const [input, backup] = [join(old.dir, 'in.csv'), join(old.dir, 'backup')];
  writeFileSync(input, 'id\n1\n2\n3\n4\n5\n');
  const command = (word: string, ...flags: readonly string[]) => {
    return ['run', '--input', input, ...flags, '--', 'echo', word];
  };
  const once = (...flags: readonly string[]) => command('once', '--delivery', 'at-most-once', ...flags);
  const nightly = (...flags: readonly string[]) => command('nightly', '--run-name', 'nightly', ...flags);
  await old.polarisInProcess(once('--option', 'pauseAfter=2'));
  writeFileSync(input, 'id\n6\n');
  expect((await old.polarisInProcess(nightly())).exit).toBe(0);
  expect((await old.polaris(['cluster', 'backup', backup, '--no-datasets'])).exit).toBe(0);
  await old.cluster.signal('n1', 'SIGKILL');

  const fixture = await prepareCluster(voters(1, ['n1']));
  const { cluster } = fixture;
  const place = ['--id', 'n1', '--data-dir', cluster.dataDir('n1'), '--listen', cluster.address('n1')];
  expect((await fixture.polaris(['cluster', 'restore', backup, ...place])).stderr).toContain(
    'written without datasets',
  );
  cluster.start('n1');
  await cluster.leader();

  const lacksData = /BLOB_MISSING: job \S+ was restored from a backup that lacks its data. Add --again/;
  expect((await fixture.polarisInProcess(nightly())).stderr).toMatch(lacksData);
  writeFileSync(input, 'id\n6\n7\n');
  expect((await fixture.polarisInProcess(nightly())).stderr).toMatch(lacksData);
  expect((await fixture.polarisInProcess(nightly('--again'))).stdout).toMatch(/nightly 6.*nightly 7/s);

  const refusal = /nothing ran. To run them anyway: polaris job resume (\S+)/;
  writeFileSync(input, 'id\n1\n2\n3\n4\n5\n8\n');
  expect((await fixture.polarisInProcess(once('--reuse'))).stderr).toMatch(refusal);
  writeFileSync(input, 'id\n1\n2\n3\n4\n5\n');
  const [, id = 'none'] = refusal.exec((await fixture.polarisInProcess(once())).stderr) ?? [];
  expect((await fixture.polarisInProcess(['job', 'resume', id])).exit).toBe(0);
  const proof = /Verified: .*up to 3 points may have run before the restore/;
  expect((await fixture.polarisInProcess(once())).stderr).toMatch(proof);
  writeFileSync(input, 'id\n1\n2\n3\n4\n5\n8\n');
  expect((await fixture.polarisInProcess(once('--reuse'))).stderr).toContain(
    'up to 4 points may have run before the restore',
  );
});

test('the next run under a name counts the rows that the former cluster may have run', nightly(), async () => {
  const old = await startCluster(voters(1, ['n1']));
  const [input, backup] = [join(old.dir, 'in.csv'), join(old.dir, 'backup')];
  const mails = (name: string, ...flags: readonly string[]) => {
    return ['run', '--input', input, '--run-name', name, '--delivery', 'at-most-once', ...flags, '--', 'echo', name];
  };
  writeFileSync(input, 'id\n1\n2\n');
  await old.polaris(mails('sent'));
  const { stderr } = await old.polaris(mails('begun', '--option', 'pauseAfter=1'));
  const [begun = 'none'] = /[0-9a-f]{8}-[0-9a-f-]{27}/.exec(stderr) ?? [];
  expect((await old.polaris(['cluster', 'backup', backup])).exit).toBe(0);
  await old.cluster.signal('n1', 'SIGKILL');

  const fixture = await prepareCluster(voters(1, ['n1']));
  const { cluster } = fixture;
  const place = ['--id', 'n1', '--data-dir', cluster.dataDir('n1'), '--listen', cluster.address('n1')];
  await fixture.polaris(['cluster', 'restore', backup, ...place]);
  cluster.start('n1');
  await cluster.leader();

  expect((await fixture.polaris(mails('sent'))).stderr).toContain('none ran twice');
  writeFileSync(input, 'id\n1\n2\n3\n4\n');
  expect((await fixture.polaris(mails('sent'))).stderr).toContain('up to 2 points may have run before the restore');
  expect((await fixture.polaris(['job', 'cancel', begun])).exit).toBe(0);
  expect((await fixture.polaris(mails('begun'))).stderr).toContain('To run them anyway, add --amend');
  expect((await fixture.polaris(mails('begun', '--amend'))).stderr).toMatch(
    /Verified: .*up to 3 points may have run before/,
  );
});

test('a node names the worker of another cluster that it has refused', nightly(), async () => {
  const specs = [...voters(0, ['n1']), { id: 'w1', role: 'worker', slots: 1 } as const];
  const old = await startCluster(specs);
  await old.logged('w1', 'its join', (record) => record.msg === 'joined');
  for (const id of ['w1', 'n1']) await old.cluster.signal(id, 'SIGKILL');
  const { cluster } = await prepareCluster(specs);
  cpSync(old.cluster.dataDir('w1'), cluster.dataDir('w1'), { recursive: true });
  cluster.start('n1');
  await cluster.leader();
  cluster.start('w1');
  const named = await cluster.until('w1 is named', async () => {
    const { body } = await cluster.request('n1', 'GET', '/v1/cluster');
    return (body as ClusterStatus).foreignNodes ?? null;
  });
  expect(named).toMatchObject([{ id: 'w1', role: 'worker', address: cluster.address('w1') }]);
});
