// @module-tag process
/** A job type with a missing package, on all nodes or on the leader alone. */
import { cpSync, mkdtempSync, rmSync } from 'node:fs';
import { tmpdir } from 'node:os';
import { join } from 'node:path';
import { fileURLToPath } from 'node:url';
import { expect, test } from 'vitest';
import { startCluster, worker } from './harness.ts';

const BROKEN_JOBS = fileURLToPath(new URL('./broken-jobs', import.meta.url));

test('a job type that cannot be loaded is disabled alone, and its reason is in log, list and answer', async () => {
  const node = { id: 'n1', role: 'voter', slots: 1, flags: ['--jobs', BROKEN_JOBS] } as const;
  const fixture = await startCluster([node, worker('w1', 1)]);
  const reason = expect.stringContaining("Cannot find package 'a-package-that-is-not-installed'");
  expect(await fixture.logged('n1', 'the reason', ({ jobType }) => jobType === 'missing')).toMatchObject({ reason });

  const { id } = await fixture.submit({ name: 'greeting', start: 0, end: 100 });
  expect(await fixture.finished(id)).toMatchObject({ state: 'done' });

  const { stdout } = await fixture.polaris(['worker', 'list']);
  expect(stdout).toMatch(/^n1 cannot load missing: index\.js: Cannot find package /m);
  const submitted = await fixture.polaris(['job', 'submit', 'missing', '--start', '0', '--end', '9'], ['n1']);
  expect(submitted).toMatchObject({
    exit: 2,
    stderr: expect.stringContaining('n1 cannot load it: index.js: Cannot find package '),
  });
});

test('a leader that cannot load a job type gives its jobs to a worker that can', async () => {
  const dir = mkdtempSync(join(tmpdir(), 'polaris-types-'));
  cpSync(join(BROKEN_JOBS, 'greeting'), join(dir, 'missing'), { recursive: true });
  const leader = { id: 'n1', role: 'voter', slots: 1, flags: ['--jobs', BROKEN_JOBS] } as const;
  const fixture = await startCluster([leader, { ...worker('w1', 1), flags: ['--jobs', dir] }]);
  await fixture.cluster.until('the offer of the worker', async () => {
    return (await fixture.polaris(['worker', 'list'])).stdout.match(/^w1 .*missing/m);
  });
  const { id } = await fixture.submit({ name: 'missing', start: 0, end: 100 });
  expect(await fixture.finished(id)).toMatchObject({ state: 'done' });
  rmSync(dir, { recursive: true });
});
