/** `polaris runs` and `polaris runs remove`. */

import { randomUUID } from 'node:crypto';
import { readdirSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { beforeEach, expect, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import type { JobJson } from '../../src/protocol/api/jobs.ts';
import { ASIDE_RUNS_KEPT, cleanUp, FINISHED_RUN_DAYS } from '../../src/run/folder/clean-up.ts';
import { UNFINISHED_RUNS_QUIET } from '../../src/run/folder/open-run.ts';
import { RunFolder } from '../../src/run/folder/run-folder.ts';
import { Call } from '../run/calls.ts';
import { polarisIn } from '../run/in-process.ts';
import { testDirectory } from '../support/test-directory.ts';
import { jobOf, run } from './fake-io.ts';

const folder = new RunFolder();
const OLD = '2001-01-01T00:00:00.000Z';

beforeEach(() => {
  rmSync(folder.runsDir, { recursive: true, force: true });
  folder.create();
});

function store(job: Partial<JobJson>, name?: string, runs = folder): string {
  const id = randomUUID();
  runs.createRun(id);
  runs.write(id, 'run.json', { note: null, name });
  runs.write(id, 'jobs.json', { jobs: [jobOf({ id, ...job })] });
  return id;
}

test('the list fits 100 columns, and neither format has a password or a token', async () => {
  store({ name: 'exec', metadata: { command: ['load', '--password', 'hunter2', '長'.repeat(200)] } });
  store({ name: 'http', metadata: { url: 'http://crm/a?auth=hunter2', headers: { 'X-Pin': 'hunter2' } } });
  store({ state: 'done' }, 'nightly');
  const [table, json] = [(await run(['runs'])).stdout, (await run(['runs', '-o', 'json'])).stdout];
  for (const line of table.split('\n')) expect(line.replaceAll('長', '  ').length).toBeLessThanOrEqual(100);
  expect(table).toMatch(/nightly +done/);
  expect(table).toMatch(/http http:\/\/crm\/a +stopped/);
  expect(JSON.parse(json)).toHaveLength(3);
  expect(table + json).not.toContain('hunter2');
});

test('a removed run leaves no data, and a tombstone unless it has a name', async () => {
  store({}, 'nightly');
  const [unnamed, amendedKey] = [store({}), randomUUID()];
  folder.write(unnamed, 'amended.json', { key: amendedKey });
  const { stdout } = await run(['runs', 'remove', 'nightly', unnamed.slice(0, 8)]);
  expect(stdout).toMatch(/^Removed nightly .* runs all rows\.\nRemoved .* until you add --again/);
  expect(readdirSync(folder.runsDir)).toEqual(['ended']);
  expect(readdirSync(folder.tombstonesDir).sort()).toEqual([unnamed, amendedKey].sort());
});

test('runs that are set aside are listed, and the oldest expire with a tombstone', async () => {
  const ids = Array.from({ length: ASIDE_RUNS_KEPT + 2 }, () => store({ state: 'failed', finishedAt: OLD }));
  for (const [createdAt, id] of ids.entries()) folder.write(id, 'run.json', { note: null, command: 'c', createdAt });
  await cleanUp(folder, Date.now());
  expect((await run(['runs'])).stdout.match(/failed, set aside/g)).toHaveLength(ASIDE_RUNS_KEPT + 1);
  await cleanUp(folder, Date.now() + (FINISHED_RUN_DAYS + 1) * 86_400_000);
  expect(folder.ids().toSorted()).toEqual(ids.slice(1).sort());
  expect(folder.tombstoneOf(ids[0]!)).toMatchObject({ state: 'failed' });
});

test('a run must match all flags, and a mistake in the selection removes nothing', async () => {
  const kept = [store({ createdAt: OLD }, 'open'), store({ state: 'done', finishedAt: '2003-01-01T00:00:00.000Z' })];
  store({ state: 'done', finishedAt: OLD });
  for (const words of [[], ['open', '--all'], ['open', 'typo'], [kept[1]!.slice(0, 2)]]) {
    expect((await run(['runs', 'remove', ...words])).stderr).toMatch(/USAGE|NOT_FOUND/);
  }
  await run(['runs', 'remove', '--finished', '--older-than', '2002-01-01']);
  expect(folder.ids().toSorted()).toEqual(kept.sort());
});

test('a command that finds many unfinished runs names the command that frees them', { tags: 'process' }, async () => {
  const dir = testDirectory();
  const runs = new RunFolder(dir);
  runs.create();
  const ids = Array.from({ length: UNFINISHED_RUNS_QUIET + 1 }, () => store({}, undefined, runs));
  const echo = async (stdin: string) => (await polarisIn(dir, ['run', '--', 'echo'], { stdin })).stderr;
  expect(await echo('a')).toContain('polaris runs remove frees them');
  expect((await polarisIn(dir, ['runs', 'remove', ...ids])).exit).toBe(0);
  expect(await echo('b')).not.toContain('unfinished');
});

test('a live run stays, a damaged one is removed, and its command then needs --again', {
  tags: 'process',
}, async () => {
  const dir = testDirectory();
  const polaris = (...words: string[]) => new Call(dir, [process.execPath, PROGRAM, ...words], { stdin: '60\n' });
  const live = polaris('run', '--', 'sleep', '{}');
  await live.until(() => live.stderr.includes('Started'));
  const [id = ''] = new RunFolder(dir).ids();
  expect((await polaris('runs').ended).stdout).toMatch(/sleep \{\} +running +0 of 1/);
  expect(await polaris('runs', 'remove', id).ended).toMatchObject({ exit: 1, stdout: '' });
  await live.signalGroup('SIGKILL');
  writeFileSync(join(new RunFolder(dir).dirOf(id), 'log', 'CURRENT'), 'garbage');
  const { stdout } = await polaris('runs', 'remove', '--all', '-o', 'json').ended;
  expect(JSON.parse(stdout)).toMatchObject([{ id, state: 'damaged', next: 'needs-again' }]);
  expect((await polaris('run', '--', 'sleep', '{}').ended).stderr).toContain('RUN_REMOVED');
});
