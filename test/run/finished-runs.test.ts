// @module-tag process
/** A command that has delivered its result is over. What its repetition does, in a folder and on a cluster. */
import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { createServer } from 'node:http';
import type { AddressInfo } from 'node:net';
import { join } from 'node:path';
import { describe, expect, onTestFinished, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { readSubmission } from '../../src/http/jobs/job-submission.ts';
import type { HttpContext } from '../../src/http/request/context.ts';
import { UNREAD } from '../../src/rerun/unread-result.ts';
import { JOBS_PER_RUN_MAX } from '../../src/run/folder/open-run.ts';
import { RunFolder } from '../../src/run/folder/run-folder.ts';
import { namespacePerTest } from '../cluster/namespaces.ts';
import { FakeNode } from '../http/fake-node.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { Call, type Ended, lastLine } from './calls.ts';
import { polarisIn } from './in-process.ts';

const cluster = namespacePerTest();
const ONCE = ['--delivery', 'at-most-once'];
const idIn = ({ stderr }: Ended): string => /\(job (\S+)\)$/.exec(lastLine(stderr))?.[1] ?? stderr;

/** A program prints the stock for each row, or for the points 0 and 1 if there are no rows. */
function shop(env: Readonly<Record<string, string>> = {}) {
  const dir = testDirectory();
  const [stock, log] = [join(dir, '.stock'), join(dir, '.calls')];
  writeFileSync(stock, '5');
  // The pattern hides the file from Polaris, like the data of a service.
  const script = `cd ${dir}; echo $1 >> .calls; printf "$1:$(cat .stoc?),"`;
  const polaris = (words: readonly string[], stdin = '') => polarisIn(dir, words, { stdin, env });
  return {
    dir,
    polaris,
    setStock: (count: number) => writeFileSync(stock, String(count)),
    run(rows: string, ...flags: string[]) {
      const [range, row] = rows === '' ? [['--start', '0', '--end', '2'], '{point}'] : [[], '{}'];
      return polaris(['run', ...range, ...flags, '--', 'sh', '-c', script, 'sh', row], [...rows].join('\n'));
    },
    /** Returns the rows that have run since its last call, sorted. */
    calls(): string {
      const rows = existsSync(log) ? readFileSync(log, 'utf8').split('\n') : [];
      rmSync(log, { force: true });
      return rows.sort().join('');
    },
  };
}

describe.each([
  { place: 'in a folder', envOf: () => ({}), remove: (id: string) => ['runs', 'remove', id] },
  { place: 'on a cluster', envOf: () => cluster().env, remove: (id: string) => ['job', 'delete', id] },
])('$place', ({ envOf, remove }) => {
  test('a finished command runs anew as another job, and the old result stays readable', async () => {
    const { run, setStock, polaris } = shop(envOf());
    const first = await run('ab');
    setStock(0);
    const second = await run('ab');
    expect([first.stdout, second.stdout, second.exit]).toEqual(['a:5,b:5,', 'a:0,b:0,', 0]);
    expect(idIn(second)).not.toBe(idIn(first));
    expect((await polaris(['job', 'result', idIn(first)])).stdout).toContain('a:5,');
    setStock(1);
    expect((await run('ab', '--reuse')).stdout).toBe('a:0,b:0,');
  });

  test('a removed run that was over runs anew with another id, unless it has effects', async () => {
    const { run, polaris, calls } = shop(envOf());
    const [first, sent] = [await run('ab'), await run('cd', ...ONCE)];
    for (const ended of [first, sent]) expect((await polaris(remove(idIn(ended)))).exit).toBe(0);
    calls();
    const second = await run('ab');
    expect([second.exit, calls()]).toEqual([0, 'ab']);
    expect(idIn(second)).not.toBe(idIn(first));
    expect([(await run('cd', ...ONCE)).stderr, calls()]).toEqual([expect.stringContaining('--again'), '']);
  });

  test.for(['ab', ''])('finished effects on the rows "%s" are refused, and one new name skips them', async (rows) => {
    const { run, calls } = shop(envOf());
    const { stdout } = await run(rows, ...ONCE);
    const all = calls();
    expect(await run(rows, ...ONCE)).toMatchObject({ exit: 1, stderr: expect.stringMatching(/--again.*--run-name/) });
    for (const _ of [1, 2]) expect(await run(rows, ...ONCE, '--run-name', 'monday')).toMatchObject({ exit: 0, stdout });
    expect(calls()).toBe('');
    expect([(await run(rows, ...ONCE, '--run-name', 'tuesday')).exit, calls()]).toEqual([0, all]);
  });

  test('a name that has adopted a run skips its rows in a longer list', async () => {
    const { run, calls } = shop(envOf());
    await run('ab');
    await run('ab', '--run-name', 'stock');
    calls();
    expect([(await run('abc', '--run-name', 'stock')).stdout, calls()]).toEqual(['a:5,b:5,c:5,', 'c']);
  });
});

test('a result that no command has delivered is printed once', async () => {
  const { run, setStock } = shop(cluster().env);
  await cluster().client.label(idIn(await run('a')), { labels: UNREAD });
  setStock(0);
  expect([(await run('a')).stdout, (await run('a')).stdout]).toEqual(['a:5,', 'a:0,']);
});

test('a complete result is delivered even if its reader has left', async () => {
  const dir = testDirectory();
  const words = [process.execPath, PROGRAM, 'run', '--start', '0', '--end', '1', '--', 'sh', '-c'];
  const script = 'echo {point} >> calls; seq 1 200000';
  const cut = new Call(dir, [...words, script]);
  await cut.until(() => cut.stdout !== '');
  cut.process.stdout.destroy();
  expect((await cut.ended).exit).toBe(0);
  await new Call(dir, [...words, script]).ended;
  expect(readFileSync(join(dir, 'calls'), 'utf8')).toBe('0\n0\n');
});

test('a nightly command keeps a bounded number of jobs in its folder', nightly(), async () => {
  const { dir, run } = shop();
  const ids = new Set<string>();
  for (let night = 0; night < JOBS_PER_RUN_MAX + 2; night++) ids.add(idIn(await run('a')));
  const folder = new RunFolder(dir);
  expect([ids.size, folder.ids().flatMap((id) => folder.storedJobs(id)).length]).toEqual([JOBS_PER_RUN_MAX + 2, 2]);
});

test('an undelivered notice fails the command, which then repeats the notice and no row', nightly(), async () => {
  let status = 500;
  const server = createServer((_, response) => void response.writeHead(status).end());
  await new Promise<void>((resolve) => server.listen(0, '127.0.0.1', resolve));
  onTestFinished(() => void server.close());
  const { run, calls } = shop();
  const hook = ['--option', `onDone=http://127.0.0.1:${(server.address() as AddressInfo).port}/`];
  const failed = await run('a', ...hook);
  expect([failed.exit, lastLine(failed.stderr)]).toEqual([3, expect.stringMatching(/^Not verified: the notice/)]);
  status = 200;
  expect([(await run('a', ...hook)).exit, calls()]).toEqual([0, 'a']);
});

test('a node drops the label of an unread result if the token could not remove it', () => {
  const context = { api: new FakeNode(), namespace: 'default' } as unknown as HttpContext;
  const body = { id: crypto.randomUUID(), name: 'mail', start: 0, end: 1, labels: { ...UNREAD, team: 'a' } };
  const labelsFor = (role: 'submit' | 'operate') =>
    readSubmission(context, body, undefined, role).job.annotations.labels;
  expect([labelsFor('submit'), labelsFor('operate')]).toEqual([{ team: 'a' }, body.labels]);
});
