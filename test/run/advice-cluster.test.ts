// @module-tag process
/**
 * The advice of `polaris run` about a job that goes on in a cluster is followed. advice.test.ts has the advice about
 * stopped jobs.
 */

import { existsSync, readFileSync, rmSync, writeFileSync } from 'node:fs';
import { join } from 'node:path';
import { expect, test } from 'vitest';
import { PROGRAM } from '../../chaos/cluster.ts';
import { namespacePerTest } from '../cluster/namespaces.ts';
import { testDirectory } from '../support/test-directory.ts';
import { nightly } from '../support/tiers.ts';
import { Call, lastLine, writeScript } from './calls.ts';
import { polarisIn } from './in-process.ts';

const cluster = namespacePerTest();

/** A row waits while the file `hold.ROW` exists, and fails while `broken.ROW` does. */
function folder(...files: readonly string[]) {
  const dir = testDirectory();
  const { url, namespace, client } = cluster();
  const script = `cd ${dir}; echo $1 >> calls; while test -e hold.$1; do sleep 0.02; done; test ! -e broken.$1 && echo $1`;
  const work = writeScript(dir, 'work', script);
  const write = (name: string, text = '') => writeFileSync(join(dir, name), text);
  for (const name of files) write(name);
  const polaris = (words: readonly string[]) => ['run', '--url', url, '--namespace', namespace, ...words];
  const line = (rows: string, flags: readonly string[]) => {
    write('rows.csv', `id\n${[...rows].join('\n')}\n`);
    return polaris(['--input', 'rows.csv', '-j', '1', ...flags, '--', work, '{row.id}']);
  };
  return {
    write,
    remove: (name: string) => rmSync(join(dir, name)),
    polaris: (...words: readonly string[]) => polarisIn(dir, polaris(words)),
    run: (rows: string, ...flags: readonly string[]) => polarisIn(dir, line(rows, flags)),
    start: (rows: string, ...flags: readonly string[]) =>
      new Call(dir, [process.execPath, PROGRAM, ...line(rows, flags)]),
    calls: () => (existsSync(join(dir, 'calls')) ? readFileSync(join(dir, 'calls'), 'utf8').replaceAll('\n', '') : ''),
    newestJob: async () => (await client.list({ limit: 1 }))[0]!,
  };
}

test.for(['waits for its end', 'pauses it'])(
  'a user who %s can give a running job more rows',
  nightly(),
  async (way) => {
    const { run, start, calls, remove, newestJob } = folder('hold.b');
    const first = start('ab', '--run-name', 'n');
    await first.until(() => calls() === 'ab');
    const { id } = await newestJob();
    expect((await run('abc', '--run-name', 'n')).stderr).toMatch(
      new RegExp(`Wait for its end, or .* polaris job pause .*${id}`),
    );
    if (way === 'pauses it') await cluster().client.pause(id);
    remove('hold.b');
    await first.ended;
    expect([await run('abc', '--run-name', 'n'), calls()]).toMatchObject([{ exit: 0, stdout: 'a\nb\nc\n' }, 'abc']);
  },
);

test('--reuse runs a row that was changed while its job did it, and no other row again', nightly(), async () => {
  const { run, start, calls, remove, newestJob } = folder('hold.b');
  const first = start('abc');
  await first.until(() => calls() === 'ab' && first.stdout === 'a\n');
  await first.kill();
  const repair = start('axc');
  await repair.until(async () => (await newestJob()).state === 'paused');
  remove('hold.b');
  expect((await repair.ended).stderr).toContain('Add --reuse to run the changed rows and the rest');
  expect([await run('axc', '--reuse'), calls()]).toMatchObject([{ exit: 0, stdout: 'a\nx\nc\n' }, 'abxc']);
});

test('the same command prints a row that was retried behind its output', nightly(), async () => {
  const { run, start, calls, remove, newestJob } = folder('broken.a', 'hold.c');
  const first = start('abc');
  await first.until(() => first.stdout === 'b\n');
  remove('broken.a');
  await cluster().client.retry((await newestJob()).id);
  remove('hold.c');
  expect(lastLine((await first.ended).stderr)).toMatch(/stdout lacks the rows .* the same command prints all/);
  const before = calls();
  expect([await run('abc'), calls()]).toMatchObject([{ exit: 0, stdout: 'a\nb\nc\n' }, before]);
});

test('--again replaces a job that waits for its start, so that its old code never runs', nightly(), async () => {
  const { start, polaris, write, calls, remove, newestJob } = folder('hold.a');
  const first = start('a');
  await first.until(() => calls() === 'a');
  const words = ['./f.mjs', '--start', '0', '--end', '1', '-o', 'csv', '--after', (await newestJob()).id];
  const call = (version: string, ...flags: readonly string[]) => {
    write('f.mjs', `export default () => '${version}';`);
    return polaris(...words, ...flags);
  };
  await call('old', '--timeout', '1ms');
  const waiting = await newestJob();
  expect((await call('new', '--amend')).stderr).toContain('Use --again to replace it');
  await call('new', '--again', '--timeout', '1ms');
  remove('hold.a');
  expect(await call('new')).toMatchObject({ exit: 0, stdout: expect.stringMatching(/,new\s*$/) });
  expect(await cluster().client.show(waiting.id)).toMatchObject({ state: 'cancelled', progress: { done: 0 } });
});
